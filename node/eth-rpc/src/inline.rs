//! Limits the time that the server's own threads spend on checking transactions, or on attempts at reads.
//!
//! Passing one transaction to another thread and back costs as much as checking it. But a flood must not
//! delay the other connections, or take the cores from the blocks (P11). Checks beyond the limit therefore run in a slot.

use std::time::Duration;

use baton_messages::sync::Mutex;
use tokio::time::Instant;

/// The checks may take one part in this many of one thread's time.
const PARTS: u32 = 4;

/// The period whose share can be spent at once.
const BURST: Duration = Duration::from_millis(40);

/// The charge for a refused transaction. It limits those that reach the leader without a check of funds to 100 a second.
const REFUSAL: Duration = Duration::from_micros(2_500);

/// A share of the threads' time.
#[derive(Debug)]
pub(super) struct InlineShare {
    /// The time at which the work so far is within its share.
    settled: Mutex<Instant>,
    factor: u32,
}

impl InlineShare {
    pub(super) fn new() -> Self {
        Self::times(1)
    }

    /// Creates a share that is `factor` times as large, for a server with many threads. `factor` must not be zero.
    pub(super) fn times(factor: u32) -> Self {
        Self { settled: Mutex::new(Instant::now()), factor }
    }

    pub(super) fn has_room(&self, now: Instant) -> bool {
        *self.settled.lock() < now + BURST
    }

    pub(super) fn charge(&self, began: Instant, took: Duration) {
        let mut settled = self.settled.lock();
        *settled = began.max(*settled) + took * PARTS / self.factor;
    }

    pub(super) fn charge_refusal(&self, began: Instant) {
        self.charge(began, REFUSAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_gets_a_quarter_of_the_time_also_after_a_long_pause() {
        let (share, step) = (InlineShare::new(), Duration::from_micros(100));
        let start = Instant::now() + Duration::from_secs(3_600);
        let offered = (0..10_000).map(|number| start + step * number);
        let mut inline = 0;
        for now in offered.filter(|now| share.has_room(*now)) {
            share.charge(now, step);
            inline += 1;
        }
        assert_eq!(inline, 2_500 + 100);
    }

    #[test]
    fn a_double_share_admits_twice_the_work_at_once() {
        let [single, double] = [1, 2].map(|factor| {
            let share = InlineShare::times(factor);
            let now = Instant::now();
            (0..1_000).take_while(|_| share.has_room(now)).inspect(|_| share.charge(now, BURST / 40)).count()
        });
        assert_eq!((single, double), (10, 20));
    }

    #[test]
    fn a_flood_of_refused_transactions_moves_to_the_slots() {
        let share = InlineShare::new();
        let start = Instant::now();
        let offered = (0..1_000).map(|millis| start + Duration::from_millis(millis));
        let inline = offered.filter(|now| share.has_room(*now)).inspect(|now| share.charge_refusal(*now));
        assert_eq!(inline.count(), 100 + 4);
    }
}
