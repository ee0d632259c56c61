//! Tests edits of `config.evolve` for a chain that has blocks.

use baton_messages::settings::Rules;

use super::*;
use crate::{OpenError, WrongRules};

fn reopened(rig: &Rig, evolve: Value) -> Result<Evm, OpenError> {
    Evm::open(Arc::new(rig.disk.attach()), EvmHandle::new(extended(evolve)), Config::default())
}

fn sink_from(height: u64) -> Value {
    json!({ "baseFeeSink": SINK, "baseFeeRedirectActivationHeight": height })
}

fn with_five_blocks(evolve: Value) -> Rig {
    let mut rig = Rig::of(extended(evolve));
    (0..5).for_each(|_| assert!(rig.send(0, pay(1))));
    rig
}

#[test]
fn an_existing_chain_gains_extensions_at_a_height() {
    let evolve = json!({ "activationHeight": 6, "baseFeeSink": SINK, "baseFeeMaxChangeDenominator": 100 });
    let (mut upgraded, mut replaying) = (with_five_blocks(Value::Null), with_five_blocks(evolve.clone()));
    assert_eq!(upgraded.last(), replaying.last());
    upgraded.engine = reopened(&upgraded, evolve).unwrap();
    for rig in [&mut upgraded, &mut replaying] {
        assert_eq!(rig.run(batch(0, Some(1), unsigned(5, &[pay(1)]))), Ok((true, 21_000)));
    }
    assert_eq!((upgraded.last(), upgraded.last().header.beneficiary), (replaying.last(), SINK));
}

#[test]
fn only_rules_for_later_blocks_can_change() {
    let missed = |height| Some(WrongRules::Extension(Height(height)));
    for (executed, edited, expected) in [
        (Value::Null, json!({}), missed(0)),
        (Value::Null, json!({ "activationHeight": 5 }), missed(4)),
        (json!({}), sink_from(3), missed(2)),
        (json!({}), json!({ "baseFeeElasticityMultiplier": 3 }), Some(WrongRules::Unknown)),
        (json!({}), Value::Null, Some(WrongRules::Unknown)),
        (sink_from(5), sink_from(6), Some(WrongRules::Unknown)),
        (sink_from(0), json!({ "baseFeeSink": PAYEE }), Some(WrongRules::Unknown)),
        (sink_from(0), sink_from(1), None),
        (sink_from(6), sink_from(9), None),
        (sink_from(6), json!({}), None),
        (json!({}), json!({ "strictPrecompiles": true, "strictPrecompilesActivationHeight": 6 }), None),
    ] {
        let refusal = reopened(&with_five_blocks(executed.clone()), edited.clone()).err();
        assert_eq!(refusal, expected.map(OpenError::Rules), "{executed} to {edited}");
    }
}

#[test]
fn a_node_that_missed_a_rule_is_repaired_by_a_rollback() {
    let (mut missed, right) = (with_five_blocks(json!({})), with_five_blocks(sink_from(3)));
    let shared = EvmHandle::new(extended(sink_from(3)));
    let mut engine = Evm::open_for_repair(Arc::new(missed.disk.attach()), shared, Config::default()).unwrap();
    now(engine.rollback(Height(2))).unwrap();
    missed.engine = reopened(&missed, sink_from(3)).unwrap();
    missed.blocks.truncate(2);
    (0..3).for_each(|_| assert!(missed.send(0, pay(1))));
    assert_eq!(missed.last(), right.last());
}

#[test]
fn members_compare_extensions_by_height() {
    let [plain, early, late] = [Value::Null, json!({ "activationHeight": 7 }), sink_from(9)].map(extended);
    let conflict = |own: &Chain, cluster: &Chain, number| own.extension_conflict(&cluster.rules(), number);
    assert_eq!(
        [conflict(&plain, &early, 6), conflict(&early, &plain, 6), conflict(&late, &late, 9)],
        [None, None, None]
    );
    assert_eq!(
        conflict(&plain, &early, 7).unwrap(),
        "this node lacks the cluster's rule eth.evolve=on from block 7"
    );
    assert_eq!(
        conflict(&early, &plain, 8).unwrap(),
        "the cluster lacks this node's rule eth.evolve=on from block 7"
    );
    assert_eq!(late.extension_conflict(&Rules::default(), 9), None);

    // The record can follow a rule for a later block at any time, and never one that begins with the chain.
    let from = |own: &Chain, cluster: &Chain| own.rules().conflict(&cluster.rules()).unwrap().from;
    assert_eq!([from(&plain, &early), from(&plain, &late)], [u64::MAX, 0].map(Timestamp));
    assert_eq!((plain.fingerprint(), plain.schedule()), (late.fingerprint(), plain.rules_until(u64::MAX)));
    assert!(plain.schedule() != early.schedule() && early.schedule() != late.schedule());
}

#[test]
fn batches_are_switched_on_and_off_at_a_height() {
    for (before, is_on) in [(json!({ "batchTransactions": false }), true), (json!({}), false)] {
        let from =
            |height: u64| json!({ "batchTransactions": is_on, "batchTransactionsActivationHeight": height });
        let mut rig = with_five_blocks(before);
        assert_eq!(reopened(&rig, from(5)).err(), Some(OpenError::Rules(WrongRules::Extension(Height(4)))));
        rig.engine = reopened(&rig, from(7)).unwrap();
        let runs = [1, 2].map(|sender| rig.run(batch(sender, None, unsigned(0, &[pay(1)]))).is_ok());
        assert_eq!(runs, [!is_on, is_on]);
    }
    assert_eq!(extended(json!({ "batchTransactions": true })).schedule(), extended(json!({})).schedule());
}
