//! The built-in EVM engine: executes committed blocks and returns their state roots.
//!
//! All results of a block are written in one unsynced batch: state, tries, receipts, undo log and the
//! engine's position (how far it has executed). In the store's write-ahead log, that batch comes after the
//! block itself. After a crash, the engine can therefore be behind the stored blocks but never ahead of them
//! (P4). Blocks whose results were lost are executed again.
//!
//! The leader has already executed a block while building it (`building.rs`), and only stores that result.

mod agreement;
mod amending;
mod building;
mod genesis;
mod handle;
pub(crate) mod history;
mod overwrite;
mod precheck;
mod proposer;
mod pruning;
mod repair;
pub mod replay;
mod review;
mod snapshot;
mod working;

use std::sync::Arc;

use alloy_primitives::B256;
use async_trait::async_trait;
use baton_messages::chain::Block;
use baton_messages::engine::{
    BuildBlock, Built, EngineError, EnginePosition, Executed, ExecutionInfo, FilterStatus, FilterTxs,
    InitChain, PendingTxs, TxResult,
};
use baton_messages::history::{EngineHistory, VerifiedHistory};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Hash, Height, StateRoot, Tx};
use baton_ports::engine::{Activity, Execution, ImportProgress, ImportStep};
use baton_storage::backend::Operation;
use baton_storage::{Backend, Batch, Family, Reader, StateExport, StoreError};
use bytes::Bytes;
use tokio::time::Instant;

use self::building::{Candidate, Sealed};
use self::handle::EngineSide;
pub use self::handle::EvmHandle;
use self::history::StoredHistory;
pub use self::overwrite::Field;
pub use self::precheck::precheck;
pub use self::repair::WrongRules;
pub use self::review::Reviewer;
use self::snapshot::Import;
use crate::execution::build::store_block;
use crate::execution::fill::Policy;
use crate::execution::filter::Filter;
use crate::execution::pace::Pace;
use crate::state::records::{HEAD, block_record, head, root};
use crate::state::tables::{self, BlockRecord, Head, Key, damaged};
use crate::state::{self, State, checkpoints};

/// Key under which the key-value app, another engine, stores its position. If this key exists, the store
/// belongs to that app.
const KV_APP_HEAD: &[u8] = b"head";

/// The size from which a block's receipts are stored ahead of its batch.
const LARGE_RECEIPTS_BYTES: usize = 16 << 20;

/// Settings of the EVM engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Number of recent block states to keep for rollbacks and historical queries. Zero keeps all.
    pub keep_states: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self { keep_states: 90_000 }
    }
}

/// The built-in EVM engine.
pub struct Evm {
    pub(crate) backend: Arc<dyn Backend>,
    config: Config,
    checkpoints: Option<checkpoints::Config>,
    pub(crate) shared: EngineSide,
    /// The engine's in-memory state. `None` before `init_chain`.
    at: Option<LoadedState>,
    /// Whether `at` must be reloaded from the store before use. After a failed write, `at` may differ from
    /// the store.
    needs_reload: bool,
    /// The store generation from which `at` was loaded. The generation changes when the store is reopened.
    generation: u64,
    /// The block that this engine built last, until a block is executed.
    candidate: Option<Candidate>,
    pace: Pace,
    policy: Policy,
    observer: working::Observer,
    /// The snapshot import in progress.
    pub(crate) importing: Import,
    /// The source of the cluster's settings record.
    record: Option<Reader>,
}

/// The engine's position, its last executed block, and the `State` that applies changes to accounts and
/// tries.
pub(crate) struct LoadedState {
    pub(crate) head: Head,
    block: BlockRecord,
    pub(crate) state: State,
    checkpoints: checkpoints::Writer,
}

/// Reason why the engine's state cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The store belongs to a different chain.
    #[error("{0}")]
    OtherChain(&'static str),
    /// Blocks were executed under other rules. A rollback repairs the state.
    #[error(transparent)]
    Rules(WrongRules),
}

