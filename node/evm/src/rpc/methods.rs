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
use super::{Api, blocks, fees, shown};
use crate::state;

impl Api {
    /// Handles a method that needs only this node's local data.
    pub(super) fn read(&self, method: &str, mut params: Params) -> Result<Value, RpcError> {
        let p = &mut params;
        let chain = &self.shared.chain;
        match method {
            "web3_clientVersion" => shown(concat!("Baton/v", env!("CARGO_PKG_VERSION"), "/rust")),
            "web3_sha3" => shown(keccak256(p.next::<Bytes>()?)),
            "net_version" => shown(chain.id().to_string()),
            "net_listening" => shown(true),
            "rpc_modules" => shown(
                json!({ "debug": "1.0", "eth": "1.0", "net": "1.0", "rpc": "1.0", "txpool": "1.0", "web3": "1.0" }),
            ),
            "net_peerCount" => shown(U64::ZERO),
            "eth_chainId" => shown(U64::from(chain.id())),
            "eth_syncing" => shown(false),
            "eth_accounts" => shown(Vec::<Address>::new()),
            "eth_blockNumber" => shown(U64::from(self.head())),
            "eth_gasPrice" => {
                let head = self.block_with_state(None)?.header;
                shown(U256::from(Self::base_fee(&head) + fees::TIP))
            }
            "eth_maxPriorityFeePerGas" => shown(U64::from(fees::TIP)),
            "eth_baseFee" => shown(U64::from(Self::base_fee(&self.block_with_state(None)?.header))),
            "eth_blobBaseFee" => shown(U64::from(1)),
            "eth_feeHistory" => {
                let (count, newest) = (p.next::<Number>()?.0, p.next()?);
                shown(self.fee_history(count, newest, &p.optional::<Vec<f64>>()?.unwrap_or_default())?)
            }
            "eth_getBalance" => shown(self.account(p)?.balance),
            "eth_getTransactionCount" => {
                let (address, id): (Address, Option<BlockId>) = (p.next()?, p.optional()?);
                let nonce = self.account_after(address, id)?.nonce;
                let pending = id.is_some_and(|id| id.is_pending());
                shown(U64::from(if pending { self.shared.pool.next_nonce(address, nonce) } else { nonce }))
            }
            "eth_getCode" => {
                let hash = self.account(p)?.code_hash;
                let code = state::code(self.backend.as_ref(), hash)?.unwrap_or_default();
                shown(Bytes::from(code))
            }
            "eth_getStorageAt" => {
                let (address, slot): (Address, JsonStorageKey) = (p.next()?, p.next()?);
                let block = self.block_with_state(p.optional()?)?;
                let slot = slot.as_b256().into();
                let value = state::slot_at(self.backend.as_ref(), address, slot, block.header.number)?;
                shown(B256::from(value))
            }
            "eth_getProof" => {
                let (address, slots) = (p.next()?, p.next::<Vec<JsonStorageKey>>()?);
                shown(self.proof(address, slots, p.optional()?)?)
            }
            "eth_getBlockByNumber" | "eth_getBlockByHash" => {
                let block = self.block(id(method, p)?)?;
                let full = p.optional()?.unwrap_or(false);
                shown(block.map(|block| self.shown(block, full)).transpose()?)
            }
            "eth_getHeaderByNumber" | "eth_getHeaderByHash" => {
                shown(self.block(id(method, p)?)?.map(|block| blocks::header(&block)))
            }
            "eth_getBlockTransactionCountByNumber" | "eth_getBlockTransactionCountByHash" => {
                shown(self.block(id(method, p)?)?.map(|block| U64::from(block.txs.len())))
            }
            "eth_getUncleCountByBlockNumber" | "eth_getUncleCountByBlockHash" => {
                shown(self.block(id(method, p)?)?.map(|_| U64::ZERO))
            }
            "eth_getUncleByBlockNumberAndIndex" | "eth_getUncleByBlockHashAndIndex" => Ok(Value::Null),
            "eth_getTransactionByHash" => shown(self.transaction(&p.next()?)?),
            "eth_getTransactionByBlockNumberAndIndex" | "eth_getTransactionByBlockHashAndIndex" => {
                let (block, index) = (self.block(id(method, p)?)?, p.next::<U64>()?);
                let index = usize::try_from(index.to::<u64>()).unwrap_or(usize::MAX);
                shown(block.map(|block| self.transaction_at(&block, index)).transpose()?.flatten())
            }
            "eth_getRawTransactionByBlockNumberAndIndex" | "eth_getRawTransactionByBlockHashAndIndex" => {
                let (block, index) = (self.block(id(method, p)?)?, p.next::<U64>()?);
                let index = usize::try_from(index.to::<u64>()).unwrap_or(usize::MAX);
                let hash = block.and_then(|block| block.txs.get(index).copied());
                shown(hash.map(|hash| self.raw(&hash)).transpose()?.flatten())
            }
            "eth_getRawTransactionByHash" | "debug_getRawTransaction" => shown(self.raw(&p.next()?)?),
            "eth_getTransactionReceipt" => shown(self.receipt(&p.next()?)?),
            "eth_getBlockReceipts" => {
                shown(self.block(p.next()?)?.map(|block| self.receipts(&block)).transpose()?)
            }
            "eth_getLogs" => shown(self.find_logs(&p.next()?)?),
            "eth_newFilter" => shown(self.new_log_filter(p.next()?)?),
            "eth_newBlockFilter" => shown(self.new_block_filter()?),
            "eth_newPendingTransactionFilter" => {
                shown(self.new_pending_filter(p.optional()?.unwrap_or(false))?)
            }
            "eth_getFilterChanges" => shown(self.filter_changes(p.next()?)?),
            "eth_getFilterLogs" => shown(self.filter_logs(p.next()?)?),
            "eth_uninstallFilter" => shown(self.forget_filter(p.next()?)),
            "eth_call" => {
                let (request, id): (TransactionRequest, _) = (p.next()?, p.optional()?);
                let (state, overrides) = (p.optional::<StateOverride>()?, p.optional::<BlockOverrides>()?);
                shown(self.call(request, id, state, overrides)?)
            }
            "eth_estimateGas" => {
                let (request, id): (TransactionRequest, _) = (p.next()?, p.optional()?);
                let (state, overrides) = (p.optional::<StateOverride>()?, p.optional::<BlockOverrides>()?);
                shown(U64::from(self.estimate_gas(request, id, state, overrides)?))
            }
            "eth_createAccessList" => {
                let (request, id): (TransactionRequest, _) = (p.next()?, p.optional()?);
                shown(self.access_list(request, id, p.optional()?)?)
            }
            "eth_simulateV1" => shown(self.simulate(p.next()?, p.optional()?)?),
            "eth_fillTransaction" => self.fill(p.next()?),
            "eth_config" => self.fork_config(),
            "eth_getStorageValues" => {
                let slots = p.next()?;
                shown(self.storage_values(slots, p.optional()?)?)
            }
            "debug_getRawHeader" => shown(self.raw_header(p.next()?)?),
            "debug_getRawBlock" => shown(self.raw_block(p.next()?)?),
            "debug_getRawReceipts" => shown(self.raw_receipts(p.next()?)?),
            "debug_storageRangeAt" => {
                let (block, index, address) = (p.next()?, p.next::<Number>()?.0, p.next()?);
                let (start, most) = (p.next::<Bytes>()?, p.next::<Number>()?.0);
                self.storage_range(block, index, address, &start, most)
            }
            "debug_traceTransaction" => {
                let hash = p.next()?;
                let options = p.optional::<GethDebugTracingOptions>()?.unwrap_or_default();
                shown(self.trace_transaction(&hash, &options)?)
            }
            "debug_traceCall" => {
                let (request, id): (TransactionRequest, _) = (p.next()?, p.optional()?);
                let options = p.optional::<GethDebugTracingCallOptions>()?.unwrap_or_default();
                shown(self.trace_call(request, id, options)?)
            }
            "debug_traceBlockByNumber" | "debug_traceBlockByHash" => {
                let id = id(method, p)?;
                let options = p.optional::<GethDebugTracingOptions>()?.unwrap_or_default();
                shown(self.trace_block(id, &options)?)
            }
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
