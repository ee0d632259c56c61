//! Returns the space of deleted data to the file system (ADR 82).
//!
//! RocksDB compacts only after enough new writes, which a quiet chain may not make for weeks. A thread therefore
//! compacts deleted ranges, and small column families with many deleted keys. Writes do not wait for it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use bytes::Bytes;
use rocksdb::{BottommostLevelCompaction, CompactOptions, DB, Range};
use tokio::time::Instant;
use tracing::debug;

use crate::backend::Family;
use crate::records::{key_number, meta, number_key};

/// Minimum pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a round, in multiples of its duration, and its upper limit.
const PAUSE_FACTOR: u32 = 20;
const MAX_PAUSE: Duration = Duration::from_secs(600);

/// Less space than this is not worth a compaction.
const MIN_GAIN_BYTES: u64 = 64 << 10;
/// A compaction may rewrite this many bytes or keys for each one that it frees.
const MAX_COST_FACTOR: u64 = 16;
/// Estimate of the live data that the compaction of a range rewrites at most: the tables at its ends. It is also the
/// size up to which a column family is compacted as a whole. A larger one has levels, which limit its dead share.
const MAX_REWRITE_BYTES: u64 = 256 << 20;

/// The column families from which pruning deletes single keys.
const SWEPT: [Family; 3] = [Family::Index, Family::KvState, Family::KvUndo];

/// The end of the deleted keys, by column family and first byte of the key.
///
/// Records by height are deleted from the lowest on, so the start is not kept. The next deletion then also covers one
/// that a restart has forgotten.
#[derive(Default)]
struct Deleted(Mutex<BTreeMap<(Family, Option<u8>), Bytes>>);

impl Deleted {
    fn ends(&self) -> MutexGuard<'_, BTreeMap<(Family, Option<u8>), Bytes>> {
        self.0.lock()
    }

    fn insert(&self, family: Family, first_byte: Option<u8>, to: Bytes) {
        let mut ends = self.ends();
        let end = ends.entry((family, first_byte)).or_default();
        if to > *end {
            *end = to;
        }
    }
}

