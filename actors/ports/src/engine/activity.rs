//! Lets the node tell an engine that works on a slow block from one that hangs.
//!
//! A call may block the engine actor's thread, which then answers no message. The adapter therefore notes its block
//! here, with a way to check that it is alive. Only the monitor reads the note.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use baton_messages::engine::Work;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::{Hash, Height};
use futures::future::BoxFuture;
use tokio::time::Instant;

struct Note {
    height: Height,
    tx: Option<Hash>,
    began: Instant,
    is_alive: Arc<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>,
}

/// The block on which an engine is working. Clones share their state.
#[derive(Clone, Default)]
pub struct Activity(Arc<Mutex<Option<Note>>>);

impl std::fmt::Debug for Activity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Activity").field(&self.work()).finish()
    }
}

impl Activity {
    fn note(&self) -> MutexGuard<'_, Option<Note>> {
        self.0.lock()
    }

    /// Notes work on the block at `height`, until the result is dropped. The engine must have executed its parent.
    ///
    /// If the work takes long, another thread calls `is_alive` several times a second. No watchdog or timeout expires
    /// while that returns `true`, so the work must have a bound, such as a gas limit.
    pub fn begin<F>(&self, height: Height, is_alive: impl Fn() -> F + Send + Sync + 'static) -> Working
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let is_alive = Arc::new(move || -> BoxFuture<'static, bool> { Box::pin(is_alive()) });
        *self.note() = Some(Note { height, tx: None, began: Instant::now(), is_alive });
        Working(self.clone())
    }

    /// Names the running transaction, for log and status.
    pub fn set_tx(&self, tx: Option<Hash>) {
        if let Some(note) = self.note().as_mut() {
            note.tx = tx;
        }
    }

    /// Returns the noted work, whether or not the engine is alive.
    #[must_use]
    pub fn work(&self) -> Option<Work> {
        self.note().as_ref().map(|note| Work::new(note.height, note.tx, note.began.elapsed()))
    }

    /// Returns the noted work once the engine has proved to be alive. Never returns if the check hangs.
    pub async fn confirmed(&self) -> Option<Work> {
        let is_alive = Arc::clone(&self.note().as_ref()?.is_alive);
        if is_alive().await { self.work() } else { None }
    }
}

/// Ends the noted work when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Working(Activity);

impl Drop for Working {
    fn drop(&mut self) {
        *self.0.note() = None;
    }
}

/// The timeout of the requests that make another process execute a block. Clones share their state.
///
/// It doubles whenever it expires. A lost request is thus repeated, and a block of any duration is finished.
#[derive(Clone, Debug, Default)]
pub struct BlockTimeout(Arc<AtomicU32>);

impl BlockTimeout {
    /// Returns the timeout of the next request.
    #[must_use]
    pub fn current(&self, initial: Duration) -> Duration {
        initial.saturating_mul(2_u32.saturating_pow(self.0.load(Ordering::Relaxed)))
    }

    /// Records that a request has timed out.
    pub fn expired(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}
