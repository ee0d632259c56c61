//! The built-in engine: a key-value app.
//!
//! A transaction is the bytes `key=value`, as in testapp, ev-node's example application. Every node skips
//! malformed transactions in the same way, so no block can fail with `EngineError::Poison` (P10). The state
//! root comes from an incrementally updated hash tree (ADR 0004).
//!
//! Executing a block writes one unsynced batch. The batch holds the values, the tree nodes, the undo record
//! and the app's *position*: its last executed block and state root. The block itself is always written to
//! the store's write-ahead log first. After a crash the engine can therefore be behind the stored blocks, but
//! never ahead of them (P4). The missing blocks are executed again.

use std::sync::Arc;

use async_trait::async_trait;
use baton_messages::chain::Block;
use baton_messages::engine::{
    EngineError, EnginePosition, Executed, ExecutionInfo, FilterStatus, FilterTxs, InitChain, PendingTxs,
    TxResult,
};
use baton_messages::sequencer::{Receipt, SubmitError};
use baton_messages::types::{Hash, Height, StateRoot, Tx};
use baton_storage::StateExport;
use baton_storage::backend::{Backend, Batch, Family, StoreError};
use bytes::Bytes;
use hashbrown::HashMap;
use tracing::warn;

use super::{Execution, ImportProgress, ImportStep};

mod head;
mod pool;
mod state;
mod testapp;
#[cfg(test)]
mod tests;
mod tree;
mod tx;
mod view;
mod written;

use head::{Head, Mark, Replaced, Undo};
pub use pool::Limits as PoolLimits;
use pool::Pool;
use testapp::Testapp;
pub use view::{Listing, Stats, View};
use written::WriteCache;

/// Maximum bytes of old values in one block's undo record. The limit is needed because the whole record is
/// held in memory, and because a record above 64 MiB could not be decoded.
const MAX_UNDO_BYTES: usize = 16 << 20;

/// How state roots are computed. Must be the same on all nodes and must never change for a chain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Roots {
    /// The root of a hash tree, 32 bytes (ADR 0004).
    #[default]
    Tree,
    /// The root of ev-node's testapp: the concatenated text of all assignments since genesis.
    Testapp,
}

impl std::fmt::Display for Roots {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Tree => "tree",
            Self::Testapp => "testapp",
        })
    }
}

/// Settings of the key-value app.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// How state roots are computed.
    pub roots: Roots,
    /// Number of recent blocks that can be rolled back.
    pub undo_blocks: u64,
    /// Limits of the engine's in-memory pool, from which the reaper moves transactions to the sequencer. With
    /// `None`, clients submit directly to the sequencer's durable queue.
    pub pool: Option<PoolLimits>,
}

impl Default for Config {
    fn default() -> Self {
        Self { roots: Roots::Tree, undo_blocks: 1_000, pool: None }
    }
}

/// The key-value app.
pub struct Kv {
    backend: Arc<dyn Backend>,
    config: Config,
    /// The app's position, as stored in its `Head` record. `None` before `init_chain`.
    head: Option<Head>,
    /// Set while memory may differ from the store, as after a failed write. The next call then reloads
    /// `head`.
    needs_reload: bool,
    /// The store's generation when `head` was loaded. The generation changes when the store is reopened or a
    /// snapshot is imported.
    generation: u64,
    pool: Option<Pool>,
    /// The entries that make up the root. `Some` only with `Roots::Testapp`.
    testapp: Option<Testapp>,
    /// Root of the partial tree during a snapshot import.
    imported: Hash,
    /// Cache of the tree's upper levels.
    upper: tree::UpperCache,
    written: WriteCache,
}

/// The reason why the app's state cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The state cannot be read.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The stored state was created with a different `Roots` setting. Continuing would corrupt both the state
    /// and the chain.
    #[error(
        "the state in this store has roots of the kind {has}, but engine.kv_roots is {set}: it must stay as it was when the \
         chain began (in evnode.yaml, or given at every start)"
    )]
    Roots {
        /// The kind of the stored state.
        has: Roots,
        /// The configured kind.
        set: Roots,
    },
}

/// Returns whether a test's failpoint makes the engine compute a wrong state.
#[allow(clippy::missing_const_for_fn, reason = "only without failpoints")]
fn loses_a_write() -> bool {
    fail::fail_point!("kv.lose_write", |_| true);
    false
}

