//! Randomised fault schedules for a simulated cluster.
//!
//! A [`History`] is plain data, generated from a seed. It describes a cluster and lists its *deeds*: the
//! faults and operator actions that are applied to the cluster at given times. Running a history gives an
//! [`Outcome`] with the first broken promise (if any), the events, and the *situations* that the run reached.
//! A situation is a notable state that tests should cover, such as a crash between commit and signature.
//!
//! Any subset of the deeds is also a valid history, so a failing history can be shrunk. A deed that does not
//! apply, for example because an earlier deed was removed, does nothing.
//!
//! ```
//! use sim::history::History;
//!
//! let outcome = History { span_ms: 3_000, ..History::of(7) }.run();
//! assert_eq!(outcome.broken, None);
//! ```

mod aims;
pub mod archive;
pub(crate) mod background;
mod cache;
mod clients;
mod clocks;
mod coverage;
pub mod da;
mod deeds;
mod draw;
mod drive;
mod event;
mod false_history;
pub(crate) mod faults;
mod forced;
mod forgeries;
mod form;
mod full;
mod invalid_requests;
mod keys;
mod mistakes;
mod operator;
pub(crate) mod panics;
mod plots;
mod record;
mod recovery;
mod repair;
mod replies;
mod rewind;
mod rollout;
pub(crate) mod swarm;
mod trials;
mod triggers;
mod verdicts;
mod wrong_root;

use std::sync::Arc;
use std::time::Duration;

use baton_messages::types::Hash;
use baton_wiring::following::Following;
use baton_wiring::wiring::Wiring;
use serde::{Deserialize, Serialize};

use crate::app::{ChainApp, SimApp};
use crate::key::{KeyFault, KeyPlan};
use crate::net::Weather;
use crate::node::{QUEUE_TXS, REPLAY_WINDOW};
use drive::Adjust;

pub use crate::cluster::Sources;
pub(crate) use clients::padded;
pub use coverage::{Coverage, Situation};
pub(crate) use draw::SeededRng;
#[cfg(feature = "evm")]
pub(crate) use draw::add_late_full_node;
pub(crate) use drive::millis;
pub use event::{Event, EventKind};
pub use forgeries::Lie;
pub use form::{Form, NoForm};
pub use full::{FullDeed, FullNode};
pub use record::RecordDeed;
pub use replies::{DaReply, EngineReply};
pub use triggers::{Strike, Trigger};
pub use verdicts::Verdict;

/// A cluster configuration and a schedule of deeds (faults and operator actions).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// The seed for the random choices that are made during the run: delays, losses, timeouts and load.
    pub seed: u64,
    /// The requested cluster size.
    #[serde(default)]
    pub form: Form,
    /// The cluster configuration.
    pub shape: Shape,
    /// Duration of the fault phase, in virtual milliseconds. Afterwards all faults end, and the cluster must
    /// recover.
    pub span_ms: u64,
    /// The deeds, ordered by time.
    pub deeds: Vec<Deed>,
}

/// The configuration of a history's cluster, network and load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shape {
    /// Number of initial voters.
    pub voters: usize,
    /// Number of members that join as learners at the start.
    pub learners: usize,
    /// Whether the last voter is a witness.
    pub witness: bool,
    /// Voters that start as an older release of Baton. The other nodes support a newer command version than
    /// these voters do. If the list is empty, all nodes run the version of this build.
    pub older: Vec<usize>,
    /// Time between two blocks.
    pub block_time_ms: u64,
    /// Number of log entries between two Raft snapshots.
    pub snapshot_after: u64,
    /// Number of log entries that are kept after a Raft snapshot has covered them.
    pub keep_entries: u64,
    /// The network conditions while no fault is active.
    pub weather: Storm,
    /// Maximum duration of an fsync of the store.
    pub fsync_ms: u64,
    /// Number of clients. Each sends one transaction at a time.
    pub clients: usize,
    /// Time between two transactions of a client.
    pub client_ms: u64,
    /// Time between two reads on each member. Zero disables consistent reads.
    #[serde(default)]
    pub read_ms: u64,
    /// Time between two forced transactions on DA. Zero disables forced inclusion.
    #[serde(default)]
    pub forced_ms: u64,
    /// Number of blocks between two snapshots of the engine state. Zero disables these snapshots.
    #[serde(default)]
    pub snapshots_every: u64,
    /// Clock drift of each voter, in parts per million. If the list is empty, no clock drifts.
    #[serde(default)]
    pub rates_ppm: Vec<i64>,
    /// The full node that follows the cluster, if any.
    #[serde(default)]
    pub full: Option<FullNode>,
    /// The limits of each node.
    #[serde(default)]
    pub limits: Limits,
    /// Settings that select rarely used code paths in all members.
    #[serde(default)]
    pub tuning: Tuning,
    /// The chain's keys and rotations.
    #[serde(default)]
    pub keys: KeyPlan,
}

