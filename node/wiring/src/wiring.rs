//! Connects the actors of a node. This is the only module that refers to all of them.
//!
//! [`Wiring`] starts a cluster member, and [`crate::following::Following`] starts a full or light node.
//! Seeded simulations depend on the order in which the actors are created and started.
//!
//! Each long-lived actor needs the addresses of the others. Their actix contexts are therefore created first,
//! which provides the addresses, and the actors are run later. The fields of [`Wiring`] are public, so a test
//! can replace any actor or external dependency before the node starts.

mod addresses;
mod factories;
mod full_node;
mod member;
mod pool;
mod ports;
mod producers;
mod reads;
mod replacing;
mod roots;
mod start;

use std::rc::Rc;
use std::sync::Arc;

use actix::{Addr, Recipient};
use baton_actors::availability::{da, da_submitter};
use baton_actors::consensus::raft;
use baton_actors::consensus::raft::transport::Transport;
use baton_actors::execution::engine::{self, Engine, Execution};
use baton_actors::execution::{barrier, driver, root_verifier, syncer};
use baton_actors::following::p2p;
use baton_actors::leadership::supervisor::{self, Producer};
use baton_actors::leadership::{timekeeper, tip_verifier};
use baton_actors::production::{da_meter, executor, inbox, reaper, sequencer};
use baton_actors::retention::archiver;
use baton_actors::retention::history::replay::Scratch;
use baton_actors::retention::keeping::{BackfillConfig, BackfillMetrics, HoldSources};
use baton_actors::signing::key_tracker::StoredKeys;
use baton_actors::signing::signer;
use baton_messages::app_calls::AppCalls;
use baton_messages::archive::{GetArchiveView, LimitPruning};
use baton_messages::cluster::{
    ConditionReceived, HandOff, MembersChanged, Pause, PrepareStop, Repost, Resume, SurveyKeys,
};
use baton_messages::control::ControlPorts;
use baton_messages::da_limit::GetDaLimit;
use baton_messages::engine::{GetNextProposer, Prune};
use baton_messages::history::{CompareHistory, GetHistoryView};
use baton_messages::key_proof::ProveKey;
use baton_messages::raft::BlocksApplied;
use baton_messages::reads::GetReadsView;
use baton_messages::reason::ReasonsFound;
use baton_messages::report::DaReported;
use baton_messages::roots::{RootDisputeAudited, TrustRoot};
use baton_messages::sequencer::{CheckQueued, PostEach};
use baton_messages::snapshot::{ImportState, TakeSnapshot};
use baton_messages::supervisor::{
    DiskHealthChanged, GetSupervisorView, IntegrityStop, LeadershipAudited, Shutdown,
};
use baton_messages::timing::MeasureTiming;
use baton_messages::types::DaHeight;
use baton_ports::barrier::Reads;
use baton_ports::da::DaLayer;
use baton_ports::world::World;
use baton_storage::{Reader, Store};

pub use self::addresses::{RaftActor, SupervisorActor, SyncerActor};
use self::factories::Factories;
pub use self::pool::{Pool, PoolLinks};
use self::ports::port;
pub use self::ports::{
    Between, ClusterPorts, DaPorts, EnginePorts, Handles, P2pPorts, PeerPorts, PoolPorts, RaftPorts,
    SequencerEvents, SequencerPorts, SignerPorts, SupervisorPorts, SyncerPorts,
};
pub use self::producers::{checking_producer, finishing_producer, producer};
use self::replacing::Connect;
pub use self::replacing::Links;

