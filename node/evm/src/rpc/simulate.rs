//! `eth_simulateV1`: executes blocks of calls on top of an existing block, without persisting them.

mod block;
mod logs;
mod plan;
mod roots;

use alloy_consensus::Header;
use alloy_eips::BlockId;
use alloy_primitives::B256;
use alloy_rpc_types_eth::simulate::{SimulatePayload, SimulatedBlock};
use revm::database::State;
use serde::Deserialize;
use serde_json::Value;

use self::roots::Roots;
use super::Api;
use super::error::RpcError;
use super::to_json;
use super::unsigned::without_signature;
use crate::Chain;
use crate::database::StateAt;

/// A simulation request. Deserialisation rejects unknown block overrides, so that typos are reported.
#[derive(Debug)]
pub(super) struct Request(SimulatePayload);

/// Field names of block overrides, including the aliases used by geth and other clients.
const OVERRIDES: [&str; 17] = [
    "baseFee",
    "baseFeePerGas",
    "beaconRoot",
    "blobBaseFee",
    "blockHash",
    "blockNumber",
    "coinbase",
    "difficulty",
    "feeRecipient",
    "gasLimit",
    "number",
    "parentBeaconBlockRoot",
    "prevRandao",
    "random",
    "time",
    "timestamp",
    "withdrawals",
];

impl<'de> Deserialize<'de> for Request {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        use serde::de::Error;
        let value = Value::deserialize(deserializer)?;
        let blocks = value["blockStateCalls"].as_array().into_iter().flatten();
        let mut names =
            blocks.filter_map(|block| block["blockOverrides"].as_object()).flat_map(|all| all.keys());
        if let Some(name) = names.find(|name| !OVERRIDES.contains(&name.as_str())) {
            return Err(D::Error::custom(format!("unknown field {name:?} in block override")));
        }
        serde_json::from_value(value).map(Self).map_err(D::Error::custom)
    }
}

/// State of a running simulation.
struct Simulation<'a> {
    chain: &'a Chain,
    state: State<StateAt<'a>>,
    roots: Roots<'a>,
    parent: Header,
    parent_hash: B256,
    /// Remaining gas budget of the whole simulation.
    gas: u64,
    /// Whether calls are validated like real transactions, except for the signature.
    validates: bool,
    transfers: bool,
    full_txs: bool,
}

impl Api {
    /// Handles `eth_simulateV1`, running each block on top of the previous one.
    pub(super) fn simulate(&self, request: Request, id: Option<BlockId>) -> Result<Vec<Value>, RpcError> {
        let Request(request) = request;
        let (backend, base) = (self.backend.as_ref(), self.block_with_state(id)?);
        let blocks = plan::plan(request.block_state_calls, &base.header)?;
        let database = StateAt::after(backend, base.header.number);
        let mut simulation = Simulation {
            chain: &self.shared.chain,
            state: State::builder().with_database(database).with_bundle_update().build(),
            roots: Roots::new(backend, base.header.clone()),
            parent: base.header,
            parent_hash: base.hash,
            gas: self.config.call_gas,
            validates: request.validation,
            transfers: request.trace_transfers,
            full_txs: request.return_full_transactions,
        };
        blocks.into_iter().map(|block| simulation.run(block).and_then(as_json)).collect()
    }
}

fn as_json(block: SimulatedBlock) -> Result<Value, RpcError> {
    let mut block = to_json(block)?;
    let transactions = block["transactions"].as_array_mut().into_iter().flatten();
    transactions.filter(|tx| tx.is_object()).for_each(without_signature);
    Ok(block)
}
