//! The in-memory queue of accepted transactions, in arrival order.
//!
//! Each transaction has a sequence number, `order`, which is also its key on disk. The numbers of shared
//! transactions begin at `FIRST_SHARED`.

mod entries;

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use baton_messages::types::{Hash, Tx};
use baton_messages::wire::p2p::MAX_TXS;
use baton_storage::FIRST_SHARED;
use hashbrown::hash_table::Entry;
use hashbrown::{DefaultHashBuilder, HashTable};
use tokio::time::Instant;

use entries::{Entries, Queued};

/// A hash table entry: a transaction's sequence number and a keyed digest of its hash.
///
/// The entry omits the full hash to keep the table small. Lookups are random memory accesses, so they are
/// faster in a smaller table.
#[derive(Clone, Copy, Debug)]
struct Slot {
    tag: u64,
    order: u64,
}

impl Slot {
    fn holds(self, tag: u64, hash: &Hash, entries: &Entries) -> bool {
        self.tag == tag && entries.get(self.order).is_some_and(|queued| queued.hash == *hash)
    }
}

/// In-memory copy of the queue on disk.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    by_order: Entries,
    by_hash: HashTable<Slot>,
    hasher: DefaultHashBuilder,
    bytes: usize,
    /// An upper bound on the encoded size of the queued transactions.
    largest: usize,
    /// Sequence numbers of *held* transactions, which the engine cannot execute yet.
    held: BTreeSet<u64>,
    held_bytes: usize,
    /// Sequence number at which the round-robin over held transactions continues.
    held_cursor: u64,
}