/// The configuration of each actor.
#[derive(Clone, Debug)]
pub struct Settings {
    pub raft: raft::Config,
    pub sequencer: sequencer::Config,
    pub engine: engine::Config,
    pub executor: executor::Config,
    /// The reaper's configuration; `None` if the engine has no transaction pool.
    pub reaper: Option<reaper::Config>,
    pub da: da::Config,
    pub da_submitter: da_submitter::Config,
    pub syncer: syncer::Config,
    pub backfill: BackfillConfig,
    pub supervisor: supervisor::Config,
    pub signer: signer::Config,
    /// The read barrier's configuration; `None` if the node reads locally.
    pub reads: Option<barrier::Config>,
    /// The peer-to-peer actor's configuration, used if [`Parts::p2p`] is set.
    pub p2p: Option<p2p::Config>,
    /// The configuration of forced inclusion; `None` if the chain does not use it.
    pub inbox: Option<inbox::Config>,
    /// The conditions for downloading a snapshot from another node; `None` disables downloads.
    pub snapshots: Option<driver::snapshots::Config>,
    /// Number of recent blocks to keep; `None` keeps all.
    pub keep_blocks: Option<u64>,
}

baton_ports::metrics! {
    /// The metrics of each actor.
    pub struct Metrics {
        prefix "" {
            pub raft: raft::Metrics;
            pub sequencer: sequencer::Metrics;
            pub relay: baton_actors::production::relay::Metrics;
            pub engine: engine::Metrics;
            pub executor: executor::Metrics;
            pub reaper: reaper::Metrics;
            pub da: da::Metrics;
            pub da_submitter: da_submitter::Metrics;
            pub da_fees: da_submitter::fees::Metrics;
            pub da_meter: da_meter::Metrics;
            pub syncer: syncer::Metrics;
            pub backfill: BackfillMetrics;
            pub history: baton_actors::retention::history::Metrics;
            pub timekeeper: timekeeper::Metrics;
            pub supervisor: supervisor::Metrics;
            pub p2p: p2p::Metrics;
            pub inbox: inbox::Metrics;
            pub reads: barrier::Metrics;
            pub roots: root_verifier::Metrics;
        }
    }
}

/// The threading mode for actors that make blocking calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Threads {
    /// Each blocking actor runs on its own arbiter. This requires an actix `System`.
    Dedicated,
    /// All actors run on the caller's thread, in a deterministic order. Simulations use this mode.
    Shared,
}

/// A factory that creates an adapter on the thread that will use it.
pub type Make<T> = Box<dyn FnOnce() -> T + Send>;

/// The external dependencies of the actors.
pub struct Parts {
    /// The clock and the source of randomness.
    pub world: World,
    pub store: Store,
    /// The transport to the other members.
    pub transport: Arc<dyn Transport>,
    /// The execution engine; a witness has none.
    pub execution: Option<Make<Box<dyn Execution>>>,
    /// The DA layer; a witness has none.
    pub da: Option<Rc<dyn DaLayer>>,
    /// The key, the guard and the audit log; a witness has none.
    pub signer: Option<signer::Parts>,
    /// The chain's progress at startup, for the signer's first check of the guard.
    pub progress: signer::guard::Progress,
    /// The threading mode for blocking actors.
    pub threads: Threads,
    /// The peer-to-peer network; `None` if it is disabled.
    pub p2p: Option<p2p::Parts>,
    /// The location and schedule of state snapshots; `None` if snapshots are disabled.
    pub snapshots: Option<engine::SnapshotPlan>,
}

baton_ports::debug_with!(Parts { threads });

/// Optional engine operations on the whole state. All are `None` if a test replaces the engine actor.
#[derive(Clone, Debug, Default)]
pub struct StatePorts {
    /// Replaces the state with a snapshot.
    pub import: Option<Recipient<ImportState>>,
    pub snapshot: Option<Recipient<TakeSnapshot>>,
    /// Removes the engine's data for old blocks.
    pub prune: Option<Recipient<Prune>>,
}

impl StatePorts {
    fn of(engine: &Addr<Engine>) -> Self {
        Self { import: Some(port(engine)), snapshot: Some(port(engine)), prune: Some(port(engine)) }
    }
}

