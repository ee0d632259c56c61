//! Follows the runbook for a header with a wrong state root, on a single sequencer whose engine has gone wrong.

use std::path::PathBuf;
use std::process::Output;

use alloy_consensus::TxLegacy;
use alloy_primitives::{Address, TxKind, U256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::genesis::{self, dev_accounts};
use serde_json::{Value, json};
use sim::process::{Eth, Follower, Site, baton, free_ports, is_logged, last_line};

use crate::damaged_state::damage_balance;

const RUNBOOK: &str = "docs/operate/failures.md#a-header-has-a-wrong-root";
const INTEGRITY: Option<i32> = Some(70);
const CHAIN_ID: u64 = 4242;

type Variable = (&'static str, String);

async fn operate(site: &Site, words: &[&str]) -> Output {
    let mut command = tokio::process::Command::new(baton());
    command.args(words).arg("--home").arg(site.home.root()).output().await.expect("the program runs")
}

async fn must_operate(site: &Site, words: &[&str]) {
    let output = operate(site, words).await;
    assert!(output.status.success(), "{words:?}: {output:?}");
}

fn wrong_roots(first: u64, last: u64) -> Variable {
    ("BATON_NODE_WRONG_ROOTS", format!("{first}-{last}"))
}

/// Waits until a full node exits at a wrong root. Returns the height in its message.
async fn height_of_exit(full: &mut Follower) -> u64 {
    assert_eq!(full.ended().await, INTEGRITY, "{}", full.tail());
    let message = last_line(&full.log());
    assert!(message.contains("node.wrong_roots") && message.contains(RUNBOOK), "{message}");
    let (_, rest) = message.split_once("state root after height ").expect("it names the height");
    rest.split(' ').next().and_then(|height| height.parse().ok()).expect("a number")
}

/// Pauses the chain, and returns its last block once that is final.
async fn pause(site: &Site) -> u64 {
    must_operate(site, &["pause"]).await;
    site.until("a final tip", || async {
        let status = site.status().await.unwrap_or_default();
        status["da"]["included"].is_u64() && status["da"]["included"] == status["tip"]["height"]
    })
    .await;
    site.height().await
}

/// Returns the height and the root in a reply of `GetState`.
fn state_in(reply: &Value) -> (u64, String) {
    let text = |name: &str| reply["state"][name].as_str().unwrap_or_default().to_owned();
    (text("lastBlockHeight").parse().unwrap_or_default(), text("appHash"))
}

async fn root_of_sequencer(site: &Site, height: u64) -> String {
    let state = || async { state_in(&site.store_service("GetState", &json!({})).await) };
    site.until("execution", || async { site.height().await == height && state().await.0 == height }).await;
    state().await.1
}

async fn root_of_full_node(full: &Follower, height: u64) -> String {
    full.execute(height).await;
    let (executed, root) = state_in(&full.store_service("GetState", &json!({})).await);
    assert_eq!(executed, height);
    root
}

async fn header(site: &Site, height: u64) -> Value {
    let reply = site.store_service("GetBlock", &json!({ "height": height })).await;
    assert!(reply["block"]["header"].is_object(), "{reply}");
    reply["block"]["header"].clone()
}

/// Returns the height and the folder of each of the sequencer's snapshots.
fn snapshots(site: &Site) -> Vec<(u64, PathBuf)> {
    let entries = std::fs::read_dir(site.home.snapshots()).into_iter().flatten().flatten();
    entries.filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path()))).collect()
}

