//! Tests the answers of a chain whose block 2 has a state change, and that has a list of senders.

use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::fixtures::extensions::{
    PAYEE, PENNILESS, REVERTS, amsterdam, call, extended, pay, single, with_sender_list,
};
use baton_evm_engine::rules::sender_list;
use serde_json::{Value, json};

use super::Node;
use super::budgets::{AMPLE, limited};
use super::calls::get;
use super::proofs::verify;

/// Code that returns slot 1.
const RETURNS_SLOT: &str = "0x6001545f5260205ff3";

/// The number of the key that the change bars, and of the one that it makes admin.
const BARRED: u64 = 1;
const NEW_ADMIN: u64 = 2;

fn address(key: u64) -> Address {
    Key::of(key).address()
}

fn word(value: u64) -> Value {
    json!(B256::from(U256::from(value)))
}

fn evolve() -> Value {
    let mut evolve = with_sender_list("deny", &[]);
    evolve["parameterAdmin"] = json!(address(0));
    evolve["stateChanges"] = json!([{
        "height": 2,
        "accounts": {
            REVERTS.to_string(): { "code": RETURNS_SLOT, "storage": { "0x0": "0x0", "0x1": "0x9" } },
            address(PENNILESS).to_string(): { "balance": "1000000000000000000" },
        },
        "admins": { "senderListAdmin": address(NEW_ADMIN), "parameterAdmin": address(NEW_ADMIN) },
        "senders": { "add": [address(BARRED)] },
    }]);
    evolve
}

/// Executes blocks 1 and 2. The only transaction can run only after the change.
fn changed(mut node: Node) -> (Node, B256) {
    let tx = single(PENNILESS, 0, call(REVERTS, 0, []));
    node.execute(vec![]);
    node.execute(vec![single(BARRED, 0, pay(1)), tx.clone()]);
    node.execute(vec![]);
    (node, keccak256(&tx.0))
}

#[tokio::test]
async fn traces_calls_and_proofs_see_the_change_from_its_block_on() {
    let (node, hash) = changed(Node::of(extended(evolve())));
    let (api, tracer) = (limited(node.reads(), AMPLE), json!({ "tracer": "callTracer" }));
    assert_eq!(get(&api, "debug_traceTransaction", json!([hash, tracer])).await["output"], word(9));
    assert_eq!(
        get(&api, "debug_traceBlockByNumber", json!(["0x2", tracer])).await[0]["result"]["output"],
        word(9)
    );
    assert_eq!(get(&api, "trace_block", json!(["0x2"])).await[0]["result"]["output"], word(9));
    assert_eq!(get(&api, "eth_call", json!([{ "to": REVERTS }, "0x2"])).await, word(9));
    assert!(api.answer("eth_call", json!([{ "to": REVERTS }, "0x1"])).await.is_err());
    for (tag, admin) in [("0x1", 0), ("0x2", NEW_ADMIN)] {
        verify(&api, REVERTS, tag).await;
        let read = json!([{ "to": sender_list::PRECOMPILE, "data": sender_list::admin() }, tag]);
        assert_eq!(get(&api, "eth_call", read).await, json!(address(admin).into_word()));
    }
}

#[tokio::test]
async fn a_witness_has_what_the_change_and_the_list_read() {
    let (mut node, _) = changed(Node::of(extended(evolve())));
    node.execute(vec![single(3, 0, pay(1))]);
    let api = limited(node.reads(), AMPLE);
    for (tag, account, slot) in [("0x2", REVERTS, B256::ZERO), ("0x4", sender_list::PRECOMPILE, B256::ZERO)] {
        let witness = get(&api, "debug_executionWitness", json!([tag])).await;
        let parent = if tag == "0x2" { "0x1" } else { "0x3" };
        let proof = get(&api, "eth_getProof", json!([account, [slot], parent])).await;
        assert!(witness["keys"].as_array().unwrap().contains(&json!(account)), "{tag}");
        // Each of these accounts has one slot, so its storage trie is one node.
        let nodes =
            proof["accountProof"].as_array().unwrap().iter().chain([&proof["storageProof"][0]["proof"][0]]);
        for node in nodes {
            assert!(witness["state"].as_array().unwrap().contains(node), "{tag}: {node}");
        }
    }
}

#[tokio::test]
async fn the_access_list_begins_with_the_change() {
    let (node, _) = changed(Node::of(amsterdam(evolve(), 0)));
    let list = get(&limited(node.reads(), AMPLE), "eth_getBlockAccessList", json!(["0x2"])).await;
    let account =
        list.as_array().unwrap().iter().find(|account| account["address"] == json!(REVERTS)).unwrap();
    assert_eq!(account["codeChanges"], json!([{ "blockAccessIndex": "0x0", "newCode": RETURNS_SLOT }]));
    assert_eq!(account["storageChanges"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn predictions_of_the_next_block_have_its_change() {
    let mut node = Node::of(extended(evolve()));
    node.execute(vec![]);
    let api = limited(node.reads(), AMPLE);
    assert_eq!(get(&api, "eth_call", json!([{ "to": REVERTS }, "pending"])).await, word(9));
    let overrides =
        json!({ REVERTS.to_string(): { "stateDiff": { B256::with_last_byte(1).to_string(): word(4) } } });
    for (overrides, value) in [(json!({}), 9), (overrides, 4)] {
        let blocks = json!([{ "stateOverrides": overrides, "calls": [{ "to": REVERTS }] }]);
        let simulated = get(&api, "eth_simulateV1", json!([{ "blockStateCalls": blocks }, "latest"])).await;
        assert_eq!(simulated[0]["calls"][0]["returnData"], word(value));
    }
    let parameters = get(&api, "baton_getChainParameters", json!([])).await;
    let admin = json!(address(NEW_ADMIN));
    assert_eq!((&parameters["admin"], &parameters["senderListMode"]), (&admin, &json!("deny")));
    assert_eq!(parameters["admins"], json!({ "parameterAdmin": admin, "senderListAdmin": admin }));

    let predicted = get(&api, "eth_getBlockByNumber", json!(["pending", false])).await["stateRoot"].clone();
    node.execute(vec![]);
    assert_eq!(get(&api, "eth_getBlockByNumber", json!(["0x2", false])).await["stateRoot"], predicted);
}

#[actix::test]
async fn a_barred_account_can_read_but_not_send() {
    let mut node = Node::of(extended(evolve()));
    let api = limited(node.member(10).await.0, AMPLE);
    let raw = |nonce| json!([Bytes::from(single(BARRED, nonce, pay(1)).0)]);
    get(&api, "eth_sendRawTransaction", raw(0)).await;
    assert_eq!(get(&api, "eth_getBalance", json!([PAYEE, "pending"])).await, "0x1");
    node.execute(vec![]);
    assert_eq!(get(&api, "eth_getBalance", json!([PAYEE, "pending"])).await, "0x0");
    node.execute(vec![]);
    let error = api.answer("eth_sendRawTransaction", raw(1)).await.unwrap_err();
    assert!(error.code == -32000 && error.message.starts_with("sender not allowed"), "{error}");
    assert_eq!(get(&api, "eth_call", json!([{ "from": address(BARRED), "to": REVERTS }])).await, word(9));
    let may_send = json!([{ "to": sender_list::PRECOMPILE, "data": sender_list::may_send(address(BARRED)) }]);
    assert_eq!(get(&api, "eth_call", may_send).await, word(0));
}
