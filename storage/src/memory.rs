//! An in-memory backend that simulates a disk, for tests and simulations.
//!
//! A `Disk` outlives simulated processes. A crash keeps its synced writes and a chosen prefix of its
//! unsynced writes. Hooks can inject power loss and I/O errors, and single records can be corrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use baton_messages::genesis::Genesis;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::{DaHeight, Height, Timestamp};
use bytes::Bytes;

use crate::backend::{
    Backend, Batch, Direction, Family, Operation, ReadMeta, ReadView, StoreError, SyncContinuation, View,
    Visit,
};
use crate::jobs::Completion;
use crate::records::{Applied, LogRecord, VoteRecord, decode, meta, number_key};
use crate::store::OpenOptions;

/// The unsynced batches that survive a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// All batches survive, as when only the process crashes.
    All,
    /// No unsynced batch survives.
    None,
    /// The first `n` unsynced batches survive.
    Prefix(usize),
    /// Like `Prefix`, but the next batch is partially written. Its checksum fails, so recovery discards it
    /// and stops there.
    Torn(usize),
}

/// A point at which a simulation can inject a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Effect {
    /// A batch is about to be written.
    BeforeWrite,
    /// The batch is visible but not yet durable.
    AfterWrite,
    /// A sync is about to start.
    BeforeSync,
    /// The sync has completed but has not yet returned to the caller.
    AfterSync,
}

/// A hook's decision at an `Effect`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EffectOutcome {
    /// The operation proceeds normally.
    Continue,
    /// The disk loses power. All operations fail until `Disk::crash` is called.
    PowerOff,
    /// The operation stops at this point and returns the error.
    Fail(StoreError),
}

/// A callback that can delay a sync. It receives a continuation that performs the sync.
///
/// To delay the sync, the callback keeps the continuation and calls it later. To let the sync start now, the
/// callback returns the continuation.
pub type SyncWait = Arc<dyn Fn(SyncContinuation) -> Option<SyncContinuation> + Send + Sync>;

/// A callback that decides the outcome of each `Effect`.
pub type Hook = Arc<dyn Fn(Effect) -> EffectOutcome + Send + Sync>;

type Table = BTreeMap<Bytes, Bytes>;
type Tables = BTreeMap<Family, Table>;

#[derive(Default)]
struct DiskState {
    durable: Tables,
    visible: Tables,
    unsynced: Vec<Batch>,
    powered_off: bool,
    epoch: u64,
    generation: u64,
    kept_at_reopen: Option<Keep>,
    writes: u64,
    syncs: u64,
    hook: Option<Hook>,
    sync_wait: Option<SyncWait>,
    /// The records that fail their checksum when read.
    damaged: BTreeSet<(Family, Bytes)>,
    /// Number of reads that hit a damaged record.
    damage_seen: u64,
    torn: u64,
    lost: u64,
}

impl DiskState {
    /// Makes the unsynced batches selected by `keep` durable and discards the others.
    fn drop_unsynced(&mut self, keep: Keep) {
        let all = self.unsynced.len();
        let kept = match keep {
            Keep::All => all,
            Keep::None => 0,
            Keep::Prefix(count) | Keep::Torn(count) => count.min(all),
        };
        self.torn += u64::from(matches!(keep, Keep::Torn(_)) && kept < all);
        self.lost += (all - kept) as u64;
        let survivors: Vec<Batch> = self.unsynced.drain(..).take(kept).collect();
        for batch in survivors {
            apply(&mut self.durable, batch);
        }
        self.visible = self.durable.clone();
    }
}

/// Returns default options for an in-memory store. The chain starts at height one and DA height one.
#[must_use]
pub fn options(chain_id: &str) -> OpenOptions {
    let genesis = Genesis {
        chain_id: chain_id.to_owned(),
        start_time: Timestamp(1),
        initial_height: Height(1),
        proposer_address: Bytes::new(),
        da_start_height: DaHeight(1),
        da_epoch_forced_inclusion: 1,
    };
    OpenOptions {
        path: "memory".into(),
        chain_id: chain_id.to_owned(),
        genesis,
        completion: Completion::Inline,
    }
}

/// A simulated disk that outlives the processes that use it. Clones share the same disk.
#[derive(Clone, Default)]
pub struct Disk {
    state: Arc<Mutex<DiskState>>,
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.lock();
        f.debug_struct("Disk")
            .field("writes", &state.writes)
            .field("syncs", &state.syncs)
            .field("unsynced", &state.unsynced.len())
            .finish_non_exhaustive()
    }
}

