//! The node's records of the blocks that a gRPC engine has executed.
//!
//! The records are in the node's store. A record is written to the write-ahead log later than the block that
//! it describes. A crash may therefore keep the most recent blocks but lose their records.

use std::sync::Arc;

use baton_messages::types::{Hash, Height, StateRoot};
use baton_messages::wire::executor::ExecuteTxsRequest;
use baton_storage::{Backend, Batch, Family, StoreError};
use bytes::Bytes;
use prost::Message;

/// Store key of the engine's position: its last executed height and state root.
const HEAD: &[u8] = b"grpc";
/// Key prefix of the record of an executed block.
const EXECUTED: u8 = b'g';
/// Key prefix of a recorded request.
const SENT: u8 = b's';

/// Records are deleted in multiples of this number, because many deleted ranges would slow reads down.
const DELETION_STEP_BLOCKS: u64 = 256;

/// The last recorded position of the engine.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Head {
    #[prost(string, tag = "1")]
    pub chain_id: String,
    /// The state root before the first block.
    #[prost(bytes = "bytes", tag = "2")]
    pub first_root: Bytes,
    /// The last executed height. It is below the initial height until the first block is executed.
    #[prost(uint64, tag = "3")]
    pub height: u64,
    /// The state root after `height`.
    #[prost(bytes = "bytes", tag = "4")]
    pub root: Bytes,
    /// The last final height.
    #[prost(uint64, tag = "5")]
    pub finalized: u64,
    /// Whether the engine must be restarted with an empty state, because its state was found to be wrong.
    #[prost(bool, tag = "6")]
    pub must_be_empty: bool,
}

/// The record of an executed block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Executed {
    /// The block's header hash.
    pub block: Hash,
    /// The hash of the state root after the block. The root is hashed because it may have any length.
    pub root: Hash,
    /// The proposer that the engine has named for the next block. It is stored only if there is one.
    pub next_proposer: Option<Hash>,
}

impl Executed {
    /// Creates the record of a block and its resulting state root.
    #[must_use]
    pub(crate) fn of(block: Hash, root: &StateRoot, next_proposer: Option<Hash>) -> Self {
        Self { block, root: Hash::of(&root.0), next_proposer }
    }

    /// Returns whether `root` is the recorded state root.
    #[must_use]
    pub(crate) fn has_root(&self, root: &StateRoot) -> bool {
        self.root == Hash::of(&root.0)
    }
}

/// A request that was sent to the engine, which may or may not have executed it.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Sent {
    /// The header hash of the block.
    #[prost(bytes = "bytes", tag = "1")]
    pub block: Bytes,
    #[prost(message, optional, tag = "2")]
    pub request: Option<ExecuteTxsRequest>,
}

/// The records in a node's store.
#[derive(Clone)]
pub(crate) struct Records(Arc<dyn Backend>);

fn executed_key(height: Height) -> Bytes {
    [&[EXECUTED][..], &height.0.to_be_bytes()].concat().into()
}

fn sent_key(height: Height) -> Bytes {
    [&[SENT][..], &height.0.to_be_bytes()].concat().into()
}

fn damaged(what: &str) -> StoreError {
    StoreError::Corrupt(format!("{what} is damaged"))
}

impl Records {
    #[must_use]
    pub(crate) const fn new(store: Arc<dyn Backend>) -> Self {
        Self(store)
    }

    /// Returns the store's generation, which changes whenever the store is reopened. Reopening may lose
    /// recent writes, so a value read in an earlier generation may no longer be in the store.
    #[must_use]
    pub(crate) fn generation(&self) -> u64 {
        self.0.generation()
    }

    /// Returns the engine's recorded position, or `None` before the chain is initialised.
    ///
    /// # Errors
    ///
    /// Returns an error if the record is unreadable or damaged.
    pub(crate) fn head(&self) -> Result<Option<Head>, StoreError> {
        let bytes = self.0.get(Family::KvMeta, HEAD)?;
        bytes.map(|bytes| Head::decode(bytes).map_err(|_| damaged("the engine's position"))).transpose()
    }

    /// Returns the record of the block executed at `height`, if there is one.
    ///
    /// # Errors
    ///
    /// Returns an error if the record is unreadable or damaged.
    pub(crate) fn executed(&self, height: Height) -> Result<Option<Executed>, StoreError> {
        let Some(bytes) = self.0.get(Family::KvState, &executed_key(height))? else { return Ok(None) };
        let (block, root, next_proposer) = match bytes.as_chunks() {
            (&[block, root], []) => (block, root, None),
            (&[block, root, proposer], []) => (block, root, Some(Hash(proposer))),
            _ => return Err(damaged("the record of an executed block")),
        };
        Ok(Some(Executed { block: Hash(block), root: Hash(root), next_proposer }))
    }

    /// Returns the request sent for `height`, or `None` if it was never sent or is no longer kept.
    ///
    /// # Errors
    ///
    /// Returns an error if the record is unreadable or damaged.
    pub(crate) fn sent(&self, height: Height) -> Result<Option<Sent>, StoreError> {
        let bytes = self.0.get(Family::KvState, &sent_key(height))?;
        bytes.map(|bytes| Sent::decode(bytes).map_err(|_| damaged("a request to the engine"))).transpose()
    }

