//! Tests the mint precompile in blocks.

use alloy_sol_types::SolCall;

use super::*;
use crate::execution::machine::mint::ADDRESS;
use crate::execution::machine::mint::INativeToken::{
    addToAllowListCall, allowlistCall, burnCall, mintCall, removeFromAllowListCall,
};

/// The number of the admin's key.
const ADMIN: u64 = 0;

fn rig(is_strict: bool) -> Rig {
    Rig::of(extended(json!({ "mintAdmin": address(ADMIN), "strictPrecompiles": is_strict })))
}

fn invoke(function: impl SolCall) -> Call {
    call(ADDRESS, 0, function.abi_encode())
}

fn mint(amount: U256) -> Call {
    invoke(mintCall { to: PAYEE, amount })
}

/// Returns the nonce of the precompile's account and whether it has the code `0xfe`.
fn account(rig: &Rig) -> Option<(u64, bool)> {
    let account = state::account(&rig.disk.attach(), ADDRESS).unwrap();
    account.map(|account| (account.nonce, account.code_hash == keccak256([0xfe])))
}

#[test]
fn the_admin_and_listed_callers_mint_and_burn() {
    for is_strict in [false, true] {
        let mut rig = rig(is_strict);
        let (minter, burn) =
            (address(1), |amount: u8| invoke(burnCall { from: PAYEE, amount: U256::from(amount) }));
        for (step, (sender, call, succeeds, balance)) in [
            (ADMIN, mint(U256::from(9)), true, 9),
            (1, mint(U256::ONE), false, 9),
            (1, invoke(addToAllowListCall { account: minter }), false, 9),
            (ADMIN, invoke(addToAllowListCall { account: minter }), true, 9),
            (1, invoke(addToAllowListCall { account: address(2) }), false, 9),
            (1, mint(U256::ONE), true, 10),
            (1, mint(U256::MAX), false, 10),
            (1, burn(11), false, 10),
            (1, burn(4), true, 6),
            (ADMIN, invoke(removeFromAllowListCall { account: minter }), true, 6),
            (1, burn(1), false, 6),
            (ADMIN, call(ADDRESS, 0, [1, 2, 3, 4]), false, 6),
            (ADMIN, burn(6), true, 0),
        ]
        .into_iter()
        .enumerate()
        {
            assert_eq!(
                (rig.send(sender, call), rig.balance(PAYEE)),
                (succeeds, U256::from(balance)),
                "{step}"
            );
            assert_eq!(account(&rig), (step >= 3).then_some((1, true)), "{step}");
            assert_eq!(
                rig.slot(ADDRESS, minter.into_word().into()),
                U256::from((3..9).contains(&step)),
                "{step}"
            );
        }
        assert_eq!(state::account(&rig.disk.attach(), PAYEE), Ok(None));
    }
}

#[test]
fn a_call_is_free_and_a_refusal_uses_up_the_gas() {
    let mut rig =
        Rig::of(extended(json!({ "mintAdmin": address(ADMIN), "mintPrecompileActivationHeight": 2 })));
    let without_precompile = rig.run(single(ADMIN, 0, mint(U256::ONE)));
    assert_eq!(rig.balance(PAYEE), U256::ZERO);
    assert_eq!(rig.run(single(ADMIN, 1, mint(U256::ONE))), without_precompile);
    assert_eq!(rig.balance(PAYEE), U256::ONE);
    assert_eq!(rig.run(single(1, 0, mint(U256::ONE))), Ok((false, 7_000_000)));
}

#[test]
fn strict_precompiles_refuse_delegated_and_static_writes() {
    let through = |contract: Address, call: Call| Call { to: contract.into(), ..call };
    let read = || invoke(allowlistCall { account: PAYEE });
    for is_strict in [false, true] {
        let mut rig = rig(is_strict);
        assert!(rig.send(1, through(CALLS_STATICALLY, read())));
        assert_eq!(account(&rig), (!is_strict).then_some((1, true)), "in ev-reth a read creates the account");
        assert!(rig.send(ADMIN, invoke(addToAllowListCall { account: CALLS_STATICALLY })));
        assert_eq!(rig.send(1, through(CALLS_STATICALLY, mint(U256::ONE))), !is_strict);
        assert_eq!(rig.send(ADMIN, through(DELEGATES, mint(U256::ONE))), !is_strict);
        assert_eq!(rig.send(ADMIN, through(DELEGATES, read())), !is_strict);
        assert_eq!(rig.balance(PAYEE), U256::from(if is_strict { 0 } else { 2 }));
    }
}

#[test]
fn an_account_without_code_loses_its_list_with_its_balance() {
    for is_strict in [false, true] {
        let mut rig = Rig::of(extended(json!({
            "mintAdmin": address(ADMIN), "mintPrecompileActivationHeight": 2, "strictPrecompiles": is_strict,
        })));
        assert!(rig.send(1, call(ADDRESS, 1, [])));
        assert!(rig.send(ADMIN, invoke(addToAllowListCall { account: address(1) })));
        assert_eq!(account(&rig), Some((is_strict.into(), is_strict)));
        let (listed, root) =
            (state::slots(&rig.disk.attach(), ADDRESS).unwrap(), rig.last().header.state_root);
        assert_eq!(listed, [U256::from_be_slice(address(1).as_slice())]);
        assert!(rig.send(ADMIN, invoke(burnCall { from: ADDRESS, amount: U256::ONE })));
        assert_eq!(state::slots(&rig.disk.attach(), ADDRESS).unwrap().len(), usize::from(is_strict));
        assert_eq!(rig.send(1, mint(U256::ONE)), is_strict);
        assert_eq!(&now(rig.engine.rollback(Height(2))).unwrap().root.0[..], root);
        assert_eq!(state::slots(&rig.disk.attach(), ADDRESS), Ok(listed));
    }
}

#[test]
fn strict_precompiles_charge_for_reads_and_writes() {
    for (call, charge) in [(invoke(allowlistCall { account: PAYEE }), 2_100), (mint(U256::ONE), 30_000)] {
        let [free, charged] =
            [false, true].map(|is_strict| rig(is_strict).run(single(ADMIN, 0, call.clone())).unwrap());
        let calldata: u64 = call.input.iter().map(|byte| if *byte == 0 { 4 } else { 16 }).sum();
        assert_eq!(charged, (true, 21_000 + calldata + charge));
        assert!(free.0 && free.1 < charged.1);
    }
}
