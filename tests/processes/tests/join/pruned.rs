//! Nodes that join a chain whose old blocks were removed.

use std::fs;

use baton_evm_engine::rules::genesis;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde_json::json;
use sim::process::{FEES, Geth};

use super::{FOUNDER, Homes};

/// Snapshots are kept for long, because a node that loses one during its download waits 30 s before the next attempt.
const PRUNING: &str = "--node.keep_blocks 8 --sequencer.replay_window 4 --snapshot.interval 10 --snapshot.keep 100 \
                       --raft.snapshot_threshold 10 --raft.trailing_logs 2";

async fn logs(homes: &Homes, node: u16, words: &str) {
    let has_logged = || async { fs::read_to_string(homes.log(node)).is_ok_and(|log| log.contains(words)) };
    homes.until(node, words, has_logged).await;
}

#[tokio::test]
async fn a_node_joins_a_pruned_chain_or_is_told_why_not() {
    let homes = Homes::new();
    homes.init(0, &format!("{FOUNDER} {PRUNING} {}", homes.member(0))).await;
    let _founder = homes.start(0, "");
    // The cache of recent blocks outlasts the pruning.
    homes.until(0, "a longer chain", || async { homes.tip(0).await > 70 }).await;
    logs(&homes, 0, "pruned old blocks").await;

    let advice = "set node.keep_blocks to 8";
    homes.init_refuses(1, &format!("{} --node.archive", homes.joiner(1)), 78, advice).await;
    homes.init(1, &homes.joiner(1)).await;
    homes.start_refuses(1, "--node.keep_blocks 0 --snapshot.join_blocks 0", advice).await;
    homes.init(2, &homes.follower()).await;
    homes
        .start_refuses(2, "--snapshot.join_blocks 0", "snapshot.join_blocks this node takes no snapshot")
        .await;

    // The chain is shorter than the default of `snapshot.join_blocks`.
    let _nodes = [(1, "--node.keep_blocks 0"), (2, "")].map(|(node, flags)| {
        fs::remove_file(homes.log(node)).unwrap();
        homes.start(node, flags)
    });
    homes.is_eligible(1).await;
    homes.follows(2).await;
    logs(&homes, 1, "the cluster has pruned the remaining old blocks").await;
}

#[tokio::test]
async fn a_low_disk_deletes_no_block_that_the_archive_lacks() {
    let homes = Homes::new();
    let (archive, away) = (homes.path("archive"), homes.path("away"));
    fs::create_dir(&archive).unwrap();
    homes
        .init(0, &format!("{FOUNDER} {PRUNING} {} --archive.url {}", homes.member(0), archive.display()))
        .await;
    // Every threshold is a multiple of `disk.min_free`, so raising it stands for filling the file system.
    let system = rustix::fs::statvfs(&archive).unwrap();
    let _founder = homes.start(0, &format!("--disk.min_free {}", system.f_bavail * system.f_frsize / 3));
    homes.until(0, "an upload", || async { archive.join("head.json").exists() }).await;
    // A file takes the directory's place at once. Otherwise an upload in progress would create the directory again.
    fs::write(&away, "").unwrap();
    renameat_with(CWD, &archive, CWD, &away, RenameFlags::EXCHANGE).unwrap();

    let retention = || async { homes.json(0, "/status").await["retention"].clone() };
    let is_held = || async {
        let retention = retention().await;
        retention["limit"]["holder"] == "archive" && retention["held_blocks"].as_u64() > Some(60)
    };
    homes.until(0, "the archive's hold", is_held).await;
    let head: serde_json::Value = serde_json::from_slice(&fs::read(away.join("head.json")).unwrap()).unwrap();
    let (archived, first) =
        (head["last"].as_u64().unwrap(), retention().await["first_block"].as_u64().unwrap());
    assert!(first <= archived + 1, "the archive ends at {archived}, and the member begins at {first}");
}

#[tokio::test]
async fn status_and_doctor_name_the_block_that_no_source_has() {
    let homes = Homes::new();
    homes.init(0, &format!("{FOUNDER} {PRUNING} {}", homes.member(0))).await;
    let founder = homes.start(0, "");
    homes.until(0, "a block", || async { homes.tip(0).await > 0 }).await;
    homes.init(1, &homes.follower()).await;
    let follower = homes.start(1, "");
    homes.follows(1).await;
    follower.terminate().await;
    // The header of an empty block would suffice.
    fs::write(homes.path("txs"), hex::encode("k=v")).unwrap();
    assert_eq!(homes.run("queue import txs --home n0").await.0, 0);
    let goal = homes.tip(0).await + 20;
    let has_pruned =
        || async { homes.json(0, "/status").await["retention"]["first_block"].as_u64() > Some(goal) };
    homes.until(0, "pruning", has_pruned).await;
    // The cache of recent blocks outlasts the pruning, but not a restart.
    founder.terminate().await;
    let _founder = homes.start(0, "");

    let missing = || async { homes.json(1, "/status").await["retention"]["missing"].clone() };
    for (join_blocks, cause) in
        [(2, "a snapshot would discard this node's blocks"), (0, "which this node must store")]
    {
        let follower = homes.start(1, &format!("--node.keep_blocks 0 --snapshot.join_blocks {join_blocks}"));
        homes.until(1, cause, || async { missing().await.to_string().contains(cause) }).await;
        let (_, report, _) = homes.run("doctor --home n1").await;
        assert!(report.contains(cause), "{report}");
        follower.terminate().await;
        let log = fs::read_to_string(homes.log(1)).unwrap();
        assert!(log.lines().any(|line| line.contains("cannot catch up") && line.contains(cause)), "{log}");
    }

    let _follower = homes.start(1, "");
    homes.follows(1).await;
    assert_eq!(missing().await, json!(null));
}

