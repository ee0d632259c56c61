//! Tests the pool's offer of the transaction that creates a Safe.

use alloy_consensus::{Transaction, TxEip1559};
use alloy_primitives::{Address, Bytes, TxKind};
use serde_json::json;

use super::rig::{CHAIN, GWEI, Rig, by_tip, signed, transfer};
use crate::fixtures::extensions::with_sender_list;
use crate::rules::genesis::safe::NewSafe;
use crate::rules::tx;

/// Returns a chain whose factory has no code.
async fn launched(evolve: serde_json::Value) -> Rig {
    let (address, factory) = (Address::repeat_byte(1), Address::repeat_byte(2));
    let safe = NewSafe { address, owners: vec![], factory, input: Bytes::new() };
    Rig::with_genesis(by_tip(100), |file| {
        file["config"]["evolve"] = evolve;
        safe.add_to(file, CHAIN, u64::try_from(GWEI).unwrap());
    })
    .await
}

#[actix::test]
async fn the_safe_is_created_once_and_before_any_clients_tx() {
    let mut rig = launched(with_sender_list("allow", &[1])).await;
    let paid = rig.accepted(1, transfer(0, GWEI)).await;
    let [creation, second] = &rig.mine().await[..] else { panic!("block 1 must have two transactions") };
    assert!(rig.is_mined(creation) && *second == paid);
    assert_eq!(tx::decode(&creation.0).unwrap().to(), Some(Address::repeat_byte(2)));
    assert_eq!(rig.mine().await, []);
}

#[actix::test]
async fn a_creation_that_finds_no_room_is_offered_again() {
    let mut rig = launched(json!({})).await;
    let burner = |nonce| TxEip1559 {
        to: TxKind::Create,
        gas_limit: 14_990_000,
        input: vec![0xfe].into(),
        ..transfer(nonce, 1)
    };
    let forced: Vec<_> = (0..4).map(|nonce| signed(0, burner(nonce))).collect();
    assert_eq!(rig.mine_with(forced.clone()).await, forced);
    let [creation] = &rig.mine().await[..] else { panic!("block 2 must have the creation") };
    assert!(rig.is_mined(creation));
}
