//! Tests that filters outlive their members.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, U64, U160};
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::Request;
use axum::{Json, Router};
use baton_evm_engine::remote::RemoteHandle;
use baton_evm_engine::remote::client::Client;
use baton_messages::app_calls::AppHandler;
use baton_messages::sync::Mutex;
use baton_messages::types::MemberId;
use bytes::Bytes;
use futures::FutureExt;
use serde_json::{Value, json};
use tower::ServiceExt;

use super::Node;
use super::events::emit;
use super::front::{Network, ask, grow, join};
use super::limits::server;
use crate::gateway::Gateway;
use crate::{Config, Server};

/// Three members on one chain. The member at index 0 has the id 1.
struct Cluster {
    node: Node,
    network: Arc<Mutex<Network>>,
    members: Vec<Server>,
    /// The URL of the members' external client, if they have one.
    client: Option<String>,
}

impl Cluster {
    async fn start() -> Self {
        Self::on(Node::at(0), None).await
    }

    /// Starts members whose external client is an embedded EVM that refuses searches with more than two logs.
    /// A lenient client installs any filter, as reth does.
    async fn with_external_client(is_lenient: bool) -> Self {
        let node = Node::at(0);
        let client = server(&node, Config { logs: 2, ..Config::default() });
        let handler = move |Json(mut request): Json<Value>| {
            if is_lenient && request["method"] == "eth_newFilter" {
                request["params"] = json!([{}]);
            }
            let post = Request::post("/").header("content-type", "application/json");
            let post = post.extension(ConnectInfo(SocketAddr::from(([127, 0, 0, 1], 1))));
            let response =
                client.clone().router().oneshot(post.body(Body::from(request.to_string())).unwrap());
            response.map(Result::unwrap)
        };
        let router = Router::new().route("/", axum::routing::post(handler));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self::on(node, Some(url)).await
    }

    async fn on(node: Node, client: Option<String>) -> Self {
        let mut cluster = Self { node, network: Arc::default(), members: vec![], client };
        for index in 0..3 {
            let member = cluster.boot(index).await;
            cluster.members.push(member);
        }
        cluster
    }

    /// Returns a new process of a member.
    async fn boot(&self, index: usize) -> Server {
        let member = match &self.client {
            None => server(&self.node, Config::default()),
            Some(url) => {
                let client = Client::new(url, None, Gateway::TIMEOUT).unwrap();
                Server::External(Gateway::new(Config::default(), client, RemoteHandle::default()))
            }
        };
        join(member, id(index).0, &self.network).await
    }

    /// Makes a member unreachable, and returns its handler.
    fn disconnect(&self, index: usize) -> AppHandler {
        self.network.lock().handlers.remove(&id(index)).unwrap()
    }

    fn connect(&self, index: usize, handler: AppHandler) {
        self.network.lock().handlers.insert(id(index), handler);
    }

    /// Executes a block with one log.
    fn emit(&mut self) {
        let nonce = self.node.store.reader().tip().height.0;
        self.node.execute(vec![emit(nonce, 1, 0)]);
    }

    async fn poll(&self, index: usize, filter: &Value) -> Value {
        ask(&self.members[index], "eth_getFilterChanges", filter).await
    }

    /// Polls a log filter, and returns the block of each log.
    async fn blocks(&self, index: usize, filter: &Value) -> Vec<u64> {
        let logs = self.poll(index, filter).await;
        let block =
            |log: &Value| serde_json::from_value::<U64>(log["blockNumber"].clone()).unwrap().to::<u64>();
        logs.as_array().unwrap_or_else(|| panic!("{logs}")).iter().map(block).collect()
    }

    /// Runs the background work of these members, as if all leases had ended.
    async fn maintain(&self, indexes: &[usize]) {
        for index in indexes {
            self.members[*index].adopt_orphans(Duration::ZERO).await;
        }
        for index in indexes {
            self.members[*index].renew_copies().await;
        }
    }
}

fn id(index: usize) -> MemberId {
    MemberId(index as u64 + 1)
}

#[actix::test]
async fn a_filter_survives_one_member_after_another() {
    for (is_clean, is_polled) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut cluster = Cluster::start().await;
        let filter = ask(&cluster.members[0], "eth_newFilter", &json!({})).await;
        let unrelated = ask(&cluster.members[0], "eth_newFilter", &json!({ "address": Address::ZERO })).await;
        let mut heard = vec![];
        for lost in [0, 1, 2, 0] {
            let others = [(lost + 1) % 3, (lost + 2) % 3];
            cluster.emit();
            if is_polled {
                heard.extend(cluster.blocks(lost, &filter).await);
            }
            if is_clean {
                cluster.members[lost].hand_over_filters().await;
            }
            cluster.disconnect(lost);
            cluster.emit();
            if is_polled {
                heard.extend(cluster.blocks(others[1], &filter).await);
            }
            if !is_clean {
                cluster.maintain(&others).await;
            }
            cluster.members[lost] = cluster.boot(lost).await;
        }
        heard.extend(cluster.blocks(0, &filter).await);
        if !is_clean {
            heard.sort_unstable();
            heard.dedup();
        }
        assert_eq!(heard, [1, 2, 3, 4, 5, 6, 7, 8], "clean: {is_clean}, polled: {is_polled}");
        assert_eq!(cluster.poll(0, &unrelated).await, json!([]));
    }
}

