//! Tests the `ots_*` methods that need no index.

use alloy_primitives::{Address, B256, Bytes, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::{Value, json};

use super::calls::{get, number};
use super::parity::{HEIR, PAYEE, Scene, column, paying, scene};

#[tokio::test]
async fn blocks_come_with_their_fees_and_in_pages() {
    let Scene { node, made, failed, .. } = scene();
    let api = node.reads();
    let details = get(&api, "ots_getBlockDetails", json!([3])).await;
    let receipts = get(&api, "eth_getBlockReceipts", json!(["0x3"])).await;
    let fee = |receipt: &Value| number(&receipt["gasUsed"]) * number(&receipt["effectiveGasPrice"]);
    assert_eq!(number(&details["totalFees"]), fee(&receipts[0]) + fee(&receipts[1]));
    assert_eq!(
        (&details["block"]["transactionCount"], details["block"].get("transactions")),
        (&json!(2), None)
    );
    let header = get(&api, "erigon_getHeaderByNumber", json!([3])).await;
    assert_eq!(get(&api, "ots_getBlockDetailsByHash", json!([header["hash"]])).await, details);
    assert_eq!(get(&api, "ots_getBlockDetails", json!([5])).await, Value::Null);

    let page = async |page| get(&api, "ots_getBlockTransactions", json!([3, page, 1])).await;
    let (newest, mut expected) = (page(0).await, receipts[1].clone());
    (expected["logs"], expected["logsBloom"]) = (Value::Null, Value::Null);
    assert_eq!(newest["receipts"], json!([expected]));
    let tx = &newest["fullblock"]["transactions"][0];
    assert_eq!((&tx["hash"], &tx["input"]), (&json!(failed), &json!(Bytes::from(*b"sele"))));
    assert_eq!(column(&page(1).await["fullblock"]["transactions"], "/hash"), json!([made]));
    assert_eq!(page(2).await["receipts"], json!([]));
    assert_eq!(api.answer("ots_getBlockTransactions", json!([3, 0, 1_001])).await.unwrap_err().code, -32602);
}

#[tokio::test]
async fn transactions_show_their_operations_and_revert_data() {
    let Scene { node, factory, made, failed, .. } = scene();
    let api = node.reads();
    let recipients = [PAYEE, factory.create(1), factory.create(2), factory.create(3), HEIR];
    let operations = get(&api, "ots_getInternalOperations", json!([made])).await;
    assert_eq!(column(&operations, "/type"), json!([0, 2, 2, 2, 1]));
    assert_eq!(column(&operations, "/to"), json!(recipients));
    let entries = get(&api, "ots_traceTransaction", json!([made])).await;
    assert_eq!(column(&entries, "/depth"), json!([0, 1, 1, 1, 1, 2]));
    let payment = json!({
        "type": "CALL", "depth": 1, "from": factory, "to": PAYEE, "value": "0x1", "input": "0x", "output": "0x",
    });
    assert_eq!(entries[1], payment);
    assert_eq!(number(&get(&api, "ots_getTransactionError", json!([failed])).await), 42);
    assert_eq!(get(&api, "ots_getTransactionError", json!([made])).await, "0x");
    assert_eq!(api.answer("ots_traceTransaction", json!([B256::ZERO])).await.unwrap_err().code, -32000);
}

#[actix::test]
async fn origins_are_found_in_the_retained_states() {
    let Scene { node, factory, made, .. } = scene();
    let ((api, _queue), sender) = (node.member(10).await, Key::of(0).address());
    let by_nonce = async |sender: Address, nonce: u64| {
        get(&api, "ots_getTransactionBySenderAndNonce", json!([sender, nonce])).await
    };
    assert_eq!((by_nonce(sender, 1).await, by_nonce(sender, 2).await), (json!(made), Value::Null));
    assert_eq!(by_nonce(factory, 1).await, Value::Null, "a creation used this nonce");
    let pending = paying(2, PAYEE).0;
    get(&api, "eth_sendRawTransaction", json!([Bytes::from(pending.clone())])).await;
    for (nonce, hash) in [("0x1", json!(made)), ("0x2", json!(keccak256(pending))), ("0x3", Value::Null)] {
        assert_eq!(
            get(&api, "eth_getTransactionBySenderAndNonce", json!([sender, nonce])).await["hash"],
            hash
        );
    }

    let allocated = alloy_eips::eip4788::BEACON_ROOTS_ADDRESS;
    for (contract, has_code, origin) in [
        (factory, true, json!({ "creator": sender, "hash": by_nonce(sender, 0).await })),
        (factory.create(1), true, json!({ "creator": factory, "hash": made })),
        (factory.create(3), false, Value::Null),
        (allocated, true, Value::Null),
    ] {
        assert_eq!(get(&api, "ots_getContractCreator", json!([contract])).await, origin);
        assert_eq!(get(&api, "ots_hasCode", json!([contract, "latest"])).await, has_code);
    }
    let refused = api.answer("ots_searchTransactionsBefore", json!([sender, 0, 25])).await.unwrap_err();
    assert!(refused.message.ends_with("eth.address_index"), "{refused}");
}