/// A cluster member before it starts.
///
/// [`Wiring::replace_executor`] and its siblings replace a core actor with one that gets the same setup. The optional
/// fields replace or intercept an actor's ports, and take precedence. `None` selects the real actor.
pub struct Wiring {
    pub settings: Settings,
    pub metrics: Metrics,
    pub parts: Parts,
    /// Access to the record that holds the third vote of a cluster with two machines.
    pub third_vote: baton_ports::vote_store::ThirdVote,
    /// Detects keys that are removed while the node runs; `None` if none can be.
    pub stored_keys: Option<Arc<dyn StoredKeys>>,
    /// With a tip verifier, the node produces only once its tip is confirmed (P13). Without one, it trusts its disk.
    pub tip_verifier: Option<tip_verifier::Setup>,
    /// The archiver's setup; `None` without an archive.
    pub archiver: Option<archiver::Setup>,
    /// The place in which a member with an archive rebuilds the history that no node has.
    pub scratch: Option<Arc<dyn Scratch>>,
    /// The sources of the holds on old data, and the targets of their report.
    pub retention: HoldSources,
    /// Forced transactions below this DA height are given up if the DA node has pruned them.
    pub da_start: DaHeight,
    /// Whether the member deletes headers below the floor (`node.prune_headers`).
    pub prunes_headers: bool,
    /// The value of `archive.ended`.
    pub ends_archive: bool,
    /// A replacement for the Raft actor.
    pub raft: Option<RaftPorts>,
    /// An interceptor between the producers and Raft.
    pub proposals: Option<Between<RaftPorts>>,
    /// If set, this recipient gets the status reports of the other members, and the supervisor does not.
    pub told: Option<Recipient<ConditionReceived>>,
    /// Recipients of membership changes, in addition to the supervisor.
    pub members: Vec<Recipient<MembersChanged>>,
    /// Recipients that record every applied block.
    pub blocks: Vec<Recipient<BlocksApplied>>,
    /// A replacement for the sequencer.
    pub sequencer: Option<SequencerPorts>,
    /// The remaining ports of a replacement sequencer. The built-in sequencer still runs unless both this
    /// field and `sequencer` are set.
    pub sequencer_events: Option<SequencerEvents>,
    /// The app's pool, which receives transactions before the sequencer. `None` if the app has none.
    pub pool: Option<Pool>,
    /// A replacement for the engine actor.
    pub engine: Option<EnginePorts>,
    /// A replacement for the signer.
    pub signer: Option<SignerPorts>,
    /// A replacement for the DA adapter.
    pub da: Option<DaPorts>,
    /// A replacement for the syncer.
    pub syncer: Option<SyncerPorts>,
    /// An interceptor for messages to the supervisor. The supervisor starts the producers based on the messages
    /// that the interceptor lets through.
    pub supervisor: Option<Between<SupervisorPorts>>,
    /// An interceptor between the archiver and the keeper.
    pub pruning_limit: Option<Between<Recipient<LimitPruning>>>,
    /// A replacement for the peer-to-peer actor.
    pub p2p: Option<P2pPorts>,
    /// A replacement for the executor.
    pub executor: Option<Producer>,
    /// A replacement for the reaper.
    pub reaper: Option<Producer>,
    /// A replacement for the DA submitter.
    pub da_submitter: Option<Producer>,
    /// The recipient of integrity errors, which end the process and require manual intervention.
    pub integrity_stop: Recipient<IntegrityStop>,
    /// Recipients that record leadership changes.
    pub leadership_audit: Vec<Recipient<LeadershipAudited>>,
    /// Recipients that record the members' DA submissions. If this is empty, members do not send DA reports
    /// to each other.
    pub da_reports: Vec<Recipient<DaReported>>,
    /// The recipient that records disputed state roots. Without one, no evidence is collected.
    pub root_disputes: Option<Recipient<RootDisputeAudited>>,
    /// The functions that create the core actors.
    factories: Factories,
    /// The callbacks of [`Wiring::on_start`].
    connects: Vec<Connect>,
}

baton_ports::debug_with!(Wiring { settings, parts });

