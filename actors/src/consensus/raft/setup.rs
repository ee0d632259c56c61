//! The Raft actor's dependencies, and their registration with the services that answer other members.

use std::sync::{Arc, OnceLock};

use actix::Recipient;
use baton_messages::archive::GetArchiveView;
use baton_messages::da::{GetBlobs, Namespace, TryPosting};
use baton_messages::forced::NextForced;
use baton_messages::pace::{GetStepTimes, StepTimed};
use baton_messages::reason::ReasonsFound;
use baton_messages::settings::ClusterSettings;
use baton_messages::signer::GetSignerView;
use baton_messages::tips::{CheckResume, GetDaEvidence, GetFreshEvidence, MemberTip, SupportWitnesses};
use baton_ports::transport::Transport;
use baton_ports::vote_store::ThirdVote;
use baton_ports::world::World;
use baton_storage::Store;

use super::{Config, Links, Metrics, Raft};
use crate::consensus::members::history::ServedHistory;
use crate::consensus::members::services::roots::RootVerifierLinks;
use crate::consensus::members::services::{Registered, da_reads};

/// Everything that a Raft actor needs.
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
    pub store: Store,
    /// The transport to the other members.
    pub transport: Arc<dyn Transport>,
    /// This member's values of the cluster's settings. A witness has none.
    pub settings: Option<Arc<ClusterSettings>>,
    /// Access to the record that holds a third vote.
    pub third_vote: ThirdVote,
    /// The clock that is reported to other members.
    pub world: World,
    /// Serves this node's history to other members.
    pub history: ServedHistory,
    /// Reports the archive's progress, before a member is removed. `None` without an archive.
    pub archive: Option<Recipient<GetArchiveView>>,
    /// Reports this node's keys to other members.
    pub keys: Recipient<GetSignerView>,
    /// Reports the times of this node's steps to other members.
    pub step_times: Recipient<GetStepTimes>,
    /// Receives the times of round trips.
    pub timed: Recipient<StepTimed>,
    /// Tests whether this node can read DA.
    pub da_reads: DaReads,
    /// Tests whether this node can post to DA. `None` without the built-in DA adapter.
    pub try_posting: Option<Recipient<TryPosting>>,
    /// `None` if the node trusts its disk.
    pub tip_verifier: Option<TipVerifierLinks>,
    /// Counts the members' state roots.
    pub root_verifier: RootVerifierLinks,
    /// Receives the reasons that follow from cut links, and from an archive that this member lacks.
    pub reasons: Recipient<ReasonsFound>,
    /// Whether this member, as a leader without an archive, records the end of the chain's archive.
    pub ends_archive: bool,
}

baton_ports::debug_with!(Setup { config });

/// The targets of a test read of DA.
#[derive(Clone, Debug)]
pub struct DaReads {
    pub get: Recipient<GetBlobs>,
    /// The namespace of headers.
    pub namespace: Namespace,
    /// The inbox, if the chain uses forced inclusion.
    pub inbox: Option<Recipient<NextForced>>,
}

/// The Raft actor's requests to the tip verifier.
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

impl Raft {
    /// Creates the actor. openraft starts when the actor starts.
    #[must_use]
    pub fn from_setup(setup: Setup) -> Self {
        let Setup {
            config,
            links,
            metrics,
            store,
            transport,
            settings,
            third_vote,
            world,
            history,
            archive,
            keys,
            step_times,
            timed,
            da_reads,
            try_posting,
            tip_verifier,
            root_verifier,
            reasons,
            ends_archive,
        } = setup;
        let DaReads { get, namespace, inbox } = da_reads;
        let registered = Registered {
            history,
            archive,
            ends_archive,
            reasons,
            keys,
            da_reads: da_reads::Probe { get, namespace, inbox },
            da_trials: try_posting,
            clock: world,
            tips: tip_verifier.as_ref().map(|links| links.member_tip.clone()),
            evidence: tip_verifier.as_ref().map(|links| links.evidence.clone()),
            fresh_evidence: tip_verifier.as_ref().map(|links| links.fresh_evidence.clone()),
            roots: root_verifier,
            step_times,
            timed,
            app: OnceLock::new(),
            control: OnceLock::new(),
        };
        let mut raft = Self::create(config, links, metrics, store, transport, registered);
        raft.set_third_vote(third_vote);
        if let Some(settings) = settings {
            raft.shared.cluster_settings.get_or_init(|| settings);
        }
        if let Some(links) = tip_verifier {
            raft.shared.check_resume.get_or_init(|| links.check_resume);
            raft.shared.stale_logs.support(SupportWitnesses::Only(vec![]));
        }
        raft
    }
}
