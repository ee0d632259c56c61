//! The refusals, modes and repetition of `baton keys rotate`.

use std::io::Write;

use alloy_consensus::TxEip1559;
use alloy_primitives::{B256, Bytes};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::proposer::{PRECOMPILE, set_next_proposer};
use serde_json::{Value, json};
use sim::process::EthCluster;

use super::rotation::{calldata, rotatable, rotatable_with, rotate};
use super::{run, start, wish};

fn rpc_url(cluster: &EthCluster) -> String {
    format!("--rpc-url=http://{}", cluster.eth[0].server())
}

async fn expect(cluster: &EthCluster, arguments: &[&str], code: i32, text: &str) {
    let (found, output) = cluster.members.command(0, &[&["keys", "rotate"], arguments].concat()).await;
    assert!(found == Some(code) && output.contains(text), "{arguments:?}: {found:?}: {output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_is_checked_first_and_sent_once() {
    let admin = Key::new(FIRST_KEY).unwrap().address();
    let mut cluster = rotatable(wish(1, &[])).await;
    let new = run(&cluster.members, 0, &["keys", "add", "--generate", "--insecure-fast-kdf"]).await;
    cluster.start_all().await;
    cluster.members.reach(6).await;
    let plain = EthCluster::start(wish(1, &[]), &EthCluster::genesis([admin]), &[]).await;
    plain.members.reach(6).await;
    let (url, unknown) = (rpc_url(&cluster), "ab".repeat(32));
    expect(&plain, &[&new, "--calldata", &rpc_url(&plain)], 64, "no proposer precompile").await;
    plain.pause().await;
    cluster.members.reach(plain.members.height().await).await;
    expect(&plain, &[&new, "--calldata", &url], 64, "another chain").await;
    drop(plain);

    let mut stranger = tempfile::NamedTempFile::new().unwrap();
    write!(stranger, "\u{feff}{}\r\n", B256::repeat_byte(1)).unwrap();
    let stranger = format!("--key-file={}", stranger.path().display());
    expect(&cluster, &[&new, &stranger, &url], 64, &format!("admin is {admin}")).await;
    expect(&cluster, &[&admin.to_string(), "--check"], 64, "invalid value").await;
    expect(&cluster, &[&unknown, "--check"], 64, "lacks the key").await;
    expect(&cluster, &[&unknown, "--calldata", &url], 64, "lacks the key").await;
    expect(&cluster, &[&new, "--check"], 0, "a majority can sign").await;
    expect(&cluster, &[&new, "--calldata", &url], 0, &set_next_proposer(new.parse().unwrap()).to_string())
        .await;

    let first = rotate(&cluster, &new).await.unwrap();
    let (code, output) = rotate(&cluster, &new).await.unwrap_err();
    assert!(code == Some(0) && output.contains("is already the proposer"), "{code:?}: {output}");
    assert_eq!(cluster.eth[0].nonce(admin, "pending").await, 1);

    let status: Value =
        serde_json::from_str(&cluster.members.command(0, &["keys", "status", "--json"]).await.1).unwrap();
    assert!(status["proposer"] == new && status["signed"]["height"].as_u64() >= Some(first), "{status}");
    let is_spare =
        || async { cluster.members.command(0, &["keys", "status"]).await.1.contains(": not needed") };
    cluster.members.until("an old key that is not needed", is_spare).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hand_over_is_dropped_until_it_is_announced() {
    let (mut cluster, successor) = (rotatable(wish(1, &[])).await, "ab".repeat(32));
    cluster.start_all().await;
    let rotation = Key::new(FIRST_KEY).unwrap().raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        gas_limit: 200_000,
        max_fee_per_gas: 10_000_000_000,
        max_priority_fee_per_gas: 1,
        to: PRECOMPILE.into(),
        input: set_next_proposer(successor.parse().unwrap()),
        ..TxEip1559::default()
    });
    let (eth, members) = (&cluster.eth[0], &mut cluster.members);
    let hash = eth.get("eth_sendRawTransaction", json!([rotation])).await;
    let status = || eth.get("baton_getTransactionStatus", json!([hash]));
    members
        .until("a fate", || async { status().await.to_string().contains("set eth.announced_proposer") })
        .await;
    members.reach(members.height().await + 2).await;

    members.terminate(0).await;
    start(members, 0, &[("BATON_ETH_ANNOUNCED_PROPOSER", successor.clone())]).await;
    eth.get("eth_sendRawTransaction", json!([rotation])).await;
    let is_needed = || async { members.command(0, &["keys", "status"]).await.1.contains(&successor) };
    members.until("the successor's turn", is_needed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wallet_rotates_with_the_printed_proof_and_only_once() {
    let mut cluster = rotatable_with(wish(1, &[]), true).await;
    let new = run(&cluster.members, 0, &["keys", "add", "--generate", "--insecure-fast-kdf"]).await;
    cluster.start_all().await;
    cluster.members.reach(6).await;
    let call = calldata(&cluster, &["rotate", &new, "--calldata"]).await;
    assert_eq!(calldata(&cluster, &["prove", &new]).await, call);
    let (eth, members) = (&cluster.eth[0], &cluster.members);
    let send = async |nonce: u64, input: Bytes| {
        let raw = Key::new(FIRST_KEY).unwrap().raw(TxEip1559 {
            chain_id: EthCluster::CHAIN_ID,
            nonce,
            gas_limit: 200_000,
            max_fee_per_gas: 10_000_000_000,
            max_priority_fee_per_gas: 1,
            to: PRECOMPILE.into(),
            input,
            ..TxEip1559::default()
        });
        let hash = eth.get("eth_sendRawTransaction", json!([raw])).await;
        let receipt = || eth.get("eth_getTransactionReceipt", json!([hash]));
        members.until("a receipt", || async { receipt().await.is_object() }).await;
        receipt().await["status"].clone()
    };
    assert_eq!(send(0, set_next_proposer(new.parse().unwrap())).await, "0x0");
    assert_eq!(send(1, call.clone()).await, "0x1");
    assert_eq!(send(2, call).await, "0x0");
    let (_, status) = members.command(0, &["keys", "status"]).await;
    assert!(status.contains(&format!("proposer {new}")), "{status}");
}
