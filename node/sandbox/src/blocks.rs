//! Makes blocks with a leader's steps, but without a commit or a signature: build, store, execute.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use baton_base::exit::ExitError;
use baton_evm_engine::embedded::{Field, Reviewer};
use baton_evm_engine::pool::{Ledger, StoreLedger};
use baton_evm_engine::rules::amendment::LiveChain;
use baton_evm_engine::{Chain, Config, Evm, EvmHandle};
use baton_messages::amendment::{Amender, Edit, Plan, Position, Request};
use baton_messages::chain::{Block, Data, Header, Metadata};
use baton_messages::command::{BlockEntry, Verdict};
use baton_messages::engine::{BuildBlock, EngineError, FilterStatus, FilterTxs, InitChain};
use baton_messages::settings::Rules;
use baton_messages::sync::Mutex;
use baton_messages::types::{Height, Term, Timestamp, Tx};
use baton_ports::engine::Execution;
use baton_ports::world::Clock;
use baton_storage::{ForkedStore, Reader, Savepoint, Writer};
use futures::executor::block_on;

use crate::time::{NANOS_PER_SECOND, Time};

/// A block's time budget. Only gas fills a block, so that a test's result does not depend on the machine.
const BUDGET: Duration = Duration::from_hours(24);

/// A chain that one caller at a time extends. The embedded engine never waits, so its calls block.
pub(crate) struct Blocks {
    store: ForkedStore,
    reader: Reader,
    writer: Writer,
    engine: Evm,
    handle: EvmHandle,
    ledger: StoreLedger,
    amender: Reviewer,
    /// The rules of the genesis file.
    rules: Rules,
    /// The server reads it for estimates.
    time: Arc<Mutex<Time>>,
    clock: Arc<dyn Clock>,
}

/// A state of [`Blocks`].
pub(crate) struct Saved {
    store: Savepoint,
    /// The header and the hash of the last block.
    newest: (Arc<alloy_consensus::Header>, B256),
    time: Time,
}

