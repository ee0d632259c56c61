//! Tests that members share one pool, which survives the loss of a machine.

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, TxKind, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::json;
use sim::process::{CALM_FLAGS, Eth, EthCluster, Wish};

fn transfer(sender: u64, nonce: u64, tip_gwei: u128) -> Bytes {
    Key::of(sender).raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        nonce,
        gas_limit: 21_000,
        max_fee_per_gas: tip_gwei * 10_000_000_000,
        max_priority_fee_per_gas: tip_gwei * 1_000_000_000,
        to: TxKind::Call(Address::ZERO),
        ..TxEip1559::default()
    })
}

async fn refusal(node: &Eth, raw: &Bytes) -> String {
    node.ask("eth_sendRawTransaction", json!([raw])).await.expect_err("it is refused").message
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_acknowledgement_of_a_new_cluster_has_a_quorum() {
    let genesis = EthCluster::genesis([Key::of(0).address()]);
    let mut cluster = EthCluster::new(Wish::of(3, &CALM_FLAGS), &genesis, &[]).await;
    (0..3).for_each(|number| cluster.members.start(number, &[]));
    let (leader, raw) = (cluster.leader().await.0, transfer(0, 0, 1));
    let is_acknowledged = || async {
        let reply = cluster.eth[leader].ask("eth_sendRawTransaction", json!([raw])).await;
        reply.map_or_else(|error| error.message == "already known", |_| true)
    };
    cluster.members.until("an acknowledgement", is_acknowledged).await;
    cluster.members.kill(leader).await;
    let survivor = &cluster.eth[(leader + 1) % 3];
    let receipt = || survivor.ask("eth_getTransactionReceipt", json!([keccak256(&raw)]));
    cluster
        .members
        .until("a receipt", || async { receipt().await.is_ok_and(|receipt| receipt.is_object()) })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_pool_survives_the_machine_that_acknowledged() {
    let genesis = EthCluster::genesis([Key::of(0).address()]);
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=100ms"]].concat());
    let mut cluster = EthCluster::start(wish, &genesis, &[]).await;
    cluster.pause().await;
    let (first, sender) = (cluster.leader().await.0, Key::of(0).address());
    let [leader, one, other] = [0, 1, 2].map(|offset| cluster.eth[(first + offset) % 3].clone());

    let (replaced, replacement, last) = (transfer(0, 0, 1), transfer(0, 0, 2), transfer(0, 1, 1));
    one.get("eth_sendRawTransaction", json!([replaced])).await;
    assert!(one.knows(keccak256(&replaced)).await, "a member shows what it has acknowledged");
    other.get("eth_sendRawTransaction", json!([replacement])).await;
    assert_eq!(refusal(&one, &replaced).await, "replacement transaction underpriced");
    assert!(refusal(&other, &transfer(1, 0, 1)).await.starts_with("insufficient funds"));
    for node in [&leader, &one, &other] {
        let status = || node.get("baton_getTransactionStatus", json!([keccak256(&replaced)]));
        cluster
            .members
            .until("the fate on every member", || async { status().await["cause"] == "replaced" })
            .await;
        assert_eq!(node.nonce(sender, "pending").await, 1);
    }

    leader.get("eth_sendRawTransaction", json!([last])).await;
    cluster.members.kill(first).await;
    cluster.resume().await;
    for node in [&one, &other] {
        cluster.members.until("both transfers", || async { node.nonce(sender, "latest").await == 2 }).await;
        assert!(node.get("eth_getTransactionReceipt", json!([keccak256(&replacement)])).await.is_object());
    }

    cluster.members.kill((first + 1) % 3).await;
    let reason = refusal(&other, &transfer(0, 2, 1)).await;
    assert!(reason.starts_with("no majority of the cluster confirmed the transaction"), "{reason}");
}
