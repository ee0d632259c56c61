//! Tests details of geth's answers on which scripts rely.

use alloy_primitives::U256;
use baton_evm_engine::dev::Key;
use serde_json::json;

use super::Node;
use super::calls::{GWEI, TARGET, get, plain};

#[actix::test]
async fn the_pool_lists_senders_with_their_checksum() {
    let node = Node::at(0);
    let (api, _queue) = node.member(10).await;
    let hash =
        get(&api, "eth_sendRawTransaction", json!([Key::of(0).raw(plain(5, TARGET.into(), &[]))])).await;
    let content = get(&api, "txpool_content", json!([])).await;
    assert_eq!(content["queued"][Key::of(0).address().to_checksum(None)]["5"]["hash"], hash);
}

#[tokio::test]
async fn the_prestate_has_empty_accounts_on_request() {
    let api = Node::at(0).reads();
    for (is_included, account) in [(true, json!({ "balance": "0x0" })), (false, json!(null))] {
        let options = json!({ "tracer": "prestateTracer", "tracerConfig": { "includeEmpty": is_included } });
        let trace = get(&api, "debug_traceCall", json!([{ "to": TARGET }, "latest", options])).await;
        assert_eq!(trace[format!("{TARGET:#x}")], account);
    }
}

#[tokio::test]
async fn every_kind_of_call_describes_its_failed_instruction() {
    let api = Node::at(0).reads();
    for (code, message) in [
        ("0x0c", "invalid opcode: opcode 0xc not defined"),
        ("0xfe", "invalid opcode: INVALID"),
        ("0x5f01", "stack underflow (1 <=> 2)"),
    ] {
        let state = json!({ TARGET.to_string(): { "code": code } });
        let params = json!([{ "to": TARGET, "gas": "0x10000" }, "latest", state]);
        for method in ["eth_call", "eth_estimateGas"] {
            assert_eq!(api.answer(method, params.clone()).await.unwrap_err().message, message);
        }
        let simulation = json!([{ "blockStateCalls": [{ "stateOverrides": state, "calls": [params[0], { "input": "0x5f" }] }] }]);
        assert_eq!(get(&api, "eth_simulateV1", simulation).await[0]["calls"][0]["error"]["message"], message);
        assert_eq!(get(&api, "eth_createAccessList", params).await["error"], message);
    }
}

#[tokio::test]
async fn an_access_list_needs_no_fee_cap_beside_a_tip() {
    let call =
        json!([{ "from": Key::of(0).address(), "to": TARGET, "maxPriorityFeePerGas": U256::from(GWEI) }]);
    assert_eq!(get(&Node::at(0).reads(), "eth_createAccessList", call).await["gasUsed"], "0x5208");
}
