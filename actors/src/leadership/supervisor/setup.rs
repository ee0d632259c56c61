//! The supervisor's dependencies.

use std::time::Duration;

use actix::Recipient;
use baton_messages::cluster::CommandAudited;
use baton_messages::control::Principal;
use baton_messages::relay::HoldQueue;

use super::{Config, Links, Metrics, Producer, Sources};

/// Everything that a supervisor needs.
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
    /// The journal of the repairs that a roster requires, and the node's user.
    pub repair_audit: Option<(Recipient<CommandAudited>, Principal)>,
    /// The replay window in blocks. A node can lead while it still fetches final blocks below that window.
    pub replay_window: usize,
    /// Stops the log from growing by queue entries during a hand-off. `None` without the built-in sequencer.
    pub hold_queue: Option<Recipient<HoldQueue>>,
    /// Whether a grant waits for the tip verifier's first verdict.
    pub verifies_tip: bool,
}

baton_ports::debug_with!(Setup { config, producers });
