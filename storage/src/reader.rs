//! Read access to the chain. Readers never wait for the storage thread.

use std::ops::RangeInclusive;
use std::sync::Arc;

use baton_messages::chain::{Block, Header, SignedHeader, Signer};
use baton_messages::command::{Command, DaProgress, ForcedPosition, Lane, TYPED_VERSION};
use baton_messages::control::KeyTable;
use baton_messages::da_move::PerLane;
use baton_messages::facts::Facts;
use baton_messages::genesis::Genesis;
use baton_messages::legacy::writing;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::pause::Pause;
use baton_messages::settings::SettingsRecord;
use baton_messages::sync::RwLockReadGuard;
use baton_messages::types::{DaHeight, Hash, Height, LogIndex, Member, MemberId, Term, Tip};
use bytes::Bytes;

use crate::backend::{Family, StoreError};
use crate::base::Base;
use crate::chain::{self, Chain};
use crate::da_notes::LaneNotes;
use crate::follow::{Evidence, FollowRecord, LeftOut};
use crate::head::{Head, HeadError};
use crate::jobs::Completion;
use crate::raft_types::{LogId, StoredMembership};
use crate::records::{OthersSign, SignatureRecord, decode, meta, number_key};
use crate::replicated::Replicated;
use crate::store::Inner;
use crate::{QueueStore, Stats};

/// A read-only handle to this node's applied chain. Cheap to clone.
///
/// Applied data is not necessarily durable on this node. After a crash, it is applied again from the log
/// (P4).
#[derive(Clone)]
pub struct Reader {
    pub(crate) inner: Arc<Inner>,
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader").field("tip", &self.tip()).finish_non_exhaustive()
    }
}

impl Reader {
    pub(crate) fn new(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    /// Returns the statistics of the storage jobs.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.inner.jobs.counters().view()
    }

    /// Returns [`QueueStore::needed`].
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn queue_needs(&self) -> Result<Option<Height>, StoreError> {
        QueueStore::new(self.inner.clone()).needed()
    }