impl LoadedState {
    fn load(backend: &dyn Backend) -> Result<Option<Self>, StoreError> {
        let Some(head) = head(backend)? else { return Ok(None) };
        let missing =
            || damaged("a block", &format!("that of the engine's position {} is missing", head.number));
        let block = block_record(backend, head.number)?.ok_or_else(missing)?;
        let state = State::new(block.header.state_root);
        Ok(Some(Self { head, block, state, checkpoints: Default::default() }))
    }
}

impl Evm {
    /// Opens the engine's state in a store, which may be empty.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read, belongs to a different engine or genesis, or has blocks
    /// that were executed under different fork rules.
    pub fn open(backend: Arc<dyn Backend>, shared: EvmHandle, config: Config) -> Result<Self, OpenError> {
        let engine = Self::open_for_repair(backend, shared, config)?;
        engine.wrong_rules()?.map_or(Ok(engine), |wrong| Err(OpenError::Rules(wrong)))
    }

    /// Like [`Evm::open`], but accepts blocks that were executed under different rules. Such an engine must be
    /// rolled back or replaced by a snapshot before it executes a block.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read, or belongs to a different engine or genesis.
    pub fn open_for_repair(
        backend: Arc<dyn Backend>,
        shared: EvmHandle,
        config: Config,
    ) -> Result<Self, OpenError> {
        let shared = EngineSide::of(shared);
        let generation = backend.generation();
        if backend.get(Family::KvMeta, KV_APP_HEAD)?.is_some() {
            return Err(OpenError::OtherChain(
                "the store holds the state of a key-value app (engine.kind: kv)",
            ));
        }
        let at = LoadedState::load(backend.as_ref())?;
        if let Some(at) = &at {
            if at.head.genesis != shared.chain.fingerprint() {
                return Err(OpenError::OtherChain(
                    "the chain in this store began with another Ethereum genesis",
                ));
            }
            // No rollback undoes block 0, whose hash depends on whether it has the rules of Prague and Amsterdam.
            let first = block_record(backend.as_ref(), 0)?.map(|first| first.header);
            let forks = |header: alloy_consensus::Header| {
                (header.requests_hash.is_some(), header.slot_number.is_some())
            };
            if first.is_some_and(|first| forks(first) != forks(shared.chain.first_header(B256::ZERO))) {
                return Err(OpenError::OtherChain(
                    "block 0 in this store has other forks than the Ethereum genesis",
                ));
            }
            shared.set_head(&at.block);
        }
        let importing = Import::new(1);
        Ok(Self {
            backend,
            config,
            checkpoints: None,
            shared,
            at,
            needs_reload: false,
            generation,
            candidate: None,
            pace: Pace::default(),
            policy: Policy::default(),
            observer: working::Observer::default(),
            importing,
            record: None,
        })
    }

    /// Keeps trie checkpoints from the next block on, which bound the work per proof. With `None`, the default, the
    /// next block removes all checkpoints.
    #[must_use]
    pub fn with_checkpoints(self, checkpoints: Option<checkpoints::Config>) -> Self {
        Self { checkpoints, ..self }
    }

    fn loaded_state(&mut self) -> Result<Option<&mut LoadedState>, EngineError> {
        // A reopened store may have lost its most recent unsynced writes, so reload the state if the
        // generation has changed.
        let generation = self.backend.generation();
        if self.needs_reload || generation != self.generation {
            self.candidate = None;
            self.at = LoadedState::load(self.backend.as_ref())?;
            if let Some(at) = &self.at {
                self.shared.set_head(&at.block);
            }
            self.needs_reload = false;
            self.generation = generation;
        }
        Ok(self.at.as_mut())
    }

    pub(crate) fn at(&mut self) -> Result<&mut LoadedState, EngineError> {
        self.loaded_state()?.ok_or_else(|| EngineError::Unavailable("the chain is not initialised".into()))
    }

