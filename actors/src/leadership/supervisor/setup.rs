//! The supervisor's dependencies.

use std::time::Duration;

use actix::Recipient;
use baton_messages::cluster::CommandAudited;
use baton_messages::control::Principal;
use baton_messages::da::{CollectDaReadings, CollectDaTrials};
use baton_messages::pace::SurveyStepTimes;
use baton_messages::relay::HoldQueue;
use baton_messages::repair::RepairMembers;
use baton_storage::{QueueStore, Store};

use super::{Config, Links, Metrics, Producer, Sources};

/// Everything that a supervisor needs.
#[non_exhaustive]
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
    pub sources: Sources,
    /// The producers in start order: the one that handles a block last comes first.
    pub producers: Vec<Producer>,
    /// Time between two blocks.
    pub block_time: Duration,
    /// In lazy mode, the time after which a block is owed even if the executor reports none as due.
    pub lazy_interval: Option<Duration>,
    /// Carries out the repairs that a roster requires.
    pub repair: Option<Recipient<RepairMembers>>,
    /// The journal of those repairs, and the node's user.
    pub repair_audit: Option<(Recipient<CommandAudited>, Principal)>,
    /// The sources of this member's sync times and of the other members' times, to compare their speed.
    pub pace: Option<(Store, Recipient<SurveyStepTimes>)>,
    /// The replay window in blocks, and the queue. With them, a node can lead while it still fetches final blocks
    /// below that window.
    pub replay_window: Option<(usize, QueueStore)>,
    /// Compares what the members can read from DA, in addition to their DA heights.
    pub collect_da_readings: Option<Recipient<CollectDaReadings>>,
    /// Finds a member that can post, if DA refuses the leader.
    pub collect_da_trials: Option<Recipient<CollectDaTrials>>,
    /// Stops the log from growing by queue entries during a hand-off.
    pub hold_queue: Option<Recipient<HoldQueue>>,
    /// Whether a grant waits for the tip verifier's first verdict.
    pub verifies_tip: bool,
}

baton_ports::debug_with!(Setup { config, producers });

impl Setup {
    /// Creates a setup whose optional parts are off.
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        sources: Sources,
        producers: Vec<Producer>,
    ) -> Self {
        Self {
            config,
            links,
            metrics,
            sources,
            producers,
            block_time: Duration::ZERO,
            lazy_interval: None,
            repair: None,
            repair_audit: None,
            pace: None,
            replay_window: None,
            collect_da_readings: None,
            collect_da_trials: None,
            hold_queue: None,
            verifies_tip: false,
        }
    }
}
