//! Tests an Ethereum cluster whose leaders are killed while 100 accounts send transfers through all members.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use rustix::process::{Signal, kill_process};
use serde_json::{Value, json};
use sim::process::{Devnet, free_ports, pid};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

/// Chain ID of a devnet.
pub(super) const CHAIN: u64 = 31_337;
const ACCOUNTS: u64 = 100;
pub(super) const FEE: u128 = 10_000_000_000;
/// Default number of leader kills. `BATON_FAILOVERS` overrides it.
const ROUNDS: usize = 3;
const PATIENCE: Duration = Duration::from_secs(120);

/// A client for the members' Ethereum JSON-RPC endpoints.
#[derive(Clone)]
pub(super) struct Eth {
    pub(super) http: reqwest::Client,
    pub(super) urls: Vec<String>,
}

impl Eth {
    /// Calls a method on one member. Returns `None` if the member does not reply.
    pub(super) async fn ask(
        &self,
        member: usize,
        method: &str,
        params: Value,
    ) -> Option<Result<Value, String>> {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let answer = self.http.post(&self.urls[member]).json(&request).send().await.ok()?;
        let mut answer: Value = answer.json().await.ok()?;
        Some(match answer.get_mut("result") {
            Some(result) => Ok(result.take()),
            None => Err(answer["error"]["message"].as_str().unwrap_or_default().to_owned()),
        })
    }

    pub(super) async fn get(&self, member: usize, method: &str, params: Value) -> Value {
        self.ask(member, method, params).await.expect("the member answers").expect("it is a valid request")
    }

    pub(super) async fn number(&self, member: usize, method: &str, params: Value) -> u64 {
        match self.ask(member, method, params).await {
            Some(Ok(Value::String(text))) => {
                u64::from_str_radix(text.trim_start_matches("0x"), 16).expect("a number")
            }
            _ => 0,
        }
    }

    /// Sends a transaction to one member after another until a member accepts it.
    pub(super) async fn send(&self, first: usize, raw: &alloy_primitives::Bytes) {
        for member in first.. {
            match self.ask(member % self.urls.len(), "eth_sendRawTransaction", json!([raw])).await {
                Some(Ok(_)) => return,
                // These errors mean that an earlier attempt succeeded, and only its reply was lost.
                Some(Err(error)) if error == "already known" || error.starts_with("nonce too low") => return,
                Some(Err(_)) | None => sleep(Duration::from_millis(50)).await,
            }
        }
    }

    /// Returns whether an account's transaction count equals `count`.
    pub(super) async fn has_sent(&self, member: usize, who: Address, count: u64) -> bool {
        self.number(member, "eth_getTransactionCount", json!([who, "latest"])).await == count
    }
}

pub(super) async fn until<F: Future<Output = bool>>(what: &str, holds: impl Fn() -> F) {
    let since = Instant::now();
    while !holds().await {
        assert!(since.elapsed() < PATIENCE, "waited {PATIENCE:?} for {what}");
        sleep(Duration::from_millis(50)).await;
    }
}

/// Waits for a member that reports itself as leader, and returns its name.
async fn leader(http: &reqwest::Client, nodes: &BTreeMap<String, Value>) -> String {
    loop {
        for (name, node) in nodes {
            let url = format!("{}/status", node["http"].as_str().expect("a node has HTTP"));
            let Ok(answer) = http.get(url).send().await else { continue };
            let status: Value = answer.json().await.unwrap_or_default();
            if status["cluster"]["leader"]["name"] == **name {
                return name.clone();
            }
        }
        sleep(Duration::from_millis(50)).await;
    }
}

