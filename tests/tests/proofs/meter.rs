//! A store that counts its accesses.

use std::collections::BTreeSet;
use std::ops::Bound;

use baton_evm_engine::state::tables::{self, UndoRecord};
use baton_storage::backend::{Operation, ReadView};
use baton_storage::memory::{Disk, Memory};
use baton_storage::{Backend, Batch, Direction, Family, StoreError};
use bytes::Bytes;
use parking_lot::Mutex;

use super::Mode;

#[derive(Debug, Default)]
pub struct Counts {
    pub reads: usize,
    pub writes: usize,
    pub written_bytes: usize,
    /// The reads and writes of checkpoints' records.
    pub of_checkpoints: usize,
    /// The undo records that were read, and the accounts and slots in them.
    pub reverted: usize,
}

pub struct Meter {
    store: Memory,
    hides_checkpoints: bool,
    counts: Mutex<Counts>,
}

fn is_of_checkpoints(family: Family, key: &[u8]) -> bool {
    family == Family::KvUndo && key.len() != 8
}

impl Meter {
    pub(super) fn new(disk: &Disk, mode: Mode) -> Self {
        Self { store: disk.attach(), hides_checkpoints: mode == Mode::OldRelease, counts: Mutex::default() }
    }

    /// Returns the counts since the last call.
    pub fn take(&self) -> Counts {
        std::mem::take(&mut *self.counts.lock())
    }

    /// Returns the blocks that have records of checkpoints.
    pub fn recorded_blocks(&self) -> BTreeSet<u64> {
        let all = self.store.scan(
            Family::KvUndo,
            (Bound::Unbounded, Bound::Unbounded),
            Direction::Forward,
            usize::MAX,
        );
        let keys = all.unwrap().into_iter().map(|(key, _)| key).filter(|key| key.len() > 8);
        keys.map(|key| u64::from_be_bytes(*key.last_chunk().unwrap())).collect()
    }
}

impl Backend for Meter {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let (value, mut counts) = (self.store.get(family, key)?, self.counts.lock());
        counts.reads += 1;
        if is_of_checkpoints(family, key) {
            counts.of_checkpoints += 1;
            return Ok(value.filter(|_| !self.hides_checkpoints));
        }
        if let (Family::KvUndo, Some(bytes)) = (family, &value) {
            let undo: UndoRecord = tables::decode("an undo record", bytes)?;
            counts.reverted += 1 + undo.accounts.len() + undo.slots.len();
        }
        Ok(value)
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let found = self.store.scan(family, range, direction, limit)?;
        self.counts.lock().reads += found.len().max(1);
        Ok(found)
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        let mut counts = self.counts.lock();
        for operation in &batch.operations {
            let (family, key, bytes) = match operation {
                Operation::Put(family, key, more) | Operation::DeleteRange(family, key, more) => {
                    (family, key, more.len())
                }
                Operation::Delete(family, key) => (family, key, 0),
            };
            assert!(!(self.hides_checkpoints && is_of_checkpoints(*family, key)), "{operation:?}");
            counts.writes += 1;
            counts.written_bytes += key.len() + bytes;
            counts.of_checkpoints += usize::from(is_of_checkpoints(*family, key));
        }
        self.store.write(batch)
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.store.sync()
    }

    fn freeze(&self, read: &mut ReadView<'_>) -> Result<(), StoreError> {
        self.store.freeze(read)
    }

    fn generation(&self) -> u64 {
        self.store.generation()
    }
}
