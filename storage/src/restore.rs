//! Restores pruned blocks, for a node whose retention limit is below its first block.
//!
//! A full node that starts from a state snapshot counts all lower blocks as pruned. Restoring them lowers that
//! watermark again.

use baton_messages::chain::Block;
use baton_messages::codec::encode;
use baton_messages::command::{Lane, Submitted};
use baton_messages::types::{Term, Tip};

use crate::backend::{Batch, Family, StoreError};
use crate::chain;
use crate::records::{HeaderRecord, body_key, meta, number_key};
use crate::verdict;
use crate::writer::{Backfill, BackfillError, Writer, parent_of, put_range, put_signature};

impl Writer {
    /// Stores pruned blocks, highest first, and lowers `Reader::pruned` below them. The caller must have
    /// verified their signatures.
    ///
    /// Returns `false` and stores nothing if the first block is not at that watermark, or if the store is being
    /// pruned. The call blocks, and its write is not synced.
    pub(crate) fn restore(&self, blocks: &[Backfill]) -> Result<bool, BackfillError> {
        let inner = &*self.inner;
        let (Some(highest), Some(lowest)) = (blocks.first(), blocks.last()) else { return Ok(false) };
        let (top, pruned) = (highest.block.height(), lowest.block.height().previous());
        let mut batch = Batch { only_in: Some(inner.backend.generation()), ..Batch::default() };
        let Some(mut above) = chain::block(&*inner.backend, top.next())? else { return Ok(false) };
        let is_member = inner.chain.read().follow.is_none();
        for restored in blocks {
            let block = &restored.block;
            check_parent(block, &above)?;
            // A member may have to post the same bytes to DA again (P7). A full node cannot check this link,
            // because the link in its own first block is unverified.
            if is_member && !verdict::agrees_with_above(block, &above) {
                return Err(BackfillError::Contradiction(block.height()));
            }
            self.put_restored(&mut batch, restored)?;
            above = block.clone();
        }
        batch.put(Family::Meta, meta::PRUNED_BODIES, number_key(pruned.0));
        // Pruning moves the watermark under the first lock, and a new base under the second.
        let Ok(_maintenance) = inner.maintenance_lock.try_lock() else { return Ok(false) };
        let _chain = inner.chain_lock.lock();
        if inner.chain.read().pruned != top {
            return Ok(false);
        }
        if let Some(trouble) = inner.jobs.trouble() {
            return Err(trouble.into());
        }
        let first_header = self.chain().first_header.min(pruned.next());
        if first_header.0 > 0 {
            batch.put(Family::Meta, meta::FIRST_HEADER, number_key(first_header.0));
        }
        inner.backend.write(batch).inspect_err(|error| inner.jobs.report(error))?;
        let mut chain = self.chain();
        chain.pruned = pruned;
        chain.first_header = first_header;
        Ok(true)
    }

    fn put_restored(&self, batch: &mut Batch, restored: &Backfill) -> Result<(), StoreError> {
        let Backfill { block, signature, da } = restored;
        let (height, hash) = (block.height(), block.hash());
        let header = HeaderRecord { hash, header: block.header().clone() };
        batch.put(Family::Headers, number_key(height.0), encode(&header));
        batch.put(Family::Bodies, body_key(height, hash), encode(block.data()));
        if chain::place(&*self.inner.backend, hash)?.is_none() {
            // The term is read only for blocks in the verdict window, whose positions are stored already.
            let place = Tip { height, hash, time: block.header().time, term: Term(0) };
            batch.put(Family::Index, hash.to_bytes(), encode(&place));
        }
        if let Some(signature) = signature {
            put_signature(batch, height, hash, signature.clone());
        }
        let lanes = da.iter().flat_map(|(header, data)| [(Lane::Header, *header), (Lane::Data, *data)]);
        for (lane, da_height) in lanes {
            if self.inner.range_with(lane, height)?.is_none() {
                put_range(batch, &Submitted { lane, from: height, to: height, da_height });
            }
        }
        Ok(())
    }
}

/// Checks that `block` is the parent of `above`, and has the transactions that its header commits to.
fn check_parent(block: &Block, above: &Block) -> Result<(), BackfillError> {
    let (height, found) = (block.height(), block.hash());
    let (wanted_height, wanted) = (above.height().previous(), parent_of(above).unwrap_or_default());
    if (height, found) != (wanted_height, wanted) {
        return Err(BackfillError::NotLinked { height, found, wanted_height, wanted });
    }
    if verdict::agrees_with_itself(block) { Ok(()) } else { Err(BackfillError::Contradiction(height)) }
}
