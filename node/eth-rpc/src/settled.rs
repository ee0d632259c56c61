//! Recognises requests whose answers cannot change, so that they need no quorum round.
//!
//! A node executes only committed blocks. Whatever one of them determines is therefore the same on every member, and
//! at every later time. A tag, or a block or transaction that this node lacks, still needs the read barrier.

use alloy_eips::{BlockId, BlockNumberOrTag};
use alloy_primitives::B256;
use baton_evm_engine::state::records;
use baton_messages::types::Height;
use serde::de::IgnoredAny;

use super::Api;
use super::capacity::Cost;
use super::error::RpcError;
use super::log_query::LogQuery;
use super::message::Request;
use super::params::{AnyBlock, Params};

/// Maximum size of a message's parameters that are examined. Larger messages take longer to parse than a round.
const MAX_PARAMS_BYTES: usize = 8 << 10;

/// Maximum number of anchors that are looked up on an asynchronous thread.
const MAX_INLINE_ANCHORS: usize = 8;

/// The newest block on which an answer depends.
#[derive(Clone, Copy, Debug)]
enum Anchor {
    Number(u64),
    Hash(B256),
    /// The block that contains this transaction.
    Transaction(B256),
    /// The last final block, which differs between nodes.
    Finalized,
}

/// The parameter of a method that names its anchor.
enum Parameter {
    /// A block at this position.
    Block(usize),
    Transaction,
    LogQuery,
}

fn parameter_of(method: &str) -> Option<Parameter> {
    Some(match method {
        "eth_getBlockAccessList"
        | "eth_getBlockByHash"
        | "eth_getBlockByNumber"
        | "eth_getBlockReceipts"
        | "eth_getBlockTransactionCountByHash"
        | "eth_getBlockTransactionCountByNumber"
        | "eth_getHeaderByHash"
        | "eth_getHeaderByNumber"
        | "eth_getRawTransactionByBlockHashAndIndex"
        | "eth_getRawTransactionByBlockNumberAndIndex"
        | "eth_getTransactionByBlockHashAndIndex"
        | "eth_getTransactionByBlockNumberAndIndex"
        | "debug_getRawBlock"
        | "debug_getRawHeader"
        | "debug_getRawReceipts"
        | "debug_traceBlockByHash"
        | "debug_traceBlockByNumber"
        | "trace_block" => Parameter::Block(0),
        "eth_call"
        | "eth_estimateGas"
        | "eth_feeHistory"
        | "eth_getBalance"
        | "eth_getCode"
        | "eth_getStorageValues"
        | "eth_getTransactionCount" => Parameter::Block(1),
        "eth_getProof" | "eth_getStorageAt" => Parameter::Block(2),
        "eth_getRawTransactionByHash"
        | "eth_getTransactionByHash"
        | "eth_getTransactionReceipt"
        | "debug_traceTransaction"
        | "trace_transaction" => Parameter::Transaction,
        "eth_getLogs" => Parameter::LogQuery,
        _ => return None,
    })
}

fn anchor_of(request: &Request) -> Option<Anchor> {
    let parameter = parameter_of(&request.method)?;
    let text = request.params.as_deref()?;
    // This spares the most frequent requests a second parse.
    if text.get().contains("latest") {
        return None;
    }
    let mut params = Params::parse(Some(text)).ok()?;
    match parameter {
        Parameter::Block(position) => {
            for _ in 0..position {
                params.optional::<IgnoredAny>().ok()?;
            }
            match params.optional::<AnyBlock>().ok()??.0 {
                BlockId::Number(BlockNumberOrTag::Finalized) => Some(Anchor::Finalized),
                BlockId::Number(tag) => tag.as_number().map(Anchor::Number),
                BlockId::Hash(hash) => Some(Anchor::Hash(hash.block_hash)),
            }
        }
        Parameter::Transaction => params.next().ok().map(Anchor::Transaction),
        Parameter::LogQuery => {
            let query: LogQuery = params.next().ok()?;
            match query.bounds() {
                (
                    BlockNumberOrTag::Earliest | BlockNumberOrTag::Number(_),
                    BlockNumberOrTag::Number(last),
                ) => Some(Anchor::Number(last)),
                (
                    BlockNumberOrTag::Earliest | BlockNumberOrTag::Number(_) | BlockNumberOrTag::Finalized,
                    BlockNumberOrTag::Finalized,
                ) => Some(Anchor::Finalized),
                _ => query.filter.get_block_hash().map(Anchor::Hash),
            }
        }
    }
}

/// Returns whether a request names its block by number, by hash or as `finalized`, or names a transaction.
pub(super) fn has_anchor(request: &Request) -> bool {
    request.params_bytes() <= MAX_PARAMS_BYTES && anchor_of(request).is_some()
}

impl Api {
    /// Returns whether blocks that this node has executed determine the answers to all `requests`.
    pub(super) async fn is_settled(&self, requests: &[&Request]) -> bool {
        if requests.iter().map(|request| request.params_bytes()).sum::<usize>() > MAX_PARAMS_BYTES {
            return false;
        }
        let anchors: Option<Vec<Anchor>> = requests.iter().map(|request| anchor_of(request)).collect();
        let Some(anchors) = anchors else { return false };
        if anchors.len() <= MAX_INLINE_ANCHORS
            && let Ok(is_settled) = self.in_memory().has_settled(&anchors)
        {
            return is_settled;
        }
        self.run(Cost::Read, move |api| api.has_settled(&anchors)).await.unwrap_or(false)
    }

    fn has_settled(&self, anchors: &[Anchor]) -> Result<bool, RpcError> {
        let Some(Height(settled)) = self.config.reads.settled(Height(self.head())) else { return Ok(false) };
        for anchor in anchors {
            let number = match anchor {
                Anchor::Number(number) => Some(*number),
                Anchor::Hash(hash) => self.number_by_hash(hash)?,
                Anchor::Transaction(hash) => {
                    records::place(self.backend.as_ref(), hash)?.map(|place| place.number)
                }
                Anchor::Finalized => None,
            };
            if number.is_none_or(|number| number > settled) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