/// The handle of the thread. Dropping it ends all background work of the database, and waits for the thread.
pub(super) struct Reclaimer {
    worker: Arc<Worker>,
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Reclaimer {
    /// Starts the thread.
    pub(super) fn start(db: Arc<DB>) -> io::Result<Self> {
        let worker = Arc::new(Worker { db, deleted: Deleted::default() });
        // The node may have stopped before the space of its last pruning was returned.
        if let Some(pruned) = worker.pruned() {
            worker.deleted.insert(Family::Bodies, Some(0), number_key(pruned.saturating_add(1)));
        }
        let (stop, stopped) = mpsc::channel();
        let working = worker.clone();
        let thread =
            std::thread::Builder::new().name("reclaim".into()).spawn(move || working.run(&stopped))?;
        Ok(Self { worker, stop, thread: Some(thread) })
    }

    /// Records that the keys in `from..to` have been deleted.
    pub(super) fn record_deleted(&self, family: Family, from: &[u8], to: Bytes) {
        // The queue is bounded, and deletes a range with every block.
        if family != Family::Queue && *from < to[..] {
            self.worker.deleted.insert(family, from.first().copied(), to);
        }
    }

    /// Forgets the deletions in a column family that has been compacted.
    pub(super) fn forget_deleted(&self, family: Family) {
        self.worker.deleted.ends().retain(|(other, _), _| *other != family);
    }
}

impl Drop for Reclaimer {
    fn drop(&mut self) {
        // Both results are errors only if the thread has panicked, which it has reported.
        let _ = self.stop.send(());
        self.worker.db.cancel_all_background_work(true);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

struct Worker {
    db: Arc<DB>,
    deleted: Deleted,
}

impl Worker {
    fn run(&self, stopped: &Receiver<()>) {
        let mut pause = ROUND_INTERVAL;
        while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let began = Instant::now();
            self.round();
            pause = (began.elapsed() * PAUSE_FACTOR).clamp(ROUND_INTERVAL, MAX_PAUSE);
        }
    }

    fn round(&self) {
        let ends = std::mem::take(&mut *self.deleted.ends());
        for ((family, first_byte), to) in ends {
            let from = first_byte.as_slice();
            if self.is_worth_compacting(family, from, &to) && self.can_compact(family) {
                self.compact(family, Some(from), Some(&to));
            } else {
                self.deleted.insert(family, first_byte, to);
            }
        }
        if self.pruned().is_none() {
            return;
        }
        for family in SWEPT {
            if self.is_worth_sweeping(family) && self.can_compact(family) {
                self.compact(family, None, None);
            }
        }
    }

    /// Returns the highest pruned block. Other readers report a failing store.
    fn pruned(&self) -> Option<u64> {
        let stored = self.db.get_cf(self.db.cf_handle(Family::Meta.name())?, meta::PRUNED_BODIES).ok()??;
        key_number("pruned bodies", &stored).ok()
    }

    fn property(&self, family: Family, name: &str) -> u64 {
        let handle = self.db.cf_handle(family.name());
        handle.and_then(|handle| self.db.property_int_value_cf(handle, name).ok()?).unwrap_or(0)
    }

    fn table_bytes(&self, family: Family) -> u64 {
        self.property(family, "rocksdb.live-sst-files-size")
    }

    fn is_worth_compacting(&self, family: Family, from: &[u8], to: &[u8]) -> bool {
        let Some(handle) = self.db.cf_handle(family.name()) else { return false };
        let in_tables: u64 = self.db.get_approximate_sizes_cf(handle, &[Range::new(from, to)]).iter().sum();
        // RocksDB has no estimate for the blobs of a range. A few keys may refer to all of them.
        let gain = in_tables + self.property(family, "rocksdb.live-blob-file-size");
        gain >= MIN_GAIN_BYTES.max(self.table_bytes(family).min(MAX_REWRITE_BYTES) / MAX_COST_FACTOR)
    }

    fn is_worth_sweeping(&self, family: Family) -> bool {
        if !(MIN_GAIN_BYTES..=MAX_REWRITE_BYTES).contains(&self.table_bytes(family)) {
            return false;
        }
        let mut tables = self.db.live_files().unwrap_or_default();
        tables.retain(|table| table.column_family_name == family.name());
        let keys: u64 = tables.iter().map(|table| table.num_entries).sum();
        let flushed: u64 = tables.iter().map(|table| table.num_deletions).sum();
        let deletions = flushed + self.property(family, "rocksdb.num-deletes-active-mem-table");
        deletions * MAX_COST_FACTOR > keys
    }

    /// Returns whether a compaction can free space now. An open view keeps deleted data alive, and a compaction that
    /// fills the disk would fail the store.
    fn can_compact(&self, family: Family) -> bool {
        let rewritten = self.table_bytes(family).min(MAX_REWRITE_BYTES)
            + self.property(family, "rocksdb.cur-size-all-mem-tables");
        let free =
            rustix::fs::statvfs(self.db.path()).map_or(0, |stat| stat.f_bavail.saturating_mul(stat.f_frsize));
        free > 2 * rewritten && self.property(family, "rocksdb.num-snapshots") == 0
    }

    /// Compacts a range. If that fails, RocksDB fails the next write.
    fn compact(&self, family: Family, from: Option<&[u8]>, to: Option<&[u8]>) {
        let Some(handle) = self.db.cf_handle(family.name()) else { return };
        let began = Instant::now();
        let mut options = CompactOptions::default();
        // Writes would stall if RocksDB's own compactions had to wait.
        options.set_exclusive_manual_compaction(false);
        // A table may reach the last level without being rewritten, and then still has its deletions.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        self.db.compact_range_cf_opt(handle, from, to, &options);
        debug!(family = family.name(), took = ?began.elapsed(), "compacted deleted data");
    }
}

#[cfg(test)]
mod tests;
