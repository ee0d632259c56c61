//! Tests the reading of state changes and of the list of senders.

use alloy_eips::eip7002::WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS;
use alloy_primitives::Address;
use baton_messages::settings::{ClusterSettings, MAX_SETTINGS};
use serde_json::{Value, json};

use crate::Chain;
use crate::execution::machine::mint;
use crate::fixtures::extensions::{extended, extended_genesis, with_sender_list};
use crate::rules::chain::extensions::changes::MAX_CHANGES;
use crate::rules::sender_list;
use crate::rules::state_change::{MAX_FILE_BYTES, StateChange};

const ONE: &str = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8";

fn of_account(account: impl ToString, patch: Value) -> Value {
    json!({ "height": 5, "accounts": { account.to_string(): patch } })
}

#[test]
fn the_hash_is_fixed_and_ignores_the_spelling() {
    let file = format!(
        "{{\r\n\"senders\": {{\"add\": [\"{ONE}\"]}}, \"admins\": {{\"mintAdmin\": \"{ONE}\"}}, \"height\": \"0x5\",\r\n\
         \"accounts\": {{\"{}\": {{\"balance\": 100000000000000000000, \"code\": \"0x00\", \"storage\": {{\"0x1\": \"0x02\"}}}}}}}}\r\n",
        ONE.to_lowercase()
    );
    let change = StateChange::read(&file).unwrap();
    assert_eq!(StateChange::read(&change.to_json().to_string()).as_ref(), Ok(&change));
    assert_eq!(change.summary()[1], format!("{ONE}: balance 100000000000000000000 wei (100 coins)"));
    assert_eq!(change.summary().len(), 5);
    assert_eq!(
        change.hash().to_string(),
        "0xf97e05c75f60a3b8584bc2fcfd414b84a5895e09f9f0b5a36dc2d8b010002a9b"
    );
}

#[test]
fn a_doubtful_change_is_refused_with_its_cause() {
    let slots = Value::from_iter((0..10_000).map(|slot| (format!("{slot:#x}"), "0x1")));
    let large = json!({ "code": format!("0x{}", "00".repeat(128 << 10)) });
    let codes = Value::from_iter((1..10).map(|byte| (Address::repeat_byte(byte).to_string(), large.clone())));
    for (change, cause) in [
        (json!([]), "expected an object"),
        (json!({ "admins": { "mintAdmin": ONE } }), "needs a height"),
        (json!({ "height": 0, "admins": { "mintAdmin": ONE } }), "above 0"),
        (json!({ "height": 5 }), "changes nothing"),
        (json!({ "height": 5, "alloc": {} }), "change.alloc: unknown key"),
        (json!({ "height": 5, "admins": { "admin": ONE } }), "unknown key"),
        (json!({ "height": 5, "admins": { "mintAdmin": Address::ZERO } }), "zero address"),
        (json!({ "height": 5, "admins": { "mintAdmin": ONE.replace("79C8", "79C9") } }), "checksum"),
        (json!({ "height": 5, "senders": { "add": [ONE], "remove": [ONE] } }), "twice"),
        (json!({ "height": 5, "accounts": codes }), "bytes of code"),
        (of_account("0x12", json!({ "balance": 1 })), "40 hex digits"),
        (of_account(ONE, json!({})), "changes nothing"),
        (of_account(ONE, json!({ "nonce": 1 })), "unknown key"),
        (of_account(ONE, json!({ "code": "" })), "it is empty"),
        (of_account(ONE, json!({ "code": "0xef0100" })), "EIP-3541"),
        (of_account(ONE, json!({ "code": format!("0x{}", "00".repeat(131_073)) })), "may have 131072"),
        (of_account(ONE, json!({ "balance": "" })), "it is empty"),
        (of_account(ONE, json!({ "balance": format!("0x1{}", "0".repeat(32)) })), "2^128"),
        (of_account(ONE, json!({ "storage": { "0x1": "10" } })), "with 0x"),
        (of_account(ONE, json!({ "storage": { "0x1": "0x1", "0x01": "0x2" } })), "twice"),
        (of_account(ONE, json!({ "storage": slots })), "may have 10000"),
        (of_account(WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS, json!({ "code": "0xfe" })), "system contract"),
        (of_account(sender_list::PRECOMPILE, json!({ "balance": 1 })), "precompile"),
        (of_account(mint::ADDRESS, json!({ "balance": 1 })), "precompile"),
        (of_account(Address::with_last_byte(1), json!({ "code": "0x00" })), "precompile"),
    ] {
        let error = StateChange::read(&change.to_string()).unwrap_err().to_string();
        assert!(error.contains(cause), "{cause}: {error}");
    }
    assert!(StateChange::read(&" ".repeat(MAX_FILE_BYTES + 1)).unwrap_err().to_string().contains("may have"));
}

#[test]
fn a_change_and_a_list_need_the_rules_they_refer_to() {
    let change = of_account(ONE, json!({ "balance": 1 }));
    let mint = json!([{ "height": 5, "admins": { "mintAdmin": ONE } }]);
    for (evolve, cause) in [
        (json!({ "stateChanges": [change, change] }), "two changes have height 5"),
        (json!({ "stateChanges": vec![&change; MAX_CHANGES + 1] }), "may have 24"),
        (json!({ "stateChanges": [change], "activationHeight": 6 }), "below activationHeight"),
        (
            json!({ "stateChanges": mint, "mintAdmin": ONE, "mintPrecompileActivationHeight": 6 }),
            "replaces mintAdmin",
        ),
        (
            json!({ "stateChanges": [{ "height": 5, "senders": { "add": [ONE] } }] }),
            "needs a list of senders",
        ),
        (json!({ "senderList": [ONE], "senderListMode": "deny" }), "needs an admin"),
        (json!({ "senderListAdmin": ONE }), "senderListMode"),
        (json!({ "senderListAdmin": ONE, "senderListMode": "block" }), "\"allow\" or \"deny\""),
    ] {
        let error = Chain::read(&extended_genesis(evolve).to_string()).unwrap_err().to_string();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

#[test]
fn the_record_has_room_for_every_rule_and_change() {
    let mut evolve = with_sender_list("allow", &[1]);
    let others = json!({
        "baseFeeSink": ONE, "baseFeeElasticityMultiplier": 3, "contractSizeLimit": 30_000, "deployAllowlist": [ONE],
        "deployAllowlistAdmin": ONE, "mintAdmin": ONE, "parameterAdmin": ONE, "proposerControlAdmin": ONE,
        "strictPrecompiles": true, "evReth05Batches": true, "provenRotations": true, "pendingRotations": true,
        "batchTransactions": true, "batchTransactionsActivationHeight": 9, "senderListActivationHeight": u64::MAX,
    });
    evolve.as_object_mut().unwrap().extend(others.as_object().unwrap().clone());
    let change = |height: usize| json!({ "height": height, "admins": { "mintAdmin": ONE } });
    evolve["stateChanges"] = (1..=MAX_CHANGES).map(change).collect();
    // A member adds seven values. Some room remains for later forks.
    let values = (0..12).map(|name| (name.to_string(), String::new())).collect();
    let settings = ClusterSettings { values, rules: extended(evolve).rules(), ..ClusterSettings::default() };
    assert!(settings.is_bounded(), "{} of {MAX_SETTINGS}", settings.named().len());
}
