//! An Ethereum cluster under load rotates from a key file to SoftHSM.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, U256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::proposer::PRECOMPILE;
use baton_messages::types::{Hash, Tx};
use serde_json::{Value, json};
use signer_fixtures::SoftHsm;
use sim::process::{CALM_FLAGS, Eth, EthCluster, Follower, Members, Wish};
use sim::{Ack, Oracle};
use tokio::task::JoinHandle;

use super::{block, call, hex_of, key_files, run, signer_at, start, wish};

const MAX_FEE: u128 = 10_000_000_000;

fn admin() -> Key {
    Key::new(FIRST_KEY).expect("a constant is a key")
}

/// Creates the homes of a chain with ev-reth's proposer precompile.
pub(super) async fn rotatable(wish: Wish) -> EthCluster {
    rotatable_with(wish, false).await
}

pub(super) async fn rotatable_with(wish: Wish, needs_proof: bool) -> EthCluster {
    let mut genesis = EthCluster::genesis([admin().address(), Key::of(1).address()]);
    genesis["config"]["evolve"] = json!({
        "proposerControlAdmin": admin().address(),
        "strictPrecompiles": false, "pendingRotations": false, "batchTransactions": true,
    });
    if needs_proof {
        genesis["config"]["evolve"]["provenRotations"] = json!(true);
    }
    EthCluster::new(wish, &genesis, &[]).await
}

/// Runs `baton keys rotate`. Returns the first height of the new key, or the exit code and the output.
pub(super) async fn rotate(cluster: &EthCluster, address: &str) -> Result<u64, (Option<i32>, String)> {
    let mut file = tempfile::NamedTempFile::new().expect("a private file");
    writeln!(file, "{FIRST_KEY}").expect("a line is written");
    let (key, url) = (file.path().display().to_string(), format!("http://{}", cluster.eth[0].server()));
    let words = ["keys", "rotate", address, "--key-file", &key, "--rpc-url", &url];
    let (code, output) = cluster.members.command(0, &words).await;
    let height = output.strip_prefix("block ").and_then(|rest| rest.split(' ').next()?.parse().ok());
    let first: u64 = height.filter(|_| code == Some(0)).ok_or((code, output))?;
    // The oracle must know the transaction that the command has made.
    let eth = &cluster.eth[0];
    for hash in eth.block(first - 1).await["transactions"].as_array().expect("the block is executed") {
        let raw = eth.get("eth_getRawTransactionByHash", json!([hash])).await;
        cluster.members.oracle.attempt(&Tx(serde_json::from_value::<Bytes>(raw).expect("it is hex").0));
    }
    Ok(first)
}

/// Returns the call that this subcommand of `baton keys` prints on member 0.
pub(super) async fn calldata(cluster: &EthCluster, words: &[&str]) -> Bytes {
    let url = format!("--rpc-url=http://{}", cluster.eth[0].server());
    run(&cluster.members, 0, &[&["keys"], words, &[&url]].concat()).await.parse().expect("calldata in hex")
}

/// A sender of up to 50 transfers a second.
struct Transfers {
    stop: Arc<AtomicBool>,
    task: JoinHandle<u64>,
}

impl Transfers {
    fn start(eth: Eth, oracle: Oracle) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let is_stopped = stop.clone();
        let task = tokio::spawn(async move {
            let (sender, mut nonce) = (Key::of(1), 0);
            while !is_stopped.load(Ordering::Relaxed) {
                let raw = sender.transfer(EthCluster::CHAIN_ID, nonce, Address::ZERO, U256::ONE, MAX_FEE);
                // A request that fails during a failover may still have been accepted.
                let is_accepted = eth.ask("eth_sendRawTransaction", json!([raw])).await.is_ok()
                    || eth
                        .ask("eth_getTransactionByHash", json!([alloy_primitives::keccak256(&raw)]))
                        .await
                        .is_ok_and(|tx| tx.is_object());
                oracle.told(&Tx(raw.0), if is_accepted { Ack::Accepted } else { Ack::Unknown });
                nonce += u64::from(is_accepted);
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            nonce
        });
        Self { stop, task }
    }

    /// Stops sending, and waits until every accepted transfer is executed.
    async fn finish(self, members: &Members, eth: &Eth) {
        let executed = || eth.nonce(Key::of(1).address(), "latest");
        members.until("some transfers", || async { executed().await >= 10 }).await;
        self.stop.store(true, Ordering::Relaxed);
        let accepted = self.task.await.expect("the sender does not panic");
        members.until("every accepted transfer", || async { executed().await >= accepted }).await;
    }
}