impl Disk {
    /// Creates an empty disk.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        // Poisoning is harmless: hooks never run in the middle of a change, so their panics leave the state
        // consistent.
        self.state.lock()
    }

    /// Simulates a crash that loses the unsynced batches, except those selected by `keep`.
    ///
    /// The disk has power again afterwards. Backends attached before the crash fail permanently.
    pub fn crash(&self, keep: Keep) {
        let mut state = self.lock();
        state.drop_unsynced(keep);
        state.powered_off = false;
        state.epoch += 1;
    }

    /// Sets the hook that is called at every `Effect`. `None` removes it.
    pub fn set_hook(&self, hook: Option<Hook>) {
        self.lock().hook = hook;
    }

    /// Selects the unsynced batches that survive `Backend::reopen`. By default, all of them survive. Tests
    /// can select fewer, because a real disk may lose unsynced writes after a failed sync.
    pub fn keep_at_reopen(&self, keep: Keep) {
        self.lock().kept_at_reopen = Some(keep);
    }

    /// Sets the callback that can delay syncs. It applies only to storage jobs that run on the caller's
    /// thread (`Completion::Inline`). `None` removes the callback.
    pub fn set_sync_wait(&self, wait: Option<SyncWait>) {
        self.lock().sync_wait = wait;
    }

    /// Corrupts the durable record that `pick` selects, so that reading it fails with a checksum error.
    /// Returns the record's family and key, or `None` if the disk is empty.
    pub fn damage(&self, pick: u64) -> Option<(Family, Bytes)> {
        let mut state = self.lock();
        let count: usize = state.durable.values().map(BTreeMap::len).sum();
        let at = usize::try_from(pick % (count.max(1) as u64)).unwrap_or_default();
        let mut all = state.durable.iter().flat_map(|(family, table)| table.keys().map(|key| (*family, key)));
        let found = all.nth(at).map(|(family, key)| (family, key.clone()))?;
        state.damaged.insert(found.clone());
        Some(found)
    }

    /// Corrupts a specific record. See `damage`.
    pub fn damage_record(&self, family: Family, key: impl Into<Bytes>) {
        self.lock().damaged.insert((family, key.into()));
    }

    /// Returns the number of reads that failed on a damaged record.
    #[must_use]
    pub fn damage_seen(&self) -> u64 {
        self.lock().damage_seen
    }

    /// Returns the number of torn writes and the total number of lost writes.
    #[must_use]
    pub fn losses(&self) -> (u64, u64) {
        let state = self.lock();
        (state.torn, state.lost)
    }

    /// Returns an independent disk with this disk's durable data, like a copy taken from a running node.
    #[must_use]
    pub fn copy(&self) -> Self {
        let state = self.lock();
        let (durable, damaged) = (state.durable.clone(), state.damaged.clone());
        let copy = DiskState { visible: durable.clone(), durable, damaged, ..DiskState::default() };
        Self { state: Arc::new(Mutex::new(copy)) }
    }

    /// Returns the disk that a crash at this moment would leave. This disk is not changed.
    #[must_use]
    pub fn after_crash(&self, keep: Keep) -> Self {
        let state = self.lock();
        let (durable, unsynced) = (state.durable.clone(), state.unsynced.clone());
        let mut copy =
            DiskState { durable, unsynced, damaged: state.damaged.clone(), ..DiskState::default() };
        copy.drop_unsynced(keep);
        Self { state: Arc::new(Mutex::new(copy)) }
    }

    /// Returns the vote that survives a power loss.
    #[must_use]
    pub fn durable_vote(&self) -> Option<VoteRecord> {
        let bytes = self.lock().durable.get(&Family::Meta)?.get(meta::VOTE).cloned()?;
        decode("vote", &bytes).ok()
    }

    /// Returns the term and the encoded record of a log entry, or `None` if the disk does not hold it. If
    /// `durable` is set, only synced data is considered. Used to compare the logs of members.
    #[must_use]
    pub fn entry(&self, index: u64, durable: bool) -> Option<(u64, Bytes)> {
        let bytes = {
            let state = self.lock();
            let tables = if durable { &state.durable } else { &state.visible };
            tables.get(&Family::Log)?.get(&number_key(index)[..])?.clone()
        };
        Some((LogRecord::term_in(&bytes).ok()?, bytes))
    }

    /// Returns the encoded Raft snapshot, if any. Used to compare the snapshots of members.
    #[must_use]
    pub fn snapshot(&self) -> Option<Bytes> {
        self.lock().visible.get(&Family::Meta)?.get(meta::SNAPSHOT).cloned()
    }

    /// Returns `true` if the disk has any durable data.
    #[must_use]
    pub fn holds_anything(&self) -> bool {
        self.lock().durable.values().any(|table| !table.is_empty())
    }

    /// Returns `true` if this log entry is durable.
    ///
    /// The log may have no record at `index`, for example after a purge. The entry then counts as durable if
    /// the durable state has been applied up to that index.
    #[must_use]
    pub fn holds(&self, index: u64, entry: &(u64, Bytes)) -> bool {
        if let Some(found) = self.entry(index, true) {
            return found == *entry;
        }
        let applied = {
            let state = self.lock();
            let bytes = state.durable.get(&Family::Meta).and_then(|table| table.get(meta::APPLIED).cloned());
            bytes.and_then(|bytes| decode::<Applied>("applied state", &bytes).ok())
        };
        applied.and_then(|applied| applied.log).is_some_and(|log| log.index >= index)
    }

    /// Returns the last applied log index in the durable state, or zero if there is none.
    #[must_use]
    pub fn durably_applied(&self) -> u64 {
        self.durable_state().and_then(|applied| applied.log).map_or(0, |log| log.index)
    }

    /// Returns the tip's height in the durable state, or zero if there is none.
    #[must_use]
    pub fn durable_tip(&self) -> Height {
        self.durable_state().map_or(Height(0), |applied| applied.tip.height)
    }

    fn durable_state(&self) -> Option<Applied> {
        let bytes = self.lock().durable.get(&Family::Meta)?.get(meta::APPLIED).cloned()?;
        decode("applied state", &bytes).ok()
    }

    /// Returns the number of times that `Backend::reopen` has reopened this disk.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.lock().generation
    }

    /// Returns the total number of batches written.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.lock().writes
    }

    /// Returns the total number of successful syncs.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.lock().syncs
    }

    /// Returns the number of batches that a crash could lose now.
    #[must_use]
    pub fn unsynced(&self) -> usize {
        self.lock().unsynced.len()
    }

    /// Returns `true` if a hook has cut the power and `crash` has not been called since.
    #[must_use]
    pub fn powered_off(&self) -> bool {
        self.lock().powered_off
    }

    /// Returns a backend on this disk for a new simulated process.
    #[must_use]
    pub fn attach(&self) -> Memory {
        let epoch = self.lock().epoch;
        Memory { disk: self.clone(), epoch, closed: Mutex::new(false) }
    }

    fn run_hook(&self, effect: Effect) -> Result<(), StoreError> {
        // Call the hook without holding the lock, because it may access the disk.
        let hook = self.lock().hook.clone();
        match hook.map_or(EffectOutcome::Continue, |hook| hook(effect)) {
            EffectOutcome::Continue => Ok(()),
            EffectOutcome::Fail(error) => Err(error),
            EffectOutcome::PowerOff => {
                self.lock().powered_off = true;
                Err(power_off())
            }
        }
    }
}

