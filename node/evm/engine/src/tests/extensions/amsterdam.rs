//! Tests Amsterdam where geth cannot be the reference: with extensions, in building, and at the fork of a running chain.

use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_sol_types::SolCall;

use super::*;
use crate::execution::machine::mint::{self, INativeToken::mintCall};
use crate::state::tables::ReceiptRecord;

/// The time of block 4, which is the first block of its second.
const FORK: u64 = 1_700_000_001;

/// Osaka's cap of a transaction's gas. Gas above it is the reservoir, which pays only for new state.
const CAP: u64 = 1 << 24;

/// The gas for the state of a new account.
const NEW_ACCOUNT: u64 = 183_600;

impl Rig {
    fn receipts(&self) -> Vec<ReceiptRecord> {
        records::receipts(&self.disk.attach(), self.blocks.len() as u64).unwrap().unwrap()
    }

    /// Returns an engine whose next block is the first of Amsterdam.
    fn before_fork() -> Self {
        let mut rig = Self::of(amsterdam(Value::Null, FORK));
        for nonce in 0..3 {
            rig.execute(vec![single(9, nonce, create(1))]);
        }
        rig
    }
}

fn with_gas(gas_limit: u64, calls: &[Call]) -> EvTx {
    EvTx { gas_limit, ..unsigned(0, calls) }
}

fn burn() -> Call {
    Call { input: [0xfe].into(), ..create(0) }
}

#[test]
fn a_sponsor_pays_exactly_what_the_sink_receives() {
    let [other, halts] = [call(Address::repeat_byte(0x78), 1, []), call(DELEGATES, 0, [1])];
    let batches = [
        vec![pay(1)],
        vec![call(CLEARS_SLOT, 0, [])],
        vec![call(address(2), 0, [1; 2_000])],
        vec![burn()],
        vec![pay(1), other.clone(), call(CLEARS_SLOT, 0, [])],
        vec![create(100), pay(1), call(REVERTS, 0, [])],
        vec![pay(1), halts, other],
    ];
    for gas_per_byte in [0, 300] {
        let chain =
            amsterdam(json!({ "baseFeeSink": SINK, "mintAdmin": PAYEE, "gasPerByte": gas_per_byte }), 0);
        for (case, calls) in batches.iter().enumerate() {
            for gas_limit in [700_000, CAP, CAP + 100_000, CAP + 5_000_000] {
                let mut rig = Rig::of(Arc::clone(&chain));
                let before = rig.balance(address(1));
                let tx = batch(0, Some(1), with_gas(gas_limit, calls));
                let (_, gas) = rig.run(tx.clone()).unwrap();
                let fee = (u128::from(rig.base_fee()) + TIP) * u128::from(gas);
                let moved = [before - rig.balance(address(1)), rig.balance(SINK)];
                assert_eq!(moved, [U256::from(fee); 2], "case {case} with {gas_limit} gas");
                assert_eq!(state::earned(&chain, &rig.disk.attach(), 1, &[tx]), Ok(Some(fee)));
                assert!(rig.last().header.gas_used <= gas_limit);
            }
        }
    }
}

#[test]
fn a_batch_without_the_gas_to_begin_a_call_is_undone() {
    let paying = [pay(1), call(Address::repeat_byte(0x78), 1, [])];
    for (calls, needed) in [(paying, 2 * (21_000 + NEW_ACCOUNT)), ([create(0), pay(1)], 0)] {
        let chain = amsterdam(json!({}), 0);
        let (succeeds, gas) = Rig::of(Arc::clone(&chain)).run(batch(0, None, unsigned(0, &calls))).unwrap();
        assert!(succeeds && (needed == 0 || gas == needed), "{gas}");
        // The second call cannot begin, or the first.
        for gas_limit in [gas - 1, 100_000] {
            let mut rig = Rig::of(Arc::clone(&chain));
            assert_eq!(rig.run(batch(0, None, with_gas(gas_limit, &calls))), Ok((false, gas_limit)));
            assert_eq!((rig.nonce(0), rig.balance(PAYEE)), (1, U256::ZERO));
            assert_eq!(state::account(&rig.disk.attach(), address(0).create(0)), Ok(None));
            assert_eq!(rig.receipts()[0].logs, []);
        }
    }
}

#[test]
fn a_failed_batch_has_no_logs_but_pays_for_earlier_state() {
    let mut rig = Rig::of(amsterdam(json!({}), 0));
    let failed = rig.run(batch(0, None, unsigned(0, &[pay(1), call(REVERTS, 0, [])])));
    assert_eq!(failed, Ok((false, 21_000 + NEW_ACCOUNT + 15_004)));
    assert_eq!((rig.receipts()[0].logs.len(), rig.balance(PAYEE)), (0, U256::ZERO));
    assert!(rig.run(batch(0, None, unsigned(1, &[pay(1), pay(2)]))).unwrap().0);
    assert_eq!(rig.receipts()[0].logs.len(), 2);
}

