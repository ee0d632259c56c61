//! The shared queue: accepted transactions as a part of the replicated state (P3).
//!
//! [`QueueEntry`] adds and drops transactions, and a committed block removes its own. The contents therefore depend on
//! the log alone (P5). They are stored beside this node's local queue, under numbers from [`FIRST_SHARED`] on.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;

use baton_messages::codec::{CodecError, encode};
use baton_messages::command::QueueEntry;
use baton_messages::types::{Hash, Term, Tx};
use bytes::{Buf, BufMut, Bytes};
use serde::{Deserialize, Serialize};

use crate::backend::{Backend, Batch, Family, StoreError};
use crate::queue;
use crate::records::{decode, meta, number_key};

/// The lowest sequence number of the shared queue. Local transactions have lower numbers.
pub const FIRST_SHARED: u64 = 1 << 63;

/// Maximum total size of the shared transactions in bytes, whatever the queue's settings. It bounds a Raft snapshot.
pub const MAX_SHARED_BYTES: usize = 256 << 20;

/// Maximum size of the changes that the sequencer has not read, in bytes. Beyond it, the sequencer reads the whole queue.
const MAX_UNREAD_BYTES: usize = 64 << 20;

/// Estimated memory use of one change in bytes, without its transaction or reason.
const CHANGE_BYTES: usize = 128;

/// A transaction in the shared queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedTx {
    /// The position in the order of admission. It is the same on every member.
    pub number: u64,
    pub hash: Hash,
    pub tx: Tx,
}

/// A change of the shared queue. Removals by a block are not listed, because the reader scans the blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SharedChange {
    Added(Vec<SharedTx>),
    /// Transactions that were removed without a block, each with the reason.
    Dropped(Vec<(Hash, String)>),
}

/// The progress of the shared queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The number of transactions that were ever added.
    pub(crate) added: u64,
    /// The term of the last applied [`QueueEntry`]; zero before the first.
    pub(crate) term: Term,
}

/// The applied state of the shared queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedQueue {
    txs: BTreeMap<u64, (Hash, Tx)>,
    numbers: HashMap<Hash, u64>,
    position: Position,
    /// A checksum of the hashes and numbers, for comparing members.
    digest: u64,
    /// The changes since the last read, and their size. `None` if the next read must take the whole queue.
    unread: Option<(Vec<SharedChange>, usize)>,
}

fn digest(number: u64, hash: &Hash) -> u64 {
    u64::from_le_bytes(*hash.0.first_chunk().expect("a hash has 32 bytes")).wrapping_mul(number | 1) ^ number
}

impl SharedQueue {
    pub(crate) fn load(backend: &dyn Backend) -> Result<Self, StoreError> {
        let Some(position) = backend.get(Family::Meta, meta::SHARED_QUEUE)? else {
            return Ok(Self::default());
        };
        let txs = queue::read(backend, Bound::Included(number_key(FIRST_SHARED)))?;
        Ok(Self::from(&Contents { position: decode("shared queue", &position)?, txs }))
    }

    pub(crate) const fn position(&self) -> Position {
        self.position
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.txs.is_empty()
    }

    /// Returns the number of transactions and their checksum.
    pub(crate) fn summary(&self) -> (usize, u64) {
        (self.txs.len(), self.digest)
    }

    pub(crate) fn get(&self, number: u64) -> Option<SharedTx> {
        self.txs.get(&number).map(|(hash, tx)| SharedTx { number, hash: *hash, tx: tx.clone() })
    }

    /// Returns all transactions in order, and begins to collect changes.
    pub(crate) fn read_all(&mut self) -> Vec<SharedTx> {
        self.unread = Some((Vec::new(), 0));
        self.txs.keys().filter_map(|number| self.get(*number)).collect()
    }

    /// Returns the changes since the last read, or `None` if they are not known.
    pub(crate) fn read_changes(&mut self) -> Option<Vec<SharedChange>> {
        self.unread.as_mut().map(|unread| std::mem::take(unread).0)
    }

    /// Returns the contents for a Raft snapshot, or `None` if the log has never had a [`QueueEntry`].
    pub(crate) fn contents(&self) -> Option<Contents> {
        let txs = self.txs.iter().map(|(number, (_, tx))| (*number, tx.clone()));
        (self.position != Position::default())
            .then(|| Contents { position: self.position, txs: txs.collect() })
    }

    fn insert(&mut self, SharedTx { number, hash, tx }: SharedTx) {
        self.digest ^= digest(number, &hash);
        self.numbers.insert(hash, number);
        self.txs.insert(number, (hash, tx));
    }

