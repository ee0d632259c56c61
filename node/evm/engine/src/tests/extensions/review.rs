//! Tests the effect that a change shows before it is recorded.

use baton_messages::amendment::{Amender, Amendments, Plan, Position, Request};
use baton_messages::types::Tip;

use super::*;
use crate::embedded::Reviewer;
use crate::rules::amendment::Planner;

fn accepting(file: &Value) -> Request {
    Request::Accept { text: file.to_string(), height: Some(50), replace: false, allow_public_keys: true }
}

fn leader() -> Position {
    Position::Leader { tip: Tip::default(), is_paused: true }
}

impl Rig {
    fn reviewer(&self) -> Reviewer {
        Reviewer::new(self.shared.clone(), Arc::new(self.disk.attach()))
    }

    fn review(&self, file: &Value) -> Result<Plan, String> {
        self.reviewer().plan(&Amendments::default(), &accepting(file), leader())
    }
}

fn patch(account: Address, patch: Value) -> Value {
    json!({ "accounts": { account.to_string(): patch } })
}

#[test]
fn a_change_shows_old_values_and_the_supply() {
    let mut evolve = with_sender_list("deny", &[2]);
    evolve["parameterAdmin"] = json!(address(3));
    let mut rig = Rig::of(extended(evolve));
    assert!(rig.send(0, pay(9)));
    let file = json!({
        "accounts": {
            PAYEE.to_string(): { "balance": 2 },
            REVERTS.to_string(): { "code": "0x", "balance": 3, "storage": { "0x0": "0x5" } },
        },
        "admins": { "parameterAdmin": SINK, "senderListAdmin": SINK },
        "senders": { "remove": [address(2)] },
    });
    let wei = |wei: u8| format!("{wei} wei (0.00000000000000000{wei} coins)");
    let expected = [
        format!("{PAYEE}: balance {}, was {}", wei(2), wei(9)),
        format!("{REVERTS}: no code, was code of 3 bytes, hash {}", keccak256(hex!("5f5ffd"))),
        format!("{REVERTS}: balance {}, was 0 wei (0 coins)", wei(3)),
        format!("{REVERTS}: slot 0x0 = 0x5, was 0x1"),
        format!("parameterAdmin: {SINK}, was {}", address(3)),
        format!("senderListAdmin: {SINK}, was {}", address(0)),
        format!("list of senders: remove {}, was listed", address(2)),
        format!("the supply falls by {}", wei(4)),
        "waiting transactions: 0; tried after block 1: 0; with another outcome: 0".to_owned(),
    ];
    assert_eq!(rig.review(&file).unwrap().effects, expected);
}

#[test]
fn an_account_without_a_contract_needs_a_confirmation() {
    let rig = Rig::of(extended(Value::Null));
    for values in [json!({ "code": "0x5f5ffd" }), json!({ "storage": { "0x0": "0x1" } })] {
        let (mut known, mut unknown) = (patch(REVERTS, values.clone()), patch(PAYEE, values));
        rig.review(&known).unwrap();
        assert!(rig.review(&unknown).unwrap_err().contains("has no contract"));
        known["newContracts"] = json!([REVERTS]);
        unknown["newContracts"] = json!([PAYEE]);
        assert!(rig.review(&known).unwrap_err().contains("has a contract already"));
        rig.review(&unknown).unwrap();
    }
}

#[test]
fn creation_code_needs_a_confirmation() {
    let rig = Rig::of(extended(Value::Null));
    // The second constructor reverts unless an argument follows its 23 bytes.
    for code in ["0x60038060095f395ff35f5ffd", "0x6037381060105760038060145f395ff35b5f5ffd5f5ffd"] {
        let mut file = patch(REVERTS, json!({ "code": code }));
        assert!(rig.review(&file).unwrap_err().contains("deployedBytecode"), "{code}");
        file["returnsCode"] = json!([REVERTS]);
        rig.review(&file).unwrap();
    }
    // These return a slot, and revert with code.
    for code in ["0x5f545f5260205ff3", "0x385f5f39385ffd"] {
        rig.review(&patch(REVERTS, json!({ "code": code }))).unwrap();
    }
}

#[test]
fn a_confirmation_is_no_part_of_the_recorded_change() {
    let rig = Rig::of(extended(Value::Null));
    let plain = patch(PAYEE, json!({ "code": "0x60038060095f395ff35f5ffd" }));
    let mut confirmed = plain.clone();
    confirmed["newContracts"] = json!([PAYEE]);
    confirmed["returnsCode"] = json!([PAYEE]);
    let (none, request) = (Amendments::default(), accepting(&plain));
    let edit = Planner(rig.shared.chain()).plan(&none, &request, leader()).unwrap().edit;
    assert_eq!(rig.review(&confirmed).unwrap().edit, edit);

    // Neither a full node nor a repeated command needs one.
    let follower = Position::Follower { executed: Tip::default() };
    assert_eq!(rig.reviewer().plan(&none, &request, follower).unwrap().edit, edit);
    let repeated = rig.reviewer().plan(&none.edited(&edit), &request, leader()).unwrap();
    assert!(repeated.edit.add.is_none() && repeated.effects[0].ends_with("was no code"), "{repeated:?}");
}

#[test]
fn a_later_change_is_tried_with_the_rules_of_its_block() {
    let mut evolve = with_sender_list("deny", &[]);
    evolve["activationHeight"] = json!(50);
    evolve["stateChanges"] = json!([{ "height": 50, "senders": { "add": [address(1)] } }]);
    let mut rig = Rig::of(Arc::new(extended(evolve).brought_forward(50, 1)));
    let results = rig.execute(vec![single(1, 0, pay(1)), single(2, 0, pay(1))]).results;
    assert!(matches!(results[..], [TxResult::Skipped(_), TxResult::Applied(_)]), "{results:?}");
}