#[test]
fn an_access_list_costs_a_batch_as_much_as_a_transaction() {
    let item = AccessListItem { address: PAYEE, storage_keys: vec![B256::ZERO; 3] };
    let [single, several] = [1, 3].map(|count| {
        let [without, with] = [vec![], vec![item.clone()]].map(|items| {
            let tx = EvTx { access_list: AccessList(items), ..unsigned(0, &vec![pay(0); count]) };
            Rig::of(amsterdam(json!({}), 0)).run(batch(0, None, tx)).unwrap().1
        });
        with - without
    });
    assert_eq!([single, several], [2_900 + 3 * 2_000 + 64 * (20 + 3 * 32); 2]);
}

/// A block reserves only the cap for such a transaction, so its floor could exceed the gas that is left.
#[test]
fn a_fixed_cost_above_the_cap_is_refused() {
    let mut rig = Rig::of(amsterdam(json!({ "gasPerByte": 1_000 }), 0));
    let sending = |bytes| as_eip1559(0, &with_gas(40_000_000, &[call(PAYEE, 0, vec![0; bytes])]));
    let many_calls = batch(0, None, with_gas(40_000_000, &vec![pay(0); 1_200]));
    let filling = (1..=3).map(|sender| as_eip1559(sender, &with_gas(14_000_000, &[burn()])));
    let mut without_floor = Rig::of(amsterdam(json!({}), 0));
    for (rig, tx) in [(&mut rig, sending(20_000)), (&mut without_floor, many_calls)] {
        assert_eq!(rig.filter(std::slice::from_ref(&tx)), [FilterStatus::Remove]);
        assert!(rig.run(tx).unwrap_err().contains(&CAP.to_string()));
    }
    let results = rig.execute(filling.chain([sending(20_000), sending(16_000)]).collect()).results;
    assert!(matches!(results[3..], [TxResult::Skipped(_), TxResult::Applied(_)]), "{results:?}");
    assert_eq!(rig.last().header.gas_used, 3 * 14_000_000 + 16_021_000);
}

#[test]
fn a_mint_has_no_log_and_keeps_the_reservoir() {
    let mut rig = Rig::of(amsterdam(json!({ "mintAdmin": address(0), "strictPrecompiles": true }), 0));
    let minting = call(mint::ADDRESS, 0, mintCall { to: PAYEE, amount: U256::ONE }.abi_encode());
    let (succeeds, gas) = rig.run(as_eip1559(0, &with_gas(2 * CAP, &[minting]))).unwrap();
    assert!(succeeds && gas < 50_000, "{gas}");
    assert_eq!((rig.balance(PAYEE), rig.receipts()[0].logs.len()), (U256::ONE, 0));
}

/// The leader also runs candidates that the block omits. They must leave no trace in the access list.
#[test]
fn a_built_block_equals_the_executed_one() {
    use FilterStatus::{At, Hold, Later, Ok};
    let (mut leader, mut follower) = (Rig::before_fork(), Rig::before_fork());
    let forced = [single(0, 0, pay(1)), single(1, 7, call(CLEARS_SLOT, 0, []))];
    let large = |sender| as_eip1559(sender, &with_gas(32_000_000, &[create(20_000)]));
    let queued = [single(0, 0, call(FACTORY, 0, [])), single(2, 0, create(9)), single(3, 0, pay(1))];
    assert_eq!(leader.build_freely(&forced, &queued), [Ok, Ok, Hold, At(3), At(4)]);
    let list = [&forced[..], &queued[1..]].concat();
    assert_eq!(leader.execute(list.clone()), follower.execute(list));
    assert_eq!((leader.last(), leader.last().header.slot_number), (follower.last(), Some(4)));

    // The gas for new state fills this block.
    let queued = [large(4), single(6, 0, pay(1)), large(5)];
    assert_eq!(leader.build_freely(&[], &queued), [At(0), At(1), Later]);
    let list = queued[..2].to_vec();
    assert_eq!(leader.execute(list.clone()), follower.execute(list));
    assert_eq!(leader.last(), follower.last());
    assert_eq!(leader.last().header.gas_used, NEW_ACCOUNT + 20_000 * 1_530);
}

#[test]
fn a_large_forced_tx_waits_for_room_from_the_first_block() {
    use FilterStatus::{Later, Ok};
    let mut rig = Rig::before_fork();
    let forced = [0, 1].map(|sender| as_eip1559(sender, &with_gas(32_000_000, &[create(20_000)])));
    assert_eq!(rig.build_freely(&forced, &[]), [Ok, Later]);
    for tx in forced {
        assert!(rig.run(tx).unwrap().0);
    }
}

