//! Tests, with real processes, that nodes which start from a snapshot come to serve the first receipt.

use std::path::Path;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::Key;
use serde_json::{Value, json};
use sim::process::{Eth, EthCluster, Follower, Wish, baton};

/// Short blocks, and long election timeouts, so that a busy machine causes no failover.
const FLAGS: [&str; 5] = [
    "--evnode.node.block_time=10ms",
    "--evnode.da.block_time=200ms",
    "--raft.heartbeat_interval=300ms",
    "--raft.election_timeout_min=3s",
    "--raft.election_timeout_max=6s",
];

/// Returns a node's answers about one transaction and its block.
async fn answers(eth: &Eth, receipt: &Value) -> Vec<Value> {
    let (hash, block) = (&receipt["transactionHash"], &receipt["blockHash"]);
    vec![
        eth.get("eth_getTransactionReceipt", json!([hash])).await,
        eth.get("eth_getTransactionByHash", json!([hash])).await,
        eth.get("eth_getBlockByHash", json!([block, true])).await,
        eth.get("eth_getLogs", json!([{ "fromBlock": "0x0", "toBlock": receipt["blockNumber"] }])).await,
    ]
}

fn restore(snapshot: &Path, home: &Path, flags: &[&str]) {
    let mut command = std::process::Command::new(baton());
    command.args(["snapshot", "restore"]).arg(snapshot).arg("--home").arg(home).args(flags);
    let output = command.output().expect("the program runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_from_a_snapshot_serve_the_first_receipt() {
    let key = Key::of(0);
    let wish = Wish { later: 1, ..Wish::of(1, &FLAGS) };
    let mut cluster = EthCluster::start(wish, &EthCluster::genesis([key.address()]), &[]).await;
    let raw = key.transfer(EthCluster::CHAIN_ID, 0, Address::ZERO, U256::ONE, 10_000_000_000);
    let receipt = cluster.eth[0].get("eth_sendRawTransactionSync", json!([raw, "0x7530"])).await;
    let expected = answers(&cluster.eth[0], &receipt).await;
    // The snapshot holds 256 blocks, which must not include the transaction's.
    let members = &mut cluster.members;
    members.reach(members.height().await + 300).await;
    let (code, output) = members.command(0, &["snapshot", "create"]).await;
    assert_eq!(code, Some(0), "{output}");
    let snapshot = Path::new(output.lines().next().expect("it prints the folder")).to_owned();

    // A member that downloads a snapshot may execute so short a chain first. A restored one cannot.
    let (flags, eth) = cluster.full_node_flags();
    let (flags, members) = (flags.each_ref().map(String::as_str), &mut cluster.members);
    restore(&snapshot, members.home(1).root(), &flags);
    members.start(1, &[]);
    let (code, output) = members.command(1, &["cluster", "wait", "--history", "--timeout", "50s"]).await;
    assert_eq!(code, Some(0), "{output}\n{}", members.tail(1));
    assert_eq!(answers(&cluster.eth[1], &receipt).await, expected);
    let status = members.command(1, &["cluster", "status"]).await.1;
    assert!(status.contains("history  complete from block 1"), "{status}");

    // A full node without peers cannot fetch its history, and reports that.
    let mut full = Follower::new(&members.home(0).genesis(), &members.da_url(), &flags).await;
    restore(&snapshot, full.home.root(), &flags);
    full.start();
    let first = || async { full.status().await["history"]["first"].as_u64() };
    full.until("its history in its status", || async { first().await > Some(256) }).await;
    let refused = eth.ask("eth_getTransactionReceipt", json!([receipt["transactionHash"]])).await;
    assert_eq!(refused.map_err(|error| error.code), Err(4444));
    full.terminate().await;

    // Its only peer has not executed the transaction either.
    full.start_with(&[("BATON_P2P_PEERS", members.peer_address(1).await)]);
    full.until("all history", || async { full.status().await["history"]["first"] == 1 }).await;
    assert_eq!(answers(&eth, &receipt).await, expected);
    full.terminate().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_member_with_old_receipts_is_not_removed() {
    let shared = [&FLAGS[..], &["--sequencer.replay_window=10"]].concat();
    let wish = Wish { later: 1, ..Wish::of(1, &shared) };
    let mut cluster = EthCluster::start(wish, &EthCluster::genesis([Key::of(0).address()]), &[]).await;
    cluster.members.reach(400).await;
    let (code, output) = cluster.members.command(0, &["snapshot", "create"]).await;
    assert_eq!(code, Some(0), "{output}");
    let snapshot = Path::new(output.lines().next().expect("it prints the folder")).to_owned();

    // The second member begins at the snapshot, and wants no older block.
    let (flags, _) = cluster.full_node_flags();
    let members = &mut cluster.members;
    restore(&snapshot, members.home(1).root(), &flags.each_ref().map(String::as_str));
    members.start(1, &[("BATON_NODE_KEEP_BLOCKS", "20".to_owned())]);
    let loss = "n0 is the last member with the history of blocks 1 to";
    let is_reported = || async { members.command(0, &["cluster", "status"]).await.1.contains(loss) };
    members.until("the status names the last copy", is_reported).await;

    let (code, output) = members.command(0, &["cluster", "remove", "n0"]).await;
    assert!(code == Some(64) && output.contains(loss) && output.contains("--force"), "{code:?} {output}");
}