/// Settings that select rarely used paths in all members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tuning {
    /// Whether a leader signs a block before the previous block's signature is in the log. Real leaders do
    /// this at very short block times.
    pub signs_ahead: bool,
    /// Size limit of one append request. A leader splits larger requests.
    pub append_bytes: Option<u64>,
}

/// Capacity limits of a node. The defaults are so high that a history of twenty seconds never reaches them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// Number of blocks in the replay window.
    pub replay_window: u64,
    /// Maximum number of transactions in a node's queue.
    pub queue_txs: u64,
    /// Number of DA blocks per forced inclusion epoch.
    pub epoch: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { replay_window: REPLAY_WINDOW as u64, queue_txs: QUEUE_TXS as u64, epoch: forced::EPOCH }
    }
}

/// Network conditions: delays, losses and duplicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storm {
    /// Minimum message delay.
    pub min_ms: u64,
    /// Maximum normal message delay.
    pub max_ms: u64,
    /// Number of lost messages per thousand.
    pub lost: u64,
    /// Number of duplicated messages per thousand.
    pub twice: u64,
    /// Number of messages per thousand that get a long, log-normal delay and thus arrive out of order.
    pub late: u64,
}

/// A fault or an operator action, scheduled for a given time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deed {
    /// The time in virtual milliseconds since the start.
    pub at_ms: u64,
    pub what: What,
}

/// The action of a deed. `for_ms` is the duration of a fault, and `down_ms` is the time until a stopped node
/// restarts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum What {
    /// A node crashes, and restarts later.
    Crash { node: Who, left: Left, down_ms: u64 },
    /// A node crashes just before an upcoming effect, such as a disk write, and restarts later. `among`
    /// selects the kind of effect. `after` selects the occurrence: 1 is the next one.
    CrashAt { node: Who, among: Among, after: u64, left: Left, down_ms: u64 },
    /// All nodes lose power at once. They restart one by one, at intervals of `apart_ms`.
    Blackout { left: Left, down_ms: u64, apart_ms: u64 },
    /// Every node is cut off from all other nodes. No election can succeed during this time, so the same
    /// leader can continue when the links are restored.
    Apart { for_ms: u64 },
    /// The nodes in `away` are cut off from all other nodes, in both directions.
    Partition { away: Vec<Who>, for_ms: u64 },
    /// Messages from one node to another are lost.
    CutOneWay { from: Who, to: Who, for_ms: u64 },
    /// Messages from one node to another are held back, and then delivered all at once.
    Hold { from: Who, to: Who, for_ms: u64 },
    /// The network conditions change temporarily.
    Weather { storm: Storm, for_ms: u64 },
    /// A node is suspended, as by SIGSTOP.
    Freeze { node: Who, for_ms: u64 },
    /// A node's wall clock jumps.
    Clock { node: Who, by_ms: i64 },
    /// A node's disk has a temporary fault.
    Disk { node: Who, fault: DiskFault, for_ms: u64 },
    /// A record on a node's disk is corrupted while the node is down. The operator later reinstalls the node.
    Flip { node: Who, pick: u64, down_ms: u64 },
    /// A node loses its disk, and the operator reinstalls the node.
    Wipe { node: Who, down_ms: u64 },
    /// A node restarts with a copy of its disk from before its current boot. The operator later reinstalls
    /// the node. `age_ms` has no effect.
    Restore { node: Who, age_ms: u64, down_ms: u64 },
    /// A second machine starts from a copy of a node's disk, so that the same identity runs twice.
    Twin { node: Who, for_ms: u64 },
    /// A node's engine has a temporary fault.
    Engine { node: Who, fault: EngineFault, for_ms: u64 },
    /// The DA layer has a temporary fault.
    Da { fault: DaFault, for_ms: u64 },
    /// One node loses its connection to DA.
    DaOf { node: Who, for_ms: u64 },
    /// Writes to a node's guard file fail.
    Guard { node: Who, for_ms: u64 },
    /// A new machine joins as a learner.
    Join,
    /// A learner becomes a voter.
    Promote { node: Who },
    /// A voter becomes a learner.
    Demote { node: Who },
    /// A member is removed.
    Remove { node: Who },
    /// A learner replaces a voter, in one joint membership change.
    Replace { node: Who },
    /// Raft transfers leadership directly, without the supervisor's hand-off.
    Transfer { to: Who },
    /// An operator requests a hand-off.
    HandOff { to: Who },
    /// An operator pauses block production.
    Pause { for_ms: u64 },
    /// A node shuts down cleanly, and restarts as the newest release.
    Upgrade { node: Who, down_ms: u64 },
    /// A standalone node with the cluster's key is started.
    Stray { for_ms: u64 },
    /// An operator requests that the leader add a node from another cluster of the same chain.
    WrongCluster { for_ms: u64 },
    /// A fault that affects the full node.
    Full(FullDeed),
    /// The leader's actors receive requests with an outdated grant or an uncommitted block, and must refuse
    /// them all.
    Stale,
    /// Waits until the event `trigger` occurs on any member. After a further `after_ms`, the fault `strike`
    /// is applied to that member.
    On { trigger: Trigger, after_ms: u64, strike: Strike, for_ms: u64 },
    /// The replies of one port of a node arrive `by_ms` late.
    Delay { node: Who, port: Port, by_ms: u64, for_ms: u64 },
    /// A client posts `txs` transactions in one request. Each transaction is padded with `bytes` bytes. An
    /// app that generates its own transactions ignores the padding.
    Burst { node: Who, txs: u64, bytes: u64 },
    /// Users force `txs` transactions through DA at once.
    ForcedBurst { txs: u64, bytes: u64 },
    /// A client posts the same transaction to every member, at intervals of `apart_ms`.
    Broadcast { apart_ms: u64 },
    /// A client posts a transaction that the engine rejects. Applies only to the key-value app.
    Rejected { node: Who },
    /// A client posts a transaction to a node and also forces it through DA. Applies only to the key-value app.
    PostedAndForced { node: Who },
    /// A node's disk watch, which monitors free space, reports low space for a while. Writes still succeed.
    LowSpace { node: Who, for_ms: u64 },
    /// A fault that affects the vote record.
    Record(RecordDeed),
    /// The external key service has a temporary fault for one node, or with `None` for all nodes.
    Key { node: Option<Who>, fault: KeyFault, for_ms: u64 },
}

