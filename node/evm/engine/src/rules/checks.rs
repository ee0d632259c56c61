//! The checks of a transaction that need no account.

use std::sync::Arc;

use alloy_consensus::Typed2718;
use alloy_consensus::transaction::Transaction;
use alloy_evm::EvmEnv;
use alloy_primitives::{Address, TxKind};
use revm::context::CfgEnv;
use revm::context::result::InvalidTransaction;
use revm::handler::validation::validate_initial_tx_gas_with_gas_params;
use revm::primitives::hardfork::SpecId;

use super::chain::Chain;
use super::envelope::Sent;
use super::ev_tx::{self, Prices, SignedEvTx};
use super::fees::floor;
use super::pending::PendingTx;
use super::runnable::Runnable;
use super::tx::{Refusal, Rules, max_gas_limit};
use super::upcoming::Upcoming;

/// The time by which the clock of the member that has admitted a transaction may be ahead of a block, in seconds.
const MAX_CLOCK_LEAD_SECS: u64 = 60;

impl Upcoming<'_> {
    /// Runs the checks of a transaction that need no account.
    ///
    /// The fee is not compared with the base fee. The base fee can fall, so a fee that is too low now may be enough
    /// later.
    pub(crate) fn check(&self, tx: &PendingTx) -> Result<(), Refusal> {
        match (&tx.decoded, self.rules) {
            (Some(sent), _) => check(self, sent),
            (None, Rules::EvReth) => SignedEvTx::decode(&tx.raw.0)?.tx.check(self, Some(tx.sender)),
            (None, Rules::Ethereum | Rules::Extended) => Err(Refusal::Type(tx.raw.0[0])),
        }?;
        let cap = self.usable_gas();
        if tx.gas_limit > cap {
            return Err(Refusal::GasCap { cap, gas: tx.gas_limit });
        }
        Ok(())
    }

    /// Like `check`, for a transaction that a member has acknowledged. Around a fork, that member's clock may have been
    /// on the other side of it. The transaction is therefore refused only if it is invalid on both sides.
    pub(crate) fn check_acknowledged(&self, tx: &PendingTx) -> Result<(), Refusal> {
        let check_at = |time| Upcoming::at(self.rules, self.chain, self.head, time).check(tx);
        let soon = self.env.block_env.timestamp.saturating_to::<u64>().saturating_add(MAX_CLOCK_LEAD_SECS);
        self.check(tx)
            .or_else(|refusal| check_at(self.head.timestamp).or_else(|_| check_at(soon)).map_err(|_| refusal))
    }
}

