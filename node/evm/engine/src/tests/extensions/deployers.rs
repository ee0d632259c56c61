//! Tests the deploy permissions in blocks.

use alloy_sol_types::SolCall;

use super::*;
use crate::execution::machine::deployers::IDeployPermissions::{
    addDeployerCall, adminCall, deployerCountCall, isDeployerAllowedCall, isEnabledCall, removeDeployerCall,
    setEnabledCall,
};
use crate::rules::deployers::PRECOMPILE;

/// The number of the admin's key.
const ADMIN: u64 = 0;

/// These two pass their input to the precompile, and fail if that call fails.
const DELEGATES_TO_F102: &str = "0x365f5f375f5f365f61f1025af4601157fe5b";
const CALLS_F102_STATICALLY: &str = "0x365f5f375f5f365f61f1025afa601157fe5b";

/// Passes its input to the precompile in a static call, and stores the result in slot 0.
const STORES_RESULT: &str = "0x365f5f3760205f365f61f1025afa505f515f55";

fn add(account: Address) -> Call {
    call(PRECOMPILE, 0, addDeployerCall { account }.abi_encode())
}

fn remove(account: Address) -> Call {
    call(PRECOMPILE, 0, removeDeployerCall { account }.abi_encode())
}

fn enable(enabled: bool) -> Call {
    call(PRECOMPILE, 0, setEnabledCall { enabled }.abi_encode())
}

fn deploys(rig: &mut Rig, sender: u64) -> bool {
    let result = rig.run(single(sender, rig.nonce(sender), create(1)));
    if let Err(reason) = &result {
        assert_eq!(*reason, Refusal::Deployer(address(sender)).to_string());
    }
    result.is_ok()
}

/// Returns the stored flag, the stored count, and the entries of keys 1 and 2.
fn stored(rig: &Rig) -> [u64; 4] {
    let domain = |name: &str| keccak256(format!("ev-reth.deploy-permissions.{name}.v1"));
    let member = |key: u64| keccak256([domain("member").0, address(key).into_word().0].concat());
    [domain("disabled"), domain("count"), member(1), member(2)]
        .map(|slot| rig.slot(PRECOMPILE, slot.into()).to::<u64>())
}

#[test]
fn only_the_admin_changes_the_deployers() {
    let evolve = json!({ "deployAllowlist": [address(1)], "deployAllowlistAdmin": address(ADMIN) });
    let mut rig = Rig::of(extended(evolve));
    let steps = [
        (ADMIN, add(address(1)), true, [0, 0, 0, 0], [true, false]),
        (1, add(address(2)), false, [0, 0, 0, 0], [true, false]),
        (1, enable(false), false, [0, 0, 0, 0], [true, false]),
        (ADMIN, add(Address::ZERO), false, [0, 0, 0, 0], [true, false]),
        (ADMIN, call(PRECOMPILE, 0, [1, 2, 3, 4]), false, [0, 0, 0, 0], [true, false]),
        (ADMIN, add(address(2)), true, [0, 3, 0, 1], [true, true]),
        (2, remove(address(1)), false, [0, 3, 0, 1], [true, true]),
        (ADMIN, remove(address(1)), true, [0, 2, 2, 1], [false, true]),
        (ADMIN, remove(address(2)), true, [0, 1, 2, 0], [false, false]),
        (ADMIN, enable(false), true, [1, 1, 2, 0], [true, true]),
        (ADMIN, enable(true), true, [0, 1, 2, 0], [false, false]),
        (ADMIN, add(address(1)), true, [0, 2, 0, 0], [true, false]),
    ];
    for (step, (sender, call, succeeds, slots, allowed)) in steps.into_iter().enumerate() {
        assert_eq!(rig.send(sender, call), succeeds, "{step}");
        assert_eq!(stored(&rig), slots, "{step}");
        assert_eq!([1, 2].map(|key| deploys(&mut rig, key)), allowed, "{step}");
        let account = state::account(&rig.disk.attach(), PRECOMPILE).unwrap();
        let expected = (slots != [0; 4]).then(|| (1, keccak256([0xfe])));
        assert_eq!(account.map(|account| (account.nonce, account.code_hash)), expected, "{step}");
    }
}

