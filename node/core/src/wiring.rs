//! The only place that knows every actor: who hears what from whom.
//!
//! Addresses first, actors second: the long-lived actors of this thread are contexts made early
//! and run late. [`Wiring`] is public before anything starts, so that a test replaces any actor
//! or outside link by its own.

mod ports;
mod producers;
mod replacing;
mod start;

use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use actix::{Addr, Recipient};
use baton_actors::da::{self, DaLayer};
use baton_actors::engine::{self, Engine, Execution};
use baton_actors::raft::transport::Transport;
use baton_actors::supervisor::{self, Producer};
use baton_actors::world::World;
use baton_actors::{da_submitter, executor, inbox, p2p, raft, reaper, sequencer, signer, syncer, timekeeper};
use baton_messages::cluster::{HandOff, MemberTold, MembersChanged, Pause, PrepareStop, Repost, Resume};
use baton_messages::engine::Prune;
use baton_messages::raft::BlocksApplied;
use baton_messages::report::DaReported;
use baton_messages::sequencer::{PostEach, WhichWait};
use baton_messages::snapshot::{ImportState, TakeSnapshot};
use baton_messages::supervisor::{
    DiskHealthChanged, GetSupervisorView, IntegrityStop, LeadershipAudited, Shutdown,
};
use baton_storage::{Reader, Store};
use prometheus_client::registry::Registry;

pub(crate) use ports::port;
pub use ports::{
    Between, ClusterPorts, DaPorts, EnginePorts, Hears, P2pPorts, PeerPorts, RaftPorts, SequencerEvents,
    SequencerPorts, SignerPorts, SupervisorPorts, SyncerPorts,
};
pub use producers::{checking_producer, finishing_producer, producer};
pub(crate) use producers::{context, start_blocking};
pub use replacing::{Links, OnStart};

/// How the actors behave, one part each.
#[derive(Clone, Debug)]
pub struct Settings {
    pub raft: raft::Config,
    pub sequencer: sequencer::Config,
    /// The engine actor.
    pub engine: engine::Config,
    pub executor: executor::Config,
    /// The reaper; `None` for engines without a pool of their own.
    pub reaper: Option<reaper::Config>,
    /// The DA adapter's actor.
    pub da: da::Config,
    pub da_submitter: da_submitter::Config,
    pub syncer: syncer::Config,
    pub supervisor: supervisor::Config,
    pub signer: signer::Config,
    /// The peer-to-peer actor; used where [`Parts::p2p`] is set.
    pub p2p: Option<p2p::Config>,
    /// Forced inclusion; `None` where the chain has none.
    pub inbox: Option<inbox::Config>,
    /// When this node takes a snapshot of another one; `None`: never.
    pub snapshots: Option<syncer::snapshots::Config>,
    /// So many of the last blocks are kept; `None`: all.
    pub keep_blocks: Option<u64>,
}

/// What every actor counts.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    pub raft: raft::Metrics,
    pub sequencer: sequencer::Metrics,
    pub engine: engine::Metrics,
    pub executor: executor::Metrics,
    pub reaper: reaper::Metrics,
    pub da: da::Metrics,
    pub da_submitter: da_submitter::Metrics,
    pub syncer: syncer::Metrics,
    pub timekeeper: timekeeper::Metrics,
    pub supervisor: supervisor::Metrics,
    pub p2p: p2p::Metrics,
    pub inbox: inbox::Metrics,
}

impl Metrics {
    /// Makes all of them visible.
    pub fn register(&self, registry: &mut Registry) {
        self.raft.register(registry);
        self.sequencer.register(registry);
        self.engine.register(registry);
        self.executor.register(registry);
        self.reaper.register(registry);
        self.da.register(registry);
        self.da_submitter.register(registry);
        self.syncer.register(registry);
        self.timekeeper.register(registry);
        self.supervisor.register(registry);
        self.p2p.register(registry);
        self.inbox.register(registry);
    }
}

/// Whether actors that block get threads of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Threads {
    /// Engine and signer run on arbiters of their own; needs an actix `System`.
    Dedicated,
    /// Everything runs on the caller's thread, in order: simulation.
    Shared,
}

/// Makes an adapter on the thread that will use it.
pub type Make<T> = Box<dyn FnOnce() -> T + Send>;

/// What is outside of the actors.
pub struct Parts {
    /// Time and chance.
    pub world: World,
    pub store: Store,
    /// The way to other members.
    pub transport: Arc<dyn Transport>,
    /// The execution engine; a witness has none.
    pub execution: Option<Make<Box<dyn Execution>>>,
    /// The DA layer; a witness has none.
    pub da: Option<Rc<dyn DaLayer>>,
    /// Key, guard and audit record; a witness has none.
    pub signer: Option<signer::Parts>,
    /// What the guard is compared with first.
    pub progress: signer::guard::Progress,
    /// Where blocking actors run.
    pub threads: Threads,
    /// The peer-to-peer network; `None` where it is off.
    pub p2p: Option<p2p::Parts>,
    /// Snapshots of the engine's state; `None` where none are taken.
    pub snapshots: Option<engine::SnapshotPlan>,
}

impl fmt::Debug for Parts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Parts").field("threads", &self.threads).finish_non_exhaustive()
    }
}