    /// Applies a draft that has been written.
    pub(crate) fn apply(&mut self, draft: SharedDraft) {
        self.position = draft.position.unwrap_or(self.position);
        for number in &draft.removed {
            if let Some((hash, _)) = self.txs.remove(number) {
                self.digest ^= digest(*number, &hash);
                self.numbers.remove(&hash);
            }
        }
        let mut bytes = 0;
        for change in &draft.changes {
            match change {
                SharedChange::Added(txs) => {
                    bytes += txs.iter().map(|added| CHANGE_BYTES + added.tx.0.len()).sum::<usize>();
                    let kept = txs.iter().filter(|added| draft.added.get(&added.hash) == Some(&added.number));
                    kept.for_each(|added| self.insert(added.clone()));
                }
                SharedChange::Dropped(txs) => {
                    bytes += txs.iter().map(|(_, reason)| CHANGE_BYTES + reason.len()).sum::<usize>();
                }
            }
        }
        if let Some((changes, size)) = &mut self.unread {
            changes.extend(draft.changes);
            *size += bytes;
        }
        self.unread.take_if(|(_, size)| *size > MAX_UNREAD_BYTES);
    }
}

impl From<&Contents> for SharedQueue {
    fn from(contents: &Contents) -> Self {
        let mut queue = Self { position: contents.position, ..Self::default() };
        for (number, tx) in &contents.txs {
            queue.insert(SharedTx { number: *number, hash: tx.hash(), tx: tx.clone() });
        }
        queue
    }
}

/// The changes from a batch of log entries, before they are written.
#[derive(Debug, Default)]
pub(crate) struct SharedDraft {
    position: Option<Position>,
    /// The transactions that the batch has added and not removed again.
    added: HashMap<Hash, u64>,
    /// The numbers of the transactions that the batch has removed.
    removed: HashSet<u64>,
    changes: Vec<SharedChange>,
}

impl SharedDraft {
    fn number(&self, base: &SharedQueue, hash: &Hash) -> Option<u64> {
        let before = || base.numbers.get(hash).filter(|number| !self.removed.contains(number));
        self.added.get(hash).or_else(before).copied()
    }

    fn remove(&mut self, base: &SharedQueue, hash: &Hash) -> Option<u64> {
        let number = self.number(base, hash)?;
        self.added.remove(hash);
        self.removed.insert(number);
        Some(number)
    }

    /// Applies an entry of `term` on top of the block `tip`. Returns `false`, and changes nothing, if the entry adds
    /// transactions but was checked against another block or another state of the queue.
    pub(crate) fn entry(
        &mut self,
        base: &SharedQueue,
        (term, tip): (Term, Hash),
        entry: &QueueEntry,
        batch: &mut Batch,
    ) -> bool {
        let mut position = Position { term, ..self.position.unwrap_or(base.position) };
        if !entry.added.is_empty() && (entry.after, entry.added_before) != (tip, position.added) {
            return false;
        }
        let (mut numbers, mut dropped) = (Vec::new(), entry.dropped.clone());
        dropped.retain(|(hash, _)| self.remove(base, hash).inspect(|number| numbers.push(*number)).is_some());
        queue::delete(batch, &numbers);
        let mut added = Vec::with_capacity(entry.added.len());
        for tx in &entry.added {
            let (hash, number) = (tx.hash(), FIRST_SHARED + position.added);
            if self.number(base, &hash).is_none() {
                batch.put(Family::Queue, number_key(number), encode(tx));
                self.added.insert(hash, number);
                added.push(SharedTx { number, hash, tx: tx.clone() });
                position.added += 1;
            }
        }
        batch.put(Family::Meta, meta::SHARED_QUEUE, encode(&position));
        self.position = Some(position);
        self.changes.extend((!dropped.is_empty()).then_some(SharedChange::Dropped(dropped)));
        self.changes.extend((!added.is_empty()).then_some(SharedChange::Added(added)));
        true
    }

    /// Removes the transactions of a committed block.
    pub(crate) fn block(&mut self, base: &SharedQueue, txs: &[Tx], batch: &mut Batch) {
        if base.is_empty() && self.added.is_empty() {
            return;
        }
        let mut numbers: Vec<u64> = txs.iter().filter_map(|tx| self.remove(base, &tx.hash())).collect();
        numbers.sort_unstable();
        queue::delete(batch, &numbers);
    }
}

/// The shared queue in a Raft snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    position: Position,
    /// The transactions with their numbers, in order.
    txs: Vec<(u64, Tx)>,
}

impl Contents {
    /// Encodes the contents. The codec is not used, because they can exceed its size limit.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes =
            Vec::with_capacity(16 + self.txs.iter().map(|(_, tx)| 12 + tx.0.len()).sum::<usize>());
        bytes.put_u64(self.position.added);
        bytes.put_u64(self.position.term.0);
        for (number, tx) in &self.txs {
            bytes.put_u64(*number);
            bytes.put_u32(u32::try_from(tx.0.len()).expect("a transaction fits into a log entry"));
            bytes.put_slice(&tx.0);
        }
        bytes
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Result<Self, CodecError> {
        let mut read = || {
            let position =
                Position { added: bytes.try_get_u64().ok()?, term: Term(bytes.try_get_u64().ok()?) };
            let (mut txs, mut lowest, end) =
                (Vec::new(), FIRST_SHARED, FIRST_SHARED.checked_add(position.added)?);
            while !bytes.is_empty() {
                let number = bytes.try_get_u64().ok().filter(|number| (lowest..end).contains(number))?;
                let len = usize::try_from(bytes.try_get_u32().ok()?).ok()?;
                txs.push((number, Tx(Bytes::copy_from_slice(bytes.split_off(..len)?))));
                lowest = number + 1;
            }
            Some(Self { position, txs })
        };
        read()
            .ok_or_else(|| CodecError::Malformed("the shared queue is truncated or out of order".to_owned()))
    }