impl Kv {
    /// Opens the app's state in a store. A new store gives an empty state.
    ///
    /// # Errors
    ///
    /// Returns `Engine(Unavailable)` if the disk fails, and `Engine(Corrupt)` if the stored position is
    /// damaged. Returns `Roots` if the state was created with a different `config.roots`.
    pub fn open(backend: Arc<dyn Backend>, config: Config) -> Result<Self, OpenError> {
        let generation = backend.generation();
        let head = Head::load(backend.as_ref()).map_err(EngineError::from)?;
        let height = head.as_ref().map_or(Height(0), |head| head.mark.height);
        let pool = config.pool.map(|limits| Pool::new(limits, height));
        let testapp = load_testapp(config, backend.as_ref())?;
        if let Some(head) = &head
            && let Some(has) =
                kind(backend.as_ref(), testapp.as_ref(), head.mark.root).map_err(EngineError::from)?
            && has != config.roots
        {
            return Err(OpenError::Roots { has, set: config.roots });
        }
        let imported = tree::empty_root();
        Ok(Self {
            backend,
            config,
            head,
            needs_reload: false,
            generation,
            pool,
            testapp,
            imported,
            upper: tree::UpperCache::default(),
            written: WriteCache::default(),
        })
    }

    /// Returns the current state root. `root` is the hash stored in the `Head` record.
    fn state_root(&self, root: Hash) -> StateRoot {
        self.testapp.as_ref().map_or_else(|| StateRoot(root.to_bytes()), Testapp::root)
    }

    fn genesis_root(&self) -> StateRoot {
        match self.config.roots {
            Roots::Tree => StateRoot(tree::empty_root().to_bytes()),
            Roots::Testapp => StateRoot::default(),
        }
    }

    fn first_root(&self) -> Hash {
        if self.testapp.is_some() { Hash::of(&[]) } else { tree::empty_root() }
    }

    /// Returns a read-only view of the state.
    #[must_use]
    pub fn view(&self) -> View {
        View::new(Arc::clone(&self.backend))
    }

    /// Returns the head, or `None` before `init_chain`. Reloads it first if it may be stale.
    fn current_head(&mut self) -> Result<Option<&Head>, EngineError> {
        // A reopened store may have lost the last executed blocks.
        let generation = self.backend.generation();
        if self.needs_reload || generation != self.generation {
            self.head = Head::load(self.backend.as_ref())?;
            self.testapp = load_testapp(self.config, self.backend.as_ref())?;
            self.needs_reload = false;
            self.generation = generation;
        }
        Ok(self.head.as_ref())
    }

    fn head(&mut self) -> Result<Head, EngineError> {
        let head = self.current_head()?.cloned();
        head.ok_or_else(|| EngineError::Unavailable("the chain is not initialised".into()))
    }

    /// Writes the batch together with the new head. Updates the in-memory head only if the write succeeds.
    fn commit(&mut self, mut batch: Batch, head: Head) -> Result<(), EngineError> {
        head.store(&mut batch);
        batch.only_in = Some(self.generation);
        self.needs_reload = true;
        fail::fail_point!("engine.before_write");
        self.backend.write(batch)?;
        fail::fail_point!("engine.after_write");
        self.head = Some(head);
        self.needs_reload = false;
        Ok(())
    }