/// Checks a transaction against the rules of `block`.
pub(crate) fn check(block: &Upcoming<'_>, tx: &Sent) -> Result<(), Refusal> {
    let (chain, env, prices) = (block.chain, &block.env, block.prices());
    let (spec, cap) = (env.cfg_env.spec, revm::context::Cfg::tx_gas_limit_cap(&env.cfg_env));
    let (number, batch) = (block.number(), tx.batch());
    let extensions = chain.extensions_at(number);
    if let Some(batch) = batch {
        if !chain.has_batches_at(number) {
            return Err(Refusal::Type(ev_tx::TYPE));
        }
        batch.signed().tx.check_calls()?;
    }
    check_chain_id(chain, tx.inner())?;
    // With an admin, the deployers are in the state.
    if tx.is_create()
        && chain.deploy_admin_at(number).is_none()
        && extensions.is_some_and(|extensions| !extensions.may_deploy(tx.signer(), number))
    {
        return Err(Refusal::Deployer(tx.signer()));
    }
    if tx.is_eip7702() {
        if !spec.is_enabled_in(SpecId::PRAGUE) {
            return Err(Refusal::Type(tx.ty()));
        }
        if tx.authorization_list().is_none_or(<[_]>::is_empty) {
            return Err(Refusal::NoAuthorizations);
        }
    }
    let limit = revm::context::Cfg::max_initcode_size(&env.cfg_env);
    if tx.kind() == TxKind::Create && tx.input().len() > limit {
        return Err(Refusal::InitCode { size: tx.input().len(), limit });
    }
    check_bounds(env, tx.inner(), prices)?;
    let (as_run, have) = (Runnable::of(tx).env, tx.gas_limit());
    let want = floor::gas(&env.cfg_env, &as_run, batch.map(Arc::as_ref));
    if have < want {
        return Err(Refusal::FloorGas { have, want });
    }
    check_fixed_cost(&env.cfg_env, want)?;
    if let Some(batch) = batch {
        let (intrinsic, floor) = batch.signed().tx.minimum_gas(spec, Some(tx.signer()), prices);
        check_fixed_cost(&env.cfg_env, intrinsic.max(floor))?;
        return batch.signed().tx.check_gas(spec, Some(tx.signer()), prices);
    }
    let prices = &prices.of(spec, tx.value());
    let transfer = ev_tx::transfer_info(spec, Some(tx.signer()), tx.kind(), tx.value());
    let has_state_gas = env.cfg_env.enable_amsterdam_eip8037;
    match validate_initial_tx_gas_with_gas_params(&as_run, spec, prices, false, has_state_gas, cap, transfer)
    {
        Ok(_) => Ok(()),
        Err(InvalidTransaction::CallGasCostMoreThanGasLimit { initial_gas: want, gas_limit: have }) => {
            Err(Refusal::IntrinsicGas { have, want })
        }
        Err(InvalidTransaction::GasFloorMoreThanGasLimit { gas_floor: want, gas_limit: have }) => {
            Err(Refusal::FloorGas { have, want })
        }
        Err(other) => Err(Refusal::Other(other.to_string())),
    }
}

/// Checks that a transaction is signed for this chain, or for every chain.
fn check_chain_id(chain: &Chain, tx: &impl Transaction) -> Result<(), Refusal> {
    let want = chain.id();
    match tx.chain_id().filter(|id| *id != want) {
        Some(id) => Err(Refusal::Sender(format!("invalid chain id for signer: have {id} want {want}"))),
        None => Ok(()),
    }
}

/// Checks the gas that a transaction uses before it runs. From Amsterdam on, a block reserves only Osaka's cap for it,
/// even if the gas limit is higher.
pub(crate) fn check_fixed_cost(cfg: &CfgEnv, gas: u64) -> Result<(), Refusal> {
    let cap = revm::context::Cfg::tx_gas_limit_cap(cfg);
    if cfg.enable_amsterdam_eip8037 && gas > cap {
        Err(Refusal::FloorGas { have: cap, want: gas })
    } else {
        Ok(())
    }
}

/// Checks the upper bounds of a transaction's gas limit, tip and nonce.
fn check_bounds(env: &EvmEnv, tx: &impl Transaction, prices: Prices) -> Result<(), Refusal> {
    let cap = max_gas_limit(&env.cfg_env);
    // ev-reth's draft of Amsterdam has no such cap.
    let is_capped = prices == Prices::Ethereum || !env.cfg_env.enable_amsterdam_eip8037;
    if is_capped && tx.gas_limit() > cap {
        return Err(Refusal::GasCap { cap, gas: tx.gas_limit() });
    }
    if tx.gas_limit() > env.block_env.gas_limit {
        return Err(Refusal::BlockGas);
    }
    if tx.max_priority_fee_per_gas().is_some_and(|tip| tip > tx.max_fee_per_gas()) {
        return Err(Refusal::TipAboveFee);
    }
    if tx.nonce() == u64::MAX {
        return Err(Refusal::NonceMax);
    }
    Ok(())
}

impl ev_tx::EvTx {
    /// Checks the transaction against the rules of ev-reth's `block`. Since Amsterdam, a call to the sender itself needs
    /// less gas.
    pub(super) fn check(&self, block: &Upcoming<'_>, sender: Option<Address>) -> Result<(), Refusal> {
        self.check_calls()?;
        let terms = self.terms();
        check_chain_id(block.chain, &terms)?;
        check_bounds(&block.env, &terms, Prices::EvReth)?;
        self.check_gas(block.env.cfg_env.spec, sender, Prices::EvReth)
    }
}
