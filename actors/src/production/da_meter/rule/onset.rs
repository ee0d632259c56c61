//! Decides between the ends of two submissions whether a limit begins, from the one in flight and from the queue.

use super::{ASSUMED_RATE, Basis, Flight, Limit, MIN_TARGET_BYTES, Rule, SATURATED_RUN};

/// The delay that DA may have without consequence, if the pause is far away.
const GRACE: f64 = 10.0;
/// A smaller backlog or queue starts no limit, unless the pause is near.
const MIN_BACKLOG_BYTES: f64 = 131_072.0;

impl Rule {
    /// Records that this node builds the blocks.
    pub(crate) fn producing(&mut self) {
        let (lasted, last) = self.unlimited;
        let continues = self.limit.is_none() && self.now - last < self.period;
        self.unlimited = (if continues { lasted + self.now - last } else { 0.0 }, self.now);
    }

    /// Returns whether the size of the queue decides if DA is the limit.
    pub(crate) fn needs_queue(&self) -> bool {
        if let Some(limit) = self.limit {
            return limit.basis == Basis::Queue;
        }
        // An established leader has missed no limit. Its queue waits for something else, such as gas.
        let (lasted, last) = self.unlimited;
        let is_established = lasted > 4.0 * self.period && self.now - last < self.period;
        !is_established && self.flight.is_some() && self.saturated >= SATURATED_RUN
    }

    /// Records the bytes of the queued transactions that a block could take. A backlog does not grow under a limit, so a
    /// member that has missed the limit's start recognises it by these, for as long as they wait.
    pub(crate) fn queued(&mut self, bytes: f64) {
        if !self.needs_queue() {
            return;
        }
        if self.limit.is_some() {
            self.limit.take_if(|limit| bytes < limit.rate * self.period / 4.0);
        } else if bytes > MIN_BACKLOG_BYTES.max(self.best_rate() * self.period) {
            self.begin_limit(Basis::Queue, self.measured_rate());
        }
    }

    /// Begins a limit if the end of the submission in flight would come too late.
    pub(super) fn judge_flight(&mut self) {
        let (Some(flight), Some((_, oldest, _))) = (self.flight, self.blocks.front()) else { return };
        let age = self.now - oldest;
        let proven = self.proven_rate();
        let at_most = self.rate_at_most(flight);
        if self.heads_for_pause(flight) {
            self.begin_limit(Basis::Measured, proven.clamp(at_most / 2.0, at_most));
        } else if self.is_surge(flight, age) {
            self.begin_limit(Basis::Surge { proven }, self.best_rate());
        }
    }

    pub(super) fn begin_limit(&mut self, basis: Basis, rate: f64) {
        // Under a missed limit, each submission takes about a period. So may the first ones after a start.
        if basis != Basis::Queue && self.samples.len() > 2 {
            self.period = self.period.max(self.bounds.period(self.latency()));
        }
        let began = self.now;
        self.limit = Some(Limit {
            basis,
            began,
            rate,
            credit: 0.0,
            spent_at: began,
            reserve: 0.0,
            slack: 0.0,
            tight_rate: rate,
        });
    }

    /// Returns whether blocks outrun a submission that is slow because of its size, and the pause leaves no room to wait
    /// for more evidence. A failover loses a submission, which can double the lag.
    fn heads_for_pause(&self, flight: Flight) -> bool {
        let took = self.now - flight.began;
        let at_most = self.rate_at_most(flight);
        let proven = self.proven_rate();
        // In an outage, a submission takes longer without being larger. The first one has only the assumed rate
        // for comparison.
        let is_slow_by_size = if self.samples.is_empty() {
            took > self.period
                && at_most > ASSUMED_RATE / 4.0
                && self.pending > ASSUMED_RATE * self.bounds.max_lag / 4.0
        } else {
            took > 1.5 * self.latency() && at_most > 0.8 * proven
        };
        // A varying latency also makes long submissions, but rarely one that exceeds all recent ones in size and time.
        let is_record = self.samples.iter().all(|sample| flight.bytes > 1.1 * sample.bytes)
            && self.samples.iter().take(5).all(|sample| took > 1.1 * sample.took);
        let is_outrun = self.pending - flight.pending > (1.15 * flight.bytes).max(MIN_TARGET_BYTES);
        is_slow_by_size
            && is_record
            && is_outrun
            && self.pending > proven.max(at_most / 2.0) * self.bounds.max_lag / 4.0
    }

    /// Returns whether blocks have had twice DA's presumed rate for the `age` of the backlog, and still have.
    fn is_surge(&self, flight: Flight, age: f64) -> bool {
        let rate = self.best_rate();
        let is_urgent = self.pending > 2.0 * flight.bytes || self.pending > rate * self.bounds.max_lag / 3.0;
        if !self.is_late() || !is_urgent || self.pending <= 2.0 * rate * (age + self.bounds.block_time) {
            return false;
        }
        let recent = self.blocks.iter().rev().take_while(|(_, time, _)| self.now - time <= self.period);
        recent.map(|(.., bytes)| bytes).sum::<f64>() > 2.0 * rate * self.period.min(age)
    }

    /// Returns whether a considerable backlog has waited for DA itself, and for longer than usual.
    pub(super) fn is_late(&self) -> bool {
        let waited = self.blocks.front().map_or(0.0, |(_, oldest, _)| self.now - oldest.max(self.busy.0));
        let grace = GRACE.min(self.bounds.max_lag / 12.0).max(self.period);
        self.pending > MIN_BACKLOG_BYTES && (waited >= grace || self.pending > self.bounds.max_bytes / 2.0)
    }

    /// Returns the time of the shortest recent submission. It is infinite before the first one.
    fn latency(&self) -> f64 {
        self.samples.iter().map(|sample| sample.took).fold(f64::INFINITY, f64::min)
    }
}
