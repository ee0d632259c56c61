//! Tests that a dropped Ethereum transaction leaves the pending view of every node, and that its fate is reported.

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, B256, TxKind, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::json;
use sim::process::{CALM_FLAGS, Eth, EthCluster, Follower, Wish};

const GWEI: u128 = 1_000_000_000;

/// A transaction that a node has accepted.
struct Sent {
    sender: Address,
    hash: B256,
}

async fn send(node: &Eth, sender: u64, nonce: u64, tip_gwei: u128) -> Sent {
    let key = Key::of(sender);
    let raw = key.raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        nonce,
        gas_limit: 21_000,
        max_fee_per_gas: 10 * tip_gwei * GWEI,
        max_priority_fee_per_gas: tip_gwei * GWEI,
        to: TxKind::Call(Address::ZERO),
        ..TxEip1559::default()
    });
    node.get("eth_sendRawTransaction", json!([raw])).await;
    Sent { sender: key.address(), hash: keccak256(raw) }
}

/// Waits until the `witnesses` report `tx` as dropped for `reason`, and none of the `nodes` shows it.
async fn expect_dropped(cluster: &EthCluster, nodes: &[&Eth], witnesses: &[&Eth], tx: &Sent, reason: &str) {
    for node in witnesses {
        let is_dropped = || async {
            let status = node.get("baton_getTransactionStatus", json!([tx.hash])).await;
            status["status"] == "dropped"
                && status["reason"].as_str().is_some_and(|text| text.contains(reason))
        };
        cluster.members.until(&format!("the fate `{reason}` at {}", node.server()), is_dropped).await;
    }
    for node in nodes {
        let is_gone = || async { !node.knows(tx.hash).await };
        cluster.members.until(&format!("the removal for `{reason}` at {}", node.server()), is_gone).await;
        let listed = node.get("txpool_contentFrom", json!([tx.sender])).await;
        assert!(!listed.to_string().contains(&tx.hash.to_string()), "{listed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_tx_leaves_every_node_and_has_a_fate() {
    let genesis = EthCluster::genesis((0..6).map(|number| Key::of(number).address()));
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=100ms"]].concat());
    let settings = [
        "--eth.order=tip",
        "--eth.tx_lifetime=1s",
        "--queue.max_txs=4",
        "--eth.client_rate=0",
        EthCluster::PUBLIC_POOL,
    ];
    let cluster = EthCluster::start(wish, &genesis, &settings).await;
    let (members, first) = (&cluster.members, cluster.leader().await.0);
    let [leader, entry, other] = [0, 1, 2].map(|offset| &cluster.eth[(first + offset) % 3]);
    let (flags, public) = cluster.full_node_flags();
    let (forward, peer) = (format!("http://{}", entry.server()), members.peer_address(first).await);
    let place = [("--eth.forward", &*forward), ("--p2p.peers", &peer), ("--eth.client_rate", "0")];
    let flags: Vec<&str> = flags.iter().map(String::as_str).chain([EthCluster::PUBLIC_POOL]).collect();
    let mut full = Follower::of(&members.home(0).genesis(), &place, &flags).await;
    full.start();
    full.execute(1).await;
    cluster.await_public_pool(cluster.eth.iter().chain([&public])).await;
    cluster.pause().await;

    // These pass from the full node through a follower to the leader. Ready transactions do not expire.
    let (replaced, evicted) = (send(&public, 0, 0, 2).await, send(&public, 1, 0, 1).await);
    let expired = send(&public, 2, 1, 9).await;
    let (nodes, path) = ([&public, entry, leader, other], [&public, entry, leader]);
    for (node, tx) in path.iter().flat_map(|node| [(node, &replaced), (node, &evicted)]) {
        members.until("a pending transaction", || node.knows(tx.hash)).await;
    }

    expect_dropped(&cluster, &nodes[1..], &[entry], &expired, "expired").await;

    // The competing transactions bypass the follower and the full node, so these must learn the fates from the leader.
    let replacement = send(other, 0, 0, 3).await;
    let reason = format!("replaced by transaction {}", replacement.hash);
    expect_dropped(&cluster, &[leader], &[leader], &replaced, &reason).await;
    let mut kept = vec![replacement];
    for sender in 3..6 {
        kept.push(send(leader, sender, 0, 5).await);
    }
    expect_dropped(&cluster, &nodes, &path[..2], &replaced, &reason).await;
    expect_dropped(&cluster, &nodes, &path, &evicted, "evicted").await;
    expect_dropped(&cluster, &nodes, &path[..2], &expired, "expired").await;
    for node in nodes {
        assert_eq!(node.nonce(evicted.sender, "pending").await, 0);
    }

    cluster.resume().await;
    for node in nodes {
        for tx in &kept {
            let is_mined = || async {
                node.get("baton_getTransactionStatus", json!([tx.hash])).await["status"] == "mined"
            };
            members.until("a mined transaction", is_mined).await;
        }
        let empty = json!({ "pending": "0x0", "queued": "0x0" });
        members
            .until("an empty pool", || async { node.get("txpool_status", json!([])).await == empty })
            .await;
        for tx in [&replaced, &evicted, &expired] {
            assert!(!node.knows(tx.hash).await, "a dropped transaction was mined");
        }
    }
}
