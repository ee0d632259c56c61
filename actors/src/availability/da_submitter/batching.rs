//! Decides when a lane (headers or data) posts. Implements ev-node's four batching strategies as one pure
//! function.
//!
//! A strategy affects only the timing. The content of a blob depends on the chain alone (P7).
//!
//! There are two differences from ev-node:
//!
//! - A new submitter does not wait for `max_delay` before its first post. Otherwise a block could wait once
//!   under the old leader and again under the new leader.
//! - Block production pauses when the DA backlog reaches a limit, so every strategy posts once the backlog
//!   reaches half of that limit. ev-node's `size` strategy lacks this rule, and can still hold blobs back
//!   when production pauses (hazard D12).

use std::time::Duration;

/// The condition on which a lane posts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Strategy {
    /// Post at once. Blobs accumulate only between the starts of two submissions. The next submission waits
    /// until the previous one has ended, and normally at least a twentieth of the DA block time.
    #[default]
    Immediate,
    /// Post when `enough_bytes` are pending.
    Size,
    /// Post when `max_delay` has passed since the last submission.
    Time,
    /// Post on size or on time, whichever comes first.
    Adaptive,
}

/// The batching settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batching {
    pub strategy: Strategy,
    /// Size threshold in bytes, excluding signatures.
    pub enough_bytes: usize,
    pub max_delay: Duration,
    /// Minimum number of blobs in a batch. Ignored by `Immediate`.
    pub min_items: usize,
    /// Number of pending heights at which the lane posts regardless of the strategy.
    pub most_waiting: u64,
}

impl Default for Batching {
    fn default() -> Self {
        Self {
            strategy: Strategy::Immediate,
            enough_bytes: 4 << 20,
            max_delay: Duration::from_secs(6),
            min_items: 1,
            most_waiting: 50_000,
        }
    }
}

/// The trigger of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// The strategy is `Immediate`.
    Immediate,
    /// The size threshold was reached.
    Size,
    /// The delay has elapsed.
    Time,
    /// Too many heights are pending, or DA's rate limits blocks.
    Backlog,
    /// An operator has paused production, so no further blocks will join the batch.
    Pause,
    /// All pending blocks are empty. They need no blob, only a record in the log.
    Empty,
}

impl Reason {
    /// Returns the label value for the batch metric.
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Immediate => "immediate",
            Self::Size => "size",
            Self::Time => "time",
            Self::Backlog => "backlog",
            Self::Pause => "pause",
            Self::Empty => "empty",
        }
    }
}

/// A summary of a lane's pending blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) struct PendingBlocks {
    /// Number of blocks not yet on DA.
    pub heights: u64,
    /// Number of blobs for those blocks. An empty block has no blob in the data lane.
    pub blobs: usize,
    /// Total size of those blobs, excluding signatures.
    pub bytes: usize,
    /// Time since the lane last posted under this grant. `None` before its first post.
    pub since_last: Option<Duration>,
    /// Whether the other lane is ahead. A block is included only when both its header and its data are on DA,
    /// so inclusion is then waiting for this lane.
    pub behind: bool,
    /// Whether an operator has paused production.
    pub paused: bool,
}

impl Batching {
    /// Adapts the settings to a chain with forced inclusion. If blocks of such a chain reach DA late, full
    /// nodes may conclude that the proposer omitted forced transactions. Caps the delay at `longest` and
    /// removes the minimum batch size.
    #[must_use]
    pub fn in_time_for_forced(self, longest: Duration) -> Self {
        let strategy = match self.strategy {
            Strategy::Size => Strategy::Adaptive,
            strategy => strategy,
        };
        Self { strategy, max_delay: self.max_delay.min(longest), min_items: 1, ..self }
    }