/// A port whose replies can be delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Port {
    /// `ProposeBlock` of Raft.
    Propose,
    /// `Record` of Raft.
    Record,
    /// `SignHeader` of the signer.
    Sign,
}

impl Port {
    const ALL: [Self; 3] = [Self::Propose, Self::Record, Self::Sign];
}

/// Selects a node when a deed is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Who {
    /// The node with this index, counted from zero.
    Node(usize),
    /// The current leader.
    Leader,
    /// A running node other than the leader. The number is an index into the list of these nodes.
    Follower(usize),
}

/// The unsynced writes that survive a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Left {
    /// All writes, as when only the process is killed.
    All,
    Nothing,
    /// The first `n` writes.
    Prefix(usize),
    /// The first `n` writes and part of the next write.
    Torn(usize),
}

/// The kind of effect that `What::CrashAt` counts. An effect is a node's action on the outside world.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Among {
    /// Every effect of the node.
    All,
    /// Writes and syncs of the store.
    Disk,
    /// Writes of the guard, which precede each signature.
    Guard,
    /// DA submissions. A crash can strike before the blob is stored, or before the reply arrives.
    Da,
}

/// A fault of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskFault {
    /// The disk has no free space.
    Full,
    /// Writes fail.
    Write,
    /// Syncs fail, so it is unknown which writes are durable.
    Sync,
    /// Syncs succeed but report an error.
    Synced,
    /// Writes succeed but report an error.
    Written,
    /// Syncs do not return.
    Hang,
    /// Each sync takes this many milliseconds.
    Slow(u64),
}

/// A fault of an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EngineFault {
    /// Each call takes this many milliseconds.
    Slow(u64),
    /// Calls do not return.
    Hang,
    /// Calls fail.
    Away,
    /// The engine's process restarts and loses unsynced state, so the engine falls behind.
    Lost,
    /// The engine accepts two transactions per block, and postpones the rest.
    Picky,
}

/// A fault of the DA layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DaFault {
    /// The DA layer is unreachable.
    Away,
    /// Calls take this many additional milliseconds.
    Slow(u64),
    /// The DA layer stores submitted blobs but replies with an error.
    FalseError,
    /// The DA layer includes submitted blobs this many milliseconds late.
    Late(u64),
}

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Broken {
    /// The ID of the invariant or promise, such as `I2`. It is `panic` if a node panicked, `progress` if the
    /// cluster stalled, and `alarm` if a node required manual intervention.
    pub promise: String,
    /// The time of the failure, in virtual milliseconds.
    pub at_ms: u64,
    /// The failure message.
    pub text: String,
}

