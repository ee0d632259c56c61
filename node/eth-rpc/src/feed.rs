//! Subscriptions to new blocks, logs, receipts and pending transactions, for a node with an external Ethereum client.
//!
//! A feed reports every event or ends with an error. It never skips an event or ends silently.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{B256, U64};
use baton_evm_engine::rules::envelope::Sent;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;
use tracing::debug;

use super::capacity::Cost;
use super::error::RpcError;
use super::gateway::Gateway;
use super::log_query::LogQuery;
use super::params::{Params, parse_argument};
use super::receipt_query::ReceiptQuery;
use super::table::to_raw;
use super::{SharedVisibility, blocks};

/// Block fields that are not part of the header.
const NON_HEADER_FIELDS: [&str; 5] = ["transactions", "uncles", "withdrawals", "size", "totalDifficulty"];

/// Pause between attempts to read a block, and the time after which the feed gives up. A restart of the
/// Ethereum client should not end all subscriptions.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// The source of one subscription's results.
#[derive(Debug)]
pub(crate) enum Feed {
    Blocks(Box<Blocks>),
    /// Each new pending transaction, in full or as a hash.
    Pending {
        txs: broadcast::Receiver<Arc<Sent>>,
        full: bool,
        visibility: SharedVisibility,
    },
    /// Changes of the sync status, of which there are none.
    Syncing,
}

/// A feed of the header of each new block, or of its matching logs or receipts.
#[derive(Debug)]
pub(crate) struct Blocks {
    gateway: Gateway,
    heads: watch::Receiver<u64>,
    /// The number of the last reported block.
    reported: u64,
    subject: Subject,
}

/// The part of each new block that a subscription reports.
#[derive(Debug)]
enum Subject {
    Header,
    Logs(LogFilter),
    Receipts(ReceiptQuery),
}

/// The field of a receipt by which it is selected.
#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReceiptKey {
    transaction_hash: B256,
}

/// The criteria of a log subscription, as the subscriber sent them.
#[derive(Debug, Default, serde::Deserialize)]
struct LogFilter {
    address: Option<Box<RawValue>>,
    topics: Option<Box<RawValue>>,
}

impl Gateway {
    /// Starts a subscription with the parameters of `eth_subscribe`.
    ///
    /// # Errors
    ///
    /// Returns an error if the parameters are invalid.
    pub(crate) fn subscription(&self, mut params: Params) -> Result<Feed, RpcError> {
        let subject = match params.next::<String>()?.as_str() {
            "newHeads" => Subject::Header,
            "transactionReceipts" => Subject::Receipts(ReceiptQuery::parse(&mut params)?),
            "logs" => Subject::Logs(match params.optional::<Box<RawValue>>()? {
                Some(filter) => {
                    parse_argument::<LogQuery>(1, &filter).and_then(|_| parse_argument(1, &filter))?
                }
                None => LogFilter::default(),
            }),
            "newPendingTransactions" => {
                let full = params.optional()?.unwrap_or(false);
                let txs = self.listable_pool()?.subscribe();
                return Ok(Feed::Pending { txs, full, visibility: self.visibility.clone() });
            }
            "syncing" => return Ok(Feed::Syncing),
            other => return Err(RpcError::no_subscription(other)),
        };
        let heads = self.shared.head.subscribe();
        let reported = *heads.borrow();
        Ok(Feed::Blocks(Box::new(Blocks { gateway: self.clone(), heads, reported, subject })))
    }
}

impl Feed {
    /// Waits for the next results.
    ///
    /// # Errors
    ///
    /// Returns an error if an event cannot be reported. The subscription must then end.
    pub(crate) async fn next(&mut self) -> Result<Vec<Box<RawValue>>, RpcError> {
        match self {
            Self::Blocks(blocks) => blocks.next().await,
            Self::Pending { txs, full, visibility } => {
                let received = txs.recv().await;
                visibility.expect_public()?;
                match received {
                    Ok(tx) if *full => Ok(vec![to_raw(&blocks::pending((*tx).clone()))?]),
                    Ok(tx) => Ok(vec![to_raw(tx.tx_hash())?]),
                    Err(RecvError::Lagged(missed)) => Err(RpcError::limit(format!(
                        "the subscriber reads too slowly and missed {missed} transactions"
                    ))),
                    Err(RecvError::Closed) => Err(RpcError::stopping()),
                }
            }
            Self::Syncing => std::future::pending().await,
        }
    }
}

impl Blocks {
    async fn next(&mut self) -> Result<Vec<Box<RawValue>>, RpcError> {
        let mut failing_since = None;
        loop {
            let has_news = |head: &u64| {
                // A rollback lowers the head. The re-executed blocks are then reported again.
                self.reported = self.reported.min(*head);
                self.reported < *head
            };
            self.heads.wait_for(has_news).await.map(drop).map_err(|_| RpcError::stopping())?;
            match self.read(self.reported + 1).await {
                Ok(results) => {
                    self.reported += 1;
                    return Ok(results);
                }
                Err(error) if failing_since.get_or_insert_with(Instant::now).elapsed() >= RETRY_TIMEOUT => {
                    return Err(error);
                }
                Err(error) => debug!(%error, "cannot read a block for a subscription: trying again"),
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn read(&self, number: u64) -> Result<Vec<Box<RawValue>>, RpcError> {
        let block: Option<Map<String, Value>> =
            self.gateway.read(Cost::Notify, "eth_getBlockByNumber", (U64::from(number), false)).await?;
        let mut block =
            block.ok_or_else(|| RpcError::unavailable(format!("the engine lacks block {number}")))?;
        // Query by hash, because some clients answer a range beyond their head with an empty list.
        match &self.subject {
            Subject::Header => {
                block.retain(|field, _| !NON_HEADER_FIELDS.contains(&field.as_str()));
                Ok(vec![to_raw(&block)?])
            }
            Subject::Logs(LogFilter { address, topics }) => {
                let filter = json!({ "blockHash": block.get("hash"), "address": address, "topics": topics });
                self.gateway.read(Cost::Notify, "eth_getLogs", [filter]).await
            }
            Subject::Receipts(query) => {
                let all: Vec<Box<RawValue>> =
                    self.gateway.read(Cost::Scan, "eth_getBlockReceipts", [block.get("hash")]).await?;
                let mut selected = Vec::new();
                for receipt in all {
                    let key: ReceiptKey =
                        serde_json::from_str(receipt.get()).map_err(|error| RpcError::internal(&error))?;
                    if query.matches(&key.transaction_hash) {
                        selected.push(receipt);
                    }
                }
                if selected.is_empty() { Ok(vec![]) } else { Ok(vec![to_raw(&selected)?]) }
            }
        }
    }
}
