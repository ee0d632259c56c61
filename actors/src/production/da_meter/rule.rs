//! Derives a block's byte budget from the DA backlog and DA's measured rate. See `docs/adr/0070-blocks-follow-da.md`.
//!
//! There is no budget until DA has fallen behind. Then blocks get DA's rate, corrected by the backlog's distance from
//! its target: the bytes that DA takes in one *period*. Times are in seconds, and rates in bytes per second.
//!
//! `onset.rs` decides when a limit begins.

mod onset;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

/// The period in DA blocks. A submission of that duration loses a fifth of DA's rate to a latency of one block.
const PERIOD_DA_BLOCKS: f64 = 5.0;
/// Lower bounds of the period, in blocks and in seconds.
const PERIOD_BLOCKS: f64 = 4.0;
const MIN_PERIOD: f64 = 2.5;
const MIN_TARGET_BYTES: f64 = 16_384.0;
/// The rate that DA is assumed to reach. The small submissions of a quiet chain measure only latency.
const ASSUMED_RATE: f64 = 16_384.0;
/// The share of DA's rate that blocks keep while a backlog drains.
const MIN_SHARE: f64 = 0.25;
/// The share of its target from which a backlog keeps DA saturated.
const SATURATED_SHARE: f64 = 0.75;
/// The number of submissions after which saturation is no accident.
const SATURATED_RUN: u64 = 2;
/// Every block has room for about a header's size, which holds a few transfers.
const MIN_BLOCK_BYTES: f64 = 512.0;
/// The largest transaction that need not wait until another one's overdraft is repaid.
const MAX_RESERVE_BYTES: f64 = 16_384.0;
/// The multiple of DA's proven rate that blocks keep in a surge. Ordinary traffic may have used all of that rate.
const SURGE_HEADROOM: f64 = 1.5;
const MAX_SAMPLES: usize = 16;

/// The settings from which the rule derives its thresholds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub(super) block_time: f64,
    pub(super) da_block_time: f64,
    /// The lag at which production pauses, or forced transactions miss their deadline. May be infinite.
    pub(super) max_lag: f64,
    /// The backlog at which production pauses. May be infinite.
    pub(super) max_bytes: f64,
    pub(super) submission_bytes: f64,
}

impl Bounds {
    /// Finality lags by up to two periods, which must leave room before the pause. A period near DA's latency would
    /// shrink the blocks without reducing that lag, so it may use most of that room.
    fn period(&self, latency: f64) -> f64 {
        let usual = (PERIOD_DA_BLOCKS * self.da_block_time).max(PERIOD_BLOCKS * self.block_time);
        let longest = (1.5 * latency).clamp(0.25 * self.max_lag, 0.45 * self.max_lag);
        usual.max(2.0 * latency).max(MIN_PERIOD).min(longest)
    }
}

/// The limit for the next block.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Budget {
    pub(super) da_rate: f64,
    /// The bytes that a block gets even while it repays an overdraft.
    pub(super) assured: f64,
    /// The unspent bytes. Negative after an overdraft.
    pub(super) credit: f64,
    pub(super) submission_bytes: f64,
}

/// A completed submission.
#[derive(Clone, Copy, Debug)]
struct Sample {
    bytes: f64,
    took: f64,
}

/// A submission in flight.
#[derive(Clone, Copy, Debug)]
struct Flight {
    began: f64,
    /// The pending bytes when it began.
    pending: f64,
    /// Its presumed size.
    bytes: f64,
}

/// The evidence for a limit.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Basis {
    /// Submissions have shown DA's rate.
    Measured,
    /// Blocks outran a late submission. DA may only be down, and has carried the rate `proven` before.
    Surge { proven: f64 },
    /// Ready transactions wait beside a saturated lane, presumably because of a limit that this member has missed.
    Queue,
}

#[derive(Clone, Copy, Debug)]
struct Limit {
    basis: Basis,
    began: f64,
    rate: f64,
    credit: f64,
    /// The last time without credit.
    spent_at: f64,
    /// The assured bytes that recent blocks have not used.
    reserve: f64,
    /// The time for which DA has had room, less the time for which it was saturated.
    slack: f64,
    /// The rate when the slack was last zero.
    tight_rate: f64,
}

