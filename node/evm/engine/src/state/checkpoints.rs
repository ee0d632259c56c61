//! Trie checkpoints, which bound the changes that a proof must revert (ADR 71).
//!
//! A checkpoint is a block whose tries stay readable: the first later block that replaces a node saves the old one.
//! A block's records are part of its batch. They are stored in `Family::KvUndo`, behind the undo records:
//!
//! ```text
//! c BLOCK                the parent of BLOCK is a checkpoint
//! l BLOCK                the keys of the nodes that BLOCK has saved
//! n NODE_KEY ff BLOCK    a node before BLOCK replaced it
//! p                      the range of blocks that have records
//! ```

use std::collections::VecDeque;
use std::ops::Bound;

use alloy_primitives::B256;
use alloy_primitives::map::HashSet;
use alloy_rlp::{RlpDecodable, RlpEncodable};
use baton_storage::backend::Operation;
use baton_storage::{Backend, Batch, Direction, Family, StoreError};
use bytes::Bytes;
use tracing::info;

use super::tables::{self, BlockRecord, Head, UndoRecord, damaged};
use super::{ReadNodes, records};

const MARK: u8 = b'c';
const LIST: u8 = b'l';
const NODE: u8 = b'n';
const COVERAGE: &[u8] = b"p";

/// Maximum number of blocks whose records one block removes. More than one, so that pruning catches up.
const PRUNED_PER_BLOCK: u64 = 2;

/// Settings of trie checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Number of blocks below the final one whose checkpoints are kept. Zero keeps them as long as the states.
    pub keep_blocks: u64,
    /// Maximum number of changes between a block and the next checkpoint. Each account, slot and block is one.
    pub max_changes: usize,
}

impl Config {
    /// Returns an archive node's spacing, with the given `keep_blocks`.
    #[must_use]
    pub const fn keeping(keep_blocks: u64) -> Self {
        Self { keep_blocks, max_changes: 2_048 }
    }

    /// Returns the oldest block that needs a checkpoint.
    fn oldest(&self, head: &Head) -> u64 {
        match self.keep_blocks {
            0 => head.oldest,
            keep => head.oldest.max(head.finalized.saturating_sub(keep)),
        }
    }
}

/// The blocks that have records. A release without checkpoints leaves it behind when it executes or reverts a block,
/// so the records are valid only while `hash` is that of the last executed block.
#[derive(RlpEncodable, RlpDecodable)]
struct Coverage {
    first: u64,
    last: u64,
    /// The Ethereum hash of block `last`.
    hash: B256,
}

impl Coverage {
    fn read(backend: &dyn Backend) -> Result<Option<Self>, StoreError> {
        let bytes = backend.get(Family::KvUndo, COVERAGE)?;
        bytes.map(|bytes| tables::decode("the range of trie checkpoints", &bytes)).transpose()
    }

    fn write(&self, batch: &mut Batch) {
        batch.put(Family::KvUndo, COVERAGE, tables::encode(self));
    }
}

fn block_key(kind: u8, number: u64) -> Bytes {
    [&[kind][..], &number.to_be_bytes()].concat().into()
}

/// Returns the key under which block `number` saves a node. The separator is no nibble, so the versions of one node
/// are adjacent.
pub(crate) fn saved_key(node_key: &[u8], number: u64) -> Bytes {
    [&[NODE][..], node_key, &[0xff], &number.to_be_bytes()].concat().into()
}

/// Returns the first checkpoint in `number..head`, where `head` is an executed block.
pub(super) fn next(backend: &dyn Backend, number: u64, head: u64) -> Result<Option<u64>, StoreError> {
    if number >= head {
        return Ok(None);
    }
    let Some(coverage) = Coverage::read(backend)?.filter(|coverage| coverage.last >= head) else {
        return Ok(None);
    };
    if records::block_record(backend, coverage.last)?.is_none_or(|block| block.hash != coverage.hash) {
        return Ok(None);
    }
    let [from, to] = [number + 1, head].map(|child| block_key(MARK, child));
    let range = (Bound::Included(&from[..]), Bound::Included(&to[..]));
    let Some((key, _)) = backend.scan(Family::KvUndo, range, Direction::Forward, 1)?.pop() else {
        return Ok(None);
    };
    let child = <[u8; 8]>::try_from(&key[1..]).map_err(|error| damaged("a trie checkpoint", &error))?;
    Ok(Some(u64::from_be_bytes(child) - 1))
}

/// The blocks since the newest checkpoint.
#[derive(Debug, Default)]
struct Interval {
    /// The checkpoint's child.
    first: u64,
    /// The blocks that a proof may revert, each with its number of changes. `first` is never one of them.
    revertible: VecDeque<(u64, usize)>,
    /// The sum of their changes.
    changes: usize,
    /// The keys of the nodes that they have written or removed.
    touched: HashSet<Box<[u8]>>,
}

/// Writes checkpoints. It must be recreated after an error or if a batch is not written, and then begins with a
/// checkpoint.
#[derive(Debug, Default)]
pub(crate) struct Writer {
    interval: Option<Interval>,
    /// Whether the store is known to have no checkpoints.
    is_empty: bool,
}