async fn imported_snapshots(full: &Follower) -> u64 {
    let metrics = full.metrics().await;
    let line = metrics.lines().find(|line| line.starts_with("evnode_snapshot_taken_total"));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect("a full node has this metric")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_value_chain_continues_after_a_rollback() {
    let site = Site::new(&["--node.block_time", "100ms", "--snapshot.interval", "10"]).await;
    let node = site.start(&[("FAILPOINTS", "kv.lose_write=1*return->off".to_owned())]);
    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &[]).await;
    full.start();
    site.until("a snapshot of the right state", || async { !snapshots(&site).is_empty() }).await;
    assert_eq!(site.post("lost=1", "executed").await.0, 200);
    let first = height_of_exit(&mut full).await;
    let wrong_snapshot = || async {
        let mut snapshots = snapshots(&site).into_iter();
        let (_, folder) =
            snapshots.find(|(height, folder)| *height > first + 5 && folder.join("next").exists())?;
        Some(folder)
    };
    // A new node would rightly import a snapshot from before the lost write.
    site.until("only snapshots of the wrong state", || async {
        wrong_snapshot().await.is_some() && snapshots(&site).iter().all(|(height, _)| *height >= first)
    })
    .await;
    let last = pause(&site).await;
    let (wrong_root, committed) = (root_of_sequencer(&site, last).await, header(&site, last).await);
    let setting = wrong_roots(first, last);

    // A range that is too short excuses no later header.
    full.start_with(&[wrong_roots(first, first)]);
    assert_eq!(height_of_exit(&mut full).await, first + 1);
    full.start_with(std::slice::from_ref(&setting));
    let root = root_of_full_node(&full, last).await;
    assert_ne!(root, wrong_root);

    // The sequencer still offers its wrong snapshot, with a signed header.
    let peer = site.peer_address().await;
    let mut late =
        Follower::of(&site.home.genesis(), &[("--p2p.peers", peer.as_str())], &["--snapshot.join_blocks=5"])
            .await;
    let folder = wrong_snapshot().await.expect("the chain is paused");
    let mut restore = tokio::process::Command::new(baton());
    restore
        .args(["snapshot", "restore"])
        .arg(folder)
        .arg("--home")
        .arg(late.home.root())
        .envs([setting.clone()]);
    let refused = restore.output().await.expect("the program runs");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("its state is wrong"), "{refused:?}");
    late.start_with(std::slice::from_ref(&setting));
    assert_eq!((root_of_full_node(&late, last).await, imported_snapshots(&late).await), (root.clone(), 0));
    late.terminate().await;

    assert_eq!(node.terminate().await, Some(0));
    must_operate(&site, &["rollback", "--height", &(first - 1).to_string()]).await;
    let node = site.start(&[setting]);
    assert_eq!(root_of_sequencer(&site, last).await, root);
    assert!(is_logged(&site.log(), "WARN", "baton_storage::snapshots::damage", &["node.wrong_roots"]));
    site.until("the resume", || async { operate(&site, &["resume"]).await.status.success() }).await;
    full.execute(last + 5).await;
    assert!(site.kv_has("lost").await);
    assert_eq!(header(&site, last).await, committed);
    full.terminate().await;
    assert_eq!(node.terminate().await, Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ethereum_chain_continues_after_a_restore() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let rules = directory.path().join("eth-genesis.json");
    std::fs::write(&rules, genesis::new(CHAIN_ID, &dev_accounts())).expect("a file is written");
    let (rules, port) = (rules.display().to_string(), free_ports(3));
    let addresses = [0, 1, 2].map(|offset| format!("127.0.0.1:{}", port + offset));
    let [eth, full_eth, late_eth] = [0, 1, 2].map(|offset| Eth::new(port + offset));
    let flags = |node: usize| {
        let own = ["--eth.address", &addresses[node], "--node.block_time", "20ms"];
        [["--engine.kind", "evm", "--eth.genesis", &rules], own].concat()
    };
    let site = Site::made_with(&flags(0), &["--fund-dev-accounts"]).await;
    assert_eq!(site.started().await.terminate().await, Some(0));
    let key = Key::new(FIRST_KEY).expect("a constant is a key");
    damage_balance(&site.home, key.address());

    let node = site.started().await;
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &flags(1)).await;
    full.start();
    let transfer = key.raw(TxLegacy {
        chain_id: Some(CHAIN_ID),
        gas_price: 10_000_000_000,
        gas_limit: 300_000,
        to: TxKind::Call(Address::repeat_byte(7)),
        value: U256::from(1),
        ..TxLegacy::default()
    });
    let hash = eth.get("eth_sendRawTransaction", json!([transfer])).await;
    let first = height_of_exit(&mut full).await;
    let last = pause(&site).await;
    let committed = header(&site, last).await;
    let setting = wrong_roots(first, last);
    full.start_with(std::slice::from_ref(&setting));
    assert_ne!(root_of_full_node(&full, last).await, root_of_sequencer(&site, last).await);

    // The undo log has the damaged balance too.
    assert_eq!(node.terminate().await, Some(0));
    let rollback = operate(&site, &["rollback", "--height", &(first - 1).to_string()]).await;
    assert_eq!(rollback.status.code(), INTEGRITY, "{rollback:?}");
    site.lose_store().await;
    let restore = [("BATON_NODE_CATCHUP_TIMEOUT", "1m".to_owned()), ("BATON_P2P_PEERS", full.peer_address())];
    let node = site.start(&[&restore[..], std::slice::from_ref(&setting)].concat());
    // A snapshot has the last 256 blocks, so a node must fetch and verify the earlier ones.
    full.execute(last + 260).await;
    assert_eq!(header(&site, last).await, committed);
    must_operate(&site, &["snapshot", "create"]).await;
    let goal = site.height().await + 3;
    full.execute(goal).await;

    let peer = site.peer_address().await;
    let late_flags = [&flags(2)[..], &["--snapshot.join_blocks=20"]].concat();
    let mut late = Follower::of(&site.home.genesis(), &[("--p2p.peers", peer.as_str())], &late_flags).await;
    late.start_with(&[setting]);
    late.execute(goal).await;
    assert_eq!(imported_snapshots(&late).await, 1);
    let receipt = full_eth.get("eth_getTransactionReceipt", json!([hash])).await;
    assert_eq!(receipt["status"], "0x1");
    for node in [&eth, &late_eth] {
        late.until("the right receipt", || async {
            node.ask("eth_getTransactionReceipt", json!([hash])).await.is_ok_and(|found| found == receipt)
        })
        .await;
    }
    late.terminate().await;
    full.terminate().await;
    assert_eq!(node.terminate().await, Some(0));
}
