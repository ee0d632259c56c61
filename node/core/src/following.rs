//! Connects the actors of a full or light node, which follows a chain without Raft, a key or producers.
//!
//! The DA retriever and peer sync offer blocks to the syncer, which verifies and stores them. The engine
//! executes them, and the observer tracks the node's health. A light node has no engine: it stores headers
//! and never requests block data.
//!
//! As in [`crate::wiring`], external dependencies are injected as `Parts`, so that a simulation runs the same
//! actors.

use std::fmt;
use std::rc::Rc;

use actix::{Actor, Addr, AsyncContext, Context, Handler, MessageResult, Recipient};
use baton_actors::checker::Checker;
use baton_actors::da::{self, Da, DaLayer};
use baton_actors::da_retriever::{self, DaRetriever};
use baton_actors::engine::{self, Engine, Execution};
use baton_actors::observer::{self, Observer};
use baton_actors::p2p::{self, P2p};
use baton_actors::peer_sync::{self, PeerSync};
use baton_actors::syncer::{self, Syncer, follow, forced};
use baton_actors::world::World;
use baton_messages::command::Lane;
use baton_messages::follow::{DaHint, ForkFound, GetObserverView, GetSyncView, Offer, ProductionWaits};
use baton_messages::p2p::{FetchHead, GetNetInfo, Gossiped, PeerChanged};
use baton_messages::raft::Applied;
use baton_messages::sequencer::{AwaitError, AwaitTx, PostTxs, SubmitError};
use baton_messages::supervisor::{DiskHealthChanged, IntegrityStop, Shutdown};
use baton_storage::{FollowError, Reader, Store, StoreError};

pub use crate::wiring::PeerPorts;
use crate::wiring::{EnginePorts, Make, Threads, context, port, start_blocking};
use crate::witness::Absent;

/// The configuration of each actor.
#[derive(Clone, Debug)]
pub struct Settings {
    pub engine: engine::Config,
    pub da: da::Config,
    /// The DA retriever's configuration. Its `from` is raised to the stored DA position if that is higher.
    pub retriever: da_retriever::Config,
    pub syncer: syncer::Config,
    /// The syncer's configuration for following. If `headers_only` is set, `syncer.executes` must be `false`.
    pub follow: follow::Config,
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
    /// forced inclusion needs every block, so it never downloads a snapshot.
    pub snapshots: Option<syncer::snapshots::Config>,
}

