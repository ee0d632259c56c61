//! Tests when the executor builds blocks, and which timestamps they get.

use super::*;

#[test]
fn block_timestamps_increase_even_with_a_frozen_clock() {
    sim_run(1, || async {
        let rig = Rig::new();
        let _executor = rig.start();
        pass(1_000).await;
        let times: Vec<Timestamp> =
            rig.proposed.take().iter().map(|proposal| proposal.block.header().time).collect();
        assert!(times.len() > 5);
        assert!(times.windows(2).all(|pair| pair[0] < pair[1]), "E8: {times:?}");
    });
}

#[test]
fn timestamps_rise_by_whole_seconds_if_the_engine_requires_it() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.rising_seconds = true;
        let _executor = rig.start();
        pass(10_000).await;
        let proposed = rig.proposed.take();
        let seconds: Vec<u64> =
            proposed.iter().map(|proposal| proposal.block.header().time.0 / 1_000_000_000).collect();
        assert!(seconds.len() > 3, "{seconds:?}");
        assert!(seconds.windows(2).all(|pair| pair[0] < pair[1]), "E8: {seconds:?}");
    });
}

#[test]
fn missed_slots_are_made_up_only_after_a_short_stall() {
    sim_run(1, || async {
        for (stall, expected) in [(5, 100..=101), (40, 60..=63)] {
            let mut rig = Rig::new();
            rig.config.block_time = Duration::from_millis(1);
            let _executor = rig.start_at(world());
            pass(20).await;
            tokio::time::advance(Duration::from_millis(stall)).await;
            pass(80 - stall).await;
            let made = rig.proposed.count();
            assert!(expected.contains(&made), "{made} blocks in 100 slots with a stall of {stall}");
        }
    });
}

/// The executor waits for a signature, with a timeout. Here the signature and the timeout arrive at the same
/// instant. The executor must still start the next block only once.
#[test]
fn a_simultaneous_signature_and_timeout_start_only_one_block() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.block_time = Duration::from_millis(1);
        rig.links.sign = SlowSigner { slow: 0..=0, others: 5 }.start().recipient();
        let _executor = rig.start_at(world());
        pass(300).await;
        let heights: Vec<u64> = rig.proposed.take().iter().map(|asked| asked.block.height().0).collect();
        assert!(heights.len() > 20, "{} blocks", heights.len());
        assert!(heights.windows(2).all(|pair| pair[1] == pair[0] + 1), "{heights:?}");
    });
}

#[test]
fn lazy_mode_waits_for_transactions_or_the_lazy_interval() {
    sim_run(1, || async {
        let mut rig = Rig::new();
        rig.config.lazy = true;
        rig.links.await_txs = NeverReplies.start().recipient();
        let _executor = rig.start();
        pass(9_000).await;
        assert!(rig.proposed.count() <= 1, "{} blocks without transactions", rig.proposed.count());
        pass(30_000).await;
        assert!((3..=5).contains(&rig.proposed.count()), "{} blocks", rig.proposed.count());
    });
}

/// Starts an executor `ago_ms` milliseconds after the last block's timestamp. Returns how many milliseconds
/// pass until its first proposal.
fn first_proposal_after(ago_ms: i64) -> u64 {
    sim_run(1, move || async move {
        let rig = Rig::new();
        rig.stage.grow(2);
        let shows = Timestamp(rig.stage.tip().time.0.saturating_add_signed(ago_ms * 1_000_000));
        let clock = World::new(Arc::new(SimClock::showing(shows)), 1);
        // The engine has executed the tip.
        let mut links = rig.links.clone();
        links.position = engine_at_tip(&rig.stage);
        let rig = Rig { links, ..rig };
        let began = tokio::time::Instant::now();
        let _executor = rig.start_at(clock);
        while rig.proposed.count() == 0 {
            pass(1).await;
            assert!(began.elapsed() < Duration::from_secs(1), "no block within a second");
        }
        u64::try_from(began.elapsed().as_millis()).expect("short")
    })
}

#[test]
fn a_new_leaders_first_block_is_due_a_block_time_after_the_last() {
    for (ago, expected) in [(30, 70), (90, 10), (100, 0), (5_000, 0)] {
        let took = first_proposal_after(ago);
        assert!((expected..=expected + 4).contains(&took), "{ago} ms after the last: {took}, not {expected}");
    }
}

#[test]
fn a_clock_that_lags_does_not_delay_the_first_block() {
    for ago in [-3_600_000, -60] {
        let took = first_proposal_after(ago);
        assert!(took <= 4, "A18, L4: {took}");
    }
}
