//! Stores the next block once its header and its data are buffered.
//!
//! The block must extend the tip and carry the state root computed by this node's engine, so it is stored
//! only after the engine has executed its parent. The checks that need no state root run while the engine is
//! busy.

use std::sync::Arc;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::chain::{Block, Data, SignedHeader, Signer};
use baton_messages::command::{BlockEntry, Command, ForcedPosition, HeaderSignature, Lane, Verdict};
use baton_messages::follow::Origin;
use baton_messages::p2p::{Offence, PeerId, ReportPeer};
use baton_messages::types::{Height, StateRoot, Term, Tip};
use baton_messages::wire::validate::{Invalid, NotNext};
use baton_storage::{Base, StoreError};
use bytes::Bytes;
use tracing::{info, trace, warn};

use super::{Follower, Source, UNLINKED};
use crate::execution::driver::Error;
use crate::following::candidates::Ready;
use crate::support::rules;

/// While more blocks wait for execution, included blocks are finalized in batches of this size.
const FINALITY_BATCH: u64 = 64;

/// A block whose data matches its header. It has not been checked against the tip yet.
pub(super) struct Prepared {
    signed: Arc<SignedHeader>,
    data: Arc<Data>,
    pub(super) block: Arc<Block>,
    pub(super) last_data: Bytes,
}

impl Prepared {
    pub(super) fn of(ready: &Ready) -> Result<Self, Invalid> {
        let signed = ready.signed.clone();
        let data = ready.data.clone();
        signed.header.validate_data(&data)?;
        let block = Block::shared(signed.header.clone(), Data::clone(&data));
        let last_data = data.hash().to_bytes();
        Ok(Self { signed, data, block, last_data })
    }

    fn is_of(&self, ready: &Ready) -> bool {
        // Compare the data by value, because an empty block's data is rebuilt on every call.
        Arc::ptr_eq(&self.signed, &ready.signed) && self.data == ready.data
    }
}

/// Returns the entry that stores a block with its signature.
pub(super) fn entry_of(ready: &Ready, block: Arc<Block>) -> BlockEntry {
    let signature = HeaderSignature {
        height: block.height(),
        hash: ready.hash,
        signature: ready.signed.signature.clone(),
    };
    BlockEntry { term: Term(0), block, tail: Some(signature), forced: ForcedPosition::default() }
}

/// The reason why no further block can be stored.
#[derive(Debug)]
pub(super) enum StoreFailure {
    /// The parent of the next header is not the tip.
    Parent {
        second: Arc<SignedHeader>,
        from: Origin,
        tip: Tip,
        reason: String,
    },
    /// The state root in the next header differs from the engine's root.
    Root {
        height: Height,
        own: StateRoot,
        chain: StateRoot,
    },
    Store(StoreError),
}

impl From<StoreError> for StoreFailure {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl Follower {
    /// Returns the hash of the tip's data. The next block's data must reference this hash.
    pub(super) fn last_data_hash(&mut self) -> Result<Bytes, StoreError> {
        let tip = self.tip().height;
        if let Some((height, hash)) = &self.last_data
            && *height == tip
        {
            return Ok(hash.clone());
        }
        let block = self.store.reader().block(tip)?;
        let hash = block.map(|block| block.data().hash().to_bytes()).unwrap_or_default();
        self.last_data = Some((tip, hash.clone()));
        Ok(hash)
    }

    /// Returns the block after the tip if both its header and its data are buffered.
    fn next(&mut self) -> Result<Option<Ready>, StoreError> {
        let next = self.next_height();
        if !self.candidates.settle(next) {
            return Ok(None);
        }
        let last = self.last_data_hash()?;
        let ready = self.candidates.ready(next, &last);
        if self.knows_links() {
            return Ok(ready.or_else(|| self.candidates.ready_relinked(next, &last)));
        }
        if let Some(base_link) = &self.base_link {
            let link = self.candidates.signed_link(next).or_else(|| base_link.at(next));
            return Ok(link.and_then(|link| self.candidates.ready_with_link(next, &link)));
        }
        // After a snapshot, the hash of the previous data is unknown or unconfirmed. So also accept
        // *unlinked* data, which does not reference that hash.
        //
        // For the snapshot's own block (the base), prefer unlinked data even if the block is empty. This node
        // can derive an empty block's data from the header. But the derived data of the base lacks the
        // correct hash of the previous data.
        let unlinked = self.candidates.ready_unlinked(next);
        let is_base = self.store.reader().expected_base().is_some();
        if !is_base {
            return Ok(ready.or(unlinked));
        }
        // An archive has that hash.
        if self.links.has_archive {
            return Ok(unlinked);
        }
        Ok(unlinked.or(ready))
    }

