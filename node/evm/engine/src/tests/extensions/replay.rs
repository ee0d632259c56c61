//! Tests replays. Other rules simulate a program that executes differently.

use super::*;
use crate::embedded::replay::{Replay, Replayed};
use crate::rules::envelope;
use crate::rules::fees::Change;
use crate::state::records::HISTORY;

impl Rig {
    fn replay(&self, chain: &Chain) -> Replay {
        Replay::of(chain.clone(), Arc::new(self.disk.attach())).unwrap().unwrap()
    }

    fn replayed(&self, chain: &Chain, number: usize) -> Replayed {
        self.replay(chain).run(&self.blocks[number - 1]).unwrap().unwrap()
    }
}

fn name(tx: &Tx) -> String {
    crate::execution::outcome::name(&envelope::executed(&tx.0, None).unwrap())
}

#[test]
fn a_block_is_replayed_on_the_state_of_its_parent() {
    let mut evolve = owned_by(address(0));
    evolve["stateChanges"] =
        json!([{ "height": 2, "accounts": { REVERTS.to_string(): { "code": "0x6007600155" } } }]);
    let chain = extended(evolve);
    let mut rig = Rig::of(Arc::clone(&chain));
    rig.execute(vec![
        single(1, 0, call(REVERTS, 0, [])),
        Tx(Bytes::new()),
        single(1, 1, call(CLEARS_SLOT, 0, [])),
    ]);
    rig.execute(vec![single(1, 2, call(REVERTS, 0, [])), batch(2, Some(3), unsigned(0, &[pay(1), pay(2)]))]);
    rig.execute(vec![
        single(0, 0, set(Change { gas_per_byte: Some(7), ..NO_CHANGE })),
        single(1, 3, create(9)),
    ]);
    assert_eq!(rig.replay(&chain).heights, 1..=3);
    for number in 1..=3 {
        assert_eq!(rig.replayed(&chain, number), Replayed { transactions: 2, ..Replayed::default() });
    }
}

#[test]
fn the_first_differing_transaction_is_named() {
    let mut rig = Rig::of(extended(json!({})));
    let txs = vec![single(1, 0, pay(1)), single(2, 0, call(STORES_MEMORY, 0, [])), single(3, 0, pay(1))];
    rig.execute(txs.clone());
    let difference = |evolve| rig.replayed(&extended(evolve), 1).difference.unwrap();

    let skipped = difference(with_sender_list("deny", &[2, 3]));
    assert!(skipped.starts_with(&format!("{} was skipped (sender not allowed", name(&txs[1]))), "{skipped}");
    // Every transaction pays the sink, whose balance is final after the last one.
    let written = difference(json!({ "baseFeeSink": SINK }));
    assert!(written.starts_with(&format!("{} leaves {SINK} with balance", name(&txs[2]))), "{written}");
    let change = |patch| json!({ "stateChanges": [{ "height": 1, "accounts": patch }] });
    let sender = difference(change(json!({ address(2).to_string(): { "balance": ETHER.to_string() } })));
    assert!(sender.starts_with(&format!("{} leaves {}", name(&txs[1]), address(2))), "{sender}");
    let slot = difference(change(json!({ FACTORY.to_string(): { "storage": { "0x0": "0x2" } } })));
    assert!(slot.starts_with("the block leaves "), "{slot}");
}

#[test]
fn a_missing_write_is_a_difference() {
    let change = json!({ "height": 1, "accounts": { SINK.to_string(): { "balance": 5 } } });
    let mut rig = Rig::of(extended(json!({ "stateChanges": [change] })));
    assert!(rig.send(0, pay(1)));
    let difference = rig.replayed(&extended(json!({})), 1).difference.unwrap();
    assert!(difference.starts_with(&format!("the block leaves {SINK} with balance 0")), "{difference}");
}

#[test]
fn scheduled_rules_list_the_transactions_that_they_break() {
    let transfer = Tx(Key::of(3).transfer(CHAIN_ID, 0, PAYEE, U256::ONE, FEE).0);
    let txs = vec![single(1, 0, create(100)), single(2, 0, call(REVERTS, 0, [])), transfer];
    let limit = json!({ "activationHeight": 9, "contractSizeLimit": 99 });
    // Under Amsterdam, a new account costs more than 21 000 gas.
    for (chain, last, broken) in
        [(extended(limit), "contractSizeLimit", 0), (amsterdam(Value::Null, 4_000_000_000), "amsterdam", 2)]
    {
        let mut rig = Rig::of(Arc::clone(&chain));
        rig.execute(txs.clone());
        assert_eq!(rig.replay(&chain).scheduled.last().unwrap(), last);
        let Replayed { difference, failing, .. } = rig.replayed(&chain, 1);
        assert_eq!((difference, failing.len()), (None, 1), "{failing:?}");
        assert!(failing[0].starts_with(&name(&txs[broken])), "{failing:?}");
    }
}

#[test]
fn a_pruned_hash_omits_only_the_block_that_reads_it() {
    let chain = extended(Value::Null);
    let mut rig = Rig::of(Arc::clone(&chain));
    // This constructor reads the hash of block 1.
    let reads_hash = Call { input: hex!("600140").into(), ..create(0) };
    for _ in 0..3 {
        rig.execute(vec![]);
    }
    assert!(rig.send(0, reads_hash) && rig.send(0, pay(1)));
    while rig.blocks.len() < HISTORY as usize + 2 {
        rig.execute(vec![]);
    }
    now(rig.engine.set_final(Height(HISTORY))).unwrap();
    now(rig.engine.prune(Height(2))).unwrap();
    let replay = rig.replay(&chain);
    assert_eq!(*replay.heights.start(), 4);
    assert_eq!(replay.run(&rig.blocks[3]), Ok(None));
    assert_eq!(replay.run(&rig.blocks[4]), Ok(Some(Replayed { transactions: 1, ..Replayed::default() })));
}
