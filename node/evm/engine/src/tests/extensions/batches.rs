//! Tests transactions of type `0x76` in blocks.

use alloy_eips::eip2930::AccessListItem;
use alloy_primitives::Signature;

use super::*;
use crate::fixtures::ev_tx::{as_sent_by_wallets, sign, transfer as vector};

#[test]
fn a_sponsor_pays_the_gas_and_the_sender_the_values() {
    let mut rig = Rig::of(extended(json!({ "baseFeeSink": SINK })));
    let before = rig.balance(address(0));
    let mut tx = unsigned(0, &[pay(3), pay(4)]);
    tx.access_list = vec![AccessListItem { address: PAYEE, storage_keys: vec![B256::ZERO] }].into();
    let gas = 2 * 21_000 + 2_400 + 1_900;
    assert_eq!(rig.run(batch(0, Some(1), tx)), Ok((true, gas)));
    let fee = U256::from((u128::from(rig.base_fee()) + TIP) * u128::from(gas));
    let balances = [address(0), address(1), PAYEE, SINK].map(|account| rig.balance(account));
    assert_eq!(balances, [before - U256::from(7), before - fee, U256::from(7), fee]);
    assert_eq!([rig.nonce(0), rig.nonce(1)], [1, 0]);
}

#[test]
fn the_block_has_the_canonical_hash_and_the_receipts_type() {
    let mut genesis = extended(json!({})).genesis().clone();
    genesis.config.chain_id = 1234;
    genesis.alloc.extend(
        genesis::dev_accounts()
            .iter()
            .map(|fund| (fund.address, alloy_genesis::GenesisAccount::default().with_balance(fund.balance))),
    );
    let mut rig = Rig::of(Arc::new(Chain::new(genesis).unwrap()));
    let sponsor = hex!("59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d");
    let [sender, sponsor] = [crate::dev::FIRST_KEY, sponsor.into()].map(|key| Key::new(key).unwrap());
    let signed = sign(vector(1234, 0, 1), &sender, Some(&sponsor));
    assert_eq!(rig.run(Tx(as_sent_by_wallets(&signed).0)), Ok((true, 21_000)));
    let block = rig.last();
    assert_eq!(block.txs, [hex!("3b1faecd78efe134e797820e33ec88ba3a45c3f4d12b0f1b3bb130f4e8da3413")]);
    let root = |item: &[u8]| alloy_trie::root::ordered_trie_root_encoded(&[item]);
    let receipt = [&hex!("76" "f90108" "01" "825208" "b90100")[..], &[0; 256], &[0xc0]].concat();
    assert_eq!(
        [block.header.transactions_root, block.header.receipts_root],
        [root(&signed.encoded()), root(&receipt)]
    );
}

#[test]
fn an_invalid_batch_is_skipped_and_never_built() {
    let mut forged = sign(unsigned(0, &[pay(1)]), &Key::of(0), None);
    forged.sponsor_signature = Some(Signature::new(U256::ZERO, U256::ONE, false));
    let with_gas = |gas_limit, calls: &[Call]| batch(0, None, EvTx { gas_limit, ..unsigned(0, calls) });
    let data = call(PAYEE, 0, [1; 100]);
    let mut rig = Rig::of(extended(json!({})));
    for (tx, status, reason) in [
        (with_gas(99_000, &[]), FilterStatus::Remove, "at least one call"),
        (with_gas(99_000, &[pay(1), create(1)]), FilterStatus::Remove, "only the first call"),
        (with_gas(41_999, &[pay(1), pay(1)]), FilterStatus::Remove, "call gas cost (42000)"),
        (with_gas(49_999, &[data.clone(), data]), FilterStatus::Remove, "gas floor (50000)"),
        (Tx(forged.encoded().0), FilterStatus::Remove, "invalid sponsor signature"),
        (batch(0, None, EvTx { chain_id: 1, ..unsigned(0, &[pay(1)]) }), FilterStatus::Remove, "chain ID"),
        (batch(0, Some(PENNILESS), unsigned(0, &[pay(1)])), FilterStatus::Hold, "lack of funds"),
        (batch(PENNILESS, Some(0), unsigned(0, &[pay(0), pay(1)])), FilterStatus::Hold, "lack of funds"),
        // Unlike a sender, a sponsor needs funds for the maximum fee.
        (
            batch(0, Some(1), EvTx { max_fee_per_gas: ETHER, ..unsigned(0, &[pay(1)]) }),
            FilterStatus::Hold,
            "lack of funds",
        ),
    ] {
        assert_eq!(rig.judge(&[], std::slice::from_ref(&tx)), [[status], [status]], "{reason}");
        let skipped = rig.run(tx).unwrap_err();
        assert!(skipped.contains(reason), "{skipped}");
    }
    assert_eq!((rig.nonce(0), rig.balance(address(0))), (0, rig.balance(address(2))));
}

