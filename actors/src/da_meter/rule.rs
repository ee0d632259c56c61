//! Derives a block's byte budget from the DA backlog and DA's measured rate. See `docs/adr/0070-blocks-follow-da.md`.
//!
//! There is no budget until DA has fallen behind. Then blocks get DA's rate, corrected by the backlog's distance from
//! its target: the bytes that DA takes in one *period*. Times are in seconds, and rates in bytes per second.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;

/// The period in DA blocks. A submission of that duration loses a fifth of DA's rate to a latency of one block.
const PERIOD_DA_BLOCKS: f64 = 5.0;
/// Lower bounds of the period, in blocks and in seconds.
const PERIOD_BLOCKS: f64 = 4.0;
const MIN_PERIOD: f64 = 2.5;
/// The delay that DA may have without consequence, if the pause is far away.
const GRACE: f64 = 10.0;
/// A smaller backlog or queue never starts a limit.
const MIN_BACKLOG_BYTES: f64 = 131_072.0;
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
}

#[derive(Clone, Copy, Debug)]
struct Limit {
    rate: f64,
    credit: f64,
    /// The assured bytes that recent blocks have not used.
    reserve: f64,
    /// The time for which DA has had room, less the time for which it was saturated.
    slack: f64,
    /// The rate when the slack was last zero.
    tight_rate: f64,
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
        // A debt ends when DA has room. One from before a fall of the rate could otherwise never be repaid.
        let credit = if is_saturated { limit.credit } else { limit.credit.max(0.0) };
        limit.credit = (credit + allowed * passed).min(most);
        limit.reserve = (limit.reserve + allowed * passed / 2.0).min(MAX_RESERVE_BYTES);
        limit.slack += if is_saturated { -passed } else { passed };
        // While the rate still rises, DA has room because of the budget, and not for lack of demand.
        if limit.slack <= 0.0 || limit.rate > 1.1 * limit.tight_rate {
            (limit.slack, limit.tight_rate) = (0.0, limit.rate);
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
            self.flight = Some(Flight { began: self.now, pending: self.pending });
            if self.now - self.busy.1 > self.period / PERIOD_DA_BLOCKS {
                (self.busy.0, self.saturated, self.growing) = (self.now, 0, 0);
            }
        }
    }

    /// Records that the data of all blocks up to `height` is on DA.
    pub(super) fn posted(&mut self, height: u64) {
        let count = self.blocks.partition_point(|(pending, ..)| *pending <= height);
        let bytes: f64 = self.blocks.drain(..count).map(|(.., bytes)| bytes).sum();
        self.pending -= bytes;
        let Some(flight) = self.flight.take_if(|_| count > 0) else { return };
        self.busy.1 = self.now;
        self.samples.truncate(MAX_SAMPLES - 1);
        self.samples.push_front(Sample { bytes, took: (self.now - flight.began).max(0.001) });
        self.fit_period();
        let (rate, growth) = (self.measured_rate(), self.pending - flight.pending);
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
        } else if self.growing >= (if is_near_pause { 2 } else { 4 }) && self.is_late() {
            self.fit_period_to_latency();
            self.begin_limit(rate);
        }
    }

    /// Returns whether the size of the queue decides if DA is the limit.
    pub(super) fn needs_queue(&self) -> bool {
        self.limit.is_none() && self.flight.is_some() && self.saturated >= SATURATED_RUN
    }

    /// Records the size of the queue. A backlog does not grow under a limit, so a member that has missed the limit's
    /// start recognises it by the transactions that wait.
    pub(super) fn queued(&mut self, bytes: f64) {
        if self.needs_queue() && bytes > MIN_BACKLOG_BYTES.max(self.best_rate() * self.period) {
            self.begin_limit(self.measured_rate());
        }
    }

    /// Returns the next block's budget, or `None` while DA keeps up.
    pub(super) fn decide(&mut self) -> Option<Budget> {
        if self.limit.is_none() {
            let rate = self.rate_in_surge()?;
            self.fit_period_to_latency();
            self.begin_limit(rate);
        }
        let Limit { rate, credit, reserve, .. } = self.limit?;
        let half = self.allowed_rate(rate) * self.bounds.block_time / 2.0;
        let assured = half.max(reserve).max(MIN_BLOCK_BYTES);
        Some(Budget { da_rate: rate, assured, credit })
    }

    fn begin_limit(&mut self, rate: f64) {
        self.limit = Some(Limit { rate, credit: 0.0, reserve: 0.0, slack: 0.0, tight_rate: rate });
    }

    /// Returns DA's presumed rate if blocks outrun it so far that the end of the submission would come too late.
    fn rate_in_surge(&self) -> Option<f64> {
        let (flight, (_, oldest, _)) = (self.flight.filter(|_| self.is_late())?, self.blocks.front()?);
        let rate = self.best_rate();
        let is_surge = self.pending > 2.0 * rate * (self.now - oldest + self.bounds.block_time);
        let is_outrun = self.pending > 2.0 * self.in_flight(flight);
        (is_surge && (is_outrun || self.pending > rate * self.bounds.max_lag / 3.0)).then_some(rate)
    }

    /// Returns whether a considerable backlog has waited for DA itself, and for longer than usual.
    fn is_late(&self) -> bool {
        let waited = self.blocks.front().map_or(0.0, |(_, oldest, _)| self.now - oldest.max(self.busy.0));
        let grace = GRACE.min(self.bounds.max_lag / 12.0).max(self.period);
        self.pending > MIN_BACKLOG_BYTES && (waited >= grace || self.pending > self.bounds.max_bytes / 2.0)
    }

    /// Takes the shortest submission before a limit for DA's latency. Under a limit, each one takes about a period.
    fn fit_period_to_latency(&mut self) {
        // The first samples after a start may already belong to a flood.
        if self.samples.len() > 2 {
            let latency = self.samples.iter().map(|sample| sample.took).fold(f64::INFINITY, f64::min);
            self.period = self.period.max(self.bounds.period(latency));
        }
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
        let (mut bytes, mut took) = (0.0, 0.0);
        for (index, sample) in self.samples.iter().enumerate() {
            if index < 2 || took < self.period / 2.0 {
                (bytes, took) = (bytes + sample.bytes, took + sample.took);
            }
        }
        if took > 0.0 { bytes / took } else { ASSUMED_RATE }
    }

    /// Returns the best recent rate, which an outage does not lower.
    fn best_rate(&self) -> f64 {
        self.samples.iter().take(5).map(|sample| sample.bytes / sample.took).fold(ASSUMED_RATE, f64::max)
    }

    fn in_flight(&self, flight: Flight) -> f64 {
        flight.pending.min(self.bounds.submission_bytes)
    }

    /// Returns the pending bytes without those that DA has presumably received. This removes the sawtooth of
    /// submissions, which would make the budget oscillate.
    fn backlog(&self, rate: f64) -> f64 {
        let received = |flight: Flight| self.in_flight(flight).min(rate * (self.now - flight.began));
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
        let at_most = |flight: Flight| self.in_flight(flight) / (self.now - flight.began).max(0.001);
        let rate = self.flight.map_or(measured, at_most).min(measured).max(measured * MIN_SHARE);
        (rate + (self.target(rate) - self.backlog(rate)) / self.period).max(rate * MIN_SHARE)
    }
}