impl Blocks {
    /// Executes the source's remaining blocks. A source without blocks gets its block 1, which may create its Safe.
    pub(crate) fn open(
        store: ForkedStore,
        source: Chain,
        chain_id: u64,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, ExitError> {
        let (reader, backend) = (store.store().reader(), store.store().backend());
        let file = Arc::new(source.forked(chain_id, reader.tip().height.0.max(1) + 1));
        let live = LiveChain::new(Arc::clone(&file), reader.amendment_source()).map_err(ExitError::config)?;
        let time = Arc::new(Mutex::new(Time::default()));
        let mut handle = EvmHandle::new(live.clone());
        handle.clock = {
            let (time, clock) = (Arc::clone(&time), Arc::clone(&clock));
            baton_evm_engine::Clock::new(move || time.lock().of_next_block(seconds(clock.as_ref())))
        };
        let ledger = StoreLedger::new(live, handle.senders.clone(), Arc::clone(&backend));
        let mut blocks = Self {
            amender: Reviewer::new(handle.clone(), Arc::clone(&backend)),
            engine: Evm::open(backend, handle.clone(), Config { keep_states: 0 })
                .map_err(ExitError::config)?,
            ledger: ledger.with_clock(handle.clock.clone()),
            writer: store.store().writer(Box::new(|_| {})),
            rules: file.rules(),
            store,
            reader,
            handle,
            time,
            clock,
        };
        blocks.catch_up()?;
        let last = blocks.newest().0.timestamp;
        blocks.with_time(|time, wall| *time = Time::after(last, wall));
        Ok(blocks)
    }

    fn catch_up(&mut self) -> Result<(), ExitError> {
        let genesis = self.reader.genesis().clone();
        block_on(self.engine.init_chain(InitChain {
            time: genesis.start_time,
            initial_height: genesis.initial_height,
            chain_id: genesis.chain_id,
        }))?;
        let (executed, tip) = (block_on(self.engine.position())?.height, self.reader.tip().height);
        for height in (executed.0 + 1..=tip.0).map(Height) {
            let block = self.reader.block(height)?.ok_or_else(|| {
                ExitError::config(format!(
                    "the source lacks block {height}, which it has not executed: use another"
                ))
            })?;
            block_on(self.engine.execute_block(block))?;
        }
        if tip == Height(0) {
            self.append(Vec::from_iter(self.ledger.safe_creation(1)), genesis.start_time)?;
        }
        Ok(block_on(self.engine.set_final(self.reader.tip().height))?)
    }

    pub(crate) const fn handle(&self) -> &EvmHandle {
        &self.handle
    }

    pub(crate) const fn ledger(&self) -> &StoreLedger {
        &self.ledger
    }

    /// Returns the header and the hash of the last block.
    pub(crate) fn newest(&self) -> (Arc<alloy_consensus::Header>, B256) {
        self.handle.newest_with_hash().expect("the chain has begun")
    }

    /// Calls `change` with the sandbox's clock and the machine's time.
    pub(crate) fn with_time<T>(&self, change: impl FnOnce(&mut Time, u64) -> T) -> T {
        change(&mut self.time.lock(), seconds(self.clock.as_ref()))
    }

    /// Lets the engine choose among `txs` for the next block. Returns a status for each, and the block's time.
    pub(crate) fn build(&mut self, txs: Vec<Tx>) -> Result<(Vec<FilterStatus>, Timestamp), EngineError> {
        let seconds = self.with_time(|time, wall| time.of_next_block(wall));
        let time = Timestamp(seconds * NANOS_PER_SECOND).max(self.reader.tip().time);
        let candidates = FilterTxs { txs, max_bytes: usize::MAX, forced: 0 };
        let built = block_on(self.engine.build_block(BuildBlock { candidates, time, budget: BUDGET }))?;
        Ok((built.statuses, time))
    }

    /// Stores and executes the next block. It is final at once.
    pub(crate) fn append(&mut self, txs: Vec<Tx>, time: Timestamp) -> Result<(), EngineError> {
        let (tip, chain_id) = (self.reader.tip(), self.reader.chain_id().to_owned());
        let height = tip.height.next();
        let metadata = Metadata { chain_id: chain_id.clone(), height, time, ..Metadata::default() };
        let header = Header {
            height,
            time,
            last_header_hash: if tip.height == Height(0) { Default::default() } else { tip.hash.to_bytes() },
            app_hash: block_on(self.engine.position())?.root.0,
            validator_hash: self.reader.amendments().notice(&self.rules, height),
            chain_id,
            ..Header::default()
        };
        let block = Arc::new(Block::committing(header, Data { metadata: Some(metadata), txs }));
        let entry =
            BlockEntry { term: Term(0), block: Arc::clone(&block), tail: None, forced: self.reader.forced() };
        let before = self.store.save();
        let verdict = self.writer.follow_block(entry)?;
        if !matches!(verdict, Verdict::Committed(_)) {
            return Err(EngineError::Corrupt(format!("the store does not take block {height}: {verdict}")));
        }
        block_on(self.engine.execute_block(block)).inspect_err(|_| self.store.restore(&before))?;
        self.with_time(|clock, wall| clock.mined(time.0 / NANOS_PER_SECOND, wall));
        block_on(self.engine.set_final(height))
    }

    pub(crate) fn overwrite(&mut self, address: Address, field: Field) -> Result<(), EngineError> {
        self.engine.overwrite(address, field)
    }

    pub(crate) fn amend(&self, request: &Request, dry_run: bool) -> Result<Plan, String> {
        let recorded = self.reader.amendments();
        let position = Position::Leader { tip: self.reader.tip(), is_paused: true };
        let plan = self.amender.plan(&recorded, request, position)?;
        if !dry_run && plan.edit != Edit::default() {
            self.store.set_amendments(Arc::new(recorded.edited(&plan.edit)));
        }
        Ok(plan)
    }

    pub(crate) fn save(&self) -> Saved {
        Saved { store: self.store.save(), newest: self.newest(), time: self.with_time(|time, _| *time) }
    }

    /// Goes back to a saved state, which invalidates all later ones.
    pub(crate) fn restore(&self, saved: &Saved) {
        self.store.restore(&saved.store);
        self.with_time(|time, _| *time = saved.time);
        let (header, hash) = saved.newest.clone();
        self.engine.show_head(header, hash);
    }

    /// Does the work that [`Self::restore`] leaves to the next use of the store and the engine.
    pub(crate) fn finish_restore(&mut self) -> Result<(), EngineError> {
        block_on(self.engine.position()).map(drop)
    }
}

fn seconds(clock: &dyn Clock) -> u64 {
    clock.now().0 / NANOS_PER_SECOND
}
