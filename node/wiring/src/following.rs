//! The settings, dependencies and handles of a full or light node. Such a node follows a chain without Raft,
//! a key or producers.
//!
//! The DA retriever and peer sync offer blocks to the follower, which verifies and stores them. The engine
//! executes them, and the observer tracks the node's health. A light node has no engine: it stores headers
//! and never requests block data.
//!
//! [`crate::wiring`] connects the actors. External dependencies are injected as `Parts`, so that a simulation
//! runs the same actors.

use std::rc::Rc;
use std::sync::Arc;

use actix::{Actor, Context, Handler, MessageResult, Recipient};
use baton_actors::availability::da;
use baton_actors::execution::driver;
use baton_actors::execution::engine::{self, Execution};
use baton_actors::following::archive_source::Purpose;
use baton_actors::following::follower::{self, forced};
use baton_actors::following::{da_retriever, p2p, peer_sync};
use baton_actors::retention::archive::Archive;
use baton_actors::retention::history::replay::Scratch;
use baton_actors::retention::keeping::{BackfillConfig, BackfillMetrics, HoldSources};
use baton_messages::engine::GetNextProposer;
use baton_messages::follow::{DaHint, ForkFound, GetObserverView, GetSyncView, Offer, ProductionWaits};
use baton_messages::history::GetHistoryView;
use baton_messages::p2p::{FetchHead, GetNetInfo, Gossiped, PeerChanged};
use baton_messages::raft::Applied;
use baton_messages::sequencer::{AwaitError, AwaitTx, PostTxs, SubmitError};
use baton_messages::supervisor::{DiskHealthChanged, IntegrityStop, Shutdown};
use baton_ports::da::DaLayer;
use baton_ports::world::World;
use baton_storage::{Reader, Store};

use crate::wiring::{EnginePorts, Make, PeerPorts, Threads};

/// An archive that a node reads beside its peers.
#[derive(Clone, Debug)]
pub struct ReadArchive {
    pub archive: Archive,
    pub purpose: Purpose,
    /// Whether a takeover waits for a peer, which may be ahead of the archive.
    pub needs_peer: bool,
}

/// The configuration of each actor.
#[derive(Clone, Debug)]
pub struct Settings {
    pub engine: engine::Config,
    pub da: da::Config,
    /// The DA retriever's configuration. Reading starts at the highest of `retriever.from`, the chain's first
    /// DA height and the stored DA position.
    pub retriever: da_retriever::Config,
    pub driver: driver::Config,
    pub backfill: BackfillConfig,
    /// If `headers_only` is set, `driver.executes` must be `false`.
    pub follow: follower::Config,
    /// The configuration of peer sync.
    pub gatherer: peer_sync::Config,
    /// The peer-to-peer actor's configuration, used if [`Parts::p2p`] is set.
    pub p2p: Option<p2p::Config>,
    /// The configuration for verifying forced inclusion, used if the node reads DA. `None` if the chain has
    /// no forced inclusion.
    pub forced: Option<forced::Config>,
    /// Number of recent blocks to keep; `None` keeps all.
    pub keep_blocks: Option<u64>,
    /// The conditions for downloading a snapshot from a peer; `None` disables downloads. A node that verifies
    /// forced inclusion downloads one only if DA has pruned its next blocks, or to start from an archive.
    pub snapshots: Option<driver::snapshots::Config>,
}

baton_ports::metrics! {
    /// The metrics of each actor.
    pub struct Metrics {
        prefix "" {
            pub engine: engine::Metrics;
            pub da: da::Metrics;
            pub retriever: da_retriever::Metrics;
            pub driver: driver::Metrics;
            pub backfill: BackfillMetrics;
            pub history: baton_actors::retention::history::Metrics;
            pub follow: follower::Metrics;
            pub gatherer: peer_sync::Metrics;
            pub p2p: p2p::Metrics;
        }
    }
}

