//! The node's bounds on a transaction's gas are those of its client, before and after the Amsterdam fork.

use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::B256;
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::Key;
use baton_evm_engine::fixtures::extensions::{
    PAYEE, as_eip1559, batch, call, create, extended_genesis, pay, unsigned,
};
use baton_evm_engine::rules::ev_tx::EvTx;
use baton_messages::engine::{FilterStatus, FilterTxs};
use baton_storage::memory::Disk;
use serde_json::json;
use sim::process::{Geth, quantity};

use crate::engine_api::{Client, block, config, engine, init, skipped};

/// The block with which Amsterdam begins.
const FORK: u64 = 10;
const ABOVE_OSAKAS_CAP: u64 = (1 << 24) + 1;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gas_bounds_follow_ev_reth_into_amsterdam() {
    let Some(client) = super::ev_reth("amsterdam::gas_bounds_follow_ev_reth_into_amsterdam", &[]) else {
        return;
    };
    check(&client).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gas_bounds_follow_geth_into_amsterdam() {
    match Geth::program() {
        Some(program) => check(&Client::Geth(program)).await,
        None => sim::skip("gas_bounds_follow_geth_into_amsterdam", "geth", "BATON_GETH does not name geth"),
    }
}

async fn check(client: &Client) {
    let (mut genesis, home) =
        (extended_genesis(json!({})), tempfile::tempdir().expect("a temporary directory"));
    genesis["config"]["amsterdamTime"] = json!(1_700_000_000 + FORK);
    // Osaka begins after the node's start.
    genesis["config"]["osakaTime"] = json!(1_700_000_001);
    genesis["config"]["blobSchedule"]["amsterdam"] = genesis["config"]["blobSchedule"]["osaka"].clone();
    // Amsterdam calls two more system contracts (EIP-8282), which must have code.
    for address in
        ["0x0000BFF46984E3725691FA540A8C7589300D8282", "0x000064D678505AD48F8CCB093BC65613800E8282"]
    {
        genesis["alloc"][address] = json!({ "balance": "0x0", "code": "0x00" });
    }
    let process = client.started(home.path(), &genesis.to_string()).await;
    let mut engine = engine(config(&process, None, &process.hash(0).await.expect("block 0")), &Disk::new());
    engine.init_chain(init()).await.expect("the same chain");
    let own = call(Key::of(0).address(), 1, []);
    let access_list = AccessList(vec![AccessListItem { address: PAYEE, storage_keys: vec![B256::ZERO] }]);
    let kinds = [
        unsigned(0, &[pay(0)]),
        unsigned(0, &[pay(1)]),
        unsigned(0, std::slice::from_ref(&own)),
        unsigned(0, &[call(PAYEE, 0, [1; 500])]),
        unsigned(0, &[create(1)]),
        unsigned(0, &[own, pay(1)]),
        EvTx { access_list: access_list.clone(), ..unsigned(0, &[pay(0)]) },
        EvTx { access_list, ..unsigned(0, &[pay(0), pay(0)]) },
    ];
    let kinds: Vec<_> = kinds.into_iter().filter(|tx| tx.calls.len() == 1 || process.is_ev_reth()).collect();
    let mut wrong = vec![];
    for number in 1..2 * FORK {
        let Some(kind) = (number % FORK).checked_sub(2).and_then(|index| kinds.get(index as usize)) else {
            engine.execute_block(block(number, &[])).await.expect("an empty block");
            continue;
        };
        let nonce = process.ask("eth_getTransactionCount", json!([Key::of(0).address(), "latest"])).await;
        let nonce: u64 = quantity(&nonce.expect("a nonce"));
        let sign = |nonce, gas_limit| {
            let tx = EvTx { nonce, gas_limit, ..kind.clone() };
            if tx.calls.len() == 1 { as_eip1559(0, &tx) } else { batch(0, None, tx) }
        };
        let mut admits = async |gas| {
            let request = FilterTxs { txs: vec![sign(nonce, gas)], forced: 0, max_bytes: 1 << 20 };
            engine.filter_txs(request).await.expect("the client replies") != [FilterStatus::Remove]
        };
        assert_eq!(admits(ABOVE_OSAKAS_CAP).await, number > FORK);
        let (mut refused, mut least) = (0, 1 << 19);
        while least - refused > 1 {
            let gas = u64::midpoint(refused, least);
            if admits(gas).await { least = gas } else { refused = gas }
        }
        let txs = [sign(nonce, refused), sign(nonce, least), sign(nonce + 1, ABOVE_OSAKAS_CAP)];
        let skipped = skipped(
            &engine.execute_block(block(number, &txs)).await.expect("the client executes it").results,
        );
        if skipped != if number > FORK { &[0][..] } else { &[0, 2] } {
            wrong.push(format!(
                "block {number}: the node demands {least} gas, and the client skips {skipped:?}"
            ));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