    /// Returns whether the data hash that the next block must reference is known. After a snapshot, the hash
    /// is unconfirmed until data signed by the proposer is found on DA. A restored sequencer confirms it with the base.
    pub(super) fn knows_links(&self) -> bool {
        let reader = self.store.reader();
        reader.expected_base().is_none() && (self.base_link.is_some() || !reader.has_unproven_links())
    }

    /// Stores the next block if it is complete and valid. `root` is the engine's state root after the tip.
    fn store_block(&mut self, root: &StateRoot) -> Result<Option<Tip>, StoreFailure> {
        let Some(ready) = self.next()? else { return Ok(None) };
        let header = &ready.signed.header;
        let height = header.height;
        let tip = self.tip();
        if let Some(base) = self.store.reader().expected_base() {
            return self.store_base(ready, base);
        }
        let reader = self.store.reader();
        let chain = StateRoot(header.app_hash.clone());
        let expected = if reader.wrong_roots().contradicts(header, root) { root } else { &chain };
        match rules::next_by(reader.genesis(), &self.proposer.expected, &tip, expected, header) {
            Ok(()) => {}
            Err(not_next @ NotNext::Parent { .. }) => {
                let second = ready.signed;
                let from = ready.from;
                return Err(StoreFailure::Parent { second, from, tip, reason: not_next.to_string() });
            }
            Err(NotNext::StateRoot { .. }) => {
                return Err(StoreFailure::Root { height: tip.height, own: root.clone(), chain });
            }
            Err(not_next) => {
                warn!(%not_next, height = height.0, from = %ready.from, "discarding a header: it does not extend the chain");
                self.metrics.refuse("invalid");
                self.candidates.reject(height);
                return Ok(None);
            }
        }
        let prepared = self.prepared.take().filter(|prepared| prepared.is_of(&ready));
        let prepared = prepared.or_else(|| self.prepare_or_reject(&ready));
        let Some(Prepared { block, last_data, .. }) = prepared else { return Ok(None) };
        let entry = entry_of(&ready, block);
        self.note_signer(&ready.signed.signer)?;
        self.record_da_heights(&ready);
        self.candidates.passed(height);
        let mut commands = vec![Command::Block(entry)];
        commands.extend(self.inclusions(height));
        let record = self.update_record();
        let verdicts = self.writer.follow(&commands, &record)?;
        match verdicts.first() {
            Some(Verdict::Committed(tip)) => {
                self.record_stored(&ready, last_data);
                Ok(Some(*tip))
            }
            Some(verdict) => {
                Err(StoreFailure::Store(StoreError::Corrupt(format!("block {height} was {verdict}"))))
            }
            None => Err(StoreFailure::Store(StoreError::Corrupt("no result for a block".to_owned()))),
        }
    }

    /// Counts a block that was just stored, and expects the next one to reference `last_data`.
    pub(super) fn record_stored(&mut self, ready: &Ready, last_data: Bytes) {
        let height = ready.signed.header.height;
        self.drop_unlinked(height.next(), &last_data);
        self.last_data = Some((height, last_data));
        let source = if ready.from.da().is_some() { "da" } else { "p2p" };
        self.metrics.blocks.get_or_create(&Source { source }).inc();
        // Use trace level, because the engine already logs every block.
        trace!(height = height.0, hash = %ready.hash, txs = ready.data.txs.len(), from = %ready.from, "followed");
    }

    /// Stores the base block, which is the last block covered by an imported snapshot. The chain continues
    /// from there.
    fn store_base(&mut self, ready: Ready, base: Base) -> Result<Option<Tip>, StoreFailure> {
        let height = base.height;
        if ready.hash != base.hash {
            warn!(height = height.0, hash = %ready.hash, from = %ready.from, "discarding a block: it is not the block of the snapshot");
            self.metrics.refuse("foreign");
            self.candidates.reject(height);
            return Ok(None);
        }
        let Some(Prepared { block, last_data, .. }) = self.prepare_or_reject(&ready) else { return Ok(None) };
        self.note_signer(&ready.signed.signer)?;
        self.record_da_heights(&ready);
        self.candidates.passed(height);
        self.skip_conflicts(block.header());
        let record = self.update_record();
        let tip = self.writer.follow_base(&block, ready.signed.signature.clone(), &record)?;
        self.last_data = Some((height, last_data));
        self.catch_up.skip_to(height);
        info!(height = height.0, "the chain continues from the snapshot: older blocks count as pruned");
        Ok(Some(tip))
    }

    /// Records the public key of a block that is being stored.
    pub(super) fn note_signer(&mut self, signer: &Signer) -> Result<(), StoreError> {
        if self.record.signer.pub_key.is_empty() {
            self.record.signer = signer.clone();
        }
        if self.record.signer == *signer { Ok(()) } else { self.writer.note_signer(signer) }
    }

