//! Tests which requests pass the read barrier, and how they share it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use actix::{Actor, Context, Handler};
use alloy_primitives::{Address, B256, keccak256};
use baton_evm_engine::remote::RemoteHandle;
use baton_messages::reads::{AwaitFresh, ReadError};
use baton_messages::types::Height;
use baton_ports::barrier::{Gate, Reads};
use baton_ports::engine::Execution;
use serde_json::json;
use tokio::task::LocalSet;

use super::Node;
use super::events::{emit, range};
use super::external::external;
use super::limits::{codes, exchange, request, server};
use super::sockets::{connect, receive, send};
use crate::{Config, Server};

/// A barrier that counts its passes, and gives each the same result.
struct FakeBarrier(Result<(), ReadError>, Arc<AtomicUsize>);

impl Actor for FakeBarrier {
    type Context = Context<Self>;
}

impl Handler<AwaitFresh> for FakeBarrier {
    type Result = Result<(), ReadError>;

    fn handle(&mut self, _: AwaitFresh, _: &mut Context<Self>) -> Self::Result {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.clone()
    }
}

fn config(result: Result<(), ReadError>) -> (Config, Arc<AtomicUsize>) {
    let passes = Arc::new(AtomicUsize::new(0));
    let barrier = FakeBarrier(result, Arc::clone(&passes)).start();
    let reads = Reads::new(barrier.recipient(), None, Duration::from_secs(600));
    (Config { reads, ..Config::default() }, passes)
}

#[tokio::test]
async fn a_failed_barrier_refuses_only_reads_of_state() {
    let test = async {
        let (config, passes) = config(Err(ReadError::NoQuorum));
        let (external, received) = external(config.clone(), RemoteHandle::default()).await;
        for server in [server(&Node::at(0), config), external] {
            let batch = json!([
                request("eth_chainId", json!([])),
                request("eth_blockNumber", json!([])),
                request("eth_syncing", json!([])),
                request("eth_getTransactionCount", json!([Address::ZERO, "pending"])),
                request("txpool_status", json!([])),
                request("debug_getRawHeader", json!(["latest"])),
            ]);
            let responses = exchange(&server, 1, batch).await;
            assert_eq!(codes(&responses), [0, -32002, 0, -32002, -32002, -32002]);
            assert_eq!(responses[1]["error"]["message"], ReadError::NoQuorum.for_client());
            assert!(exchange(&server, 1, request("net_version", json!([]))).await.get("result").is_some());
            assert_eq!(passes.swap(0, Ordering::Relaxed), 1, "the batch shares one pass");
        }
        assert_eq!(*received.lock(), ["eth_chainId", "eth_syncing", "net_version"]);
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn socket_messages_share_a_pass_only_if_they_came_before_it() {
    let test = async {
        let (config, passes) = config(Ok(()));
        let (mut socket, _served) = connect(&server(&Node::at(2), config)).await;
        for round in 1..=2 {
            // The server shares this thread, so it runs only once all three messages are written.
            for _ in 0..3 {
                send(&mut socket, request("eth_blockNumber", json!([]))).await;
            }
            for _ in 0..3 {
                assert_eq!(receive(&mut socket).await.unwrap()["result"], "0x2");
            }
            assert_eq!(passes.load(Ordering::Relaxed), round);
        }
    };
    LocalSet::new().run_until(test).await;
}

/// Returns the server of a member whose chain is confirmed, and whose every round fails.
fn confirmed_member(node: &Node) -> (Server, Gate) {
    let gate = Gate::new(&node.store);
    gate.confirm_chain(gate.generation());
    let barrier = FakeBarrier(Err(ReadError::NoQuorum), Arc::default()).start();
    let reads = Reads::new(barrier.recipient(), Some(gate.clone()), Duration::from_secs(600));
    (server(node, Config { reads, ..Config::default() }), gate)
}

#[actix::test]
async fn only_answers_that_can_change_need_a_round() {
    tokio::time::pause();
    let mut node = Node::at(0);
    let tx = keccak256(&emit(0, 1, 0).0);
    node.execute(vec![emit(0, 1, 0)]);
    let block = node.reads().stored_block(1).unwrap().hash;
    let (server, _) = confirmed_member(&node);
    let account = Address::ZERO;
    for (method, settled, open) in [
        ("eth_getTransactionReceipt", json!([tx]), json!([B256::ZERO])),
        ("eth_getTransactionByHash", json!([tx]), json!([block])),
        ("eth_getBlockByHash", json!([block, true]), json!([tx, true])),
        ("eth_getBlockByNumber", json!(["0x1"]), json!(["0x2"])),
        ("eth_getBlockReceipts", json!([block]), json!(["finalized"])),
        ("eth_getBalance", json!([account, { "blockHash": block }]), json!([account])),
        ("eth_getTransactionCount", json!([account, "0x0"]), json!([account, "pending"])),
        ("eth_getStorageAt", json!([account, "0x9", "0x1"]), json!([account, "0x1"])),
        ("eth_call", json!([{}, "0x1"]), json!([{}, "safe"])),
        ("eth_feeHistory", json!(["0x9", "0x1"]), json!(["0x1", "latest"])),
        ("eth_getLogs", json!([range(0, 1)]), json!([range(0, 2)])),
        ("eth_getLogs", json!([{ "blockHash": block }]), json!([{ "fromBlock": "0x1" }])),
        ("eth_getLogs", json!([range(1, 1)]), json!([{ "toBlock": "0x1" }])),
    ] {
        let [settled, open] = [settled, open].map(|params| request(method, params));
        assert!(!exchange(&server, 1, &settled).await["result"].is_null(), "{settled}");
        assert_eq!(exchange(&server, 1, &open).await["error"]["code"], -32002, "{open}");
        assert_eq!(codes(&exchange(&server, 1, json!([settled, open])).await), [-32002; 2]);
    }
}

#[actix::test]
async fn blocks_that_may_differ_from_the_clusters_need_a_round() {
    tokio::time::pause();
    let mut node = Node::at(3);
    let (server, gate) = confirmed_member(&node);
    let is_served = async |number: &str| {
        exchange(&server, 1, request("eth_getBlockByNumber", json!([number]))).await.get("result").is_some()
    };
    assert!(is_served("0x3").await);
    assert_eq!(server.config().reads.settled(Height(4)), None, "the engine is ahead of the store");
    node.engine.rollback(Height(2)).await.unwrap();
    assert_eq!(
        [is_served("0x1").await, is_served("0x2").await, is_served("0x3").await],
        [true, false, false]
    );
    tokio::time::advance(Duration::from_secs(10)).await;
    assert!(!is_served("0x1").await, "the confirmation has expired");
    gate.confirm_chain(gate.generation() + 1);
    assert!(!is_served("0x1").await, "the confirmation belongs to another generation of the store");
}
