//! The write path of the chain.
//!
//! * `commit` applies committed log entries and returns a verdict (the outcome) for each. The rules are in
//!   the `verdict` module.
//! * `build_head` and `install_head` create and install a `Head`, the Raft snapshot. It contains no block
//!   bodies.
//! * `backfill` stores the bodies that a snapshot skipped, and `prune` removes old bodies.

mod facts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use baton_messages::amendment::{AmendEntry, Amendments};
use baton_messages::chain::Block;
use baton_messages::chain::Header;
use baton_messages::codec::encode;
use baton_messages::command::{
    BlockEntry, Command, FIRST_COMMAND_VERSION, FORCED_VERSION, HeaderSignature, Lane, Refusal, Submitted,
    TYPED_VERSION, Verdict,
};
use baton_messages::control::KeyTable;
use baton_messages::facts::Facts;
use baton_messages::legacy;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::settings::{SettingsEntry, SettingsRecord};
use baton_messages::sync::RwLockWriteGuard;
use baton_messages::types::{DaHeight, Hash, Height, LogIndex, Term, Tip};
use bytes::Bytes;
use fail::fail_point;
use openraft::EntryPayload;

use crate::backend::{Batch, Family, StoreError};
use crate::chain::{self, Chain};
use crate::da_notes::DaNotes;
use crate::follow::{self, FollowRecord};
use crate::head::{Head, HeadError};
use crate::jobs::Kind;
use crate::raft_types::{Entry, StoredMembership};
use crate::records::{
    Applied, HeaderRecord, LogIdRecord, MembershipRecord, OthersSign, RangeRecord, SignatureRecord, body_key,
    meta, number_key, range_key,
};
use crate::shared_queue::{Contents, SharedDraft, SharedQueue};
use crate::store::Inner;
use crate::verdict::{self, Decision, in_window};

/// The result of applying a batch of log entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedEvent {
    /// The tip after the batch.
    pub tip: Tip,
    /// The index of the last applied entry.
    pub index: LogIndex,
    pub term: Term,
    /// The blocks committed by this batch, each with the index of its log entry.
    pub blocks: Vec<(LogIndex, Tip)>,
    /// The entries of this batch that were refused, each with the reason.
    pub refused: Vec<(LogIndex, Refusal)>,
}

/// A callback that runs on the applying thread after each applied batch. It must not block or call the
/// writer.
pub type Notify = Box<dyn Fn(AppliedEvent) + Send + Sync>;

/// A missing block to store, with its optional metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backfill {
    pub block: Arc<Block>,
    /// The header's signature, if known.
    pub signature: Option<Bytes>,
    /// The DA heights of the header and the data, if known.
    pub da: Option<(DaHeight, DaHeight)>,
}

/// An error from backfilling. None of the blocks in the call were stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackfillError {
    /// No block body is missing.
    #[error("no block body is missing")]
    Complete,
    /// The block is not the next missing block.
    #[error(
        "block {found} at height {height} instead of the missing block {wanted} at height {wanted_height}"
    )]
    NotLinked {
        /// The height of the offered block.
        height: Height,
        found: Hash,
        /// The height of the next missing block.
        wanted_height: Height,
        /// The hash of the next missing block.
        wanted: Hash,
    },
    /// The block's data does not match the block's header, or does not match the data hash in the next block.
    #[error("the data of block {0} does not match its header or the next block")]
    Contradiction(Height),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The handle that writes the chain.
///
/// A store has one writer at a time. The Raft state machine holds it on a cluster member, and the syncer
/// holds it on a full node.
#[derive(Clone)]
pub struct Writer {
    pub(crate) inner: Arc<Inner>,
    pub(crate) notify: Arc<Notify>,
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

/// The changes from a batch of entries, collected in memory before they are written.
struct Draft<'a> {
    inner: &'a Inner,
    applied: Applied,
    membership: Option<StoredMembership>,
    others_sign: OthersSign,
    batch: Batch,
    blocks: Vec<Arc<Block>>,
    places: BTreeMap<Hash, Tip>,
    headers: BTreeMap<Height, Hash>,
    with_bodies: bool,
    command_version: u8,
    /// Whether a block may have the same timestamp as its parent.
    equal_times: bool,
    /// The new DA notes, if an entry in the batch changed them. The notes record pending DA submissions and
    /// blocks to repost.
    da_notes: Option<DaNotes>,
    shared_queue: SharedDraft,
    /// The new record of the cluster's settings, if an entry in the batch replaced it.
    settings: Option<Arc<SettingsRecord>>,
    /// The new amendments, if an entry in the batch edited them.
    amendments: Option<Arc<Amendments>>,
    /// The new idempotency keys, if an entry in the batch changed them.
    keys: Option<Arc<KeyTable>>,
    /// The new facts, if an entry in the batch changed them or their stored form.
    facts: Option<Arc<Facts>>,
}

impl Writer {
    pub(crate) fn new(inner: Arc<Inner>, notify: Notify) -> Self {
        Self { inner, notify: Arc::new(notify) }
    }

