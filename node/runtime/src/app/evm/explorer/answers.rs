//! The parts of JSON-RPC results that the explorer shows.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Bytes, U64, U256, address};
use serde::Deserialize;

#[derive(Debug, Deserialize)]
pub(super) struct Header {
    pub(super) number: U64,
}

/// A block with full transactions.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FullBlock {
    pub(super) hash: B256,
    pub(super) miner: Address,
    pub(super) gas_used: U64,
    pub(super) gas_limit: U64,
    pub(super) base_fee_per_gas: Option<U256>,
    pub(super) transactions: Vec<Transaction>,
}

/// A recipient, an amount and call data.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Call {
    /// `None` for the creation of a contract.
    pub(super) to: Option<Address>,
    pub(super) value: U256,
    pub(super) input: Bytes,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Transaction {
    pub(super) hash: B256,
    pub(super) from: Address,
    pub(super) nonce: U64,
    pub(super) gas: U64,
    pub(super) gas_price: Option<U256>,
    pub(super) max_fee_per_gas: Option<U256>,
    pub(super) max_priority_fee_per_gas: Option<U256>,
    /// The sponsor of a transaction of type `0x76`.
    pub(super) fee_payer: Option<Address>,
    #[serde(flatten)]
    pub(super) call: Call,
    /// The calls of a transaction of type `0x76`.
    #[serde(default, rename = "calls")]
    pub(super) batch: Vec<Call>,
}

impl Transaction {
    /// Returns whether an account is the sender or a direct recipient.
    pub(super) fn involves(&self, address: Address) -> bool {
        self.from == address || self.calls().iter().any(|call| call.to == Some(address))
    }

    /// Returns whether the transaction deploys a contract at `address`.
    pub(super) fn creates(&self, address: Address) -> bool {
        self.calls()[0].to.is_none() && self.from.create(self.nonce.to()) == address
    }

    /// Returns the transaction's calls. There is at least one.
    pub(super) fn calls(&self) -> &[Call] {
        if self.batch.is_empty() { std::slice::from_ref(&self.call) } else { &self.batch }
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Receipt {
    pub(super) transaction_hash: B256,
    pub(super) block_hash: B256,
    pub(super) block_number: U64,
    pub(super) status: U64,
    pub(super) gas_used: U64,
    pub(super) effective_gas_price: U256,
    pub(super) contract_address: Option<Address>,
    pub(super) logs: Vec<Log>,
}

impl Receipt {
    pub(super) fn has_failed(&self) -> bool {
        self.status.is_zero()
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Log {
    pub(super) address: Address,
    pub(super) topics: Vec<B256>,
    pub(super) data: Bytes,
    pub(super) block_number: U64,
    pub(super) transaction_hash: B256,
    /// The log's index in its block.
    pub(super) log_index: U64,
}

/// The address in the logs of transfers of the chain's own coin (EIP-7708).
pub(super) const COIN_LOGGER: Address = address!("0xfffffffffffffffffffffffffffffffffffffffe");

impl Log {
    /// Returns whether the log records a transfer of the chain's coin. It looks like that of a token.
    pub(super) fn is_of_coin(&self) -> bool {
        self.address == COIN_LOGGER
    }
}

/// A call frame of `callTracer`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Frame {
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) from: Address,
    pub(super) to: Option<Address>,
    pub(super) value: U256,
    pub(super) input: Bytes,
    pub(super) output: Bytes,
    pub(super) gas_used: U64,
    pub(super) error: Option<String>,
    pub(super) revert_reason: Option<String>,
    pub(super) calls: Vec<Frame>,
}

/// The result of `baton_getTransactionStatus`.
#[derive(Debug, Deserialize)]
#[serde(tag = "status", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(super) enum Status {
    Mined { block_number: U64 },
    Ready { reason: Option<String> },
    Waiting { reason: String },
    Dropped { reason: String },
    Unknown,
}

/// The result of `txpool_contentFrom`: transactions by nonce, without and with a gap before them.
#[derive(Debug, Deserialize)]
pub(super) struct Pooled {
    pub(super) pending: BTreeMap<String, Transaction>,
    pub(super) queued: BTreeMap<String, Transaction>,
}

/// An entry of `ots_getInternalOperations`.
#[derive(Debug, Deserialize)]
pub(super) struct Movement {
    pub(super) from: Address,
    pub(super) to: Address,
    pub(super) value: U256,
}
