//! The method table: the cost class, signature and implementation of each method, by namespace.
//!
//! A `local` method is answered by the embedded EVM, or passed to the external Ethereum client. A `shared`
//! method is answered by the server with either back end.

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

use alloy_eips::eip2718::Encodable2718;
use alloy_eips::{BlockId, BlockNumberOrTag};
use alloy_primitives::{Address, B256, Bytes, U64, U256, keccak256};
use alloy_rpc_types_eth::state::StateOverride;
use alloy_rpc_types_eth::{
    AccessListResult, BlockOverrides, EIP1186AccountProofResponse, FeeHistory, Header, Log,
    TransactionRequest,
};
use alloy_rpc_types_trace::geth::{GethDebugTracingCallOptions, GethDebugTracingOptions};
use alloy_rpc_types_trace::parity::{LocalizedTransactionTrace, TraceType};
use alloy_serde::JsonStorageKey;
use baton_storage::Direction;
use serde_json::Value;
use serde_json::value::RawValue;

use super::address_index::Creation;
use super::capabilities::Capabilities;
use super::capacity::Cost;
use super::error::RpcError;
use super::filters::Criteria;
use super::log_query::LogQuery;
use super::params::{AnyBlock, Number};
use super::pending::TransactionStatus;
use super::shapes::{Block, Transaction, TransactionReceipt};
use super::syncing::SyncStatus;
use super::table::{Method, methods, to_raw};
use super::traces::TraceQuery;
use super::{Api, Server, addresses, blocks, otterscan, simulate};

