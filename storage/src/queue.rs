//! The durable queue of accepted transactions (P3).
//!
//! This module writes the *local* queue, which only this node has, and reads the shared one (see `shared_queue`).
//!
//! The local queue is stored with a *checked height*. The blocks up to that height are known to contain none of the
//! queued transactions, but a higher block might contain one. After loading the queue, the sequencer must
//! therefore scan all higher blocks, however old they are. It must not propose or forward a queued
//! transaction before that scan ends.
//!
//! The checked height is a separate record instead of a field of each entry. Its value may be too low. That is
//! always safe, because a lower value only makes the sequencer scan more blocks.

use std::ops::Bound;
use std::sync::Arc;

use baton_messages::chain::Block;
use baton_messages::codec::encode;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::sync::Mutex;
use baton_messages::types::{Hash, Height, Tx};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::backend::{Backend, Batch, Direction, Family, StoreError};
use crate::chain;
use crate::jobs::{Done, Job, Kind};
use crate::records::{decode, key_number, meta, number_key};
use crate::shared_queue::{FIRST_SHARED, SharedChange, SharedTx};
use crate::store::Inner;

/// Number of transactions read per scan.
const CHUNK: usize = 1024;
/// Minimum number of consecutive transactions that are removed with one range deletion. Many short range
/// deletions would slow down reads.
const MIN_RANGE_DELETE_LEN: usize = 16;

/// The transactions this node has accepted and not yet seen committed.
#[derive(Clone)]
pub struct QueueStore {
    inner: Arc<Inner>,
}

impl std::fmt::Debug for QueueStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueueStore").finish_non_exhaustive()
    }
}

/// The first height of a full replay window, and the height and hash of the window's last block.
#[derive(Serialize, Deserialize)]
struct WindowBegin {
    first: Height,
    after: Height,
    hash: Hash,
}

/// The next sequence number to assign.
#[derive(Debug)]
pub(crate) struct Sequence(Mutex<u64>);

impl Sequence {
    pub(crate) fn load(backend: &dyn Backend) -> Result<Self, StoreError> {
        let next = match backend.get(Family::Meta, meta::QUEUE_NEXT)? {
            Some(bytes) => key_number("queue position", &bytes)?,
            None => 0,
        };
        Ok(Self(Mutex::new(next)))
    }
}

impl QueueStore {
    pub(crate) fn new(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    /// Appends transactions atomically and resolves to their sequence numbers.
    ///
    /// `checked` is the new checked height. The caller must ensure that the blocks up to that height contain
    /// neither these transactions nor any other queued ones.
    ///
    /// Sequence numbers always increase. They are assigned during the call, before the future is polled.
    ///
    /// The transactions are durable once the future resolves to `Ok`. If it fails or is dropped, they may or
    /// may not be in the queue after a restart.
    pub fn append(
        &self,
        txs: Vec<Tx>,
        checked: Height,
    ) -> impl Future<Output = Result<Vec<u64>, StoreError>> + Send + 'static + use<> {
        let inner = self.inner.clone();
        let first = {
            let mut next = inner.sequence.0.lock();
            let first = *next;
            *next += txs.len() as u64;
            first
        };
        async move {
            let mut batch = Batch::default();
            let mut numbers = Vec::with_capacity(txs.len());
            for (number, tx) in (first..).zip(&txs) {
                batch.put(Family::Queue, number_key(number), encode(tx));
                numbers.push(number);
            }
            if numbers.is_empty() {
                return Ok(numbers);
            }
            // Use the same batch, so that the transactions never survive a crash without the checked height.
            batch.put(Family::Meta, meta::QUEUE_CHECKED, number_key(checked.0));
            let slot = inner.jobs.slot().await;
            let (sender, receiver) = oneshot::channel();
            let done: Done = Box::new(move |result| {
                // The caller may have dropped the receiver.
                let _ = sender.send(result);
            });
            {
                // Queue the job while holding the sequence lock. Otherwise a later job could overwrite
                // `QUEUE_NEXT` with a lower number.
                let next = inner.sequence.0.lock();
                batch.put(Family::Meta, meta::QUEUE_NEXT, number_key(*next));
                let sync = !planted(Mutation::AcceptBeforeSync);
                inner.jobs.push(Job { kind: Kind::Queue, batch, sync, done, slot });
            }
            receiver.await.unwrap_or_else(|_| Err(StoreError::Io("the storage thread has ended".into())))?;
            Ok(numbers)
        }
    }