    /// Writes the engine's position and, optionally, the record of the last executed block.
    ///
    /// # Errors
    ///
    /// Returns an error if the write fails or the store has been reopened since `generation`. Nothing is
    /// written in either case.
    pub(crate) fn put(
        &self,
        generation: u64,
        head: &Head,
        executed: Option<Executed>,
    ) -> Result<(), StoreError> {
        let mut batch = Batch { only_in: Some(generation), ..Batch::default() };
        if let Some(Executed { block, root, next_proposer }) = executed {
            let bytes: Vec<u8> =
                [block, root].into_iter().chain(next_proposer).flat_map(|hash| hash.0).collect();
            batch.put(Family::KvState, executed_key(Height(head.height)), bytes);
        }
        batch.put(Family::KvMeta, HEAD, head.encode_to_vec());
        self.0.write(batch)
    }

    /// Deletes records of executed blocks below `height`. That of the engine's position stays.
    pub(super) fn delete_below(&self, height: Height) -> Result<(), StoreError> {
        let mut batch = Batch { only_in: Some(self.generation()), ..Batch::default() };
        let height = height.0.min(self.head()?.map_or(0, |head| head.height));
        let to = Height(height - height % DELETION_STEP_BLOCKS);
        if self.executed(to.previous())?.is_none() {
            return Ok(());
        }
        batch.delete_range(Family::KvState, executed_key(Height(0)), executed_key(to));
        self.0.write(batch)
    }

    /// Records a request before it is sent. Only two requests are kept: the last executed request and the one
    /// awaiting a response.
    ///
    /// # Errors
    ///
    /// Returns an error if the write fails or the store has been reopened since `generation`. Nothing is
    /// written in either case.
    pub(crate) fn put_sent(&self, generation: u64, height: Height, sent: &Sent) -> Result<(), StoreError> {
        let mut batch = Batch { only_in: Some(generation), ..Batch::default() };
        batch.put(Family::KvState, sent_key(height), sent.encode_to_vec());
        if let Some(older) = height.0.checked_sub(2) {
            batch.delete(Family::KvState, sent_key(Height(older)));
        }
        self.0.write(batch)
    }
}

/// The position of an engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Position {
    /// The last executed height.
    pub(super) height: Height,
    /// The state root after `height`.
    pub(super) root: StateRoot,
    /// The last final height.
    pub(super) finalized: Height,
}

#[cfg(test)]
mod tests {
    use baton_storage::memory::Disk;

    use super::*;

    #[test]
    fn records_are_read_as_they_were_written() {
        let disk = Disk::new();
        let records = Records::new(Arc::new(disk.attach()));
        let at = Height(7);
        assert_eq!((records.head(), records.executed(at), records.sent(at)), (Ok(None), Ok(None), Ok(None)));
        let head = Head { chain_id: "chain".to_owned(), height: 7, finalized: 3, ..Head::default() };
        let root = StateRoot(Bytes::from_static(b"root"));
        let executed = Executed::of(Hash([1; 32]), &root, None);
        let request = ExecuteTxsRequest { block_height: 7, ..ExecuteTxsRequest::default() };
        let sent = Sent { block: Bytes::from_static(&[1; 32]), request: Some(request) };
        records.put(records.generation(), &head, Some(executed)).unwrap();
        records.put_sent(records.generation(), at, &sent).unwrap();
        assert_eq!((records.head(), records.executed(at)), (Ok(Some(head)), Ok(Some(executed))));
        assert_eq!((records.sent(at), records.sent(Height(8))), (Ok(Some(sent.clone())), Ok(None)));
        records.put_sent(records.generation(), Height(9), &sent).unwrap();
        assert_eq!(records.sent(at), Ok(None), "two are kept");
        assert!(executed.has_root(&root) && !executed.has_root(&StateRoot::default()));
    }

    #[test]
    fn pruning_keeps_the_record_of_the_engines_position() {
        let disk = Disk::new();
        let records = Records::new(Arc::new(disk.attach()));
        let executed = Executed::of(Hash([1; 32]), &StateRoot::default(), None);
        for height in 1..=512 {
            records.put(records.generation(), &Head { height, ..Head::default() }, Some(executed)).unwrap();
        }
        for (below, oldest) in [(100, 1), (300, 256), (900, 512)] {
            records.delete_below(Height(below)).unwrap();
            assert_eq!(records.executed(Height(oldest - 1)), Ok(None));
            assert_eq!(records.executed(Height(oldest)), Ok(Some(executed)));
        }
    }

    /// Later versions must be able to read the stored records.
    #[test]
    fn the_encoding_of_records_is_stable() {
        let head = Head {
            chain_id: "c".to_owned(),
            first_root: Bytes::from_static(b"f"),
            height: 7,
            root: Bytes::from_static(b"r"),
            finalized: 3,
            must_be_empty: true,
        };
        assert_eq!(hex::encode(head.encode_to_vec()), "0a0163120166180722017228033001");
        assert_eq!(executed_key(Height(258))[..], [b'g', 0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(sent_key(Height(258))[..], [b's', 0, 0, 0, 0, 0, 0, 1, 2]);
    }
}
