//! Tests that estimates, prices, the pending block, simulations and traces follow the fee rules.

use alloy_primitives::{Bytes, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use baton_evm_engine::dev::Key;
use baton_evm_engine::fixtures::extensions::{
    MINIMUM, PAYEE, RECIPIENT, SINK, call, extended, owned_by, set, single,
};
use baton_evm_engine::rules::fees::abi::IChainParameters::parametersCall;
use baton_evm_engine::rules::fees::{PRECOMPILE, Parameters, Report};
use baton_messages::types::Tx;
use serde_json::{Value, json};

use super::Node;
use super::budgets::{AMPLE, limited};
use super::calls::{get, number};

const NEW: Parameters =
    Parameters { gas_limit: 120_000_000, min_base_fee: 2 * MINIMUM, gas_per_byte: 200, fee_recipient: SINK };

fn node() -> Node {
    Node::of(extended(owned_by(Key::of(0).address())))
}

/// Returns the admin's transaction that sets `NEW`, and a transaction with 1 000 zeros.
fn change_and_zeros() -> [Tx; 2] {
    [single(0, 0, set(NEW.into())), single(1, 0, call(PAYEE, 0, vec![0; 1_000]))]
}

fn zeros() -> Value {
    json!({ "from": Key::of(1).address(), "to": PAYEE, "data": Bytes::from(vec![0; 1_000]) })
}

#[tokio::test]
async fn estimates_and_prices_follow_a_change_at_once() {
    let mut node = node();
    node.execute(change_and_zeros().into());
    let api = node.reads();
    for params in [json!([zeros()]), json!([zeros(), "latest"]), json!([zeros(), "pending"])] {
        let gas = number(&get(&api, "eth_estimateGas", params).await);
        assert!((221_000..225_000).contains(&gas), "{gas}");
    }
    assert_eq!(number(&get(&api, "eth_estimateGas", json!([{ "to": PAYEE }])).await), 21_000);
    let minimum = u128::from(NEW.min_base_fee);
    assert!(number(&get(&api, "eth_gasPrice", json!([])).await) > minimum);
    let history = get(&api, "eth_feeHistory", json!([1, "latest", []])).await;
    assert_eq!([0, 1].map(|block| number(&history["baseFeePerGas"][block])), [MINIMUM.into(), minimum]);
    let filled = get(&api, "eth_fillTransaction", json!([zeros()])).await;
    assert!(number(&filled["tx"]["maxFeePerGas"]) >= 2 * minimum);
    assert_eq!(get(&api, "eth_coinbase", json!([])).await, json!(SINK));

    let report: Report =
        serde_json::from_value(get(&api, "baton_getChainParameters", json!([])).await).unwrap();
    assert_eq!((report.parameters(), report.block_number, report.base_fee), (NEW, 2, NEW.min_base_fee));
    assert_eq!((report.admin, report.base_fee_recipient), (Some(Key::of(0).address()), Some(SINK)));
    let view = json!([{ "to": PRECOMPILE, "data": Bytes::from(parametersCall {}.abi_encode()) }]);
    let values = (NEW.gas_limit, NEW.min_base_fee, NEW.gas_per_byte, SINK).abi_encode();
    assert_eq!(get(&api, "eth_call", view).await, json!(Bytes::from(values)));
    let refused =
        api.answer("eth_estimateGas", json!([{ "to": PRECOMPILE, "data": set(NEW.into()).input }])).await;
    assert!(refused.unwrap_err().message.starts_with("execution reverted: the caller is not the admin"));
}

#[tokio::test]
async fn a_trace_uses_the_byte_price_of_its_own_block() {
    let (mut node, txs) = (node(), change_and_zeros());
    node.execute(txs.to_vec());
    let params = json!([keccak256(&txs[1].0), { "tracer": "callTracer" }]);
    assert_eq!(number(&get(&node.reads(), "debug_traceTransaction", params).await["gasUsed"]), 121_000);
}

#[actix::test]
async fn the_pending_block_has_the_header_of_the_real_one() {
    let mut node = node();
    let api = limited(node.member(100).await.0, AMPLE);
    for txs in [change_and_zeros().to_vec(), vec![]] {
        for tx in &txs {
            get(&api, "eth_sendRawTransaction", json!([Bytes::from(tx.0.clone())])).await;
        }
        let pending = get(&api, "eth_getBlockByNumber", json!(["pending", false])).await;
        node.execute(txs);
        let mined = get(&api, "eth_getBlockByNumber", json!(["latest", false])).await;
        for field in ["extraData", "gasLimit", "gasUsed", "baseFeePerGas", "receiptsRoot"] {
            assert_eq!(pending[field], mined[field], "{field}");
        }
    }
}

#[tokio::test]
async fn a_simulated_change_applies_to_the_next_simulated_block() {
    let change = json!({ "from": Key::of(0).address(), "to": PRECOMPILE, "data": set(NEW.into()).input });
    let blocks = json!([{ "blockStateCalls": [{ "calls": [change, zeros()] }, { "calls": [zeros()] }] }]);
    let blocks = get(&node().reads(), "eth_simulateV1", blocks).await;
    assert_eq!(blocks[0]["calls"][0]["logs"][0]["address"], json!(PRECOMPILE));
    assert_eq!(
        [&blocks[0]["calls"][1], &blocks[1]["calls"][0]].map(|call| number(&call["gasUsed"])),
        [121_000, 221_000]
    );
    assert_eq!([&blocks[0]["miner"], &blocks[1]["miner"]], [&json!(RECIPIENT), &json!(SINK)]);
    assert_eq!(number(&blocks[1]["gasLimit"]), u128::from(NEW.gas_limit));
}

#[tokio::test]
async fn a_chain_without_fee_rules_reports_ethereums() {
    let report = get(&Node::at(1).reads(), "baton_getChainParameters", json!([])).await;
    let report: Report = serde_json::from_value(report).unwrap();
    assert_eq!((report.gas_limit, report.min_base_fee, report.gas_per_byte), (60_000_000, 0, 0));
    assert_eq!((report.admin, report.base_fee_recipient, report.fee_rules_from), (None, None, None));
}

#[tokio::test]
async fn earned_fees_equal_the_recipients_gain() {
    let (mut node, [change, zeros]) = (node(), change_and_zeros());
    // The repeated transaction is skipped, and pays nothing.
    let txs = vec![change.clone(), change, zeros];
    node.execute(txs.clone());
    let api = node.reads();
    let earned = |block| {
        baton_evm_engine::state::earned(&api.shared.chain(), api.backend.as_ref(), block, &txs).unwrap()
    };
    let balance = number(&get(&api, "eth_getBalance", json!([RECIPIENT, "latest"])).await);
    assert!(balance > 0);
    assert_eq!([earned(1), earned(2)], [Some(balance), None]);
}

#[tokio::test]
async fn a_call_needs_funds_for_its_maximum_fee_like_the_pool() {
    let (api, cap) = (node().reads(), 9_000_000_000_u64);
    let tx = json!({ "from": PAYEE, "to": SINK, "gas": "0x5208", "maxFeePerGas": format!("{cap:#x}") });
    for method in ["eth_call", "eth_estimateGas"] {
        for lacks in [0, 1] {
            let state = json!({ PAYEE.to_string(): { "balance": format!("{:#x}", 21_000 * cap - lacks) } });
            let answer = api.answer(method, json!([tx, "latest", state])).await;
            assert_eq!(answer.is_ok(), lacks == 0, "{method}: {answer:?}");
        }
    }
}