#[test]
fn a_failed_call_reverts_the_batch_as_in_each_version() {
    let [clear, fail] = [CLEARS_SLOT, REVERTS].map(|contract| call(contract, 0, []));
    for (is_05, refund, nonce_after_early_failure) in [(false, 0, 1), (true, 4_800, 0)] {
        let mut rig = Rig::of(extended(json!({ "evReth05Batches": is_05 })));
        let calls = [pay(1), clear.clone(), fail.clone(), pay(1)];
        assert_eq!(rig.run(batch(0, None, unsigned(0, &calls))), Ok((false, 4 * 21_000 + 5_008 - refund)));
        assert_eq!((rig.balance(PAYEE), rig.slot(CLEARS_SLOT, U256::ZERO)), (U256::ZERO, U256::ONE));
        for (sender, calls, succeeds) in [
            (1, [create(1), fail.clone(), pay(1)], false),
            (2, [create(1), pay(1), fail.clone()], false),
            (3, [create(1), pay(1), clear.clone()], true),
        ] {
            assert_eq!(rig.run(batch(sender, None, unsigned(0, &calls))).unwrap().0, succeeds);
            let created = state::account(&rig.disk.attach(), address(sender).create(0)).unwrap();
            assert_eq!(created.is_some(), succeeds);
        }
        assert_eq!([0, 1, 2, 3].map(|key| rig.nonce(key)), [1, nonce_after_early_failure, 1, 1]);
    }
}

#[test]
fn calls_share_memory_unless_the_chain_is_strict() {
    for (is_strict, found) in [(false, 0xff), (true, 0)] {
        let mut rig = Rig::of(extended(json!({ "strictPrecompiles": is_strict })));
        let calls = [WRITES_MEMORY, STORES_MEMORY].map(|contract| call(contract, 0, []));
        assert!(rig.run(batch(0, None, unsigned(0, &calls))).unwrap().0);
        assert_eq!(rig.slot(STORES_MEMORY, U256::ZERO), U256::from(found));
    }
}

#[test]
fn batches_begin_with_the_extensions_and_are_never_forced() {
    let tx = batch(PENNILESS, Some(0), unsigned(0, &[pay(0), pay(0)]));
    let [mut leader, mut follower] = [(); 2].map(|()| Rig::of(extended(json!({ "activationHeight": 2 }))));
    assert_eq!(leader.filter(std::slice::from_ref(&tx)), [FilterStatus::Remove]);
    assert!(leader.run(tx.clone()).is_err() && follower.run(tx.clone()).is_err());
    let expected = [FilterStatus::Remove, FilterStatus::At(1)];
    assert_eq!(leader.judge(std::slice::from_ref(&tx), std::slice::from_ref(&tx)), [expected, expected]);
    assert_eq!([leader.run(tx.clone()), follower.run(tx)], [Ok((true, 42_000)), Ok((true, 42_000))]);
    assert_eq!(leader.last(), follower.last());
}

#[test]
fn a_strict_chain_skips_a_sender_that_cannot_sponsor_itself() {
    let mut rig = Rig::of(extended(json!({ "strictPrecompiles": true })));
    let creation = Call { value: rig.balance(address(0)), ..create(1) };
    let refusal = rig.run(batch(0, Some(0), unsigned(0, &[creation]))).unwrap_err();
    assert!(refusal.contains("funds"), "{refusal}");
    assert!(rig.run(batch(0, Some(0), unsigned(0, &[create(1)]))).unwrap().0);
    assert_eq!(rig.nonce(0), 1);
}