impl Limit {
    const fn is_surge(&self) -> bool {
        matches!(self.basis, Basis::Surge { .. })
    }
}

/// The data lane's history as the log shows it, and the limit that follows from it.
#[derive(Debug)]
pub(super) struct Rule {
    bounds: Bounds,
    now: f64,
    period: f64,
    /// Height, time and bytes of each block whose transactions are not on DA. The pause bounds their number.
    blocks: VecDeque<(u64, f64, f64)>,
    pending: f64,
    flight: Option<Flight>,
    /// The start and the last completion of the current run of back-to-back submissions.
    busy: (f64, f64),
    /// Newest first.
    samples: VecDeque<Sample>,
    /// The number of consecutive submissions that left DA saturated.
    saturated: u64,
    /// The number of the last of these during which the backlog grew.
    growing: u64,
    /// The time for which this node has been building blocks without a limit, and when it last did.
    unlimited: (f64, f64),
    limit: Option<Limit>,
}

impl Rule {
    /// Creates the rule at time zero.
    pub(super) fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            now: 0.0,
            period: bounds.period(0.0),
            blocks: VecDeque::new(),
            pending: 0.0,
            flight: None,
            busy: (f64::NEG_INFINITY, 0.0),
            samples: VecDeque::new(),
            saturated: 0,
            growing: 0,
            unlimited: (0.0, f64::NEG_INFINITY),
            limit: None,
        }
    }

    /// Continues after a restart. The blocks of the last recorded submission had `bytes`, and spanned the time `took`.
    pub(super) fn resume(&mut self, bytes: f64, took: f64) {
        self.samples.push_front(Sample { bytes, took });
        self.saturated =
            if self.is_saturated(self.pending, self.measured_rate()) { SATURATED_RUN } else { 0 };
    }

    /// Advances the time. The following events happen at `now`.
    pub(super) fn advance(&mut self, now: f64) {
        let passed = now - std::mem::replace(&mut self.now, now);
        let Some(mut limit) = self.limit else { return };
        let allowed = self.allowed_rate(limit.rate);
        let most = allowed * (2.0 * self.bounds.block_time).max(0.5);
        let is_saturated = self.is_saturated(self.backlog(limit.rate), limit.rate);
        if limit.credit <= 0.0 {
            limit.spent_at = now;
        }
        // A debt ends when DA has room. One from before a fall of the rate could otherwise never be repaid.
        let credit = if is_saturated { limit.credit } else { limit.credit.max(0.0) };
        limit.credit = (credit + allowed * passed).min(most);
        limit.reserve = (limit.reserve + allowed * passed / 2.0).min(MAX_RESERVE_BYTES);
        // DA is back, and does not take the surge quickly.
        if limit.is_surge() && self.busy.1 > limit.began && now - self.busy.1 > 2.0 * self.period {
            limit.basis = Basis::Measured;
        }
        // An outage keeps the backlog high, so the end of a surge shows only in a budget that blocks do not spend.
        let has_surge_ended = limit.is_surge() && now - limit.spent_at > self.period;
        limit.slack += if is_saturated && !has_surge_ended { -passed } else { passed };
        // While the rate still rises, DA has room because of the budget, and not for lack of demand.
        if limit.slack <= 0.0 || limit.rate > 1.1 * limit.tight_rate {
            limit.slack = 0.0;
            limit.tight_rate = limit.rate;
        }
        self.limit = (limit.slack < 3.0 * self.period).then_some(limit);
    }

    /// Records a block with transactions that was committed `age` ago.
    pub(super) fn committed(&mut self, height: u64, age: f64, bytes: f64) {
        self.blocks.push_back((height, self.now - age, bytes));
        self.pending += bytes;
        if let Some(limit) = &mut self.limit {
            // Forced transactions ignore the budget, and must not pile up a debt without bound.
            let lowest = limit.credit.min(-bytes.max(limit.rate * self.period));
            limit.credit = (limit.credit - bytes).max(lowest);
            limit.reserve = (limit.reserve - bytes).max(0.0);
        }
    }

    /// Records that a submission is in flight. Until then, pending bytes only wait for their batch.
    pub(super) fn submitting(&mut self) {
        if self.flight.is_none() && !self.blocks.is_empty() {
            self.flight = Some(self.new_flight());
            if self.now - self.busy.1 > self.period / PERIOD_DA_BLOCKS {
                self.busy.0 = self.now;
                self.saturated = 0;
                self.growing = 0;
            }
        }
    }

    /// Records that the submission in flight was lost, and another one has begun. The lost time is no measure of DA.
    pub(super) fn resubmitting(&mut self) {
        if self.flight.is_some() {
            self.flight = Some(self.new_flight());
        }
    }

    /// Records that the data of all blocks up to `height` is on DA.
    pub(super) fn posted(&mut self, height: u64) {
        let count = self.blocks.partition_point(|(pending, ..)| *pending <= height);
        let bytes: f64 = self.blocks.drain(..count).map(|(.., bytes)| bytes).sum();
        self.pending -= bytes;
        let Some(flight) = self.flight.take_if(|_| count > 0) else { return };
        let previous_end = std::mem::replace(&mut self.busy.1, self.now);
        self.samples.truncate(MAX_SAMPLES - 1);
        self.samples.push_front(Sample { bytes, took: (self.now - flight.began).max(0.001) });
        self.fit_period();
        let rate = self.measured_rate();
        let growth = self.pending - flight.pending;
        let is_saturated = self.is_saturated(self.pending, rate) && growth > -bytes / 2.0;
        self.saturated = if is_saturated { self.saturated + 1 } else { 0 };
        self.growing = if is_saturated && growth > 0.0 { self.growing + 1 } else { 0 };
        // An outage or a higher latency raises the backlog once, and by chance again. A lack of throughput keeps
        // raising it. Near the pause there is no time to distinguish them.
        let is_near_pause =
            self.pending > (self.best_rate() * self.bounds.max_lag / 4.0).min(self.bounds.max_bytes / 2.0);
        if let Some(limit) = &mut self.limit {
            // The newest submission shows a rise first. It may also be an outlier.
            limit.rate = (bytes / self.samples[0].took).clamp(rate, 2.0 * rate);
            // A submission far below the proven rate may only measure an outage. The next one carries the surge.
            if let Basis::Surge { proven } = limit.basis
                && (previous_end > limit.began || limit.rate > proven / 2.0)
            {
                limit.basis = Basis::Measured;
            }
        } else if self.growing >= (if is_near_pause { 2 } else { 4 }) && self.is_late() {
            self.begin_limit(Basis::Measured, rate);
        }
    }

    /// Returns the next block's budget, or `None` while DA keeps up.
    pub(super) fn decide(&mut self) -> Option<Budget> {
        if self.limit.is_none() {
            self.judge_flight();
        }
        let Limit { rate, credit, reserve, .. } = self.limit?;
        let half = self.allowed_rate(rate) * self.bounds.block_time / 2.0;
        let assured = half.max(reserve).max(MIN_BLOCK_BYTES);
        Some(Budget { da_rate: rate, assured, credit, submission_bytes: self.submission_bytes() })
    }

    /// Lengthens the period if DA's latency exceeds it, which shows in smaller submissions that take just as long.
    /// A shorter period would shrink the blocks for nothing.
    fn fit_period(&mut self) {
        let Some(new) = self.samples.front() else { return };
        let is_alike =
            |old: &&Sample| old.took > self.period && old.took.min(new.took) > 0.7 * old.took.max(new.took);
        let has_shrunk = |old: &Sample| {
            new.bytes < (0.75 * old.bytes * (new.took / old.took).min(1.0)).max(2.0 * MIN_TARGET_BYTES)
        };
        let longest = self.samples.iter().take(3).map(|sample| sample.took).fold(0.0, f64::max);
        if self.limit.is_some() && self.samples.iter().take_while(is_alike).skip(2).any(has_shrunk) {
            self.period = self.bounds.period(new.took);
        } else if PERIOD_DA_BLOCKS * longest < self.period {
            self.period = self.bounds.period(PERIOD_DA_BLOCKS * longest / 2.0);
        }
    }

    /// Returns the rate of the latest submissions that together took half a period. They are at least two, because a
    /// large and a small one can alternate, and each would then reinforce the pattern.
    fn measured_rate(&self) -> f64 {
        let mut bytes = 0.0;
        let mut took = 0.0;
        for (index, sample) in self.samples.iter().enumerate() {
            if index < 2 || took < self.period / 2.0 {
                bytes += sample.bytes;
                took += sample.took;
            }
        }
        if took > 0.0 { bytes / took } else { ASSUMED_RATE }
    }

    /// Returns the best recent rate, which an outage does not lower.
    fn proven_rate(&self) -> f64 {
        self.samples.iter().take(5).map(|sample| sample.bytes / sample.took).fold(0.0, f64::max)
    }

    fn best_rate(&self) -> f64 {
        self.proven_rate().max(ASSUMED_RATE)
    }

    /// Returns the highest rate that the submission in flight can still reach.
    fn rate_at_most(&self, flight: Flight) -> f64 {
        flight.bytes / (self.now - flight.began).max(0.001)
    }

    fn new_flight(&self) -> Flight {
        // A block is never split.
        let first = self.blocks.front().map_or(0.0, |(.., bytes)| *bytes);
        Flight {
            began: self.now,
            pending: self.pending,
            bytes: self.pending.min(self.submission_bytes()).max(first),
        }
    }

    /// Returns the maximum size of a submission. Under a limit, there must be time to repeat one before the pause.
    fn submission_bytes(&self) -> f64 {
        let Some(limit) = self.limit else { return self.bounds.submission_bytes };
        let longest = (self.bounds.max_lag / 8.0).max(2.0 * self.period);
        (limit.rate.max(self.proven_rate()) * longest)
            .max(2.0 * MIN_TARGET_BYTES)
            .min(self.bounds.submission_bytes)
    }

    /// Returns the pending bytes without those that DA has presumably received. This removes the sawtooth of
    /// submissions, which would make the budget oscillate.
    fn backlog(&self, rate: f64) -> f64 {
        let received = |flight: Flight| flight.bytes.min(rate * (self.now - flight.began));
        self.pending - self.flight.map_or(0.0, received)
    }

    fn target(&self, rate: f64) -> f64 {
        (rate * self.period).min(self.bounds.max_bytes / 3.0).max(MIN_TARGET_BYTES)
    }

    fn is_saturated(&self, backlog: f64, rate: f64) -> bool {
        backlog >= SATURATED_SHARE * self.target(rate)
    }

    fn allowed_rate(&self, measured: f64) -> f64 {
        // An overdue submission shows that the rate has fallen. It may also be an outage, so blocks keep a share.
        let at_most = self.flight.map_or(measured, |flight| self.rate_at_most(flight));
        let rate = at_most.min(measured).max(measured * MIN_SHARE);
        let allowed = (rate + (self.target(rate) - self.backlog(rate)) / self.period).max(rate * MIN_SHARE);
        allowed.max(self.ordinary_rate(at_most))
    }

    /// Returns the rate that blocks keep in a surge, so that ordinary traffic continues until DA's rate is known.
    fn ordinary_rate(&self, at_most: f64) -> f64 {
        let Some(Limit { basis: Basis::Surge { proven }, .. }) = self.limit else { return 0.0 };
        // Smaller blocks do not postpone the pause while DA is down.
        let seems_down = at_most < proven * MIN_SHARE;
        let is_pause_far =
            self.pending < (self.best_rate() * self.bounds.max_lag).min(self.bounds.max_bytes) / 8.0;
        if seems_down || is_pause_far { SURGE_HEADROOM * proven } else { 0.0 }
    }
}
