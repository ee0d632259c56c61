//! Follows `docs/operate/wrong-root.md` through a tie of state roots (P17).

use alloy_primitives::{Address, U256, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::json;
use sim::process::{CALM_FLAGS, EthCluster, Members, Wish};

const RIGHT: usize = 0;
const WRONG: usize = 1;

/// Waits until `baton cluster status` on the right member has a line with these parts, and returns that line.
async fn status_line(members: &Members, parts: [&str; 2]) -> String {
    let found = std::cell::RefCell::new(None);
    let is_listed = || async {
        let (_, status) = members.command(RIGHT, &["cluster", "status"]).await;
        let line = status.lines().find(|line| line.starts_with(parts[0]) && line.contains(parts[1]));
        found.replace(line.map(str::to_owned));
        line.is_some()
    };
    members.until(parts[1], is_listed).await;
    found.into_inner().expect("the line was found")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_ends_a_tie_and_gets_the_evidence() {
    let key = Key::of(0);
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=100ms"]].concat());
    let mut cluster = EthCluster::new(wish, &EthCluster::genesis([key.address()]), &[]).await;
    cluster.members.start(RIGHT, &[]);
    cluster.members.start(WRONG, &[("FAILPOINTS", "engine.wrong_write=return".to_owned())]);
    cluster.members.start(2, &[]);
    cluster.members.reach_everywhere(3).await;
    cluster.members.kill(2).await;
    let members = &cluster.members;
    members.reach_everywhere(members.height().await + 3).await;
    let (code, refusal) = members.command(RIGHT, &["cluster", "trust-root"]).await;
    assert!(code == Some(64) && refusal.contains("no tie"), "{refusal}");

    // The failpoint damages only blocks with transactions.
    let raw = key.transfer(EthCluster::CHAIN_ID, 0, Address::repeat_byte(0x77), U256::ONE, 100_000_000_000);
    let is_sent = || async {
        cluster.eth[RIGHT].ask("eth_sendRawTransaction", json!([raw])).await.is_ok()
            || members.command(RIGHT, &["cluster", "status"]).await.1.contains("root_tie")
    };
    members.until("a transfer", is_sent).await;
    let right_side = status_line(members, [members.name(RIGHT), "root_tie"]).await;
    let wrong_side = status_line(members, [members.name(WRONG), "root_tie"]).await;
    let height = members.height().await;

    let (code, shown) = members.command(RIGHT, &["cluster", "trust-root"]).await;
    assert!(code == Some(64) && shown.contains("--yes"), "{shown}");
    status_line(members, [members.name(RIGHT), "root_tie"]).await;
    let (code, trusted) = members.command(RIGHT, &["cluster", "trust-root", "--yes"]).await;
    assert_eq!(code, Some(0), "{trusted}");
    members.reach(height + 3).await;
    status_line(members, [members.name(WRONG), "wrong_root"]).await;
    let receipt = cluster.eth[RIGHT].get("eth_getTransactionReceipt", json!([keccak256(&raw)])).await;
    assert_eq!(receipt["blockNumber"], format!("{height:#x}"));
    let block = cluster.eth[RIGHT].get("eth_getBlockByNumber", json!([receipt["blockNumber"], false])).await;
    let root = block["stateRoot"].as_str().expect("a block has a root").trim_start_matches("0x");
    assert!(trusted.contains(&format!("block {height} is {root}")), "{trusted}");
    assert!(shown.contains(root), "{shown}");
    assert!(right_side.contains(root) && !wrong_side.contains(root), "{right_side}\n{wrong_side}");

    let has_event = || async {
        members
            .status(WRONG)
            .await
            .is_some_and(|status| status["events"].to_string().contains("root_dispute"))
    };
    members.until("the evidence", has_event).await;
    let (_, bundle) = members.command(RIGHT, &["bundle", "--output", "-"]).await;
    let compared = format!("compared with {}: all 1 receipts are equal", members.name(RIGHT));
    let evidence = bundle.lines().find(|line| line.contains("root_dispute") && line.contains(&compared));
    assert!(evidence.is_some_and(|line| line.contains(root)), "{bundle:.4000}");
}
