//! Prunes old blocks: their records, receipts, hash indexes and undo logs.
//!
//! Each transaction leaves a small mark, so that a lookup can tell it from one that was never mined.

use std::sync::Arc;

use baton_messages::engine::EngineError;
use baton_storage::{Batch, Family, StoreError};
use bytes::Bytes;

use super::Evm;
use crate::state;
use crate::state::records::{self, FIRST_BLOCK, FIRST_UNMARKED, HISTORY};
use crate::state::tables::{Head, Key};

/// `BLOCKS_PER_BATCH` is the maximum number of blocks pruned in one write batch. `MAX_BLOCKS_PER_CALL` is the
/// limit for one call. A call must stay short, because the engine serves no other request meanwhile.
const BLOCKS_PER_BATCH: u64 = 256;
const MAX_BLOCKS_PER_CALL: u64 = 4_096;

impl Evm {
    /// Prunes blocks up to the given height, or until the limit per call is reached.
    ///
    /// Blocks that are not final are kept. So are the recent blocks whose hashes the `BLOCKHASH` opcode can
    /// read.
    pub(crate) fn prune_blocks(&mut self, up_to: u64) -> Result<(), EngineError> {
        let head = self.at()?.head.clone();
        let up_to = up_to.min(head.finalized).min(head.number.saturating_sub(HISTORY));
        let begin = records::first_block(self.backend.as_ref())?;
        let up_to = up_to.min(begin.saturating_add(MAX_BLOCKS_PER_CALL));
        let mut first = begin;
        while first <= up_to {
            let last = up_to.min(first + BLOCKS_PER_BATCH - 1);
            self.prune_range(first, last)?;
            first = last + 1;
        }
        Ok(())
    }

    fn prune_range(&mut self, first: u64, last: u64) -> Result<(), EngineError> {
        let backend = Arc::clone(&self.backend);
        let mut head = self.at()?.head.clone();
        let mut batch = Batch::default();
        let mut add = |head: &mut Head| -> Result<(), StoreError> {
            // Block `last + 1` is the first block that is kept. A rollback needs the record of its target
            // block, so no rollback can go below `last + 1`. The undo log of block `last + 1` serves only to
            // roll back to block `last`. So delete that log along with the earlier ones.
            for number in head.oldest.max(first - 1) + 1..=last + 1 {
                state::forget(&mut batch, number, &state::undo(backend.as_ref(), number)?);
                head.oldest = number;
            }
            for number in first..=last {
                let Some(block) = records::block_record(backend.as_ref(), number)? else { continue };
                let places = block.txs.iter().map(|hash| Key::Place(*hash));
                let own = [Key::Number(block.hash), Key::Block(number), Key::Receipts(number)];
                own.into_iter().chain(places).for_each(|key| batch.delete(Family::KvState, key.bytes()));
                for hash in &block.txs {
                    batch.put(Family::KvState, Key::Pruned(*hash).bytes(), Bytes::new());
                }
            }
            Ok(())
        };
        add(&mut head)?;
        state::checkpoints::prune(backend.as_ref(), &mut batch, &head, last + 1 - first)?;
        // The store returns the space of a deleted range, however few keys it has. Many ranges would slow reads down.
        if last / BLOCKS_PER_BATCH > (first - 1) / BLOCKS_PER_BATCH {
            for key in [Key::Block, Key::Receipts] {
                batch.delete_range(Family::KvState, key(first).bytes(), key(last + 1).bytes());
            }
        }
        let kept = Bytes::copy_from_slice(&(last + 1).to_be_bytes());
        if records::has_all_hashes(backend.as_ref())? {
            batch.put(Family::KvMeta, FIRST_UNMARKED, kept.clone());
        }
        batch.put(Family::KvMeta, FIRST_BLOCK, kept);
        self.commit(batch, head, None)
    }
}
