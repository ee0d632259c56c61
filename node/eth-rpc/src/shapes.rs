//! The JSON-RPC types of transactions, receipts and blocks. They extend Ethereum's by type `0x76`.

use std::ops::Deref;

use alloy_primitives::Address;
use alloy_rpc_types_eth::{AnyReceiptEnvelope, Log};
use baton_evm_engine::rules::envelope::Envelope;
use serde::Serialize;

pub(crate) type Transaction = alloy_rpc_types_eth::Transaction<Envelope>;
pub(super) type TransactionReceipt = alloy_rpc_types_eth::TransactionReceipt<ReceiptBody>;
pub(crate) type FilterChanges = alloy_rpc_types_eth::FilterChanges<Transaction>;
pub(super) type Block = alloy_rpc_types_eth::Block<Transaction>;

/// The consensus fields of a receipt, and the sponsor of its transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReceiptBody {
    #[serde(flatten)]
    pub(super) receipt: AnyReceiptEnvelope<Log>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fee_payer: Option<Address>,
}

impl Deref for ReceiptBody {
    type Target = AnyReceiptEnvelope<Log>;

    fn deref(&self) -> &Self::Target {
        &self.receipt
    }
}