    /// Writes `batch` together with the new position, and updates the in-memory position on success.
    pub(crate) fn commit(
        &mut self,
        mut batch: Batch,
        head: Head,
        block: Option<BlockRecord>,
    ) -> Result<(), EngineError> {
        let position = match &self.at {
            Some(at) if planted(Mutation::PositionLater) => &at.head,
            _ => &head,
        };
        batch.put(Family::KvMeta, HEAD, tables::encode(position));
        batch.only_in = Some(self.generation);
        fail::fail_point!("engine.before_write");
        self.backend.write(batch)?;
        fail::fail_point!("engine.after_write");
        let at = self.at.as_mut().expect("it was read before the batch was made");
        at.head = head;
        if let Some(block) = block {
            at.block = block;
        }
        self.needs_reload = false;
        self.shared.set_head(&at.block);
        Ok(())
    }

    fn execute(&mut self, block: &Block) -> Result<Executed, EngineError> {
        let (height, hash) = (block.height(), block.hash());
        let at = self.at()?;
        let executed = Hash(at.block.chain_hash.0);
        if height.0 == at.head.number && height.0 > 0 {
            return if executed == hash {
                let root = root(at.block.header.state_root);
                Ok(Executed { height, hash, root, results: Arc::default() })
            } else {
                Err(EngineError::OtherBlock { height, executed, asked: hash })
            };
        }
        if height.0 != at.head.number + 1 {
            return Err(EngineError::NotNext { asked: height, at: Height(at.head.number) });
        }
        self.follow_amendments()?;
        self.check_notice(block.header())?;
        self.check_agreement(height.0)?;
        let Sealed { skipped, mut batch, record, state, effort: (changes, sealing) } =
            self.results_of(block)?;
        let began = Instant::now();
        let record = BlockRecord { chain_hash: B256::from(hash.0), ..record };
        store_block(&mut batch, &record);
        store_large_receipts(self.backend.as_ref(), &mut batch, height.0)?;
        self.record_rotation(&mut batch, height.0)?;
        let (number, root) = (record.header.number, root(record.header.state_root));
        let at = self.at.as_mut().expect("it was read above");
        let rules = self.shared.chain.rules_of(&record.header);
        let mut head = Head { number, rules, ..at.head.clone() };
        let keep = if self.config.keep_states == 0 { u64::MAX } else { self.config.keep_states };
        prune_states(self.backend.as_ref(), &mut batch, &mut head, number.saturating_sub(keep))?;
        // The state in memory is now ahead of the store, and must be reloaded if the write fails.
        (at.state, self.needs_reload) = (state, true);
        let read = std::mem::take(&mut at.state.read_nodes);
        at.checkpoints.add_block(
            self.backend.as_ref(),
            &mut batch,
            self.checkpoints,
            &record,
            &head,
            read,
        )?;
        self.commit(batch, head, Some(record))?;
        self.pace.finished(changes, sealing + began.elapsed());
        self.follow_pending_rotation();
        let results = skipped.iter().map(|skipped| match skipped {
            None => TxResult::Applied(Bytes::new()),
            Some(reason) => TxResult::Skipped(reason.to_string()),
        });
        Ok(Executed { height, hash, root, results: Arc::new(results.collect()) })
    }

