//! Tests of building a block by executing it.

use std::time::Duration;

use baton_messages::engine::BuildBlock;

use super::*;

impl Rig {
    /// Builds the next block at the time that `Rig::block` gives it.
    fn build(
        &mut self,
        forced: &[Tx],
        queued: &[Tx],
        max_bytes: usize,
        budget: Duration,
    ) -> Vec<FilterStatus> {
        let candidates = FilterTxs { txs: [forced, queued].concat(), max_bytes, forced: forced.len() };
        let time = self.block(vec![]).header().time;
        let built = now(self.engine.build_block(BuildBlock { candidates, time, budget })).unwrap();
        assert!(built.is_executed);
        built.statuses
    }

    pub(super) fn build_freely(&mut self, forced: &[Tx], queued: &[Tx]) -> Vec<FilterStatus> {
        self.build(forced, queued, usize::MAX, Duration::from_secs(3_600))
    }
}

fn declaring(from: u64, nonce: u64, gas_limit: u64) -> Tx {
    let to = TxKind::Call(Address::ZERO);
    Tx(Key::of(from)
        .raw(TxEip1559 {
            chain_id: CHAIN,
            nonce,
            gas_limit,
            max_fee_per_gas: FEE,
            to,
            ..TxEip1559::default()
        })
        .0)
}

#[test]
fn a_built_block_leaves_no_trace_unless_it_is_committed() {
    let (built, other) = (vec![transfer(0, 0, 9, 1), transfer(1, 0, 8, 2)], vec![transfer(0, 0, 7, 3)]);
    for (is_sealed, committed) in
        [(false, &built), (true, &built), (false, &other), (true, &other), (true, &vec![])]
    {
        let (mut leader, mut follower) = (Rig::new(), Rig::new());
        let before = now(leader.engine.position());
        leader.build_freely(&[], &built);
        if is_sealed {
            now(leader.engine.finish_build());
        }
        assert_eq!(now(leader.engine.position()), before);
        assert_eq!(leader.balance(Key::of(9).address()), U256::from(100 * ETHER));
        assert_eq!(records::place(&leader.disk.attach(), &keccak256(&built[0].0)), Ok(None));
        for txs in [committed.clone(), vec![transfer(2, 0, 9, 1)]] {
            assert_eq!(leader.execute(txs.clone()), follower.execute(txs));
        }
        let record = |rig: &Rig| records::block_record(&rig.disk.attach(), 1).unwrap();
        assert_eq!((record(&leader), leader.hash(2)), (record(&follower), follower.hash(2)));
    }
}

#[test]
fn a_result_built_for_another_second_is_not_reused() {
    let (mut leader, mut follower, txs) = (Rig::new(), Rig::new(), vec![transfer(0, 0, 9, 1)]);
    let candidates = FilterTxs { txs: txs.clone(), max_bytes: usize::MAX, forced: 0 };
    now(leader.engine.build_block(BuildBlock {
        candidates,
        time: Timestamp(7_000_000_000),
        budget: Duration::ZERO,
    }))
    .unwrap();
    assert_eq!(leader.execute(txs.clone()), follower.execute(txs));
    assert_eq!(leader.hash(1), follower.hash(1));
}

/// The sender's account is removed behind the engine's back, so a second execution would skip the transfer.
#[test]
fn the_leader_stores_a_built_block_without_executing_it_again() {
    let (mut rig, txs) = (Rig::new(), vec![transfer(0, 0, 9, 1)]);
    rig.build_freely(&[], &txs);
    now(rig.engine.finish_build());
    let mut emptied = baton_storage::Batch::default();
    emptied.delete(
        baton_storage::Family::KvState,
        crate::state::tables::Key::Account(Key::of(0).address()).bytes(),
    );
    baton_storage::Backend::write(&rig.disk.attach(), emptied).unwrap();
    assert!(matches!(rig.execute(txs).results[..], [TxResult::Applied(_)]));
}

#[test]
fn building_stops_at_the_byte_limit_and_the_time_budget() {
    use FilterStatus::{At, Later};
    let (mut rig, hour) = (Rig::new(), Duration::from_secs(3_600));
    let txs = [transfer(0, 0, 9, 1), transfer(1, 0, 9, 1), transfer(2, 0, 9, 1)];
    let two = txs[0].encoded_len() + txs[1].encoded_len();
    assert_eq!(rig.build(&[], &txs, two, hour), [At(0), At(1), Later]);
    assert_eq!(rig.build(&[], &txs, usize::MAX, Duration::ZERO), [At(0), Later, Later], "one always runs");
}

#[test]
fn forced_txs_take_only_the_gas_that_they_use() {
    let mut rig = Rig::new();
    let mut forced: Vec<Tx> = (0..120).map(|nonce| declaring(77, nonce, 60_000_000)).collect();
    forced.extend([Tx(Bytes::from_static(b"junk")), declaring(77, 0, 60_000_001)]);
    let statuses = rig.build_freely(&forced, &[transfer(0, 0, 9, 1)]);
    let expected = [vec![FilterStatus::Ok; 120], vec![FilterStatus::Remove; 2], vec![FilterStatus::At(122)]];
    assert_eq!(statuses, expected.concat());
}

#[test]
fn a_forced_tx_without_room_waits_and_is_not_skipped() {
    use FilterStatus::{At, Later, Ok};
    let burning = |nonce| {
        let tx = TxEip1559 { chain_id: CHAIN, nonce, max_fee_per_gas: FEE, ..TxEip1559::default() };
        Tx(Key::of(0).raw(TxEip1559 { gas_limit: 16_000_000, input: [0xfe].into(), ..tx }).0)
    };
    let forced = [burning(0), burning(1), burning(2), declaring(1, 0, 16_000_000), declaring(2, 0, 21_000)];
    assert_eq!(Rig::new().build_freely(&forced, &[transfer(3, 0, 9, 1)]), [Ok, Ok, Ok, Later, Later, At(5)]);
}

#[test]
fn a_forced_tx_that_runs_in_no_block_holds_up_nothing() {
    let forced = [declaring(0, 0, 21_000), declaring(1, 0, 60_000_000), declaring(2, 0, 21_000)];
    assert_eq!(Rig::new().build_freely(&forced, &[]), [FilterStatus::Ok; 3]);
}

/// Full nodes of every version derive from these statuses what the chain owes.
#[test]
fn the_filter_judges_forced_txs_by_declared_gas() {
    use FilterStatus::{Ok, Postpone, Remove};
    let txs = vec![declaring(77, 0, 40_000_000), declaring(77, 1, 60_000_001), declaring(77, 1, 40_000_000)];
    let statuses = now(Rig::new().engine.filter_txs(FilterTxs { txs, max_bytes: 1 << 20, forced: 3 }));
    assert_eq!(statuses.unwrap(), [Ok, Remove, Postpone]);
}

#[test]
fn a_large_block_has_the_same_hash_on_any_number_of_threads() {
    let (mut parallel, mut serial) = (Rig::new(), Rig::new());
    parallel.engine.shared.senders = parallel.engine.shared.senders.clone().on_threads(4);
    let txs: Vec<Tx> = (0..300).map(|number| transfer(number % 4, number / 4, 1_000 + number, 1)).collect();
    assert_eq!(parallel.execute(txs.clone()), serial.execute(txs));
    assert_eq!(parallel.hash(1), serial.hash(1));
    assert_eq!(parallel.balance(Key::of(1_299).address()), U256::from(ETHER));
}
