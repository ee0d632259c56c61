//! The handle through which the JSON-RPC server follows the engine.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use alloy_consensus::Header;
use alloy_primitives::{Address, B256};
use baton_messages::sync::Mutex;
use tokio::sync::watch;

use super::Evm;
use crate::execution::pool_link::PoolLink;
use crate::pool::Pool;
use crate::rules::amendment::LiveChain;
use crate::rules::chain::Chain;
use crate::rules::senders::Senders;
use crate::rules::upcoming::Clock;
use crate::state::database::CodeCache;
use crate::state::tables::BlockRecord;

/// The header and the hash of the last executed block.
type Newest = (Arc<Header>, B256);

/// State shared by the engine and the JSON-RPC server.
#[derive(Clone, Debug)]
pub struct EvmHandle {
    pub rules: LiveChain,
    /// Cache of recovered senders.
    pub senders: Senders,
    /// Pending transactions.
    pub pool: Pool,
    /// The number of the last executed block.
    pub head: Arc<watch::Sender<u64>>,
    /// The node's wall clock.
    pub clock: Clock,
    /// Analysed code for calls. A block analyses each contract only once, and gains nothing from it.
    pub code: CodeCache,
    /// Header of the last executed block. Set only if the engine runs in this process.
    newest: Arc<Mutex<Option<Newest>>>,
    rollbacks: Arc<AtomicU64>,
}

impl EvmHandle {
    /// Creates the shared state with an empty pool and no head block.
    #[must_use]
    pub fn new(rules: impl Into<LiveChain>) -> Self {
        let rules = rules.into();
        Self {
            senders: Senders::default().with_rules(rules.get().tx_rules()),
            rules,
            pool: Pool::default(),
            head: Arc::new(watch::Sender::new(0)),
            clock: Clock::default(),
            code: CodeCache::default(),
            newest: Arc::default(),
            rollbacks: Arc::default(),
        }
    }

    /// Returns the chain with its current amendments.
    #[must_use]
    pub fn chain(&self) -> Arc<Chain> {
        self.rules.get()
    }

    /// Returns the header of the last executed block, or `None` before the chain is initialised.
    #[must_use]
    pub fn newest(&self) -> Option<Arc<Header>> {
        self.newest_with_hash().map(|(header, _)| header)
    }

    /// Like [`EvmHandle::newest`], with the block's hash.
    pub fn newest_with_hash(&self) -> Option<(Arc<Header>, B256)> {
        self.newest.lock().clone()
    }

    /// Returns the account that receives the tips of the next block.
    #[must_use]
    pub fn fee_recipient(&self) -> Address {
        let chain = self.chain();
        self.newest().map_or_else(|| chain.fee_recipient_at(1), |head| chain.next_fee_recipient(&head))
    }

    /// Returns how often the head has moved backwards.
    pub fn rollbacks(&self) -> u64 {
        self.rollbacks.load(Ordering::SeqCst)
    }
}

/// The engine's part of an [`EvmHandle`].
#[derive(Clone)]
pub(crate) struct EngineSide {
    /// The rules of the present call. `Evm::follow_amendments` takes them from `live`.
    pub(crate) chain: Arc<Chain>,
    pub(super) live: LiveChain,
    pub(crate) senders: Senders,
    pub(crate) pool: PoolLink,
    head: Arc<watch::Sender<u64>>,
    newest: Arc<Mutex<Option<Newest>>>,
    rollbacks: Arc<AtomicU64>,
}

impl EngineSide {
    pub(crate) fn of(handle: EvmHandle) -> Self {
        let EvmHandle { rules: live, senders, pool, head, newest, rollbacks, .. } = handle;
        let chain = live.get();
        // The results of blocks depend on the types that are decoded.
        let senders = senders.with_rules(chain.tx_rules());
        Self { chain, live, senders, pool: pool.link(), head, newest, rollbacks }
    }

    pub(super) fn adopt(&mut self, chain: Arc<Chain>) {
        self.senders = self.senders.clone().with_rules(chain.tx_rules());
        self.chain = chain;
    }

    pub(crate) fn set_head(&self, BlockRecord { header, hash, .. }: &BlockRecord) {
        self.show(Arc::new(header.clone()), *hash);
    }

    fn show(&self, header: Arc<Header>, hash: B256) {
        let number = header.number;
        if number < *self.head.borrow() {
            self.rollbacks.fetch_add(1, Ordering::SeqCst);
        }
        *self.newest.lock() = Some((header, hash));
        self.head.send_replace(number);
    }
}

impl Evm {
    /// Shows the server the block to which a sandbox's store has gone back. The engine reloads its state at its next call.
    pub fn show_head(&self, header: Arc<Header>, hash: B256) {
        self.shared.show(header, hash);
    }
}