/// Handles to a running member, for its servers and for tests.
#[derive(Clone, Debug)]
pub struct Node {
    pub raft: RaftPorts,
    /// The Raft actor's ports for cluster management.
    pub cluster: ClusterPorts,
    pub sequencer: SequencerPorts,
    /// Reports which transactions are still queued.
    pub which_wait: Recipient<CheckQueued>,
    /// Submits the transactions of several client requests to the sequencer in one message.
    pub post_each: Recipient<PostEach>,
    pub engine: EnginePorts,
    /// Reports the proposer after a block; `None` without the built-in engine actor.
    pub next_proposer: Option<Recipient<GetNextProposer>>,
    /// The engine's snapshot and pruning operations.
    pub state: StatePorts,
    /// Reports the extent of the engine's history.
    pub history: Recipient<GetHistoryView>,
    /// Collects the extent of each member's history.
    pub compare_history: Recipient<CompareHistory>,
    /// Measures round trips and sync times on all members.
    pub timing: Recipient<MeasureTiming>,
    /// Collects the state of each member's signing keys.
    pub survey_keys: Recipient<SurveyKeys>,
    pub signer: SignerPorts,
    pub da: DaPorts,
    /// The peer-to-peer actor; `None` if the network is disabled.
    pub p2p: Option<P2pPorts>,
    /// The actors to shut down, in order. Each replies once it has stopped.
    pub shutdown: Vec<Recipient<Shutdown>>,
    /// Reports the supervisor's state.
    pub supervisor: Recipient<GetSupervisorView>,
    /// Transfers leadership to another member.
    pub hand_off: Recipient<HandOff>,
    /// Carries requests between the app's servers on different members.
    pub app_calls: AppCalls,
    /// Forwards operators' commands, and binds them to a term or an idempotency key.
    pub control: ControlPorts,
    /// Reposts blobs that the DA layer has lost.
    pub repost: Recipient<Repost>,
    /// Stops production until it is resumed.
    pub pause: Recipient<Pause>,
    /// Resumes production.
    pub resume: Recipient<Resume>,
    /// Reports whether the cluster can continue without this node.
    pub prepare_stop: Recipient<PrepareStop>,
    /// Recipients of disk health changes.
    pub disk: Vec<Recipient<DiskHealthChanged>>,
    /// The barrier that servers pass before they read chain state.
    pub reads: Reads,
    /// Reports the barrier's state; `None` if the node reads locally.
    pub reads_view: Option<Recipient<GetReadsView>>,
    /// Reports the archive's progress; `None` without an archiver.
    pub archive: Option<Recipient<GetArchiveView>>,
    /// Receives the reasons that the node's periodic checks find.
    pub reasons: Recipient<ReasonsFound>,
    /// Names this member's state root as the right one in a tie.
    pub trust_root: Recipient<TrustRoot>,
    /// Signs the challenge of a rotation; `None` without the built-in signer.
    pub prove_key: Option<Recipient<ProveKey>>,
    /// Reports whether DA limits blocks; `None` on a witness.
    pub da_limit: Option<Recipient<GetDaLimit>>,
    /// Read access to the store.
    pub reader: Reader,
}

impl Wiring {
    /// Creates a wiring that uses only real actors.
    #[must_use]
    pub fn new(settings: Settings, parts: Parts, integrity_stop: Recipient<IntegrityStop>) -> Self {
        Self {
            settings,
            metrics: Metrics::default(),
            parts,
            third_vote: baton_ports::vote_store::ThirdVote::default(),
            stored_keys: None,
            tip_verifier: None,
            archiver: None,
            scratch: None,
            retention: HoldSources::default(),
            da_start: DaHeight(0),
            prunes_headers: false,
            ends_archive: false,
            raft: None,
            proposals: None,
            told: None,
            members: vec![],
            blocks: vec![],
            sequencer: None,
            sequencer_events: None,
            pool: None,
            engine: None,
            signer: None,
            da: None,
            syncer: None,
            supervisor: None,
            pruning_limit: None,
            p2p: None,
            executor: None,
            reaper: None,
            da_submitter: None,
            integrity_stop,
            leadership_audit: Vec::new(),
            da_reports: Vec::new(),
            root_disputes: None,
            factories: Factories::default(),
            connects: Vec::new(),
        }
    }
}