#[test]
fn a_permission_applies_within_its_block() {
    let mut rig = Rig::of(extended(json!({ "deployAllowlistAdmin": address(ADMIN) })));
    let txs = vec![
        single(1, 0, create(1)),
        single(ADMIN, 0, add(address(2))),
        single(2, 0, create(1)),
        single(ADMIN, 1, remove(address(2))),
        single(2, 1, create(1)),
    ];
    let results = rig.execute(txs).results;
    let skipped: Vec<bool> = results.iter().map(|result| matches!(result, TxResult::Skipped(_))).collect();
    assert_eq!(skipped, [true, false, false, false, true]);
}

#[test]
fn a_chain_with_a_fixed_list_gets_an_admin_later() {
    let mut rig = Rig::of(extended(json!({
        "deployAllowlist": [address(1)],
        "deployAllowlistAdmin": address(ADMIN), "deployAllowlistAdminActivationHeight": 3,
    })));
    assert!(rig.send(ADMIN, add(address(2))), "the address is still a plain account");
    assert!(!deploys(&mut rig, 2));
    assert!(rig.send(ADMIN, add(address(2))));
    assert!(deploys(&mut rig, 2) && deploys(&mut rig, 1));
}

#[test]
fn the_number_of_deployers_is_bounded() {
    let full: Vec<Address> =
        (1..=1024_u64).map(|number| Address::left_padding_from(&number.to_be_bytes())).collect();
    let mut rig =
        Rig::of(extended(json!({ "deployAllowlist": full, "deployAllowlistAdmin": address(ADMIN) })));
    assert!(!rig.send(ADMIN, add(address(1))));
    assert!(rig.send(ADMIN, remove(full[0])));
    assert!(rig.send(ADMIN, add(address(1))));
}

#[test]
fn static_writes_fail_and_delegated_ones_if_strict() {
    let proxy = Address::repeat_byte(0xd0);
    for (code, admin, is_strict, succeeds) in [
        (CALLS_F102_STATICALLY, proxy, false, false),
        (DELEGATES_TO_F102, address(ADMIN), false, true),
        (DELEGATES_TO_F102, address(ADMIN), true, false),
    ] {
        let mut file =
            extended_genesis(json!({ "deployAllowlistAdmin": admin, "strictPrecompiles": is_strict }));
        file["alloc"][proxy.to_string()] = json!({ "balance": 0, "code": code });
        let mut rig = Rig::of(Arc::new(Chain::read(&file.to_string()).unwrap()));
        assert_eq!(rig.send(ADMIN, call(proxy, 0, add(address(1)).input)), succeeds, "{code} {is_strict}");
        assert_eq!(deploys(&mut rig, 1), succeeds, "{code} {is_strict}");
    }
}

#[test]
fn any_account_reads_the_permissions() {
    let reader = Address::repeat_byte(0xd0);
    let mut file =
        extended_genesis(json!({ "deployAllowlist": [address(1)], "deployAllowlistAdmin": address(ADMIN) }));
    file["alloc"][reader.to_string()] = json!({ "balance": 0, "code": STORES_RESULT });
    let mut rig = Rig::of(Arc::new(Chain::read(&file.to_string()).unwrap()));
    let view = |rig: &mut Rig, input: Vec<u8>| {
        assert!(rig.send(3, call(reader, 0, input)));
        rig.slot(reader, U256::ZERO)
    };
    let views = |rig: &mut Rig| {
        let [first, second] = [1, 2].map(|key| isDeployerAllowedCall { account: address(key) }.abi_encode());
        [isEnabledCall {}.abi_encode(), deployerCountCall {}.abi_encode(), first, second]
            .map(|input| view(rig, input).to::<u64>())
    };
    assert_eq!(B256::from(view(&mut rig, adminCall {}.abi_encode())), address(ADMIN).into_word());
    assert_eq!(views(&mut rig), [1, 1, 1, 0]);
    assert!(rig.send(ADMIN, remove(address(1))) && rig.send(ADMIN, enable(false)));
    assert_eq!(views(&mut rig), [0, 0, 0, 0]);
}
