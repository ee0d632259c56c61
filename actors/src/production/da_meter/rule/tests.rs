//! Runs the rule against a model of the data lane, which has one submission in flight.

use super::*;

const STEP: f64 = 0.05;
const FAST: Bounds = Bounds {
    block_time: 0.5,
    da_block_time: 0.5,
    max_lag: 5e4,
    max_bytes: f64::INFINITY,
    submission_bytes: 5e6,
};
const CELESTIA: Bounds = Bounds { block_time: 1.0, da_block_time: 2.6, ..FAST };

struct Model {
    rule: Rule,
    step: u64,
    tx_bytes: f64,
    batch_delay: f64,
    queue: f64,
    /// The last height of the submission in flight, its unsent bytes, and the latency that it has had.
    flight: Option<(u64, f64, f64)>,
    /// The time before which no submission begins.
    posts_from: f64,
}

#[derive(Debug, Default)]
struct Seen {
    rate: f64,
    lag: f64,
    /// The share of the time with a limit.
    limited: f64,
    /// The most bytes that a block has left in the queue.
    left: f64,
}

impl Model {
    fn new(bounds: Bounds) -> Self {
        Self {
            rule: Rule::new(bounds),
            step: 0,
            tx_bytes: 2e4,
            batch_delay: 0.0,
            queue: 0.0,
            flight: None,
            posts_from: 0.0,
        }
    }

    /// Loses the submission in flight. The next leader searches for it before it posts again.
    fn fail_over(&mut self) {
        self.flight = None;
        self.posts_from = self.rule.now + 3.0;
    }

    fn run(&mut self, seconds: f64, demand: f64, da_rate: f64, latency: f64) -> Seen {
        let rule = &mut self.rule;
        let mut seen = Seen::default();
        let end = rule.now + seconds;
        while rule.now < end {
            self.step += 1;
            rule.advance(self.step as f64 * STEP);
            self.queue = (self.queue + demand * STEP).min(2e7);
            rule.queued(self.queue);
            let budget = rule.decide();
            rule.producing();
            if (rule.now + STEP / 2.0) % rule.bounds.block_time < STEP {
                let txs = match budget {
                    Some(budget) if budget.credit > 0.0 => {
                        (budget.credit.max(budget.assured) / self.tx_bytes).ceil()
                    }
                    Some(budget) => budget.assured / self.tx_bytes,
                    None => f64::INFINITY,
                };
                let bytes = txs.min(self.queue.min(4e6) / self.tx_bytes).floor() * self.tx_bytes;
                if bytes > 0.0 {
                    self.queue -= bytes;
                    rule.committed(self.step, 0.0, bytes);
                }
                seen.left = seen.left.max(self.queue);
            }
            if let Some((height, unsent, waited)) = &mut self.flight {
                let sent = unsent.min(da_rate * STEP);
                *unsent -= sent;
                seen.rate += sent / seconds;
                *waited += if *unsent > 0.0 { 0.0 } else { STEP };
                if *waited > latency {
                    rule.posted(*height);
                    self.flight = None;
                }
            }
            let is_due =
                budget.is_some() || rule.pending >= 4e6 || rule.now - rule.busy.1 >= self.batch_delay;
            if self.flight.is_none() && is_due && rule.now >= self.posts_from {
                let most = rule.new_flight().bytes;
                let sums = rule.blocks.iter().scan(0.0, |sum, (height, _, bytes)| {
                    *sum += bytes;
                    (*sum <= most).then_some((*height, *sum, 0.0))
                });
                self.flight = sums.last();
                rule.resubmitting();
                rule.submitting();
            }
            seen.lag = seen.lag.max(rule.blocks.front().map_or(0.0, |(_, time, _)| rule.now - time));
            seen.limited += budget.map_or(0.0, |_| STEP / seconds);
        }
        seen
    }
}

#[test]
fn a_flood_is_limited_before_a_near_pause() {
    for demand in [1.1e5, 1.5e5, 2e5, 3e5, 4e5, 5e5, 7e5] {
        let seen = Model::new(Bounds { max_lag: 30.0, ..FAST }).run(200.0, demand, 1e5, 0.0);
        assert!(seen.lag < 25.0 && seen.rate > 9e4, "{demand}: {seen:?}");
    }
}