    /// Returns the number of times the store has been reopened. A reopen may undo unsynced removals, so
    /// reload the queue when this value changes.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.inner.backend.generation()
    }

    /// Returns the local and then the shared transactions, in order. Call this at startup and after each reopen.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    ///
    /// Also fails while the store is being reopened. The caller may need to remove some of the loaded
    /// transactions, and removals do not reach the disk during a reopen.
    pub fn load(&self) -> Result<Vec<(u64, Tx)>, StoreError> {
        if let Some(trouble) = self.inner.jobs.trouble() {
            return Err(trouble);
        }
        self.inner.report_err(read(&*self.inner.backend, Bound::Unbounded))
    }

    /// Returns the shared transactions in order, and the number that were ever added. Later changes are collected for
    /// `shared_changes`. Both methods are for one reader, the sequencer.
    #[must_use]
    pub fn shared(&self) -> (Vec<SharedTx>, u64) {
        let mut chain = self.inner.chain.write();
        (chain.shared_queue.read_all(), chain.shared_queue.position().added)
    }

    /// Returns the changes of the shared queue since the last call of this method or of `shared`.
    ///
    /// Returns `None` after a snapshot, a reopen or too many changes. Call `shared` then.
    #[must_use]
    pub fn shared_changes(&self) -> Option<Vec<SharedChange>> {
        self.inner.chain.write().shared_queue.read_changes()
    }

    /// Returns the transactions with these numbers that are in the shared queue.
    #[must_use]
    pub fn still_shared(&self, numbers: &[u64]) -> Vec<SharedTx> {
        let chain = self.inner.chain.read();
        numbers.iter().filter_map(|number| chain.shared_queue.get(*number)).collect()
    }

    /// Returns up to `limit` queued transactions with numbers from `from` on, in order.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn page(&self, from: u64, limit: usize) -> Result<Vec<(u64, Tx)>, StoreError> {
        let from = number_key(from);
        let range = (Bound::Included(&from[..]), Bound::Unbounded);
        let read = || {
            let found = self.inner.backend.scan(Family::Queue, range, Direction::Forward, limit)?;
            let entry = |(key, value): &(bytes::Bytes, bytes::Bytes)| {
                Ok((key_number("queue entry", key)?, decode("queued transaction", value)?))
            };
            found.iter().map(entry).collect()
        };
        self.inner.report_err(read())
    }

    /// Returns the checked height, or `None` if none is stored.
    ///
    /// Updates are written in the background, so the result may lag behind the last call of `note_checked`.
    /// The result is never higher than the last height passed to `append` or `note_checked`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn checked(&self) -> Result<Option<Height>, StoreError> {
        let found = self.inner.report_err(self.inner.backend.get(Family::Meta, meta::QUEUE_CHECKED))?;
        self.inner.report_err(found.map(|bytes| key_number("checked height", &bytes).map(Height)).transpose())
    }

    /// Returns the height above which the sequencer still has to scan blocks for queued transactions, or
    /// `None` if the local queue is empty.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn needed(&self) -> Result<Option<Height>, StoreError> {
        let end = number_key(FIRST_SHARED);
        let local = (Bound::Unbounded, Bound::Excluded(&end[..]));
        let queued =
            self.inner.report_err(self.inner.backend.scan(Family::Queue, local, Direction::Forward, 1))?;
        if queued.is_empty() { Ok(None) } else { Ok(Some(self.checked()?.unwrap_or_default())) }
    }

    /// Records a new checked height in the background, without syncing.
    ///
    /// Before this call, the caller must remove from the queue every transaction that is in a block up to
    /// `height`. No append may be in progress.
    pub fn note_checked(&self, height: Height) {
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::QUEUE_CHECKED, number_key(height.0));
        // The caller's earlier removals precede this write in the write-ahead log. If the new height survives
        // a crash, the removals therefore survive too.
        self.inner.jobs.background(batch);
    }

    /// Records the bounds of a full replay window: `first` is its first height, and `after` is its last
    /// block. The write happens in the background and is not synced.
    pub fn note_window(&self, first: Height, after: &Block) {
        let mut batch = Batch::default();
        let begin = WindowBegin { first, after: after.height(), hash: after.hash() };
        batch.put(Family::Meta, meta::WINDOW_BEGIN, encode(&begin));
        self.inner.jobs.background(batch);
    }

    /// Returns the first height of the replay window, as recorded by `note_window`.
    ///
    /// Returns `None` if there is no record. Also returns `None` if the recorded last block of the window is
    /// not in this chain.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn window_begin(&self) -> Result<Option<Height>, StoreError> {
        let read = || {
            let Some(bytes) = self.inner.backend.get(Family::Meta, meta::WINDOW_BEGIN)? else {
                return Ok(None);
            };
            let WindowBegin { first, after, hash } = decode("begin of the replay window", &bytes)?;
            Ok(chain::header(&*self.inner.backend, after)?
                .filter(|header| header.hash == hash)
                .map(|_| first))
        };
        self.inner.report_err(read())
    }

    /// Removes local transactions in the background, without syncing. Numbers of shared ones are ignored.
    ///
    /// Removed transactions may reappear after a crash. The replay window then drops them as duplicates.
    pub fn remove(&self, numbers: &[u64]) {
        let mut batch = Batch::default();
        let local: Vec<u64> = numbers.iter().copied().filter(|number| *number < FIRST_SHARED).collect();
        delete(&mut batch, &local);
        if !batch.is_empty() {
            self.inner.jobs.background(batch);
        }
    }
}

