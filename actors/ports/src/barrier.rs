//! The handle through which servers pass the read barrier.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix::Recipient;
use baton_messages::reads::{AwaitFresh, ReadError, ReadMode, Stage};
use baton_messages::sync::Mutex;
use baton_messages::types::Height;
use baton_storage::{Backend, Reader, Store};
use tokio::time::Instant;

/// The value of `Gate::open_in` while the gate is closed.
const CLOSED: u64 = u64::MAX;

/// Maximum age of a confirmation. It makes a member notice that it is cut off, whatever its clients read.
const CONFIRMED_FOR: Duration = Duration::from_secs(10);

/// The conditions under which a read needs no message to the barrier. Clones share their state.
///
/// The gate is open on the only member of a cluster, once that member has caught up and while it has executed
/// its tip. No node can then show a newer block.
#[derive(Clone)]
pub struct Gate {
    reader: Reader,
    backend: Arc<dyn Backend>,
    /// The store's generation in which the gate is open. Only the barrier writes it.
    open_in: Arc<AtomicU64>,
    /// The height of the last executed block. Only the barrier writes it.
    executed: Arc<AtomicU64>,
    /// The store's generation and the time of the last read that confirmed this node's chain.
    confirmed: Arc<Mutex<Option<(u64, Instant)>>>,
}

crate::debug_with!(Gate { open_in });

impl Gate {
    /// Creates a closed gate.
    #[must_use]
    pub fn new(store: &Store) -> Self {
        Self {
            reader: store.reader(),
            backend: store.backend(),
            open_in: Arc::new(AtomicU64::new(CLOSED)),
            executed: Arc::default(),
            confirmed: Arc::default(),
        }
    }

    pub const fn reader(&self) -> &Reader {
        &self.reader
    }

    pub fn generation(&self) -> u64 {
        self.backend.generation()
    }

    pub fn open(&self, generation: u64) {
        self.open_in.store(generation, Ordering::Release);
    }

    pub fn note_executed(&self, height: Height) {
        self.executed.store(height.0, Ordering::Release);
    }

    pub fn close(&self) {
        self.open_in.store(CLOSED, Ordering::Release);
    }

    pub fn confirm_chain(&self, generation: u64) {
        *self.confirmed.lock() = Some((generation, Instant::now()));
    }

    pub fn doubt_chain(&self) {
        *self.confirmed.lock() = None;
    }

    fn settled(&self, executed: Height) -> Option<Height> {
        let (generation, confirmed_at) = (*self.confirmed.lock())?;
        let tip = self.reader.tip().height;
        // An engine that is ahead of the store is about to be rolled back.
        if generation != self.generation() || confirmed_at.elapsed() >= CONFIRMED_FOR || executed > tip {
            return None;
        }
        // An engine that is behind may have stopped because the next header contradicts its last state root.
        if executed < tip { executed.0.checked_sub(1).map(Height) } else { Some(executed) }
    }

    fn is_open(&self) -> bool {
        self.open_in.load(Ordering::Acquire) == self.generation()
            && self.reader.is_only_member()
            && self.executed.load(Ordering::Acquire) >= self.reader.tip().height.0
    }
}

/// A server's handle to the read barrier. The default handle lets every read pass at once.
#[derive(Clone, Debug, Default)]
pub struct Reads(Option<Arc<Link>>);

#[derive(Debug)]
struct Link {
    barrier: Recipient<AwaitFresh>,
    /// `None` if every read goes to the barrier.
    gate: Option<Gate>,
    reply_within: Duration,
}

impl Reads {
    /// Creates a handle to a barrier. Without a gate, every read is sent to the barrier.
    #[must_use]
    pub fn new(barrier: Recipient<AwaitFresh>, gate: Option<Gate>, reply_within: Duration) -> Self {
        Self(Some(Arc::new(Link { barrier, gate, reply_within })))
    }

    /// Returns the guarantee that a read has if it begins now.
    #[must_use]
    pub(crate) fn mode(&self) -> ReadMode {
        if self.0.is_some() { ReadMode::Consistent } else { ReadMode::Local }
    }

    /// Returns whether a read that begins now has to wait for the barrier.
    #[must_use]
    pub fn must_wait(&self) -> bool {
        let is_open = self.0.as_ref().and_then(|link| link.gate.as_ref()).is_some_and(Gate::is_open);
        !is_open && self.mode() == ReadMode::Consistent
    }

    /// Returns the height up to which blocks and their results can be read without the barrier, given the height of
    /// the engine. Returns `None` unless a read has confirmed that this node has the cluster's chain.
    #[must_use]
    pub fn settled(&self, executed: Height) -> Option<Height> {
        self.0.as_ref()?.gate.as_ref()?.settled(executed)
    }

    /// Waits until this node has reached `stage` for everything that was committed before the call.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has not caught up in time. Its state may then be outdated.
    pub async fn wait(&self, stage: Stage) -> Result<(), ReadError> {
        if !self.must_wait() {
            return Ok(());
        }
        let Some(link) = &self.0 else { return Ok(()) };
        let reply = link.barrier.send(AwaitFresh(stage)).timeout(link.reply_within);
        reply.await.unwrap_or(Err(ReadError::NoReply))
    }
}
