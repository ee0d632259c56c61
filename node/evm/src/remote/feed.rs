//! WebSocket subscriptions to new blocks, logs and pending transactions. They are part of the `Gateway`, the
//! JSON-RPC API of a node that uses an external Ethereum client.

use alloy_primitives::{B128, U64, hex};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc;
use tracing::debug;

use super::gateway::{Answer, Gateway, to_raw_json};
use super::server::Subscriptions;
use crate::rpc::error::RpcError;

/// Maximum number of subscriptions per connection.
const MAX_SUBSCRIPTIONS: usize = 100;

/// Block fields that are not part of the header.
const NON_HEADER_FIELDS: [&str; 5] = ["transactions", "uncles", "withdrawals", "size", "totalDifficulty"];

/// Starts a subscription and returns its id.
pub(super) fn subscribe(
    gateway: &Gateway,
    params: Option<&RawValue>,
    notify: &mpsc::Sender<Vec<u8>>,
    subscriptions: &mut Subscriptions,
) -> Answer {
    subscriptions.retain(|_, task| !task.is_finished());
    if subscriptions.len() >= MAX_SUBSCRIPTIONS {
        return Err(RpcError::limit("too many subscriptions"));
    }
    let params: Vec<Value> = serde_json::from_str(params.map_or("[]", RawValue::get))
        .map_err(|_| RpcError::params("the parameters must be a list"))?;
    let kind = params.first().and_then(Value::as_str).unwrap_or_default();
    let id = hex::encode_prefixed(B128::from(*uuid::Uuid::new_v4().as_bytes()));
    let feed = Feed { gateway: gateway.clone(), id: id.clone(), notify: notify.clone() };
    let task = match (kind, params.get(1)) {
        ("newHeads", _) => tokio::spawn(feed.blocks(None)),
        ("logs", None | Some(Value::Null)) => tokio::spawn(feed.blocks(Some(Map::new()))),
        ("logs", Some(Value::Object(filter))) => tokio::spawn(feed.blocks(Some(filter.clone()))),
        ("logs", Some(_)) => return Err(RpcError::params("the filter must be an object")),
        ("newPendingTransactions", full) => {
            let full = full.and_then(Value::as_bool).unwrap_or(false);
            tokio::spawn(feed.pending(full))
        }
        ("syncing", _) => tokio::spawn(async {}),
        (other, _) => {
            let other: String = other.chars().take(100).collect();
            return Err(RpcError::new(-32601, format!("no \"{other}\" subscription in eth namespace")));
        }
    };
    subscriptions.insert(id.clone(), task.abort_handle());
    to_raw_json(&id)
}

/// The sender of one subscription's notifications.
struct Feed {
    gateway: Gateway,
    id: String,
    notify: mpsc::Sender<Vec<u8>>,
}

impl Feed {
    /// Queues a notification. Returns `false` if the connection is closed or the subscriber reads too slowly.
    fn send(&self, result: &Value) -> bool {
        let params = json!({ "subscription": self.id, "result": result });
        let message = json!({ "jsonrpc": "2.0", "method": "eth_subscription", "params": params });
        self.notify.try_send(message.to_string().into_bytes()).is_ok()
    }

    /// Sends the header of each new block. With a filter, sends the block's matching logs instead.
    async fn blocks(self, filter: Option<Map<String, Value>>) {
        let mut heads = self.gateway.shared.head.subscribe();
        let mut seen = *heads.borrow_and_update();
        while heads.changed().await.is_ok() {
            let head = *heads.borrow_and_update();
            // A rollback lowers the head. Lower `seen` too, so that the re-executed blocks are reported
            // again.
            seen = seen.min(head);
            while seen < head {
                let found = match &filter {
                    Some(filter) => self.logs(filter, seen + 1).await,
                    None => self.header(seen + 1).await,
                };
                match found {
                    Ok(found) if found.iter().all(|result| self.send(result)) => seen += 1,
                    Ok(_) => return,
                    Err(error) => {
                        debug!(%error, "cannot serve a subscription: trying again at the next block");
                        break;
                    }
                }
            }
        }
    }

    async fn header(&self, number: u64) -> Result<Vec<Value>, RpcError> {
        let block = self.gateway.call_client("eth_getBlockByNumber", (U64::from(number), false)).await?;
        let mut block: Map<String, Value> = read(&block)?;
        NON_HEADER_FIELDS.iter().for_each(|field| drop(block.remove(*field)));
        Ok(vec![block.into()])
    }

    async fn logs(&self, filter: &Map<String, Value>, number: u64) -> Result<Vec<Value>, RpcError> {
        let mut filter = filter.clone();
        filter.remove("blockHash");
        filter.insert("fromBlock".to_owned(), json!(U64::from(number)));
        filter.insert("toBlock".to_owned(), json!(U64::from(number)));
        read(&self.gateway.call_client("eth_getLogs", [filter]).await?)
    }

    async fn pending(self, full: bool) {
        let mut feed = self.gateway.shared.pool.subscribe();
        loop {
            let hash = match feed.recv().await {
                Ok(tx) => *tx.tx_hash(),
                Err(RecvError::Lagged(_)) => continue,
                Err(RecvError::Closed) => return,
            };
            let result = match full {
                true => self
                    .gateway
                    .call_client("eth_getTransactionByHash", [hash])
                    .await
                    .and_then(|tx| read(&tx)),
                false => Ok(json!(hash)),
            };
            if !result.is_ok_and(|result| self.send(&result)) {
                return;
            }
        }
    }
}

fn read<T: serde::de::DeserializeOwned>(answer: &RawValue) -> Result<T, RpcError> {
    serde_json::from_str(answer.get()).map_err(|error| RpcError::new(-32603, error.to_string()))
}
