//! Measures a thousand WebSocket subscribers beside a few token transfers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use futures::{SinkExt, StreamExt};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};
use tokio::net::TcpSocket;
use tokio::runtime::Builder;
use tokio_tungstenite::client_async_with_config;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;

use crate::genesis::Genesis;
use crate::load::{self, Traffic};
use crate::network::{BLOCKS_OF_100_MS, Network};
use crate::options::{Options, System};
use crate::process::until;
use crate::requests::filled_blocks;
use crate::rpc;
use crate::table::Table;
use crate::txs::{self, Sender, Workload};

const SUBSCRIBERS: usize = 1_000;

/// A node keeps its last sockets for addresses that have at most this many.
const SOCKETS_PER_ADDRESS: usize = 8;

/// Number of accounts, each of which sends one transfer per second.
const ACCOUNTS: usize = 10;

/// Opens subscription `number`, and starts a task that counts its notifications.
async fn subscribe(network: &Network, number: usize, params: &Value, received: Arc<AtomicUsize>) {
    let address = &network.nodes[number % network.nodes.len()].eth;
    let source = SocketAddr::from(([127, 0, 1, 1 + (number / SOCKETS_PER_ADDRESS) as u8], 0));
    let socket = TcpSocket::new_v4().expect("a file descriptor is free");
    socket.bind(source).expect("the address is on the loopback interface");
    let stream = socket.connect(address.parse().expect("it is an address")).await.expect("the node listens");
    let config = WebSocketConfig::default().read_buffer_size(4 << 10);
    let handshake = client_async_with_config(format!("ws://{address}"), stream, Some(config));
    let (mut socket, _) = handshake.await.expect("the node accepts the socket");
    socket.send(Message::text(rpc::request(1, "eth_subscribe", params))).await.expect("the node reads");
    let reply = socket.next().await.and_then(Result::ok).expect("the node replies");
    assert!(rpc::result(&reply.to_string()).is_string());
    tokio::spawn(async move {
        while let Some(Ok(message)) = socket.next().await {
            received.fetch_add(usize::from(message.is_text()), Relaxed);
        }
    });
}

fn measure(options: &Options, genesis: &Genesis, system: &System, kind: &str, table: &mut Table) {
    let count = options.time.as_secs() as usize;
    let senders: Vec<Sender> =
        txs::sign(genesis, 0..ACCOUNTS, count, |sender, nonce| Workload::Erc20.tx(genesis, sender, nonce));
    let network = Network::temporary(options, system, genesis, BLOCKS_OF_100_MS);
    let runtime =
        Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a thread starts");
    let received = Arc::new(AtomicUsize::new(0));
    let subscribed = futures::stream::iter(0..SUBSCRIBERS).for_each_concurrent(32, async |number| {
        // Each wallet watches the transfers to its own address.
        let own = txs::recipient(number % ACCOUNTS, number / ACCOUNTS).into_word();
        let params =
            if kind == "logs" { json!([kind, { "topics": [null, null, own] }]) } else { json!([kind]) };
        subscribe(&network, number, &params, Arc::clone(&received)).await;
    });
    runtime.block_on(subscribed);
    received.store(0, Relaxed);
    let first = network.height();
    let cpu_before = network.cpu();
    let traffic = Traffic { connections: 1, batch: 1, rate: Some(ACCOUNTS as f64) };
    let run = load::run_with(&network, &senders, options.window, traffic);
    let expected = match kind {
        "newHeads" => SUBSCRIBERS * run.blocks.clone().count(),
        "logs" => SUBSCRIBERS.min(ACCOUNTS * count),
        _ => SUBSCRIBERS * filled_blocks(&network, run.blocks.clone()).len(),
    };
    until("all notifications", || received.load(Relaxed) >= expected);
    let micros = (network.cpu() - cpu_before).as_secs_f64() * 1e6;
    let blocks = (network.height() - first) as f64;
    let row = format!("`{kind}`, CPU per subscriber and block, µs");
    table.add(&row, &system.name, micros / blocks / SUBSCRIBERS as f64);
    let intervals = network.intervals(&run.blocks).unwrap_or_default();
    table.add_quantiles(&format!("`{kind}`, block interval"), &system.name, &intervals);
}

pub fn print(options: &Options, genesis: &Genesis) {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("a soft limit can be raised");
    let mut table = Table::default();
    for system in (0..options.rounds).flat_map(|_| &options.systems) {
        for kind in ["newHeads", "logs", "transactionReceipts"] {
            measure(options, genesis, system, kind, &mut table);
        }
    }
    table.with_ratios(&options.comparisons()).print(&format!("{SUBSCRIBERS} subscribers"));
}
