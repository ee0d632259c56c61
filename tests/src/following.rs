//! A simulated full or light node: real actors on a machine that can lose power.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use actix::{Actor, Context, Handler};
use baton_actors::availability::da;
use baton_actors::execution::driver::{self, Restore};
use baton_actors::execution::engine;
use baton_actors::following::archive_source::Purpose;
use baton_actors::following::candidates::Limits;
use baton_actors::following::follower::{self, forced};
use baton_actors::following::{da_retriever, p2p, peer_sync};
use baton_actors::retention::keeping::{BackfillConfig, HoldSources};
use baton_messages::chain::Signer;
use baton_messages::da::Namespace;
use baton_messages::follow::{GetObserverView, GetSyncView, ObserverView, SyncView};
use baton_messages::p2p::PeerId;
use baton_messages::supervisor::IntegrityStop;
use baton_messages::types::{Height, Timestamp, Tip};
use baton_ports::da::DaLayer;
use baton_ports::world::World;
use baton_storage::{Reader, Snapshots, Store};
use baton_wiring::following::{Following, FullNode, Metrics, Parts, ReadArchive, Settings};
use baton_wiring::wiring::{Make, PeerPorts, Threads};

use crate::P2pNet;
use crate::da::FakeDa;
use crate::node::scratch::MemoryScratch;
use crate::node::{CHUNK, MAX_CLOCK_DRIFT, Machine, START, SendOnSameThread, hook};
use crate::p2p_net::Peering;
use crate::power::Power;
use crate::run::SimClock;

/// Start-up options of a full or light node.
#[derive(Clone, Debug)]
pub struct FollowPlan {
    /// The machine to run on. Create it with `Machine::another`, so that it shares the DA layer with the node
    /// that makes the blocks.
    pub machine: Machine,
    /// The machine's power switch.
    pub power: Power,
    /// Limits on the headers and data that wait to be applied.
    pub limits: Limits,
    /// Latency of each DA request.
    pub da_latency: Duration,
    /// Whether the node reads from DA.
    pub reads_da: bool,
    /// Whether the node is disconnected from DA.
    pub da_cut: Arc<AtomicBool>,
    /// Ports that replace the peer-to-peer actor.
    pub peers: Option<PeerPorts>,
    /// The node's identity and seed peers in the simulated network, if it runs a peer-to-peer actor.
    pub peering: Option<Peering>,
    /// Initial offset of the wall clock from the genesis time, in nanoseconds.
    pub clock_offset: i64,
    /// Whether forced inclusion is checked.
    pub forced: bool,
    /// Whether the node follows headers only.
    pub light: bool,
    /// Number of blocks between snapshots of the engine's state. With `None`, snapshots are not written,
    /// imported or served.
    pub snapshots_every: Option<u64>,
    /// A network to join, and the node's name in that network. If this is set, `peering` is ignored, and the
    /// node runs a peer-to-peer actor without seed peers.
    pub network: Option<(P2pNet, &'static str)>,
}

impl FollowPlan {
    /// Returns the default plan for `machine`.
    #[must_use]
    pub fn on(machine: Machine, power: Power) -> Self {
        Self {
            machine,
            power,
            limits: Limits::default(),
            da_latency: Duration::from_millis(20),
            reads_da: true,
            da_cut: Arc::default(),
            peers: None,
            peering: None,
            clock_offset: 0,
            forced: false,
            light: false,
            snapshots_every: None,
            network: None,
        }
    }
}

/// Records the reasons of integrity stops, which require manual intervention.
struct AlarmRecorder(Rc<RefCell<Vec<String>>>);

impl Actor for AlarmRecorder {
    type Context = Context<Self>;
}

impl Handler<IntegrityStop> for AlarmRecorder {
    type Result = ();

    fn handle(&mut self, message: IntegrityStop, _: &mut Context<Self>) {
        self.0.borrow_mut().push(message.reason);
    }
}

/// A running full or light node.
pub struct FollowingNode {
    /// The ports of the node's actors.
    pub wired: FullNode,
    pub metrics: Metrics,
    power: Power,
    alarms: Rc<RefCell<Vec<String>>>,
    store: Store,
}

impl FollowingNode {
    /// Starts the node, which runs until the simulation ends. Returns `None` if the power fails during
    /// start-up.
    ///
    /// # Panics
    ///
    /// Panics if the store belongs to a producing node.
    pub async fn start(plan: &FollowPlan) -> Option<Self> {
        Self::start_with(plan, |_| {}).await
    }

