//! The actors of this node that serve other members.

use actix::Recipient;
use baton_messages::archive::GetArchiveView;
use baton_messages::cluster::{ConditionReceived, ForwardedTxs};
use baton_messages::da::{GetBlobs, GetDaHead, Namespace, TryPosting};
use baton_messages::forced::NextForced;
use baton_messages::hint::HintShared;
use baton_messages::pace::{GetStepTimes, StepTimed};
use baton_messages::raft::LeaseChanged;
use baton_messages::reason::ReasonsFound;
use baton_messages::relay::AdmitPosts;
use baton_messages::report::DaReported;
use baton_messages::roots::RootReported;
use baton_messages::sequencer::CountAccepted;
use baton_messages::signer::GetSignerView;
use baton_messages::tips::{CheckResume, GetDaEvidence, GetFreshEvidence, MemberTip};
use baton_ports::world::World;
use baton_storage::Snapshots;

use super::history::ServedHistory;

/// The recipients of other members' requests, and the data that is served to them.
pub struct Recipients {
    /// Receives the status reports of other members.
    pub status: Recipient<ConditionReceived>,
    /// Receives the transactions that other members forward to this leader.
    pub forwarded: Recipient<ForwardedTxs>,
    /// Receives the posts that members relay to this leader.
    pub admit: Recipient<AdmitPosts>,
    /// Counts this node's accepted transactions. The leader requests the count before it removes this node.
    pub accepted: Recipient<CountAccepted>,
    /// Provides the current DA height. `None` on a witness.
    pub da_head: Option<Recipient<GetDaHead>>,
    /// Recipients of the members' reports about their DA submissions.
    pub da_reports: Vec<Recipient<DaReported>>,
    /// Tests whether this node can read DA.
    pub da_reads: DaReads,
    /// Tests whether this node can post to DA. `None` without the built-in DA adapter.
    pub da_trials: Option<Recipient<TryPosting>>,
    /// Receives the blocks that the leader's engine built. `None` if the local engine does not use hints.
    pub hints: Option<Recipient<HintShared>>,
    /// The snapshots of the engine's state.
    pub snapshots: Option<Snapshots>,
    pub history: ServedHistory,
    /// Reports the archive's progress, before a member is removed. `None` without an archive.
    pub archive: Option<Recipient<GetArchiveView>>,
    /// Whether this member, as a leader without an archive, records the end of the chain's archive.
    pub ends_archive: bool,
    /// Receives the reasons that follow from cut links, and from an archive that this member lacks.
    pub reasons: Recipient<ReasonsFound>,
    pub keys: Recipient<GetSignerView>,
    pub clock: World,
    /// `None` if the node trusts its disk.
    pub tip_verifier: Option<TipVerifierLinks>,
    pub roots: RootVerifierLinks,
    /// Reports the times of this node's steps.
    pub step_times: Recipient<GetStepTimes>,
    /// Receives the times of round trips.
    pub timed: Recipient<StepTimed>,
}

baton_ports::debug_with!(Recipients {});

/// The targets of a test read of DA.
#[derive(Clone, Debug)]
pub struct DaReads {
    pub get: Recipient<GetBlobs>,
    /// The namespace of headers.
    pub namespace: Namespace,
    /// The inbox, if the chain uses forced inclusion.
    pub inbox: Option<Recipient<NextForced>>,
}

/// The requests to the tip verifier.
#[derive(Clone, Debug)]
pub struct TipVerifierLinks {
    /// Compares this node's chain with that of another member.
    pub member_tip: Recipient<MemberTip>,
    /// Reports what this node's DA node has shown.
    pub evidence: Recipient<GetDaEvidence>,
    /// Reads DA anew for the leader's check of a resume.
    pub fresh_evidence: Recipient<GetFreshEvidence>,
    /// Checks the tip before a resume.
    pub check_resume: Recipient<CheckResume>,
}

/// The messages to the root verifier.
#[derive(Clone, Debug)]
pub struct RootVerifierLinks {
    pub reported: Recipient<RootReported>,
    /// Receives the other members' status reports, which show whose engines work.
    pub status: Recipient<ConditionReceived>,
    pub lease: Recipient<LeaseChanged>,
}