/// The result of running a history.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The first broken promise, if any.
    pub broken: Option<Broken>,
    /// A digest of all messages, writes and events, in order. Identical runs have the same digest.
    pub trace: Hash,
    /// How often each situation was reached.
    pub coverage: Coverage,
    /// The events, in order.
    pub events: Vec<Event>,
    /// The duration of the run, in virtual time.
    pub virtual_time: Duration,
}

impl Storm {
    pub(crate) const fn weather(&self) -> Weather {
        let Self { min_ms, max_ms, lost, twice, late } = *self;
        Weather { min_ms, max_ms, lost, twice, late }
    }
}

impl History {
    /// Generates the history of a seed: three voters, twenty virtual seconds, and a random mix of faults.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        Self::with(Form::USUAL, seed)
    }

    /// Returns the outcome of a seed's history. The history runs only once per process, and its outcome is
    /// cached.
    ///
    /// The events are kept only if a promise was broken. The calling thread must have no mutation enabled. A
    /// mutation is a bug that is planted on purpose.
    #[must_use]
    pub fn outcome_of(seed: u64) -> Arc<Outcome> {
        cache::outcome(seed)
    }

    /// Generates the history of a seed for another cluster size. The same seed gives different deeds for
    /// different sizes.
    #[must_use]
    pub fn with(form: Form, seed: u64) -> Self {
        draw::history(seed, form)
    }

    /// Returns a history with three voters and no deeds, which lasts ten virtual seconds.
    #[must_use]
    pub fn calm(seed: u64) -> Self {
        let weather = Storm { min_ms: 0, max_ms: 2, lost: 0, twice: 0, late: 0 };
        let shape = Shape {
            voters: 3,
            learners: 0,
            witness: false,
            older: vec![],
            block_time_ms: 100,
            snapshot_after: 50,
            keep_entries: 20,
            weather,
            fsync_ms: 0,
            clients: 2,
            client_ms: 100,
            read_ms: 0,
            forced_ms: 0,
            full: None,
            rates_ppm: vec![],
            snapshots_every: 0,
            limits: Limits::default(),
            tuning: Tuning::default(),
            keys: KeyPlan::default(),
        };
        Self { seed, form: Form::USUAL, shape, span_ms: 10_000, deeds: vec![] }
    }

    /// Runs the history in a new thread.
    ///
    /// Never panics or hangs. A failed check, a panicking node and a stalled cluster are all reported in the
    /// outcome.
    #[must_use]
    pub fn run(&self) -> Outcome {
        drive::run(self, ChainApp::default(), Adjust::default())
    }

    /// Like `run`, but calls `adjust` with a node's index and wiring each time the node starts. This lets a
    /// test replace actors while all checks still apply.
    ///
    /// `Shape::keys` is ignored, because a replaced engine or signer does not know the planned keys.
    #[must_use]
    pub fn run_with(&self, adjust: impl Fn(usize, &mut Wiring) + Send + 'static) -> Outcome {
        drive::run(self, ChainApp::default(), Adjust { member: Some(Box::new(adjust)), full: None })
    }

    /// Like [`Self::run_with`], but also changes the wiring of the full node, if the history has one.
    ///
    /// Use this method to test an engine whose state roots differ from those of the key-value app. The full
    /// node must run the same engine as the members. Otherwise it would run the key-value app and reject the
    /// chain.
    #[must_use]
    pub fn run_with_full(
        &self,
        adjust_member: impl Fn(usize, &mut Wiring) + Send + 'static,
        adjust_full: impl Fn(&mut Following) + Send + 'static,
    ) -> Outcome {
        let adjust = Adjust { member: Some(Box::new(adjust_member)), full: Some(Box::new(adjust_full)) };
        drive::run(self, ChainApp::default(), adjust)
    }

    /// Like `run`, but every node, including the full node, runs `app`.
    ///
    /// The app generates the clients' transactions, and checks the state of every node at the end. Engine
    /// faults apply as usual.
    #[must_use]
    pub fn run_app(&self, app: impl SimApp) -> Outcome {
        drive::run(self, ChainApp::new(app), Adjust::default())
    }

    /// Combines [`Self::run_app`] and [`Self::run_with`].
    #[must_use]
    pub fn run_app_with(
        &self,
        app: impl SimApp,
        adjust: impl Fn(usize, &mut Wiring) + Send + 'static,
    ) -> Outcome {
        drive::run(self, ChainApp::new(app), Adjust { member: Some(Box::new(adjust)), full: None })
    }
}
