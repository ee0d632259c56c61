//! Tests proofs of an old block on a busy chain, with real processes.

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, TxKind, U256};
use baton_evm_engine::dev::Key;
use serde_json::{Value, json};
use sim::process::{EthCluster, EthError, Wish};

/// A contract that pays one wei to each address above its input, until its gas ends.
const PAYER: Address = Address::repeat_byte(0x22);

/// Returns a block's proof while it is new, and after 12 000 further accounts and a restart. The memory limit stands in
/// for the time limit, which depends on the machine.
async fn proofs(flag: &str) -> (Value, Result<Value, EthError>) {
    let (sender, untouched) = (Key::of(0), Key::of(1).address());
    let mut genesis = EthCluster::genesis([sender.address(), untouched]);
    let code = "0x5f355b6001015f5f5f5f6001855af1505a61c0001060025700";
    genesis["alloc"][PAYER.to_string()] = json!({ "balance": "0xffffff", "code": code });
    let wish = Wish::of(
        1,
        &["--evnode.node.block_time=50ms", "--eth.call_memory=1200000", "--eth.call_timeout=60s"],
    );
    let mut cluster = EthCluster::start(wish, &genesis, &[flag]).await;
    let eth = &cluster.eth[0];
    let params = json!([untouched, [], format!("{:#x}", eth.height().await)]);
    let early = eth.get("eth_getProof", params.clone()).await;
    for nonce in 0..28_u64 {
        let tx = TxEip1559 {
            chain_id: EthCluster::CHAIN_ID,
            nonce,
            gas_limit: 15_000_000,
            max_fee_per_gas: 10_000_000_000,
            max_priority_fee_per_gas: 1_000_000,
            to: TxKind::Call(PAYER),
            input: U256::from((nonce + 1) << 32).to_be_bytes_vec().into(),
            ..TxEip1559::default()
        };
        let receipt = eth.get("eth_sendRawTransactionSync", json!([sender.raw(tx), "0x7530"])).await;
        assert_eq!(receipt["status"], "0x1");
    }
    cluster.members.terminate(0).await;
    cluster.members.start(0, &[]);
    let serves = || async { eth.ask("eth_blockNumber", json!([])).await.is_ok() };
    cluster.members.until("a restarted node", serves).await;
    (early, eth.ask("eth_getProof", params).await)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checkpoints_keep_an_old_proof_within_its_budget() {
    for flag in ["--node.archive=true", "--eth.proof_changes=1000"] {
        let (early, late) = proofs(flag).await;
        assert_eq!(late.expect(flag), early);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proof_beyond_its_budget_recommends_checkpoints() {
    let refusal = proofs("--eth.proof_changes=0").await.1.expect_err("it reverts all accounts");
    assert!(refusal.message.contains("eth.proof_changes"), "{refusal:?}");
}
