//! Tests that the JSON-RPC methods follow the rules under `config.evolve`.

use alloy_primitives::{Address, Bytes, U256, keccak256};
use alloy_sol_types::SolCall;
use baton_evm_engine::dev::Key;
use baton_evm_engine::execution::machine::mint::{self, INativeToken};
use baton_evm_engine::fixtures::ev_tx::as_sent_by_wallets;
use baton_evm_engine::fixtures::extensions::{
    PAYEE, PENNILESS, REVERTS, SINK, TIP, batch, call, create, extended, pay, single, unsigned,
};
use baton_evm_engine::rules::ev_tx::SignedEvTx;
use baton_evm_engine::rules::proposer;
use baton_messages::types::Tx;
use serde_json::{Value, json};

use super::Node;
use super::budgets::{AMPLE, limited};
use super::calls::{get, number};
use crate::Api;

/// Returns the admin of the mint precompile, who is also the only deployer.
fn admin() -> Address {
    Key::of(0).address()
}

pub(super) fn node() -> Node {
    Node::of(extended(json!({
        "baseFeeSink": SINK, "baseFeeMaxChangeDenominator": 100, "contractSizeLimit": 30_000,
        "deployAllowlist": [admin()], "mintAdmin": admin(), "strictPrecompiles": true,
    })))
}

pub(super) fn minting(amount: u64) -> Bytes {
    INativeToken::mintCall { to: PAYEE, amount: U256::from(amount) }.abi_encode().into()
}

async fn refusal(api: &Api, method: &str, params: Value) -> String {
    api.answer(method, params).await.unwrap_err().message
}

fn raw(tx: &Tx) -> Value {
    json!([Bytes::from(tx.0.clone())])
}

#[actix::test]
async fn a_batch_shows_its_payments_only_as_internal_calls() {
    let mut node = node();
    let api = limited(node.member(100).await.0, AMPLE);
    let tx = batch(0, None, unsigned(0, &[pay(1), call(admin(), 50, Bytes::new())]));
    let hash = get(&api, "eth_sendRawTransaction", raw(&tx)).await;
    assert_eq!(get(&api, "eth_getTransactionByHash", json!([hash])).await["value"], "0x0");
    let listed = get(&api, "txpool_inspect", json!([])).await.to_string();
    assert!(listed.contains(&format!("{PAYEE}: 0 wei")), "{listed}");

    node.execute(vec![tx]);
    let shown = &get(&api, "eth_getBlockByNumber", json!(["0x1", true])).await["transactions"][0];
    assert_eq!([&shown["to"], &shown["value"]], [&json!(PAYEE), &json!("0x0")]);
    let paid = &get(&api, "ots_getInternalOperations", json!([hash])).await[0];
    assert_eq!([&paid["to"], &paid["value"]], [&json!(PAYEE), &json!("0x1")]);
    assert_eq!(get(&api, "eth_getBalance", json!([PAYEE, "latest"])).await, "0x1");
}

