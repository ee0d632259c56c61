//! Receipts of every transaction type, in the form that the receipts root commits to.

use alloy_consensus::ReceiptWithBloom;
use alloy_evm::Evm;
use alloy_evm::eth::receipt_builder::{ReceiptBuilder, ReceiptBuilderCtx};
use alloy_primitives::Bloom;
use alloy_rpc_types_eth::AnyReceiptEnvelope;

use super::keccak;
use crate::rules::envelope::{Envelope, TxType};
use crate::state::tables::ReceiptRecord;

/// A receipt with its type and its bloom filter.
pub type Receipt = AnyReceiptEnvelope;

impl From<ReceiptRecord> for Receipt {
    fn from(ReceiptRecord { kind, success, cumulative_gas_used, logs }: ReceiptRecord) -> Self {
        let mut logs_bloom = Bloom::ZERO;
        for log in &logs {
            logs_bloom.m3_2048_hashed(&keccak::hash(log.address.as_slice()));
            for topic in log.topics() {
                logs_bloom.m3_2048_hashed(&keccak::hash(topic.as_slice()));
            }
        }
        let receipt = alloy_consensus::Receipt { status: success.into(), cumulative_gas_used, logs };
        Self { inner: ReceiptWithBloom { receipt, logs_bloom }, r#type: kind }
    }
}

/// Creates the receipts for a block executor.
#[derive(Clone, Copy, Debug)]
pub struct Receipts;

impl ReceiptBuilder for Receipts {
    type Transaction = Envelope;
    type Receipt = Receipt;

    fn build_receipt<E: Evm>(&self, ctx: ReceiptBuilderCtx<'_, TxType, E>) -> Receipt {
        Receipt::from(ReceiptRecord {
            kind: ctx.tx_type.0,
            success: ctx.result.is_success(),
            cumulative_gas_used: ctx.cumulative_gas_used,
            logs: ctx.result.into_logs(),
        })
    }
}
