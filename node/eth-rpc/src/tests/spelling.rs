//! Tests that parameters are read as Go reads them.

use alloy_primitives::B256;
use baton_evm_engine::remote::RemoteHandle;
use serde_json::{Value, json};

use super::calls::{TARGET, get};
use super::external::external;
use super::limits::{exchange, request};
use super::{BLOCKS, Node};
use crate::Config;

/// Writes the names of all fields in capitals.
fn capitalised(value: &Value) -> Value {
    let field = |(name, value): (&String, &Value)| {
        let is_key = name.starts_with("0x") || name.ends_with("Tracer");
        (if is_key { name.clone() } else { name.to_uppercase() }, capitalised(value))
    };
    match value {
        Value::Object(fields) => fields.iter().map(field).collect(),
        Value::Array(items) => items.iter().map(capitalised).collect(),
        other => other.clone(),
    }
}

#[tokio::test]
async fn names_in_capitals_get_geths_recorded_results() {
    let api = Node::at(BLOCKS).reads();
    let recorded: Vec<Value> = serde_json::from_str(include_str!("geth-1.17.11.json")).unwrap();
    for request in recorded {
        let params = capitalised(&request["params"]);
        let result = api.answer(request["method"].as_str().unwrap(), params.clone()).await;
        assert_eq!(result.as_ref().ok(), request["answer"].get("result"), "{params}");
    }
}

#[tokio::test]
async fn a_null_field_is_absent() {
    let api = Node::at(0).reads();
    let hash = get(&api, "eth_getHeaderByNumber", json!(["0x0"])).await["hash"].take();
    for block in [
        json!({ "blockHash": hash, "blockNumber": null }),
        json!({ "blockHash": null, "blockNumber": "0x0", "requireCanonical": false }),
    ] {
        assert_eq!(get(&api, "eth_getBalance", json!([TARGET, block])).await, "0x0");
    }
    let simulation = json!([{ "blockStateCalls": [{ "calls": null }], "validation": null }]);
    assert_eq!(get(&api, "eth_simulateV1", simulation).await[0]["calls"], json!([]));
}

#[tokio::test]
async fn an_external_client_gets_the_usual_spelling() {
    let (server, _) = external(Config::default(), RemoteHandle::default()).await;
    let logs = exchange(&server, 1, request("eth_getLogs", json!([{ "BlockHash": B256::ZERO }]))).await;
    assert_eq!(logs["result"][0]["blockHash"], json!(B256::ZERO));
}
