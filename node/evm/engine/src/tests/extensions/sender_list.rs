//! Tests the list of senders in blocks.

use super::*;
use crate::rules::sender_list::{PRECOMPILE, add, is_allow_list, is_listed, may_send, remove};

/// The number of the admin's key.
const ADMIN: u64 = 0;

fn barred(key: u64) -> String {
    format!("sender not allowed: address {} is barred by the chain's list of senders", address(key))
}

fn sends(rig: &mut Rig, sender: u64) -> bool {
    let nonce = rig.nonce(sender);
    let result = rig.run(single(sender, nonce, pay(1)));
    if let Err(reason) = &result {
        assert_eq!((reason, rig.nonce(sender)), (&barred(sender), nonce));
    }
    result.is_ok()
}

#[test]
fn the_mode_decides_whether_an_entry_allows_or_denies() {
    for (mode, expected) in [("allow", [true, true, false]), ("deny", [true, false, true])] {
        let mut rig = Rig::of(extended(with_sender_list(mode, &[1])));
        assert_eq!([ADMIN, 1, 2].map(|key| sends(&mut rig, key)), expected);
        assert!(rig.send(ADMIN, call(PRECOMPILE, 0, remove(address(1)))));
        assert!(rig.send(ADMIN, call(PRECOMPILE, 0, add(address(2)))));
        assert_eq!([ADMIN, 2, 1].map(|key| sends(&mut rig, key)), expected);
    }
}

#[test]
fn the_admin_cannot_bar_itself() {
    let mut rig = Rig::of(extended(with_sender_list("deny", &[])));
    assert!(rig.send(ADMIN, call(PRECOMPILE, 0, add(address(ADMIN)))));
    assert!(sends(&mut rig, ADMIN));
}

#[test]
fn an_entry_bars_the_next_transaction_of_its_block() {
    let mut rig = Rig::of(extended(with_sender_list("deny", &[])));
    let bar = single(ADMIN, 0, call(PRECOMPILE, 0, add(address(1))));
    let results = rig.execute(vec![single(1, 0, pay(1)), bar, single(1, 1, pay(1))]).results;
    assert_eq!((&results[2], rig.balance(PAYEE)), (&TxResult::Skipped(barred(1)), U256::ONE));
    let receipts = records::receipts(&rig.disk.attach(), 1).unwrap().unwrap();
    assert_eq!(receipts[1].logs[0].topics(), [keccak256("Listed(address)"), address(1).into_word()]);
}

#[test]
fn a_barred_account_signs_no_part_of_a_transaction() {
    let mut rig = Rig::of(extended(with_sender_list("deny", &[1])));
    let calls = || unsigned(0, &[pay(1), pay(1)]);
    for tx in [
        batch(1, None, calls()),
        batch(1, Some(2), calls()),
        batch(2, Some(1), calls()),
        delegation(2, 0, &[3, 1]),
    ] {
        assert_eq!(rig.run(tx), Err(barred(1)));
    }
    assert!(rig.run(batch(2, Some(3), calls())).unwrap().0);
    assert!(rig.run(delegation(2, 1, &[3])).unwrap().0);
    assert_eq!([1, 3].map(|key| rig.nonce(key)), [0, 1]);
}

#[test]
fn a_barred_forced_transaction_is_owed_at_every_head() {
    let mut rig = Rig::of(extended(with_sender_list("deny", &[1])));
    let forced = [single(1, 0, pay(1))];
    assert_eq!(rig.judge(&forced, &[]), [[FilterStatus::Ok]; 2]);
    assert_eq!(*rig.execute(forced.to_vec()).results, [TxResult::Skipped(barred(1))]);
    assert!(rig.send(ADMIN, call(PRECOMPILE, 0, remove(address(1)))));
    assert_eq!(rig.judge(&forced, &[]), [[FilterStatus::Ok]; 2]);
    assert_eq!(rig.balance(PAYEE), U256::ZERO);
}

#[test]
fn only_a_direct_call_of_the_admin_changes_the_list() {
    let mut file = extended_genesis(with_sender_list("deny", &[]));
    // These pass their input to the precompile in a delegated and in a static call, and fail if that call fails.
    for (contract, opcode) in [(DELEGATES, "f4"), (CALLS_STATICALLY, "fa")] {
        file["alloc"][contract.to_string()]["code"] =
            json!(format!("0x365f5f375f5f365f61ba715a{opcode}601157fe5b"));
    }
    let mut rig = Rig::of(Arc::new(Chain::read(&file.to_string()).unwrap()));
    let bar = add(address(1));
    for (sender, refused) in [
        (2, call(PRECOMPILE, 0, bar.clone())),
        (ADMIN, call(DELEGATES, 0, bar.clone())),
        (ADMIN, call(PRECOMPILE, 1, bar.clone())),
        (ADMIN, call(PRECOMPILE, 0, bar[..20].to_vec())),
        (ADMIN, call(PRECOMPILE, 0, add(Address::ZERO))),
    ] {
        assert!(!rig.send(sender, refused));
    }
    assert!(sends(&mut rig, 1));
    for view in [is_listed(address(1)), may_send(address(1)), is_allow_list()] {
        assert!(rig.send(2, call(CALLS_STATICALLY, 0, view)));
    }
}

#[test]
fn the_list_begins_at_its_height() {
    let mut evolve = with_sender_list("deny", &[1]);
    evolve["senderListActivationHeight"] = json!(2);
    let mut rig = Rig::of(extended(evolve));
    assert_eq!([1, 1].map(|key| sends(&mut rig, key)), [true, false]);
}
