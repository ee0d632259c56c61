//! The follower's dependencies.

use std::time::Duration;

use actix::Recipient;
use baton_messages::engine::GetNextProposer;
use baton_messages::follow::{DaGapChanged, DaHint, ForkFound, RotationSuspected};
use baton_messages::p2p::{FetchTrustedData, ReportPeer};
use baton_messages::raft::Applied;
use baton_messages::types::{DaHeight, Hash};
use baton_ports::world::World;
use baton_storage::{FollowError, FollowRecord, Store};

use super::runner::ExecuteRun;
use super::{Metrics, forced};
use crate::execution::driver::{self, Restore};
use crate::following::candidates::Limits;
use crate::support::proofs::Proofs;

#[derive(Clone, Debug)]
pub struct Config {
    /// Limits of the piece buffer.
    pub limits: Limits,
    /// Maximum number of stored blocks that were seen on DA but are not yet recorded as included.
    pub most_unincluded: usize,
    /// Interval between progress logs during a catch-up.
    pub log_every: Duration,
    /// Delay before the store is reopened after a failure.
    pub reopen_after: Duration,
    /// Whether to store only headers, as a light node does.
    pub headers_only: bool,
    /// The address of the only key whose snapshots count. `None` selects the proposer after this node's tip.
    pub trusted_proposer: Option<Hash>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            most_unincluded: 200_000,
            log_every: Duration::from_secs(5),
            reopen_after: Duration::from_millis(500),
            headers_only: false,
            trusted_proposer: None,
        }
    }
}

/// The follower's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Notified when a block is stored.
    pub applied: Vec<Recipient<Applied>>,
    /// Notified when the proposer has signed two conflicting chains.
    pub forks: Vec<Recipient<ForkFound>>,
    /// Notified when a light node finds that the proposer's key may have changed.
    pub rotation: Recipient<RotationSuspected>,
    /// Receives the DA heights at which blocks were posted, according to peers. `None` if the node does not
    /// read DA.
    pub hint: Option<Recipient<DaHint>>,
    /// Receives reports about peers that sent useless data. `None` if the node reads only DA.
    pub report: Option<Recipient<ReportPeer>>,
    /// Receives the reason why pruned DA blocks make the node unready.
    pub gaps: Recipient<DaGapChanged>,
    /// Whether an archive is among the node's sources.
    pub has_archive: bool,
    /// A restored sequencer takes unsigned metadata only from the first of these that has it. `None` on other nodes.
    pub trusted: Option<Vec<Recipient<FetchTrustedData>>>,
    /// Verifies the parts of a peer's snapshot that the state root does not cover. `None` without peers and archive.
    pub proofs: Option<Proofs>,
    /// Names the proposer after a block. `None` on a light node.
    pub next_proposer: Option<Recipient<GetNextProposer>>,
    /// Stores and executes runs of blocks. `None` on a light node.
    pub runner: Option<Recipient<ExecuteRun>>,
}

/// Everything that a follower needs.
#[derive(Debug)]
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
    pub world: World,
    pub store: Store,
    /// The result of [`prepare_store`].
    pub record: FollowRecord,
    /// The dependencies of execution.
    pub driver: driver::Setup,
    /// The check of forced inclusion. `None` if it is not configured.
    pub forced: Option<forced::Setup>,
    /// `None` unless this is a restored sequencer, or its drill.
    pub restore: Option<Restore>,
}

/// Initializes the store for a full or light node, or returns the state from which it resumes.
///
/// # Errors
///
/// Returns an error if the store belongs to another kind of node, or if the store fails.
pub async fn prepare_store(store: &Store, config: &Config) -> Result<FollowRecord, FollowError> {
    let writer = store.writer(Box::new(|_| {}));
    let reader = store.reader();
    let from = if reader.moved_after()?.is_some() { DaHeight(0) } else { reader.genesis().da_start_height };
    if config.headers_only {
        writer.begin_follow_headers(from).await
    } else {
        writer.begin_follow(from).await
    }
}
