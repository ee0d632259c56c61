//! The handle through which servers pass the read barrier.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix::Recipient;
use baton_messages::reads::{AwaitFresh, ReadError, ReadMode, Stage};
use baton_messages::types::Height;
use baton_storage::{Backend, Reader, Store};

/// The value of `Gate::open_in` while the gate is closed.
const CLOSED: u64 = u64::MAX;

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
        }
    }

    #[doc(hidden)]
    pub const fn reader(&self) -> &Reader {
        &self.reader
    }

    #[doc(hidden)]
    pub fn generation(&self) -> u64 {
        self.backend.generation()
    }

    /// A node that has not applied its own addition yet knows an outdated version, and has an outdated state.
    #[doc(hidden)]
    pub fn mode(&self) -> ReadMode {
        if self.reader.voters_support_sharing() || self.reader.has_belonged() == Ok(false) {
            ReadMode::Consistent
        } else {
            ReadMode::AwaitingVersion
        }
    }

    #[doc(hidden)]
    pub fn open(&self, generation: u64) {
        self.open_in.store(generation, Ordering::Release);
    }

    #[doc(hidden)]
    pub fn note_executed(&self, height: Height) {
        self.executed.store(height.0, Ordering::Release);
    }

    #[doc(hidden)]
    pub fn close(&self) {
        self.open_in.store(CLOSED, Ordering::Release);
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
    pub fn mode(&self) -> ReadMode {
        let mode = |link: &Arc<Link>| link.gate.as_ref().map_or(ReadMode::Consistent, Gate::mode);
        self.0.as_ref().map_or(ReadMode::Local, mode)
    }

    /// Returns whether a read that begins now has to wait for the barrier.
    #[must_use]
    pub fn must_wait(&self) -> bool {
        let is_open = self.0.as_ref().and_then(|link| link.gate.as_ref()).is_some_and(Gate::is_open);
        !is_open && self.mode() == ReadMode::Consistent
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