/// Three stopped members with a key file, and a second key in SoftHSM.
struct Setup {
    cluster: EthCluster,
    hsm: SoftHsm,
    old: String,
    new: String,
}

impl Setup {
    async fn new(test: &str) -> Option<Self> {
        Self::with(test, wish(3, &[])).await
    }

    async fn with(test: &str, wish: Wish) -> Option<Self> {
        let Some(hsm) = SoftHsm::create() else {
            sim::skip(test, "softhsm", "BATON_SOFTHSM is not set");
            return None;
        };
        let new = Hash::of(&hsm.create_key("next")).to_string();
        let cluster = rotatable_with(Wish { env: hsm.env(), ..wish }, true).await;
        let old = baton_runtime::keys::address(cluster.members.home(0)).expect("a key file").to_string();
        Some(Self { cluster, hsm, old, new })
    }

    async fn add_key(&self, number: usize) {
        let words = [
            "keys",
            "add",
            "--signer.signer_type=pkcs11",
            "--signer.pkcs11.key_label=next",
            &format!("--signer.pkcs11.token_label={}", SoftHsm::TOKEN),
            &format!("--signer.pkcs11.module={}", self.hsm.module().display()),
            &format!("--signer.pkcs11.pin_file={}", self.hsm.pin_file().display()),
        ];
        assert_eq!(run(&self.cluster.members, number, &words).await, self.new);
    }

    async fn restart(&mut self, number: usize, env: &[(&str, String)]) {
        self.cluster.members.terminate(number).await;
        start(&mut self.cluster.members, number, env).await;
    }

    /// Starts a full node that reads DA, and has this member as its peer.
    async fn full_node(&self, peer: Option<usize>) -> Follower {
        let (members, mut flags) = (&self.cluster.members, self.cluster.full_node_flags().0.to_vec());
        if let Some(peer) = peer {
            flags.push(format!("--p2p.peers={}", members.peer_address(peer).await));
        }
        let flags: Vec<&str> = flags.iter().map(String::as_str).chain(["--da.block_time=1s"]).collect();
        let mut full = Follower::new(&members.home(0).genesis(), &members.da_url(), &flags).await;
        full.start();
        full
    }

    /// Checks that a full node and a member show the same rotation, with `first` as the new key's first block.
    async fn check(&self, mut full: Follower, member: usize, first: u64) {
        full.reach(self.cluster.members.height().await).await;
        let urls = [full.rpc_url(), self.cluster.members.rpc_url(member)];
        for (height, key) in [(first - 1, &self.old), (first, &self.new)] {
            assert_eq!(&signer_at(&urls[0], height).await, key, "block {height}");
            assert_eq!(block(&urls[0], height).await, block(&urls[1], height).await);
        }
        for url in &urls {
            let state = call(url, "StoreService/GetState", json!({})).await;
            assert_eq!(hex_of(&state["state"]["nextProposerAddress"]), self.new);
        }
        assert_eq!(full.status().await["follow"]["evidence"], 0);
        full.terminate().await;
    }
}

