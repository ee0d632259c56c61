//! Sends the slowest valid transactions to three members and a full node, queued and forced (P11).
//!
//! All must be mined. No node may exit, the leader must stay, and the full node must make the blocks final. A wallet
//! that pays the suggested tip must be mined within three blocks.

use std::path::PathBuf;
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Bytes, keccak256};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use baton_evm_engine::dev::Key;
use baton_messages::da::Namespace;
use serde_json::{Value, json};
use sim::process::{Eth, EthCluster, Follower, PATIENCE, Wish, baton, quantity};
use tokio::time::{Instant, sleep};

use super::abuses::FORCED_NAMESPACE;
use super::workloads::Workload;

const ABUSER: u64 = 1;
const WALLET: u64 = 2;
const GWEI: u128 = 1_000_000_000;

/// The gas limit of ev-node's sample genesis.
const PRAGUE_GAS: u64 = 7_680_000_000;

/// A quarter of the gas limit that `baton init` writes.
const QUARTER_GAS: u64 = 15_000_000;

/// Number of slots in a large state.
const LARGE_STATE: u64 = 200_000;

struct Trial {
    cluster: EthCluster,
    full: Follower,
    /// The leader's index and term.
    leader: (usize, u64),
    /// The gas that the current workload has had.
    gas: u64,
}

impl Trial {
    /// `BATON_OLD` may name an earlier release, which then runs the full node.
    async fn start(is_prague: bool, slots: u64, flags: &[&str]) -> Self {
        let mut genesis = EthCluster::genesis([ABUSER, WALLET].map(|key| Key::of(key).address()));
        Workload::all().iter().for_each(|workload| workload.deploy(&mut genesis, slots));
        if is_prague {
            (genesis["gasLimit"], genesis["config"]["osakaTime"]) = (json!(PRAGUE_GAS), Value::Null);
        }
        let flags =
            [flags, &["--da.block_time=1s", "--da.forced_inclusion_namespace", FORCED_NAMESPACE]].concat();
        let wish =
            Wish { genesis_flags: vec!["--forced-inclusion-epoch=50".to_owned()], ..Wish::of(3, &flags) };
        // A billion gas would exceed both the limit on a transaction's gas and the cap on its tip.
        let no_limits = ["--eth.max_tx_gas=0", "--eth.max_tx_tip=0"];
        let settings: &[&str] = if is_prague { &no_limits } else { &["--eth.order=tip"] };
        let cluster = EthCluster::start(wish, &genesis, settings).await;
        let (own, members) = (cluster.full_node_flags().0, &cluster.members);
        let flags: Vec<&str> = own.iter().map(String::as_str).chain(flags).collect();
        let program = std::env::var_os("BATON_OLD").map_or_else(baton, PathBuf::from);
        let mut full =
            Follower::run_by(&program, &members.home(0).genesis(), &members.da_url(), &flags).await;
        full.start();
        full.reach(1).await;
        Self { leader: cluster.leader().await, cluster, full, gas: 0 }
    }

