//! Tests the `trace_*` methods, and provides a chain with internal calls.

use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, B256, Bytes, U256, hex, keccak256};
use alloy_rpc_types_trace::parity::{TraceResults, VmTrace};
use baton_evm_engine::dev::Key;
use baton_messages::types::Tx;
use serde_json::{Value, json};

use super::Node;
use super::budgets::{AMPLE, limited};
use super::calls::{TARGET, deploy, get, number, plain, signed};
use crate::CallLimits;

pub(super) const PAYEE: Address = Address::with_last_byte(0xbb);
pub(super) const HEIR: Address = Address::with_last_byte(0xcc);

/// Pays one wei to `PAYEE`, calls a precompile, runs three creations and sets slot 0. The first creation succeeds,
/// the second reverts, and the third destroys itself in favour of `HEIR`.
const FACTORY: &[u8] = &hex!(
    "5f5f5f5f600160bb5af150" "5f5f5f5f60045afa50"
    "6360015ff35f526004601c5ff050" "625f5ffd5f526003601d5ff050" "6260ccff5f526003601d5ff050"
    "60015f55"
);

/// Reverts with the number 42.
const REVERTER: &[u8] = &hex!("602a5f5260205ffd");

/// A chain whose blocks 1 and 2 deploy the contracts. Block 3 calls both, and block 4 is empty.
pub(super) struct Scene {
    pub(super) node: Node,
    pub(super) factory: Address,
    pub(super) reverter: Address,
    /// The hashes of the calls to the factory and to the reverter.
    pub(super) made: B256,
    pub(super) failed: B256,
}

/// Returns a call of account 0 with one wei.
pub(super) fn paying(nonce: u64, to: Address) -> Tx {
    signed(0, TxEip1559 { gas_limit: 400_000, value: U256::ONE, ..plain(nonce, to.into(), &[]) })
}

pub(super) fn scene() -> Scene {
    let mut node = Node::at(0);
    let (factory, reverter) = (deploy(&mut node, 0, FACTORY), deploy(&mut node, 1, REVERTER));
    let txs = vec![paying(1, factory), signed(1, plain(1, reverter.into(), b"selector"))];
    let (made, failed) = (keccak256(&txs[0].0), keccak256(&txs[1].0));
    node.execute(txs);
    node.execute(vec![]);
    Scene { node, factory, reverter, made, failed }
}

/// Returns the value at a JSON pointer in each element of a list, or `null`.
pub(super) fn column(list: &Value, pointer: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item.pointer(pointer).cloned().unwrap_or_default()).collect()
}

#[tokio::test]
async fn traces_list_internal_calls_in_paritys_format() {
    let Scene { node, factory, made, failed, .. } = scene();
    let api = node.reads();
    let traces = get(&api, "trace_transaction", json!([made])).await;
    assert_eq!(column(&traces, "/type"), json!(["call", "call", "create", "create", "create", "suicide"]));
    assert_eq!(column(&traces, "/traceAddress"), json!([[], [0], [1], [2], [3], [3, 0]]));
    assert_eq!(column(&traces, "/subtraces"), json!([4, 0, 0, 0, 1, 0]));
    assert_eq!(column(&traces, "/error"), json!([null, null, null, "Reverted", null, null]));
    assert_eq!(number(&traces[0]["action"]["gas"]), 400_000 - 21_000);
    assert_eq!(
        traces[2]["result"],
        json!({ "address": factory.create(1), "code": "0x00", "gasUsed": "0xd0" })
    );
    assert_eq!(traces[3]["result"], json!({ "gasUsed": "0x4", "output": "0x" }));
    let destruction = json!({ "address": factory.create(3), "balance": "0x0", "refundAddress": HEIR });
    assert_eq!((&traces[5]["action"], traces[5].get("result")), (&destruction, Some(&Value::Null)));
    assert_eq!(get(&api, "trace_get", json!([made, ["0x3", "0x0"]])).await, traces[5]);
    assert_eq!(get(&api, "trace_get", json!([made, ["0x4"]])).await, Value::Null);

    let reverted = get(&api, "trace_transaction", json!([failed])).await;
    assert_eq!(
        (number(&reverted[0]["result"]["output"]), &reverted[0]["transactionPosition"]),
        (42, &json!(1))
    );
    let both = [traces, reverted].map(|list| list.as_array().unwrap().clone());
    assert_eq!(get(&api, "trace_block", json!(["0x3"])).await, json!(both.concat()));
    for empty in [0, 4] {
        assert_eq!(get(&api, "trace_block", json!([empty])).await, json!([]));
    }
    assert_eq!(get(&api, "trace_transaction", json!([B256::ZERO])).await, Value::Null);
    assert_eq!(api.answer("trace_block", json!(["0x5"])).await.unwrap_err().message, "block not found");
}