#[actix::test]
async fn a_sponsored_batch_is_pending_and_then_has_a_receipt() {
    let mut node = node();
    let api = limited(node.member(100).await.0, AMPLE);
    let tx = batch(0, Some(1), unsigned(0, &[pay(3), call(mint::ADDRESS, 0, minting(4))]));
    let (hash, sponsor) = (json!(keccak256(&tx.0)), json!(Key::of(1).address()));
    let sent = as_sent_by_wallets(&SignedEvTx::decode(&tx.0).unwrap());
    assert_eq!(get(&api, "eth_sendRawTransaction", json!([sent])).await, hash);
    assert_eq!(get(&api, "eth_getTransactionByHash", json!([hash])).await["feePayer"], sponsor);
    assert_eq!(get(&api, "eth_getBalance", json!([PAYEE, "pending"])).await, "0x7");
    let pending = get(&api, "eth_getBlockByNumber", json!(["pending", true])).await;

    node.execute(vec![tx.clone()]);
    let block = get(&api, "eth_getBlockByNumber", json!(["0x1", true])).await;
    for field in ["transactionsRoot", "receiptsRoot", "gasUsed", "baseFeePerGas"] {
        assert_eq!(pending[field], block[field], "{field}");
    }
    let shown = &block["transactions"][0];
    let calls = json!([
        { "to": PAYEE, "value": "0x3", "input": "0x" },
        { "to": mint::ADDRESS, "value": "0x0", "input": minting(4) },
    ]);
    let expected = json!({
        "type": "0x76", "hash": hash, "from": admin(), "feePayer": sponsor, "calls": calls, "to": PAYEE,
        "value": "0x0", "input": "0x", "gas": "0x6acfc0", "gasLimit": "0x6acfc0", "nonce": "0x0",
    });
    for (field, value) in expected.as_object().unwrap() {
        assert_eq!(&shown[field], value, "{field}");
    }
    assert!(shown["r"].is_string() && shown["feePayerSignature"]["r"].is_string(), "{shown}");
    let receipt = get(&api, "eth_getTransactionReceipt", json!([hash])).await;
    assert_eq!(
        [&receipt["type"], &receipt["status"], &receipt["feePayer"]],
        [&json!("0x76"), &json!("0x1"), &sponsor]
    );
    let paid = number(&receipt["gasUsed"]) * number(&receipt["effectiveGasPrice"]);
    assert_eq!(number(&get(&api, "eth_getBalance", json!([SINK, "latest"])).await), paid);
    assert_eq!(json!([get(&api, "eth_getRawTransactionByHash", json!([hash])).await]), raw(&tx));
    let encoded: Bytes =
        serde_json::from_value(get(&api, "debug_getRawBlock", json!(["0x1"])).await).unwrap();
    assert_eq!(encoded.len() as u128, number(&block["size"]));
    let history = get(&api, "eth_feeHistory", json!(["0x2", "0x1", [50]])).await;
    assert_eq!([&history["baseFeePerGas"][1], &history["reward"][1][0]].map(number), [990_000_000, TIP]);
    assert_eq!(history["baseFeePerGas"][2], get(&api, "eth_baseFee", json!([])).await);
}

#[actix::test]
async fn the_pool_refuses_what_no_block_would_execute() {
    let api = node().member(100).await.0;
    for (tx, reason) in [
        (single(1, 0, create(1)), "contract deployment not allowed"),
        (batch(0, None, unsigned(0, &[])), "at least one call"),
        (batch(0, Some(PENNILESS), unsigned(0, &[pay(1)])), "sponsor"),
        (batch(PENNILESS, Some(0), unsigned(0, &[pay(1)])), "insufficient funds"),
    ] {
        let message = refusal(&api, "eth_sendRawTransaction", raw(&tx)).await;
        assert!(message.contains(reason), "{message}");
    }
    let free = raw(&batch(PENNILESS, Some(0), unsigned(0, &[pay(0)])));
    get(&api, "eth_sendRawTransaction", free.clone()).await;
    for evolve in [Value::Null, json!({ "activationHeight": 2 })] {
        let api = Node::of(extended(evolve)).member(100).await.0;
        assert!(refusal(&api, "eth_sendRawTransaction", free.clone()).await.contains("type not supported"));
    }
}

#[tokio::test]
async fn calls_estimates_and_simulations_have_the_extensions() {
    let api = node().reads();
    let (input, large) = (minting(5), create(30_000).input);
    let mint = |from: Address| json!({ "from": from, "to": mint::ADDRESS, "input": input });
    for method in ["eth_call", "eth_estimateGas"] {
        get(&api, method, json!([mint(admin())])).await;
        assert_eq!(refusal(&api, method, json!([mint(PAYEE)])).await, "precompile failed");
        get(&api, method, json!([{ "from": admin(), "input": large }])).await;
        let message = refusal(&api, method, json!([{ "from": PAYEE, "input": large }])).await;
        assert!(message.contains("contract deployment not allowed"), "{message}");
    }
    let replaced = json!({ mint::ADDRESS.to_string(): { "code": "0x60015ff3" } });
    assert_eq!(get(&api, "eth_call", json!([mint(PAYEE), "latest", replaced])).await, "0x00");

    // Returns the balance of the address in its input.
    let balances = json!({ REVERTS.to_string(): { "code": "0x5f35315f5260205ff3" } });
    let balance = |of: Address| json!({ "from": admin(), "to": REVERTS, "input": of.into_word() });
    let mut calls = [mint(admin()), balance(SINK), balance(PAYEE)];
    calls.iter_mut().for_each(|call| call["maxFeePerGas"] = json!("0x3b9aca00"));
    let request =
        json!({ "validation": true, "blockStateCalls": [{ "stateOverrides": balances, "calls": calls }] });
    let block = &get(&api, "eth_simulateV1", json!([request])).await[0];
    assert_eq!((number(&block["baseFeePerGas"]), &block["miner"]), (990_000_000, &json!(SINK)));
    let [sink, payee] = [1, 2].map(|index| number(&block["calls"][index]["returnData"]));
    assert_eq!([sink, payee], [990_000_000 * number(&block["calls"][0]["gasUsed"]), 5]);

    assert_eq!(get(&api, "eth_coinbase", json!([])).await, json!(SINK));
    assert_eq!(
        get(&api, "eth_config", json!([])).await["current"]["precompiles"]["native_mint"],
        json!(mint::ADDRESS)
    );
}

