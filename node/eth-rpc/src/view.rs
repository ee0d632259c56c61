//! The state that a request reads: the state after a stored block, or after the pending block.

use std::rc::Rc;
use std::sync::{Arc, OnceLock};

use alloy_consensus::Header;
use alloy_eips::BlockId;
use alloy_evm::EvmEnv;
use alloy_primitives::{Address, B256, U256};
use baton_evm_engine::execution::receipt::Receipt;
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::state::database::StateAt;
use baton_evm_engine::state::records;
use baton_evm_engine::state::tables::BlockRecord;
use baton_storage::Backend;
use revm::DatabaseRef;
use revm::database::bal::EvmDatabaseError;
use revm::database::{AccountState, Cache, DbAccount};
use revm::database_interface::DBErrorMarker;
use revm::state::{AccountInfo, Bytecode};

use super::Api;
use super::block_gas::BlockGas;
use super::budget::{Budget, Work};
use super::error::RpcError;

/// Memory per loaded account or slot, in the caller's cache and in the EVM's journal together.
const ENTRY_BYTES: usize = 512;

impl DBErrorMarker for RpcError {}

impl From<EvmDatabaseError<RpcError>> for RpcError {
    fn from(error: EvmDatabaseError<RpcError>) -> Self {
        match error {
            EvmDatabaseError::Database(error) => error,
            other => Self::new(-32603, other.to_string()),
        }
    }
}

/// A read-only state. Every read is charged to the request's budget, and a failed read ends the request.
pub(super) struct View<'a> {
    backend: &'a dyn Backend,
    /// The number of the stored block whose state is read.
    number: u64,
    stored: StateAt<'a>,
    /// The pending block on top of the stored block.
    pub(super) pending: Option<Arc<NextBlock>>,
    pub(super) budget: Rc<Budget>,
}

impl std::fmt::Debug for View<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("View").field("number", &self.number).finish_non_exhaustive()
    }
}

impl<'a> View<'a> {
    /// Creates a view of the state after block `number`.
    pub(super) fn after(api: &'a Api, number: u64, budget: &Rc<Budget>) -> Self {
        let backend = api.backend.as_ref();
        let open = if number == api.head() { StateAt::after_head } else { StateAt::after };
        let stored = open(backend, number).with_code(&api.shared.code);
        Self { backend, number, stored, pending: None, budget: Rc::clone(budget) }
    }

    /// Creates a view of the state after the pending block.
    pub(super) fn pending(api: &'a Api, block: Arc<NextBlock>, budget: &Rc<Budget>) -> Self {
        let parent = block.parent.number;
        Self { pending: Some(block), ..Self::after(api, parent, budget) }
    }

    fn changed(&self, address: Address) -> Option<&DbAccount> {
        self.pending.as_ref()?.state.accounts.get(&address)
    }

    fn charge<T>(&self, bytes: usize, read: Result<T, impl Into<RpcError>>) -> Result<T, RpcError> {
        self.budget.hold(bytes);
        let value = read.map_err(Into::into).inspect_err(|error| self.budget.fail(error.clone()))?;
        self.budget.result().map(|()| value)
    }

    fn stored_hash(&self, number: u64) -> Result<B256, RpcError> {
        match records::block_record(self.backend, number)? {
            Some(block) => Ok(block.hash),
            None => Err(RpcError::pruned(records::first_block(self.backend)?)),
        }
    }
}

impl DatabaseRef for View<'_> {
    type Error = RpcError;

    fn basic_ref(&self, address: Address) -> Result<Option<AccountInfo>, RpcError> {
        let read = self.changed(address).map_or_else(|| self.stored.basic_ref(address), |new| Ok(new.info()));
        self.charge(ENTRY_BYTES, read)
    }

    fn code_by_hash_ref(&self, hash: B256) -> Result<Bytecode, RpcError> {
        if let Some(code) = self.pending.as_ref().and_then(|pending| pending.state.contracts.get(&hash)) {
            return Ok(code.clone());
        }
        let read = self.stored.code_by_hash_ref(hash);
        // The table of jump destinations has one bit per byte.
        self.charge(read.as_ref().map_or(0, |code| code.len() + code.len() / 8), read)
    }

    fn storage_ref(&self, address: Address, slot: U256) -> Result<U256, RpcError> {
        let known = self.changed(address).and_then(|account| {
            let is_cleared =
                matches!(account.account_state, AccountState::StorageCleared | AccountState::NotExisting);
            account.storage.get(&slot).copied().or(is_cleared.then_some(U256::ZERO))
        });
        self.charge(ENTRY_BYTES, known.map_or_else(|| self.stored.storage_ref(address, slot), Ok))
    }

    fn block_hash_ref(&self, number: u64) -> Result<B256, RpcError> {
        // A block override can set a number whose ancestors do not exist in this view.
        if number > self.number {
            return Ok(B256::ZERO);
        }
        // `BLOCKHASH` costs little gas for decoding a whole block record.
        self.budget.proceed()?;
        self.charge(0, self.stored_hash(number))
    }
}

impl Api {
    /// Starts the budget of a request.
    pub(super) fn budget(&self, work: Work) -> Rc<Budget> {
        let start = if self.is_attempt { Budget::start_attempt } else { Budget::start };
        start(self.config.execution, work)
    }

    /// Returns the state after a block, by default the latest, and the environment of that block.
    pub(super) fn view(
        &self,
        id: Option<BlockId>,
        budget: &Rc<Budget>,
    ) -> Result<(View<'_>, EvmEnv), RpcError> {
        if id.is_some_and(|id| id.is_pending()) {
            let block = self.next_block()?;
            let env = block.env.clone();
            return Ok((View::pending(self, block, budget), env));
        }
        let (header, _) = self.header_with_state(id)?;
        let chain = self.shared.chain();
        let mut env = chain.env_of(&header);
        // A sandbox's calls have its own id, also on the blocks of its source.
        env.cfg_env.chain_id = chain.id();
        Ok((View::after(self, header.number, budget), env))
    }
}

/// A prediction of the next block.
#[derive(Clone, Debug)]
pub(super) struct NextBlock {
    pub(super) parent: Header,
    pub(super) parent_hash: B256,
    pub(super) env: EvmEnv,
    /// The accounts, slots and code that the block has read or changed.
    pub(super) state: Cache,
    pub(super) txs: Vec<Arc<Sent>>,
    /// The results of `txs`. They feed the header and the fee history, and are never served as receipts.
    pub(super) receipts: Vec<Receipt>,
    pub(super) gas: BlockGas,
    /// Hashes of all transactions that were tried, in order.
    pub(super) tried: Vec<B256>,
    /// Whether the budget ran out, so that no transaction can be appended.
    pub(super) is_closed: bool,
    /// Memory that the block has been charged for.
    pub(super) held_bytes: usize,
    /// The block with its header. It is computed on demand, because state reads and calls need no state root.
    pub(super) record: OnceLock<BlockRecord>,
}