/// Returns the log lines in which the executor has reported a pause or a failed round.
fn interruptions(members: &Members, number: usize) -> Vec<String> {
    let log = std::fs::read_to_string(members.log(number)).expect("the member has a log");
    let lines = log.lines().filter(|line| line.contains("baton_actors::production::executor"));
    lines.filter(|line| line.contains("paus") || line.contains("fail")).map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_loaded_cluster_rotates_to_softhsm_without_a_pause() {
    // Short blocks are late on a busy machine, which can move the lead.
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=500ms", "--da.block_time=1s"]].concat());
    let Some(mut setup) = Setup::with("a_loaded_cluster_rotates_to_softhsm_without_a_pause", wish).await
    else {
        return;
    };
    setup.add_key(0).await;
    setup.cluster.start_all().await;
    let (code, output) = rotate(&setup.cluster, &setup.new).await.expect_err("one of three has the key");
    assert!(code == Some(64) && output.contains("majority"), "{code:?}: {output}");
    assert_eq!(setup.cluster.eth[0].nonce(admin().address(), "pending").await, 0);
    for number in [1, 2] {
        setup.add_key(number).await;
        setup.restart(number, &[]).await;
    }
    let (cluster, members) = (&setup.cluster, &setup.cluster.members);
    let full = setup.full_node(Some(0)).await;
    let transfers = Transfers::start(cluster.eth[0].clone(), members.oracle.clone());
    full.execute(members.height().await + 6).await;
    assert_ne!(members.command(0, &["keys", "retire", &setup.old]).await.0, Some(0), "it is the proposer");

    let (leader, term) = cluster.leader().await;
    let before = interruptions(members, leader);
    let first = rotate(cluster, &setup.new).await.expect("every member has the key");
    members.reach(first + 5).await;
    assert_eq!(cluster.leader().await, (leader, term));
    assert_eq!(interruptions(members, leader), before);
    transfers.finish(members, &cluster.eth[0]).await;
    members.drain().await;

    for number in 0..3 {
        let (members, words) = (&setup.cluster.members, ["keys", "retire", &setup.old]);
        members.until("a retired key", || async { members.command(number, &words).await.0 == Some(0) }).await;
        assert!(key_files(members.home(number).root()).is_empty());
        setup.restart(number, &[]).await;
    }
    setup.cluster.members.drain().await;
    setup.check(full, 0, first).await;
    let found = setup.cluster.members.verify().await;
    let times = found.times.windows(2).skip(usize::try_from(first).expect("few blocks") - 7).take(11);
    let intervals: Vec<u64> = times.map(|pair| (pair[1].0 - pair[0].0) / 1_000_000).collect();
    println!(
        "{} transactions; block intervals in ms, the middle one before block {first}: {intervals:?}",
        found.txs
    );
}

/// Lets member 0 die at a fail point of the rotation, and then recovers the chain from a single disk.
async fn survives_a_kill(mut setup: Setup, fail_point: &str) {
    for number in 0..3 {
        setup.add_key(number).await;
    }
    setup.cluster.start_all().await;
    // The pause and the announcement make the rotation the first block that passes the fail point.
    setup.cluster.pause().await;
    setup
        .restart(
            0,
            &[("BATON_KILL_AT", fail_point.to_owned()), ("BATON_ETH_ANNOUNCED_PROPOSER", setup.new.clone())],
        )
        .await;
    let cluster = &mut setup.cluster;
    let leads = || async {
        cluster.members.command(cluster.leader().await.0, &["handoff", "--to", "n0"]).await;
        cluster.leader().await.0 == 0
    };
    cluster.members.until("the armed leader", leads).await;
    let first = cluster.members.height().await + 2;
    let rotation = admin().raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        gas_limit: 200_000,
        max_fee_per_gas: 2 * MAX_FEE,
        max_priority_fee_per_gas: 2 * MAX_FEE,
        to: PRECOMPILE.into(),
        input: calldata(cluster, &["prove", &setup.new]).await,
        ..TxEip1559::default()
    });
    cluster.eth[0].get("eth_sendRawTransaction", json!([rotation])).await;
    cluster.members.oracle.told(&Tx(rotation.0), Ack::Accepted);
    let transfers = Transfers::start(cluster.eth[1].clone(), cluster.members.oracle.clone());
    cluster.resume().await;
    let members = &mut cluster.members;
    assert_eq!(members.ended(0, sim::process::PATIENCE).await, None, "{}", members.tail(0));
    members.reach(first + 3).await;
    transfers.finish(members, &cluster.eth[1]).await;
    members.drain().await;
    for number in [2, 1] {
        members.kill(number).await;
    }

    // Only the new key has signed the blocks that the dead leader lacks.
    let recover = ["recover", "--at=1", "--others-are-gone"];
    let (code, output) = members.command(0, &recover).await;
    assert!(code == Some(78) && output.contains("DA has block"), "{code:?}: {output}");
    run(members, 1, &recover).await;
    let (_, output) = members.command(1, &["store", "inspect"]).await;
    let store: Value = serde_json::from_str(&output).expect("the output is JSON");
    assert_eq!(store["tip"]["proposer"], setup.new);
    run(members, 1, &["rollback"]).await;
    start(members, 1, &[]).await;
    members.drain().await;
    setup.check(setup.full_node(None).await, 1, first).await;
    setup.cluster.members.verify().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_dies_in_the_block_that_rotates() {
    let Some(setup) = Setup::new("the_leader_dies_in_the_block_that_rotates").await else { return };
    survives_a_kill(setup, "executor.after_execute:1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "part of `make nightly`"]
async fn the_leader_dies_before_the_new_key_signs() {
    let setup = Setup::new("the_leader_dies_before_the_new_key_signs").await.expect("BATON_SOFTHSM is set");
    survives_a_kill(setup, "executor.after_commit_before_execute:2").await;
}
