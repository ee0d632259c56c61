//! Tests, with real processes, full nodes that start from a snapshot of the engine's state.

use std::path::Path;
use std::time::Duration;

use baton_messages::types::Height;
use baton_runtime::place::open_options;
use baton_storage::Store;
use sim::process::{Follower, Load, Members, Wish, baton};
use tokio::process::Command;

/// Flags that make nodes take a snapshot every 40 blocks. They also make a node use a snapshot as soon as it
/// is 20 blocks behind.
const SNAPSHOTS: [&str; 4] = ["--evnode.snapshot.interval", "40", "--evnode.snapshot.join_blocks", "20"];

/// Flags with long election timeouts, so that a busy machine causes no failover.
const CALM: [&str; 10] = [
    "--evnode.node.block_time",
    "100ms",
    "--evnode.da.block_time",
    "1s",
    "--raft.heartbeat_interval",
    "300ms",
    "--raft.election_timeout_min",
    "3s",
    "--raft.election_timeout_max",
    "6s",
];

/// Returns two heights of a stopped full node: the height up to which its block bodies are pruned, and its
/// tip.
fn held(follower: &Follower) -> (Height, Height) {
    let genesis = baton_base::genesis::load(&follower.home.genesis()).expect("init took it over");
    let store = Store::open(open_options(&follower.home, &genesis)).expect("the store opens");
    let reader = store.reader();
    let held = (reader.pruned(), reader.tip().height);
    store.close();
    held
}

/// Returns whether this directory holds a complete snapshot.
fn offers_one(snapshots: &Path) -> bool {
    let kept = std::fs::read_dir(snapshots).into_iter().flatten().flatten();
    kept.into_iter().any(|snapshot| snapshot.path().join("next").exists())
}

/// Returns the numbers of snapshots that a full node has installed and refused.
async fn taken(follower: &Follower) -> (u64, u64) {
    let metrics = follower.metrics().await;
    let count = |name: &str| {
        let line = metrics.lines().find(|line| line.starts_with(name));
        line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or_default()
    };
    (count("evnode_snapshot_taken_total"), count("evnode_snapshot_refused_total"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_joins_a_cluster_by_a_snapshot() {
    let flags = [&CALM[..], &SNAPSHOTS].concat();
    let mut members = Members::new(Wish::of(3, &flags)).await;
    let (genesis, da) = (members.home(0).genesis(), members.da_url());
    members.start_all().await;
    let load = Load::over(&members.kv_urls(), &members.oracle, 2, Duration::from_millis(20));
    let folder = |height: u64| members.home(0).snapshots().join(height.to_string());
    members.until("a complete snapshot", || async { folder(80).join("next").exists() }).await;
    // The full node below has member 1 as its only peer, so wait until member 1 can offer a snapshot. A full
    // node that finds no snapshot at its first request catches up block by block instead.
    members.until("one to offer", || async { offers_one(&members.home(1).snapshots()) }).await;
    // Copy the snapshot of height 80 now, because the member deletes it once it has two newer ones. The test
    // later restores a second full node from the copy.
    let copy = members.home(0).root().join("copy");
    let copied = std::process::Command::new("cp").arg("-a").arg(folder(80)).arg(&copy).status();
    assert!(copied.is_ok_and(|status| status.success()));

    let peers = members.peer_address(1).await;
    let flags = [&SNAPSHOTS[..], &["--evnode.p2p.peers", &peers]].concat();
    // DA could deliver this short chain before the peer is connected.
    let namespaces = [("--da.namespace", "chaos-headers"), ("--da.data_namespace", "chaos-data")];
    let mut late = Follower::of(&genesis, &namespaces, &flags).await;
    late.start();
    late.until("its first answer", || async { late.status().await.is_object() }).await;
    late.until("a snapshot", || async { taken(&late).await.0 > 0 }).await;
    assert_eq!(taken(&late).await.1, 0);
    late.terminate().await;
    late.start_with(&[("BATON_DA_ADDRESS", da.clone())]);
    let height = members.height().await;
    late.reach(height + 5).await;
    load.stop().await;

    // Restore a second node from the copy. This node downloads no snapshot, and syncs only from DA.
    let alone = ["--evnode.snapshot.join_blocks", "0"];
    let mut restored = Follower::new(&genesis, &da, &alone).await;
    let mut restore = Command::new(baton());
    restore.args(["snapshot", "restore"]).arg(&copy).arg("--home").arg(restored.home.root());
    let output = restore.output().await.expect("the program runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    restored.start();
    restored.reach(height + 5).await;

    late.terminate().await;
    restored.terminate().await;
    let (removed, tip) = held(&late);
    assert!(removed >= Height(79) && tip > removed, "removed up to {removed}, tip {tip}");
    assert_eq!(held(&restored).0, Height(79));
    members.verify().await;
}