    /// Applies committed log entries and returns their verdicts. Each block entry is a compare-and-set on the
    /// tip.
    ///
    /// All changes are written in one batch, which is visible on return but not synced. If a crash loses the
    /// batch, the entries are applied again (P4).
    ///
    /// The entries must already be in the write-ahead log. Otherwise a crash could keep the applied state and
    /// lose the entries.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails. No entry is applied in that case.
    pub fn commit(&self, entries: &[Entry]) -> Result<Vec<Verdict>, StoreError> {
        self.inner.jobs.counters().apply.on(|| self.apply(entries, false))
    }

    /// Like `commit`, but also writes the block bodies. Used for entries that are not in this store's log.
    ///
    /// # Errors
    ///
    /// Fails like `commit`.
    pub fn import(&self, entries: &[Entry]) -> Result<Vec<Verdict>, StoreError> {
        self.apply(entries, true)
    }

    fn apply(&self, entries: &[Entry], with_bodies: bool) -> Result<Vec<Verdict>, StoreError> {
        let Some(last) = entries.last() else { return Ok(vec![]) };
        let inner = &*self.inner;
        let chain_lock = inner.chain_lock.lock();
        let outcome =
            self.draft_and_write(entries, with_bodies).inspect_err(|error| inner.jobs.report(error))?;
        drop(chain_lock);
        let (verdicts, tip) = outcome;
        let refused = entries.iter().zip(&verdicts).filter_map(|(entry, verdict)| match verdict {
            Verdict::Refused(refusal, _) => Some((LogIndex(entry.log_id.index), *refusal)),
            Verdict::Committed(_) | Verdict::Recorded | Verdict::Internal => None,
        });
        let blocks = entries.iter().zip(&verdicts).filter_map(|(entry, verdict)| match verdict {
            Verdict::Committed(tip) => Some((LogIndex(entry.log_id.index), *tip)),
            Verdict::Refused(..) | Verdict::Recorded | Verdict::Internal => None,
        });
        (self.notify)(AppliedEvent {
            tip,
            index: LogIndex(last.log_id.index),
            term: Term(last.log_id.leader_id.term),
            blocks: blocks.collect(),
            refused: refused.collect(),
        });
        Ok(verdicts)
    }

    fn draft_and_write(
        &self,
        entries: &[Entry],
        with_bodies: bool,
    ) -> Result<(Vec<Verdict>, Tip), StoreError> {
        let inner = &*self.inner;
        if let Some(trouble) = inner.jobs.trouble() {
            return Err(trouble);
        }
        let (applied, command_version, others_sign) = {
            let chain = inner.chain.read();
            (chain.applied, chain.command_version, chain.others_sign)
        };
        // Check that the entries are consecutive, but only if the store belongs to a cluster. openraft's test
        // suite uses stores without a cluster, and it applies entries that are not consecutive.
        if inner.cluster.lock().is_some() {
            check_consecutive(applied.log, entries)?;
        }
        let mut draft = Draft {
            inner,
            applied,
            membership: None,
            others_sign,
            batch: Batch::default(),
            blocks: vec![],
            places: BTreeMap::new(),
            headers: BTreeMap::new(),
            with_bodies,
            command_version,
            equal_times: false,
            da_notes: None,
            shared_queue: SharedDraft::default(),
            settings: None,
            amendments: None,
            keys: None,
            facts: None,
        };
        let verdicts = entries.iter().map(|entry| draft.entry(entry)).collect::<Result<Vec<_>, _>>()?;
        let Draft { applied, membership, mut batch, blocks, command_version, da_notes, .. } = draft;
        let others_now = draft.others_sign;
        batch.put(Family::Meta, meta::APPLIED, encode(&applied));
        if let Some(membership) = &membership {
            batch.put(Family::Meta, meta::MEMBERSHIP, encode(&MembershipRecord::from(membership)));
        }
        if others_now != others_sign {
            batch.put(Family::Meta, meta::OTHERS_SIGN, encode(&others_now));
        }
        if let Some(keys) = &draft.keys {
            put_keys(&mut batch, keys);
        }
        if let Some(facts) = &draft.facts {
            crate::facts::put(&mut batch, command_version, facts);
        }
        if let Some(da_notes) = &da_notes {
            batch.put(Family::Meta, meta::DA_NOTES, encode(da_notes));
        }
        fail_point!("storage.before_apply");
        inner.backend.write(batch)?;
        fail_point!("storage.after_apply");
        let mut chain = self.chain();
        chain.applied = applied;
        chain.command_version = command_version;
        if let Some(membership) = membership {
            chain.membership = membership;
        }
        chain.others_sign = others_now;
        if let Some(da_notes) = da_notes {
            chain.da_notes = da_notes;
        }
        chain.shared_queue.apply(draft.shared_queue);
        if draft.settings.is_some() {
            chain.settings = draft.settings;
        }
        if let Some(amendments) = draft.amendments {
            chain.amendments = amendments;
        }
        if let Some(keys) = draft.keys {
            chain.keys = keys;
        }
        if let Some(facts) = draft.facts {
            chain.replace_facts(facts);
        }
        for block in blocks {
            chain.recent.insert(block);
        }
        Ok((verdicts, applied.tip))
    }