    /// Like [`Self::start`], with a change of the wiring.
    ///
    /// # Panics
    ///
    /// Panics if the store belongs to a producing node.
    pub async fn start_with(plan: &FollowPlan, adjust: impl FnOnce(&mut Following)) -> Option<Self> {
        Self::start_restoring(plan, None, adjust).await
    }

    /// Like [`Self::start_with`]. With `restore`, the node is a restored sequencer before its takeover.
    ///
    /// # Panics
    ///
    /// Panics if the store belongs to a producing node.
    pub async fn start_restoring(
        plan: &FollowPlan,
        restore: Option<Restore>,
        adjust: impl FnOnce(&mut Following),
    ) -> Option<Self> {
        let machine = &plan.machine;
        let store = machine.open();
        machine.disk.set_hook(Some(hook(&plan.power)));
        let alarms: Rc<RefCell<Vec<String>>> = Rc::default();
        let integrity_stop = AlarmRecorder(alarms.clone()).start().recipient();
        let execution = (!plan.light).then(|| {
            let app = SendOnSameThread(machine.open_engine(&store));
            Box::new(move || app.take()) as Make<_>
        });
        let clock = SimClock::showing(Timestamp(START.0.saturating_add_signed(plan.clock_offset)));
        let archive = machine.archiver().map(|archiver| ReadArchive {
            archive: archiver.archive,
            purpose: if restore.is_some() { Purpose::Restore } else { Purpose::Follow },
            needs_peer: true,
        });
        let mut following = Following {
            archive,
            scratch: Some(Arc::new(MemoryScratch::beside(machine))),
            restore,
            retention: HoldSources { is_restoring: restore.is_some(), ..HoldSources::default() },
            prunes_headers: machine.prunes_headers(),
            pool: None,
            settings: settings(plan),
            metrics: Metrics::default(),
            parts: Parts {
                world: World::bounded(Arc::new(clock), 1, MAX_CLOCK_DRIFT),
                store: store.clone(),
                execution,
                da: plan.reads_da.then(|| {
                    let da = FakeDa::new(machine.ledger.clone(), plan.power.clone(), plan.da_latency);
                    Rc::new(da.over(plan.da_cut.clone())) as Rc<dyn DaLayer>
                }),
                p2p: match &plan.network {
                    Some((net, name)) => Some(net.join(name)),
                    None => plan.peering.as_ref().map(Peering::join),
                },
                peers: plan.peers.clone(),
                snapshots: plan.snapshots_every.map(|every| {
                    let files = Arc::new(machine.snapshots.clone());
                    let snapshots = Snapshots::open(files, machine.genesis.hash(), 2);
                    let snapshots = snapshots.expect("memory can be read").in_chunks_of(CHUNK);
                    engine::SnapshotPlan::new(snapshots, store.clone(), machine.signer(), every)
                }),
                threads: Threads::Shared,
            },
            applied: vec![],
            forks: vec![],
            integrity_stop,
        };
        adjust(&mut following);
        let metrics = following.metrics.clone();
        match following.start().await {
            Ok(wired) => Some(Self { wired, metrics, power: plan.power.clone(), alarms, store }),
            Err(error) => {
                assert!(plan.power.is_off(), "{error}");
                None
            }
        }
    }

    pub(crate) const fn store(&self) -> &Store {
        &self.store
    }

    /// Returns a reader for the node's chain.
    #[must_use]
    pub fn reader(&self) -> Reader {
        self.store.reader()
    }

    /// Returns the node's highest block.
    #[must_use]
    pub fn tip(&self) -> Tip {
        self.reader().tip()
    }

    /// Returns the reasons of the node's integrity stops.
    #[must_use]
    pub fn alarms(&self) -> Vec<String> {
        self.alarms.borrow().clone()
    }

    /// Returns the observer's view of the node's status.
    ///
    /// # Panics
    ///
    /// Panics if the observer has stopped.
    pub async fn observer(&self) -> ObserverView {
        self.wired.observer.send(GetObserverView).await.expect("the observer lives")
    }

    /// Returns the syncer's progress.
    ///
    /// # Panics
    ///
    /// Panics if the syncer has stopped.
    pub async fn sync(&self) -> SyncView {
        self.wired.sync.send(GetSyncView).await.expect("the syncer lives")
    }

