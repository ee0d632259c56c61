//! The `pending` block: the pool's ready transactions, executed in memory on top of the latest block.
//!
//! The block is built when a request needs it, and shared until the head, the pool or the second changes. If the
//! pool has only appended transactions, the previous block is extended. One request builds at a time, within a
//! fraction of a request's budget. The result is never stored. With a private pool, the block is empty.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use alloy_consensus::transaction::Transaction as _;
use alloy_consensus::{Header, Typed2718};
use alloy_eips::eip2718::Encodable2718;
use alloy_hardforks::EthereumHardforks;
use baton_evm_engine::Chain;
use baton_evm_engine::execution::receipt::Receipt;
use baton_evm_engine::rules::deposit;
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::rules::runnable::Runnable;
use baton_evm_engine::state::tables::{BlockRecord, ReceiptRecord};
use baton_messages::sync::Mutex;
use revm::database::Cache;

use super::Api;
use super::block_gas::BlockGas;
use super::budget::{Budget, Limits, Work};
use super::error::RpcError;
use super::estimate::TRANSFER_GAS;
use super::sandbox::Sandbox;
use super::view::{NextBlock, View};

mod shown;

/// Maximum number of transactions that are taken from the pool.
const MAX_CANDIDATES: usize = 20_000;

/// A build may take this fraction of a request's timeout.
const TIMEOUT_DIVISOR: u32 = 10;

/// The block may take this fraction of a request's memory.
const MEMORY_DIVISOR: usize = 4;

/// The latest pending block, shared between requests.
#[derive(Debug, Default)]
pub(super) struct Latest {
    /// Number of builds that have begun.
    begun: AtomicU64,
    built: Mutex<Option<Built>>,
}

impl Latest {
    pub(super) fn clear(&self) {
        *self.built.lock() = None;
    }
}

#[derive(Debug)]
struct Built {
    block: Arc<NextBlock>,
    pool_version: u64,
    /// The value of `Latest::begun` for this build.
    sequence: u64,
}

impl NextBlock {
    /// Returns the gas that the block has used after each transaction.
    pub(super) fn cumulative_gas(&self) -> impl Iterator<Item = u64> {
        self.receipts.iter().map(Receipt::cumulative_gas_used)
    }

    fn time(&self) -> u64 {
        self.env.block_env.timestamp.saturating_to()
    }

    /// Returns whether `ready` begins with the transactions that this block has tried.
    fn is_prefix_of(&self, ready: &[Arc<Sent>]) -> bool {
        self.tried.len() <= ready.len() && self.tried.iter().zip(ready).all(|(hash, tx)| hash == tx.tx_hash())
    }

    /// Executes a transaction and adds it to the block, unless it is invalid or does not fit.
    fn append(&mut self, chain: &Chain, sandbox: &mut Sandbox<'_>, tx: &Arc<Sent>) -> Result<(), RpcError> {
        self.tried.push(*tx.tx_hash());
        if tx.gas_limit() > self.gas.available(&self.env) || sandbox.bars(tx)? {
            return Ok(());
        }
        let Ok(done) = sandbox.run(&Runnable::of(tx))? else { return Ok(()) };
        let logs = done.result.logs();
        if chain.is_prague_active_at_timestamp(self.time()) && !deposit::are_valid(chain, logs) {
            return Ok(());
        }
        let log_bytes: usize = logs.iter().map(|log| 256 + log.data.data.len()).sum();
        sandbox.budget().hold(size_of::<Receipt>() + log_bytes + tx.encode_2718_len());
        self.gas.add(done.result.gas());
        let receipt = ReceiptRecord {
            kind: tx.ty(),
            success: done.result.is_success(),
            cumulative_gas_used: self.gas.paid,
            logs: logs.to_vec(),
        };
        self.receipts.push(receipt.into());
        self.txs.push(Arc::clone(tx));
        sandbox.commit(done);
        Ok(())
    }
}

impl Api {
    /// Returns the expected timestamp of the block after `parent`.
    fn next_time(&self, parent: &Header) -> u64 {
        self.shared.clock.next_block_time(parent.timestamp)
    }