impl Writer {
    /// Adds a block's records to the batch that holds its state changes, and prunes old records. Without `config`,
    /// removes all checkpoints.
    pub(crate) fn add_block(
        &mut self,
        backend: &dyn Backend,
        batch: &mut Batch,
        config: Option<Config>,
        block: &BlockRecord,
        head: &Head,
        read: ReadNodes,
    ) -> Result<(), StoreError> {
        if config.is_none() && self.is_empty {
            return Ok(());
        }
        let (number, mut coverage) = (block.header.number, Coverage::read(backend)?);
        if coverage
            .take_if(|coverage| config.is_none() || coverage.hash != block.header.parent_hash)
            .is_some()
        {
            info!(
                block = number,
                "removing trie checkpoints: they are disabled, or the state changed without them"
            );
            batch.delete_range(Family::KvUndo, vec![MARK], [COVERAGE, &[0]].concat());
            self.interval = None;
        }
        self.is_empty = config.is_none();
        let Some(config) = config else { return Ok(()) };

        let stored = coverage.map_or(number, |coverage| coverage.first);
        let first = (config.oldest(head) + 1).clamp(stored, stored + PRUNED_PER_BLOCK);
        (stored..first).try_for_each(|old| forget(backend, batch, old))?;

        let (changes, oldest) = (changes(batch)?, config.oldest(head));
        self.interval.take_if(|open| open.extend(number, changes, oldest) > config.max_changes);
        let interval = self.interval.get_or_insert_with(|| {
            batch.put(Family::KvUndo, block_key(MARK, number), Bytes::new());
            Interval { first: number, ..Interval::default() }
        });
        // On a quiet chain, the newest checkpoint is pruned before another one is needed.
        if interval.first >= first {
            interval.save_nodes(backend, batch, number, read)?;
        }
        Coverage { first, last: number, hash: block.hash }.write(batch);
        Ok(())
    }

    /// Removes the records of the last executed block, which `batch` reverts.
    pub(crate) fn revert_block(
        &mut self,
        backend: &dyn Backend,
        batch: &mut Batch,
        block: &BlockRecord,
    ) -> Result<(), StoreError> {
        self.interval = None;
        if let Some(Coverage { first, last, hash }) = Coverage::read(backend)?
            && hash == block.hash
        {
            forget(backend, batch, last)?;
            Coverage { first: first.min(last), last: last - 1, hash: block.header.parent_hash }.write(batch);
        }
        Ok(())
    }
}

impl Interval {
    /// Adds a block, and returns the most changes that a proof of block `oldest` or a later one reverts up to it.
    fn extend(&mut self, number: u64, changes: usize, oldest: u64) -> usize {
        self.revertible.push_back((number, changes));
        self.changes += changes;
        let expired = self.revertible.partition_point(|(number, _)| *number <= oldest);
        self.changes -= self.revertible.drain(..expired).map(|(_, changes)| changes).sum::<usize>();
        self.changes
    }

    /// Saves the stored nodes that `batch` is the first to replace.
    fn save_nodes(
        &mut self,
        backend: &dyn Backend,
        batch: &mut Batch,
        number: u64,
        read: ReadNodes,
    ) -> Result<(), StoreError> {
        let written = batch.operations.iter().filter_map(|operation| match operation {
            Operation::Put(Family::KvTree, key, _) | Operation::Delete(Family::KvTree, key) => Some(key),
            _ => None,
        });
        let is_first =
            |key: &&Bytes| !self.touched.contains(&key[..]) && self.touched.insert(Box::from(&key[..]));
        let keys: Vec<Bytes> = written.filter(is_first).cloned().collect();
        let mut saved: Vec<Bytes> = vec![];
        for (node, key) in read.into_stored(backend, &keys)?.into_iter().zip(keys) {
            if let Some(node) = node {
                batch.put(Family::KvUndo, saved_key(&key, number), node);
                saved.push(key);
            }
        }
        if !saved.is_empty() {
            batch.put(Family::KvUndo, block_key(LIST, number), tables::encode(&saved));
        }
        Ok(())
    }
}

/// Removes records of states that are gone, as many as the execution of `blocks` blocks would. New blocks alone would
/// take as long to remove a backlog as the chain took to build it.
pub(crate) fn prune(
    backend: &dyn Backend,
    batch: &mut Batch,
    head: &Head,
    blocks: u64,
) -> Result<(), StoreError> {
    let Some(coverage) = Coverage::read(backend)? else { return Ok(()) };
    let stored = coverage.first;
    let first = (head.oldest + 1).min(coverage.last).clamp(stored, stored + PRUNED_PER_BLOCK * blocks);
    (stored..first).try_for_each(|old| forget(backend, batch, old))?;
    Coverage { first, ..coverage }.write(batch);
    Ok(())
}

/// Counts the changes in a block's batch. The block itself is one, because a proof reads its undo record.
fn changes(batch: &Batch) -> Result<usize, StoreError> {
    let undo = batch.operations.iter().find_map(|operation| match operation {
        Operation::Put(Family::KvUndo, _, undo) => Some(undo),
        _ => None,
    });
    let undo: UndoRecord = tables::decode("an undo record", undo.expect("every block has an undo record"))?;
    Ok(1 + undo.accounts.len() + undo.slots.len())
}

/// Removes the records of the oldest or the newest block that has any.
fn forget(backend: &dyn Backend, batch: &mut Batch, number: u64) -> Result<(), StoreError> {
    if let Some(list) = backend.get(Family::KvUndo, &block_key(LIST, number))? {
        for key in tables::decode::<Vec<Bytes>>("a list of saved trie nodes", &list)? {
            batch.delete(Family::KvUndo, saved_key(&key, number));
        }
        batch.delete(Family::KvUndo, block_key(LIST, number));
    }
    batch.delete(Family::KvUndo, block_key(MARK, number));
    Ok(())
}