#[tokio::test]
async fn replays_have_the_requested_kinds_of_trace() {
    let Scene { node, factory, made, .. } = scene();
    let (api, all) = (node.reads(), ["trace", "stateDiff", "vmTrace"]);
    let replayed = get(&api, "trace_replayTransaction", json!([made, all])).await;
    assert_eq!(get(&api, "trace_replayBlockTransactions", json!(["0x3", all])).await[0], replayed);
    let diff = |address: Address| &replayed["stateDiff"][format!("{address:#x}")];
    assert_eq!(diff(PAYEE)["balance"], json!({ "+": "0x1" }));
    assert_eq!(diff(factory)["nonce"], json!({ "*": { "from": "0x1", "to": "0x4" } }));
    assert_eq!(number(&diff(factory)["storage"][B256::ZERO.to_string()]["*"]["to"]), 1);

    let results: TraceResults = serde_json::from_value(replayed.clone()).unwrap();
    let VmTrace { code, ops } = results.vm_trace.unwrap();
    let subs: Vec<usize> = ops.iter().filter_map(|op| Some(op.sub.as_ref()?.ops.len())).collect();
    assert_eq!((&code[..], &subs[..]), (FACTORY, &[0, 3, 3, 2][..]));
    let effects = |name| ops.iter().find(|op| op.op.as_deref() == Some(name)).unwrap().ex.clone().unwrap();
    assert_eq!(effects("CREATE").push, [U256::from_be_slice(factory.create(1).as_slice())]);
    assert_eq!(effects("MSTORE").mem.unwrap().data[28..], hex!("60015ff3"));
    assert_eq!(effects("SSTORE").store.unwrap().val, U256::ONE);
    assert_eq!(
        u128::from(379_000 - effects("SSTORE").used),
        number(&replayed["trace"][0]["result"]["gasUsed"])
    );

    let nothing =
        json!({ "transactionHash": made, "output": "0x", "trace": [], "stateDiff": null, "vmTrace": null });
    assert_eq!(get(&api, "trace_replayTransaction", json!([made, []])).await, nothing);
    let raw = json!([Bytes::from(paying(1, factory).0), ["trace"], "0x2"]);
    assert_eq!(get(&api, "trace_rawTransaction", raw).await["trace"], replayed["trace"]);
}

#[tokio::test]
async fn a_halted_call_has_an_error_and_no_result() {
    let api = Node::at(0).reads();
    for (code, error) in
        [("0x5f56", "Bad jump destination"), ("0x50", "Stack underflow"), ("0x0c", "Bad instruction")]
    {
        let state = json!({ TARGET.to_string(): { "code": code } });
        let call =
            get(&api, "trace_call", json!([{ "to": TARGET }, ["trace", "vmTrace"], null, state])).await;
        assert_eq!((&call["trace"][0]["error"], &call["trace"][0]["result"]), (&json!(error), &Value::Null));
        assert_eq!(call["vmTrace"]["ops"].as_array().unwrap().last().unwrap()["ex"], Value::Null);
    }
}

#[tokio::test]
async fn each_of_many_calls_sees_the_earlier_ones() {
    let Scene { node, factory, .. } = scene();
    let call = json!([{ "to": factory }, ["trace"]]);
    let results = get(&node.reads(), "trace_callMany", json!([[call, call]])).await;
    assert_eq!(column(&results, "/trace/2/result/address"), json!([factory.create(4), factory.create(7)]));
    assert_eq!(results[0]["trace"][1]["error"], "Insufficient balance for transfer");
}