    pub(crate) fn apply_followed(
        &self,
        commands: &[Command],
        record: Option<&FollowRecord>,
    ) -> Result<Vec<Verdict>, StoreError> {
        let inner = &*self.inner;
        let chain_lock = inner.chain_lock.lock();
        let outcome = self.draft_followed(commands, record).inspect_err(|error| inner.jobs.report(error))?;
        drop(chain_lock);
        let (verdicts, tip) = outcome;
        let blocks = verdicts.iter().filter_map(|verdict| match verdict {
            Verdict::Committed(tip) => Some((LogIndex(0), *tip)),
            Verdict::Refused(..) | Verdict::Recorded | Verdict::Internal => None,
        });
        let refused = verdicts.iter().filter_map(|verdict| match verdict {
            Verdict::Refused(refusal, _) => Some((LogIndex(0), *refusal)),
            Verdict::Committed(_) | Verdict::Recorded | Verdict::Internal => None,
        });
        let (blocks, refused) = (blocks.collect(), refused.collect());
        (self.notify)(AppliedEvent { tip, index: LogIndex(0), term: Term(0), blocks, refused });
        Ok(verdicts)
    }

    fn draft_followed(
        &self,
        commands: &[Command],
        record: Option<&FollowRecord>,
    ) -> Result<(Vec<Verdict>, Tip), StoreError> {
        let inner = &*self.inner;
        if let Some(trouble) = inner.jobs.trouble() {
            return Err(trouble);
        }
        if inner.taken_over.load(Ordering::Relaxed) {
            return Err(StoreError::Io("this store became a cluster member's: reopen it".into()));
        }
        let (applied, command_version, others_sign) = {
            let chain = inner.chain.read();
            (chain.applied, chain.command_version, chain.others_sign)
        };
        let mut draft = Draft {
            inner,
            applied,
            membership: None,
            others_sign,
            batch: Batch::default(),
            blocks: vec![],
            places: BTreeMap::new(),
            headers: BTreeMap::new(),
            with_bodies: true,
            command_version,
            equal_times: true,
            da_notes: None,
            shared_queue: SharedDraft::default(),
            settings: None,
            amendments: None,
            keys: None,
            facts: None,
        };
        let apply = |command: &Command| draft.command(Term(0), command);
        let verdicts = commands.iter().map(apply).collect::<Result<Vec<_>, _>>()?;
        let Draft { applied, batch, blocks, .. } = draft;
        follow::write(inner.backend.as_ref(), batch, &applied, record)?;
        let mut chain = self.chain();
        chain.applied = applied;
        if record.is_some() {
            chain.follow = record.cloned();
        }
        for block in blocks {
            chain.recent.insert(block);
        }
        Ok((verdicts, applied.tip))
    }

