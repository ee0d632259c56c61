//! Tests the fee rules and the parameters' precompile in blocks.

use super::*;
use crate::rules::fees::{Change, MAX_GAS_PER_BYTE, MAX_MIN_BASE_FEE, MIN_GAS_LIMIT, PRECOMPILE, Parameters};

fn declaring(sender: u64, nonce: u64, gas_limit: u64, call: Call) -> Tx {
    Tx(Key::of(sender).raw(EvTx { gas_limit, ..unsigned(nonce, &[call]) }.terms()).0)
}

#[test]
fn the_recipient_gets_tips_and_at_least_the_minimum_fee() {
    let mut rig =
        Rig::of(extended(json!({ "minBaseFee": MINIMUM, "feeRecipient": RECIPIENT, "baseFeeSink": SINK })));
    (0..30).for_each(|_| drop(rig.execute(vec![])));
    assert_eq!(rig.run(single(0, 0, pay(1))), Ok((true, 21_000)));
    let header = rig.last().header;
    assert_eq!((rig.base_fee(), header.beneficiary, header.extra_data.len()), (MINIMUM, RECIPIENT, 0));
    assert_eq!(rig.balance(RECIPIENT), U256::from(21_000 * (u128::from(MINIMUM) + TIP)));
    assert_eq!(rig.balance(SINK), U256::ZERO);
}

#[test]
fn every_byte_costs_the_same_gas() {
    let mut rig = Rig::of(extended(owned_by(address(0))));
    let data = |byte: u8| call(PAYEE, 0, vec![byte; 1_000]);
    assert_eq!(rig.run(declaring(1, 0, 21_000, pay(1))), Ok((true, 21_000)));
    assert_eq!(rig.run(single(1, 1, data(0))), Ok((true, 121_000)));
    assert_eq!(rig.run(declaring(1, 2, 121_000, data(0xff))), Ok((true, 121_000)));
    assert_eq!(rig.run(single(1, 3, call(REVERTS, 0, vec![0; 1_000]))), Ok((false, 121_000)));
    assert_eq!(rig.run(single(1, 4, call(CLEARS_SLOT, 0, vec![0; 1_000]))), Ok((true, 121_000)), "a refund");
    let sponsored = batch(1, Some(2), unsigned(5, &[data(0), data(0)]));
    assert_eq!(rig.run(sponsored), Ok((true, 21_000 + 100 * (2_000 + 64 + 67))));

    let short = [declaring(1, 6, 120_999, data(0))];
    assert_eq!(rig.judge(&[], &short), [[FilterStatus::Remove]; 2]);
    assert_eq!(rig.judge(&short, &[]), [[FilterStatus::Ok]; 2], "a forced one is owed");
    assert!(rig.run(short[0].clone()).is_err_and(|reason| reason.contains("gas floor")));
}

#[test]
fn a_change_applies_from_the_next_block_until_a_rollback() {
    let mut rig = Rig::of(extended(owned_by(address(0))));
    let new = Parameters {
        gas_limit: 120_000_000,
        min_base_fee: 2 * MINIMUM,
        gas_per_byte: 200,
        fee_recipient: SINK,
    };
    let data = || call(PAYEE, 0, vec![0; 100]);
    let observed = |rig: &Rig| {
        let header = rig.last().header;
        (header.gas_limit, rig.base_fee(), header.beneficiary, header.gas_used)
    };
    assert!(!rig.send(1, set(new.into())), "only the admin may");
    assert!(!rig.send(0, Call { value: U256::ONE, ..set(new.into()) }));
    rig.execute(vec![single(0, 1, set(new.into())), single(1, 1, data())]);
    let receipts = records::receipts(&rig.disk.attach(), 3).unwrap().unwrap();
    assert_eq!((receipts[0].logs.len(), receipts[0].logs[0].address), (1, PRECOMPILE));
    assert_eq!(observed(&rig), (60_000_000, MINIMUM, RECIPIENT, receipts[0].cumulative_gas_used + 31_000));
    for _ in 0..2 {
        assert!(rig.send(1, data()));
        assert_eq!(observed(&rig), (120_000_000, 2 * MINIMUM, SINK, 41_000));
        assert_eq!(Parameters::decode(&rig.last().header.extra_data), Some(new));
    }
    now(rig.engine.rollback(Height(2))).unwrap();
    rig.blocks.truncate(2);
    for _ in 0..2 {
        assert!(rig.send(1, data()));
        assert_eq!(observed(&rig), (60_000_000, MINIMUM, RECIPIENT, 31_000));
    }
}

#[test]
fn a_contract_can_be_the_admin_but_not_borrow_its_role() {
    // Each contract passes its input to the precompile, and fails if that call fails.
    let calls = &hex!("365f5f375f5f365f5f61ba705af1601257fe5b")[..];
    let delegates = &hex!("365f5f375f5f365f61ba705af4601157fe5b")[..];
    let calls_statically = &hex!("365f5f375f5f365f61ba705afa601157fe5b")[..];
    let contract = address(1).create(0);
    for (code, admin, is_allowed) in [
        (calls, contract, true),
        (calls, address(1), false),
        (delegates, address(1), false),
        (calls_statically, contract, false),
    ] {
        let mut rig = Rig::of(extended(owned_by(admin)));
        assert!(rig.send(1, Call { to: TxKind::Create, value: U256::ZERO, input: creation(code) }));
        let change = Call { to: contract.into(), ..set(Change { gas_limit: Some(9_000_000), ..NO_CHANGE }) };
        assert_eq!(rig.send(1, change), is_allowed);
        rig.execute(vec![]);
        assert_eq!(rig.last().header.gas_limit == 9_000_000, is_allowed);
    }
}