    /// Reverts the last executed block, as a step of a rollback to block `target`.
    fn revert_last_block(&mut self, target: u64) -> Result<(), EngineError> {
        (self.needs_reload, self.candidate) = (true, None);
        let backend = Arc::clone(&self.backend);
        let at = self.at.as_mut().expect("the caller has read it");
        let (number, record) = (at.head.number, at.block.clone());
        let mut batch = Batch::default();
        let root = at.state.take_back(backend.as_ref(), &mut batch, number)?;
        at.checkpoints.revert_block(backend.as_ref(), &mut batch, &record)?;
        let missing = || EngineError::Corrupt(format!("block {} is missing", number - 1));
        let parent = block_record(backend.as_ref(), number - 1)?.ok_or_else(missing)?;
        if root != parent.header.state_root {
            return Err(EngineError::Corrupt(format!(
                "taking back block {number} gives root {root}, recorded was {}",
                parent.header.state_root
            )));
        }
        let mut head = Head { number: number - 1, ..at.head.clone() };
        // Keep the hash of other rules until the last step, so that an interrupted repair is still detected.
        let chain = &self.shared.chain;
        if head.number == target || head.rules == chain.rules_of(&record.header) {
            head.rules = chain.rules_of(&parent.header);
        }
        head.finalized = head.finalized.min(head.number);
        batch.delete(Family::KvState, Key::Number(record.hash).bytes());
        batch.delete(Family::KvState, Key::Block(number).bytes());
        if !planted(Mutation::ReceiptStays) {
            batch.delete(Family::KvState, Key::Receipts(number).bytes());
        }
        for hash in &record.txs {
            batch.delete(Family::KvState, Key::Place(*hash).bytes());
        }
        self.revert_rotation(&mut batch, number)?;
        self.commit(batch, head, Some(parent))
    }

    /// Turns a corruption error into a temporary error if the store was reopened during the call, so that the
    /// caller retries. A reopened store may have lost recent writes, which can look like corruption.
    fn retryable_if_reopened<T>(&self, answer: Result<T, EngineError>) -> Result<T, EngineError> {
        match answer {
            Err(EngineError::Corrupt(reason)) if self.backend.generation() != self.generation => {
                Err(EngineError::Unavailable(format!("the store was opened again: {reason}")))
            }
            answer => answer,
        }
    }

    fn current_position(&mut self) -> Result<EnginePosition, EngineError> {
        let at = self.at()?;
        Ok(EnginePosition {
            height: Height(at.head.number),
            hash: (at.head.number > 0).then_some(Hash(at.block.chain_hash.0)),
            root: root(at.block.header.state_root),
            final_height: Height(at.head.finalized),
        })
    }
}

/// Takes large receipts out of a committed block's batch, and stores them. Readers find them only through the block
/// record, which stays in the batch.
fn store_large_receipts(backend: &dyn Backend, batch: &mut Batch, number: u64) -> Result<(), StoreError> {
    let is_large = |operation: &mut Operation| {
        matches!(operation, Operation::Put(_, key, value)
            if value.len() >= LARGE_RECEIPTS_BYTES && *key == Key::Receipts(number).bytes())
    };
    match batch.operations.extract_if(.., is_large).next() {
        Some(Operation::Put(family, key, value)) => backend.put_large(family, key, value),
        _ => Ok(()),
    }
}

/// Prunes the states of all blocks with a number less than `below`. The states of the last final block and of
/// all later blocks are always kept, because a rollback may need them.
///
/// Prunes at most 16 states per call, because pruning delays the execution of the current block.
fn prune_states(
    backend: &dyn Backend,
    batch: &mut Batch,
    head: &mut Head,
    below: u64,
) -> Result<(), StoreError> {
    let below = below.min(head.finalized).min(head.oldest + 16);
    while head.oldest < below {
        let next = head.oldest + 1;
        state::forget(batch, next, &state::undo(backend, next)?);
        head.oldest = next;
    }
    Ok(())
}

