//! Rotates with a wallet's plain `setNextProposer`, under `pendingRotations`.

use alloy_consensus::TxEip1559;
use alloy_primitives::{B256, Bytes, U64, keccak256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::proposer::{PRECOMPILE, set_next_proposer};
use serde_json::json;
use sim::process::{EthCluster, Follower, Wish, baton};

use super::rotation::rotate;
use super::{block, run, signer_at, wish};

const FORCED: &str = "--da.forced_inclusion_namespace=forced";

fn naming(nonce: u64, proposer: B256) -> Bytes {
    Key::new(FIRST_KEY).expect("a constant is a key").raw(TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        nonce,
        gas_limit: 200_000,
        max_fee_per_gas: 10_000_000_000,
        max_priority_fee_per_gas: 1,
        to: PRECOMPILE.into(),
        input: set_next_proposer(proposer),
        ..TxEip1559::default()
    })
}

/// Waits until a transaction has succeeded, and returns its block.
async fn mined(cluster: &EthCluster, raw: &Bytes) -> u64 {
    let receipt = || cluster.eth[0].get("eth_getTransactionReceipt", json!([keccak256(raw)]));
    cluster.members.until("a receipt", || async { receipt().await.is_object() }).await;
    let receipt = receipt().await;
    assert_eq!(receipt["status"], "0x1");
    serde_json::from_value::<U64>(receipt["blockNumber"].clone()).expect("a quantity").to()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_call_rotates_after_a_forced_mistake() {
    let admin = Key::new(FIRST_KEY).unwrap().address();
    let mut genesis = EthCluster::genesis([admin]);
    genesis["config"]["evolve"] = json!({
        "proposerControlAdmin": admin, "pendingRotations": true, "strictPrecompiles": false, "batchTransactions": true,
    });
    let genesis_flags = vec!["--forced-inclusion-epoch=5".to_owned()];
    let mut cluster = EthCluster::new(Wish { genesis_flags, ..wish(1, &[FORCED]) }, &genesis, &[]).await;
    let new = run(&cluster.members, 0, &["keys", "add", "--generate", "--insecure-fast-kdf"]).await;
    cluster.start_all().await;
    let (eth, members) = (&cluster.eth[0], &cluster.members);

    let mistyped = B256::repeat_byte(0xab);
    let forced = naming(0, mistyped);
    run(members, 0, &["force", &forced.to_string(), FORCED, "--da.address", &members.da_url()]).await;
    members.reach(mined(&cluster, &forced).await + 5).await;
    let read =
        json!({ "to": PRECOMPILE, "data": Bytes::copy_from_slice(&keccak256("pendingProposer()")[..4]) });
    assert_eq!(eth.get("eth_call", json!([read])).await, json!(mistyped));

    let mut status = tokio::process::Command::new(baton());
    status.args(["keys", "status", "--home"]).arg(members.home(0).root());
    status.env("BATON_ETH_ADDRESS", eth.server().to_string()).env("BATON_ENGINE_KIND", "evm");
    let warnings = String::from_utf8(status.output().await.unwrap().stderr).unwrap();
    assert!(warnings.contains(&format!("{mistyped:x} is pending")), "{warnings}");

    rotate(&cluster, &signer_at(&members.rpc_url(0), 1).await).await.expect("the current key withdraws it");
    assert_eq!(eth.get("eth_call", json!([read])).await, json!(B256::ZERO));

    let queued = naming(2, new.parse().unwrap());
    eth.get("eth_sendRawTransaction", json!([queued])).await;
    let first = mined(&cluster, &queued).await + 1;
    assert_eq!(eth.get("eth_call", json!([read])).await, json!(B256::ZERO));

    let flags = cluster.full_node_flags().0.to_vec();
    let flags: Vec<&str> = flags.iter().map(String::as_str).chain(["--da.block_time=1s"]).collect();
    let mut full = Follower::new(&members.home(0).genesis(), &members.da_url(), &flags).await;
    full.start();
    full.reach(first + 1).await;
    assert_ne!(signer_at(&full.rpc_url(), first - 1).await, new);
    assert_eq!(signer_at(&full.rpc_url(), first).await, new);
    assert_eq!(block(&full.rpc_url(), first).await, block(&members.rpc_url(0), first).await);
    full.terminate().await;
}