#[tokio::test]
async fn a_filter_selects_and_pages_traces() {
    let Scene { node, factory, reverter, .. } = scene();
    let (api, sender) = (node.reads(), Key::of(1).address());
    for (mut query, blocks) in [
        (json!({}), json!([1, 2, 3, 3, 3, 3, 3, 3, 3])),
        (json!({ "after": 1, "count": 2 }), json!([2, 3])),
        (json!({ "count": 0 }), json!([])),
        (json!({ "toAddress": [factory], "fromAddress": [], "mode": "intersection" }), json!([1, 3])),
        (json!({ "toAddress": [HEIR, PAYEE], "fromAddress": null }), json!([3, 3])),
        (json!({ "toAddress": [factory], "fromAddress": [sender] }), json!([])),
        (json!({ "toAddress": [factory], "fromAddress": [sender], "mode": "union" }), json!([1, 2, 3, 3])),
        (json!({ "toAddress": [reverter], "toBlock": "0x2" }), json!([2])),
    ] {
        query["fromBlock"] = "earliest".into();
        assert_eq!(
            column(&get(&api, "trace_filter", json!([query])).await, "/blockNumber"),
            blocks,
            "{query}"
        );
    }
    for invalid in [
        json!({ "fromBlock": 3, "toBlock": 2 }),
        json!({ "toBlock": 5 }),
        json!({ "blockHash": B256::ZERO, "fromBlock": 1 }),
        json!({ "address": factory }),
    ] {
        assert_eq!(api.answer("trace_filter", json!([invalid])).await.unwrap_err().code, -32602, "{invalid}");
    }
}

#[tokio::test]
async fn a_trace_beyond_a_limit_is_an_error() {
    let Scene { node, made, .. } = scene();
    let api = limited(node.reads(), CallLimits { trace_bytes: 2_000, ..AMPLE });
    let error = api.answer("trace_filter", json!([{ "fromBlock": 1 }])).await.unwrap_err();
    assert_eq!((error.code, error.data.clone()), (-32005, Some(json!({ "from": "0x1", "to": "0x1" }))));
    assert_eq!(
        column(&get(&api, "trace_filter", json!([{ "fromBlock": 1, "toBlock": 1 }])).await, "/type")[0],
        "create"
    );

    let endless =
        json!([{ "to": TARGET }, ["vmTrace"], null, { TARGET.to_string(): { "code": "0x5b5f56" } }]);
    for (method, params) in
        [("trace_call", endless), ("trace_block", json!([3])), ("trace_transaction", json!([made]))]
    {
        assert!(
            api.answer(method, params).await.unwrap_err().message.ends_with("eth.trace_bytes"),
            "{method}"
        );
    }
    let api = limited(node.reads(), CallLimits { timeout: Duration::ZERO, ..AMPLE });
    let error = api.answer("trace_filter", json!([{ "fromBlock": 1 }])).await.unwrap_err();
    assert!(error.message.ends_with("eth.call_timeout"), "{error}");
}

#[tokio::test]
async fn calls_that_are_not_requested_take_no_memory() {
    // Calls `HEIR` 2 000 times with 64 KiB of input, and then pays one wei to `PAYEE`.
    let code = hex!("6107d0" "5b" "5f5f620100005f60cc5afa50" "60019003" "80600357" "5f5f5f5f600160bb5af1");
    let mut node = Node::at(0);
    let wide = paying(0, deploy(&mut node, 1, &code));
    let hash = keccak256(&wide.0);
    node.execute(vec![wide, paying(1, PAYEE)]);

    let api = limited(node.reads(), CallLimits { memory_bytes: 300_000, ..AMPLE });
    let found = get(&api, "trace_filter", json!([{ "toAddress": [PAYEE] }])).await;
    assert_eq!(column(&found, "/traceAddress"), json!([[2_000], []]));
    assert_eq!(column(&get(&api, "ots_getInternalOperations", json!([hash])).await, "/to"), json!([PAYEE]));

    let api = node.reads();
    assert_eq!(api.answer("trace_filter", json!([{ "toAddress": [HEIR] }])).await.unwrap_err().code, -32005);
    let page = get(&api, "trace_filter", json!([{ "toAddress": [HEIR], "after": 1_500, "count": 2 }])).await;
    assert_eq!(column(&page, "/traceAddress"), json!([[1_500], [1_501]]));
    assert_eq!(page[1]["action"]["input"], json!(Bytes::from(vec![0_u8; 1 << 16])));
}