fn engine_flags(geth: &Geth, genesis_hash: &str) -> String {
    format!(
        "--engine.kind engine-api --evm.dialect testing --evm.genesis-hash {genesis_hash} --evm.fee-recipient {FEES} \
         --eth.min_tip 1 --evm.jwt-secret-file {} --evm.eth-url {} --evm.engine-url {}",
        geth.secret(),
        geth.eth_url(),
        geth.engine_url()
    )
}

#[tokio::test]
async fn no_block_is_pruned_while_geth_has_its_state_in_memory() {
    let Some(program) = Geth::program() else {
        return sim::skip(
            "no_block_is_pruned_while_geth_has_its_state_in_memory",
            "geth",
            "BATON_GETH is not set",
        );
    };
    let homes = Homes::new();
    let genesis = genesis::new(31_337, &genesis::dev_accounts());
    let mut geth = Geth::new(&program, &homes.path("geth0"), &genesis).await;
    geth.start_with(&["--gcmode", "full"]).await;
    let engine = engine_flags(&geth, &geth.hash(0).await.expect("block 0"));
    let chain = format!("{} {PRUNING} --node.prune_headers", FOUNDER.replace("50ms", "1s"));
    homes.init(0, &format!("{chain} {} {engine}", homes.member(0))).await;
    let _founder = homes.start(0, "");
    let status = || homes.json(0, "/status");
    // Two further blocks give the node time to ask geth about a final block beyond the retention.
    homes.until(0, "finality", || async { status().await["da"]["included"].as_u64() > Some(11) }).await;
    let retention = status().await["retention"].clone();
    assert_eq!(
        retention["limit"],
        json!({ "holder": "engine_disk", "need": "blocks", "from": 1 }),
        "{retention}"
    );
    assert_eq!(retention["first_block"], 1, "{retention}");
}

#[tokio::test]
async fn a_member_joins_a_pruned_chain_with_a_copy_of_geth() {
    let Some(program) = Geth::program() else {
        return sim::skip(
            "a_member_joins_a_pruned_chain_with_a_copy_of_geth",
            "geth",
            "BATON_GETH is not set",
        );
    };
    let homes = Homes::new();
    let genesis = genesis::new(31_337, &genesis::dev_accounts());
    let mut first = Geth::new(&program, &homes.path("geth0"), &genesis).await;
    let mut second = Geth::new(&program, &homes.path("geth1"), &genesis).await;
    tokio::join!(first.start(), second.start());
    let hash = first.hash(0).await.expect("block 0");
    let engine = |geth: &Geth| engine_flags(geth, &hash);
    let chain = format!("{} {PRUNING} --node.prune_headers", FOUNDER.replace("50ms", "1s"));
    homes.init(0, &format!("{chain} {} {}", homes.member(0), engine(&first))).await;
    let founder = homes.start(0, "");
    logs(&homes, 0, "pruned old blocks").await;

    // The restart also empties the founder's cache of recent blocks.
    founder.terminate().await;
    first.terminate().await;
    let copied = tokio::process::Command::new("cp")
        .arg("-r")
        .args([homes.path("geth0/data"), homes.path("copy")])
        .status()
        .await;
    assert!(copied.expect("cp runs").success());
    first.start().await;
    // A longer retention keeps the copy above the floor, however slow this machine is.
    let _founder = homes.start(0, "--node.keep_blocks 1000");
    homes.is_eligible(0).await;

    homes.init(1, &format!("{} {}", homes.joiner(1), engine(&second))).await;
    let _joiner = homes.start(1, "");
    let names_remedy = || async { homes.get(1, "/raft/node").await.contains("needs a copy") };
    homes.until(1, "the reason for an empty engine", names_remedy).await;
    second.terminate().await;
    fs::remove_dir_all(homes.path("geth1/data")).unwrap();
    fs::rename(homes.path("copy"), homes.path("geth1/data")).unwrap();
    second.start().await;
    homes.is_eligible(1).await;
    let height = first.height().await.min(second.height().await);
    assert_eq!(first.hash(height).await, second.hash(height).await);
}