impl Queue {
    /// Returns the number of queued transactions.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.by_order.len()
    }

    /// Returns whether the queue is empty.
    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.by_hash.is_empty()
    }

    /// Returns the total size of queued transactions, in bytes.
    #[must_use]
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) const fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Returns whether the transaction is queued.
    #[must_use]
    pub(crate) fn contains(&self, hash: &Hash) -> bool {
        self.order(hash).is_some()
    }

    /// Returns the sequence number of a queued transaction.
    #[must_use]
    pub(crate) fn order(&self, hash: &Hash) -> Option<u64> {
        let tag = self.hasher.hash_one(hash);
        Some(self.by_hash.find(tag, |slot| slot.holds(tag, hash, &self.by_order))?.order)
    }

    /// Returns the transaction with this sequence number, which must be queued.
    fn tx(&self, order: u64) -> &Tx {
        &self.by_order.get(order).expect("the number is of a queued transaction").tx
    }

    /// Returns the lowest sequence number in the queue.
    #[must_use]
    pub(crate) fn first_order(&self) -> Option<u64> {
        self.first_order_from(0)
    }

    /// Returns the lowest sequence number that is at least `from`.
    #[must_use]
    pub(crate) fn first_order_from(&self, from: u64) -> Option<u64> {
        self.by_order.from(from).next().map(|(order, _)| order)
    }

    /// Counts the local transactions whose sequence number is at least `from`.
    #[must_use]
    pub(crate) fn count_from(&self, from: u64) -> usize {
        self.by_order.from(from).take_while(|(order, _)| *order < FIRST_SHARED).count()
    }

    /// Iterates over the local transactions, in arrival order.
    pub(crate) fn local(&self) -> impl Iterator<Item = &Tx> {
        self.by_order.from(0).take_while(|(order, _)| *order < FIRST_SHARED).map(|(_, queued)| &queued.tx)
    }

    /// Returns whether any transaction is local.
    #[must_use]
    pub(crate) fn has_local(&self) -> bool {
        self.local().next().is_some()
    }

    /// Returns a shared transaction with its sequence number.
    #[must_use]
    pub(crate) fn shared(&self, hash: &Hash) -> Option<(u64, Tx)> {
        self.order(hash).filter(|order| *order >= FIRST_SHARED).map(|order| (order, self.tx(order).clone()))
    }

    /// Removes all shared transactions.
    pub(crate) fn clear_shared(&mut self) {
        let shared: Vec<Hash> = self.by_order.from(FIRST_SHARED).map(|(_, queued)| queued.hash).collect();
        shared.iter().for_each(|hash| _ = self.remove(hash));
    }

    /// Returns the arrival time of the oldest transaction. For a transaction loaded from disk, this is the
    /// load time.
    #[must_use]
    pub(crate) fn oldest(&self) -> Option<Instant> {
        self.by_order.from(0).next().map(|(_, queued)| queued.since)
    }

    /// Adds a transaction that is already on disk. Returns `false` if it is already queued.
    pub(crate) fn insert(&mut self, order: u64, hash: Hash, tx: Tx, now: Instant) -> bool {
        let tag = self.hasher.hash_one(hash);
        let is_same = |slot: &Slot| slot.holds(tag, &hash, &self.by_order);
        let Entry::Vacant(free) = self.by_hash.entry(tag, is_same, |slot| slot.tag) else { return false };
        free.insert(Slot { tag, order });
        self.bytes += tx.0.len();
        self.largest = self.largest.max(tx.encoded_len());
        self.by_order.insert(order, Queued { tx, hash, since: now });
        true
    }

    /// Removes a transaction and returns its sequence number.
    pub(crate) fn remove(&mut self, hash: &Hash) -> Option<u64> {
        let tag = self.hasher.hash_one(hash);
        let found = self.by_hash.find_entry(tag, |slot| slot.holds(tag, hash, &self.by_order));
        let (Slot { order, .. }, _) = found.ok()?.remove();
        if let Some(Queued { tx, .. }) = self.by_order.remove(order) {
            self.bytes -= tx.0.len();
            if self.held.remove(&order) {
                self.held_bytes -= tx.0.len();
            }
        }
        Some(order)
    }

    /// Removes a committed block's transactions.
    ///
    /// Returns the hashes of all its transactions, and the sequence numbers of those that were queued.
    pub(crate) fn committed(&mut self, txs: &[Tx]) -> (Vec<Hash>, Vec<u64>) {
        // A block's transactions are usually in queue order. If a transaction equals the next queued one,
        // reuse the stored hash, because comparing bytes is cheaper than hashing them.
        let mut queued = self.by_order.from(0).map(|(_, queued)| queued).peekable();
        let hash =
            move |tx: &Tx| queued.next_if(|next| next.tx == *tx).map_or_else(|| tx.hash(), |next| next.hash);
        let hashes: Vec<Hash> = txs.iter().map(hash).collect();
        let orders = hashes.iter().filter_map(|hash| self.remove(hash)).collect();
        (hashes, orders)
    }

    /// Returns all transactions, in arrival order.
    #[must_use]
    pub(crate) fn all(&self) -> Vec<Tx> {
        self.by_order.from(0).map(|(_, queued)| queued.tx.clone()).collect()
    }

    /// Returns the transactions whose encoded size exceeds `max_bytes`. Searches the queue only if there may be any.
    pub(super) fn larger_than(&mut self, max_bytes: usize) -> Vec<Hash> {
        if self.largest <= max_bytes {
            return Vec::new();
        }
        let larger = self.by_order.from(0).filter(|(_, queued)| queued.tx.encoded_len() > max_bytes);
        let hashes: Vec<Hash> = larger.map(|(_, queued)| queued.hash).collect();
        if hashes.is_empty() {
            self.largest = max_bytes;
        }
        hashes
    }

    /// Marks transactions as held.
    pub(crate) fn hold(&mut self, hashes: &[Hash]) {
        for hash in hashes {
            if let Some(order) = self.order(hash)
                && self.held.insert(order)
            {
                self.held_bytes += self.tx(order).0.len();
            }
        }
    }

    /// Returns the lowest sequence number that a block may take.
    ///
    /// While there are shared transactions, the leader appends its local ones to them. A local transaction must not
    /// overtake those, because an earlier transaction of the same client may be among them (hazard B7).
    fn first_candidate(&self) -> u64 {
        self.first_order_from(FIRST_SHARED).unwrap_or(0)
    }

    /// Returns the candidates for the next block, in arrival order.
    ///
    /// Up to a quarter of the space is reserved for held transactions. They also get any space that the other
    /// transactions leave unused. Held transactions are selected round-robin, so none of them starves.
    pub(crate) fn next(&mut self, max_bytes: usize) -> Vec<Tx> {
        if self.held.is_empty() {
            return self.first(max_bytes);
        }
        let fit = |orders: &mut dyn Iterator<Item = u64>, room: &mut usize, count: usize| -> Vec<u64> {
            let taken = orders.take(count).map_while(|order| {
                *room = room.checked_sub(self.tx(order).encoded_len())?;
                Some(order)
            });
            taken.collect()
        };
        let fresh = || {
            self.by_order
                .from(self.first_candidate())
                .map(|(order, _)| order)
                .filter(|order| !self.held.contains(order))
        };
        // The reserve yields to a first transaction that needs it, which would otherwise hold up all later ones.
        let spare = fresh().next().and_then(|first| max_bytes.checked_sub(self.tx(first).encoded_len()));
        let kept = (max_bytes / 4).min(self.held_bytes + 8 * self.held.len()).min(spare.unwrap_or(max_bytes));
        let mut room = max_bytes - kept;
        let mut shown = fit(&mut fresh(), &mut room, MAX_TXS - MAX_TXS / 4);
        room += kept;
        let mut in_turn =
            self.held.range(self.held_cursor..).chain(self.held.range(..self.held_cursor)).copied();
        let held = fit(&mut in_turn, &mut room, MAX_TXS - shown.len());
        self.held_cursor = held.last().map_or(0, |last| last + 1);
        shown.extend(held);
        shown.sort_unstable();
        shown.iter().map(|order| self.tx(*order).clone()).collect()
    }

    /// Returns the oldest transactions whose total encoded size is at most `max_bytes`.
    ///
    /// The first transaction that does not fit ends the batch, so that no later one overtakes it. The batch
    /// never exceeds `MAX_TXS`, the most that peers accept in one block.
    #[must_use]
    pub(crate) fn first(&self, max_bytes: usize) -> Vec<Tx> {
        let mut room = max_bytes;
        self.by_order
            .from(self.first_candidate())
            .take(MAX_TXS)
            .map_while(|(_, Queued { tx, .. })| {
                room = room.checked_sub(tx.encoded_len())?;
                Some(tx.clone())
            })
            .collect()
    }

    /// Returns transactions with sequence numbers in `from..below`, together with the sequence number of the
    /// last one returned.
    ///
    /// The result is limited by count and size, but has at least one transaction. Returns `None` if the range
    /// is empty.
    #[must_use]
    pub(crate) fn some(
        &self,
        from: u64,
        below: u64,
        max_txs: usize,
        max_bytes: usize,
    ) -> Option<(u64, Vec<Tx>)> {
        let mut room = max_bytes;
        let mut last = None;
        let mut txs = Vec::new();
        let wanted = self.by_order.from(from).take_while(|(order, _)| *order < below);
        for (order, Queued { tx, .. }) in wanted.take(max_txs.max(1)) {
            match room.checked_sub(tx.0.len()) {
                Some(left) => room = left,
                None if txs.is_empty() => room = 0,
                None => break,
            }
            last = Some(order);
            txs.push(tx.clone());
        }
        last.map(|last| (last, txs))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn tx(text: &'static str) -> Tx {
        Tx(Bytes::from_static(text.as_bytes()))
    }

    fn queue(texts: &[&'static str]) -> Queue {
        let mut queue = Queue::default();
        for (order, text) in texts.iter().enumerate() {
            assert!(queue.insert(order as u64, tx(text).hash(), tx(text), Instant::now()));
        }
        queue
    }

    #[test]
    fn a_local_transaction_does_not_overtake_shared_ones() {
        let mut queue = Queue::default();
        let [local, shared] = [1, 2].map(|byte| Tx(vec![byte].into()));
        queue.insert(0, local.hash(), local.clone(), Instant::now());
        queue.insert(FIRST_SHARED, shared.hash(), shared.clone(), Instant::now());
        assert_eq!(queue.next(100), [shared]);
        queue.clear_shared();
        assert_eq!(queue.next(100), [local]);
    }

    #[test]
    fn a_batch_is_in_arrival_order_and_stays_queued() {
        let queue = queue(&["a=1", "b=2"]);
        assert_eq!(queue.first(100), [tx("a=1"), tx("b=2")]);
        assert_eq!(queue.first(100), [tx("a=1"), tx("b=2")]);
        assert_eq!(queue.bytes(), 6);
    }

    #[test]
    fn a_batch_never_exceeds_the_transaction_limit_of_peers() {
        let mut queue = Queue::default();
        for order in 0..=MAX_TXS as u64 {
            let tx = Tx(Bytes::copy_from_slice(&order.to_be_bytes()));
            queue.insert(order, tx.hash(), tx, Instant::now());
        }
        assert_eq!(queue.len(), MAX_TXS + 1);
        assert_eq!(queue.first(usize::MAX).len(), MAX_TXS);
    }

    #[test]
    fn held_transactions_take_turns_and_do_not_block_the_others() {
        let mut queue = queue(&["h=1", "h=2", "h=3", "h=4", "f=1", "f=2", "f=3", "f=4"]);
        let hashes: Vec<Hash> = ["h=1", "h=2", "h=3", "h=4"].iter().map(|text| tx(text).hash()).collect();
        queue.hold(&hashes);
        // Each transaction encodes to five bytes, so four fit.
        assert_eq!(queue.next(20), [tx("h=1"), tx("f=1"), tx("f=2"), tx("f=3")]);
        assert_eq!(queue.next(20), [tx("h=2"), tx("f=1"), tx("f=2"), tx("f=3")]);
        for text in ["f=1", "f=2", "f=3", "f=4"] {
            queue.remove(&tx(text).hash());
        }
        assert_eq!(queue.next(20), [tx("h=1"), tx("h=2"), tx("h=3"), tx("h=4")], "the others leave room");
        for hash in &hashes {
            queue.remove(hash);
        }
        assert_eq!((queue.held_bytes, queue.next(20)), (0, vec![]));
    }

    #[test]
    fn held_transactions_leave_room_for_a_large_one() {
        let mut queue = queue(&["h=1", "f=0123456789012345"]);
        queue.hold(&[tx("h=1").hash()]);
        assert_eq!(queue.next(20), [tx("f=0123456789012345")]);
    }

    #[test]
    fn nothing_overtakes_a_transaction_that_does_not_fit() {
        let queue = queue(&["a=1", "b=2222", "c=3"]);
        assert_eq!(queue.first(8 + 4), [tx("a=1")]);
    }

    #[test]
    fn a_queue_page_is_limited_in_count_and_bytes_but_never_empty() {
        let queue = queue(&["a=1", "b=2222", "c=3"]);
        assert_eq!(queue.some(0, 9, 2, 100), Some((1, vec![tx("a=1"), tx("b=2222")])));
        assert_eq!(queue.some(0, 9, 9, 8), Some((0, vec![tx("a=1")])));
        assert_eq!(queue.some(1, 9, 9, 1), Some((1, vec![tx("b=2222")])));
        assert_eq!(queue.some(1, 2, 9, 100), Some((1, vec![tx("b=2222")])));
        assert_eq!(queue.some(3, 9, 9, 100), None);
        assert_eq!(queue.some(2, 1, 9, 100), None);
        assert_eq!((queue.count_from(1), queue.first_order_from(1)), (2, Some(1)));
    }

    #[test]
    fn encoded_len_equals_a_transactions_size_in_a_block() {
        for length in [1, 127, 128, 16_383, 16_384, 300_000] {
            let tx = Tx(Bytes::from(vec![7; length]));
            let data = baton_messages::chain::Data { metadata: None, txs: vec![tx.clone()] };
            assert_eq!(tx.encoded_len(), data.encode().len());
        }
    }

    #[test]
    fn a_duplicate_is_not_queued_twice() {
        let mut queue = queue(&["a=1"]);
        assert!(!queue.insert(9, tx("a=1").hash(), tx("a=1"), Instant::now()));
        assert_eq!(queue.remove(&tx("a=1").hash()), Some(0));
        assert_eq!(queue.remove(&tx("a=1").hash()), None);
        assert!(queue.is_empty());
        assert_eq!(queue.bytes(), 0);
    }

    #[test]
    fn committed_transactions_are_removed_in_any_order() {
        let [a, b, c, d, other] = ["a", "b", "c", "d", "e"].map(|text| Tx(text.into()));
        let mut queue = Queue::default();
        for (order, tx) in (0..).zip([&a, &b, &c, &d]) {
            queue.insert(order, tx.hash(), tx.clone(), Instant::now());
        }
        let block = [other, a.clone(), d, b, a];
        assert_eq!(queue.committed(&block), (block.iter().map(Tx::hash).collect(), vec![0, 3, 1]));
        assert_eq!((queue.first(100), queue.bytes()), (vec![c], 1));
    }
}