    pub(crate) fn chain(&self) -> RwLockWriteGuard<'_, Chain> {
        self.inner.chain.write()
    }

    /// Builds a snapshot of the applied state and stores it as the current snapshot.
    ///
    /// The write is not synced. That is safe because any later log purge follows the snapshot in the
    /// write-ahead log, so a crash cannot keep the purge and lose the snapshot.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn build_head(&self) -> Result<Head, StoreError> {
        // Mark the store as failed on an error. The build may be the only reader of a corrupt record. Unless
        // the failure is reported here, the build is retried forever.
        let _lock = self.inner.chain_lock.lock();
        self.make_head().inspect_err(|error| self.inner.jobs.report(error))
    }

    /// Returns the snapshot to send to another member, or `None` if none was built or installed yet.
    ///
    /// A stored snapshot omits the shared queue and the amendments, which would otherwise be copied every few hundred
    /// entries. If the cluster has either, a new snapshot is therefore built.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub(crate) fn whole_head(&self) -> Result<Option<Head>, StoreError> {
        let _lock = self.inner.chain_lock.lock();
        let Some(stored) = self.current_head()? else { return Ok(None) };
        let shared_queue = self.inner.chain.read().shared_queue.contents();
        let amendments = Some(self.inner.chain.read().amendments.clone()).filter(|all| all.revision > 0);
        if shared_queue.is_none() && amendments.is_none() {
            return Ok(Some(stored));
        }
        let head = self.make_head().inspect_err(|error| self.inner.jobs.report(error))?;
        Ok(Some(Head { shared_queue, amendments, ..head }))
    }

    /// The caller must hold the chain lock.
    fn make_head(&self) -> Result<Head, StoreError> {
        let inner = &*self.inner;
        let chain = inner.chain.read();
        let (applied, command_version) = (chain.applied, chain.command_version);
        let membership = MembershipRecord::from(&chain.membership);
        let horizon = chain.missing.last().map_or(inner.genesis.initial_height, |(_, last)| last.next());
        let facts = chain.facts.clone();
        let (settings, keys) = (chain.settings.clone(), chain.keys.clone());
        drop(chain);
        let head = Head {
            genesis_hash: inner.identity.genesis_hash,
            log: applied.log,
            membership,
            header: chain::header(&*inner.backend, applied.tip.height)?.map(|record| record.header),
            tip: applied.tip,
            window: chain::window(&*inner.backend, applied.tip, self.current_head()?)?,
            da: applied.da,
            forced: applied.forced,
            replay_horizon: horizon,
            command_version,
            shared_queue: None,
            settings,
            amendments: None,
            keys,
            facts,
        };
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::SNAPSHOT, head.encode());
        fail_point!("storage.before_snapshot");
        inner.backend.write(batch)?;
        Ok(head)
    }

    /// Returns the snapshot that was built or installed last.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn current_head(&self) -> Result<Option<Head>, StoreError> {
        chain::current_head(&*self.inner.backend).inspect_err(|error| self.inner.jobs.report(error))
    }

    /// Replaces the applied state with a snapshot. The change is durable on return.
    ///
    /// The bodies between the old tip and the new tip are recorded as missing. Use `backfill` to store them.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshot is invalid or the store fails.
    pub async fn install_head(&self, mut head: Head) -> Result<(), HeadError> {
        let inner = &*self.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        // Wait for queued jobs, such as a truncation, so that they precede the snapshot in the write-ahead
        // log.
        if !planted(Mutation::SnapshotOvertakes) {
            inner.jobs.run(Kind::Other, Batch::default(), false).await?;
        }
        let mut shared_queue = head.shared_queue.take();
        if planted(Mutation::QueueLeftBehind) {
            shared_queue = None;
        }
        let amendments = head.amendments.take().unwrap_or_default();
        self.write_head(&head, shared_queue.as_ref(), amendments)?;
        Ok(inner.make_head_durable().await?)
    }

    fn write_head(
        &self,
        head: &Head,
        shared_queue: Option<&Contents>,
        amendments: Arc<Amendments>,
    ) -> Result<(), HeadError> {
        let inner = &*self.inner;
        let _lock = inner.chain_lock.lock();
        let (tip, mut missing) = {
            let chain = inner.chain.read();
            (chain.tip(), chain.missing.clone())
        };
        head.check(&inner.genesis, &tip)?;
        let known = inner.known.load(Ordering::Relaxed);
        if head.command_version > known {
            let newer = StoreError::newer(head.command_version, known);
            inner.jobs.report(&newer);
            return Err(HeadError::Store(newer));
        }
        let membership = StoredMembership::try_from(head.membership.clone())?;
        let mut batch = Batch::default();
        if let Some(header) = &head.header {
            let record = HeaderRecord { hash: head.tip.hash, header: header.clone() };
            batch.put(Family::Headers, number_key(head.tip.height.0), encode(&record));
        }
        for place in head.window.iter().filter(|place| in_window(head.tip.height, place.height)) {
            batch.put(Family::Index, place.hash.to_bytes(), encode(place));
        }
        if head.tip.height > tip.height {
            let from = if tip.height == Height(0) { inner.genesis.initial_height } else { tip.height.next() };
            missing.push((from, head.tip.height));
        }
        let applied = head.applied();
        batch.put(Family::Meta, meta::MISSING, encode(&missing));
        batch.put(Family::Meta, meta::APPLIED, encode(&applied));
        batch.put(Family::Meta, meta::MEMBERSHIP, encode(&head.membership));
        inner.mark_if_member(&membership, &mut batch);
        // The snapshot comes from another voter, which may have signed any block in it.
        let others_sign = OthersSign { up_to: head.tip.height, on: true };
        batch.put(Family::Meta, meta::OTHERS_SIGN, encode(&others_sign));
        batch.put(Family::Meta, meta::SNAPSHOT, head.encode());
        if let Some(contents) = shared_queue {
            contents.replace_stored(&mut batch);
        }
        let shared_queue = shared_queue.map(SharedQueue::from).unwrap_or_default();
        // Snapshots carry no DA notes, and the stored notes may be outdated.
        let mut da_notes = DaNotes::default();
        if let Some(record) = &head.facts.da_move {
            da_notes.adopt(Lane::Header, record);
            da_notes.adopt(Lane::Data, record);
            batch.put(Family::Meta, meta::DA_NOTES, encode(&da_notes));
            batch.delete(Family::Meta, meta::LEFT_NAMESPACES);
        } else {
            batch.delete(Family::Meta, meta::DA_NOTES);
        }
        if head.command_version != FIRST_COMMAND_VERSION {
            put_command_version(&mut batch, head.command_version);
        }
        match &head.settings {
            Some(record) => batch.put(Family::Meta, meta::SETTINGS, encode(record)),
            None => batch.delete(Family::Meta, meta::SETTINGS),
        }
        put_amendments(&mut batch, &amendments);
        put_keys(&mut batch, &head.keys);
        crate::facts::put(&mut batch, head.command_version, &head.facts);
        inner.backend.write(batch).inspect_err(|error| inner.jobs.report(error))?;
        let mut chain = self.chain();
        chain.applied = applied;
        chain.membership = membership;
        chain.others_sign = others_sign;
        chain.missing = missing;
        chain.command_version = head.command_version;
        chain.settings.clone_from(&head.settings);
        chain.amendments = amendments;
        chain.keys.clone_from(&head.keys);
        let mut facts = head.facts.clone();
        if facts.pause.is_none() && planted(Mutation::PauseOutlivesSnapshot) {
            Arc::make_mut(&mut facts).pause.clone_from(&chain.facts.pause);
        }
        if !(head.command_version >= TYPED_VERSION && planted(Mutation::FactsLeftBehind)) {
            chain.replace_facts(facts);
        }
        chain.da_notes = da_notes;
        chain.shared_queue = shared_queue;
        Ok(())
    }

    /// Stores missing blocks, highest first, and returns the height and hash of the next missing block.
    ///
    /// Each block's hash must equal the parent hash in the header above it. The write is atomic and durable
    /// on return.
    ///
    /// # Errors
    ///
    /// Returns an error if a block is not the next missing block or the store fails.
    pub async fn backfill(&self, blocks: &[Backfill]) -> Result<Option<(Height, Hash)>, BackfillError> {
        let inner = &*self.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        let mut missing = inner.chain.read().missing.clone();
        let mut batch = Batch::default();
        let mut above: Option<Arc<Block>> = None;
        for backfill in blocks {
            self.backfill_one(backfill, above.as_deref(), &mut missing, &mut batch)?;
            above = Some(backfill.block.clone());
        }
        batch.put(Family::Meta, meta::MISSING, encode(&missing));
        inner.jobs.run(Kind::Other, batch, true).await?;
        self.chain().missing.clone_from(&missing);
        let Some((_, height)) = missing.last().copied() else { return Ok(None) };
        Ok(Some((height, chain::wanted_hash(&*inner.backend, height)?)))
    }

    /// Permanently removes the block bodies up to a height, and returns the highest pruned height.
    ///
    /// Missing bodies in that range no longer need backfilling. Headers are kept, and so are bodies that the
    /// Raft log still references. The write is not synced. If a crash loses the write, the next call removes
    /// the bodies again.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn prune(&self, up_to: Height) -> Result<Height, StoreError> {
        let inner = &*self.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        let logged = inner.log.lock().lowest_block();
        let (pruned, tip, mut missing) = {
            let chain = inner.chain.read();
            (chain.pruned, chain.tip().height, chain.missing.clone())
        };
        // Keep the tip's body, because the next block includes the hash of its data.
        let up_to = logged.map_or(up_to, |logged| up_to.min(logged.previous())).min(tip.previous());
        if up_to <= pruned {
            return Ok(pruned);
        }
        missing.retain_mut(|(first, last)| {
            *first = (*first).max(up_to.next());
            first <= last
        });
        let mut batch = Batch::default();
        let left = inner.report_err(chain::noted_height(&*inner.backend, meta::LEFT_BODIES))?;
        if left.is_some() {
            batch.delete(Family::Meta, meta::LEFT_BODIES);
        }
        let from = body_key(left.map_or(pruned, |left| left.min(pruned)), Hash::default());
        let to = body_key(up_to.next(), Hash::default());
        batch.delete_range(Family::Bodies, from, to);
        batch.put(Family::Meta, meta::PRUNED_BODIES, number_key(up_to.0));
        batch.put(Family::Meta, meta::MISSING, encode(&missing));
        inner.jobs.run(Kind::Other, batch, false).await?;
        let mut chain = self.chain();
        chain.pruned = up_to;
        chain.missing = missing;
        Ok(up_to)
    }

    /// Durably stores the signature of a committed header, for signatures that arrive outside the Raft log.
    /// The caller must have verified the signature.
    ///
    /// # Errors
    ///
    /// Returns an error if the signature is for a different header or the store fails.
    pub(crate) async fn note_signature(&self, signature: &HeaderSignature) -> Result<(), BackfillError> {
        let inner = &*self.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        let HeaderSignature { height, hash, .. } = *signature;
        let record = chain::header(&*inner.backend, height)?;
        let wanted = record.map_or_else(Hash::default, |record| record.hash);
        if wanted != hash {
            return Err(BackfillError::NotLinked { height, found: hash, wanted_height: height, wanted });
        }
        let mut batch = Batch::default();
        put_signature(&mut batch, height, hash, signature.signature.clone());
        Ok(inner.jobs.run(Kind::Other, batch, true).await?)
    }

    fn backfill_one(
        &self,
        backfill: &Backfill,
        above: Option<&Block>,
        missing: &mut Vec<(Height, Height)>,
        batch: &mut Batch,
    ) -> Result<(), BackfillError> {
        let backend = &*self.inner.backend;
        let Some((from, wanted_height)) = missing.pop() else { return Err(BackfillError::Complete) };
        let block = &backfill.block;
        let (height, found) = (block.height(), block.hash());
        let wanted = match above {
            Some(above) if above.height() == wanted_height.next() => parent_of(above)?,
            Some(_) | None => chain::wanted_hash(backend, wanted_height)?,
        };
        if height != wanted_height || found != wanted {
            return Err(BackfillError::NotLinked { height, found, wanted_height, wanted });
        }
        let stored = match above {
            Some(_) => None,
            None => chain::block(backend, height.next())?,
        };
        let above = above.or(stored.as_deref());
        let agrees = above.is_none_or(|above| verdict::agrees_with_above(block, above));
        if !agrees || !verdict::agrees_with_itself(block) {
            return Err(BackfillError::Contradiction(height));
        }
        if height == from {
            self.check_link_below(block)?;
        } else {
            missing.push((from, height.previous()));
        }
        let record = HeaderRecord { hash: found, header: block.header().clone() };
        batch.put(Family::Headers, number_key(height.0), encode(&record));
        batch.put(Family::Bodies, body_key(height, found), encode(block.data()));
        if chain::place(backend, found)?.is_none() {
            // The block's term is unknown, so store zero. That is harmless, because the term is read only for
            // blocks inside the verdict window (`verdict::WINDOW`). The snapshot has already provided the
            // positions of those blocks.
            let place = Tip { height, hash: found, time: block.header().time, term: Term(0) };
            batch.put(Family::Index, found.to_bytes(), encode(&place));
        }
        if let Some(signature) = &backfill.signature {
            put_signature(batch, height, found, signature.clone());
        }
        if let Some((header, data)) = backfill.da {
            for (lane, da_height) in [(Lane::Header, header), (Lane::Data, data)] {
                put_range(batch, &Submitted { lane, from: height, to: height, da_height });
            }
        }
        Ok(())
    }

    /// Checks that the lowest block of a gap is a child of the stored block below the gap.
    fn check_link_below(&self, block: &Block) -> Result<(), BackfillError> {
        if block.height() == self.inner.genesis.initial_height {
            return Ok(());
        }
        let below = chain::header(&*self.inner.backend, block.height().previous())?;
        let pruned = self.inner.chain.read().pruned;
        if below.is_none() && block.height() <= pruned.next() {
            return Ok(());
        }
        let parent = parent_of(block)?;
        if below.as_ref().is_some_and(|record| record.hash == parent) {
            return Ok(());
        }
        let found = below.map_or_else(|| "nothing".to_owned(), |record| record.hash.to_string());
        let reason =
            format!("the parent of block {} is {parent}, but this store has {found}", block.height());
        Err(BackfillError::Store(StoreError::Corrupt(reason)))
    }
}