    /// Records the DA heights of the header and data of a block that is being stored.
    pub(super) fn record_da_heights(&mut self, ready: &Ready) {
        let height = ready.signed.header.height;
        let empty = ready.data.txs.is_empty();
        for (lane, at) in [(Lane::Header, ready.header_da), (Lane::Data, ready.data_da)] {
            if let Some(at) = at
                && (lane == Lane::Header || !empty)
            {
                self.inclusion.saw(lane, height, at, empty);
            }
        }
    }

    /// Prepares a block, or discards its data if that does not match the header.
    fn prepare_or_reject(&mut self, ready: &Ready) -> Option<Prepared> {
        let wrong = match Prepared::of(ready) {
            Ok(prepared) => return Some(prepared),
            Err(wrong) => wrong,
        };
        let height = ready.signed.header.height;
        warn!(%wrong, height = height.0, from = %ready.data_from, "discarding data: it does not match its header");
        self.metrics.refuse("foreign");
        if ready.data.txs.is_empty() {
            // Empty data is derived from the header, so the header is the invalid piece.
            self.candidates.reject(height);
        } else {
            self.candidates.reject_data(height, &ready.data_from);
        }
        None
    }

    /// Checks the next block while the engine executes its parent.
    fn prepare(&mut self) {
        if let Ok(Some(ready)) = self.next() {
            // An invalid block is reported later, by the attempt to store it.
            self.prepared = Prepared::of(&ready).ok();
        }
    }

    /// Drops the data that peers sent for `height` if it does not reference `last_data`, the hash of the new
    /// tip's data. Reports the senders.
    fn drop_unlinked(&mut self, height: Height, last_data: &Bytes) {
        if !self.knows_links() {
            return;
        }
        for origin in self.candidates.drop_unlinked(height, last_data) {
            self.metrics.refuse("foreign");
            if let (Origin::Peer(peer), Some(report)) = (origin, &self.links.report) {
                // This is only a minor offence, because an honest peer may have accepted the data from
                // another node.
                let peer = PeerId(peer);
                let reason = UNLINKED.to_owned();
                report.do_send(ReportPeer { peer, offence: Offence::Useless, reason });
            }
        }
    }

    /// Stores the next block if the engine has executed the tip. Returns `false` after a failure. The caller
    /// must then not start the follower's next step, such as an engine call.
    pub(super) fn store_next_block(&mut self, ctx: &mut Context<Self>) -> bool {
        let Some((at, root)) = self.driver.position.clone() else { return true };
        let included = self.store.reader().da_progress().included.min(at);
        let tip = self.store.reader().tip().height;
        let final_height = self.driver.final_height;
        let finality_is_due = included.0.saturating_sub(final_height.0) >= FINALITY_BATCH;
        loop {
            if at < tip || self.reopening {
                return !self.reopening;
            }
            // The base of a rejected snapshot stays expected until its removal is on disk.
            if self.store.reader().expected_base().is_some_and(|base| base.height != at) {
                return true;
            }
            if let Err(error) = self.confirm_proposer() {
                self.on_store_failure(StoreFailure::Store(error), ctx);
                return false;
            }
            self.record_confirmed_forks(ctx);
            if finality_is_due || self.driver.recheck {
                return true;
            }
            match self.store_block(&root) {
                Ok(Some(tip)) => {
                    self.on_stored(tip, self.horizon().should_notify(tip.height));
                    // A block above the engine's height must be executed before the next block can be stored,
                    // so return. The block of an imported snapshot needs no execution, because the engine's
                    // state already covers it. In that case the loop continues.
                    if tip.height > at {
                        return true;
                    }
                }
                Ok(None) => return true,
                Err(failure) => {
                    self.on_store_failure(failure, ctx);
                    return false;
                }
            }
        }
    }

    /// Handles a failure that blocks the sync until its cause is fixed.
    pub(super) fn on_store_failure(&mut self, failure: StoreFailure, ctx: &mut Context<Self>) {
        match failure {
            StoreFailure::Root { height, own, chain } => {
                self.report_other_root(height, Error::OtherRoot { height, own, chain }, ctx);
            }
            StoreFailure::Parent { second, from, tip, reason } => {
                self.halt_at_fork(&second, &from, tip, reason, ctx);
            }
            StoreFailure::Store(error) => {
                self.driver.report_error(&Error::Store(error));
                self.begin_reopen(ctx);
            }
        }
    }

    /// Checks the next block while the engine is busy.
    pub(super) fn begin_preparing(&mut self, ctx: &mut Context<Self>) {
        // Spawn this work so that it runs after the engine call has been sent.
        let deferred = std::future::ready(()).into_actor(self);
        ctx.spawn(deferred.map(|(), this, _| this.prepare()));
    }
}
