//! Tests simulations whose overrides lead to states that no real chain reaches.

use alloy_primitives::{Address, B256, U256};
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

/// Returns the lowest and the highest words, and those on either side of the sign bit.
fn extremes() -> [B256; 6] {
    let (one, sign) = (B256::with_last_byte(1), B256::right_padding_from(&[0x80]));
    [B256::ZERO, one, !sign, sign, !one, !B256::ZERO]
}

#[tokio::test]
async fn a_call_replaces_an_overridden_slot_with_any_value() {
    let (api, contract) = (Node::at(0).reads(), Address::repeat_byte(0x22));
    let root = async |mut account: Value, slot: B256, stored: B256| {
        // The code stores the first word of its input in the slot that the second one names.
        account["code"] = json!("0x5f3560203555");
        let calls = json!([{ "to": contract, "input": format!("{stored}{slot:x}") }]);
        let block = json!({ "stateOverrides": { contract.to_string(): account }, "calls": calls });
        let blocks = api.answer("eth_simulateV1", json!([{ "blockStateCalls": [block] }])).await;
        blocks.unwrap()[0]["stateRoot"].clone()
    };
    for slot in [B256::ZERO, !B256::ZERO] {
        let mut roots = vec![];
        for stored in extremes() {
            let expected = root(json!({}), slot, stored).await;
            for overridden in extremes() {
                for field in ["state", "stateDiff"] {
                    let account = json!({ field: { slot.to_string(): overridden } });
                    assert_eq!(
                        root(account, slot, stored).await,
                        expected,
                        "{field} {overridden}, then {stored}"
                    );
                }
            }
            assert!(!roots.contains(&expected), "{stored} in {slot}");
            roots.push(expected);
        }
    }
}

#[tokio::test]
async fn each_extreme_override_has_its_own_state_root() {
    let (api, address) = (Node::at(0).reads(), Address::repeat_byte(0x22));
    let mut accounts = vec![json!({})];
    for word in extremes().into_iter().skip(1) {
        accounts.push(json!({ "balance": U256::from_be_bytes(word.0) }));
        accounts.push(json!({ "stateDiff": { word.to_string(): word } }));
    }
    accounts
        .extend([1, 1 << 63, u64::MAX - 1, u64::MAX].map(|nonce| json!({ "nonce": format!("{nonce:#x}") })));
    let mut roots = vec![];
    for mut account in accounts {
        account["code"] = json!("0x00");
        let block = json!({ "stateOverrides": { address.to_string(): account } });
        let blocks = api.answer("eth_simulateV1", json!([{ "blockStateCalls": [block] }])).await;
        let root = blocks.unwrap()[0]["stateRoot"].clone();
        assert!(!roots.contains(&root), "{account}");
        roots.push(root);
    }
}