/// Checks that the entries directly follow the last applied entry, without gaps or repeats. Otherwise this
/// member's verdicts could diverge from those of the other members.
fn check_consecutive(applied: Option<LogIdRecord>, entries: &[Entry]) -> Result<(), StoreError> {
    let mut wanted = applied.map(|applied| applied.index + 1);
    for entry in entries {
        let found = entry.log_id.index;
        if let Some(wanted) = wanted.filter(|wanted| *wanted != found) {
            let reason = format!("log entry {found} cannot be applied: the next one is {wanted}");
            return Err(StoreError::Corrupt(reason));
        }
        wanted = Some(found + 1);
    }
    Ok(())
}

pub(crate) fn parent_of(block: &Block) -> Result<Hash, StoreError> {
    <[u8; 32]>::try_from(&block.header().last_header_hash[..])
        .map(Hash)
        .map_err(|_| StoreError::Corrupt(format!("the header at {} has no parent hash", block.height())))
}

pub(crate) fn put_signature(batch: &mut Batch, height: Height, hash: Hash, signature: Bytes) {
    batch.put(Family::Signatures, number_key(height.0), encode(&SignatureRecord { hash, signature }));
}

pub(crate) fn put_command_version(batch: &mut Batch, version: u8) {
    batch.put(Family::Meta, meta::COMMAND_VERSION, Bytes::copy_from_slice(&[version]));
}

