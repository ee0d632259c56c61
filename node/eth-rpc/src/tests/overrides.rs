//! Tests simulations whose overrides lead to states that no real chain reaches.

use alloy_primitives::{Address, B256};
use baton_evm_engine::dev::Key;
use serde_json::{Value, json};

use super::Node;

#[tokio::test]
async fn a_stored_account_can_be_cleared_and_created() {
    let (api, stored) = (Node::at(10).reads(), Key::of(0).address());
    assert_ne!(api.answer("eth_getTransactionCount", json!([stored, "latest"])).await.unwrap(), "0x0");
    let slots = json!({ B256::ZERO.to_string(): B256::with_last_byte(1) });
    let blocks = [
        json!({ "balance": "0x1" }),
        json!({ "nonce": "0x0", "code": "0x" }),
        json!({ "balance": "0x0", "nonce": "0x0", "code": "0x" }),
        json!({ "balance": "0x0", "nonce": "0x0", "code": "0x", "stateDiff": slots }),
        json!({ "code": "0x00", "state": slots }),
    ]
    .map(|account| json!({ "stateOverrides": { stored.to_string(): account } }));
    for index in 0..125 {
        let three = [index / 25, index / 5 % 5, index % 5].map(|index| &blocks[index]);
        let simulated = api.answer("eth_simulateV1", json!([{ "blockStateCalls": three }])).await;
        assert_eq!(simulated.unwrap().as_array().unwrap().len(), 3);
    }
}

#[tokio::test]
async fn the_simulated_base_fee_saturates() {
    let (api, most, from) = (Node::at(0).reads(), "0xffffffffffffffff", Address::repeat_byte(0x11));
    let transfer = json!([{ "from": from, "to": from, "maxFeePerGas": most }]);
    for (gas, calls) in [("0x5208", transfer), ("0x0", json!([])), ("0x1", json!([]))] {
        let first = json!({
            "blockOverrides": { "baseFeePerGas": most, "gasLimit": gas },
            "stateOverrides": { from.to_string(): { "balance": "0xffffffffffffffffffffffff" } },
            "calls": calls,
        });
        let params = json!([{ "validation": true, "blockStateCalls": [first, {}] }]);
        let blocks: Value = api.answer("eth_simulateV1", params).await.unwrap();
        assert_eq!(blocks[1]["baseFeePerGas"], most, "{gas}");
    }
}

#[tokio::test]
async fn clearing_storage_alone_changes_the_state_root() {
    let api = Node::at(0).reads();
    let block = |slots: Value| json!({ "stateOverrides": { Address::repeat_byte(1).to_string(): { "nonce": "0x1", "state": slots } } });
    let filled = block(json!({ B256::ZERO.to_string(): B256::with_last_byte(1) }));
    let mut roots = vec![];
    for second in [json!({}), block(json!({}))] {
        let blocks = api.answer("eth_simulateV1", json!([{ "blockStateCalls": [filled, second] }])).await;
        roots.push(blocks.unwrap()[1]["stateRoot"].clone());
    }
    assert_ne!(roots[0], roots[1]);
}

#[tokio::test]
async fn a_call_replaces_an_overridden_slot_with_any_value() {
    let (api, contract) = (Node::at(0).reads(), Address::repeat_byte(0x22));
    let root = async |mut account: Value, stored: B256| {
        // The code stores its input in slot 0.
        account["code"] = json!("0x5f355f55");
        let calls = json!([{ "to": contract, "input": stored }]);
        let block = json!({ "stateOverrides": { contract.to_string(): account }, "calls": calls });
        let blocks = api.answer("eth_simulateV1", json!([{ "blockStateCalls": [block] }])).await;
        blocks.unwrap()[0]["stateRoot"].clone()
    };
    let extremes = [B256::ZERO, B256::with_last_byte(1), !B256::with_last_byte(1), !B256::ZERO];
    for stored in extremes {
        let expected = root(json!({}), stored).await;
        for overridden in extremes {
            for field in ["state", "stateDiff"] {
                let account = json!({ field: { B256::ZERO.to_string(): overridden } });
                assert_eq!(root(account, stored).await, expected, "{field} {overridden}, then {stored}");
            }
        }
    }
}
