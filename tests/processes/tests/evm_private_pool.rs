//! Tests that no public port of a node shows a stranger's pending transaction by default.

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, B256, Bytes, TxKind, U256, hex, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, Eth, EthCluster, FEES, Follower, Geth, Members, Wish, free_ports};
use sim::skip;

const ORDER: &[u8] = b"an order that only its sender knows";

fn order() -> Bytes {
    Key::of(0).raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        gas_limit: 50_000,
        max_fee_per_gas: 10_000_000_000,
        max_priority_fee_per_gas: 1_000_000_000,
        to: TxKind::Call(Address::repeat_byte(0xaa)),
        input: ORDER.into(),
        ..TxEip1559::default()
    })
}

fn assert_hidden(route: &str, answer: &str, hash: B256) {
    let is_shown = answer.contains(&hex::encode(ORDER)) || answer.contains(&hex::encode(hash));
    assert!(!is_shown, "{route} shows the transaction: {answer}");
}

/// Checks that a stranger finds nothing at `node`, and that the sender finds its nonce and its transaction.
async fn check_rpc(node: &Eth, hash: B256) {
    let sender = Key::of(0).address();
    for (method, params) in [
        ("eth_getBlockByNumber", json!(["pending", true])),
        ("eth_getTransactionByBlockNumberAndIndex", json!(["pending", "0x0"])),
        ("eth_getTransactionBySenderAndNonce", json!([sender, "0x0"])),
        ("eth_pendingTransactions", json!([])),
        ("txpool_content", json!([])),
        ("txpool_contentFrom", json!([sender])),
    ] {
        assert_hidden(method, &format!("{:?}", node.ask(method, params).await), hash);
    }
    let mut socket = node.socket().await.expect("a WebSocket");
    assert!(socket.subscribe(&json!(["newPendingTransactions", true])).await.is_err());
    assert!(node.ask("eth_newPendingTransactionFilter", json!([])).await.is_err());

    assert_eq!(node.nonce(sender, "pending").await, 1);
    assert_eq!(
        node.get("eth_getTransactionByHash", json!([hash])).await["input"],
        hex::encode_prefixed(ORDER)
    );
    let filled = node.get("eth_fillTransaction", json!([{ "from": sender, "to": sender }])).await;
    assert_eq!(filled["tx"]["nonce"], "0x1");
}

async fn await_receipt(members: &Members, node: &Eth, hash: B256) {
    let is_mined = || async { node.get("eth_getTransactionReceipt", json!([hash])).await["status"] == "0x1" };
    members.until("a receipt", is_mined).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_its_sender_and_the_operator_see_a_pending_tx() {
    let genesis = EthCluster::genesis([Key::of(0).address()]);
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=100ms"]].concat());
    // One member and the full node ask for a public pool, which the other members overrule.
    let mut cluster = EthCluster::new(wish, &genesis, &[]).await;
    let address = cluster.eth[0].server().to_string();
    cluster.members.set_flags(0, &["--eth.address", &address, EthCluster::PUBLIC_POOL]);
    cluster.start_all().await;
    let (members, leader) = (&cluster.members, cluster.leader().await.0);
    let (flags, public) = cluster.full_node_flags();
    let forward = format!("http://{}", cluster.eth[leader].server());
    let peer = members.peer_address(leader).await;
    let place = [("--eth.forward", &*forward), ("--p2p.peers", &peer)];
    let flags: Vec<&str> = flags.iter().map(String::as_str).chain([EthCluster::PUBLIC_POOL]).collect();
    let mut full = Follower::of(&members.home(0).genesis(), &place, &flags).await;
    full.start();
    full.execute(1).await;
    cluster.pause().await;

    let hash = keccak256(order());
    public.get("eth_sendRawTransaction", json!([order()])).await;
    for node in cluster.eth.iter().chain([&public]) {
        members.until("a pending transaction", || node.knows(hash)).await;
        check_rpc(node, hash).await;
    }
    let account = format!("/explorer/account/{}", Key::of(0).address());
    for path in [&account, "/explorer/latest/txs", "/status"] {
        for sheet in [members.get(0, path).await, members.get(leader, path).await, full.get(path).await] {
            assert_hidden(path, &sheet.expect("the node answers").to_string(), hash);
        }
    }
    let sheet = members.get(leader, &format!("/explorer/tx/{hash}")).await.expect("the node answers");
    assert!(sheet.to_string().contains("waiting for a block"), "{sheet}");
    let (_, queue) = members.command(leader, &["queue", "list"]).await;
    assert!(queue.contains(&hash.to_string()), "{queue}");

    cluster.resume().await;
    await_receipt(members, &public, hash).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn geth_sees_a_private_tx_only_in_its_block() {
    let Some(program) = Geth::program() else {
        return skip("geth_sees_a_private_tx_only_in_its_block", "geth", "BATON_GETH does not name geth");
    };
    let directory = tempfile::tempdir().expect("a temporary directory");
    let genesis = EthCluster::genesis([Key::of(0).address()]).to_string();
    let mut geth = Geth::new(&program, &directory.path().join("geth"), &genesis).await;
    geth.start().await;
    let node = Eth::new(free_ports(1));
    let flags = [
        "--engine.kind=engine-api".to_owned(),
        "--evm.dialect=testing".to_owned(),
        "--eth.min_tip=1".to_owned(),
        "--node.block_time=1s".to_owned(),
        format!("--evm.jwt-secret-file={}", geth.secret()),
        format!("--evm.genesis-hash={}", geth.hash(0).await.expect("block 0")),
        format!("--evm.fee-recipient={FEES}"),
        format!("--evm.eth-url={}", geth.eth_url()),
        format!("--evm.engine-url={}", geth.engine_url()),
        format!("--eth.address={}", node.server()),
    ];
    let mut members = Members::new(Wish::of(1, &flags.each_ref().map(String::as_str))).await;
    members.start_all().await;
    members.until("a first block", || async { geth.height().await > 0 }).await;
    members.until("a pause", || async { members.command(0, &["pause"]).await.0 == Some(0) }).await;
    let is_at_rest =
        || async { members.get(0, "/raft/node").await.is_some_and(|node| node["producing"] == false) };
    members.until("a paused leader", is_at_rest).await;

    let hash = keccak256(order());
    node.get("eth_sendRawTransaction", json!([order()])).await;
    check_rpc(&node, hash).await;
    assert_eq!(geth.ask("eth_getTransactionByHash", json!([hash])).await, Ok(Value::Null));
    // The node's own pool refuses what geth's would.
    let unfunded = Key::of(1).transfer(EthCluster::CHAIN_ID, 0, Address::ZERO, U256::ONE, 10_000_000_000);
    let foreign = Key::of(0).transfer(1, 1, Address::ZERO, U256::ONE, 10_000_000_000);
    for (raw, cause) in [(unfunded, "insufficient funds"), (foreign, "invalid chain id")] {
        let refusal = format!("{:?}", node.ask("eth_sendRawTransaction", json!([raw])).await);
        assert!(refusal.contains(cause), "{refusal}");
    }

    assert_eq!(members.command(0, &["resume"]).await.0, Some(0));
    await_receipt(&members, &node, hash).await;
}
