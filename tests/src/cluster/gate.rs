//! Simulates the duration of disk syncs: a sync can return at once, take time, or hang.

use std::sync::Arc;
use std::time::Duration;

use baton_storage::backend::SyncContinuation;
use baton_storage::memory::SyncWait;
use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

struct State {
    random: StdRng,
    /// Maximum duration of a normal sync.
    usual: Duration,
    /// Duration of each sync while the disk is slow.
    slow: Option<Duration>,
    hanging: bool,
    /// Completion callbacks of the hanging syncs.
    waiting: Vec<SyncContinuation>,
    hung: u64,
}

/// Controls when the syncs of one disk complete. Clones share their state.
#[derive(Clone)]
pub(super) struct SyncGate(Arc<Mutex<State>>);

impl SyncGate {
    pub(super) fn new(seed: u64, usual: Duration) -> Self {
        Self(Arc::new(Mutex::new(State {
            random: StdRng::seed_from_u64(seed ^ 0x6761_7465),
            usual,
            slow: None,
            hanging: false,
            waiting: vec![],
            hung: 0,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Sets the duration of each later sync. `None` restores the normal duration.
    pub(super) fn slow(&self, slow: Option<Duration>) {
        self.lock().slow = slow;
    }

    /// Makes syncs hang until `release` is called.
    pub(super) fn hang(&self) {
        self.lock().hanging = true;
    }

    /// Ends the hang, and returns the callbacks of the hanging syncs. The caller must run them in one of the
    /// node's tasks.
    pub(super) fn release(&self) -> Vec<SyncContinuation> {
        let mut state = self.lock();
        state.hanging = false;
        std::mem::take(&mut state.waiting)
    }

    /// Discards the hanging syncs after a crash.
    pub(super) fn forget(&self) {
        self.lock().waiting.clear();
    }

    /// Returns the number of syncs that have hung.
    pub(super) fn hung(&self) -> u64 {
        self.lock().hung
    }

    /// Returns the hook that the disk calls for each sync.
    pub(super) fn wait(&self) -> Option<SyncWait> {
        let gate = self.clone();
        Some(Arc::new(move |go| gate.pass(go)))
    }

    fn pass(&self, go: SyncContinuation) -> Option<SyncContinuation> {
        let mut state = self.lock();
        if state.hanging {
            state.hung += 1;
            state.waiting.push(go);
            return None;
        }
        let takes = match state.slow {
            Some(slow) => slow,
            None if state.usual.is_zero() => return Some(go),
            None => {
                let longest = u64::try_from(state.usual.as_millis()).unwrap_or(u64::MAX);
                Duration::from_millis(state.random.next_u64() % (longest + 1))
            }
        };
        if takes.is_zero() {
            return Some(go);
        }
        tokio::task::spawn_local(async move {
            tokio::time::sleep(takes).await;
            go();
        });
        None
    }
}
