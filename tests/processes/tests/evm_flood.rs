//! Tests that a node mines transfers during a flood of calldata, and reports everywhere that DA is the limit.

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::json;
use sim::process::{Eth, EthCluster, Site, free_ports, quantity};

const FLOOD_TXS: u64 = 400;
const FLOOD_TIP: u128 = 100_000_000_000;
const LIMITS: &str = "the DA layer limits blocks";

fn call(sender: u64, nonce: u64, tip: u128, bytes: usize) -> Bytes {
    Key::of(sender).raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        nonce,
        to: Address::ZERO.into(),
        gas_limit: 21_000 + 10 * bytes as u64,
        max_fee_per_gas: 10 * FLOOD_TIP,
        max_priority_fee_per_gas: tip,
        input: vec![0; bytes].into(),
        ..TxEip1559::default()
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_is_reported_and_suggested_tips_overtake_it() {
    let (file, eth) = (tempfile::NamedTempFile::new().expect("a temporary file"), Eth::new(free_ports(1)));
    let genesis = EthCluster::genesis((0..2).map(|number| Key::of(number).address()));
    std::fs::write(&file, genesis.to_string()).expect("a file is written");
    let mut site = Site::new(&[
        "--engine.kind=evm",
        &format!("--eth.genesis={}", file.path().display()),
        &format!("--eth.address={}", eth.server()),
        "--eth.order=tip",
        "--eth.min_tip=1",
        "--eth.client_rate=0",
        "--node.block_time=200ms",
        "--node.max_pending_headers_and_data=1000",
        "--block.max_bytes=65536",
        "--da.max_blob_bytes=131072",
        "--da.block_time=1s",
    ])
    .await;
    site.take_da().kill().await;
    site.start_da(&["--latency", "2s"]).await;
    let _node = site.started().await;
    let flood: Vec<_> = (0..FLOOD_TXS).map(|nonce| call(0, nonce, FLOOD_TIP, 20_000)).collect();
    for batch in flood.chunks(20) {
        assert_eq!(eth.send_all(batch).await.into_iter().find_map(Result::err).map(|it| it.message), None);
    }
    let last = json!([keccak256(&flood[flood.len() - 1])]);
    let status = async || eth.get("baton_getTransactionStatus", last.clone()).await;
    site.until("the limit", || async { status().await["reason"].to_string().contains(LIMITS) }).await;

    let node = site.status().await.expect("the node replies");
    assert!(node["da"]["limit_bytes_per_second"].as_u64() > Some(0), "{node}");
    assert!(site.scrape().await.value("evnode_da_limit_bytes_per_second") > Some(0.0));
    let url = format!("{}/tx?wait=committed&timeout=1ms", site.kv_url());
    let posted = sim::process::http_client().post(url).body(call(0, FLOOD_TXS, FLOOD_TIP, 0).0).send().await;
    let reply = posted.expect("the node replies").text().await.expect("it is text");
    assert!(reply.contains(LIMITS), "{reply}");

    let small = quantity(&eth.get("eth_maxPriorityFeePerGas", json!([])).await);
    let request =
        json!([{ "from": Key::of(1).address(), "to": Address::ZERO, "input": Bytes::from(vec![0; 60_000]) }]);
    let large = quantity(&eth.get("eth_fillTransaction", request).await["tx"]["maxPriorityFeePerGas"]);
    assert!((small..large).contains(&FLOOD_TIP), "{small} and {large}");
    eth.send_all(&[call(1, 0, small, 0), call(1, 1, large, 60_000)]).await;
    site.until("both transactions", || async { eth.nonce(Key::of(1).address(), "latest").await == 2 }).await;
    assert_eq!(status().await["status"], "ready");
}