#[actix::test]
async fn a_crash_repeats_the_last_response() {
    let mut cluster = Cluster::start().await;
    let filter = ask(&cluster.members[0], "eth_newFilter", &json!({})).await;
    for block in [1, 2] {
        cluster.emit();
        assert_eq!(cluster.blocks(0, &filter).await, [block]);
    }
    cluster.members[0].renew_copies().await;
    cluster.disconnect(0);
    assert_eq!(cluster.blocks(2, &filter).await, [2]);
    // The new owner has made a copy before it replied.
    cluster.disconnect(1);
    assert_eq!(cluster.blocks(2, &filter).await, [2]);
}

#[actix::test]
async fn a_stop_just_after_a_crash_hands_the_last_copy_over() {
    let mut cluster = Cluster::start().await;
    let filter = ask(&cluster.members[0], "eth_newFilter", &json!({})).await;
    cluster.disconnect(0);
    cluster.members[1].hand_over_filters().await;
    cluster.disconnect(1);
    cluster.emit();
    assert_eq!(cluster.blocks(2, &filter).await, [1]);
}

#[actix::test]
async fn an_owner_that_returns_gives_way_to_its_successor() {
    let mut cluster = Cluster::start().await;
    let filter = ask(&cluster.members[0], "eth_newFilter", &json!({})).await;
    let frozen = cluster.disconnect(0);
    cluster.emit();
    assert_eq!(cluster.blocks(2, &filter).await, [1]);
    cluster.connect(0, frozen);
    cluster.members[0].renew_copies().await;
    cluster.emit();
    assert_eq!(cluster.blocks(0, &filter).await, [2]);
}

#[actix::test]
async fn an_owner_that_cannot_read_loses_its_filter() {
    let mut cluster = Cluster::start().await;
    let filter = ask(&cluster.members[0], "eth_newFilter", &json!({})).await;
    let healthy = cluster.disconnect(0);
    let stuck: AppHandler = Arc::new(move |request: Bytes| {
        if serde_json::from_slice::<Value>(&request).unwrap()["call"].get("Poll").is_none() {
            return healthy(request);
        }
        let reply = r#"{"result":{"Err":{"code":-32002,"message":"behind"}},"ticket":null}"#;
        std::future::ready(Some(Bytes::from(reply))).boxed()
    });
    cluster.connect(0, stuck);
    cluster.emit();
    assert_eq!(cluster.blocks(2, &filter).await, [1]);
}

#[actix::test]
async fn a_pending_filter_reports_its_gap_once_after_a_move() {
    let cluster = Cluster::start().await;
    let filter = ask(&cluster.members[0], "eth_newPendingTransactionFilter", &Value::Null).await;
    cluster.disconnect(0);
    assert!(cluster.poll(2, &filter).await.as_str().unwrap().starts_with("missed "));
    assert_eq!(cluster.poll(2, &filter).await, json!([]));
}

#[actix::test]
async fn filters_of_an_external_client_survive_too() {
    let mut cluster = Cluster::with_external_client(false).await;
    let logs = ask(&cluster.members[0], "eth_newFilter", &json!({})).await;
    (0..4).for_each(|_| cluster.emit());
    let blocks = ask(&cluster.members[0], "eth_newBlockFilter", &Value::Null).await;
    assert_eq!(ask(&cluster.members[2], "eth_getFilterLogs", &logs).await.as_array().unwrap().len(), 1);
    assert_eq!(cluster.blocks(2, &logs).await, [1, 2], "the client refuses the whole range");
    cluster.members[0].hand_over_filters().await;
    cluster.disconnect(0);
    let block = grow(&mut cluster.node);
    assert_eq!(cluster.blocks(2, &logs).await, [3, 4]);
    assert_eq!(cluster.poll(2, &blocks).await, block);
    for filter in [logs, blocks] {
        assert_eq!(cluster.poll(1, &filter).await, json!([]));
    }
}

#[actix::test]
async fn an_external_client_decides_how_large_a_filter_may_be() {
    let mut strict = Cluster::with_external_client(false).await;
    strict.emit();
    let logs = ask(&strict.members[0], "eth_getLogs", &json!({})).await;
    let others = (1..=1_000_u64).map(|number| json!(Address::from(U160::from(number) << 128)));
    let criteria = json!({ "address": others.chain([logs[0]["address"].clone()]).collect::<Vec<_>>() });
    let refusal = ask(&strict.members[0], "eth_newFilter", &criteria).await;
    assert_eq!(refusal, "exceed max addresses or topics per search position");

    let mut lenient = Cluster::with_external_client(true).await;
    let filter = ask(&lenient.members[0], "eth_newFilter", &criteria).await;
    lenient.disconnect(0);
    lenient.emit();
    assert_eq!(lenient.blocks(2, &filter).await, [1]);
}