fn put_keys(batch: &mut Batch, keys: &KeyTable) {
    if keys.is_empty() {
        batch.delete(Family::Meta, meta::KEYS)
    } else {
        batch.put(Family::Meta, meta::KEYS, encode(keys))
    }
}

pub(crate) fn put_amendments(batch: &mut Batch, amendments: &Amendments) {
    if amendments.revision == 0 {
        batch.delete(Family::Meta, meta::AMENDMENTS);
    } else {
        batch.put(Family::Meta, meta::AMENDMENTS, encode(amendments));
    }
}

pub(crate) fn put_range(batch: &mut Batch, range: &Submitted) {
    let record = RangeRecord { from: range.from, da_height: range.da_height };
    batch.put(Family::DaHeights, range_key(range.lane, range.to), encode(&record));
}

impl Draft<'_> {
    fn entry(&mut self, entry: &Entry) -> Result<Verdict, StoreError> {
        let term = Term(entry.log_id.leader_id.term);
        self.applied.log = Some(LogIdRecord::from(entry.log_id));
        match &entry.payload {
            EntryPayload::Blank => {
                // A blank entry is the first entry of a new leader. Other members, including a removed
                // leader, may have signed any block up to the current tip, so record the tip's height.
                if self.others_sign.on {
                    self.others_sign = OthersSign { up_to: self.applied.tip.height, on: false };
                }
                Ok(Verdict::Internal)
            }
            EntryPayload::Membership(membership) => {
                let membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                self.inner.mark_if_member(&membership, &mut self.batch);
                let chain = || self.inner.chain.read();
                let before = self.membership.take().unwrap_or_else(|| chain().membership.clone());
                if self.inner.has_other_voters(&before) {
                    let on = self.inner.has_other_voters(&membership) || !self.inner.led_in(term);
                    self.others_sign = OthersSign { up_to: self.applied.tip.height, on };
                }
                self.membership = Some(membership);
                Ok(Verdict::Internal)
            }
            EntryPayload::Normal(command) => self.command(term, command),
        }
    }

    fn command(&mut self, term: Term, command: &Command) -> Result<Verdict, StoreError> {
        match command {
            Command::Block(entry) => self.block(term, entry),
            Command::Signature(signature) => self.signature(signature),
            Command::Submitted(range) => {
                let first = self.inner.genesis.initial_height;
                let (verdict, progress) =
                    verdict::submitted(&self.applied.tip, &self.applied.da, first, range);
                match progress {
                    Some(progress) => {
                        self.applied.da = progress;
                        put_range(&mut self.batch, range);
                        self.change_notes(|notes| notes.submitted(range.lane));
                    }
                    None if verdict == Verdict::Recorded => match legacy::note_in(range) {
                        Some(entry) => self.change_notes(|notes| notes.note(&entry)),
                        None => self.repost(range),
                    },
                    None => {}
                }
                Ok(verdict)
            }
            Command::Included(height) => {
                let (verdict, progress) = verdict::included(&self.applied.tip, &self.applied.da, *height);
                self.applied.da = progress.unwrap_or(self.applied.da);
                Ok(verdict)
            }
            Command::Activate(version) => self.activate(*version),
            Command::Pause(reason) => Ok(self.pause(reason.clone())),
            Command::Queue(entry) => {
                let (chain, tip) = (self.inner.chain.read(), self.applied.tip);
                let follows =
                    self.shared_queue.entry(&chain.shared_queue, (term, tip.hash), entry, &mut self.batch);
                Ok(if follows { Verdict::Recorded } else { Verdict::Refused(Refusal::OutOfOrder, tip) })
            }
            Command::Settings(entry) => Ok(self.replace_settings(entry)),
            Command::Amend(entry) => Ok(self.amend(entry)),
            Command::Key(entry) => Ok(self.change_keys(entry)),
            Command::Fact(fact) => Ok(self.change_fact(fact)),
            Command::Note(entry) => Ok(self.note(entry)),
        }
    }

    /// Replaces the record of the cluster's settings, as a compare-and-set on its revision.
    fn replace_settings(&mut self, entry: &SettingsEntry) -> Verdict {
        let stored = || self.inner.chain.read().settings.clone();
        let current = self.settings.clone().or_else(stored).map_or(0, |record| record.revision);
        let SettingsRecord { revision, settings } = &*entry.record;
        let follows = current.checked_add(1) == Some(*revision);
        if !follows || !settings.is_bounded() || entry.is_late(&self.applied.tip) {
            return Verdict::Refused(Refusal::OutOfOrder, self.applied.tip);
        }
        self.batch.put(Family::Meta, meta::SETTINGS, encode(&entry.record));
        self.settings = Some(entry.record.clone());
        Verdict::Recorded
    }

    fn amendments(&self) -> Arc<Amendments> {
        self.amendments.clone().unwrap_or_else(|| self.inner.chain.read().amendments.clone())
    }

    fn amend(&mut self, entry: &AmendEntry) -> Verdict {
        match self.amendments().apply(entry, &self.applied.tip) {
            Some(amendments) if self.command_version >= TYPED_VERSION => {
                put_amendments(&mut self.batch, &amendments);
                self.amendments = Some(Arc::new(amendments));
                Verdict::Recorded
            }
            Some(_) | None => Verdict::Refused(Refusal::OutOfOrder, self.applied.tip),
        }
    }

    /// Returns whether a header announces the amendments of its block. A node without a log leaves that to its engine,
    /// because its operator may be late.
    fn is_amended(&self, header: &Header) -> bool {
        let record = self.settings.clone().or_else(|| self.inner.chain.read().settings.clone());
        let recorded = record.as_ref().map(|record| &record.settings.rules);
        self.applied.log.is_none() || self.amendments().admit(header, recorded)
    }

    fn change_notes(&mut self, change: impl FnOnce(&mut DaNotes)) {
        let before = || self.inner.chain.read().da_notes.clone();
        let mut notes = self.da_notes.take().unwrap_or_else(before);
        change(&mut notes);
        self.da_notes = Some(notes);
    }

    /// Replaces the stored DA heights of blocks that were posted again. The range must start at the same height as a
    /// recorded range.
    ///
    /// This function deliberately does not read the stored ranges, because they lack the changes of the
    /// current batch. Its result must not depend on how the log is split into batches.
    fn repost(&mut self, range: &Submitted) {
        let mut was_announced = false;
        self.change_notes(|notes| was_announced = notes.reposted(range.lane, (range.from, range.to)));
        if was_announced {
            // A leader of an earlier release moves the chain without a record. This member must not begin anew.
            self.batch.delete(Family::Meta, meta::LEFT_NAMESPACES);
        }
        let (first, last) = (range_key(range.lane, range.from), range_key(range.lane, range.to));
        self.batch.delete_range(Family::DaHeights, first, last);
        put_range(&mut self.batch, range);
    }

    /// Activates a command version.
    ///
    /// An activation is the only kind of log entry that can stop a member. A member that does not support the
    /// version must stop, because its verdicts would differ from those of the other members (hazard A25).
    fn activate(&mut self, version: u8) -> Result<Verdict, StoreError> {
        let known = self.inner.known.load(Ordering::Relaxed);
        if version > known {
            return Err(StoreError::newer(version, known));
        }
        if version >= TYPED_VERSION && !self.is_typed() {
            self.convert();
        }
        if version > self.command_version {
            self.command_version = version;
            put_command_version(&mut self.batch, version);
        }
        Ok(Verdict::Recorded)
    }

    fn block(&mut self, term: Term, entry: &BlockEntry) -> Result<Verdict, StoreError> {
        let is_new = entry.block.height() > self.applied.tip.height;
        let is_unknown = is_new || self.is_omitted(entry.block.height())?;
        let existing = if is_unknown { None } else { self.existing(entry.block.hash())? };
        let decide = if self.equal_times { verdict::followed } else { verdict::block };
        let decision = decide(&self.inner.genesis, &self.applied.tip, existing, term, entry);
        let decision = if self.command_version >= FORCED_VERSION {
            verdict::forced(decision, self.applied.forced, entry.forced)
        } else {
            decision
        };
        let decision = match decision {
            Decision::Commit(_) if !self.is_amended(entry.block.header()) => {
                Decision::Refuse(Refusal::OutOfOrder)
            }
            decision => decision,
        };
        if let Decision::Commit(tip) = decision {
            let header = HeaderRecord { hash: tip.hash, header: entry.block.header().clone() };
            self.batch.put(Family::Headers, number_key(tip.height.0), encode(&header));
            self.batch.put(Family::Index, tip.hash.to_bytes(), encode(&tip));
            if planted(Mutation::Register) {
                let before = self.applied.tip;
                self.batch.delete(Family::Bodies, body_key(before.height, before.hash));
            }
            if self.with_bodies {
                self.batch.put(Family::Bodies, body_key(tip.height, tip.hash), encode(entry.block.data()));
            }
            self.applied.tip = tip;
            self.applied.forced = entry.forced;
            self.places.insert(tip.hash, tip);
            self.headers.insert(tip.height, tip.hash);
            self.blocks.push(entry.block.clone());
            let chain = self.inner.chain.read();
            self.shared_queue.block(&chain.shared_queue, entry.block.txs(), &mut self.batch);
        }
        if let Some(tail) = &entry.tail {
            self.signature(tail)?;
        }
        Ok(match decision {
            Decision::Commit(tip) | Decision::Standing(tip) => Verdict::Committed(tip),
            Decision::Refuse(refusal) => Verdict::Refused(refusal, self.applied.tip),
        })
    }

    fn signature(&mut self, signature: &HeaderSignature) -> Result<Verdict, StoreError> {
        let height = signature.height;
        let existing = self.existing(signature.hash)?.filter(|place| place.height == height);
        let verdict = match verdict::signature(&self.applied.tip, existing, signature) {
            // An omitted block counts as below the window.
            Verdict::Refused(..) if self.is_omitted(height)? => Verdict::Recorded,
            verdict => verdict,
        };
        if verdict == Verdict::Recorded
            && (existing.is_some() || self.may_match_header(height, signature.hash)?)
        {
            put_signature(&mut self.batch, height, signature.hash, signature.signature.clone());
        }
        Ok(verdict)
    }

    /// Returns `true` if the header at `height` has this hash or is unknown. Used for heights below the
    /// verdict window (`verdict::WINDOW`).
    fn may_match_header(&self, height: Height, hash: Hash) -> Result<bool, StoreError> {
        if let Some(found) = self.headers.get(&height) {
            return Ok(*found == hash);
        }
        let record = chain::header(&*self.inner.backend, height)?;
        Ok(record.is_none_or(|record| record.hash == hash))
    }

    /// Returns whether the chain has a block at this height whose position the Raft snapshot omits.
    fn is_omitted(&self, height: Height) -> Result<bool, StoreError> {
        let head = chain::current_head(&*self.inner.backend)?;
        Ok(height >= self.inner.genesis.initial_height && head.is_some_and(|head| head.omits(height)))
    }

    /// Returns the position of the committed block with this hash, if the block is inside the verdict window.
    fn existing(&self, hash: Hash) -> Result<Option<Tip>, StoreError> {
        let place = match self.places.get(&hash) {
            Some(place) => Some(*place),
            None => chain::place(&*self.inner.backend, hash)?,
        };
        Ok(place.filter(|place| in_window(self.applied.tip.height, place.height)))
    }
}
