//! The steps of a transaction in which ev-reth differs from Ethereum: validation, payment and the calls of a batch.

use std::marker::PhantomData;

use alloy_evm::Database;
use alloy_evm::eth::EthEvmContext;
use alloy_primitives::{Address, U256};
use revm::Inspector;
use revm::context::result::{EVMError, HaltReason, InvalidTransaction};
use revm::context::{Block, JournalTr, Transaction};
use revm::context_interface::journaled_state::JournalCheckpoint;
use revm::context_interface::journaled_state::account::JournaledAccountTr;
use revm::handler::pre_execution::validate_account_nonce_and_code_with_components;
use revm::handler::{EthFrame, FrameResult, Handler, MainnetHandler, post_execution};
use revm::inspector::InspectorHandler;
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::{GasTracker, InitialAndFloorGas};

use super::Revm;
use crate::rules::chain::extensions::Extensions;
use crate::rules::checks::check_fixed_cost;
use crate::rules::deployers;
use crate::rules::envelope::Batch;
use crate::rules::ev_tx::{Call, Prices};
use crate::rules::fees::floor;
use crate::rules::tx::Refusal;

pub(super) type Error<DB> = EVMError<<DB as revm::Database>::Error>;

/// Ethereum's steps.
type Ethereum<DB, I> = MainnetHandler<Revm<DB, I>, Error<DB>, EthFrame>;

/// Runs one transaction under a chain's extensions.
pub(super) struct Extended<'a, DB, I> {
    pub(super) extensions: &'a Extensions,
    /// The number of the block.
    pub(super) number: u64,
    batch: Option<&'a Batch>,
    /// Whether the deployers are in the state, instead of the genesis alone.
    has_deploy_admin: bool,
    evm: PhantomData<(DB, I)>,
}

fn invalid(refusal: Refusal) -> InvalidTransaction {
    InvalidTransaction::Str(refusal.to_string().into())
}

fn require_funds(balance: U256, needed: U256) -> Result<(), InvalidTransaction> {
    if balance >= needed {
        Ok(())
    } else {
        Err(InvalidTransaction::LackOfFundForMaxFee { fee: needed.into(), balance: balance.into() })
    }
}

impl<'a, DB, I> Extended<'a, DB, I> {
    pub(super) const fn new(
        extensions: &'a Extensions,
        number: u64,
        batch: Option<&'a Batch>,
        has_deploy_admin: bool,
    ) -> Self {
        Self { extensions, number, batch, has_deploy_admin, evm: PhantomData }
    }

    /// Returns whether `sender` may create a contract. As in ev-reth, the reads bypass the journal and warm nothing.
    fn may_deploy<D: revm::Database>(&self, database: &mut D, sender: Address) -> Result<bool, D::Error> {
        if !self.has_deploy_admin {
            return Ok(self.extensions.may_deploy(sender, self.number));
        }
        // A caching database expects an account to be loaded before its slots.
        database.basic(deployers::PRECOMPILE)?;
        self.extensions.deployers().may_deploy(sender, |slot| database.storage(deployers::PRECOMPILE, slot))
    }

    fn sponsor(&self) -> Result<Option<Address>, InvalidTransaction> {
        self.batch.map_or(Ok(None), Batch::sponsor).map_err(invalid)
    }

    /// Returns the calls, if there are several. A single call runs like any transaction.
    fn several_calls(&self) -> Option<&'a [Call]> {
        self.batch.map(Batch::calls).filter(|calls| calls.len() > 1)
    }
}

