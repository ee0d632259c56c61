//! The constructor and builder methods of releases up to 0.4. Baton's own code uses [`Setup`] instead.

use std::sync::Arc;

use actix::Recipient;
use baton_messages::da::{GetBlobs, Namespace, TryPosting};
use baton_messages::forced::NextForced;
use baton_messages::pace::{GetStepTimes, StepTimed};
use baton_messages::settings::ClusterSettings;
use baton_messages::signer::GetSignerView;
use baton_messages::tips::{CheckResume, GetDaEvidence, GetFreshEvidence, MemberTip};
use baton_storage::Store;

use super::{Config, Links, Metrics, Raft, Setup};
use crate::consensus::members::history::ServedHistory;
use crate::consensus::members::services::da_reads;
use crate::consensus::members::transport::Transport;
use crate::vote_store::ThirdVote;
use crate::world::World;

impl Raft {
    /// Creates the actor without the optional parts of a [`Setup`].
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        store: Store,
        transport: Arc<dyn Transport>,
    ) -> Self {
        Self::from_setup(Setup::new(config, links, metrics, store, transport))
    }

    /// Enables serving this node's history to other members.
    #[must_use]
    pub fn serving_history(self, history: ServedHistory) -> Self {
        self.services.registered.history.get_or_init(|| history);
        self
    }

    /// Enables the test of whether this node can read DA. `namespace` is that of headers.
    #[doc(hidden)]
    #[must_use]
    pub fn with_da_reads(
        self,
        get: Recipient<GetBlobs>,
        namespace: Namespace,
        inbox: Option<Recipient<NextForced>>,
    ) -> Self {
        self.services.registered.da_reads.get_or_init(|| da_reads::Probe { get, namespace, inbox });
        self
    }

    /// Enables the test of whether this node can post to DA.
    #[doc(hidden)]
    #[must_use]
    pub fn with_da_trials(self, da: Option<Recipient<TryPosting>>) -> Self {
        if let Some(da) = da {
            self.services.registered.da_trials.get_or_init(|| da);
        }
        self
    }

    /// Enables reporting this node's clock to other members.
    #[must_use]
    pub fn serving_clock(self, world: World) -> Self {
        self.services.registered.clock.get_or_init(|| world);
        self
    }

    /// Enables comparing this node's chain with those of other members.
    #[must_use]
    pub fn serving_tips(self, tip_verifier: Option<Recipient<MemberTip>>) -> Self {
        if let Some(tip_verifier) = tip_verifier {
            self.services.registered.tips.get_or_init(|| tip_verifier);
        }
        self
    }

    /// Enables sharing what this node's DA node has shown, and checking the tip before a resume.
    #[doc(hidden)]
    #[must_use]
    pub fn with_lookout(
        self,
        tip_verifier: Option<(Recipient<GetDaEvidence>, Recipient<CheckResume>)>,
    ) -> Self {
        if let Some((evidence, check_resume)) = tip_verifier {
            self.register_evidence(evidence, check_resume);
        }
        self
    }

    /// Enables reading DA anew for the leader's check of a resume.
    #[doc(hidden)]
    #[must_use]
    pub fn with_fresh_evidence(self, tip_verifier: Option<Recipient<GetFreshEvidence>>) -> Self {
        if let Some(tip_verifier) = tip_verifier {
            self.services.registered.fresh_evidence.get_or_init(|| tip_verifier);
        }
        self
    }

    /// Enables reporting this node's times to other members, and its round trips to `timed`.
    #[must_use]
    pub fn serving_times(self, times: Recipient<GetStepTimes>, timed: Recipient<StepTimed>) -> Self {
        self.services.registered.step_times.get_or_init(|| times);
        self.services.registered.timed.get_or_init(|| timed);
        self
    }

    /// Enables reporting this node's keys to other members.
    #[must_use]
    pub fn serving_keys(self, view: Recipient<GetSignerView>) -> Self {
        self.services.registered.keys.get_or_init(|| view);
        self
    }

    /// Sets whether this node sends beacons as leader, and supports an early election if its leader is silent.
    #[must_use]
    pub fn with_silence_detection(mut self, is_enabled: bool) -> Self {
        self.set_silence_detection(is_enabled);
        self
    }

    /// Sets this node's access to the record that holds a third vote.
    #[must_use]
    pub fn with_third_vote(mut self, third_vote: ThirdVote) -> Self {
        self.set_third_vote(third_vote);
        self
    }

    /// Sets this member's values of the cluster's settings. A witness has none.
    #[must_use]
    pub fn with_settings(self, settings: Option<Arc<ClusterSettings>>) -> Self {
        if let Some(settings) = settings {
            self.shared.cluster_settings.get_or_init(|| settings);
        }
        self
    }
}