#[test]
fn a_gas_limit_above_32_bits_is_refused() {
    let mut genesis = amsterdam(Value::Null, 0).genesis().clone();
    genesis.gas_limit = 1 << 40;
    let mut rig = Rig::of(Arc::new(Chain::new(genesis).unwrap()));
    let [above, most] = [1 << 32, u32::MAX.into()].map(|gas| as_eip1559(0, &with_gas(gas, &[pay(0)])));
    assert_eq!(rig.filter(std::slice::from_ref(&above)), [FilterStatus::Remove]);
    assert!(rig.run(above).is_err());
    assert_eq!(rig.run(most), Ok((true, 15_000)));
}

#[test]
fn a_rollback_across_the_fork_gives_the_same_blocks() {
    let mut rig = Rig::before_fork();
    for nonce in 0..3 {
        assert!(rig.run(single(0, nonce, create(9))).unwrap().0);
    }
    let last = rig.last();
    for height in [4, 3, 0] {
        now(rig.engine.rollback(Height(height))).unwrap();
        for block in &rig.blocks[height as usize..] {
            now(rig.engine.execute_block(Arc::clone(block))).unwrap();
        }
        assert_eq!(rig.last(), last);
    }
}

#[test]
fn a_running_chain_without_the_contracts_takes_the_fork() {
    let mut rig = Rig::of(extended(Value::Null));
    rig.execute(vec![]);
    let disk = rig.disk.clone();
    let open = |time: Option<u64>| {
        let mut file = extended_genesis(Value::Null);
        file["config"]["amsterdamTime"] = json!(time);
        let shared = EvmHandle::new(Arc::new(Chain::read(&file.to_string()).unwrap()));
        Evm::open(Arc::new(disk.attach()), shared, Config::default())
    };
    assert!(
        open(Some(0)).is_err() && open(Some(FORK - 1)).is_err(),
        "the store has blocks after these times"
    );
    rig.engine = open(Some(FORK)).unwrap();
    rig.begin();
    let gas = [0, 1, 2].map(|nonce| rig.run(single(0, nonce, pay(0))).unwrap().1);
    assert_eq!(gas, [21_000, 21_000, 15_000]);
    assert_eq!(rig.last().header.requests_hash, Some(alloy_eips::eip7685::EMPTY_REQUESTS_HASH));
    assert!(open(None).is_err() && open(Some(FORK + 1)).is_err(), "the fork cannot be withdrawn");
}

#[test]
fn only_a_chain_with_the_fork_records_it() {
    let (without, mut genesis) = (extended(Value::Null), extended(Value::Null).genesis().clone());
    genesis.config.amsterdam_time = Some(FORK);
    let with = Chain::new(genesis).unwrap();
    // Earlier versions hash the chain id, the times of Prague, Osaka and five more forks, and the deposit contract.
    let deposits = without.genesis().config.deposit_contract_address.unwrap_or_default();
    let released = keccak256([&CHAIN_ID.to_be_bytes()[..], &[0; 16], &[0xff; 40], &deposits[..]].concat());
    assert_eq!([without.schedule(), with.rules_until(FORK - 1)], [released; 2]);
    assert_ne!(with.rules_until(FORK), released);
    let names =
        ["bpo1", "bpo2", "bpo3", "bpo4", "bpo5", "osaka", "prague"].map(|name| format!("eth.{name}Time"));
    assert_eq!(Vec::from_iter(without.rules().forks.into_keys()), names);

    let conflict = without.rules().conflict(&with.rules()).unwrap();
    assert_eq!(conflict.from, Timestamp(FORK * 1_000_000_000));
    assert_eq!(conflict.difference.to_string(), format!("eth.amsterdamTime is unset instead of {FORK}"));
}

#[test]
fn amsterdam_needs_osaka_and_its_own_contracts() {
    let (contract, _) = genesis::AMSTERDAM_CONTRACTS[1];
    let code = format!("/alloc/{contract}/code");
    for (place, value, field) in [
        ("/config/osakaTime", Value::Null, "config.amsterdamTime"),
        ("/config/osakaTime", json!(FORK + 1), "config.amsterdamTime"),
        (&code, json!("0x5f5ffd"), "EIP-8282"),
    ] {
        let mut file = extended_genesis(Value::Null);
        genesis::add_amsterdam(&mut file, FORK);
        *file.pointer_mut(place).unwrap() = value;
        let refusal = Chain::read(&file.to_string()).unwrap_err().to_string();
        assert!(refusal.contains(field), "{refusal}");
    }
}
