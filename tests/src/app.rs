//! The app that executes a simulated chain: the built-in key-value app, or a custom one.

use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use baton_actors::execution::engine::Execution;
use baton_actors::execution::engine::kv::{self, Kv};
use baton_messages::engine::EngineError;
use baton_messages::settings::ClusterSettings;
use baton_messages::types::{Height, Tx};
use baton_storage::{Backend, Reader};
use baton_wiring::wiring;
use bytes::Bytes;

use crate::cluster::Cluster;
use crate::history::{Coverage, History};
use crate::node::Machine;

/// The origin of a transaction. Each sender submits its next transaction only after the previous one was
/// accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Sender {
    /// A sitting: a client's session with one node. Each sitting has a unique number.
    Sitting(u64),
    /// The client that runs at the end of a simulation. It checks that the node with this index accepts
    /// transactions.
    Asking(usize),
    /// The client that forces transactions through DA.
    Forcing,
    /// A client whose transaction is refused before execution.
    Refused,
}

/// An app under simulation. The app provides three things: the engine that members and full nodes run, the
/// transactions that clients send, and a final check of the state.
pub trait SimApp: Send + Sync + 'static {
    /// Opens the engine on `state`, which is initially empty. Called again after each crash, with the
    /// surviving state.
    ///
    /// # Errors
    ///
    /// Returns an error if the engine cannot start from this state.
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError>;

    /// Builds the transaction of `sender` with the zero-based sequence `number`.
    ///
    /// `text` is unique for each call. An app with text transactions can use it as is.
    fn tx(&self, sender: Sender, number: u64, text: String) -> Tx;

    /// Checks a node's state at the end of a run. The state is not used afterwards, so the check may modify
    /// it.
    ///
    /// # Panics
    ///
    /// Panics if the state is not the result of executing `chain`.
    fn check(&self, state: Arc<dyn Backend>, chain: &Reader) {
        let _ = (state, chain);
    }

    /// Creates the members' pools for one run of `history`. `None` if the app has no pool.
    fn pools(&self, history: &History) -> Option<Rc<dyn SimPools>> {
        let _ = history;
        None
    }
}

/// The members' transaction pools in one history, and the clients that test them.
pub trait SimPools {
    /// Creates the pool for a new boot of member `node`, and the app that opens the engine of that boot. Called in
    /// the node's runtime.
    fn start(&self, node: usize, machine: &Machine) -> (ChainApp, wiring::Pool);

    /// Calls `Oracle::dropped_by` for the transactions that the pool of `node` has rightly dropped so far. Called
    /// before the node's queue is checked, and when the node stops.
    fn report_drops(&self, node: usize);

    /// Returns the next time at which a client acts.
    fn next_ms(&self) -> u64;

    /// Lets the clients act that are due.
    fn step(&self, now_ms: u64, cluster: &mut Cluster);

    /// Checks the pools of `members` after all faults and clients have stopped. May advance time.
    fn settle(&self, cluster: &mut Cluster, members: &[usize]);

    /// Returns the situations that the pools have reached.
    fn coverage(&self) -> Coverage;

    /// Returns the nodes' files, if this history adds a rule by a rolling restart.
    fn rule_files(&self) -> Option<&dyn RuleFiles> {
        None
    }
}

/// The files from which nodes read the chain's rules when they start.
pub trait RuleFiles {
    /// Schedules a new rule at block `from`, or with `None` removes it. Without `node`, changes every file.
    fn set(&self, node: Option<usize>, from: Option<Height>);

    /// Returns the settings of a member that starts on this store. Called before [`SimPools::start`].
    fn load(&self, node: usize, store: Reader) -> ClusterSettings;
}

/// A shared handle to a chain's app.
#[derive(Clone)]
pub struct ChainApp {
    app: Arc<dyn SimApp>,
    is_key_value: bool,
}

impl ChainApp {
    /// Wraps a custom app.
    #[must_use]
    pub fn new(app: impl SimApp) -> Self {
        Self { app: Arc::new(app), is_key_value: false }
    }

    /// Returns whether this is the built-in app, which accepts any bytes as a transaction.
    pub(crate) const fn is_key_value(&self) -> bool {
        self.is_key_value
    }
}

impl std::ops::Deref for ChainApp {
    type Target = dyn SimApp;

    fn deref(&self) -> &Self::Target {
        self.app.as_ref()
    }
}

impl Default for ChainApp {
    fn default() -> Self {
        Self { is_key_value: true, ..Self::new(KeyValue) }
    }
}

impl fmt::Debug for ChainApp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ChainApp")
    }
}

/// The built-in key-value app.
struct KeyValue;

impl SimApp for KeyValue {
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError> {
        let pool = Some(kv::PoolLimits { tx_bytes: 10_000, ..kv::PoolLimits::default() });
        match Kv::open(state, kv::Config { pool, ..kv::Config::default() }) {
            Ok(kv) => Ok(Box::new(kv)),
            Err(kv::OpenError::Engine(error)) => Err(error),
            Err(other) => panic!("nobody changes the settings: {other}"),
        }
    }

    fn tx(&self, _: Sender, _: u64, text: String) -> Tx {
        Tx(Bytes::from(text))
    }
}