    /// Returns the pending block. It reflects every change to the pool that preceded this call.
    pub(super) fn next_block(&self) -> Result<Arc<NextBlock>, RpcError> {
        let block = self.current_or_rebuilt()?;
        // The request reads the parent's state, even if another request has built the block.
        self.block_with_state(Some(block.parent_hash.into()))?;
        Ok(block)
    }

    fn current_or_rebuilt(&self) -> Result<Arc<NextBlock>, RpcError> {
        let (latest, pool) = (&self.next_block, &self.shared.pool);
        let arrived_after = latest.begun.load(Ordering::SeqCst);
        let mut built = latest.built.lock();
        let head = self.stored_header(self.head())?;
        if let Some(Built { block, pool_version, sequence }) = &*built {
            let is_current = *pool_version == pool.version()
                && block.parent_hash == head.hash()
                && block.time() == self.next_time(&head);
            // A build that began after this request arrived is recent enough. So a request waits for at most two
            // builds, however often the pool changes.
            if is_current || *sequence > arrived_after {
                return Ok(Arc::clone(block));
            }
        }
        let sequence = latest.begun.fetch_add(1, Ordering::SeqCst) + 1;
        let pool_version = pool.version();
        // Twice a block's capacity, because the list can begin with transactions that were just executed.
        let gas_limit = self.shared.chain().next_gas_limit(&head);
        let most = usize::try_from(gas_limit / TRANSFER_GAS * 2).unwrap_or(usize::MAX).min(MAX_CANDIDATES);
        // Read the pool before the parent block. A transaction that has left the pool is then in the parent's state.
        let ready = self.listable_pool().map(|pool| pool.ready(most)).unwrap_or_default();
        let previous = built.take().map(|built| built.block);
        let block = self.build_next(self.block_with_state(None)?, &ready, previous)?;
        *built = Some(Built { block: Arc::clone(&block), pool_version, sequence });
        Ok(block)
    }

    /// Builds the block after `parent` from `ready`, continuing `previous` if possible.
    fn build_next(
        &self,
        parent: BlockRecord,
        ready: &[Arc<Sent>],
        previous: Option<Arc<NextBlock>>,
    ) -> Result<Arc<NextBlock>, RpcError> {
        let (chain, time) = (&self.shared.chain(), self.next_time(&parent.header));
        let previous = previous.filter(|block| {
            block.parent_hash == parent.hash && block.time() == time && block.is_prefix_of(ready)
        });
        if let Some(block) =
            previous.as_ref().filter(|block| block.is_closed || block.tried.len() == ready.len())
        {
            return Ok(Arc::clone(block));
        }
        let Limits { timeout, memory_bytes, trace_bytes } = self.config.execution;
        let limits = Limits {
            timeout: timeout / TIMEOUT_DIVISOR,
            memory_bytes: memory_bytes / MEMORY_DIVISOR,
            trace_bytes,
        };
        let budget = Budget::start(limits, Work::Call);
        let view = View::after(self, parent.header.number, &budget);
        let mut sandbox = Sandbox::new(chain.clone(), view, chain.next(&parent.header, time));
        let mut block = match previous {
            Some(previous) => {
                let mut block = NextBlock { record: OnceLock::new(), ..Arc::unwrap_or_clone(previous) };
                sandbox.db.cache = std::mem::take(&mut block.state);
                budget.hold(block.held_bytes);
                block
            }
            None => {
                sandbox.begin_block(parent.hash)?;
                NextBlock {
                    parent: parent.header,
                    parent_hash: parent.hash,
                    env: sandbox.env.clone(),
                    state: Cache::default(),
                    txs: Vec::new(),
                    receipts: Vec::new(),
                    gas: BlockGas::default(),
                    tried: Vec::new(),
                    is_closed: false,
                    held_bytes: 0,
                    record: OnceLock::new(),
                }
            }
        };
        match ready[block.tried.len()..].iter().try_for_each(|tx| block.append(chain, &mut sandbox, tx)) {
            Ok(()) => {}
            // Like the leader, end the block when the budget runs out.
            Err(_) if budget.is_exceeded() => block.is_closed = true,
            Err(error) => return Err(error),
        }
        (block.state, block.held_bytes) = (sandbox.db.cache, budget.held());
        Ok(Arc::new(block))
    }
}