#[test]
fn the_admin_can_undo_the_harshest_values() {
    let mut rig = Rig::of(extended(owned_by(address(0))));
    let first = rig.shared.chain().first_parameters().unwrap();
    let min_base_fee = MAX_MIN_BASE_FEE;
    let harsh =
        Parameters { gas_limit: MIN_GAS_LIMIT, min_base_fee, gas_per_byte: MAX_GAS_PER_BYTE, ..first };
    assert!(rig.send(0, set(harsh.into())));
    // A multisig's transaction has more calldata.
    let input = [&set(first.into()).input[..], &[1; 1_800]].concat();
    let tx = unsigned(1, &[call(PRECOMPILE, 0, input)]);
    let tx = EvTx { gas_limit: 2_000_000, max_fee_per_gas: min_base_fee.into(), ..tx };
    assert_eq!(rig.run(Tx(Key::of(0).raw(tx.terms()).0)), Ok((true, 21_000 + 1_000 * 1_932)));
    assert_eq!(Parameters::decode(&rig.last().header.extra_data), Some(first));
}

#[test]
fn owed_forced_txs_do_not_depend_on_the_gas_limit() {
    use FilterStatus::{Later, Ok, Postpone, Remove};
    let forced = |gas: &[u64]| -> Vec<Tx> {
        (0..).zip(gas).map(|(nonce, gas)| declaring(1, nonce, *gas, pay(1))).collect()
    };
    let all = forced(&[10_000_000, 60_000_001, 5_000_000, 5_000_000, 40_000_000, 10_000_000]);
    for (gas_limit, built) in [
        (MIN_GAS_LIMIT, [Ok, Remove, Ok, Ok, Ok, Ok]),
        (10_000_000, [Ok, Remove, Ok, Ok, Ok, Later]),
        // The fifth exceeds Osaka's cap, so it waits for no room.
        (40_000_000, [Ok, Remove, Ok, Ok, Ok, Ok]),
        (120_000_000, [Ok, Remove, Ok, Ok, Ok, Ok]),
    ] {
        let mut rig = Rig::of(extended(owned_by(address(0))));
        assert!(rig.send(0, set(Change { gas_limit: Some(gas_limit), ..NO_CHANGE })));
        assert_eq!(rig.judge(&all, &[]), [[Ok, Remove, Ok, Ok, Ok, Postpone], built], "{gas_limit}");
    }
}

#[test]
fn scheduled_fee_rules_leave_earlier_blocks_unchanged() {
    let mut keys = owned_by(address(0));
    keys["activationHeight"] = json!(3);
    let [mut plain, mut scheduled] = [Value::Null, keys].map(|keys| Rig::of(extended(keys)));
    for rig in [&mut plain, &mut scheduled] {
        assert!(
            rig.send(0, set(Change { gas_limit: Some(9_000_000), ..NO_CHANGE })),
            "a call of an empty account"
        );
        assert!(rig.send(1, call(PAYEE, 0, vec![0; 1_000])));
    }
    assert_eq!(plain.hash(2), scheduled.hash(2));
    assert!(scheduled.send(1, call(PAYEE, 0, vec![0; 1_000])));
    let header = scheduled.last().header;
    assert_eq!((header.gas_limit, header.gas_used, scheduled.base_fee()), (60_000_000, 121_000, MINIMUM));
}

/// Stores and the settings record hold this text.
#[test]
fn the_text_of_the_fee_rules_is_stable() {
    let rules = extended(json!({ "minBaseFee": 5, "parameterAdmin": SINK, "feeRulesActivationHeight": 9 }))
        .extension_rules();
    let text = format!(
        "feeRules=minimum 5 wei/0 gas per byte/recipient none/admin 0x{} from block 9",
        "51".repeat(20)
    );
    assert_eq!(rules.last().unwrap().to_string(), text);
}

#[test]
fn a_genesis_with_invalid_fee_rules_is_refused() {
    let storage = json!({ "balance": 0, "nonce": 1, "storage": { "0x1": "0x1" } });
    for (keys, reason) in [
        (json!({ "minBaseFee": MAX_MIN_BASE_FEE + 1 }), "config.evolve.minBaseFee: "),
        (json!({ "gasPerByte": MAX_GAS_PER_BYTE + 1 }), "config.evolve.gasPerByte: "),
        (owned_by(SINK), "must have no storage"),
    ] {
        let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &[])).unwrap();
        file["config"]["evolve"] = keys;
        file["alloc"][PRECOMPILE.to_string()] = storage.clone();
        let error = Chain::read(&file.to_string()).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}