    /// Adds the writes that replace the stored shared queue with these contents.
    pub(crate) fn replace_stored(&self, batch: &mut Batch) {
        batch.delete_range(Family::Queue, number_key(FIRST_SHARED), number_key(u64::MAX));
        for (number, tx) in &self.txs {
            batch.put(Family::Queue, number_key(*number), encode(tx));
        }
        batch.put(Family::Meta, meta::SHARED_QUEUE, encode(&self.position));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIP: Hash = Hash([7; 32]);

    fn tx(byte: u8) -> Tx {
        Tx(Bytes::from(vec![byte]))
    }

    fn adding(added_before: u64, bytes: &[u8]) -> QueueEntry {
        QueueEntry {
            after: TIP,
            added_before,
            dropped: vec![],
            added: bytes.iter().copied().map(tx).collect(),
        }
    }

    fn apply(queue: &mut SharedQueue, entry: &QueueEntry) -> bool {
        let mut draft = SharedDraft::default();
        let follows = draft.entry(queue, (Term(1), TIP), entry, &mut Batch::default());
        queue.apply(draft);
        follows
    }

    fn listed(queue: &mut SharedQueue) -> Vec<(u64, u8)> {
        queue.read_all().iter().map(|shared| (shared.number - FIRST_SHARED, shared.tx.0[0])).collect()
    }

    #[test]
    fn additions_need_the_tip_and_the_queue_that_were_checked() {
        let mut queue = SharedQueue::default();
        assert!(apply(&mut queue, &adding(0, &[1, 2, 1])));
        assert!(!apply(&mut queue, &adding(0, &[3])));
        assert!(!apply(&mut queue, &QueueEntry { after: Hash::default(), ..adding(2, &[3]) }));
        let dropped = vec![(tx(1).hash(), "why".to_owned())];
        assert!(apply(&mut queue, &QueueEntry { dropped, ..QueueEntry::default() }), "a drop needs neither");
        assert_eq!(listed(&mut queue), [(1, 2)]);
    }

    #[test]
    fn the_result_does_not_depend_on_the_batches() {
        let again = QueueEntry { dropped: vec![(tx(1).hash(), "why".to_owned())], ..adding(3, &[1, 2]) };
        let step = |step: usize, draft: &mut SharedDraft, base: &SharedQueue| match step {
            0 => assert!(draft.entry(base, (Term(1), TIP), &adding(0, &[1, 2, 3]), &mut Batch::default())),
            1 => draft.block(base, &[tx(2), tx(9)], &mut Batch::default()),
            2 => assert!(draft.entry(base, (Term(1), TIP), &again, &mut Batch::default())),
            _ => draft.block(base, &[tx(2)], &mut Batch::default()),
        };
        let mut summaries = vec![];
        for cuts in 0..8 {
            let (mut queue, mut draft) = (SharedQueue::default(), SharedDraft::default());
            for number in 0..4 {
                step(number, &mut draft, &queue);
                if number == 3 || cuts >> number & 1 == 1 {
                    queue.apply(std::mem::take(&mut draft));
                }
            }
            assert_eq!(listed(&mut queue), [(2, 3), (3, 1)], "{cuts:b}");
            summaries.extend([queue.summary(), SharedQueue::from(&queue.contents().unwrap()).summary()]);
        }
        assert!(summaries.iter().all(|summary| *summary == summaries[0]));
    }

    #[test]
    fn unread_changes_are_bounded() {
        let mut queue = SharedQueue::default();
        assert_eq!(queue.read_changes(), None);
        queue.read_all();
        apply(&mut queue, &adding(0, &[1]));
        assert_eq!(queue.read_changes().map(|changes| changes.len()), Some(1));
        queue.unread.as_mut().unwrap().1 = MAX_UNREAD_BYTES;
        apply(&mut queue, &adding(1, &[2]));
        assert_eq!(queue.read_changes(), None);
    }

    #[test]
    fn contents_have_a_stable_encoding_and_are_checked() {
        let mut queue = SharedQueue::default();
        assert_eq!(queue.contents(), None);
        apply(&mut queue, &adding(0, &[9]));
        let bytes = queue.contents().unwrap().encode();
        assert_eq!(bytes, b"\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01\x80\0\0\0\0\0\0\0\0\0\0\x01\x09");
        assert_eq!(Contents::decode(&bytes).ok(), queue.contents());
        let repeated = [&bytes[..], &bytes[16..]].concat();
        for bad in (0..bytes.len()).filter(|len| *len != 16).map(|len| &bytes[..len]).chain([&repeated[..]]) {
            assert!(Contents::decode(bad).is_err(), "{bad:?}");
        }
    }
}
