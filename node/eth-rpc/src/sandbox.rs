//! Runs transactions in memory, within a request's budget.

use std::rc::Rc;
use std::sync::Arc;

use alloy_evm::block::SystemCaller;
use alloy_evm::eth::EthEvmContext;
use alloy_evm::overrides::{apply_block_overrides, apply_state_overrides};
use alloy_evm::{Evm, EvmEnv};
use alloy_primitives::B256;
use alloy_rpc_types_eth::BlockOverrides;
use alloy_rpc_types_eth::state::StateOverride;
use baton_evm_engine::Chain;
use baton_evm_engine::execution::machine::{Machine, mint, sender_list};
use baton_evm_engine::execution::state_change;
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::rules::proposer;
use baton_evm_engine::rules::runnable::Runnable;
use revm::context::result::{EVMError, ResultAndState};
use revm::context::{Transaction, TxEnv};
use revm::database::{AccountState, CacheDB};
use revm::{DatabaseCommit, DatabaseRef, Inspector};

use super::budget::{Budget, Metered};
use super::error::RpcError;
use super::precompiles::Replaced;
use super::reasons::refused;
use super::view::View;

/// A temporary in-memory overlay on a state.
pub(super) type Scratch<'a> = CacheDB<View<'a>>;

/// The outcome of a transaction that stayed within the budget. An error means that the transaction is invalid.
pub(super) type Outcome = Result<ResultAndState, EVMError<RpcError>>;

/// The state, EVM environment and precompile overrides with which calls run.
pub(super) struct Sandbox<'a> {
    chain: Arc<Chain>,
    pub(super) db: Scratch<'a>,
    pub(super) env: EvmEnv,
    /// Number of logs that the committed transactions emitted.
    pub(super) logs: usize,
    replaced: Replaced,
}

impl<'a> Sandbox<'a> {
    /// Creates a sandbox without overrides.
    pub(super) fn new(chain: Arc<Chain>, view: View<'a>, env: EvmEnv) -> Self {
        Self { chain, db: CacheDB::new(view), env, logs: 0, replaced: Replaced::default() }
    }

    pub(super) fn budget(&self) -> &Rc<Budget> {
        &self.db.db.budget
    }

    /// Applies a request's overrides.
    pub(super) fn overridden(
        mut self,
        state: Option<StateOverride>,
        block: Option<BlockOverrides>,
    ) -> Result<Self, RpcError> {
        if let Some(block) = block {
            let unsupported =
                [("beaconRoot", block.beacon_root.is_some()), ("withdrawals", block.withdrawals.is_some())];
            if let Some((field, _)) = unsupported.iter().find(|(_, is_set)| *is_set) {
                let reason = format!("block override \"{field}\" is not supported for this RPC method");
                return Err(RpcError::params(reason));
            }
            apply_block_overrides(block, &mut self.db, &mut self.env.block_env);
        }
        if let Some(state) = state {
            self.replaced = Replaced::by(&state, &self.chain, &self.env)?;
            let applied = apply_state_overrides(state, &mut self.db);
            self.budget().result()?;
            applied.map_err(|error| RpcError::params(error.to_string()))?;
        }
        Ok(self)
    }

    /// Returns whether the chain's list of senders bars a signed transaction.
    pub(super) fn bars(&mut self, tx: &Sent) -> Result<bool, RpcError> {
        let number = self.env.block_env.number.saturating_to();
        Ok(sender_list::refusal(&self.chain, number, &mut self.db, tx)?.is_some())
    }

    /// Runs the state change and the system calls that precede the transactions of a block.
    pub(super) fn begin_block(&mut self, parent_hash: B256) -> Result<(), RpcError> {
        state_change::apply(&self.chain, self.env.block_env.number.saturating_to(), &mut self.db)?;
        let budget = Rc::clone(self.budget());
        let inspector = Metered::untraced(&budget);
        let mut evm = Machine::inspected(&self.chain, &mut self.db, self.env.clone(), inspector);
        let mut system = SystemCaller::new(&*self.chain);
        let called = system
            .apply_blockhashes_contract_call(parent_hash, &mut evm)
            .and_then(|()| system.apply_beacon_root_contract_call(Some(B256::ZERO), &mut evm));
        budget.result()?;
        called.map_err(|error| RpcError::new(-32603, error.to_string()))
    }

    /// Runs the system calls that follow the transactions of a block since Prague.
    pub(super) fn end_block(&mut self) -> Result<(), RpcError> {
        let budget = Rc::clone(self.budget());
        let inspector = Metered::untraced(&budget);
        let mut evm = Machine::inspected(&self.chain, &mut self.db, self.env.clone(), inspector);
        let called = SystemCaller::new(&*self.chain).apply_post_execution_changes(&mut evm);
        budget.result()?;
        called.map(drop).map_err(|error| RpcError::internal(&error))
    }

    /// Runs a transaction and returns its state changes without committing them.
    pub(super) fn run(&mut self, tx: &(impl Clone + Into<Runnable>)) -> Result<Outcome, RpcError> {
        let meter = Metered::untraced(self.budget());
        self.transact(tx.clone().into(), meter)
    }

    /// Like `run`, for a transaction that is yet to be sent. The pool wants funds for its maximum fee, also where
    /// extensions let a block accept less.
    pub(super) fn run_new(&mut self, tx: &TxEnv) -> Result<Outcome, RpcError> {
        let outcome = self.run(tx)?;
        let balance = self.db.basic_ref(tx.caller)?.unwrap_or_default().balance;
        Ok(outcome.and_then(|done| Ok(tx.ensure_enough_balance(balance).map(|()| done)?)))
    }

    /// Like `run`, with an inspector attached. An invalid transaction is an error.
    pub(super) fn inspect<'b, I>(
        &'b mut self,
        tx: &(impl Clone + Into<Runnable>),
        inspector: I,
    ) -> Result<ResultAndState, RpcError>
    where
        I: Inspector<EthEvmContext<&'b mut Scratch<'a>>>,
    {
        let (tx, env): (Runnable, _) = (tx.clone().into(), self.env.clone());
        let meter = Metered::new(self.budget(), inspector);
        self.transact(tx.clone(), meter)?.map_err(|error| refused(error, &tx, &env))
    }

    pub(super) fn commit(&mut self, mut done: ResultAndState) {
        // Without `strictPrecompiles`, these accounts can have storage but neither code nor a nonce. Once a block has
        // changed such an account, its executor takes unread slots for zero. A replay must have the same results.
        for address in [mint::ADDRESS, proposer::PRECOMPILE] {
            let Some(after) = done.state.get_mut(&address).filter(|after| after.is_touched()) else {
                continue;
            };
            if after.is_empty() {
                after.mark_selfdestruct();
            } else if let Some(before) = self.db.cache.accounts.get_mut(&address)
                && before.info.has_no_code_and_nonce()
            {
                before.account_state = AccountState::StorageCleared;
            }
        }
        self.logs += done.result.logs().len();
        self.db.commit(done.state);
    }

    fn transact<'b, I>(&'b mut self, tx: Runnable, meter: Metered<I>) -> Result<Outcome, RpcError>
    where
        I: Inspector<EthEvmContext<&'b mut Scratch<'a>>>,
    {
        let budget = Rc::clone(self.budget());
        budget.begin_transaction()?;
        let mut evm = Machine::inspected(&self.chain, &mut self.db, self.env.clone(), meter);
        self.replaced.apply(evm.precompiles_mut());
        let outcome = evm.transact_raw(tx);
        budget.result().map(|()| outcome)
    }
}
