//! Tests nodes whose Ethereum genesis lacks a fork of the chain.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use alloy_consensus::TxEip1559;
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Bytes, TxKind, bytes};
use baton_evm_engine::dev::Key;
use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, Eth, EthCluster, Follower, Site, Wish, baton, free_ports, quantity};

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is set").as_secs()
}

fn genesis(osaka: Option<u64>) -> Value {
    let mut genesis = EthCluster::genesis([Key::of(0).address()]);
    genesis["config"]["osakaTime"] = json!(osaka);
    genesis
}

fn write(file: impl AsRef<Path>, osaka: Option<u64>) {
    std::fs::write(file, genesis(osaka).to_string()).expect("a file is written");
}

/// Returns a transaction that succeeds only with Osaka's instruction `CLZ`.
fn counting_zeros() -> Bytes {
    let tx = TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        gas_limit: 100_000,
        max_fee_per_gas: 10_000_000_000,
        max_priority_fee_per_gas: 1_000_000_000,
        to: TxKind::Create,
        input: bytes!("60011e5f55"),
        ..TxEip1559::default()
    };
    Key::of(0).sign(tx).encoded_2718().into()
}

async fn has_succeeded(eth: &Eth, hash: &Value) -> bool {
    eth.ask("eth_getTransactionReceipt", json!([hash])).await.is_ok_and(|receipt| receipt["status"] == "0x1")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_missed_a_fork_waits_for_its_repair() {
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--evnode.node.block_time", "100ms"]].concat());
    let mut cluster = EthCluster::start(wish, &genesis(None), &[]).await;
    // During the pause, the fork stays ahead of the chain however long the restarts take.
    cluster.pause().await;
    let ((forgotten, _), fork) = (cluster.leader().await, now() + 1);
    let updated = [(forgotten + 1) % 3, (forgotten + 2) % 3];
    let [_, flag, _] = cluster.full_node_flags().0;
    write(flag.trim_start_matches("--eth.genesis="), Some(fork));
    for number in updated {
        cluster.members.terminate(number).await;
        cluster.members.start(number, &[]);
        let replies = || async { cluster.members.status(number).await.is_some() };
        cluster.members.until("a restarted member", replies).await;
    }
    let (members, named) = (&cluster.members, format!("rules: eth.osakaTime is unset instead of {fork}"));
    let is_named = || async { members.command(updated[0], &["cluster", "status"]).await.1.contains(&named) };
    members.until("a status that names the fork", is_named).await;
    // After fast restarts, an earlier block could include the transaction under the old rules.
    members.until("the time of the fork", || async { now() >= fork }).await;
    cluster.resume().await;

    let hash = cluster.eth[updated[0]].get("eth_sendRawTransaction", json!([counting_zeros()])).await;
    for number in updated {
        members.until("a receipt under Osaka's rules", || has_succeeded(&cluster.eth[number], &hash)).await;
    }
    members.reach(members.height().await + 3).await;
    let reports_fork = || async {
        members.answer(forgotten, "/status").await.is_some_and(|(_, status)| status.contains(&named))
    };
    members.until("the fork in the forgotten member's status", reports_fork).await;
    let leader = members.leader().await;
    let (code, refusal) =
        members.command(leader, &["cluster", "adopt-settings", members.name(forgotten)]).await;
    assert!(code == Some(64) && refusal.contains("most voters"), "{code:?} {refusal}");

    // The member's files lack the fork, so a chain could not be rebuilt from them.
    let flag = flag.trim_start_matches("--eth.genesis=");
    write(flag, None);
    let backup = format!("{flag}.backup");
    let (code, refusal) = members.command(forgotten, &["backup", "create", &backup]).await;
    assert!(code == Some(78) && refusal.contains("eth.osakaTime is unset"), "{code:?} {refusal}");
    write(flag, Some(fork));

    // It has executed no block under the wrong rules, so it needs no rollback.
    cluster.members.terminate(forgotten).await;
    cluster.members.start(forgotten, &[]);
    cluster.members.until("the repaired member", || has_succeeded(&cluster.eth[forgotten], &hash)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_that_missed_a_fork_can_be_rolled_back() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let [right, wrong] =
        ["right.json", "wrong.json"].map(|name| directory.path().join(name).display().to_string());
    let eth = Eth::new(free_ports(1));
    write(&right, None);
    write(&wrong, None);
    let flags = [
        "--engine.kind=evm",
        "--eth.address=",
        "--evnode.node.block_time=100ms",
        "--eth.min_tip=1",
        "--eth.genesis",
        &right,
    ];
    let site = Site::new(&flags).await;
    let node = site.started().await;
    let address = eth.server().to_string();
    let evm = ["--engine.kind=evm", "--eth.genesis", &wrong];
    let flags = [&evm[..], &["--eth.address", &address, "--da.block_time=100ms"]].concat();
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &flags).await;
    full.start();
    full.execute(2).await;
    node.terminate().await;
    let fork = now() + 1;
    write(&right, Some(fork));
    let node = site.started().await;
    let is_past = || async {
        let block = eth.ask("eth_getBlockByNumber", json!(["latest", false])).await;
        block.is_ok_and(|block| quantity::<u64>(&block["timestamp"]) >= fork)
    };
    full.until("a block after the fork", is_past).await;
    let height = eth.height().await;
    full.terminate().await;

    write(&wrong, Some(fork));
    let refusal = full.refused(&[]).await;
    assert!(refusal.contains("run `baton rollback`"), "{refusal}");
    let run = |words: &[&str]| {
        let mut command = std::process::Command::new(baton());
        let output =
            command.args(words).args(evm).arg("--home").arg(full.home.root()).output().expect("it runs");
        (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    };
    let (code, inspected) = run(&["store", "inspect"]);
    assert!(code == Some(0) && inspected.contains("without a fork"), "{inspected}");
    let (code, message) = run(&["rollback", "--height", &height.to_string()]);
    assert!(code == Some(64) && message.contains("nothing was changed"), "{message}");
    let (code, message) = run(&["rollback"]);
    assert_eq!(code, Some(0), "{message}");
    full.start();
    full.execute(height + 3).await;
    full.terminate().await;
    node.terminate().await;
}
