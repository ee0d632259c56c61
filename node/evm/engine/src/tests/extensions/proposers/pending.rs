//! Tests `pendingRotations` in committed blocks.

use super::*;
use crate::rules::proposer::{COUNT_SLOT, PENDING_SLOT};

fn with_rule() -> Arc<Chain> {
    controlled(json!({ "pendingRotations": true }))
}

fn confirm(number: u64, proposer: u8) -> Tx {
    proposer::confirmation(number, Hash([proposer; 32]))
}

fn pending(rig: &Rig) -> u8 {
    rig.slot(PRECOMPILE, PENDING_SLOT).byte(31)
}

#[test]
fn the_bytes_of_a_confirmation_are_stable() {
    let expected = format!("006261746f6e20636f6e6669726d730000000000000102{}", "07".repeat(32));
    assert_eq!(alloy_primitives::hex::encode(confirm(0x102, 7).0), expected);
}

#[test]
fn only_its_own_confirmation_completes_a_rotation() {
    let mut rig = Rig::of(with_rule());
    for (case, list, expected) in [
        ("nothing is pending", vec![confirm(1, 0)], (0, None)),
        ("a stranger's call", vec![single(1, 0, set(7)), confirm(2, 7)], (0, None)),
        ("the admin's call", vec![single(ADMIN, 0, set(7))], (7, None)),
        ("another key", vec![confirm(4, 8)], (7, None)),
        ("another block", vec![confirm(4, 7)], (7, None)),
        ("not the last entry", vec![confirm(6, 7), single(1, 1, pay(1))], (7, None)),
        ("a replaced key", vec![single(ADMIN, 1, set(8)), confirm(7, 7)], (8, None)),
        ("a later block", vec![confirm(8, 8)], (0, Some(8))),
        ("the same block", vec![single(ADMIN, 2, set(9)), confirm(9, 9)], (0, Some(9))),
        ("the current key", vec![single(ADMIN, 3, set(9)), confirm(10, 9)], (0, Some(9))),
    ] {
        rig.execute(list);
        assert_eq!((pending(&rig), named(&mut rig.engine)), expected, "{case}");
    }
    assert_eq!(rig.slot(PRECOMPILE, COUNT_SLOT), U256::from(3));
    assert!(!rig.send(ADMIN, set(0)) && !rig.send(ADMIN, call(DELEGATES_TO_F101, 0, set(7).input)));
}

#[test]
fn a_client_can_neither_force_nor_queue_a_confirmation() {
    let mut rig = Rig::of(with_rule());
    assert!(rig.send(ADMIN, set(7)));
    let [filtered, built] = rig.judge(&[confirm(2, 7)], &[confirm(2, 7)]);
    assert_eq!(filtered, [FilterStatus::Remove, FilterStatus::Remove]);
    assert_eq!(built, [FilterStatus::Remove, FilterStatus::Later]);
}

#[test]
fn any_account_proves_the_pending_key_and_no_other() {
    let chain = with_rule();
    let after = |count: u8| proposer::challenge(chain.id(), chain.fingerprint(), U256::from(count));
    let name = |key| call(PRECOMPILE, 0, proposer::set_next_proposer(address_of(key)));
    let mut rig = Rig::of(Arc::clone(&chain));
    assert!(!rig.send(1, proven(1, 1, after(0))) && rig.send(ADMIN, name(1)));
    assert!(!rig.send(1, proven(2, 2, after(0))) && !rig.send(1, proven(1, 2, after(0))));
    assert!(rig.send(1, proven(1, 1, after(0))));
    assert_eq!((pending(&rig), named(&mut rig.engine)), (0, Some(address_of(1)[0])));

    assert!(rig.send(ADMIN, name(2)) && rig.send(ADMIN, proven(3, 3, after(1))));
    assert!(!rig.send(1, proven(2, 2, after(2))), "a rotation withdraws the pending key");
}

#[test]
fn a_pending_key_survives_restart_snapshot_and_rollback() {
    let mut rig = Rig::of(with_rule());
    assert!(rig.send(ADMIN, set(7)));
    let (store, mut importer) = from_snapshot(&mut rig.engine, &rig.disk).1.unwrap();
    rig.engine = reopened(&rig, with_rule()).unwrap();
    let root = rig.execute(vec![confirm(2, 7)]).root;
    assert_eq!(now(importer.try_import(store.backend().as_ref(), &rig.blocks[1])), Ok(Some(root.clone())));
    assert_eq!(now(importer.execute_block(Arc::clone(&rig.blocks[1]))).unwrap().root, root);
    assert_eq!([named(&mut rig.engine), named(&mut importer)], [Some(7); 2]);
    now(rig.engine.rollback(Height(1))).unwrap();
    assert_eq!((pending(&rig), named(&mut rig.engine)), (7, None));
}

#[test]
fn blocks_below_the_rules_height_keep_their_hashes() {
    let read = call(PRECOMPILE, 0, keccak256("pendingProposer()")[..4].to_vec());
    for is_proven in [false, true] {
        let chain = controlled(json!({
            "provenRotations": is_proven, "pendingRotations": true, "pendingRotationsActivationHeight": 3,
        }));
        let mut upgraded = Rig::of(controlled(json!({ "provenRotations": is_proven })));
        let mut replaying = Rig::of(Arc::clone(&chain));
        for rig in [&mut upgraded, &mut replaying] {
            rig.execute(vec![single(ADMIN, 0, set(7)), confirm(1, 7)]);
            assert_eq!(named(&mut rig.engine), (!is_proven).then_some(7));
            assert!(!rig.send(1, read.clone()));
        }
        upgraded.engine = reopened(&upgraded, chain).unwrap();
        for rig in [&mut upgraded, &mut replaying] {
            assert!(rig.send(ADMIN, set(8)) && rig.send(1, read.clone()));
            assert_eq!(pending(rig), 8);
        }
        assert_eq!(upgraded.last(), replaying.last());
    }
}