    /// Adds the value changes and the resulting tree nodes to the batch. Returns the new root.
    fn change<'a>(
        &mut self,
        batch: &mut Batch,
        root: Hash,
        values: impl Iterator<Item = (&'a Bytes, Option<&'a Bytes>)>,
    ) -> Result<Hash, EngineError> {
        let mut changes = Vec::new();
        for (key, value) in values {
            changes.push((Hash::of(key), value.map(|value| Hash::of(value))));
            match value {
                Some(value) => batch.put(Family::KvState, key.clone(), value.clone()),
                None => batch.delete(Family::KvState, key.clone()),
            }
        }
        if self.testapp.is_some() {
            return Ok(root);
        }
        changes.sort_unstable();
        tree::update(self.backend.as_ref(), &mut self.upper, batch, root, &changes).map_err(EngineError::from)
    }

    /// Reads the old values of the changed keys for the undo record, and removes no-op changes from
    /// `changes`.
    ///
    /// Returns `None` if the old values exceed `MAX_UNDO_BYTES`. This can happen even for a small block,
    /// because a short transaction can overwrite a large value.
    fn replaced(
        &self,
        after: Option<Hash>,
        changes: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<Option<Replaced>, StoreError> {
        let (mut old, mut bytes) = (Vec::with_capacity(changes.len()), 0);
        // Read the values one by one, because each may be as large as a block.
        for (key, new) in changes.iter() {
            let value = match self.written.get(after, key) {
                Some(value) => Some(value.clone()),
                None => self.backend.get(Family::KvState, key)?,
            };
            if value.as_ref() != Some(new) {
                bytes += value.as_ref().map_or(0, Bytes::len);
                old.push((key.clone(), value));
            }
            if bytes > MAX_UNDO_BYTES {
                return Ok(None);
            }
        }
        let mut differing = old.iter().map(|(key, _)| key).peekable();
        changes.retain(|(key, _)| differing.next_if_eq(&key).is_some());
        Ok(Some(old))
    }

    fn execute(&mut self, block: &Block) -> Result<Executed, EngineError> {
        let mut head = self.head()?;
        let (height, hash, before) = (block.height(), block.hash(), head.mark);
        if height == before.height
            && let Some(executed) = before.hash
        {
            return if executed == hash {
                Ok(Executed { height, hash, root: self.state_root(before.root), results: Arc::default() })
            } else {
                Err(EngineError::OtherBlock { height, executed, asked: hash })
            };
        }
        if height != before.height.next() {
            return Err(EngineError::NotNext { asked: height, at: before.height });
        }

        let mut results = Vec::with_capacity(block.txs().len());
        let mut changed = HashMap::new();
        let mut sets = vec![];
        let mut applied = 0;
        for tx in block.txs() {
            results.push(match tx::parse(tx) {
                Ok(set) => {
                    applied += 1;
                    if self.testapp.is_some() {
                        sets.push(set);
                    }
                    changed.insert(set.key, set.value);
                    TxResult::Applied(Bytes::new())
                }
                Err(reason) => TxResult::Skipped(reason.to_owned()),
            });
        }
        let owned = |(key, value)| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        let mut changed: Vec<(Bytes, Bytes)> = changed.into_iter().map(owned).collect();
        changed.sort_unstable();
        if !changed.is_empty() && loses_a_write() {
            changed.pop();
        }
        let values = self.replaced(before.hash, &mut changed)?;
        let mut batch = Batch::default();
        let new = changed.iter().map(|(key, value)| (key, Some(value)));
        let mut root = self.change(&mut batch, before.root, new)?;
        if let Some(testapp) = &mut self.testapp {
            // The in-memory entries are ahead of the store until the batch is written.
            self.needs_reload = true;
            root = testapp.execute(&mut batch, height, &sets);
        }
        head.mark =
            Mark { height, hash: Some(hash), root, blocks: before.blocks + 1, txs: before.txs + applied };
        match values {
            Some(values) => {
                Undo { before, values }.store(&mut batch, height);
                prune_undo(&mut batch, &mut head, Height(height.0.saturating_sub(self.config.undo_blocks)));
            }
            None => {
                warn!(%height, at_least = MAX_UNDO_BYTES, "too many changes to undo: the engine cannot roll back past this block");
                prune_undo(&mut batch, &mut head, height);
            }
        }
        self.commit(batch, head)?;
        self.written.executed(before.hash, hash, changed);
        if let Some(pool) = &mut self.pool {
            pool.executed(height, hash, block.txs());
        }
        Ok(Executed { height, hash, root: self.state_root(root), results: Arc::new(results) })
    }

    /// Turns `Corrupt` into the retryable `Unavailable` if the store was reopened during the call.
    ///
    /// After a reopening, `self.head` may differ from the stored state. That difference looks like damage
    /// even if the store is intact.
    fn retry_if_reopened<T>(&self, answer: Result<T, EngineError>) -> Result<T, EngineError> {
        match answer {
            Err(EngineError::Corrupt(reason)) if self.backend.generation() != self.generation => {
                Err(EngineError::Unavailable(format!("the store was reopened: {reason}")))
            }
            answer => answer,
        }
    }

    /// Rolls back the last block.
    fn step_back(&mut self) -> Result<(), EngineError> {
        let mut head = self.head()?;
        let height = head.mark.height;
        let undo = Undo::load(self.backend.as_ref(), height)?;
        let mut batch = Batch::default();
        let old = undo.values.iter().map(|(key, value)| (key, value.as_ref()));
        let mut root = self.change(&mut batch, head.mark.root, old)?;
        if let Some(testapp) = &mut self.testapp {
            self.needs_reload = true;
            root = testapp.step_back(self.backend.as_ref(), &mut batch, height)?;
        }
        if root != undo.before.root || undo.before.height != height.previous() {
            return Err(EngineError::Corrupt(format!(
                "rolling back height {height} gives root {root}, but the recorded root is {}",
                undo.before.root
            )));
        }
        Undo::delete(&mut batch, height, height);
        head.mark = undo.before;
        head.final_height = head.final_height.min(head.mark.height);
        self.commit(batch, head)
    }
}

/// Determines the kind of a stored root. Returns `None` if neither kind matches, which means that the state
/// is damaged.
fn kind(backend: &dyn Backend, testapp: Option<&Testapp>, root: Hash) -> Result<Option<Roots>, StoreError> {
    if tree::has(backend, root)? {
        return Ok(Some(Roots::Tree));
    }
    let hash = match testapp {
        Some(testapp) => testapp.hash(),
        None => Testapp::load(backend)?.hash(),
    };
    Ok((hash == root).then_some(Roots::Testapp))
}