baton_actors::metrics! {
    /// The metrics of each actor.
    pub struct Metrics {
        prefix "" {
            pub engine: engine::Metrics;
            pub da: da::Metrics;
            pub retriever: da_retriever::Metrics;
            pub syncer: syncer::Metrics;
            pub follow: follow::Metrics;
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

impl fmt::Debug for Parts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Parts").field("threads", &self.threads).finish_non_exhaustive()
    }
}

/// Returns the DA height and the hash of the newest header that is included on DA.
fn newest_on_da(reader: &Reader) -> Result<Option<da_retriever::Held>, StoreError> {
    let included = reader.da_progress().included;
    Ok(reader.da_height(Lane::Header, included)?.zip(reader.hash(included)?))
}

/// A full or light node before it starts.
#[derive(Debug)]
pub struct Following {
    pub settings: Settings,
    pub metrics: Metrics,
    pub parts: Parts,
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
    /// Reports the node's health.
    pub observer: Recipient<GetObserverView>,
    /// Reports the sync progress.
    pub sync: Recipient<GetSyncView>,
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
    /// Receives the reasons why a restored sequencer that is catching up cannot produce yet.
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

impl Following {
    /// Starts the actors. Must be called in a `LocalSet` or on an actix `System`'s thread.
    ///
    /// # Errors
    ///
    /// Returns an error if the store fails or belongs to a different kind of node.
    pub async fn start(self) -> Result<FullNode, FollowError> {
        let Self { settings, metrics, parts, applied, forks, integrity_stop } = self;
        let Parts { world, store, execution, da, p2p, peers, snapshots, threads } = parts;
        let (reader, filler, queue) = (store.reader(), store.filler(), store.queue());
        let headers_only = settings.follow.headers_only;
        let observer_ctx = context::<Observer>();
        let syncer_ctx = context::<Syncer>();
        let (observer, syncer) = (observer_ctx.address(), syncer_ctx.address());

        let peer_sync_ctx = context::<PeerSync>();
        let gatherer = peer_sync_ctx.address();
        let p2p = p2p.zip(settings.p2p).map(|(parts, config)| {
            let links = p2p::Links {
                gossiped: Some(syncer.clone().recipient()),
                peers: vec![gatherer.clone().recipient()],
                members: None,
            };
            let (metrics, world, reader) = (metrics.p2p, world.clone(), reader.clone());
            let shelf = snapshots.as_ref().map(engine::SnapshotPlan::shelf);
            start_blocking(threads, move || {
                P2p::new(config, links, metrics, world, reader, parts).serving(shelf)
            })
        });
        let peers = peers.or_else(|| p2p.as_ref().map(PeerPorts::of));
        let (da_config, da_metrics) = (settings.da, metrics.da);
        let retriever_ctx =
            da.map(|da| (Da::new(da, da_config, da_metrics).start(), context::<DaRetriever>()));
        let hint = retriever_ctx.as_ref().map(|(_, ctx)| ctx.address().recipient());
        let links = follow::Links {
            applied,
            forks: forks.into_iter().chain([observer.clone().recipient()]).collect(),
            hint: hint.clone(),
            report: peers.as_ref().map(|peers| peers.report.clone()),
        };
        let following =
            follow::Following::begin(settings.follow, links, metrics.follow, world.clone(), store);
        let following = following.await?;
        let (cursor, strict_from) = (following.cursor(), following.strict_from());

        let links = engine::Links {
            executed: vec![observer.clone().recipient()],
            health: observer.clone().recipient(),
            // Hints are of no use here: a full node receives a block long after the leader has built it.
            hints: None,
        };
        let (config, engine_metrics) = (settings.engine, metrics.engine);
        let (mut prune, mut source, mut stop_engine) = (None, None, None);
        let engine_ports = match execution {
            Some(execution) => {
                let plan = snapshots.clone();
                let engine = start_blocking(threads, move || {
                    let engine = Engine::new(execution(), config, links, engine_metrics);
                    match plan {
                        Some(plan) => engine.with_snapshots(plan),
                        None => engine,
                    }
                });
                prune = Some(port(&engine));
                stop_engine = Some(port(&engine));
                let taken = settings.snapshots.filter(|_| settings.forced.is_none());
                if let (Some(config), Some(plan), Some(p2p)) = (taken, &snapshots, &p2p) {
                    let (find, fetch, import) = (port(p2p), port(p2p), port(&engine));
                    let from = syncer::snapshots::Source::of(config, plan, find, fetch, import);
                    source = Some(from.reporting(port(p2p)));
                }
                EnginePorts::of(&engine)
            }
            None => EnginePorts::of(&Absent.start()),
        };
        let mut left_out = None;
        let following = match (settings.forced, &retriever_ctx) {
            (Some(config), Some((da, _))) => {
                left_out = reader.held_by().map(|left_out| forced::said(&left_out));
                let links = forced::Links {
                    get: da.clone().recipient(),
                    filter: engine_ports.filter.clone(),
                    left_out: observer.clone().recipient(),
                };
                following.checking(config, links)?
            }
            (Some(_) | None, _) => following,
        };

        let evidence = reader.evidence();
        // Report the lowest fork, because no block becomes final from that height on.
        let lowest = evidence.iter().min_by_key(|evidence| evidence.height);
        let fork = lowest.map(|evidence| follow::forks::said(evidence, headers_only));
        observer_ctx.run(Observer::new(observer::Links { integrity_stop }, fork, left_out));
        let links = syncer::Links {
            init_chain: engine_ports.init_chain.clone(),
            position: engine_ports.position.clone(),
            execute: engine_ports.execute.clone(),
            rollback: engine_ports.rollback.clone(),
            set_final: engine_ports.set_final.clone(),
            followed: std::iter::once(observer.clone().recipient())
                .chain(p2p.clone().map(Addr::recipient))
                .collect(),
            trouble: observer.clone().recipient(),
            source: None,
            snapshots: source,
            pruning: settings.keep_blocks.map(|keep| syncer::pruning::Links {
                keep,
                filler: filler.clone(),
                queue,
                engine: prune,
                // Keep the blocks after the newest snapshot, if there is one, because peers continue from it.
                snapshots: snapshots.filter(|plan| plan.every > 0).map(|plan| plan.snapshots),
                needs_snapshot: false,
            }),
        };
        let actor = Syncer::new(settings.syncer, links, metrics.syncer, reader.clone()).following(following);
        syncer_ctx.run(actor);
        if let Some((da, ctx)) = retriever_ctx {
            let first = settings.retriever.from;
            let held = newest_on_da(&reader)?;
            let config =
                da_retriever::Config { from: settings.retriever.from.max(cursor), ..settings.retriever };
            let links = da_retriever::Links {
                get: da.clone().recipient(),
                head: da.clone().recipient(),
                announced: da.recipient(),
                offer: syncer.clone().recipient(),
                state: observer.clone().recipient(),
            };
            let retriever = DaRetriever::new(config, links, metrics.retriever);
            ctx.run(retriever.strict_from(strict_from).held(first, held));
        }
        let heads = peers.as_ref().map(|peers| peers.head.clone());
        let peers = peers.map(|peers| {
            let check = start_blocking(threads, move || Checker::new(world)).recipient();
            let links = peer_sync::Links {
                head: peers.head,
                headers: peers.headers,
                data: (!headers_only).then_some(peers.data),
                check,
                offer: syncer.clone().recipient(),
                report: peers.report,
                hint: hint.clone(),
            };
            peer_sync_ctx.run(PeerSync::new(settings.gatherer, links, metrics.gatherer, reader.clone()));
            gatherer.recipient()
        });
        Ok(FullNode {
            engine: engine_ports,
            observer: observer.clone().recipient(),
            sync: syncer.clone().recipient(),
            offer: syncer.clone().recipient(),
            gossiped: syncer.clone().recipient(),
            peers,
            net_info: p2p.clone().map(Addr::recipient),
            heads,
            waits: observer.clone().recipient(),
            hint,
            disk: vec![observer.recipient()],
            shutdown: [syncer.recipient()]
                .into_iter()
                .chain(p2p.map(Addr::recipient))
                .chain(stop_engine)
                .collect(),
            reader,
        })
    }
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
