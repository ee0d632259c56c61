//! Installs the same filters and subscriptions at geth and at a member, and compares their deliveries.

use std::collections::BTreeSet;

use alloy_primitives::B256;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use sim::process::{Eth, EthCluster, EthError, PATIENCE};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::pair::{Pair, converge, hash};
use super::users::{TOPICS, Users};

/// The events that a filter or subscription selects.
#[derive(Clone, Debug)]
pub enum Interest {
    Logs(Value),
    Blocks,
    PendingTxs,
}

enum Channel {
    Filter(Value),
    /// The notifications, and the task that reads them. A server closes a socket that ignores its pings.
    Socket {
        notifications: UnboundedReceiver<Result<Value, EthError>>,
        _reader: JoinSet<()>,
    },
}

/// A filter or a subscription at one node.
pub struct Feed {
    node: Eth,
    channel: Channel,
    /// The node's height at the installation.
    since: u64,
    delivered: Vec<Value>,
}

impl Feed {
    pub async fn install(node: &Eth, interest: &Interest, by_socket: bool) -> Self {
        let (method, params, subscription) = match interest {
            Interest::Logs(criteria) => ("eth_newFilter", json!([criteria]), json!(["logs", criteria])),
            Interest::Blocks => ("eth_newBlockFilter", json!([]), json!(["newHeads"])),
            Interest::PendingTxs => {
                ("eth_newPendingTransactionFilter", json!([]), json!(["newPendingTransactions"]))
            }
        };
        let channel = if by_socket {
            let mut socket = node.socket().await.expect("a web socket opens");
            socket.subscribe(&subscription).await.expect("the subscription is valid");
            let ((sender, notifications), mut reader) = (unbounded_channel(), JoinSet::new());
            reader.spawn(async move {
                loop {
                    let notification = socket.notification().await;
                    let has_ended = notification.is_err();
                    if sender.send(notification).is_err() || has_ended {
                        return;
                    }
                }
            });
            Channel::Socket { notifications, _reader: reader }
        } else {
            Channel::Filter(node.get(method, params).await)
        };
        Self { node: node.clone(), channel, since: node.height().await, delivered: vec![] }
    }

    /// Reads until the deliveries are complete. A filter is polled at least once.
    async fn read_until(&mut self, is_complete: impl Fn(&[Value]) -> bool) {
        match &mut self.channel {
            Channel::Filter(id) => {
                let poll = async || {
                    let changes = self.node.get("eth_getFilterChanges", json!([id])).await;
                    self.delivered.extend(changes.as_array().expect("a list").iter().cloned());
                    (is_complete(&self.delivered), true)
                };
                converge("all of a filter's events have arrived", poll).await;
            }
            Channel::Socket { notifications, .. } => {
                while !is_complete(&self.delivered) {
                    let next = timeout(PATIENCE, notifications.recv()).await.expect("more events arrive");
                    self.delivered
                        .push(next.expect("an error comes last").expect("the subscription stays open"));
                }
            }
        }
    }

    /// Reads until the given transactions are announced. Returns all announcements so far.
    pub async fn announced(&mut self, awaited: &BTreeSet<B256>) -> BTreeSet<B256> {
        let set = |delivered: &[Value]| delivered.iter().map(hash).collect::<BTreeSet<_>>();
        self.read_until(|delivered| delivered.len() >= awaited.len() && set(delivered).is_superset(awaited))
            .await;
        set(&self.delivered)
    }

    /// Checks that the feed has delivered the node's own blocks, each once and in order.
    async fn check_blocks(&mut self) {
        let (checked, count) = (self.delivered.len(), self.node.height().await - self.since);
        self.read_until(|delivered| delivered.len() as u64 >= count).await;
        for (number, block) in (self.since + 1..).zip(&self.delivered).skip(checked) {
            assert_eq!(
                *block.get("hash").unwrap_or(block),
                self.node.block(number).await["hash"],
                "block {number}"
            );
        }
    }

    /// Checks that the feed has delivered the same logs as a search. Returns them without their positions.
    async fn logs(&mut self, criteria: &Value) -> Vec<Value> {
        let mut search = criteria.clone();
        search["fromBlock"] = json!(format!("{:#x}", self.since + 1));
        let found = self.node.get("eth_getLogs", json!([search])).await;
        let found = found.as_array().expect("a list");
        self.read_until(|delivered| delivered.len() >= found.len()).await;
        assert_eq!(self.delivered, *found, "the deliveries of {} for {criteria}", self.node.server());
        let mut logs: Vec<Value> = found.iter().map(without_position).collect();
        logs.sort_by_key(|log| hash(&log["transactionHash"]));
        logs
    }
}

/// Clears the fields of a receipt or log that depend on where blocks end. Their presence is still compared.
pub fn without_position(object: &Value) -> Value {
    let mut object = object.clone();
    for name in
        ["blockHash", "blockNumber", "blockTimestamp", "transactionIndex", "logIndex", "cumulativeGasUsed"]
    {
        if let Some(field) = object.get_mut(name) {
            field.take();
        }
    }
    if let Some(Value::Array(logs)) = object.get_mut("logs") {
        *logs = logs.iter().map(without_position).collect();
    }
    object
}

/// One interest in blocks or logs, with a feed at geth and a feed at a member.
pub struct Watcher {
    interest: Interest,
    geth: Feed,
    baton: Feed,
}

impl Watcher {
    pub async fn draw(pair: &Pair, users: &mut Users) -> Self {
        let Users { all, rng, .. } = users;
        let [first, second] = [(); 2].map(|()| B256::with_last_byte(rng.random_range(0..TOPICS)));
        let user = all.choose(rng).expect("there are users").address;
        let everyone: Vec<_> = all.iter().map(|user| user.address).collect();
        let interest = match rng.random_range(0..8) {
            0 | 1 => Interest::Blocks,
            2 => Interest::Logs(json!({})),
            3 => Interest::Logs(json!({ "address": everyone })),
            4 => Interest::Logs(json!({ "address": EthCluster::EMITTER, "topics": [first] })),
            5 => Interest::Logs(json!({ "topics": [[first, second], null] })),
            6 => Interest::Logs(json!({ "topics": [null, user.into_word()] })),
            // No event has a third topic.
            _ => Interest::Logs(json!({ "topics": [first, [], null] })),
        };
        let (member, by_socket) = (&pair.entries[rng.random_range(0..3)], rng.random_bool(0.5));
        let geth = Feed::install(&pair.geth, &interest, by_socket).await;
        Self { baton: Feed::install(member, &interest, by_socket).await, geth, interest }
    }

    /// Compares the deliveries since the installation, and returns their number. Both chains must have grown.
    pub async fn compare(&mut self) -> usize {
        if let Interest::Logs(criteria) = &self.interest {
            assert_eq!(
                self.baton.logs(criteria).await,
                self.geth.logs(criteria).await,
                "the logs for {criteria}"
            );
        } else {
            tokio::join!(self.baton.check_blocks(), self.geth.check_blocks());
        }
        self.baton.delivered.len()
    }
}