fn start_again(command: &str) -> Child {
    let mut again = Command::new("sh");
    again.arg("-c").arg(format!("exec {command}")).stdin(Stdio::null()).stdout(Stdio::null());
    again.stderr(Stdio::null()).kill_on_drop(true).spawn().expect("a shell")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaders_are_killed_and_no_transfer_is_lost_or_doubled() {
    let rounds: usize =
        std::env::var("BATON_FAILOVERS").ok().and_then(|text| text.parse().ok()).unwrap_or(ROUNDS);
    let directory = tempfile::tempdir().expect("a temporary directory");
    let more = ["--engine", "evm", "--nodes", "3"];
    let mut devnet = Devnet::start(&directory.path().join("net"), free_ports(40), &more);
    let _da = devnet.listening().await;
    let mut nodes = BTreeMap::new();
    for _ in 0..3 {
        let node = devnet.listening().await;
        nodes.insert(node["name"].as_str().expect("it has a name").to_owned(), node);
    }
    let http = baton_ports::http::bare().timeout(Duration::from_secs(5)).build().expect("a client");
    let urls =
        nodes.values().map(|node| node["eth"].as_str().expect("it serves wallets").to_owned()).collect();
    let eth = Eth { http: http.clone(), urls };

    let rich = Key::new(FIRST_KEY).expect("a constant is a key");
    let (one, each) = (U256::from(1_000_000_000_000_000_000_u64), (0..ACCOUNTS).map(Key::of));
    let accounts: Vec<Key> = each.collect();
    for (nonce, account) in (0..).zip(&accounts) {
        eth.send(0, &rich.transfer(CHAIN, nonce, account.address(), one, FEE)).await;
    }
    until("everybody has money", || eth.has_sent(0, rich.address(), ACCOUNTS)).await;

    let stop = Arc::new(AtomicBool::new(false));
    let send = |(index, key): (usize, &Key)| {
        let (eth, key, stop) = (eth.clone(), key.clone(), Arc::clone(&stop));
        let to = accounts[(index + 1) % accounts.len()].address();
        tokio::spawn(async move {
            let mut hashes = vec![];
            while !stop.load(Ordering::Relaxed) {
                let nonce = hashes.len() as u64;
                let raw = key.transfer(CHAIN, nonce, to, U256::from(nonce + 1), FEE);
                eth.send(index + hashes.len(), &raw).await;
                hashes.push(alloy_primitives::keccak256(&raw));
                sleep(Duration::from_millis(200)).await;
            }
            hashes
        })
    };
    let clients: Vec<_> = accounts.iter().enumerate().map(send).collect();

    let mut again = vec![];
    for _ in 0..rounds {
        let leader = leader(&http, &nodes).await;
        kill_process(pid(&nodes[&leader]), Signal::KILL).expect("it runs");
        let exited = devnet.event("exited").await;
        // The wait does not depend on the devnet, which can miss a failover on a busy machine.
        let number = nodes.keys().position(|name| *name == leader).expect("it is one of them");
        let survivor = (number + 1) % 3;
        let before = eth.number(survivor, "eth_blockNumber", json!([])).await;
        until("blocks of a new leader", || async {
            eth.number(survivor, "eth_blockNumber", json!([])).await > before + 2
        })
        .await;
        again.push(start_again(exited["restart"].as_str().expect("the event says how to restart")));
        let back = devnet.listening().await;
        nodes.insert(leader.clone(), back);
        until("the member is level again", || async {
            let other = eth.number(survivor, "eth_blockNumber", json!([])).await;
            other > 0 && eth.number(number, "eth_blockNumber", json!([])).await + 3 >= other
        })
        .await;
    }
    stop.store(true, Ordering::Relaxed);
    let mut sent = vec![];
    for client in clients {
        sent.push(client.await.expect("it ends"));
    }

    let all: usize = sent.iter().map(Vec::len).sum();
    assert!(all > rounds * 100, "{all} transfers were acknowledged");
    for (account, hashes) in accounts.iter().zip(&sent) {
        for member in 0..3 {
            until("every acknowledged transfer is mined, and none twice", || {
                eth.has_sent(member, account.address(), hashes.len() as u64)
            })
            .await;
        }
        for hash in hashes {
            let receipt = eth.get(0, "eth_getTransactionReceipt", json!([hash])).await;
            assert_eq!(receipt["status"], "0x1", "{hash}: {receipt}");
        }
    }
    let mut heights = vec![];
    for member in 0..3 {
        heights.push(eth.number(member, "eth_blockNumber", json!([])).await);
    }
    let (height, mut mined) = (heights.into_iter().min().expect("three members"), 0);
    for number in (1..=height).map(|number| format!("{number:#x}")) {
        let block = eth.get(0, "eth_getBlockByNumber", json!([number, false])).await;
        mined += block["transactions"].as_array().expect("a list").len();
        for member in 1..3 {
            let other = eth.get(member, "eth_getBlockByNumber", json!([number, false])).await;
            assert_eq!(block["hash"], other["hash"], "one block {number}");
        }
    }
    assert_eq!(mined, all + accounts.len(), "each transfer stands once");
    println!("{rounds} leaders killed, {all} transfers of {ACCOUNTS} accounts in {height} blocks");
    devnet.signal(Signal::TERM);
    let (rest, status) = devnet.end().await;
    assert_eq!(status.code(), Some(0), "{rest:?}");
}
