//! The constructor and builder methods of releases up to 0.4. Baton's own code uses [`Setup`] instead.

use std::time::Duration;

use actix::Recipient;
use baton_messages::cluster::CommandAudited;
use baton_messages::control::Principal;
use baton_messages::da::{CollectDaReadings, CollectDaTrials};
use baton_messages::pace::SurveyStepTimes;
use baton_messages::repair::RepairMembers;
use baton_storage::{QueueStore, Store};

use super::checks::Needs;
use super::pace::SpeedCheck;
use super::{Config, Links, Metrics, Producer, Setup, Sources, Supervisor};

impl Supervisor {
    /// Creates a supervisor without the optional parts of a [`Setup`].
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        sources: Sources,
        producers: Vec<Producer>,
    ) -> Self {
        Self::from_setup(Setup::new(config, links, metrics, sources, producers))
    }

    /// Sets the schedule of blocks. With a `lazy_interval`, a block is owed after that time even if the executor
    /// reports none as due.
    #[doc(hidden)]
    #[must_use]
    pub fn with_schedule(mut self, block_time: Duration, lazy_interval: Option<Duration>) -> Self {
        self.duty.set_schedule(block_time, lazy_interval);
        self
    }

    /// Enables the repairs that a roster asks for. `audit` has the journal and the node's user.
    #[must_use]
    pub fn repairing(
        mut self,
        repair: Recipient<RepairMembers>,
        audit: Option<(Recipient<CommandAudited>, Principal)>,
    ) -> Self {
        self.roster.set_links(Some(repair), audit);
        self
    }

    /// Lets this node lead while it still fetches blocks that are final and below the replay window.
    #[doc(hidden)]
    #[must_use]
    pub fn with_replay_window(mut self, blocks: usize, queue: QueueStore) -> Self {
        self.needs = Some(Needs::new(blocks, queue));
        self
    }

    /// Makes the supervisor wait for the tip verifier's first verdict.
    #[must_use]
    pub fn with_tip_verification(mut self) -> Self {
        self.await_tip_verdict();
        self
    }

    #[doc(hidden)]
    #[must_use]
    pub fn doubting_tip(self) -> Self {
        self.with_tip_verification()
    }

    /// Enables comparing what the members can read from DA, in addition to their DA heights.
    #[doc(hidden)]
    #[must_use]
    pub fn with_da_readings(mut self, collect: Recipient<CollectDaReadings>) -> Self {
        self.da.collect_readings = Some(collect);
        self
    }

    /// Makes a leader that DA refuses hand over only to a member that can post.
    #[doc(hidden)]
    #[must_use]
    pub fn with_da_trials(mut self, collect: Recipient<CollectDaTrials>) -> Self {
        self.da.collect_trials = Some(collect);
        self
    }

    /// Enables comparing this member's speed with the others'.
    #[must_use]
    pub fn pacing(mut self, block_time: Duration, store: Store, survey: Recipient<SurveyStepTimes>) -> Self {
        self.pace = Some(SpeedCheck::new(block_time, self.config.times, store, survey));
        self
    }
}
