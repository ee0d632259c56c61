//! Tests that cached accounts and slots save reads, and never change a result.

use std::num::NonZeroUsize;

use baton_storage::memory::{Effect, EffectOutcome};
use baton_storage::{Backend, Family, StoreError};

use super::*;
use crate::state::tables;

/// Counts modulo three in the slot that its input names, so slots are created, changed and deleted.
const COUNTER: &[u8] = &hex!("6003" "6001" "60003554" "01" "06" "60003555");

/// Runs its input with `CREATE2`.
const FACTORY: &[u8] = &hex!("366000600037" "6000" "36" "60006000" "f5");

/// Init code that writes a slot and self-destructs.
const DOOMED: &[u8] = &hex!("6001600155" "33ff");

fn sent(from: u64, nonce: u64, to: TxKind, input: &[u8]) -> Tx {
    let tx = TxEip1559 { nonce, to, gas_limit: 300_000, max_fee_per_gas: FEE, ..TxEip1559::default() };
    sign(from, TxEip1559 { value: U256::ONE, input: input.to_vec().into(), ..tx })
}

/// Returns an engine whose durable first block has deployed the counter and the factory, and their addresses.
fn deployed() -> (Rig, [Address; 2]) {
    let mut rig = Rig::new();
    rig.execute(vec![
        sent(9, 0, TxKind::Create, &creation(COUNTER)),
        sent(9, 1, TxKind::Create, &creation(FACTORY)),
    ]);
    rig.disk.attach().sync().unwrap();
    (rig, [0, 1].map(|nonce| Key::of(9).address().create(nonce)))
}

/// Returns one valid transaction per choice, each from another sender.
fn draw(backend: &dyn Backend, [counter, factory]: [Address; 2], choices: &[u8]) -> Vec<Tx> {
    let tx = |(from, choice): (u64, &u8)| {
        let nonce = state::account(backend, Key::of(from).address()).unwrap().unwrap().nonce;
        let (to, input) = match choice % 5 {
            0 => (Key::of(u64::from(choice % 16)).address(), vec![]),
            1 => (factory.create2_from_code([0_u8; 32], DOOMED), vec![]),
            2 => (factory, DOOMED.to_vec()),
            _ => (counter, vec![choice % 4]),
        };
        sent(from, nonce, TxKind::Call(to), &input)
    };
    (0_u64..).zip(choices).map(tx).collect()
}

fn fail_to_write(rig: &mut Rig, txs: Vec<Tx>, failing: Effect) {
    rig.disk.set_hook(Some(Arc::new(move |effect: Effect| {
        if effect == failing {
            EffectOutcome::Fail(StoreError::Io("scripted".into()))
        } else {
            EffectOutcome::Continue
        }
    })));
    let block = rig.block(txs);
    rig.blocks.push(Arc::clone(&block));
    now(rig.engine.execute_block(block)).unwrap_err();
    rig.disk.set_hook(None);
}

#[test]
fn cached_and_uncached_execution_agree_after_any_history() {
    for seed in 0..12_u8 {
        let (mut rig, contracts) = deployed();
        let backend = rig.disk.attach();
        for step in 0..60_u8 {
            let random = keccak256([seed, step]).0;
            let txs = draw(&backend, contracts, &random[8..12]);
            if random[0] < 160 {
                let built =
                    if random[0] < 80 { txs.clone() } else { draw(&backend, contracts, &random[12..17]) };
                rig.build_freely(&[], &built);
            }
            if random[1] < 128 {
                now(rig.engine.finish_build());
            }
            match random[2] % 12 {
                0 => fail_to_write(&mut rig, txs, Effect::BeforeWrite),
                1 => fail_to_write(&mut rig, txs, Effect::AfterWrite),
                2 => {
                    let height = (rig.blocks.len() as u64).saturating_sub(2).max(1);
                    now(rig.engine.rollback(Height(height))).unwrap();
                }
                3 => {
                    rig.disk.keep_at_reopen(Keep::Prefix(rig.disk.unsynced() / 2));
                    backend.reopen(&|_| Ok(())).unwrap();
                }
                // Values are now evicted between a block's execution and its state root.
                4 => rig.engine.at().unwrap().state.values.resize(NonZeroUsize::new(3).unwrap()),
                _ => {
                    // A trial reads everything from the given store.
                    let block = rig.block(txs.clone());
                    let uncached = now(rig.engine.try_import(&backend, &block)).unwrap();
                    let Executed { root, results, .. } = rig.execute(txs);
                    assert_eq!(Some(root), uncached, "seed {seed}, step {step}");
                    assert!(results.iter().all(|result| matches!(result, TxResult::Applied(_))));
                }
            }
            let at = rig.engine.at().unwrap();
            assert!(at.state.values.mirrors(&backend), "seed {seed}, step {step}");
            // A reopen can also undo a rollback. Only the number of blocks matters.
            rig.blocks.resize(usize::try_from(at.head.number).unwrap(), Arc::clone(&rig.blocks[0]));
        }
        // Each step of a rollback checks the undo log, which was written from the cache, against a state root.
        now(rig.engine.rollback(Height(0))).unwrap();
    }
}

#[test]
fn a_value_is_read_from_the_store_only_once() {
    let (mut rig, [counter, _]) = deployed();
    let count = |nonce| vec![sent(0, nonce, TxKind::Call(counter), &[])];
    rig.build_freely(&[], &count(0));
    for nonce in 0..2 {
        for key in [tables::Key::Account(Key::of(0).address()), tables::Key::Slot(counter, U256::ZERO)] {
            rig.disk.damage_record(Family::KvState, key.bytes());
        }
        assert!(matches!(rig.execute(count(nonce)).results[..], [TxResult::Applied(_)]));
    }
    assert_eq!(rig.disk.damage_seen(), 0);
}