#[async_trait(?Send)]
impl Execution for Evm {
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        let InitChain { initial_height, chain_id, .. } = genesis;
        if initial_height != Height(1) {
            return Err(EngineError::Corrupt(format!(
                "an Ethereum chain begins with block 1, and the genesis says initial_height {initial_height}"
            )));
        }
        if let Some(at) = self.loaded_state()? {
            if at.head.chain_id != chain_id {
                return Err(EngineError::Corrupt(format!(
                    "the engine holds chain {}, not {chain_id}",
                    at.head.chain_id
                )));
            }
            let first = block_record(self.backend.as_ref(), 0)?;
            let first = first.ok_or_else(|| EngineError::Corrupt("block 0 is missing".into()))?;
            return Ok(root(first.header.state_root));
        }
        self.begin(chain_id).map(root)
    }

    /// Always returns an empty list, because pending transactions are already in the sequencer's queue.
    async fn pending_txs(&mut self, _: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        Ok(vec![])
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        let shared = self.shared.clone();
        let backend = Arc::clone(&self.backend);
        let EngineSide { chain, senders, pool, .. } = &shared;
        let head = &self.at()?.block.header;
        let base_fee = chain.next_base_fee(head);
        let filter = Filter { chain, head, time: head.timestamp, base_fee, senders, pool };
        let judged = filter.judge(&request, |sender| state::account(backend.as_ref(), sender));
        self.retryable_if_reopened(judged.map_err(EngineError::from))
    }

    async fn build_block(&mut self, request: BuildBlock) -> Result<Built, EngineError> {
        let number = self.at()?.head.number + 1;
        self.follow_amendments()?;
        self.check_agreement(number)?;
        let statuses = self.working(|this| this.build(&request)).await.map_err(EngineError::from);
        Ok(Built { statuses: self.retryable_if_reopened(statuses)?, is_executed: true })
    }

    async fn finish_build(&mut self) {
        self.working(Self::seal_candidate).await;
    }

    fn prepare_blocks(&mut self, blocks: Vec<Arc<Block>>) {
        self.shared.senders.recover_ahead(blocks);
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        let answer = self.working(|this| this.execute(&block)).await;
        self.retryable_if_reopened(answer)
    }

    async fn next_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        // The next block reports an error.
        let _ = self.follow_amendments();
        let answer = self.named_proposer(height.0);
        // This request precedes every block, and continues while a lazy chain has none.
        self.follow_pending_rotation();
        self.retryable_if_reopened(answer)
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        let at = self.at()?;
        let finalized = height.0.min(at.head.number);
        if finalized <= at.head.finalized {
            return Ok(());
        }
        let head = Head { finalized, ..at.head.clone() };
        self.needs_reload = true;
        self.commit(Batch::default(), head, None)
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        let chain = Arc::clone(&self.shared.chain);
        Ok(ExecutionInfo { max_gas: chain.next_gas_limit(&self.at()?.block.header) })
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        let answer = self.current_position();
        self.retryable_if_reopened(answer)
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        let at = self.at()?;
        let (oldest, number) = (at.head.oldest, at.head.number);
        if height.0 < oldest {
            return Err(EngineError::CannotRollBack { asked: height, oldest: Height(oldest) });
        }
        if height.0 > number {
            return Err(EngineError::NotNext { asked: height, at: Height(number) });
        }
        while self.at()?.head.number > height.0 {
            let answer = self.revert_last_block(height.0);
            self.retryable_if_reopened(answer)?;
        }
        self.current_position()
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        let answer = self.prune_blocks(height.0);
        self.retryable_if_reopened(answer)
    }

    async fn export_state(&mut self) -> Result<StateExport, EngineError> {
        self.exported()
    }

    async fn import_state(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        self.follow_amendments()?;
        self.import(store, step)
    }

    async fn import_has_other_rules(&mut self, store: &dyn Backend) -> Result<bool, EngineError> {
        Ok(self.importing.has_other_rules(&self.shared.chain, store)?)
    }

    async fn try_import(
        &mut self,
        store: &dyn Backend,
        next: &Block,
    ) -> Result<Option<StateRoot>, EngineError> {
        self.follow_amendments()?;
        self.check_notice(next.header())?;
        Ok(Some(root(self.working(|this| this.trial_root(store, next)).await?)))
    }

    fn report_activity(&mut self, activity: Activity) {
        (self.observer.activity, self.observer.thread) = (activity, working::thread_name());
    }

    fn history(&self) -> Option<Arc<dyn EngineHistory>> {
        Some(Arc::new(StoredHistory { backend: Arc::clone(&self.backend), chain: self.shared.live.clone() }))
    }

    async fn store_history(&mut self, verified: VerifiedHistory) -> Result<(), EngineError> {
        let answer = self.add_history(&verified);
        self.retryable_if_reopened(answer)
    }
}
