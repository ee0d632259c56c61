//! Runs the code of the wrapped coin that new chains get.

use alloy_sol_types::{SolCall, SolValue};

use super::*;
use crate::rules::genesis::standard::{WRAPPED_COIN, built_in};

alloy_sol_types::sol! {
    function withdraw(uint256 amount);
    function approve(address spender, uint256 amount);
    function transferFrom(address from, address to, uint256 amount);
}

/// Returns a chain on which account 0 has wrapped 100 wei.
fn wrapped() -> Rig {
    let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &funds())).unwrap();
    for contract in built_in("ETH") {
        file["alloc"][contract.address.to_string()] = json!(contract.account);
    }
    let mut rig = Rig::of(Arc::new(Chain::read(&file.to_string()).unwrap()));
    assert!(rig.send(0, call(WRAPPED_COIN, 100, [])));
    rig
}

fn tokens(rig: &Rig, owner: Address) -> u64 {
    rig.slot(WRAPPED_COIN, keccak256((owner, U256::from(2)).abi_encode()).into()).to()
}

fn coin(function: &impl SolCall) -> Call {
    call(WRAPPED_COIN, 0, function.abi_encode())
}

#[test]
fn only_deposited_coins_can_be_withdrawn() {
    let mut rig = wrapped();
    let withdraw = |amount: u64| coin(&withdrawCall { amount: U256::from(amount) });
    assert!(!rig.send(1, withdraw(1)));
    assert!(rig.send(0, withdraw(60)));
    assert!(!rig.send(0, withdraw(41)));
    assert_eq!((tokens(&rig, address(0)), rig.balance(WRAPPED_COIN)), (40, U256::from(40)));
}

#[test]
fn a_spender_moves_at_most_its_allowance() {
    let mut rig = wrapped();
    let spend =
        |to, amount: u64| coin(&transferFromCall { from: address(0), to, amount: U256::from(amount) });
    assert!(!rig.send(1, spend(PAYEE, 1)));
    assert!(rig.send(0, coin(&approveCall { spender: address(1), amount: U256::from(30) })));
    assert!(rig.send(1, spend(PAYEE, 20)));
    assert!(!rig.send(1, spend(PAYEE, 11)));
    assert!(rig.send(0, spend(address(0), 80)), "the owner needs no allowance");
    assert_eq!((tokens(&rig, address(0)), tokens(&rig, PAYEE)), (80, 20));
}

#[test]
fn a_call_of_a_missing_function_fails() {
    assert!(!wrapped().send(0, call(WRAPPED_COIN, 0, hex!("d505accf"))));
}
