//! Keeps the in-memory queue equal to the store's shared queue, on every member.
//!
//! Only the log removes a shared transaction for good. A drop that this node requests takes effect in memory at once,
//! so that it makes room, and is undone unless the log confirms it.

use std::time::Duration;

use baton_messages::sequencer::QueueChanged;
use baton_messages::types::{Hash, Height};
use baton_storage::{FIRST_SHARED, SharedChange, SharedTx};
use tokio::time::Instant;

use super::Sequencer;

/// Time after which a drop is undone if the log has not confirmed it.
const CONFIRM_WITHIN: Duration = Duration::from_secs(10);

/// A drop of a shared transaction that the log has not confirmed.
#[derive(Debug)]
pub(super) struct UnconfirmedDrop {
    tx: SharedTx,
    pub(super) reason: String,
    since: Instant,
}

impl Sequencer {
    /// Replaces the shared transactions in memory with the store's, and gives the pool the whole queue.
    pub(super) fn load_shared(&mut self) {
        self.loaded_at = self.reader.tip().height;
        let (txs, added) = self.store.shared();
        self.queue.clear_shared();
        self.dropping.clear();
        self.shared_added = added;
        self.insert_shared(txs);
        self.is_loading = true;
        self.notify_pool(|| QueueChanged::Loaded(self.queue.all()));
    }

    /// Bounds the queue while the scan waits for a body, and so removes nothing (P9). The store's queue has already
    /// lost the transactions of all blocks up to `tip`.
    pub(super) fn shed_committed(&mut self, tip: Height) {
        // Unconfirmed drops count, because they may be undone.
        let bytes = self.queue.bytes() + self.dropping.values().map(|drop| drop.tx.tx.0.len()).sum::<usize>();
        if tip > self.loaded_at && !self.is_within_limits(self.queue.len() + self.dropping.len(), bytes) {
            self.load_shared();
        }
    }

    /// Applies the changes that the log has made since the last call.
    pub(super) fn follow_shared(&mut self) {
        let Some(changes) = self.store.shared_changes() else { return self.load_shared() };
        for change in changes {
            match change {
                SharedChange::Added(txs) => {
                    self.shared_added =
                        txs.last().map_or(self.shared_added, |last| last.number - FIRST_SHARED + 1);
                    self.rounds.mirrored(&txs);
                    self.add_shared(txs);
                }
                SharedChange::Dropped(txs) => {
                    for (hash, reason) in &txs {
                        self.dropping.remove(hash);
                        // A client may have posted it to the local queue while the drop was unconfirmed.
                        self.store.remove(self.queue.remove(hash).as_slice());
                        self.record_drop(*hash, reason);
                    }
                    self.notify_pool(|| QueueChanged::Removed(txs));
                }
            }
        }
    }

    fn add_shared(&mut self, txs: Vec<SharedTx>) {
        if !txs.is_empty() {
            self.notify_pool(|| QueueChanged::Added(txs.iter().map(|tx| (tx.hash, tx.tx.clone())).collect()));
            self.insert_shared(txs);
        }
    }

    /// Inserts shared transactions, and deletes their copies in the local queue.
    fn insert_shared(&mut self, txs: Vec<SharedTx>) {
        let now = Instant::now();
        let mut copies = Vec::new();
        for SharedTx { number, hash, tx } in txs {
            copies.extend(self.queue.remove(&hash));
            self.dropping.remove(&hash);
            self.queue.insert(number, hash, tx, now);
        }
        self.store.remove(&copies);
        self.wake_executor();
    }

    /// Completes the scan of a block. `removed` has the numbers of its transactions that were queued.
    pub(super) fn scanned_shared(&mut self, hashes: &[Hash], removed: &[u64]) {
        if !self.dropping.is_empty() {
            hashes.iter().for_each(|hash| drop(self.dropping.remove(hash)));
        }
        // The scan lags, and the same bytes were admitted again after this block had left the leader's replay window.
        self.insert_shared(self.store.still_shared(removed));
    }

    /// Begins to drop a transaction if it is shared. Returns `false` if it is not.
    pub(super) fn drop_shared(&mut self, hash: Hash, reason: &str) -> bool {
        let Some((number, tx)) = self.queue.shared(&hash) else { return self.dropping.contains_key(&hash) };
        self.queue.remove(&hash);
        let tx = SharedTx { number, hash, tx };
        let reason = super::refusals::shortened(reason).to_owned();
        self.dropping.insert(hash, UnconfirmedDrop { tx, reason, since: Instant::now() });
        true
    }

    /// Undoes the drops that the log has not confirmed in time.
    pub(super) fn undo_old_drops(&mut self) {
        self.undo_drops(CONFIRM_WITHIN);
    }

    /// Undoes the unconfirmed drops of at least this age. The pool and the engine judge the transactions again.
    pub(super) fn undo_drops(&mut self, age: Duration) {
        let old = self.dropping.values().filter(|drop| drop.since.elapsed() >= age);
        let mut txs: Vec<SharedTx> = old.map(|drop| drop.tx.clone()).collect();
        txs.sort_unstable_by_key(|tx| tx.number);
        self.add_shared(txs);
    }
}