    /// Returns the reason to post now, or `None` if the lane should wait.
    #[must_use]
    pub(crate) fn verdict(&self, waiting: &PendingBlocks) -> Option<Reason> {
        if waiting.heights == 0 {
            return None;
        }
        if self.strategy == Strategy::Immediate && waiting.blobs > 0 {
            return Some(Reason::Immediate);
        }
        if waiting.heights >= self.most_waiting {
            return Some(Reason::Backlog);
        }
        if waiting.paused {
            return Some(Reason::Pause);
        }
        if waiting.blobs == 0 {
            return waiting.behind.then_some(Reason::Empty);
        }
        if waiting.blobs < self.min_items {
            return None;
        }
        let enough = waiting.bytes >= self.enough_bytes;
        let over = waiting.since_last.is_none_or(|since| since >= self.max_delay);
        match self.strategy {
            Strategy::Size | Strategy::Adaptive if enough => Some(Reason::Size),
            Strategy::Time | Strategy::Adaptive if over => Some(Reason::Time),
            Strategy::Immediate | Strategy::Size | Strategy::Time | Strategy::Adaptive => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batching(strategy: Strategy) -> Batching {
        let max_delay = Duration::from_secs(6);
        Batching { strategy, enough_bytes: 1000, max_delay, min_items: 3, most_waiting: 100 }
    }

    fn waiting(blobs: usize, bytes: usize, since_last: u64) -> PendingBlocks {
        let since_last = Some(Duration::from_secs(since_last));
        PendingBlocks { heights: blobs as u64, blobs, bytes, since_last, ..PendingBlocks::default() }
    }

    #[test]
    fn the_immediate_strategy_posts_any_pending_blob() {
        let immediate = batching(Strategy::Immediate);
        assert_eq!(immediate.verdict(&waiting(1, 1, 0)), Some(Reason::Immediate));
        assert_eq!(immediate.verdict(&waiting(0, 0, 99)), None);
    }

    #[test]
    fn the_size_strategy_posts_on_size_and_ignores_time() {
        let size = batching(Strategy::Size);
        assert_eq!(size.verdict(&waiting(9, 999, 3_600)), None);
        assert_eq!(size.verdict(&waiting(9, 1000, 0)), Some(Reason::Size));
    }

    #[test]
    fn forced_inclusion_caps_the_delay_and_removes_the_minimum_batch() {
        for strategy in [Strategy::Size, Strategy::Time, Strategy::Adaptive] {
            let forced = batching(strategy).in_time_for_forced(Duration::from_secs(4));
            assert_eq!(forced.verdict(&waiting(1, 1, 3)), None);
            assert_eq!(forced.verdict(&waiting(1, 1, 4)), Some(Reason::Time), "{strategy:?}");
        }
    }

    #[test]
    fn the_time_strategy_posts_after_the_delay_and_ignores_size() {
        let time = batching(Strategy::Time);
        assert_eq!(time.verdict(&waiting(9, 5_000, 5)), None);
        assert_eq!(time.verdict(&waiting(9, 1, 6)), Some(Reason::Time));
    }

    #[test]
    fn the_adaptive_strategy_posts_on_size_or_time() {
        let adaptive = batching(Strategy::Adaptive);
        assert_eq!(adaptive.verdict(&waiting(9, 999, 5)), None);
        assert_eq!(adaptive.verdict(&waiting(9, 1000, 5)), Some(Reason::Size));
        assert_eq!(adaptive.verdict(&waiting(9, 999, 6)), Some(Reason::Time));
    }

    #[test]
    fn a_batch_below_min_items_waits_despite_size_and_time() {
        for strategy in [Strategy::Size, Strategy::Time, Strategy::Adaptive] {
            assert_eq!(batching(strategy).verdict(&waiting(2, 5_000, 99)), None, "{strategy:?}");
        }
    }

    #[test]
    fn every_strategy_posts_at_once_when_production_is_paused() {
        for strategy in [Strategy::Immediate, Strategy::Size, Strategy::Time, Strategy::Adaptive] {
            let last = PendingBlocks { paused: true, ..waiting(1, 1, 0) };
            assert!(batching(strategy).verdict(&last).is_some(), "{strategy:?}");
            let none = PendingBlocks { paused: true, ..waiting(0, 0, 99) };
            assert_eq!(batching(strategy).verdict(&none), None);
        }
    }

    #[test]
    fn the_first_batch_does_not_wait_for_the_delay() {
        let first = PendingBlocks { since_last: None, ..waiting(3, 3, 0) };
        assert_eq!(batching(Strategy::Time).verdict(&first), Some(Reason::Time));
        assert_eq!(batching(Strategy::Size).verdict(&first), None);
    }

    #[test]
    fn every_strategy_posts_before_the_backlog_pauses_production() {
        for strategy in [Strategy::Size, Strategy::Time, Strategy::Adaptive] {
            let few = PendingBlocks { heights: 100, ..waiting(1, 1, 0) };
            assert_eq!(batching(strategy).verdict(&few), Some(Reason::Backlog), "{strategy:?}");
        }
    }

    #[test]
    fn empty_blocks_are_recorded_once_their_headers_are_on_da() {
        let empty = PendingBlocks { heights: 5, ..PendingBlocks::default() };
        assert_eq!(batching(Strategy::Size).verdict(&empty), None);
        let behind = PendingBlocks { behind: true, ..empty };
        assert_eq!(batching(Strategy::Size).verdict(&behind), Some(Reason::Empty));
    }
}
