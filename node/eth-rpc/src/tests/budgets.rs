//! Tests the time and memory budgets of the methods that execute code.
//!
//! The endless programs have practically unlimited gas, so a test only ends if the budget stops the EVM.

use std::time::Duration;

use alloy_eips::eip4788::BEACON_ROOTS_ADDRESS;
use alloy_primitives::{Address, Bytes, hex, keccak256};
use serde_json::{Value, json};

use super::Node;
use super::calls::{TARGET, deploy, get, plain, signed};
use crate::error::RpcError;
use crate::{Api, CallLimits, Config};

const LOOP: &str = "0x5b5f56";

const TRACERS: [&str; 8] = [
    "",
    "callTracer",
    "flatCallTracer",
    "erc7562Tracer",
    "prestateTracer",
    "4byteTracer",
    "noopTracer",
    "stateGasTracer",
];

/// Limits that no test reaches.
pub(super) const AMPLE: CallLimits =
    CallLimits { timeout: Duration::from_secs(3_600), memory_bytes: 1 << 30, trace_bytes: 1 << 30 };

pub(super) fn limited(api: Api, execution: CallLimits) -> Api {
    Api { config: Config { call_gas: 1 << 50, execution, ..Config::default() }.into(), ..api }
}

/// Returns a request for each method that runs `code` as a call.
fn calls_of(code: &str) -> Vec<(&'static str, Value)> {
    let (call, state) = (json!({ "to": TARGET }), json!({ TARGET.to_string(): { "code": code } }));
    let block = json!({ "gasLimit": "0x4000000000000" });
    let simulated = json!({ "calls": [call], "stateOverrides": state, "blockOverrides": block });
    let mut all = vec![
        ("eth_call", json!([call, "latest", state])),
        ("eth_createAccessList", json!([call, "pending", state])),
        ("eth_simulateV1", json!([{ "blockStateCalls": [simulated] }])),
        ("trace_call", json!([call, ["trace", "stateDiff"], "latest", state])),
    ];
    all.extend(TRACERS.map(|tracer| ("debug_traceCall", trace_of(code, json!({ "tracer": tracer })))));
    all
}

fn trace_of(code: &str, mut options: Value) -> Value {
    options["stateOverrides"] = json!({ TARGET.to_string(): { "code": code } });
    json!([{ "to": TARGET }, "latest", options])
}

/// Asserts that a request fails with an error that names `setting`.
async fn exceeds(api: &Api, setting: &str, method: &str, params: Value) -> RpcError {
    let error = api.answer(method, params.clone()).await.map(drop).expect_err(method);
    assert!(error.message.ends_with(setting), "{method} {params}: {error}");
    error
}

#[tokio::test]
async fn the_deadline_stops_running_code_in_every_method() {
    let api = limited(Node::at(0).reads(), CallLimits { timeout: Duration::from_millis(20), ..AMPLE });
    for (method, params) in calls_of(LOOP) {
        assert_eq!(exceeds(&api, "eth.call_timeout", method, params).await.code, -32000);
    }
}

#[tokio::test]
async fn estimates_and_replays_have_a_deadline() {
    let mut node = Node::at(0);
    let txs = [0, 1].map(|nonce| signed(0, plain(nonce, TARGET.into(), &[])));
    node.execute(txs.to_vec());
    let api = limited(node.reads(), CallLimits { timeout: Duration::ZERO, ..AMPLE });
    for (method, params) in [
        ("eth_estimateGas", json!([{ "input": LOOP }])),
        (
            "eth_fillTransaction",
            json!([{ "input": LOOP, "from": baton_evm_engine::dev::Key::of(0).address() }]),
        ),
        ("debug_traceTransaction", json!([keccak256(&txs[1].0)])),
        ("debug_traceBlockByNumber", json!(["0x1"])),
        ("debug_storageRangeAt", json!(["0x1", 1, TARGET, "0x", 1])),
    ] {
        exceeds(&api, "eth.call_timeout", method, params).await;
    }
}

#[tokio::test]
async fn the_timeout_option_only_shortens_the_deadline() {
    let node = Node::at(0);
    let trace = |timeout| trace_of(LOOP, json!({ "tracer": "callTracer", "timeout": timeout }));
    let error = limited(node.reads(), AMPLE).answer("debug_traceCall", trace("10ms")).await.unwrap_err();
    assert_eq!(error, RpcError::server("execution timeout"));
    let api = limited(node.reads(), CallLimits { timeout: Duration::from_millis(10), ..AMPLE });
    exceeds(&api, "eth.call_timeout", "debug_traceCall", trace("100h")).await;
}

