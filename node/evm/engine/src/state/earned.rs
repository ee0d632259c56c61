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
    let mut wei = match chain.extensions().and_then(|all| all.base_fee_recipient(number, beneficiary)) {
        Some(recipient) if !recipient.is_zero() => u128::from(base_fee) * u128::from(block.header.gas_used),
        _ => 0,
    };
    if beneficiary.is_zero() || block.included.is_empty() {
        return Ok(Some(wei));
    }
    let Some(receipts) = records::receipts(store, number)? else { return Ok(None) };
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