/// The external dependencies of the actors.
pub struct Parts {
    /// The clock and the source of randomness.
    pub world: World,
    pub store: Store,
    /// The execution engine; `None` on a light node.
    pub execution: Option<Make<Box<dyn Execution>>>,
    /// The DA layer; `None` if the node follows only peers.
    pub da: Option<Rc<dyn DaLayer>>,
    /// The peer-to-peer network; `None` if the node follows only DA.
    pub p2p: Option<p2p::Parts>,
    /// A replacement for the peer-to-peer actor.
    pub peers: Option<PeerPorts>,
    /// The state snapshots that this node creates, downloads and serves to peers; `None` if snapshots are
    /// disabled.
    pub snapshots: Option<engine::SnapshotPlan>,
    /// The threading mode for blocking actors.
    pub threads: Threads,
}

baton_ports::debug_with!(Parts { threads });

/// A full or light node before it starts.
#[derive(Debug)]
pub struct Following {
    pub settings: Settings,
    pub metrics: Metrics,
    pub parts: Parts,
    /// The app's pool, which shows the transactions that this node has forwarded. `None` if the app has none.
    pub pool: Option<crate::wiring::Pool>,
    /// An archive as a further source of blocks and snapshots.
    pub archive: Option<ReadArchive>,
    /// The place in which a full node with an archive rebuilds the history that no peer has.
    pub scratch: Option<Arc<dyn Scratch>>,
    /// The needs of a restored sequencer; `None` on any other node.
    pub restore: Option<driver::Restore>,
    /// The sources of the holds on old data, and the targets of their report.
    pub retention: HoldSources,
    /// The value of `node.prune_headers`.
    pub prunes_headers: bool,
    /// Recipients that are notified of each stored block.
    pub applied: Vec<Recipient<Applied>>,
    /// Recipients, in addition to the observer, that are notified if the proposer signed two chains.
    pub forks: Vec<Recipient<ForkFound>>,
    /// The recipient of integrity errors, which end the process and require manual intervention.
    pub integrity_stop: Recipient<IntegrityStop>,
}

/// Handles to a running full or light node, for its servers and for tests.
#[derive(Clone, Debug)]
pub struct FullNode {
    /// The engine. On a light node, this is a stub that refuses all requests.
    pub engine: EnginePorts,
    /// Names the proposer after an executed block; `None` on a light node.
    pub next_proposer: Option<Recipient<GetNextProposer>>,
    /// Reports the node's health.
    pub observer: Recipient<GetObserverView>,
    /// Reports the sync progress.
    pub sync: Recipient<GetSyncView>,
    /// Reports the extent of the engine's history.
    pub history: Recipient<GetHistoryView>,
    /// Accepts headers and data from any source.
    pub offer: Recipient<Offer>,
    /// Validates gossip from peers.
    pub gossiped: Recipient<Gossiped>,
    /// Receives peer connects and disconnects; `None` if the node follows only DA.
    pub peers: Option<Recipient<PeerChanged>>,
    /// Reports the connected peers; `None` without a network.
    pub net_info: Option<Recipient<GetNetInfo>>,
    /// Requests the peers' latest headers; `None` if the node follows only DA.
    pub heads: Option<Recipient<FetchHead>>,
    /// Receives the reasons why a restored sequencer cannot produce yet. A restored sequencer is one that has
    /// lost its store. It runs as a full node until it has caught up.
    pub waits: Recipient<ProductionWaits>,
    /// Receives hints about the DA heights of blocks; `None` if the node does not read DA.
    pub hint: Option<Recipient<DaHint>>,
    /// Recipients of disk health changes.
    pub disk: Vec<Recipient<DiskHealthChanged>>,
    /// The actors to shut down, in order. Each replies once it has stopped.
    pub shutdown: Vec<Recipient<Shutdown>>,
    /// Read access to the store.
    pub reader: Reader,
}

/// A stub for the sequencer on a full node. It refuses transactions and directs clients to a cluster member.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoIntake;

impl Actor for NoIntake {
    type Context = Context<Self>;
}

impl Handler<PostTxs> for NoIntake {
    type Result = MessageResult<PostTxs>;

    fn handle(&mut self, _: PostTxs, _: &mut Context<Self>) -> Self::Result {
        let why = "a full node accepts no transactions: post them to a cluster member";
        MessageResult(Err(SubmitError::NotReady(why.to_owned())))
    }
}

impl Handler<AwaitTx> for NoIntake {
    type Result = MessageResult<AwaitTx>;

    fn handle(&mut self, _: AwaitTx, _: &mut Context<Self>) -> Self::Result {
        MessageResult(Err(AwaitError::Unknown))
    }
}