    /// Waits until `holds` returns `true`. Returns `false` if the power fails first.
    ///
    /// # Panics
    ///
    /// Panics after ten minutes of virtual time.
    pub async fn until(&self, what: &str, mut holds: impl FnMut(&Self) -> bool) -> bool {
        for _ in 0..60_000 {
            if self.power.is_off() {
                return false;
            }
            if holds(self) {
                return true;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let (tip, sync, observer) = (self.tip(), self.sync().await, self.observer().await);
        panic!("no progress: waited ten minutes for {what}; {tip:?}, {sync:?}, {observer:?}");
    }

    /// Waits until the block at `height` is stored and included. Returns `false` if the power fails first.
    pub async fn reach(&self, height: Height) -> bool {
        self.until("a height", |node| {
            node.tip().height >= height && node.reader().da_progress().included >= height
        })
        .await
    }
}

fn settings(plan: &FollowPlan) -> Settings {
    let reply_within = Duration::from_secs(5);
    let genesis = &plan.machine.genesis;
    Settings {
        engine: engine::Config { call_timeout: Duration::from_secs(2), ..engine::Config::default() },
        da: da::Config { request_timeout: Duration::from_secs(2), ..da::Config::default() },
        retriever: da_retriever::Config {
            chain_id: genesis.chain_id.clone(),
            proposer: genesis.proposer_address.clone(),
            header_namespace: Namespace::of("headers"),
            data_namespace: Namespace::of(if plan.light { "headers" } else { "data" }),
            from: baton_messages::types::DaHeight(0),
            max_blob: 1 << 20,
            in_flight: 4,
            together: 16,
            da_block_time: Duration::from_millis(200),
            reply_within,
            taken_within: Duration::from_secs(10),
        },
        driver: driver::Config {
            reply_within,
            retry_after: Duration::from_millis(100),
            log_every: 1_000,
            executes: !plan.light,
        },
        backfill: BackfillConfig::default(),
        follow: follower::Config {
            limits: plan.limits,
            reopen_after: Duration::from_millis(100),
            headers_only: plan.light,
            ..follower::Config::default()
        },
        gatherer: peer_sync::Config { count: 16, ..peer_sync::Config::default() },
        keep_blocks: None,
        snapshots: plan.snapshots_every.map(|every| driver::snapshots::Config {
            min_gain: every / 2,
            look_every: Duration::from_secs(2),
            together: 2,
            ..driver::snapshots::Config::default()
        }),
        p2p: match &plan.network {
            Some((_, name)) => {
                let address = genesis.proposer_address.clone();
                Some(p2p::Config::new(PeerId::from(*name), Signer { address, ..Signer::default() }))
            }
            None => plan.peering.as_ref().map(|peering| peering.config(plan.machine.signer())),
        },
        forced: plan.forced.then(|| forced::Config {
            namespace: Namespace::of("forced"),
            max_tx_bytes: 15_000,
            reply_within,
        }),
    }
}

/// Checks the chain of a full node (`follower`) against the chain of the node that made the blocks
/// (`producer`).
///
/// The full node must have the same headers and data at every height, with valid signatures and no gaps.
/// Every block that the full node counts as included must be on DA.
///
/// # Panics
///
/// Panics if a promise is broken.
pub fn check_follows(follower: &Machine, producer: &Machine) {
    follower.disk.set_hook(None);
    let (ours, theirs) = (follower.open().reader(), producer.open().reader());
    let tip = ours.tip().height;
    assert!(tip <= theirs.tip().height, "P1: a block was followed that is not committed");
    let signer = ours.follow().expect("it follows").signer;
    for height in (ours.initial_height().0..=tip.0).map(Height) {
        let block = ours.block(height).expect("readable").expect("heights have no gap");
        assert_eq!(Some(block), theirs.block(height).expect("readable"), "P1: another block at {height}");
        let signed = ours.signed_header(height, &signer).expect("readable").expect("every block is signed");
        signed.verify_signature().expect("only signed blocks are followed");
    }
    let (included, headers, data) =
        (ours.da_progress().included, producer.ledger.headers(), producer.ledger.data());
    assert!(included <= tip, "P7: {included} is final, the tip is {tip}");
    for height in (ours.initial_height().0..=included.0).map(Height) {
        assert!(headers.contains_key(&height), "P7: header {height} is not on DA");
        let block = ours.block(height).expect("readable").expect("there");
        assert!(block.txs().is_empty() || data.contains_key(&height), "P7: data of {height} are not on DA");
    }
    assert_eq!(ours.evidence(), [], "nobody signed two chains");
}
