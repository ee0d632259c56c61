//! Rules for headers and receipts that this node has not computed itself. This module does no I/O.

use alloy_consensus::constants::EMPTY_WITHDRAWALS;
use alloy_consensus::proofs::calculate_receipt_root;
use alloy_consensus::{Header, TxType};
use alloy_hardforks::EthereumHardforks;
use alloy_primitives::{B256, Bloom, Bytes, U256};

use crate::execution::receipt::Receipt;
use crate::rules::chain::Chain;
use crate::rules::ev_tx;
use crate::rules::fees::{MAX_GAS_LIMIT, MIN_GAS_LIMIT, Parameters};
use crate::state::tables::ReceiptRecord;

/// Returns `violation` as an error unless the rule holds.
pub(crate) const fn require(holds: bool, violation: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(violation) }
}

/// Checks the fields that the genesis determines, for any block but block 0.
pub(crate) fn fixed_fields(chain: &Chain, header: &Header) -> Result<(), &'static str> {
    let (genesis, is_prague) = (chain.genesis(), chain.is_prague_active_at_timestamp(header.timestamp));
    // An admin's values are checked against the parent's announcement, in `succession`.
    let (beneficiary, gas_limit, extra_data) = if chain.has_admin_at(header.number) {
        require(Parameters::decode(&header.extra_data).is_some(), "it announces no valid parameters")?;
        (header.beneficiary, header.gas_limit.clamp(MIN_GAS_LIMIT, MAX_GAS_LIMIT), header.extra_data.clone())
    } else {
        (chain.fee_recipient_at(header.number), genesis.gas_limit, Bytes::new())
    };
    let is_amsterdam = chain.is_amsterdam_active_at_timestamp(header.timestamp);
    let expected = Header {
        beneficiary,
        gas_limit,
        extra_data,
        mix_hash: B256::from(U256::from(header.number)),
        withdrawals_root: Some(EMPTY_WITHDRAWALS),
        blob_gas_used: Some(0),
        parent_beacon_block_root: Some(B256::ZERO),
        base_fee_per_gas: Some(header.base_fee_per_gas.unwrap_or_default()),
        excess_blob_gas: Some(header.excess_blob_gas.unwrap_or_default()),
        requests_hash: is_prague.then(|| header.requests_hash.unwrap_or_default()),
        block_access_list_hash: is_amsterdam.then(|| header.block_access_list_hash.unwrap_or_default()),
        slot_number: is_amsterdam.then_some(header.number),
        parent_hash: header.parent_hash,
        state_root: header.state_root,
        transactions_root: header.transactions_root,
        receipts_root: header.receipts_root,
        logs_bloom: header.logs_bloom,
        number: header.number,
        gas_used: header.gas_used,
        timestamp: header.timestamp,
        ..Header::default()
    };
    require(*header == expected, "a header field differs from the chain's rules")?;
    require(header.gas_used <= header.gas_limit, "it uses more gas than its limit")?;
    // The chain has no blob transactions, so the excess never rises above that of the genesis.
    let most = genesis.excess_blob_gas.unwrap_or(0).saturating_add(genesis.blob_gas_used.unwrap_or(0));
    require(header.excess_blob_gas <= Some(most), "its excess blob gas is too high")
}

/// Checks the fields that a block derives from its parent, except the parent hash. The parent must be block 0, or
/// have passed [`fixed_fields`].
pub(crate) fn succession(chain: &Chain, parent: &Header, child: &Header) -> Result<(), &'static str> {
    require(parent.number.checked_add(1) == Some(child.number), "the numbers are not consecutive")?;
    require(parent.timestamp <= child.timestamp, "the timestamp decreases")?;
    require(
        (child.gas_limit, child.beneficiary)
            == (chain.next_gas_limit(parent), chain.next_fee_recipient(parent)),
        "the gas limit or the fee recipient does not follow from the parent",
    )?;
    // A rise from such a base fee may overflow, and earlier versions did not saturate.
    if parent.base_fee_per_gas.is_some_and(|fee| fee.checked_add(fee / 4).is_none()) {
        return Ok(());
    }
    let env = chain.next(parent, child.timestamp).block_env;
    require(child.base_fee_per_gas == Some(env.basefee), "the base fee does not follow from the parent")?;
    let excess = env.blob_excess_gas_and_price.map_or(0, |blobs| blobs.excess_blob_gas);
    require(child.excess_blob_gas == Some(excess), "the excess blob gas does not follow from the parent")
}

/// Checks the receipts of a block with `txs` transactions against the header's root, bloom and gas.
pub(crate) fn receipts(
    chain: &Chain,
    header: &Header,
    txs: usize,
    records: Vec<ReceiptRecord>,
) -> Result<(), &'static str> {
    require(records.len() == txs, "it has not one receipt per transaction")?;
    let (mut receipts, mut bloom, mut gas) = (Vec::with_capacity(txs), Bloom::ZERO, 0);
    let has_batches = chain.has_batches_at(header.number);
    for record in records {
        require(record.cumulative_gas_used > gas, "a receipt uses no gas")?;
        gas = record.cumulative_gas_used;
        let is_known = TxType::try_from(record.kind).is_ok() || (has_batches && record.kind == ev_tx::TYPE);
        require(is_known, "a receipt has an unknown type")?;
        let receipt = Receipt::from(record);
        bloom.accrue_bloom(receipt.bloom_ref());
        receipts.push(receipt);
    }
    let root = calculate_receipt_root(&receipts);
    require(root == header.receipts_root, "its receipts do not match the receipts root")?;
    require(bloom == header.logs_bloom, "its logs do not match the bloom filter")?;
    // From Amsterdam on, a header counts only the higher of two kinds of gas, but without the refunds of up to a fifth.
    let is_amsterdam = chain.is_amsterdam_active_at_timestamp(header.timestamp);
    let possible = if is_amsterdam { gas / 2..=gas.saturating_add(gas / 4) } else { gas..=gas };
    require(possible.contains(&header.gas_used), "its receipts do not match the gas used")
}
