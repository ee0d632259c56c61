//! Tests the cap on tips that a new home has.

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::json;
use sim::process::{Eth, EthCluster, Site, free_ports};

#[tokio::test(flavor = "multi_thread")]
async fn a_tip_in_the_wrong_unit_is_paid_only_if_it_is_forced() {
    let (key, eth) = (Key::of(0), Eth::new(free_ports(1)));
    let genesis = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&genesis, EthCluster::genesis([key.address()]).to_string()).unwrap();
    let flags = [
        "--engine.kind=evm",
        "--eth.min_tip=1",
        &format!("--eth.genesis={}", genesis.path().display()),
        &format!("--eth.address={}", eth.server()),
        "--node.block_time=100ms",
        "--da.block_time=100ms",
        "--da.forced_inclusion_namespace=forced",
    ];
    let site = Site::made_with(&flags, &["--forced-inclusion-epoch=1"]).await;
    let _node = site.started().await;
    let raw = key.raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        gas_limit: 21_000,
        max_priority_fee_per_gas: 10_u128.pow(15),
        max_fee_per_gas: 10_u128.pow(16),
        to: Address::ZERO.into(),
        ..TxEip1559::default()
    });
    let message = "tx fee (21.00 ether) exceeds the configured cap (1.00 ether)";
    assert_eq!(eth.ask("eth_sendRawTransaction", json!([raw])).await.unwrap_err().message, message);
    let post =
        sim::process::http_client().post(format!("{}/tx?wait=committed", site.kv_url())).body(raw.to_vec());
    let reply = post.send().await.unwrap().text().await.unwrap();
    assert!(reply.contains(message), "{reply}");

    site.force("forced", &[&raw.to_string()]).await;
    let is_mined =
        || async { eth.get("eth_getTransactionReceipt", json!([keccak256(&raw)])).await.is_object() };
    site.until("the forced transaction", is_mined).await;
}