impl DiskState {
    /// Clears the damage of all records that `batch` overwrites or deletes.
    fn clear_damage(&mut self, batch: &Batch) {
        if self.damaged.is_empty() {
            return;
        }
        for operation in &batch.operations {
            match operation {
                Operation::Put(family, key, _) | Operation::Delete(family, key) => {
                    self.damaged.remove(&(*family, key.clone()));
                }
                Operation::DeleteRange(family, from, to) => {
                    self.damaged.retain(|(other, key)| other != family || key < from || key >= to);
                }
            }
        }
    }

    fn verify_checksum(&mut self, family: Family, key: &[u8]) -> Result<(), StoreError> {
        if self.damaged.is_empty() || !self.damaged.iter().any(|(other, at)| *other == family && at == key) {
            return Ok(());
        }
        self.damage_seen += 1;
        Err(StoreError::Corrupt(format!("a checksum in {} does not fit", family.name())))
    }
}

/// The error message of a disk without power. Backends attached before a crash also fail with it.
pub const POWER_OFF: &str = "power off";

fn power_off() -> StoreError {
    StoreError::Io(POWER_OFF.into())
}

fn apply(tables: &mut Tables, batch: Batch) {
    for operation in batch.operations {
        match operation {
            Operation::Put(family, key, value) => {
                tables.entry(family).or_default().insert(key, value);
            }
            Operation::Delete(family, key) => {
                tables.entry(family).or_default().remove(&key);
            }
            Operation::DeleteRange(family, from, to) => {
                tables.entry(family).or_default().retain(|key, _| *key < from || *key >= to);
            }
        }
    }
}

/// The backend through which one simulated process accesses a `Disk`.
#[derive(Debug)]
pub struct Memory {
    disk: Disk,
    epoch: u64,
    closed: Mutex<bool>,
}

