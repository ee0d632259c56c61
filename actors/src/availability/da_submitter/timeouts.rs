//! Derives the timeout and the size of a submission from the outcomes of earlier ones (ADR 79).
//!
//! `timeout = max(minimum, 2 x observed inclusion) + 2 x upload`, in DA blocks. After an expiry, the next
//! submission of the same [`Series`] gets twice the blocks for half the bytes.

use std::time::Duration;

use baton_messages::command::Lane;
use baton_messages::da_deadline::{TIMEOUT_BLOCKS, blocks_in};
use baton_messages::types::DaHeight;

use super::posting::Target;

/// Number of minimum timeouts in one request timeout, after which a leader that cannot post may hand over.
const TIMEOUTS_PER_REQUEST: u32 = 3;
/// The longest timeout, as a multiple of the minimum. It bounds a successor's wait, and the age of a gas price.
const MAX_MULTIPLE: u64 = 16;
/// The uplink that a new leader assumes.
const ASSUMED_BYTES_PER_SECOND: f64 = 262_144.0;
/// Size up to which a submission measures only the delay of inclusion.
const SMALL_BYTES: usize = 16 << 10;
/// Lower bound of a size limit. Smaller submissions are no faster.
const MIN_LIMIT_BYTES: usize = 32 << 10;

/// The submissions that share limits. A lane's reposts alternate with its new blocks, and the success of a small new
/// block must not undo the backoff of a large repost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Series {
    NewHeaders,
    NewData,
    OldHeaders,
    OldData,
}

impl Series {
    pub(super) const fn of(lane: Lane, target: Target) -> Self {
        match (target, lane) {
            (Target::Next, Lane::Header) => Self::NewHeaders,
            (Target::Next, Lane::Data) => Self::NewData,
            (Target::Lost(..), Lane::Header) => Self::OldHeaders,
            (Target::Lost(..), Lane::Data) => Self::OldData,
        }
    }
}

/// The terms on which a submission was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub(super) series: Series,
    /// The DA height at its start.
    pub(super) since: DaHeight,
    /// Number of DA blocks that it was given.
    pub(super) blocks: u64,
    /// `None` if an earlier leader has sent it.
    pub(super) bytes: Option<usize>,
}

#[derive(Clone, Copy, Debug)]
struct Limits {
    /// The estimated uplink. Never zero.
    bytes_per_block: u64,
    max_bytes: usize,
    /// The timeout of the last submission if it has expired, and otherwise zero.
    expired_blocks: u64,
}

/// The estimates of both lanes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeouts {
    min_blocks: u64,
    /// The recent delay of inclusion. It counts from the DA node's head, so it includes that node's lag.
    inclusion_blocks: u64,
    /// Indexed by [`Series`].
    limits: [Limits; 4],
}

impl Timeouts {
    pub(super) fn new(block_time: Duration, request_timeout: Duration) -> Self {
        let bytes_per_block = ((ASSUMED_BYTES_PER_SECOND * block_time.as_secs_f64()) as u64).max(1);
        let limits = Limits { bytes_per_block, max_bytes: usize::MAX, expired_blocks: 0 };
        let min_blocks = blocks_in(request_timeout / TIMEOUTS_PER_REQUEST, block_time).max(TIMEOUT_BLOCKS);
        Self { min_blocks, inclusion_blocks: 0, limits: [limits; 4] }
    }

    /// Returns the size limit of the next submission. A single blob may exceed it.
    pub(super) const fn max_bytes(&self, series: Series) -> usize {
        self.limits(series).max_bytes
    }

    /// Returns the timeout of a submission, in DA blocks.
    pub(super) fn blocks(&self, series: Series, bytes: usize) -> u64 {
        let limits = self.limits(series);
        let upload = bytes as u64 / limits.bytes_per_block;
        let usual = self.min_blocks.max(self.inclusion_blocks.saturating_mul(2)).saturating_add(2 * upload);
        usual.max(limits.expired_blocks.saturating_mul(2)).min(self.min_blocks.saturating_mul(MAX_MULTIPLE))
    }

    /// Like [`Self::blocks`], for a submission whose deadline a successor may not find in the log. That leader waits
    /// only for `pool_blocks`. The risk of a second fee is accepted once so long a timeout has expired.
    pub(super) fn unlogged_blocks(&self, series: Series, bytes: usize, pool_blocks: u64) -> u64 {
        let safe_blocks = pool_blocks.max(TIMEOUT_BLOCKS);
        let blocks = self.blocks(series, bytes);
        if self.limits(series).expired_blocks >= safe_blocks { blocks } else { blocks.min(safe_blocks) }
    }

    /// Records that the DA block at `height`, or an earlier one, has included a submission.
    pub(super) fn included(&mut self, attempt: Attempt, height: DaHeight) {
        self.limits_mut(attempt.series).expired_blocks = 0;
        let Some(bytes) = attempt.bytes else { return };
        let took = height.0.saturating_sub(attempt.since.0).min(attempt.blocks).max(1);
        let is_large = bytes > SMALL_BYTES;
        // A submission that was about as fast as a small one only shows a lower bound of the uplink.
        let measures_uplink = is_large && took > self.inclusion_blocks.max(self.min_blocks / 2);
        let delay = if is_large { took.min(self.inclusion_blocks) } else { took };
        self.inclusion_blocks = delay.max(self.inclusion_blocks.saturating_mul(3) / 4);

        let limits = self.limits_mut(attempt.series);
        let rate = (bytes as u64 / took).max(1);
        limits.bytes_per_block = if measures_uplink { rate } else { rate.max(limits.bytes_per_block) };
        let had_room = took <= attempt.blocks / 4;
        let growth = if had_room { limits.max_bytes } else { limits.max_bytes / 16 };
        limits.max_bytes = limits.max_bytes.saturating_add(growth);
    }