#[tokio::test]
async fn a_trace_shows_every_call_of_a_batch() {
    let mut node = node();
    let minted = call(mint::ADDRESS, 0, minting(9));
    let txs = vec![
        batch(0, Some(1), unsigned(0, &[create(1), minted])),
        batch(0, None, unsigned(1, &[pay(1), call(REVERTS, 0, []), pay(2)])),
        single(2, 0, pay(1)),
    ];
    node.execute(txs.clone());
    let api = node.reads();
    let receipts = get(&api, "eth_getBlockReceipts", json!(["0x1"])).await;
    assert_eq!(receipts[0]["contractAddress"], json!(admin().create(0)));
    let traces = get(&api, "debug_traceBlockByNumber", json!(["0x1", { "tracer": "callTracer" }])).await;
    for (index, callees, error) in [
        (0, [admin().create(0), mint::ADDRESS], Value::Null),
        (1, [PAYEE, REVERTS], json!("execution reverted")),
    ] {
        let root = &traces[index]["result"];
        assert_eq!(
            [&root["to"], &root["gasUsed"], &root["error"]],
            [&json!(admin()), &receipts[index]["gasUsed"], &error]
        );
        let found: Vec<&Value> = root["calls"].as_array().unwrap().iter().map(|call| &call["to"]).collect();
        assert_eq!(json!(found), json!(callees));
    }
    let before =
        get(&api, "debug_traceTransaction", json!([keccak256(&txs[2].0), { "tracer": "prestateTracer" }]))
            .await;
    assert_eq!(before[format!("{PAYEE:#x}")]["balance"], "0x9");
    for tracer in ["", "flatCallTracer", "erc7562Tracer", "4byteTracer"] {
        get(&api, "debug_traceBlockByNumber", json!(["0x1", { "tracer": tracer }])).await;
    }
}

#[tokio::test]
async fn the_next_proposer_is_served_only_with_its_precompile() {
    let (method, plain) = ("evolve_getNextProposer", node().reads());
    assert_eq!(plain.answer(method, json!([])).await.unwrap_err().code, -32601);

    let [initial, next] = [5, 7].map(alloy_primitives::B256::repeat_byte);
    let mut node = Node::of(extended(json!({
        "proposerControlAdmin": admin(), "initialNextProposer": initial, "proposerControlActivationHeight": 1,
    })));
    node.execute(vec![single(0, 0, call(proposer::PRECOMPILE, 0, proposer::set_next_proposer(next)))]);
    let api = node.reads();
    for (params, expected) in [(json!(["0x0"]), initial), (json!(["0x1"]), next), (json!([]), next)] {
        assert_eq!(get(&api, method, params).await, json!(expected));
    }
    assert!(api.answer(method, json!(["0x2"])).await.is_err());
    for (input, expected) in [(proposer::admin(), admin().into_word()), (proposer::next_proposer(), next)] {
        assert_eq!(
            get(&api, "eth_call", json!([{ "to": proposer::PRECOMPILE, "input": input }])).await,
            json!(expected)
        );
    }
}

#[tokio::test]
async fn a_simulation_logs_minted_coins_as_a_transfer() {
    let calls = [json!({ "from": admin(), "to": mint::ADDRESS, "input": minting(5) })];
    let request = json!([{ "traceTransfers": true, "blockStateCalls": [{ "calls": calls }] }]);
    let log = &get(&node().reads(), "eth_simulateV1", request).await[0]["calls"][0]["logs"][0];
    assert_eq!(
        json!([log["topics"][1], log["topics"][2]]),
        json!([mint::ADDRESS.into_word(), PAYEE.into_word()])
    );
    assert_eq!(number(&log["data"]), 5);
}
