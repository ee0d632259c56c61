//! Dispatches the read-only JSON-RPC methods by name.

use alloy_eips::{BlockId, BlockNumberOrTag};
use alloy_primitives::{Address, B256, Bytes, U64, U256, keccak256};
use alloy_rpc_types_eth::state::StateOverride;
use alloy_rpc_types_eth::{BlockOverrides, TransactionRequest};
use alloy_rpc_types_trace::geth::{GethDebugTracingCallOptions, GethDebugTracingOptions};
use alloy_serde::JsonStorageKey;
use serde_json::{Value, json};

use super::error::RpcError;
use super::params::Params;
use super::{Api, blocks, fees, to_json};
use crate::state;

impl Api {
    /// Handles a method that needs only this node's local data.
    pub(super) fn read(&self, method: &str, params: Params) -> Result<Value, RpcError> {
        self.consistently(|api| api.dispatch(method, params))
    }

    fn dispatch(&self, method: &str, mut params: Params) -> Result<Value, RpcError> {
        let client = std::net::IpAddr::from([0, 0, 0, 0]);
        let p = &mut params;
        let chain = &self.shared.chain;
        match method {
            "web3_clientVersion" => to_json(concat!("Baton/v", env!("CARGO_PKG_VERSION"), "/rust")),
            "web3_sha3" => to_json(keccak256(p.next::<Bytes>()?)),
            "net_version" => to_json(chain.id().to_string()),
            "net_listening" => to_json(true),
            "rpc_modules" => to_json(
                json!({ "debug": "1.0", "eth": "1.0", "net": "1.0", "rpc": "1.0", "txpool": "1.0", "web3": "1.0" }),
            ),
            "net_peerCount" => to_json(U64::ZERO),
            "eth_chainId" => to_json(U64::from(chain.id())),
            "eth_syncing" => to_json(self.syncing()),
            "eth_coinbase" => to_json(chain.fee_recipient()),
            "eth_capabilities" => to_json(self.capabilities()?),
            "eth_accounts" => to_json(Vec::<Address>::new()),
            "eth_blockNumber" => to_json(U64::from(self.head())),
            "eth_gasPrice" => {
                let head = self.block_with_state(None)?.header;
                to_json(U256::from(Self::base_fee(&head) + fees::TIP))
            }
            "eth_maxPriorityFeePerGas" => to_json(U64::from(fees::TIP)),
            "eth_baseFee" => to_json(U64::from(Self::base_fee(&self.block_with_state(None)?.header))),
            "eth_blobBaseFee" => to_json(U64::from(1)),
            "eth_feeHistory" => {
                let (count, newest) = (p.next::<Number>()?.0, p.next()?);
                to_json(self.fee_history(count, newest, &p.optional::<Vec<f64>>()?.unwrap_or_default())?)
            }
            "eth_getBalance" => to_json(self.account(p)?.balance),
            "eth_getTransactionCount" => {
                let (address, id): (Address, Option<BlockId>) = (p.next()?, p.optional()?);
                match id.is_some_and(|id| id.is_pending()) {
                    true => to_json(U64::from(self.pending_nonce(address)?)),
                    false => to_json(U64::from(self.account_after(address, id)?.nonce)),
                }
            }
            "eth_getCode" => {
                let hash = self.account(p)?.code_hash;
                let code = state::code(self.backend.as_ref(), hash)?.unwrap_or_default();
                to_json(Bytes::from(code))
            }
            "eth_getStorageAt" => {
                let (address, slot): (Address, JsonStorageKey) = (p.next()?, p.next()?);
                let block = self.block_with_state(p.optional()?)?;
                let slot = slot.as_b256().into();
                let value = state::slot_at(self.backend.as_ref(), address, slot, block.header.number)?;
                to_json(B256::from(value))
            }
            "eth_getProof" => {
                let (address, slots) = (p.next()?, p.next::<Vec<JsonStorageKey>>()?);
                to_json(self.proof(address, slots, p.optional()?)?)
            }
            "eth_getBlockByNumber" | "eth_getBlockByHash" => {
                let block = self.block(id(method, p)?)?;
                let full = p.optional()?.unwrap_or(false);
                to_json(block.map(|block| self.rpc_block(block, full)).transpose()?)
            }
            "eth_getHeaderByNumber" | "eth_getHeaderByHash" => {
                to_json(self.block(id(method, p)?)?.map(|block| blocks::header(&block)))
            }
            "eth_getBlockTransactionCountByNumber" | "eth_getBlockTransactionCountByHash" => {
                to_json(self.block(id(method, p)?)?.map(|block| U64::from(block.txs.len())))
            }
            "eth_getUncleCountByBlockNumber" | "eth_getUncleCountByBlockHash" => {
                to_json(self.block(id(method, p)?)?.map(|_| U64::ZERO))
            }
            "eth_getUncleByBlockNumberAndIndex" | "eth_getUncleByBlockHashAndIndex" => Ok(Value::Null),
            "eth_getTransactionByHash" => to_json(self.transaction(&p.next()?)?),
            "eth_getTransactionByBlockNumberAndIndex" | "eth_getTransactionByBlockHashAndIndex" => {
                let (block, index) = (self.block(id(method, p)?)?, p.next::<U64>()?);
                let index = usize::try_from(index.to::<u64>()).unwrap_or(usize::MAX);
                to_json(block.map(|block| self.transaction_at(&block, index)).transpose()?.flatten())
            }
            "eth_getRawTransactionByBlockNumberAndIndex" | "eth_getRawTransactionByBlockHashAndIndex" => {
                let (block, index) = (self.block(id(method, p)?)?, p.next::<U64>()?);
                let index = usize::try_from(index.to::<u64>()).unwrap_or(usize::MAX);
                let hash = block.and_then(|block| block.txs.get(index).copied());
                to_json(hash.map(|hash| self.raw(&hash)).transpose()?.flatten())
            }
            "eth_getRawTransactionByHash" | "debug_getRawTransaction" => to_json(self.raw(&p.next()?)?),
            "eth_getTransactionReceipt" => to_json(self.transaction_receipt(&p.next()?)?),
            "eth_getBlockReceipts" => {
                to_json(self.block(p.next()?)?.map(|block| self.receipts(&block)).transpose()?)
            }
            "eth_getLogs" => to_json(self.find_logs(&p.next()?)?),
            "eth_newFilter" => to_json(self.new_log_filter(client, p.next()?)?),
            "eth_newBlockFilter" => to_json(self.new_block_filter(client)?),
            "eth_newPendingTransactionFilter" => {
                to_json(self.new_pending_filter(client, p.optional()?.unwrap_or(false))?)
            }
            "eth_getFilterChanges" => to_json(self.filter_changes(p.next()?)?),
            "eth_getFilterLogs" => to_json(self.filter_logs(p.next()?)?),
            "eth_uninstallFilter" => to_json(self.uninstall_filter(p.next()?)),
            "eth_call" => {
                let (request, id): (TransactionRequest, _) = (p.next()?, p.optional()?);
                let (state, overrides) = (p.optional::<StateOverride>()?, p.optional::<BlockOverrides>()?);
                to_json(self.call(request, id, state, overrides)?)
            }
            "eth_estimateGas" => {
                let (request, id): (TransactionRequest, _) = (p.next()?, p.optional()?);
                let (state, overrides) = (p.optional::<StateOverride>()?, p.optional::<BlockOverrides>()?);
                to_json(U64::from(self.estimate_gas(request, id, state, overrides)?))
            }
            "eth_createAccessList" => {
                let (request, id): (TransactionRequest, _) = (p.next()?, p.optional()?);
                to_json(self.access_list(request, id, p.optional()?)?)
            }
            "eth_simulateV1" => to_json(self.simulate(p.next()?, p.optional()?)?),
            "eth_fillTransaction" => self.fill(p.next()?),
            "eth_config" => self.fork_config(),
            "eth_getStorageValues" => {
                let slots = p.next()?;
                to_json(self.storage_values(slots, p.optional()?)?)
            }
            "debug_getRawHeader" => to_json(self.raw_header(p.next()?)?),
            "debug_getRawBlock" => to_json(self.raw_block(p.next()?)?),
            "debug_getRawReceipts" => to_json(self.raw_receipts(p.next()?)?),
            "debug_storageRangeAt" => {
                let (block, index, address) = (p.next()?, p.next::<Number>()?.0, p.next()?);
                let (start, most) = (p.next::<Bytes>()?, p.next::<Number>()?.0);
                self.storage_range(block, index, address, &start, most)
            }
            "debug_traceTransaction" => {
                let hash = p.next()?;
                let options = p.optional::<GethDebugTracingOptions>()?.unwrap_or_default();
                to_json(self.trace_transaction(&hash, &options)?)
            }
            "debug_traceCall" => {
                let (request, id): (TransactionRequest, _) = (p.next()?, p.optional()?);
                let options = p.optional::<GethDebugTracingCallOptions>()?.unwrap_or_default();
                to_json(self.trace_call(request, id, options)?)
            }
            "debug_traceBlockByNumber" | "debug_traceBlockByHash" => {
                let id = id(method, p)?;
                let options = p.optional::<GethDebugTracingOptions>()?.unwrap_or_default();
                to_json(self.trace_block(id, &options)?)
            }
            "hardhat_metadata" => self.hardhat_metadata(),
            "baton_getTransactionStatus" => to_json(self.transaction_status(&p.next()?)?),
            "txpool_status" => self.pool_status(),
            "txpool_content" => self.pool_content(),
            "txpool_inspect" => self.pool_summary(),
            "txpool_contentFrom" => self.pool_of(p.next()?),
            "eth_sendTransaction" | "eth_sign" | "eth_signTransaction" | "eth_signTypedData" => Err(
                RpcError::server("unknown account: this node has no keys of users, send signed transactions"),
            ),
            _ => Err(RpcError::no_method(method)),
        }
    }
}

/// An integer parameter, given either as a JSON number or as a hex quantity.
pub(super) struct Number(pub(super) u64);

impl<'de> serde::Deserialize<'de> for Number {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        alloy_serde::quantity::deserialize(deserializer).map(Self)
    }
}

/// Parses the block parameter: a hash if the method name contains `Hash`, otherwise a number or tag.
fn id(method: &str, params: &mut Params) -> Result<BlockId, RpcError> {
    match method.contains("Hash") {
        true => Ok(BlockId::from(params.next::<B256>()?)),
        false => Ok(BlockId::from(params.next::<BlockNumberOrTag>()?)),
    }
}