#[test]
fn blocks_follow_a_rate_that_changes_tenfold() {
    for (bounds, batch_delay, tx_bytes) in
        [(FAST, 0.0, 200.0), (FAST, 30.0, 2e4), (CELESTIA, 0.0, 1.2e5), (CELESTIA, 30.0, 200.0)]
    {
        let mut model = Model { tx_bytes, batch_delay, ..Model::new(bounds) };
        let period = bounds.period(0.0);
        let latency = bounds.da_block_time;
        for rate in [3e5, 3e4, 3e5, 3e4] {
            let change = model.run(60.0 * period, 1.5e6, rate, latency);
            let level = model.run(100.0 * period, 1.5e6, rate, latency);
            assert!(change.rate > 0.7 * rate && change.lag < 30.0 * period, "{rate} {period}: {change:?}");
            assert!(level.rate > 0.7 * rate && level.lag < 3.0 * period && level.limited > 0.99, "{level:?}");
        }
        model.queue = 0.0;
        model.run(8.0 * period, 3e3, 3e4, latency);
        assert_eq!(model.rule.decide(), None, "the flood has ended");
    }
}

#[test]
fn full_submissions_stay_full() {
    for max_bytes in [f64::INFINITY, 6e7] {
        let mut model = Model::new(Bounds { max_bytes, ..CELESTIA });
        model.run(300.0, 5e6, 1e9, 5.2);
        let seen = model.run(600.0, 5e6, 1e9, 5.2);
        assert!(seen.rate > 0.8 * 5e6 / 5.2 && seen.lag < 30.0 && seen.limited > 0.99, "{seen:?}");
    }
}

#[test]
fn outages_batches_and_latency_limit_no_ordinary_chain() {
    for (bounds, batch_delay) in [(FAST, 0.0), (FAST, 30.0), (CELESTIA, 0.0), (CELESTIA, 600.0)] {
        for demand in [1e3, 3e4, 1e5] {
            let mut model = Model { tx_bytes: 200.0, batch_delay, ..Model::new(bounds) };
            for (seconds, rate, latency) in
                [(900.0, 4e5, 1.0), (120.0, 0.0, 1.0), (300.0, 4e5, 1.0), (900.0, 4e5, 20.0)]
            {
                let seen = model.run(seconds, demand, rate, latency);
                assert!(seen.limited <= 0.0, "{demand} {batch_delay} {rate} {latency}: {seen:?}");
            }
        }
    }
}

#[test]
fn a_surge_that_da_takes_is_not_limited() {
    for batch_delay in [0.0, 30.0] {
        let mut model = Model { tx_bytes: 200.0, batch_delay, ..Model::new(CELESTIA) };
        model.run(100.0, 200.0, 1e9, 5.2);
        let seen = model.run(300.0, 7e5, 1e9, 5.2);
        assert!(seen.limited <= 0.0, "{seen:?}");
    }
}

#[test]
fn a_high_latency_does_not_empty_the_blocks() {
    for latency in (5..20).chain([26, 35, 50]).map(f64::from) {
        let mut model = Model { tx_bytes: 200.0, ..Model::new(CELESTIA) };
        model.run(200.0, 3e6, 1e9, 2.6);
        model.run(40.0 * latency, 3e6, 1e9, latency);
        let seen = model.run(40.0 * latency, 3e6, 1e9, latency);
        assert!(seen.rate > 0.7 * 5e6 / latency && seen.lag < 5.0 * latency, "{latency}: {seen:?}");
    }
}

#[test]
fn a_latency_near_the_period_leaves_no_limit() {
    let near_pause = Bounds { block_time: 0.1, max_lag: 30.0, ..CELESTIA };
    for (bounds, latencies, usual) in [(CELESTIA, 6..20, 3e4), (near_pause, 4..10, 5e3)] {
        for latency in latencies.map(f64::from) {
            let mut model = Model { tx_bytes: 200.0, ..Model::new(bounds) };
            model.run(300.0, usual, 1e9, latency);
            let rise = model.run(600.0, 5.0 * usual, 1e9, latency);
            assert!(rise.rate > 4.5 * usual && rise.lag < 3.0 * latency, "{latency}: {rise:?}");
            let level = model.run(300.0, 5.0 * usual, 1e9, latency);
            assert!(level.limited <= 0.0, "{latency}: {level:?}");
        }
    }
}

#[test]
fn a_medium_transaction_does_not_wait_for_a_repayment() {
    let mut model = Model { tx_bytes: 1.2e5, ..Model::new(CELESTIA) };
    model.run(900.0, 5e4, 1e4, 2.6);
    let mut waited = 0;
    for _ in 0..600 {
        model.run(0.99, 5e4, 1e4, 2.6);
        let budget = model.rule.decide().expect("the flood lasts");
        waited = if budget.credit > 0.0 || budget.assured >= 4e3 { 0 } else { waited + 1 };
        assert!(waited <= 4, "{budget:?}");
    }
}