#[tokio::test]
async fn a_precompile_that_would_miss_the_deadline_never_starts() {
    let api = limited(Node::at(0).reads(), CallLimits { timeout: Duration::from_secs(60), ..AMPLE });
    // 2^32 - 1 rounds of BLAKE2.
    let input = Bytes::from([&[0xff; 4][..], &[0; 209]].concat());
    let blake2 = Address::with_last_byte(9);
    exceeds(&api, "eth.call_timeout", "eth_call", json!([{ "to": blake2, "input": input }])).await;
    let moved = json!({ blake2.to_string(): { "movePrecompileToAddress": TARGET } });
    exceeds(&api, "eth.call_timeout", "eth_call", json!([{ "to": TARGET, "input": input }, "latest", moved]))
        .await;
}

#[tokio::test]
async fn code_cannot_observe_the_gas_withheld_from_a_precompile() {
    let node = Node::at(0);
    // Passes all gas to the identity precompile, and returns the gas that is left.
    let call = json!([{ "input": "0x5f5f60205f60045afa5a5f5260205ff3", "gas": "0x1000000000" }]);
    let lowering = limited(node.reads(), CallLimits { timeout: Duration::from_secs(60), ..AMPLE });
    let patient = limited(node.reads(), CallLimits { timeout: Duration::MAX, ..AMPLE });
    assert_eq!(get(&lowering, "eth_call", call.clone()).await, get(&patient, "eth_call", call).await);
}

#[tokio::test]
async fn the_memory_budget_stops_running_code_in_every_method() {
    let api = limited(Node::at(0).reads(), CallLimits { memory_bytes: 100_000, ..AMPLE });
    // Endless transient writes, storage reads, logs, and memory growth.
    for code in ["0x5b5a5a5d5f56", "0x5b5a54505f56", "0x5b5f5fa05f56", "0x5b5f6110005901525f56"] {
        for (method, params) in calls_of(code).into_iter().filter(|(_, params)| params[2]["tracer"] != "") {
            assert_eq!(exceeds(&api, "eth.call_memory", method, params).await.code, -32005);
        }
    }
}

#[tokio::test]
async fn data_that_tracers_record_counts_as_memory() {
    let api = limited(Node::at(0).reads(), CallLimits { memory_bytes: 200_000, ..AMPLE });
    // Makes 20 calls with 32 KiB of input.
    let code = "0x60145b5f5f6180005f60ff5afa50600190038060025700";
    for tracer in ["callTracer", "flatCallTracer", "erc7562Tracer"] {
        let params = trace_of(code, json!({ "tracer": tracer }));
        exceeds(&api, "eth.call_memory", "debug_traceCall", params).await;
    }
    let advised = json!({ "tracer": "callTracer", "tracerConfig": { "onlyTopCall": true } });
    assert_eq!(get(&api, "debug_traceCall", trace_of(code, advised)).await["error"], Value::Null);
}

#[tokio::test]
async fn overridden_system_contracts_run_within_the_budget() {
    let api = limited(Node::at(0).reads(), CallLimits { memory_bytes: 100_000, ..AMPLE });
    let state = json!({ BEACON_ROOTS_ADDRESS.to_string(): { "code": "0x5b5a5a5d5f56" } });
    let request = json!([{ "blockStateCalls": [{ "stateOverrides": state }] }]);
    exceeds(&api, "eth.call_memory", "eth_simulateV1", request).await;
}

#[tokio::test]
async fn an_endless_trace_ends_at_the_size_limit() {
    let api = limited(Node::at(0).reads(), CallLimits { trace_bytes: 50_000, ..AMPLE });
    for options in [json!({}), json!({ "enableMemory": true, "limit": 1 << 30 })] {
        let error = exceeds(&api, "eth.trace_bytes", "debug_traceCall", trace_of(LOOP, options)).await;
        assert!(error.code == -32005 && error.message.contains("callTracer"), "{error}");
    }
    let blocks = json!([{ "blockStateCalls": [{ "blockOverrides": { "number": "0x40" } }] }]);
    exceeds(&api, "eth.trace_bytes", "eth_simulateV1", blocks).await;
}

#[tokio::test]
async fn a_block_too_large_to_trace_is_readable_as_advised() {
    let mut node = Node::at(0);
    // Counts down from 20.
    let contract = deploy(&mut node, 0, &hex!("60145b600190038060025700"));
    let txs: Vec<_> = (1..5).map(|nonce| signed(0, plain(nonce, contract.into(), &[]))).collect();
    node.execute(txs.clone());
    let api = limited(node.reads(), CallLimits { trace_bytes: 20_000, ..AMPLE });
    let error = exceeds(&api, "eth.trace_bytes", "debug_traceBlockByNumber", json!(["0x2"])).await;
    assert!(error.message.contains("debug_traceTransaction"), "{error}");
    for tx in txs {
        let trace = get(&api, "debug_traceTransaction", json!([keccak256(&tx.0)])).await;
        assert_eq!(trace["structLogs"].as_array().unwrap().len(), 142);
    }
    let calls = get(&api, "debug_traceBlockByNumber", json!(["0x2", { "tracer": "callTracer" }])).await;
    assert_eq!(calls.as_array().unwrap().len(), 4);
}
