//! The dependencies of a driver, and so of the syncer.

use std::time::Duration;

use actix::Recipient;
use baton_messages::engine::{ExecuteBlock, GetPosition, InitChain, Rollback, SetFinal};
use baton_messages::floor::ResumeBefore;
use baton_messages::keeper::SyncReport;
use baton_messages::roots::{RootContradicted, SyncerConnected};
use baton_messages::settings::Rules;
use baton_messages::snapshot::{FetchChunk, FindSnapshots, RequireTrial};
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_storage::Reader;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

use super::snapshots;
use crate::retention::keeping::Retention;
use crate::support::patience::Patience;

#[derive(Clone, Debug)]
pub struct Config {
    /// Timeout for engine calls.
    pub reply_within: Duration,
    /// Delay before a retry after a transient failure.
    pub retry_after: Duration,
    /// Interval between progress logs during a replay, in blocks.
    pub log_every: u64,
    /// Whether the node has an engine. Witnesses and light nodes have none.
    pub executes: bool,
}

impl Config {
    /// Returns the interval of the idle check, and of the reports to the keeper.
    ///
    /// The check rereads the engine's position if the engine was not called since the previous check.
    #[must_use]
    pub fn review_interval(&self) -> Duration {
        self.retry_after * 4
    }

    /// Returns the minimum time for which a transfer's hold outlasts its last request: 30 s on a real node.
    #[must_use]
    pub fn min_lease(&self) -> Duration {
        self.retry_after * 120
    }
}

/// Recipients of the outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Initializes the engine's state before the first block.
    pub init_chain: Recipient<InitChain>,
    pub position: Recipient<GetPosition>,
    /// Executes a committed block.
    pub execute: Recipient<ExecuteBlock>,
    pub rollback: Recipient<Rollback>,
    /// Finalizes an included block.
    pub set_final: Recipient<SetFinal>,
    /// Subscribers to execution progress.
    pub followed: Vec<Recipient<ExecutionFollowed>>,
    /// Receives the errors that pause or stop execution.
    pub trouble: Recipient<ExecutionTrouble>,
    /// Fetches missing blocks, and prunes old ones.
    pub keeper: Recipient<SyncReport>,
    /// Source of engine state snapshots. `None` if this node does not import snapshots.
    pub snapshots: Option<snapshots::Source>,
    pub reserve: Option<Reserve>,
    /// Moves a member's external engine past pruned blocks. `None` if the engine has snapshots.
    pub resume_before: Option<Recipient<ResumeBefore>>,
    /// Lets a member repair a wrong root while other engines continue the chain. `None` outside a cluster.
    pub root_verifier: Option<RootVerifierLinks>,
}

/// A further source of snapshots: the archive on a member, and the peers of a restore from the archive.
#[derive(Clone, Debug)]
pub struct Reserve {
    pub find: Recipient<FindSnapshots>,
    pub fetch: Recipient<FetchChunk>,
    pub require_trial: Recipient<RequireTrial>,
}

#[derive(Clone, Debug)]
pub struct RootVerifierLinks {
    pub connected: Recipient<SyncerConnected>,
    pub contradicted: Recipient<RootContradicted>,
}

baton_ports::metrics! {
    pub struct Metrics {
        prefix "sequencer" {
            pub height: Gauge => "height", "Last executed height";
            pub final_height: Gauge => "da_inclusion_height", "Last height made final";
        }
        prefix "execution" {
            /// On a leader, this includes blocks whose execution the executor had already requested.
            pub executed: Counter => "blocks", "Blocks executed by the syncer";
            pub failures: Counter => "failures", "Failed attempts to execute a block";
        }
        prefix "" {
            pub snapshot: snapshots::Metrics;
        }
    }
}

/// Everything that a syncer needs.
#[derive(Debug)]
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
    pub reader: Reader,
    /// The engine's rules, which are compared with the record of the cluster's settings.
    pub rules: Rules,
    /// Extends the timeouts of engine calls while the engine works.
    pub patience: Patience,
    pub retention: Retention,
}
