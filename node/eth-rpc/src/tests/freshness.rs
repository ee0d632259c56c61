//! Tests which requests pass the read barrier, and how they share it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use actix::{Actor, Context, Handler};
use alloy_primitives::Address;
use baton_evm_engine::remote::RemoteHandle;
use baton_messages::reads::{AwaitFresh, ReadError};
use baton_ports::barrier::Reads;
use serde_json::json;
use tokio::task::LocalSet;

use super::Node;
use super::external::external;
use super::limits::{codes, exchange, request, server};
use super::sockets::{connect, receive, send};
use crate::Config;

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
        assert_eq!(*received.lock().unwrap(), ["eth_chainId", "eth_syncing", "net_version"]);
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