impl Memory {
    fn live(&self) -> Result<MutexGuard<'_, DiskState>, StoreError> {
        if *self.closed.lock() {
            return Err(StoreError::closed());
        }
        let state = self.disk.lock();
        if state.powered_off || state.epoch != self.epoch {
            return Err(power_off());
        }
        Ok(state)
    }
}

impl Backend for Memory {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let mut state = self.live()?;
        state.verify_checksum(family, key)?;
        Ok(state.visible.get(&family).and_then(|table| table.get(key)).cloned())
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let mut state = self.live()?;
        let Some(table) = state.visible.get(&family) else { return Ok(vec![]) };
        if is_empty(&range) {
            return Ok(vec![]);
        }
        let pair = |(key, value): (&Bytes, &Bytes)| (key.clone(), value.clone());
        let found = table.range::<[u8], _>(range);
        let found: Vec<(Bytes, Bytes)> = match direction {
            Direction::Forward => found.take(limit).map(pair).collect(),
            Direction::Reverse => found.rev().take(limit).map(pair).collect(),
        };
        for (key, _) in &found {
            state.verify_checksum(family, key)?;
        }
        Ok(found)
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        drop(self.live()?);
        self.disk.run_hook(Effect::BeforeWrite)?;
        {
            let mut state = self.live()?;
            if batch.only_in.is_some_and(|generation| generation != state.generation) {
                return Err(StoreError::reopened());
            }
            state.writes += 1;
            state.clear_damage(&batch);
            apply(&mut state.visible, batch.clone());
            state.unsynced.push(batch);
        }
        self.disk.run_hook(Effect::AfterWrite)
    }

    fn sync(&self) -> Result<(), StoreError> {
        drop(self.live()?);
        self.disk.run_hook(Effect::BeforeSync)?;
        {
            let mut state = self.live()?;
            state.syncs += 1;
            let batches = std::mem::take(&mut state.unsynced);
            for batch in batches {
                apply(&mut state.durable, batch);
            }
        }
        self.disk.run_hook(Effect::AfterSync)
    }

    fn freeze(&self, read: &mut ReadView<'_>) -> Result<(), StoreError> {
        let (tables, damaged) = {
            let state = self.live()?;
            (state.visible.clone(), state.damaged.clone())
        };
        read(&Frozen { tables, damaged })
    }

    fn wait_to_sync(&self, go: SyncContinuation) -> Option<SyncContinuation> {
        // Call `wait` without holding the lock, because the continuation accesses the disk.
        let wait = self.disk.lock().sync_wait.clone();
        match wait {
            Some(wait) => wait(go),
            None => Some(go),
        }
    }

    /// Runs the write and sync hooks, so that a device that rejects writes also fails to reopen.
    fn reopen(&self, is_ours: &dyn Fn(&ReadMeta<'_>) -> Result<(), StoreError>) -> Result<(), StoreError> {
        drop(self.live()?);
        self.disk.run_hook(Effect::BeforeWrite)?;
        self.disk.run_hook(Effect::BeforeSync)?;
        let mut state = self.live()?;
        let keep = state.kept_at_reopen.unwrap_or(Keep::All);
        state.drop_unsynced(keep);
        state.generation += 1;
        drop(state);
        is_ours(&|key| self.get(Family::Meta, key))
    }

    fn generation(&self) -> u64 {
        self.disk.lock().generation
    }

    fn close(&self) {
        *self.closed.lock() = true;
    }
}

/// A point-in-time copy of the visible data.
struct Frozen {
    tables: Tables,
    damaged: BTreeSet<(Family, Bytes)>,
}

impl View for Frozen {
    fn each(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        visit: &mut Visit<'_>,
    ) -> Result<(), StoreError> {
        if is_empty(&range) {
            return Ok(());
        }
        let Some(table) = self.tables.get(&family) else { return Ok(()) };
        for (key, value) in table.range::<[u8], _>(range) {
            if self.damaged.contains(&(family, key.clone())) {
                return Err(StoreError::Corrupt(format!("a checksum in {} does not fit", family.name())));
            }
            if visit(key, value).is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// Returns `true` if the bounds enclose no keys. Callers check this first, because `BTreeMap::range` can
/// panic on such bounds.
pub(crate) fn is_empty(range: &(Bound<&[u8]>, Bound<&[u8]>)) -> bool {
    match range {
        (Bound::Included(from), Bound::Included(to)) => from > to,
        (Bound::Included(from) | Bound::Excluded(from), Bound::Excluded(to))
        | (Bound::Excluded(from), Bound::Included(to)) => from >= to,
        (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
    }
}