/// Reads the stored transactions from the key `from` on.
pub(crate) fn read(
    backend: &dyn Backend,
    mut from: Bound<bytes::Bytes>,
) -> Result<Vec<(u64, Tx)>, StoreError> {
    let mut found = Vec::new();
    loop {
        let range = (from.as_ref().map(|key| &key[..]), Bound::Unbounded);
        let chunk = backend.scan(Family::Queue, range, Direction::Forward, CHUNK)?;
        let Some((last, _)) = chunk.last() else { return Ok(found) };
        from = Bound::Excluded(last.clone());
        for (key, value) in chunk {
            found.push((key_number("queue entry", &key)?, decode("queued transaction", &value)?));
        }
    }
}

/// Adds the deletion of the transactions with these numbers to a batch.
pub(crate) fn delete(batch: &mut Batch, numbers: &[u64]) {
    for run in numbers.chunk_by(|one, next| one + 1 == *next) {
        if run.len() >= MIN_RANGE_DELETE_LEN {
            batch.delete_range(Family::Queue, number_key(run[0]), number_key(run[run.len() - 1] + 1));
        } else {
            run.iter().for_each(|number| batch.delete(Family::Queue, number_key(*number)));
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use uuid::Uuid;

    use super::*;
    use crate::Store;
    use crate::memory::{Disk, Keep, options};

    fn tx(text: &'static str) -> Tx {
        Tx(Bytes::from_static(text.as_bytes()))
    }

    #[tokio::test]
    async fn the_checked_height_is_never_durable_before_queue_removals() {
        for kept in 0..4 {
            let disk = Disk::new();
            let store = Store::create_in_memory(&disk, options("queue"), Uuid::nil()).expect("an empty disk");
            let queue = store.queue();
            assert_eq!(queue.checked(), Ok(None));
            assert_eq!(queue.append(vec![tx("a"), tx("b")], Height(7)).await, Ok(vec![0, 1]));
            queue.remove(&[0]);
            queue.note_checked(Height(9));
            disk.crash(Keep::Prefix(kept));
            let queue = Store::in_memory(&disk, options("queue")).expect("its store").queue();
            let (checked, left) = (queue.checked().expect("readable"), queue.load().expect("readable"));
            match kept {
                0 => assert_eq!((checked, left.len()), (Some(Height(7)), 2)),
                1 => assert_eq!((checked, left.len()), (Some(Height(7)), 1), "low is right"),
                _ => assert_eq!((checked, left), (Some(Height(9)), vec![(1, tx("b"))])),
            }
        }
    }

    #[tokio::test]
    async fn a_corrupt_queue_record_marks_the_store_as_failed() {
        let damage: [fn(&Disk); 2] = [
            |disk| disk.damage_record(Family::Queue, number_key(1)),
            |disk| disk.damage_record(Family::Meta, meta::QUEUE_CHECKED),
        ];
        for damage in damage {
            let disk = Disk::new();
            let store = Store::create_in_memory(&disk, options("queue"), Uuid::nil()).expect("an empty disk");
            assert_eq!(store.queue().append(vec![tx("a"), tx("b")], Height(7)).await, Ok(vec![0, 1]));
            damage(&disk);
            let read = store.queue().load().and_then(|_| store.queue().checked());
            let trouble = read.expect_err("its checksum does not fit");
            assert!(matches!(trouble, StoreError::Corrupt(_)), "{trouble:?}");
            assert_eq!(
                store.trouble(),
                Some(trouble),
                "P8: nobody else would look at it before the next start"
            );
        }
    }

    #[tokio::test]
    async fn the_encoding_of_the_checked_height_is_stable() {
        let store =
            Store::create_in_memory(&Disk::new(), options("queue"), Uuid::nil()).expect("an empty disk");
        assert_eq!(store.queue().append(vec![tx("a")], Height(0x0102_0304)).await, Ok(vec![0]));
        let bytes = store.backend().get(Family::Meta, b"queue_checked").expect("readable");
        assert_eq!(bytes.as_deref(), Some(&[0, 0, 0, 0, 1, 2, 3, 4][..]));
    }

    #[tokio::test]
    async fn removing_consecutive_transactions_keeps_their_neighbours() {
        let store = Store::create_in_memory(&Disk::new(), options("queue"), Uuid::nil()).unwrap();
        let (queue, kept) = (store.queue(), [0, 40, 43, 99]);
        let mut numbers = queue.append(vec![tx("a"); 100], Height(0)).await.unwrap();
        numbers.retain(|number| !kept.contains(number));
        queue.remove(&numbers);
        assert_eq!(queue.load().unwrap(), kept.map(|number| (number, tx("a"))));
    }
}
