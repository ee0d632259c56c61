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
use baton_storage::Store;

use super::{Config, Links, Metrics, Raft};
use crate::consensus::members::history::ServedHistory;
use crate::consensus::members::services::da_reads;
use crate::consensus::members::transport::Transport;
use crate::vote_store::ThirdVote;
use crate::world::World;

/// Everything that a Raft actor needs.
#[non_exhaustive]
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
    /// Whether this node sends beacons as leader, and supports an early election if its leader is silent.
    pub detects_silence: bool,
    /// The clock that is reported to other members.
    pub world: Option<World>,
    /// Serves this node's history to other members.
    pub history: Option<ServedHistory>,
    /// Reports the archive's progress, before a member is removed.
    pub archive: Option<Recipient<GetArchiveView>>,
    /// Reports this node's keys to other members.
    pub keys: Option<Recipient<GetSignerView>>,
    /// Reports the times of this node's steps to other members.
    pub step_times: Option<Recipient<GetStepTimes>>,
    /// Receives the times of round trips.
    pub timed: Option<Recipient<StepTimed>>,
    /// Tests whether this node can read DA.
    pub da_reads: Option<DaReads>,
    /// Tests whether this node can post to DA.
    pub try_posting: Option<Recipient<TryPosting>>,
    /// `None` if the node trusts its disk.
    pub tip_verifier: Option<TipVerifierLinks>,
    /// Receives the reasons that follow from cut links, and from an archive that this member lacks.
    #[doc(hidden)]
    pub reasons: Option<Recipient<ReasonsFound>>,
    /// Whether this member, as a leader without an archive, records the end of the chain's archive.
    #[doc(hidden)]
    pub ends_archive: bool,
}

baton_ports::debug_with!(Setup { config, detects_silence });

/// The targets of a test read of DA.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DaReads {
    pub get: Recipient<GetBlobs>,
    /// The namespace of headers.
    pub namespace: Namespace,
    /// The inbox, if the chain uses forced inclusion.
    pub inbox: Option<Recipient<NextForced>>,
}

impl DaReads {
    /// Creates the targets.
    #[must_use]
    pub fn new(get: Recipient<GetBlobs>, namespace: Namespace, inbox: Option<Recipient<NextForced>>) -> Self {
        Self { get, namespace, inbox }
    }
}

/// The Raft actor's requests to the tip verifier.
#[derive(Clone, Debug)]
#[non_exhaustive]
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

impl TipVerifierLinks {
    /// Creates the links.
    #[must_use]
    pub fn new(
        member_tip: Recipient<MemberTip>,
        evidence: Recipient<GetDaEvidence>,
        fresh_evidence: Recipient<GetFreshEvidence>,
        check_resume: Recipient<CheckResume>,
    ) -> Self {
        Self { member_tip, evidence, fresh_evidence, check_resume }
    }
}

impl Setup {
    /// Creates a setup whose optional parts are off.
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        store: Store,
        transport: Arc<dyn Transport>,
    ) -> Self {
        Self {
            config,
            links,
            metrics,
            store,
            transport,
            settings: None,
            third_vote: ThirdVote::default(),
            detects_silence: false,
            world: None,
            history: None,
            archive: None,
            keys: None,
            step_times: None,
            timed: None,
            da_reads: None,
            try_posting: None,
            tip_verifier: None,
            reasons: None,
            ends_archive: false,
        }
    }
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
            detects_silence,
            world,
            history,
            archive,
            keys,
            step_times,
            timed,
            da_reads,
            try_posting,
            tip_verifier,
            reasons,
            ends_archive,
        } = setup;
        let mut raft = Self::create(config, links, metrics, store, transport);
        raft.set_third_vote(third_vote);
        raft.set_silence_detection(detects_silence);
        register(&raft.shared.cluster_settings, settings);
        let services = &raft.services.registered;
        register(&services.clock, world);
        register(&services.history, history);
        register(&services.archive, archive);
        register(&services.ends_archive, Some(ends_archive));
        register(&services.reasons, reasons);
        register(&services.keys, keys);
        register(&services.step_times, step_times);
        register(&services.timed, timed);
        register(&services.da_trials, try_posting);
        if let Some(DaReads { get, namespace, inbox }) = da_reads {
            services.da_reads.get_or_init(|| da_reads::Probe { get, namespace, inbox });
        }
        if let Some(TipVerifierLinks { member_tip, evidence, fresh_evidence, check_resume }) = tip_verifier {
            services.tips.get_or_init(|| member_tip);
            services.fresh_evidence.get_or_init(|| fresh_evidence);
            raft.register_evidence(evidence, check_resume);
        }
        raft
    }

    pub(super) fn register_evidence(
        &self,
        evidence: Recipient<GetDaEvidence>,
        check_resume: Recipient<CheckResume>,
    ) {
        self.services.registered.evidence.get_or_init(|| evidence);
        self.shared.check_resume.get_or_init(|| check_resume);
        self.shared.stale_logs.support(SupportWitnesses::Only(vec![]));
    }
}

fn register<T>(cell: &OnceLock<T>, value: Option<T>) {
    if let Some(value) = value {
        cell.get_or_init(|| value);
    }
}
