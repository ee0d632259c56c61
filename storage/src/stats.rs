//! What the storage thread is doing, for metrics and the watchdog.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A moment's view of the storage jobs of one store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Syncs of the write-ahead log that succeeded.
    pub fsyncs: u64,
    /// Groups of jobs that were written together.
    pub batches: u64,
    /// Jobs taken.
    pub jobs: u64,
    /// Jobs waiting now.
    pub queue_length: u64,
    /// How long the last sync took. Zero when jobs run inline: no clock is read then.
    pub last_fsync: Duration,
    /// Time spent writing groups with log entries.
    pub append: Duration,
    /// Time spent syncing those groups.
    pub append_sync: Duration,
    /// Time spent applying committed entries.
    pub apply: Duration,
    /// Since when the storage thread works on the group it has not finished.
    pub busy_since: Option<Instant>,
}

/// A sum of durations, in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Spent(AtomicU64);

impl Spent {
    /// Adds the time that the work takes.
    pub(crate) fn on<T>(&self, work: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let result = work();
        self.0.fetch_add(u64::try_from(began.elapsed().as_nanos()).unwrap_or(0), Ordering::Relaxed);
        result
    }

    fn total(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::Relaxed))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) fsyncs: AtomicU64,
    pub(crate) batches: AtomicU64,
    pub(crate) jobs: AtomicU64,
    pub(crate) queue_length: AtomicU64,
    pub(crate) last_fsync_nanos: AtomicU64,
    pub(crate) append: Spent,
    pub(crate) append_sync: Spent,
    pub(crate) apply: Spent,
    pub(crate) busy_since: Mutex<Option<Instant>>,
}

impl Counters {
    pub(crate) fn view(&self) -> Stats {
        Stats {
            fsyncs: self.fsyncs.load(Ordering::Relaxed),
            batches: self.batches.load(Ordering::Relaxed),
            jobs: self.jobs.load(Ordering::Relaxed),
            queue_length: self.queue_length.load(Ordering::Relaxed),
            last_fsync: Duration::from_nanos(self.last_fsync_nanos.load(Ordering::Relaxed)),
            append: self.append.total(),
            append_sync: self.append_sync.total(),
            apply: self.apply.total(),
            busy_since: *self.busy_since.lock().unwrap_or_else(PoisonError::into_inner),
        }
    }
}