methods! {
    // eth: the chain and its fees
    Memory eth_chainId() -> U64 = local(api) { U64::from(api.shared.chain().id()) }
    Memory eth_blockNumber() -> U64 = local(api) { U64::from(api.head()) }
    Memory eth_syncing() -> SyncStatus = local(api) { api.syncing() }
    Memory eth_coinbase() -> Address = local(api) { api.shared.fee_recipient() }
    Read eth_capabilities() -> Capabilities = local(api) { api.capabilities()? }
    Read eth_config() -> Value = local(api) { api.fork_config()? }
    Read eth_gasPrice() -> U256 = local(api) { U256::from(api.gas_price()?) }
    Read eth_maxPriorityFeePerGas() -> U256 = local(api) { U256::from(api.suggested_tip()?) }
    Read eth_baseFee() -> U64 = local(api) {
        U64::from(api.shared.chain().next_base_fee(&api.header_with_state(None)?.0))
    }
    Memory eth_blobBaseFee() -> U64 = local(_) { U64::from(1) }
    Scan eth_feeHistory(count: Number, newest: BlockNumberOrTag, percentiles: Option<Vec<f64>>)
        -> FeeHistory = local(api) { api.fee_history(count.0, newest, &percentiles.unwrap_or_default())? }

    // eth: accounts
    Read eth_getBalance(address: Address, block: Option<BlockId>) -> U256 = local(api) {
        api.account_after(address, block)?.balance
    }
    Read eth_getTransactionCount(address: Address, block: Option<BlockId>) -> U64 = shared(server) {
        U64::from(server.transaction_count(address, block).await?)
    }
    Read eth_getCode(address: Address, block: Option<BlockId>) -> Bytes = local(api) {
        api.code(address, block)?
    }
    Read eth_getStorageAt(address: Address, slot: JsonStorageKey, block: Option<BlockId>) -> B256 = local(api) {
        api.storage_at(address, slot.as_b256(), block)?
    }
    Scan eth_getStorageValues(slots: BTreeMap<Address, Vec<B256>>, block: Option<BlockId>)
        -> BTreeMap<Address, Vec<B256>> = local(api) { api.storage_values(slots, block)? }
    Scan eth_getProof(address: Address, slots: Vec<JsonStorageKey>, block: Option<BlockId>)
        -> EIP1186AccountProofResponse = local(api) { api.proof(address, slots, block)? }

    // eth: blocks
    Read eth_getBlockByNumber(number: BlockNumberOrTag, full: Option<bool>) -> Box<RawValue> = local(api) {
        if number.is_pending() {
            api.pending_block(full.unwrap_or(false))?
        } else {
            to_raw(&api.block_by(number.into(), full)?)?
        }
    }
    Read eth_getBlockByHash(hash: B256, full: Option<bool>) -> Option<Block> = local(api) {
        api.block_by(hash.into(), full)?
    }
    Read eth_getHeaderByNumber(number: BlockNumberOrTag) -> Option<Header> = local(api) {
        api.header_by(number.into())?
    }
    Read eth_getHeaderByHash(hash: B256) -> Option<Header> = local(api) {
        api.block(hash.into())?.map(|block| blocks::header(&block))
    }
    Read eth_getBlockTransactionCountByNumber(number: BlockNumberOrTag) -> Option<U64> = local(api) {
        if number.is_pending() {
            Some(U64::from(api.next_block()?.txs.len()))
        } else {
            api.block(number.into())?.map(|block| U64::from(block.txs.len()))
        }
    }
    Read eth_getBlockTransactionCountByHash(hash: B256) -> Option<U64> = local(api) {
        api.block(hash.into())?.map(|block| U64::from(block.txs.len()))
    }
    Read eth_getUncleCountByBlockNumber(number: BlockNumberOrTag) -> Option<U64> = local(api) {
        api.block(number.into())?.map(|_| U64::ZERO)
    }
    Read eth_getUncleCountByBlockHash(hash: B256) -> Option<U64> = local(api) {
        api.block(hash.into())?.map(|_| U64::ZERO)
    }
    Memory eth_getUncleByBlockNumberAndIndex() -> Option<Block> = local(_) { None }
    Memory eth_getUncleByBlockHashAndIndex() -> Option<Block> = local(_) { None }
    Scan eth_getBlockReceipts(block: BlockId) -> Option<Vec<TransactionReceipt>> = local(api) {
        api.executed_block(block)?.map(|block| api.receipts(&block)).transpose()?
    }
    Execute eth_getBlockAccessList(block: BlockId) -> Box<RawValue> = local(api) { api.block_access_list(block)? }

    // eth: transactions
    Read eth_getTransactionByHash(hash: B256) -> Box<RawValue> = shared(server) {
        server.transaction(hash).await?
    }
    Read eth_getRawTransactionByHash(hash: B256) -> Option<Bytes> = shared(server) {
        server.raw_transaction(hash).await?
    }
    Read eth_getTransactionByBlockNumberAndIndex(number: BlockNumberOrTag, index: U64)
        -> Option<Transaction> = local(api) { api.transaction_by(number.into(), index)? }
    Read eth_getTransactionByBlockHashAndIndex(hash: B256, index: U64)
        -> Option<Transaction> = local(api) { api.transaction_by(hash.into(), index)? }
    Read eth_getRawTransactionByBlockNumberAndIndex(number: BlockNumberOrTag, index: U64)
        -> Option<Bytes> = local(api) { api.raw_by(number.into(), index)? }
    Read eth_getRawTransactionByBlockHashAndIndex(hash: B256, index: U64)
        -> Option<Bytes> = local(api) { api.raw_by(hash.into(), index)? }
    Scan eth_getTransactionBySenderAndNonce(sender: Address, nonce: Number) -> Value = local(api) {
        api.transaction_by_nonce(sender, nonce.0)?
    }
    Read eth_getTransactionReceipt(hash: B256) -> Option<TransactionReceipt> = local(api) {
        api.transaction_receipt(&hash)?
    }

    // eth: submission
    Submit eth_sendRawTransaction(raw: Bytes) -> B256 = shared(server) { server.send(raw).await? }
    Submit eth_sendRawTransactionSync(raw: Bytes, timeout_ms: Option<Number>) -> Box<RawValue> = shared(server) {
        server.send_and_wait(raw, timeout_ms.map(|timeout| timeout.0)).await?
    }
    Memory eth_accounts() -> Vec<Address> = local(_) { vec![] }
    Memory eth_sendTransaction() -> B256 = shared(_) { keyless()? }
    Memory eth_sign() -> Bytes = shared(_) { keyless()? }
    Memory eth_signTransaction() -> Bytes = shared(_) { keyless()? }
    Memory eth_signTypedData() -> Bytes = shared(_) { keyless()? }

    // eth: logs and filters
    Scan eth_getLogs(query: LogQuery) -> Vec<Log> = local(api) { api.find_logs(&query)? }
    Read eth_newFilter(query: LogQuery) -> U256 = shared(server) {
        server.install_filter(Criteria::Logs(Box::new(query))).await?
    }
    Read eth_newBlockFilter() -> U256 = shared(server) { server.install_filter(Criteria::Blocks).await? }
    Read eth_newPendingTransactionFilter(full: Option<bool>) -> U256 = shared(server) {
        server.install_filter(Criteria::Pending { full: full.unwrap_or(false) }).await?
    }
    // A client's poll takes `respond_to_poll` instead, which keeps the events if the response has no room for them.
    Scan eth_getFilterChanges(id: U256) -> Box<RawValue> = shared(server) { server.filter_changes(id).await? }
    Scan eth_getFilterLogs(id: U256) -> Box<RawValue> = shared(server) { server.filter_logs(id).await? }
    Read eth_uninstallFilter(id: U256) -> Box<RawValue> = shared(server) { server.uninstall_filter(id).await? }
    // A WebSocket connection answers these two itself.
    Read eth_subscribe() -> String = shared(_) { needs_socket()? }
    Memory eth_unsubscribe() -> bool = shared(_) { needs_socket()? }

    // eth: calls
    Execute eth_call(
        request: TransactionRequest, block: Option<BlockId>, state: Option<StateOverride>,
        overrides: Option<BlockOverrides>
    ) -> Bytes = local(api) { api.call(request, block, state, overrides)? }
    Execute eth_estimateGas(
        request: TransactionRequest, block: Option<BlockId>, state: Option<StateOverride>,
        overrides: Option<BlockOverrides>
    ) -> U64 = local(api) { U64::from(api.estimate_gas(request, block, state, overrides)?) }
    Execute eth_createAccessList(request: TransactionRequest, block: Option<BlockId>, state: Option<StateOverride>)
        -> AccessListResult = local(api) { api.access_list(request, block, state)? }
    Execute eth_simulateV1(request: simulate::Request, block: Option<BlockId>) -> Box<RawValue> = local(api) {
        api.simulate(request, block)?
    }
    Execute eth_fillTransaction(request: Box<RawValue>) -> Box<RawValue> = shared(server) {
        server.fill(request).await?
    }

    // debug
    Read debug_getRawHeader(block: BlockId) -> Bytes = local(api) { api.raw_header(block)? }
    Read debug_getRawBlock(block: BlockId) -> Bytes = local(api) { api.raw_block(block)? }
    Scan debug_getRawReceipts(block: BlockId) -> Option<Vec<Bytes>> = local(api) { api.raw_receipts(block)? }
    Read debug_getRawTransaction(hash: B256) -> Option<Bytes> = local(api) { api.raw(&hash)? }
    Execute debug_executionWitness(block: AnyBlock) -> Box<RawValue> = local(api) { api.witness(block.0)? }
    Execute debug_storageRangeAt(block: BlockId, index: Number, address: Address, start: Bytes, limit: Number)
        -> Value = local(api) { api.storage_range(block, index.0, address, &start, limit.0)? }
    Execute debug_traceTransaction(hash: B256, options: Option<GethDebugTracingOptions>)
        -> Box<RawValue> = local(api) { api.trace_transaction(&hash, &options.unwrap_or_default())? }
    Execute debug_traceCall(
        request: TransactionRequest, block: Option<BlockId>, options: Option<GethDebugTracingCallOptions>
    ) -> Box<RawValue> = local(api) { api.trace_call(request, block, options.unwrap_or_default())? }
    Execute debug_traceBlockByNumber(number: BlockNumberOrTag, options: Option<GethDebugTracingOptions>)
        -> Box<RawValue> = local(api) { api.trace_block(number.into(), &options.unwrap_or_default())? }
    Execute debug_traceBlockByHash(hash: B256, options: Option<GethDebugTracingOptions>)
        -> Box<RawValue> = local(api) { api.trace_block(hash.into(), &options.unwrap_or_default())? }

    // trace
    Execute trace_transaction(hash: B256) -> Box<RawValue> = local(api) { api.parity_transaction(&hash)? }
    Execute trace_get(hash: B256, path: Vec<Number>) -> Option<LocalizedTransactionTrace> = local(api) {
        api.parity_get(&hash, &path)?
    }
    Execute trace_block(block: AnyBlock) -> Box<RawValue> = local(api) { api.parity_block(block.0)? }
    Execute trace_filter(query: TraceQuery) -> Box<RawValue> = local(api) { api.parity_filter(query)? }
    Execute trace_replayTransaction(hash: B256, types: Vec<TraceType>) -> Box<RawValue> = local(api) {
        api.parity_replay(&hash, &types)?
    }
    Execute trace_replayBlockTransactions(block: AnyBlock, types: Vec<TraceType>) -> Box<RawValue> = local(api) {
        api.parity_replay_block(block.0, &types)?
    }
    Execute trace_call(
        request: TransactionRequest, types: Vec<TraceType>, block: Option<AnyBlock>, state: Option<StateOverride>,
        overrides: Option<BlockOverrides>
    ) -> Box<RawValue> = local(api) { api.parity_call(request, &types, block.map(|id| id.0), state, overrides)? }
    Execute trace_callMany(calls: Vec<(TransactionRequest, Vec<TraceType>)>, block: Option<AnyBlock>)
        -> Box<RawValue> = local(api) { api.parity_calls(calls, block.map(|id| id.0))? }
    Execute trace_rawTransaction(raw: Bytes, types: Vec<TraceType>, block: Option<AnyBlock>)
        -> Box<RawValue> = local(api) { api.parity_raw(&raw, &types, block.map(|id| id.0))? }

    // ots and erigon: Otterscan
    Memory ots_getApiLevel() -> u64 = local(_) { otterscan::API_LEVEL }
    Read erigon_getHeaderByNumber(block: AnyBlock) -> Option<Header> = local(api) { api.header_by(block.0)? }
    Read ots_getHeaderByNumber(block: AnyBlock) -> Option<Header> = local(api) { api.header_by(block.0)? }
    Read ots_hasCode(address: Address, block: Option<AnyBlock>) -> bool = local(api) {
        !api.account_after(address, block.map(|id| id.0))?.is_empty_code_hash()
    }
    Scan ots_getBlockDetails(block: AnyBlock) -> Option<Value> = local(api) { api.block_details(block.0)? }
    Scan ots_getBlockDetailsByHash(hash: B256) -> Option<Value> = local(api) { api.block_details(hash.into())? }
    Scan ots_getBlockTransactions(block: AnyBlock, page: Number, size: Number) -> Option<Value> = local(api) {
        api.block_page(block.0, page.0, size.0)?
    }
    Scan ots_getTransactionBySenderAndNonce(sender: Address, nonce: Number) -> Option<B256> = local(api) {
        api.hash_by_nonce(sender, nonce.0)?
    }
    Execute ots_getContractCreator(contract: Address) -> Option<Creation> = local(api) {
        api.contract_creator(contract)?
    }
    Execute ots_searchTransactionsBefore(address: Address, block: Number, size: Number)
        -> Box<RawValue> = local(api) { api.search(address, block.0, size.0, Direction::Reverse)? }
    Execute ots_searchTransactionsAfter(address: Address, block: Number, size: Number)
        -> Box<RawValue> = local(api) { api.search(address, block.0, size.0, Direction::Forward)? }
    Execute ots_getInternalOperations(hash: B256) -> Box<RawValue> = local(api) { api.internal_operations(&hash)? }
    Execute ots_traceTransaction(hash: B256) -> Box<RawValue> = local(api) { api.call_entries(&hash)? }
    Execute ots_getTransactionError(hash: B256) -> Bytes = local(api) { api.revert_data(&hash)? }

    // txpool
    Memory txpool_status() -> Value = shared(server) { server.pool_status()? }
    Scan txpool_content() -> Box<RawValue> = shared(server) { server.run(Cost::Scan, Server::pool_content).await? }
    Scan txpool_contentFrom(sender: Address) -> Box<RawValue> = shared(server) {
        server.run(Cost::Scan, move |server| server.pool_of(sender)).await?
    }
    Scan txpool_inspect() -> Box<RawValue> = shared(server) { server.run(Cost::Scan, Server::pool_summary).await? }

    // baton
    Read baton_getChainParameters(block: Option<BlockId>) -> crate::parameters::ChainParameters = local(api) {
        api.chain_parameters(block)?
    }
    Read baton_getTransactionStatus(hash: B256) -> TransactionStatus = shared(server) {
        server.transaction_status(hash).await?
    }
    Memory baton_getPoolVisibility() -> crate::Visibility = shared(server) { server.visibility() }
    Read baton_getAddressIndex() -> Option<addresses::Status> = local(api) { api.address_index_status()? }

    // evolve
    Read evolve_getNextProposer(block: Option<BlockId>) -> B256 = local(api) { api.next_proposer(block)? }

    // net
    Memory net_version() -> String = local(api) { api.shared.chain().id().to_string() }
    Memory net_listening() -> bool = local(_) { true }
    Memory net_peerCount() -> U64 = local(_) { U64::ZERO }

    // web3
    Memory web3_clientVersion() -> &str = local(_) { concat!("Baton/v", env!("CARGO_PKG_VERSION"), "/rust") }
    Read web3_sha3(data: Bytes) -> B256 = local(_) { keccak256(data) }

    // hardhat
    Read hardhat_metadata() -> Value = local(api) { api.hardhat_metadata()? }

    // rpc
    Read rpc_modules() -> BTreeMap<String, String> = shared(server) { server.modules().await? }
}