fn load_testapp(config: Config, backend: &dyn Backend) -> Result<Option<Testapp>, EngineError> {
    match config.roots {
        Roots::Tree => Ok(None),
        Roots::Testapp => Testapp::load(backend).map(Some).map_err(EngineError::from),
    }
}

/// Deletes the undo records up to and including `height`, which must not be above the head.
fn prune_undo(batch: &mut Batch, head: &mut Head, height: Height) {
    if height > head.oldest {
        Undo::delete(batch, head.oldest.next(), height);
        head.oldest = height;
    }
}

#[async_trait(?Send)]
impl Execution for Kv {
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        let InitChain { initial_height, chain_id, .. } = genesis;
        if let Some(head) = self.current_head()? {
            if head.chain_id != chain_id || head.initial_height != initial_height {
                return Err(EngineError::Corrupt(format!(
                    "the engine's state is of chain {} from height {}, not of {chain_id} from height {initial_height}",
                    head.chain_id, head.initial_height
                )));
            }
            return Ok(self.genesis_root());
        }
        let height = initial_height.previous();
        let root = self.first_root();
        let mark = Mark { height, hash: None, root, blocks: 0, txs: 0 };
        let head = Head { chain_id, initial_height, mark, final_height: height, oldest: height };
        self.commit(Batch::default(), head)?;
        Ok(self.genesis_root())
    }

    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        let Some(pool) = &mut self.pool else { return Ok(vec![]) };
        request.in_chain.into_iter().for_each(|(hash, place)| pool.found(hash, place));
        Ok(pool.pending(request.max_bytes))
    }

    /// Removes empty transactions and those too large for any block. If a transaction does not fit into this
    /// block, it is postponed together with all later ones, to preserve the order.
    ///
    /// Malformed transactions from the queue stay in the block, because the node has already acknowledged
    /// them to their clients (P3). Execution skips them.
    ///
    /// P3 does not cover forced transactions, which come from DA. With `Roots::Testapp`, malformed forced
    /// transactions are removed, because ev-node's testapp removes them too. A node that kept them would
    /// expect them in the chain, and would wrongly accuse an ev-node proposer of omitting them.
    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        let mut left = Some(request.max_bytes);
        let strict = if self.testapp.is_some() { request.forced } else { 0 };
        let classify = |(place, tx): (usize, &Tx)| {
            let malformed = place < strict && tx::parse(tx).is_err();
            if tx.0.is_empty() || tx.0.len() > request.max_bytes || malformed {
                return FilterStatus::Remove;
            }
            left = left.and_then(|left| left.checked_sub(tx.0.len()));
            if left.is_some() { FilterStatus::Ok } else { FilterStatus::Postpone }
        };
        Ok(request.txs.iter().enumerate().map(classify).collect())
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        let executed = self.execute(&block);
        self.retry_if_reopened(executed)
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        let head = self.head()?;
        if height > head.mark.height {
            return Err(EngineError::NotNext { asked: height, at: head.mark.height });
        }
        if height <= head.final_height {
            return Ok(());
        }
        let head = Head { final_height: height, ..head };
        self.commit(Batch::default(), head)
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        Ok(ExecutionInfo { max_gas: 0 })
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        let Some(Head { mark, final_height, .. }) = self.current_head()?.cloned() else {
            return Ok(EnginePosition::default());
        };
        let root = self.state_root(mark.root);
        Ok(EnginePosition { height: mark.height, hash: mark.hash, root, final_height })
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        let head = self.head()?;
        let (at, oldest) = (head.mark.height, head.oldest);
        if height < oldest {
            return Err(EngineError::CannotRollBack { asked: height, oldest });
        }
        if height > at {
            return Err(EngineError::NotNext { asked: height, at });
        }
        // One batch per block: each batch leaves a consistent state, and memory use stays bounded.
        for _ in height.0..at.0 {
            let stepped = self.step_back();
            self.retry_if_reopened(stepped)?;
        }
        if let Some(pool) = &mut self.pool {
            pool.rolled_back(height);
        }
        self.position().await
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        let mut head = self.head()?;
        if height <= head.oldest {
            return Ok(());
        }
        let mut batch = Batch::default();
        let height = height.min(head.mark.height);
        prune_undo(&mut batch, &mut head, height);
        self.commit(batch, head)
    }

    async fn submit_txs(&mut self, txs: Vec<Tx>) -> Result<Vec<Receipt>, SubmitError> {
        match &mut self.pool {
            Some(pool) => pool.submit(txs),
            None => Err(SubmitError::NotReady("the key-value app runs without a pool".into())),
        }
    }

    async fn export_state(&mut self) -> Result<StateExport, EngineError> {
        self.exported()
    }

    async fn import_state(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        self.import(store, step)
    }
}
