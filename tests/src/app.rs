//! What executes the blocks of a simulated chain: the key-value app, or an app of yours.

use std::fmt;
use std::sync::Arc;

use baton_actors::engine::Execution;
use baton_actors::engine::kv::{self, Kv};
use baton_messages::engine::EngineError;
use baton_messages::types::Tx;
use baton_storage::{Backend, Reader};
use bytes::Bytes;

/// Who sends a transaction: each sends one after the other, the next one only when the last was accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Sender {
    /// A client while it stays with one node; no two have one number.
    Sitting(u64),
    /// Whoever asks this node at the end whether it serves.
    Asking(usize),
    /// Whoever forces transactions through DA.
    Forcing,
    /// Somebody whose transaction is refused before anybody runs it.
    Refused,
}

/// An app for a history: the engine that every node runs, full nodes too, what its clients send, and what must hold in
/// the end.
pub trait SimApp: Send + Sync + 'static {
    /// Opens the engine over its state, empty at first. It is opened again after each crash, with what was left.
    ///
    /// # Errors
    ///
    /// As an engine that cannot go on.
    fn open(&self, state: Arc<dyn Backend>) -> Result<Box<dyn Execution>, EngineError>;

    /// The transaction of this number, from zero, of a sender. `text` is another one each time: an app that takes texts may
    /// use it.
    fn tx(&self, sender: Sender, number: u64, text: String) -> Tx;

    /// Looks at what a node has executed, once everything is at rest. Nobody uses the state afterwards.
    ///
    /// # Panics
    ///
    /// When the state is not what the chain makes of it.
    fn check(&self, state: Arc<dyn Backend>, chain: &Reader) {
        let _ = (state, chain);
    }
}

/// The app of a chain. Clones are the same.
#[derive(Clone)]
pub struct ChainApp {
    app: Arc<dyn SimApp>,
    is_key_value: bool,
}

impl ChainApp {
    /// This one.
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

/// The built-in app.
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