fn keyless<T>() -> Result<T, RpcError> {
    Err(RpcError::server("unknown account: this node has no keys of users, send signed transactions"))
}

fn needs_socket<T>() -> Result<T, RpcError> {
    Err(RpcError::new(-32601, "notifications not supported"))
}

impl Api {
    fn block_by(&self, id: BlockId, full: Option<bool>) -> Result<Option<Block>, RpcError> {
        self.block(id)?.map(|block| self.rpc_block(block, full.unwrap_or(false))).transpose()
    }

    fn header_by(&self, id: BlockId) -> Result<Option<Header>, RpcError> {
        Ok(self.executed_block(id)?.map(|block| blocks::header(&block)))
    }

    fn transaction_by(&self, id: BlockId, index: U64) -> Result<Option<Transaction>, RpcError> {
        if id.is_pending() {
            return self.pending_transaction_at(index.saturating_to());
        }
        self.block(id)?.map_or(Ok(None), |block| self.transaction_at(&block, index.saturating_to()))
    }

    fn raw_by(&self, id: BlockId, index: U64) -> Result<Option<Bytes>, RpcError> {
        Ok(self.transaction_by(id, index)?.map(|tx| tx.inner.encoded_2718().into()))
    }
}

/// Looks up a method by name.
pub(super) fn find(name: &str) -> Option<&'static Method> {
    static BY_NAME: LazyLock<HashMap<&str, &Method>> =
        LazyLock::new(|| METHODS.iter().map(|method| (method.name, method)).collect());
    BY_NAME.get(name).copied()
}
