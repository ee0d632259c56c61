//! Statistics of the storage thread and of the database, for metrics and the watchdog.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use baton_messages::sync::Mutex;
use tokio::time::Instant;

/// The current statistics of a store's write jobs. Jobs that are queued together are written as one *group*.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Number of successful syncs of the write-ahead log.
    pub fsyncs: u64,
    /// Number of job groups written. The jobs of a group share one write.
    pub batches: u64,
    /// Number of jobs submitted.
    pub jobs: u64,
    /// Number of jobs currently queued.
    pub queue_length: u64,
    /// Duration of the last sync. In simulations (`Completion::Inline`), only a simulated delay counts.
    pub last_fsync: Duration,
    /// Time spent writing groups that contain log entries.
    pub append: Duration,
    /// Time spent syncing groups that contain log entries.
    pub append_sync: Duration,
    /// Time spent applying committed entries.
    pub apply: Duration,
    /// Start time of the group in progress; `None` while the storage thread is idle.
    pub busy_since: Option<Instant>,
}

/// The use of the database's block cache, and the stalls of its writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of table blocks that were found in the cache.
    pub cache_hits: u64,
    /// Number of table blocks that were not.
    pub cache_misses: u64,
    /// Current size of the cache.
    pub cache_bytes: usize,
    /// Maximum size of the cache.
    pub cache_capacity_bytes: usize,
    /// Time that writes have waited for flushes and compactions. A stall counts once it has ended.
    pub write_stall: Duration,
}

/// A sum of durations, in nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct TotalTime(AtomicU64);

impl TotalTime {
    /// Runs `work` and adds its duration to the total.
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
    pub(crate) append: TotalTime,
    pub(crate) append_sync: TotalTime,
    pub(crate) apply: TotalTime,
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
            busy_since: *self.busy_since.lock(),
        }
    }
}