/// What an engine does with its whole state, where it can. An engine that a test puts in does none of it.
#[derive(Clone, Debug, Default)]
pub struct StatePorts {
    /// Replaces the state by a snapshot.
    pub import: Option<Recipient<ImportState>>,
    pub snapshot: Option<Recipient<TakeSnapshot>>,
    /// Removes what is stored of old blocks.
    pub prune: Option<Recipient<Prune>>,
}

impl StatePorts {
    fn of(engine: &Addr<Engine>) -> Self {
        Self { import: Some(port(engine)), snapshot: Some(port(engine)), prune: Some(port(engine)) }
    }
}

/// A node before it starts. `None` is the real actor; whoever is set takes its place.
#[derive(Debug)]
pub struct Wiring {
    /// How the actors behave.
    pub settings: Settings,
    /// What they count.
    pub metrics: Metrics,
    /// What is outside.
    pub parts: Parts,
    /// Instead of Raft.
    pub raft: Option<RaftPorts>,
    /// Between Raft and the producers.
    pub proposals: Option<Between<RaftPorts>>,
    /// Hears how other members are, instead of the supervisor.
    pub told: Option<Recipient<MemberTold>>,
    /// Hear that the membership is another, beside the supervisor.
    pub members: Vec<Recipient<MembersChanged>>,
    /// Keep a record of every block.
    pub blocks: Vec<Recipient<BlocksApplied>>,
    /// Instead of the sequencer.
    pub sequencer: Option<SequencerPorts>,
    /// The other ports of a replaced sequencer. If both sets are given, the built-in sequencer does not run.
    pub sequencer_events: Option<SequencerEvents>,
    /// Instead of the engine actor.
    pub engine: Option<EnginePorts>,
    /// Instead of the signer.
    pub signer: Option<SignerPorts>,
    /// Instead of the DA adapter.
    pub da: Option<DaPorts>,
    /// Instead of the syncer.
    pub syncer: Option<SyncerPorts>,
    /// Between the supervisor and those who talk to it; the real one runs in any case, and starts
    /// the producers when it hears that it may.
    pub supervisor: Option<Between<SupervisorPorts>>,
    /// Instead of the peer-to-peer actor.
    pub p2p: Option<P2pPorts>,
    /// Instead of the executor.
    pub executor: Option<Producer>,
    /// Instead of the reaper.
    pub reaper: Option<Producer>,
    /// Instead of the DA submitter.
    pub da_submitter: Option<Producer>,
    /// Hears that a person is needed and the process must end.
    pub integrity_stop: Recipient<IntegrityStop>,
    /// Keep the record of who led when.
    pub leadership_audit: Vec<Recipient<LeadershipAudited>>,
    /// Keep what members post to DA; without any, members do not report it to each other.
    pub da_reports: Vec<Recipient<DaReported>>,
    /// Callbacks that connect replaced actors: see [`Wiring::on_start`].
    pub on_start: Vec<OnStart>,
}

/// A running node, as its RPC and its tests see it.
#[derive(Clone, Debug)]
pub struct Node {
    pub raft: RaftPorts,
    /// Raft, about the cluster.
    pub cluster: ClusterPorts,
    pub sequencer: SequencerPorts,
    /// Says what still waits in the queue.
    pub which_wait: Recipient<WhichWait>,
    /// Takes several posts at a time: the sequencer.
    pub post_each: Recipient<PostEach>,
    pub engine: EnginePorts,
    /// What its engine does with its whole state.
    pub state: StatePorts,
    pub signer: SignerPorts,
    /// The DA adapter.
    pub da: DaPorts,
    /// The peer-to-peer actor; `None` where the network is off.
    pub p2p: Option<P2pPorts>,
    /// End the node, in this order; each answers when it has.
    pub shutdown: Vec<Recipient<Shutdown>>,
    /// What the supervisor does.
    pub supervisor: Recipient<GetSupervisorView>,
    /// Gives leadership away.
    pub hand_off: Recipient<HandOff>,
    /// Posts to DA again what it does not hold any more.
    pub repost: Recipient<Repost>,
    /// Stops production until it is resumed.
    pub pause: Recipient<Pause>,
    /// Resumes production.
    pub resume: Recipient<Resume>,
    /// Says whether the others can do without this node.
    pub prepare_stop: Recipient<PrepareStop>,
    /// Hear how the disk is.
    pub disk: Vec<Recipient<DiskHealthChanged>>,
    /// The store, to read.
    pub reader: Reader,
}

impl Wiring {
    /// A node of real actors around these parts.
    #[must_use]
    pub fn new(settings: Settings, parts: Parts, integrity_stop: Recipient<IntegrityStop>) -> Self {
        Self {
            settings,
            metrics: Metrics::default(),
            parts,
            raft: None,
            proposals: None,
            told: None,
            members: vec![],
            blocks: vec![],
            sequencer: None,
            sequencer_events: None,
            engine: None,
            signer: None,
            da: None,
            syncer: None,
            supervisor: None,
            p2p: None,
            executor: None,
            reaper: None,
            da_submitter: None,
            integrity_stop,
            leadership_audit: Vec::new(),
            da_reports: Vec::new(),
            on_start: Vec::new(),
        }
    }
}
