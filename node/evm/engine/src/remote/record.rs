//! The persistent mapping from Baton blocks to the Ethereum client's blocks, with one *record* per block.
//!
//! Records are kept in the node's store. A record is written to the write-ahead log later than its Baton
//! block, so a crash can lose the latest records while their blocks survive. If a record is lost, the engine
//! checks whether the client already has the corresponding block.

use std::sync::Arc;

use alloy_primitives::B256;
use alloy_rlp::{RlpDecodable, RlpEncodable};
use baton_storage::{Backend, Batch, Family, StoreError};
use bytes::Bytes;

use crate::state::tables;

/// Key of the engine's position in `Family::KvMeta`.
const HEAD: &[u8] = b"engine-api";

/// Key in `Family::KvMeta` of the lowest block that has a record, once records were deleted.
const OLDEST: &[u8] = b"engine-api-oldest";

/// Records are deleted in multiples of this number, because many deleted ranges would slow reads down.
const DELETION_STEP_BLOCKS: u64 = 256;

/// Key prefix of records.
const RECORD: u8 = b'e';

/// A block that the client has executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub(crate) struct Record {
    /// The hash of the Baton block.
    pub chain: B256,
    /// The hash of the client's block.
    pub engine: B256,
    /// The state root after the block.
    pub root: B256,
}

/// The engine's position: the chain that it executes, and how far it has executed that chain.
#[derive(Clone, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub(crate) struct Head {
    /// The chain id from Baton's genesis.
    pub chain_id: String,
    /// The hash of the client's block 0.
    pub genesis: B256,
    /// The state root of block 0.
    pub root: B256,
    /// The last executed block.
    pub number: u64,
    /// The last final block.
    pub finalized: u64,
}

/// A handle to the records in the node's store.
#[derive(Clone)]
pub(crate) struct Records(Arc<dyn Backend>);

fn key(number: u64) -> Bytes {
    let mut key = vec![RECORD];
    key.extend_from_slice(&number.to_be_bytes());
    key.into()
}

impl Records {
    #[must_use]
    pub(crate) const fn new(store: Arc<dyn Backend>) -> Self {
        Self(store)
    }

    /// Reads the engine's position. Returns `None` before the chain is initialised.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub(crate) fn head(&self) -> Result<Option<Head>, StoreError> {
        let bytes = self.0.get(Family::KvMeta, HEAD)?;
        bytes.map(|bytes| tables::decode("the engine's position", &bytes)).transpose()
    }

    /// Reads the record of a block, if any. Block 0 has no record.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub(crate) fn get(&self, number: u64) -> Result<Option<Record>, StoreError> {
        let bytes = self.0.get(Family::KvState, &key(number))?;
        bytes.map(|bytes| tables::decode("the record of a block", &bytes)).transpose()
    }

    /// Returns the lowest block at which the client can be located.
    pub(super) fn oldest(&self) -> Result<u64, StoreError> {
        self.0.get(Family::KvMeta, OLDEST)?.map_or(Ok(0), |bytes| tables::decode("the oldest record", &bytes))
    }

    /// Deletes records below block `number`. That of the last final block stays, because fork choice updates name it.
    pub(super) fn delete_below(&self, number: u64) -> Result<(), StoreError> {
        let mut batch = Batch { only_in: Some(self.generation()), ..Batch::default() };
        let number = number.min(self.head()?.map_or(0, |head| head.finalized));
        let from = self.oldest()?;
        let to = number - number % DELETION_STEP_BLOCKS;
        if to <= from {
            return Ok(());
        }
        batch.delete_range(Family::KvState, key(from), key(to));
        batch.put(Family::KvMeta, OLDEST, tables::encode(&to));
        self.0.write(batch)
    }

    /// Returns the store generation, a number that changes whenever the store is reopened. Reopening can lose
    /// recent writes, so values that were read in an earlier generation may no longer be in the store.
    #[must_use]
    pub(crate) fn generation(&self) -> u64 {
        self.0.generation()
    }

    /// Atomically writes the position and, if given, the record of its last block.
    ///
    /// # Errors
    ///
    /// Returns an error if the write fails or `generation` is no longer the store's generation.
    pub(crate) fn put(
        &self,
        generation: u64,
        head: &Head,
        record: Option<&Record>,
    ) -> Result<(), StoreError> {
        let mut batch = Batch { only_in: Some(generation), ..Batch::default() };
        if let Some(record) = record {
            batch.put(Family::KvState, key(head.number), tables::encode(record));
        }
        batch.put(Family::KvMeta, HEAD, tables::encode(head));
        self.0.write(batch)
    }
}

#[cfg(test)]
mod tests {
    use baton_storage::memory::Disk;

    use super::*;

    #[test]
    fn records_are_read_as_they_were_written() {
        let disk = Disk::new();
        let records = Records::new(Arc::new(disk.attach()));
        assert_eq!((records.head(), records.get(7)), (Ok(None), Ok(None)));
        let head = Head {
            chain_id: "chain".to_owned(),
            genesis: B256::repeat_byte(1),
            root: B256::repeat_byte(2),
            number: 7,
            finalized: 3,
        };
        let record =
            Record { chain: B256::repeat_byte(3), engine: B256::repeat_byte(4), root: B256::repeat_byte(5) };
        records.put(records.generation(), &head, Some(&record)).unwrap();
        assert_eq!((records.head(), records.get(7)), (Ok(Some(head)), Ok(Some(record))));
    }

    #[test]
    fn pruning_keeps_the_record_of_the_last_final_block() {
        let disk = Disk::new();
        let records = Records::new(Arc::new(disk.attach()));
        let record = Record { chain: B256::ZERO, engine: B256::ZERO, root: B256::ZERO };
        for number in 1..=800 {
            let head = Head {
                chain_id: String::new(),
                genesis: B256::ZERO,
                root: B256::ZERO,
                number,
                finalized: number.min(512),
            };
            records.put(records.generation(), &head, Some(&record)).unwrap();
        }
        for (below, oldest) in [(300, 256), (100, 256), (790, 512)] {
            records.delete_below(below).unwrap();
            assert_eq!(records.oldest(), Ok(oldest));
            assert_eq!((records.get(oldest - 1), records.get(oldest)), (Ok(None), Ok(Some(record))));
        }
    }

    /// The encoding must stay stable, because later versions read existing stores.
    #[test]
    fn the_record_encoding_is_stable() {
        let record =
            Record { chain: B256::ZERO, engine: B256::repeat_byte(0xff), root: B256::repeat_byte(1) };
        let bytes = tables::encode(&record);
        assert_eq!(bytes[..3], [0xf8, 99, 0xa0]);
        assert_eq!((bytes.len(), key(258)[..] == [b'e', 0, 0, 0, 0, 0, 0, 1, 2]), (101, true));
    }
}
