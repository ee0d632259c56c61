//! Fetches the blocks below a restored sequencer's snapshot: its replay window, and those of the last forced epochs.
//!
//! Without those blocks, the sequencer could include a transaction a second time (P3).

use std::sync::Arc;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::chain::Block;
use baton_messages::types::Height;
use baton_storage::{Backfill, Filler, Reader};
use tracing::debug;

use super::super::Syncer;
use super::Proofs;
use super::proofs::SentBlock;
use crate::support::blocking::blocking;
use crate::support::{planner, rules};

/// Maximum number of blocks in one write.
const BATCH_BLOCKS: u64 = 32;

impl Syncer {
    /// Fetches the next batch, if the window lacks blocks. A failed batch is repeated by the next periodic update.
    pub(super) fn begin_filling_window(&mut self, ctx: &mut Context<Self>) {
        let wanted = self.wanted_block();
        let (Some(restore), Some(proofs), Some(follow)) = (&self.restore, &self.proofs, &mut self.follow)
        else {
            return;
        };
        let reader = &self.reader;
        let end = follow.highest.max(reader.tip().height);
        let first = planner::first_of_last(restore.replay_window, end, reader.initial_height());
        let first = wanted.map_or(first, |wanted| wanted.min(first));
        let top = reader.pruned();
        let is_busy = follow.is_filling_window || self.closing.is_some() || self.snapshot.is_importing();
        if top < first || is_busy || reader.expected_base().is_some() {
            return;
        }
        follow.is_filling_window = true;
        let from = planner::first_of_last(BATCH_BLOCKS, top, first);
        let filled = fill(proofs.clone(), reader.clone(), follow.store.filler(), from, top);
        ctx.spawn(filled.into_actor(self).map(move |filled, this, ctx| {
            if let Some(follow) = &mut this.follow {
                follow.is_filling_window = false;
            }
            match filled {
                Some(()) => this.begin_filling_window(ctx),
                None => debug!(height = top.0, "no source has sent the blocks of the replay window"),
            }
        }));
    }
}

/// Stores the blocks from `from` to `top`. The store checks them against the parent hash of the block above.
///
/// A peer that sends a false block is demoted, or the fastest liar would answer every attempt.
async fn fill(proofs: Proofs, reader: Reader, filler: Filler, from: Height, top: Height) -> Option<()> {
    let fetched = proofs.signed_blocks(from, top).await?;
    let completion = reader.completion();
    let store = move || {
        let mut above = reader.block(top.next()).ok()??;
        let mut blocks = vec![];
        for SentBlock { signed, header_peer, data, data_peer } in fetched.iter().rev() {
            let is_parent = above.header().last_header_hash == signed.header.hash().0[..];
            if !is_parent || signed.verify_signer().is_err() {
                proofs.demote_peer(header_peer.clone());
                return None;
            }
            let block = Block::shared(signed.header.clone(), data.clone());
            // A false link, even in an empty block, would make the true blocks below it look false.
            if !rules::is_linked(&block, &above) {
                proofs.demote_peer(data_peer.clone());
                return None;
            }
            above = Arc::clone(&block);
            blocks.push(Backfill { block, signature: Some(signed.signature.clone()), da: None });
        }
        if !filler.restore(&blocks).ok()? {
            return None;
        }
        let unknown = fetched.iter().map(|sent| &sent.signed.signer);
        unknown
            .filter(|signer| reader.signer_of(&signer.address).is_none())
            .try_for_each(|signer| filler.note_signer(signer))
            .ok()
    };
    blocking(completion, store).await
}