    pub(crate) fn chain(&self) -> RwLockReadGuard<'_, Chain> {
        self.inner.chain.read()
    }

    /// Calls `look` with the state snapshot bases (see `Base`) and the tip's height, both read under one
    /// lock.
    pub(crate) fn with_bases<T>(&self, look: impl FnOnce(&[Base], Height) -> T) -> T {
        let chain = self.chain();
        look(&chain.bases, chain.tip().height)
    }

    /// Returns the last applied block.
    #[must_use]
    pub fn tip(&self) -> Tip {
        self.chain().tip()
    }

    /// Returns the last applied log entry, or `None` if no entry has been applied.
    #[must_use]
    pub fn applied(&self) -> Option<(LogIndex, Term)> {
        self.chain().applied.log.map(|log| (LogIndex(log.index), Term(log.term)))
    }

    /// Returns the part of the applied state that must be identical on all members.
    #[must_use]
    pub fn replicated(&self) -> Replicated {
        Replicated::of(&self.chain())
    }

    /// Returns the term of the last applied change of the shared queue; zero if there was none.
    #[must_use]
    pub fn shared_queue_term(&self) -> Term {
        self.chain().shared_queue.position().term
    }

    /// Returns `true` if the shared queue has transactions, or has changed in the term of the last applied entry.
    #[must_use]
    pub fn is_queue_shared(&self) -> bool {
        let chain = self.chain();
        let term = chain.shared_queue.position().term.0;
        !chain.shared_queue.is_empty() || (term > 0 && chain.applied.log.is_some_and(|log| log.term == term))
    }

    /// Returns `true` if the applied membership has a voter or learner other than this node.
    #[must_use]
    pub fn has_other_members(&self) -> bool {
        let own = self.inner.identity.storage;
        self.chain().membership.nodes().any(|(_, member)| member.storage != own)
    }

    /// Returns whether another voter has an engine.
    #[must_use]
    pub fn has_other_engines(&self) -> bool {
        let own = self.inner.identity.storage;
        let chain = self.chain();
        let membership = chain.membership.membership();
        let mut voters = membership.voter_ids().filter_map(|voter| membership.get_node(&voter));
        voters.any(|member| member.storage != own && !member.witness && !member.is_record())
    }

    /// Returns the applied membership.
    #[must_use]
    pub fn membership(&self) -> StoredMembership {
        self.chain().membership.clone()
    }

    /// Returns `true` if any membership that this node has applied lists this node.
    ///
    /// The result stays `true` after the node is removed. It is `false` if a leader began to add the node but
    /// the addition was never committed.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn has_belonged(&self) -> Result<bool, StoreError> {
        if self.inner.is_member_of(&self.membership()) {
            return Ok(true);
        }
        let noted = self.inner.backend.get(Family::Meta, meta::BELONGED);
        Ok(self.inner.report_err(noted)?.is_some())
    }

    /// Looks up a member in the applied membership.
    #[must_use]
    pub fn member(&self, id: MemberId) -> Option<Member> {
        self.chain().membership.membership().get_node(&id).cloned()
    }

    /// Returns the last log entry, which may not be applied or durable yet, or `None` for a new log.
    /// Elections compare this position.
    #[must_use]
    pub fn last_log(&self) -> Option<(Term, LogIndex)> {
        self.inner.log.lock().last.map(|log| (Term(log.leader_id.term), LogIndex(log.index)))
    }

    /// Returns the last log entry that would survive a power loss, or `None` if there is none.
    #[must_use]
    pub fn durable_log(&self) -> Option<(Term, LogIndex)> {
        self.inner.log.durable().map(|log| (Term(log.leader_id.term), LogIndex(log.index)))
    }

    /// Returns `true` if this member is the sole voter in the applied membership.
    #[must_use]
    pub fn is_sole_voter(&self) -> bool {
        let chain = self.chain();
        chain.membership.membership().voter_ids().next().is_some()
            && !self.inner.has_other_voters(&chain.membership)
    }

    /// Returns `true` if the applied membership consists of this member alone, without learners.
    #[must_use]
    pub fn is_only_member(&self) -> bool {
        let chain = self.chain();
        chain.membership.membership().nodes().count() == 1 && self.inner.is_member_of(&chain.membership)
    }

    /// Returns a height above which only this member can have signed blocks. This member has been the sole
    /// voter and the leader since that height.
    ///
    /// Returns `None` while other members may still sign.
    #[must_use]
    pub fn signs_alone_above(&self) -> Option<Height> {
        let OthersSign { up_to, on } = self.chain().others_sign;
        (!on && self.is_sole_voter()).then_some(up_to)
    }

    /// Checks whether a Raft snapshot is consistent with the genesis and the local tip.
    ///
    /// The check is skipped if this node has already applied all entries that the snapshot covers, because
    /// such a snapshot will not be installed.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshot is inconsistent or conflicts with the committed chain.
    pub fn check_head(&self, head: &Head) -> Result<(), HeadError> {
        let (tip, applied) = {
            let chain = self.chain();
            (chain.tip(), chain.applied.log.map(LogId::from))
        };
        if head.log_id() <= applied {
            return Ok(());
        }
        head.check(&self.inner.genesis, &tip)
    }

    /// Returns the active command version.
    #[must_use]
    pub fn command_version(&self) -> u8 {
        self.chain().command_version
    }

    /// Returns whether the log has left the formats of the previous release (ADR 113).
    #[must_use]
    pub fn is_finalized(&self) -> bool {
        self.command_version() >= TYPED_VERSION
    }

    /// Returns `command` in the form that the log takes now. That form stays valid if an activation precedes it.
    #[must_use]
    pub fn in_active_version(&self, command: Command) -> Command {
        if self.is_finalized() || planted(Mutation::TypedTooEarly) {
            command
        } else {
            writing::downgraded(command, &self.idempotency_keys())
        }
    }

    /// Returns the entry that restores a fact which idempotency keys have displaced, if there is one.
    #[must_use]
    pub fn displaced_fact(&self) -> Option<Command> {
        let chain = self.chain();
        chain.displaced.entry(PerLane::from_fn(|lane| chain.da_notes.lane(lane).lost.clone()))
    }

    /// Returns the cluster's facts, in whichever form the log has them.
    #[must_use]
    pub fn facts(&self) -> Arc<Facts> {
        self.chain().facts.clone()
    }

    /// Returns the pause of production in the cluster, or `None` if it is not paused.
    #[must_use]
    pub fn pause(&self) -> Option<Pause> {
        self.chain().facts.pause.as_ref().map(Pause::from)
    }

    /// Returns the record of the cluster's settings, or `None` if the applied log has none.
    #[must_use]
    pub fn settings(&self) -> Option<Arc<SettingsRecord>> {
        self.chain().settings.clone()
    }

    /// Returns the idempotency keys of operators' commands.
    #[must_use]
    pub fn idempotency_keys(&self) -> Arc<KeyTable> {
        self.chain().keys.clone()
    }

    /// Returns the progress of DA submission and inclusion.
    #[must_use]
    pub fn da_progress(&self) -> DaProgress {
        self.chain().applied.da
    }

    /// Returns the position in DA up to which the chain contains the forced transactions, as of the tip.
    #[must_use]
    pub fn forced(&self) -> ForcedPosition {
        self.chain().applied.forced
    }

    /// Returns the sync progress of a full or light node, or `None` on a cluster member.
    #[must_use]
    pub fn follow(&self) -> Option<FollowRecord> {
        self.chain().follow.clone()
    }

    /// Returns `true` if this is a light node's store, which holds no block bodies.
    #[must_use]
    pub fn is_headers_only(&self) -> bool {
        self.chain().follow.as_ref().is_some_and(|follow| follow.headers_only)
    }

    /// Returns the recorded pairs of conflicting signed headers.
    #[must_use]
    pub fn evidence(&self) -> Vec<Evidence> {
        self.chain().evidence.clone()
    }

    /// Returns the record of forced transactions that the proposer omitted, if any were detected.
    #[must_use]
    pub fn left_out(&self) -> Option<LeftOut> {
        self.chain().left_out.clone()
    }

    /// Returns the record of omitted forced transactions (see `left_out`) while the omission prevents blocks
    /// from becoming final.
    ///
    /// The record names a block. The omission stops mattering once the height included on DA reaches that
    /// block. An operator can move the node past that block by temporarily disabling the forced-inclusion
    /// check.
    #[must_use]
    pub fn held_by(&self) -> Option<LeftOut> {
        self.left_out().filter(|left_out| left_out.height > self.da_progress().included)
    }

    /// Returns the height of the chain's first block.
    #[must_use]
    pub fn initial_height(&self) -> Height {
        self.inner.genesis.initial_height
    }

    /// Returns the chain's genesis.
    #[must_use]
    pub fn genesis(&self) -> &Genesis {
        &self.inner.genesis
    }

    /// Returns the chain ID.
    #[must_use]
    pub fn chain_id(&self) -> &str {
        &self.inner.genesis.chain_id
    }

    /// Returns the lowest height such that the store has every body from that height up to the tip. The
    /// result is above the tip if the tip's own body is missing.
    #[must_use]
    pub fn first_height_with_body(&self) -> Height {
        self.complete_from().max(self.pruned().next())
    }

    /// Like `first_height_with_body`, but treats pruned bodies as stored, because they are never backfilled.
    #[must_use]
    pub fn complete_from(&self) -> Height {
        self.chain().missing.last().map_or(self.initial_height(), |(_, last)| last.next())
    }

    /// Returns the height up to which bodies are removed, or zero if none are. Only `Filler::restore` lowers it.
    #[must_use]
    pub fn pruned(&self) -> Height {
        self.chain().pruned
    }

    /// Returns `true` if the store has ever pruned blocks or resumed from a base, even if it has restored all
    /// blocks since.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn has_lacked_blocks(&self) -> Result<bool, StoreError> {
        let noted = || self.inner.report_err(self.inner.backend.get(Family::Meta, meta::PRUNED_BODIES));
        Ok(self.pruned() > Height(0) || noted()?.is_some())
    }

    /// Returns the height and hash of the highest missing block, which `Writer::backfill` expects next.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn missing(&self) -> Result<Option<(Height, Hash)>, StoreError> {
        let Some((_, height)) = self.chain().missing.last().copied() else { return Ok(None) };
        self.inner
            .report_err(chain::wanted_hash(&*self.inner.backend, height))
            .map(|hash| Some((height, hash)))
    }

    /// Returns the inclusive ranges of committed heights whose bodies are missing, in ascending order.
    #[must_use]
    pub fn gaps(&self) -> Vec<(Height, Height)> {
        self.chain().missing.clone()
    }

    /// Returns the number of missing bodies.
    #[must_use]
    pub fn bodies_missing(&self) -> u64 {
        self.chain().missing.iter().map(|(first, last)| last.0.saturating_sub(first.0) + 1).sum()
    }

    /// Returns the committed header at a height.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        if let Some(block) = self.chain().recent.get(height) {
            return Ok(Some(block.header().clone()));
        }
        let found = self.inner.report_err(chain::header(&*self.inner.backend, height))?;
        Ok(found.map(|record| record.header))
    }

    /// Returns the hash of the committed header at a height.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn hash(&self, height: Height) -> Result<Option<Hash>, StoreError> {
        if let Some(block) = self.chain().recent.get(height) {
            return Ok(Some(block.hash()));
        }
        let found = self.inner.report_err(chain::header(&*self.inner.backend, height))?;
        Ok(found.map(|record| record.hash))
    }

    /// Returns the committed block at a height, or `None` if the height is above the tip or the body is not
    /// stored.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        if let Some(block) = self.chain().recent.get(height) {
            return Ok(Some(block.clone()));
        }
        self.inner.report_err(chain::block(&*self.inner.backend, height))
    }

    /// Returns the highest height in `heights` whose block has transactions.
    ///
    /// This scans headers downwards and can be slow. Use [`completion`](Self::completion) to decide whether
    /// to call it on a separate thread.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn last_with_txs(&self, heights: RangeInclusive<Height>) -> Result<Option<Height>, StoreError> {
        self.inner.report_err(chain::last_with_txs(&*self.inner.backend, heights))
    }

    /// Returns whether blocking work on this store should run on a dedicated thread or inline.
    #[must_use]
    pub fn completion(&self) -> Completion {
        self.inner.jobs.completion()
    }

    /// Returns the signature of the committed header at a height, if this node has it.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn signature(&self, height: Height) -> Result<Option<Bytes>, StoreError> {
        let found =
            self.inner.report_err(self.inner.backend.get(Family::Signatures, &number_key(height.0)))?;
        let Some(bytes) = found else { return Ok(None) };
        let record: SignatureRecord = self.inner.report_err(decode("signature", &bytes))?;
        // A signature can be stored before any header exists at its height. Check that it belongs to the
        // header that was committed there.
        let fits = self.hash(height)?.is_some_and(|hash| hash == record.hash);
        Ok(fits.then_some(record.signature))
    }

    /// Returns the signed header at a height, if this node has its signature.
    ///
    /// The public key is that of `signer` if it proposed the header, and otherwise the one in the table of keys. If
    /// neither has it, the key is empty, and the header must not be published.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn signed_header(&self, height: Height, signer: &Signer) -> Result<Option<SignedHeader>, StoreError> {
        let Some(signature) = self.signature(height)? else { return Ok(None) };
        let Some(header) = self.header(height)? else { return Ok(None) };
        let address = &header.proposer_address;
        let signer = if signer.address == *address && !signer.pub_key.is_empty() {
            Some(signer.clone())
        } else {
            self.signer_of(address)
        };
        let signer = signer.unwrap_or_else(|| Signer { address: address.clone(), pub_key: Bytes::new() });
        Ok(Some(SignedHeader { header, signature, signer }))
    }

    /// Returns the height of the committed block with this header hash.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn height_of(&self, hash: &Hash) -> Result<Option<Height>, StoreError> {
        let found = self.inner.report_err(chain::place(&*self.inner.backend, *hash))?;
        Ok(found.map(|place| place.height))
    }

    /// Returns the recorded DA height of a block's header or data blob. `lane` selects which of the two.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn da_height(&self, lane: Lane, height: Height) -> Result<Option<DaHeight>, StoreError> {
        let record = self.inner.report_err(self.inner.range_with(lane, height))?;
        Ok(record.map(|record| record.da_height))
    }

    /// Returns the first height of the recorded range that contains `height` in `lane`. A range consists of
    /// consecutive blocks that were posted at the same DA height.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn range_begins(&self, lane: Lane, height: Height) -> Result<Option<Height>, StoreError> {
        let record = self.inner.report_err(self.inner.range_with(lane, height))?;
        Ok(record.map(|record| record.from))
    }

    /// Returns a lane's pending DA submission and its ranges to repost, as recorded in the log.
    #[must_use]
    pub fn da_notes(&self, lane: Lane) -> LaneNotes {
        self.chain().da_notes.lane(lane).clone()
    }

    /// Returns the DA heights of a block's header and data, if both are recorded.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn da_heights(&self, height: Height) -> Result<Option<(DaHeight, DaHeight)>, StoreError> {
        let header = self.da_height(Lane::Header, height)?;
        let data = self.da_height(Lane::Data, height)?;
        Ok(header.zip(data))
    }
}