#[test]
fn a_restarted_member_recognises_the_limit_by_its_queue() {
    for (pending, queued, expected) in [(3e5, 5e6, Some(1e5)), (3e5, 5e4, None), (5e4, 5e6, None)] {
        let mut rule = Rule::new(FAST);
        rule.committed(9, 3.0, pending);
        rule.resume(2.5e5, 2.5);
        rule.submitting();
        rule.queued(queued);
        assert_eq!(rule.decide().map(|budget| budget.da_rate), expected);
    }
}

#[test]
fn an_outage_after_a_slow_submission_starts_no_limit() {
    let mut model = Model { tx_bytes: 200.0, ..Model::new(CELESTIA) };
    for (seconds, latency) in [(60.0, 3.0), (13.0, 12.0), (61.0, 60.0), (60.0, 3.0)] {
        let seen = model.run(seconds, 5e4, 1e9, latency);
        assert!(seen.limited <= 0.0, "{latency}: {seen:?}");
    }
}

#[test]
fn a_burst_in_an_outage_delays_no_ordinary_traffic() {
    for (bounds, latency) in [(FAST, 0.4), (CELESTIA, 3.0)] {
        for (usual, burst) in [(5e3, 7e5), (5e3, 3e6), (5e4, 3e6)] {
            for (before, after) in
                [(0.0, 60.0), (2.0, 60.0), (9.0, 5.0), (9.0, 200.0), (16.0, 5.0), (16.0, 200.0)]
            {
                let mut model = Model { tx_bytes: 1e3, ..Model::new(bounds) };
                model.run(60.0, usual, 1e6, latency);
                model.run(before, usual, 0.0, latency);
                model.queue += burst;
                for (seconds, rate) in [(after, 0.0), (60.0, 1e6)] {
                    let seen = model.run(seconds, usual, rate, latency);
                    assert!(
                        seen.left <= 2.0 * usual,
                        "{latency} {usual} {burst} {before} {after} {rate}: {seen:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn a_flood_in_an_outage_stays_limited() {
    let mut model = Model::new(FAST);
    model.run(60.0, 5e3, 1e6, 0.4);
    model.run(15.0, 1e6, 0.0, 0.4);
    let pending = model.rule.pending;
    assert!(model.run(300.0, 1e6, 0.0, 0.4).limited > 0.99);
    assert!(model.rule.pending - pending < 300.0 * 1e5);
}

#[test]
fn a_failover_in_a_flood_stays_below_a_near_pause() {
    for rate in [1e4, 3e4, 1e5] {
        for excess in [1.5, 2.0, 3.0, 4.0] {
            for (start, failover) in
                [1, 5, 9].into_iter().flat_map(|start| (1..45).map(move |failover| (start, failover)))
            {
                let mut model = Model { tx_bytes: 4e3, ..Model::new(Bounds { max_lag: 35.0, ..FAST }) };
                model.run(f64::from(start) * STEP, 0.0, rate, 0.3);
                let before = model.run(f64::from(failover), excess * rate, rate, 0.3);
                model.fail_over();
                let after = model.run(60.0, excess * rate, rate, 0.3);
                assert!(before.lag.max(after.lag) < 35.0, "{rate} {excess} {start} {failover}: {after:?}");
            }
        }
    }
}

#[test]
fn a_limit_from_the_queue_ends_with_the_queue() {
    let mut rule = Rule::new(FAST);
    rule.committed(9, 3.0, 3e5);
    rule.resume(2.5e5, 2.5);
    rule.submitting();
    for (queued, is_limited) in [(5e6, true), (2e5, true), (1e4, false)] {
        rule.queued(queued);
        assert_eq!(rule.decide().is_some(), is_limited, "{queued}");
    }
}

#[test]
fn an_established_leader_takes_no_limit_from_its_queue() {
    let mut model = Model { tx_bytes: 4e3, ..Model::new(FAST) };
    model.run(30.0, 2e4, 1e9, 2.4);
    model.rule.queued(5e6);
    assert!(model.run(60.0, 6e4, 1e9, 2.4).limited <= 0.0);
}

#[test]
fn a_varying_latency_near_the_pause_rarely_starts_a_limit() {
    let mut model = Model { tx_bytes: 200.0, ..Model::new(Bounds { max_lag: 50.0, ..CELESTIA }) };
    let mut state = 7_u32;
    let mut random = || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        f64::from(state) / f64::from(u32::MAX)
    };
    let runs = (0..500).map(|_| model.run(10.0, 2e4 * (0.5 + random()), 1e9, 3.0 + 7.0 * random()));
    let limited = runs.map(|seen| seen.limited).sum::<f64>() / 500.0;
    assert!(limited < 0.03, "{limited}");
}