impl<DB: Database, I> Handler for Extended<'_, DB, I> {
    type Evm = Revm<DB, I>;
    type Error = Error<DB>;
    type HaltReason = HaltReason;

    fn validate_initial_tx_gas(&self, evm: &mut Revm<DB, I>) -> Result<InitialAndFloorGas, Error<DB>> {
        let gas_limit = evm.ctx.tx.gas_limit;
        let mut gas = match self.batch {
            Some(batch) => {
                batch.signed().tx.check_calls().map_err(invalid)?;
                let (initial_gas, gas_floor) = batch.signed().tx.minimum_gas(
                    evm.ctx.cfg.spec,
                    Some(evm.ctx.tx.caller),
                    Prices::Ethereum,
                );
                if initial_gas > gas_limit {
                    return Err(
                        InvalidTransaction::CallGasCostMoreThanGasLimit { initial_gas, gas_limit }.into()
                    );
                }
                InitialAndFloorGas::new(initial_gas, gas_floor)
            }
            None => Ethereum::<DB, I>::default().validate_initial_tx_gas(evm)?,
        };
        let gas_floor = gas.floor_gas().max(floor::gas(&evm.ctx.cfg, &evm.ctx.tx, self.batch));
        if gas_floor > gas_limit {
            return Err(InvalidTransaction::GasFloorMoreThanGasLimit { gas_floor, gas_limit }.into());
        }
        check_fixed_cost(&evm.ctx.cfg, gas_floor.max(gas.initial_total_gas())).map_err(invalid)?;
        gas.set_floor_gas(gas_floor);
        Ok(gas)
    }

    /// Unlike in Ethereum, a sender needs funds for the effective gas price only. A sponsor needs them for the
    /// maximum fee.
    fn validate_against_state_and_deduct_caller(
        &self,
        evm: &mut Revm<DB, I>,
        _: &mut InitialAndFloorGas,
    ) -> Result<(), Error<DB>> {
        let EthEvmContext { block, tx, cfg, journaled_state: journal, .. } = &mut evm.ctx;
        if tx.kind.is_create()
            && !self.may_deploy(&mut journal.database, tx.caller).map_err(Error::<DB>::Database)?
        {
            return Err(invalid(Refusal::Deployer(tx.caller)).into());
        }
        let sponsor = self.sponsor()?;
        let mut sender = journal.load_account_with_code_mut(tx.caller)?.data;
        validate_account_nonce_and_code_with_components(&sender.account().info, &*tx, &*cfg)?;
        let blob_price = block.blob_gasprice().unwrap_or_default();
        let cost = tx.effective_balance_spending(block.basefee.into(), blob_price)?;
        let (balance, gas_cost) = (*sender.balance(), cost - tx.value);
        // ev-reth checks value and gas separately even for a sender that is its own sponsor. A creation can then
        // fail for lack of funds before it has raised the nonce.
        let pays_gas =
            sponsor.is_none_or(|sponsor| sponsor == tx.caller && self.extensions.is_strict(self.number));
        require_funds(balance, if pays_gas { cost } else { tx.value })?;
        // A creation raises the nonce when it derives the contract's address.
        if tx.kind.is_call() {
            sender.bump_nonce();
        }
        let Some(sponsor) = sponsor else {
            sender.set_balance(balance - gas_cost);
            return Ok(());
        };
        let mut sponsor = journal.load_account_with_code_mut(sponsor)?.data;
        let balance = *sponsor.balance();
        require_funds(balance, U256::from(tx.gas_limit) * U256::from(tx.gas_price))?;
        sponsor.set_balance(balance - gas_cost);
        Ok(())
    }

    fn execution(
        &mut self,
        evm: &mut Revm<DB, I>,
        checkpoint: JournalCheckpoint,
        gas: &mut GasTracker,
    ) -> Result<Option<FrameResult>, Error<DB>> {
        let Some(calls) = self.several_calls() else {
            return Ethereum::<DB, I>::default().execution(evm, checkpoint, gas);
        };
        evm.ctx.journaled_state.checkpoint_commit();
        self.run_calls(evm, calls, gas, Self::run_exec_loop)
    }

    fn reimburse_caller(&self, evm: &mut Revm<DB, I>, result: &mut FrameResult) -> Result<(), Error<DB>> {
        let Some(sponsor) = self.sponsor()? else {
            return Ethereum::<DB, I>::default().reimburse_caller(evm, result);
        };
        let price = evm.ctx.tx.effective_gas_price(evm.ctx.block.basefee.into());
        let unused =
            result.gas().remaining() + result.gas().reservoir() + result.gas().refunded().unsigned_abs();
        let mut sponsor = evm.ctx.journaled_state.load_account_mut(sponsor)?.data;
        let balance = sponsor.balance().saturating_add(U256::from(price) * U256::from(unused));
        sponsor.set_balance(balance);
        Ok(())
    }

    fn reward_beneficiary(&self, evm: &mut Revm<DB, I>, result: &mut FrameResult) -> Result<(), Error<DB>> {
        if let Some(sink) = self.extensions.base_fee_recipient(self.number, evm.ctx.block.beneficiary) {
            // Only a simulated call can pay less than the base fee.
            let base_fee = u128::from(evm.ctx.block.basefee).min(evm.ctx.tx.gas_price);
            let used = result.gas().spent_sub_refunded().saturating_sub(result.gas().reservoir());
            let amount = U256::from(base_fee) * U256::from(used);
            if !amount.is_zero() {
                evm.ctx.journaled_state.balance_incr(sink, amount)?;
            }
        }
        Ok(post_execution::reward_beneficiary(&mut evm.ctx, result.gas())?)
    }
}

impl<DB: Database, I: Inspector<EthEvmContext<DB>>> InspectorHandler for Extended<'_, DB, I> {
    type IT = EthInterpreter;

    fn inspect_execution(
        &mut self,
        evm: &mut Revm<DB, I>,
        checkpoint: JournalCheckpoint,
        gas: &mut GasTracker,
    ) -> Result<Option<FrameResult>, Error<DB>> {
        let Some(calls) = self.several_calls() else {
            return Ethereum::<DB, I>::default().inspect_execution(evm, checkpoint, gas);
        };
        evm.ctx.journaled_state.checkpoint_commit();
        self.inspect_calls(evm, calls, gas)
    }
}