    /// Repeats a request to the leader until it has a result. Reads time out while a large block is being stored.
    async fn read(&self, method: &str, params: Value) -> Value {
        let began = Instant::now();
        loop {
            match self.cluster.eth[self.leader.0].ask(method, params.clone()).await {
                Ok(result) if !result.is_null() => return result,
                other => assert!(began.elapsed() < 2 * PATIENCE, "{method} {params}: {other:?}"),
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn next_tx(&self, key: u64, tip: u128) -> TxEip1559 {
        let nonce =
            quantity(&self.read("eth_getTransactionCount", json!([Key::of(key).address(), "latest"])).await);
        let tx = TxEip1559 { chain_id: EthCluster::CHAIN_ID, nonce, ..TxEip1559::default() };
        TxEip1559 { max_fee_per_gas: 1_000 * GWEI, max_priority_fee_per_gas: tip, ..tx }
    }

    /// Waits until a transaction is mined, and returns its height.
    async fn mined(&self, tx: &Bytes) -> u64 {
        let began = Instant::now();
        loop {
            let status = self.read("baton_getTransactionStatus", json!([keccak256(tx)])).await;
            if !status["blockNumber"].is_null() {
                return quantity(&status["blockNumber"]);
            }
            assert!(began.elapsed() < 2 * PATIENCE, "{status}\n{}", self.cluster.members.tail(self.leader.0));
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Sends `count` calls with this much gas each, and returns the last.
    async fn send(&mut self, workload: &Workload, (count, gas_limit): (u64, u64), is_forced: bool) -> Bytes {
        let first = TxEip1559 { gas_limit, to: workload.address.into(), ..self.next_tx(ABUSER, GWEI).await };
        let tx = |index| {
            let input = workload.input(self.gas + index * gas_limit);
            Key::of(ABUSER).raw(TxEip1559 { nonce: first.nonce + index, input, ..first.clone() })
        };
        let mut txs: Vec<Bytes> = (0..count).map(tx).collect();
        self.gas += count * gas_limit;
        if is_forced {
            let namespace = Namespace::of(FORCED_NAMESPACE).to_base64();
            let blob = |tx| json!({ "namespace": namespace, "data": BASE64_STANDARD.encode(tx), "share_version": 0 });
            let port = self.cluster.members.da_url().rsplit(':').next().and_then(|port| port.parse().ok());
            let blobs: Vec<Value> = txs.iter().map(blob).collect();
            Eth::new(port.expect("the URL ends in a port")).get("blob.Submit", json!([blobs, {}])).await;
        } else {
            let results = self.cluster.eth[self.leader.0].send_all(&txs).await;
            assert!(results.iter().all(Result::is_ok), "{results:?}");
        }
        txs.pop().expect("there are transactions")
    }

    /// Sends a transfer with the suggested tip, and returns the number of blocks from its acknowledgement on.
    async fn wallet(&self) -> u64 {
        let tip = quantity(&self.read("eth_maxPriorityFeePerGas", json!([])).await);
        let (key, tx) = (Key::of(WALLET), self.next_tx(WALLET, tip).await);
        let tx = key.raw(TxEip1559 { gas_limit: 21_000, to: key.address().into(), ..tx });
        self.cluster.eth[self.leader.0].get("eth_sendRawTransaction", json!([tx])).await;
        let sent_at = self.cluster.members.height().await;
        self.mined(&tx).await.saturating_sub(sent_at)
    }

    /// Runs calls and a transfer to their end on every node. Returns the time until the leader had mined them.
    async fn round(&mut self, workload: &Workload, calls: (u64, u64), is_forced: bool) -> Duration {
        let (began, last) = (Instant::now(), self.send(workload, calls, is_forced).await);
        let (waited, height, took) = (self.wallet().await, self.mined(&last).await, began.elapsed());
        let (name, (count, gas), members) = (workload.name, calls, &self.cluster.members);
        let way = if is_forced { "forced" } else { "queued" };
        println!(
            "{name:<22} {way} {count} x {gas:>10} gas: mined after {took:>7.1?}, the wallet after {waited} blocks"
        );
        for number in 0..3 {
            let executed = async || members.get(number, "/raft/node").await?["executed"].as_u64();
            members
                .until("the execution of a slow block", || async { executed().await > Some(height) })
                .await;
        }
        self.full.reach(height + 1).await;
        assert_eq!(self.cluster.leader().await, self.leader, "{}", members.tail(self.leader.0));
        assert_eq!(self.full.left_out().await, Some(0.0));
        assert!(waited <= 3, "the wallet waited {waited} blocks");
        took
    }

    /// Returns the gas that takes this long on the leader, by a measurement that takes a tenth of it.
    async fn gas_for(&mut self, workload: &Workload, time: Duration) -> u64 {
        let mut gas = QUARTER_GAS / 4;
        loop {
            let took = self.round(workload, (1, gas), false).await;
            if took >= (time / 10).max(Duration::from_secs(1)) || gas > PRAGUE_GAS / 16 {
                let gas = u128::from(gas) * time.as_millis() / took.as_millis();
                return u64::try_from(gas).unwrap_or(u64::MAX).min(PRAGUE_GAS);
            }
            gas *= 4;
        }
    }
}

/// Returns the workloads that `BATON_WORKLOADS` names, or all.
fn selected() -> impl Iterator<Item = Workload> {
    let names = std::env::var("BATON_WORKLOADS").ok();
    let is_named = move |name| names.as_ref().is_none_or(|names| names.split(',').any(|named| named == name));
    Workload::all().into_iter().filter(move |workload| is_named(workload.name))
}

#[tokio::test]
#[ignore = "takes ten minutes; `make nightly` runs it"]
async fn no_abuse_of_gas_halts_a_new_chain() {
    let mut trial = Trial::start(false, LARGE_STATE, &[]).await;
    for workload in selected() {
        trial.gas = 0;
        trial.round(&workload, (5, QUARTER_GAS), false).await;
        trial.round(&workload, (4, QUARTER_GAS), true).await;
    }
}

#[tokio::test]
#[ignore = "takes hours; `make nightly` runs it"]
async fn no_abuse_of_gas_halts_a_chain_before_osaka() {
    let mut trial = Trial::start(true, LARGE_STATE, &[]).await;
    for workload in selected() {
        trial.gas = 0;
        // Three times the longest timeout: `engine.call_timeout` and its margin.
        let gas = trial.gas_for(&workload, Duration::from_secs(36)).await;
        for is_forced in [false, true] {
            trial.round(&workload, (1, gas), is_forced).await;
        }
    }
}

/// The simulation cannot show that real CPU time counts as work.
#[tokio::test]
async fn an_endless_loop_outlasts_the_timeouts_and_is_logged() {
    let workload =
        Workload::all().into_iter().find(|workload| workload.name == "KECCAK").expect("it is listed");
    let mut genesis = EthCluster::genesis([Key::of(ABUSER).address()]);
    workload.deploy(&mut genesis, 0);
    (genesis["gasLimit"], genesis["config"]["osakaTime"]) = (json!(u64::MAX / 4), Value::Null);
    let settings = ["--engine.call_timeout=2s", "--eth.max_tx_gas=1000000000000"];
    let mut cluster = EthCluster::start(Wish::of(1, &[]), &genesis, &settings).await;
    let tx = |gas_limit| {
        let tx = TxEip1559 { max_fee_per_gas: GWEI, max_priority_fee_per_gas: 1, ..TxEip1559::default() };
        Key::of(ABUSER).raw(TxEip1559 {
            chain_id: EthCluster::CHAIN_ID,
            gas_limit,
            to: workload.address.into(),
            ..tx
        })
    };
    let sent = cluster.eth[0].send_all(&[tx(1_000_000_000_001), tx(1_000_000_000_000)]).await;
    assert_eq!(sent[0].as_ref().expect_err("it is above the cap").kind(), "transaction gas limit too high");
    let (hash, members) = (keccak256(tx(1_000_000_000_000)).to_string(), &mut cluster.members);
    let seconds = async || {
        let node = members.get(0, "/raft/node").await?;
        let pause =
            node["pause"].as_str().filter(|pause| pause.contains(&hash) && node["eligible"] == true)?;
        pause.split_once(" for ")?.1.split(' ').next()?.parse::<u64>().ok()
    };
    members.until("an eligible leader after long work", || async { seconds().await >= Some(6) }).await;
    let log = std::fs::read_to_string(members.log(0)).expect("there is a log");
    assert!(log.contains(&hash) && !log.contains("no reply from the engine"), "{log}");
    members.terminate(0).await;
}
