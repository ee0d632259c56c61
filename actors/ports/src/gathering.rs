//! Decides how long requests are gathered for the next quorum round. See `docs/adr/0065-shared-rounds.md`.
//!
//! A round costs every member a sync and a dozen wake-ups, however few transactions it has. So after a round with
//! concurrent requests, the next one waits briefly for as many. A lone client never waits.

use std::time::Duration;

use tokio::time::Instant;

/// Number of transactions that outweigh the cost of their round.
pub const ENOUGH_TXS: usize = 128;

/// Number of transactions in the leader's round below which an overlap counts as chance.
const BUSY_TXS: usize = 4;

/// Returns the maximum wait on a chain with this block time. Timers have whole milliseconds, so a chain with blocks
/// below 8 ms does not wait.
#[must_use]
pub fn limit(block_time: Duration) -> Duration {
    Duration::from_millis((block_time.min(Duration::from_millis(100)) / 8).subsec_millis().into())
}

/// The condition that starts the next round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gathering {
    requests: usize,
    /// The end of the wait.
    pub until: Instant,
}

impl Gathering {
    /// Plans the leader's wait at the end of a round. `requests` and `txs` count what it has carried, and what has
    /// arrived meanwhile.
    #[must_use]
    pub fn after_round(requests: usize, txs: usize, limit: Duration) -> Option<Self> {
        if txs < BUSY_TXS {
            return None;
        }
        Self::after_group(requests, limit)
    }

    /// Plans a member's wait for its own clients. Any overlap counts, because a member sees only its share of a round,
    /// and that share shrinks as the cluster grows.
    #[must_use]
    pub fn after_group(requests: usize, limit: Duration) -> Option<Self> {
        (requests > 1 && !limit.is_zero()).then(|| Self { requests, until: Instant::now() + limit })
    }

    /// Returns whether the round can begin before the end of the wait.
    #[must_use]
    pub const fn is_complete(&self, requests: usize, txs: usize) -> bool {
        requests >= self.requests || txs >= ENOUGH_TXS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn the_wait_is_a_small_part_of_the_block_time() {
        for (block_time, wait) in [(0, 0), (7, 0), (10, 1), (100, 12), (60_000, 12)] {
            assert_eq!(limit(MS * block_time), MS * wait, "blocks of {block_time} ms");
        }
    }

    #[test]
    fn only_a_busy_round_delays_the_next() {
        for (requests, txs, limit, waits) in
            [(1, 50, 9, false), (3, 3, 9, false), (2, 4, 0, false), (2, 4, 9, true)]
        {
            assert_eq!(
                Gathering::after_round(requests, txs, MS * limit).is_some(),
                waits,
                "{requests}, {txs}"
            );
        }
    }

    #[test]
    fn the_wait_ends_with_as_many_requests_or_enough_transactions() {
        let gathering = Gathering::after_round(3, 15, MS).unwrap();
        for (requests, txs, expected) in [(2, ENOUGH_TXS - 1, false), (3, 3, true), (1, ENOUGH_TXS, true)] {
            assert_eq!(gathering.is_complete(requests, txs), expected, "{requests}, {txs}");
        }
    }
}
