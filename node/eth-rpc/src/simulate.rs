//! `eth_simulateV1`: executes blocks of calls on top of an existing block, without persisting them.

mod block;
mod logs;
mod plan;
pub(super) mod roots;

use std::collections::BTreeMap;
use std::rc::Rc;

use alloy_consensus::Header;
use alloy_eips::BlockId;
use alloy_evm::overrides::OverrideBlockHashes;
use alloy_primitives::B256;
use alloy_rpc_types_eth::Block;
use alloy_rpc_types_eth::simulate::{SimulatePayload, SimulatedBlock};
use baton_evm_engine::Chain;
use baton_evm_engine::state::proof::has_trees;
use revm::database::{State, WrapDatabaseRef};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use self::roots::Roots;
use super::budget::{Budget, Json, Work};
use super::error::RpcError;
use super::unsigned::without_signature;
use super::view::View;
use super::{Api, to_json};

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
    budget: Rc<Budget>,
    state: State<WrapDatabaseRef<View<'a>>>,
    /// `None` if the base block is too old for its tries to be rebuilt.
    roots: Option<Roots<'a>>,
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
    pub(super) fn simulate(&self, request: Request, id: Option<BlockId>) -> Result<Box<RawValue>, RpcError> {
        let Request(request) = request;
        let (backend, budget) = (self.backend.as_ref(), self.budget(Work::Blocks));
        let (base, view, roots) = if id.is_some_and(|id| id.is_pending()) {
            let block = self.next_block()?;
            let (base, roots) = (self.pending_record(&block)?.clone(), block.roots(backend, &budget)?.0);
            (base, View::pending(self, block, &budget), Some(roots))
        } else {
            let base = self.block_with_state(id)?;
            let view = View::after(self, base.header.number, &budget);
            let has_roots = has_trees(backend, &base.header)? || base.header.number >= self.oldest_proof()?;
            let roots = has_roots.then(|| Roots::new(backend, base.header.clone(), &budget));
            (base, view, roots)
        };
        let blocks = plan::plan(request.block_state_calls, &base.header)?;
        let mut state = State::builder().with_database_ref(view).with_bundle_update().build();
        state.override_block_hashes(BTreeMap::from([(base.header.number, base.hash)]));
        let mut json = Json::new(&budget);
        let mut simulation = Simulation {
            chain: &self.shared.chain(),
            budget,
            state,
            roots,
            parent: base.header,
            parent_hash: base.hash,
            gas: self.config.call_gas,
            validates: request.validation,
            transfers: request.trace_transfers,
            full_txs: request.return_full_transactions,
        };
        json.raw("[");
        for block in blocks {
            simulation.budget.proceed()?;
            let block = simulation.run(block);
            // An exceeded budget is the cause of any other error.
            simulation.budget.result()?;
            let block = shown(block?)?;
            if simulation.roots.is_some() {
                json.element().value(block);
            } else {
                json.element().value(without_root(block)?);
            }
        }
        json.raw("]");
        json.finish()
    }
}

/// Gives the transactions of a block geth's form.
fn shown(block: SimulatedBlock) -> Result<SimulatedBlock<Block<Value>>, RpcError> {
    let inner = block.inner.try_map_transactions(|tx| {
        let mut tx = to_json(tx)?;
        without_signature(&mut tx);
        Ok::<_, RpcError>(tx)
    })?;
    Ok(SimulatedBlock { inner, calls: block.calls })
}

/// Leaves out the state root of a block for which none was computed.
fn without_root(block: SimulatedBlock<Block<Value>>) -> Result<Value, RpcError> {
    let mut block = to_json(block)?;
    if let Some(fields) = block.as_object_mut() {
        fields.remove("stateRoot");
    }
    Ok(block)
}
