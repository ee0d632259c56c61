//! The fees that a block paid to the chain's operator.

use alloy_consensus::transaction::Transaction;
use baton_messages::types::Tx;
use baton_storage::{Backend, StoreError};

use super::records;
use super::tables::damaged;
use crate::rules::chain::Chain;
use crate::rules::envelope;

/// Returns the tips and base fees of block `number` in wei, without those that are burnt or go to address zero.
/// `txs` are the transactions of the Baton block. Returns `None` if the block is pruned or not executed yet.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn earned(
    chain: &Chain,
    store: &dyn Backend,
    number: u64,
    txs: &[Tx],
) -> Result<Option<u128>, StoreError> {
    let Some(block) = records::block_record(store, number)? else { return Ok(None) };
    let (beneficiary, base_fee) =
        (block.header.beneficiary, block.header.base_fee_per_gas.unwrap_or_default());
    let recipient = chain.extensions().and_then(|all| all.base_fee_recipient(number, beneficiary));
    let earns_base_fee = recipient.is_some_and(|recipient| !recipient.is_zero());
    if block.included.is_empty() || (beneficiary.is_zero() && !earns_base_fee) {
        return Ok(Some(0));
    }
    let Some(receipts) = records::receipts(store, number)? else { return Ok(None) };
    // From Amsterdam on, the header's gas is not the gas that was paid for.
    let paid_gas = receipts.last().map_or(0, |receipt| receipt.cumulative_gas_used);
    let mut wei = if earns_base_fee { u128::from(base_fee) * u128::from(paid_gas) } else { 0 };
    if beneficiary.is_zero() {
        return Ok(Some(wei));
    }
    let mut gas_before = 0;
    for ((position, sender), receipt) in block.included.iter().zip(&block.senders).zip(&receipts) {
        let raw =
            txs.get(*position as usize).ok_or_else(|| damaged("a block", &"a transaction is missing"))?;
        let tx = envelope::executed(&raw.0, Some(*sender))
            .map_err(|error| damaged("an executed transaction", &error))?;
        let gas = receipt.cumulative_gas_used.saturating_sub(gas_before);
        gas_before = receipt.cumulative_gas_used;
        wei = wei.saturating_add(
            tx.effective_tip_per_gas(base_fee).unwrap_or_default().saturating_mul(gas.into()),
        );
    }
    Ok(Some(wei))
}