    /// Records that a submission can no longer be included.
    pub(super) fn expired(&mut self, attempt: Attempt) {
        let limits = self.limits_mut(attempt.series);
        limits.expired_blocks = attempt.blocks;
        if let Some(bytes) = attempt.bytes
            && bytes > MIN_LIMIT_BYTES
        {
            limits.max_bytes = (bytes / 2).max(MIN_LIMIT_BYTES);
        }
    }

    const fn limits(&self, series: Series) -> &Limits {
        &self.limits[series as usize]
    }

    const fn limits_mut(&mut self, series: Series) -> &mut Limits {
        &mut self.limits[series as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;
    const SERIES: Series = Series::NewData;

    fn with_blocks_of(milliseconds: u64) -> Timeouts {
        Timeouts::new(Duration::from_millis(milliseconds), Duration::from_secs(62))
    }

    fn attempt(timeouts: &Timeouts, bytes: usize) -> Attempt {
        Attempt {
            series: SERIES,
            since: DaHeight(0),
            blocks: timeouts.blocks(SERIES, bytes),
            bytes: Some(bytes),
        }
    }

    #[test]
    fn the_timeout_follows_the_block_time_and_the_size() {
        for (block_time, small, large) in [(800, 26, 76), (2_600, 10, 24), (6_000, 10, 16)] {
            let timeouts = with_blocks_of(block_time);
            assert_eq!(
                [500, 5 * MIB].map(|bytes| timeouts.blocks(SERIES, bytes)),
                [small, large],
                "{block_time}"
            );
        }
    }

    #[test]
    fn each_expiry_halves_the_size_and_doubles_the_timeout() {
        let mut timeouts = with_blocks_of(2_600);
        let mut bytes = 4 * MIB;
        let mut attempts = vec![];
        for _ in 0..9 {
            let attempt = attempt(&timeouts, bytes);
            attempts.push((bytes >> 10, attempt.blocks));
            timeouts.expired(attempt);
            bytes = timeouts.max_bytes(SERIES);
        }
        assert_eq!(attempts[..5], [(4_096, 22), (2_048, 44), (1_024, 88), (512, 160), (256, 160)]);
        assert_eq!(attempts[8], (32, 160));
        assert_eq!(
            (timeouts.blocks(Series::NewHeaders, 500), timeouts.max_bytes(Series::NewHeaders)),
            (10, usize::MAX)
        );
    }

    #[test]
    fn new_blocks_leave_the_backoff_of_a_repost() {
        let mut timeouts = with_blocks_of(2_600);
        timeouts.expired(Attempt { series: Series::OldData, ..attempt(&timeouts, 4 * MIB) });
        timeouts.included(attempt(&timeouts, 500), DaHeight(1));
        assert_eq!(
            (timeouts.blocks(Series::OldData, 500), timeouts.max_bytes(Series::OldData)),
            (44, 2 * MIB)
        );
    }

    #[test]
    fn slow_inclusion_lengthens_both_lanes_until_it_ends() {
        let mut timeouts = with_blocks_of(2_600);
        let blocks = [9, 1, 1].map(|took| {
            timeouts.included(attempt(&timeouts, 500), DaHeight(took));
            timeouts.blocks(Series::NewHeaders, 500)
        });
        assert_eq!(blocks, [18, 12, 10]);
    }

    #[test]
    fn a_successor_continues_the_backoff() {
        let mut timeouts = with_blocks_of(2_600);
        timeouts.expired(Attempt { series: SERIES, since: DaHeight(0), blocks: 40, bytes: None });
        assert_eq!((timeouts.blocks(SERIES, 500), timeouts.max_bytes(SERIES)), (80, usize::MAX));
    }

    #[test]
    fn an_unlogged_timeout_first_stays_within_the_mempool_period() {
        let mut timeouts = with_blocks_of(800);
        let blocks = timeouts.unlogged_blocks(SERIES, 5 * MIB, 39);
        assert_eq!(blocks, 39);
        timeouts.expired(Attempt { series: SERIES, since: DaHeight(0), blocks, bytes: Some(5 * MIB) });
        assert_eq!(timeouts.unlogged_blocks(SERIES, 5 * MIB, 39), 78);
    }

    /// A full block cannot be split, so only a longer timeout helps it.
    #[test]
    fn backlogs_and_full_blocks_pass_every_usable_link() {
        for block_time in [800, 2_600, 6_000] {
            for (kbit_per_second, delay_blocks) in
                [(100_000, 1), (100_000, 30), (4_000, 7), (200, 1), (200, 30)]
            {
                for block_bytes in [100_000, 4 * MIB] {
                    let mut timeouts = with_blocks_of(block_time);
                    let mut backlog = 40 * MIB;
                    let mut expiries = 0;
                    while backlog > 0 {
                        let bytes = timeouts.max_bytes(SERIES).clamp(block_bytes, 5 * MIB).min(backlog);
                        let attempt = attempt(&timeouts, bytes);
                        let took = delay_blocks + bytes as u64 * 8 / (kbit_per_second * block_time);
                        if took <= attempt.blocks {
                            timeouts.included(attempt, DaHeight(took));
                            backlog -= bytes;
                        } else {
                            timeouts.expired(attempt);
                            expiries += 1;
                        }
                        assert!(expiries <= 8, "{block_time} {kbit_per_second} {delay_blocks} {block_bytes}");
                    }
                }
            }
        }
    }
}
