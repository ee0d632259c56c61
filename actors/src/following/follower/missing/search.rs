//! The schedule of rereads for a missing piece.
//!
//! A reread rewinds the sequential read, so its cost is the distance to the read position. Waits are counted in DA
//! heights too. Each reread but the first must be earned by reading half its cost in further heights. That gives an
//! exponential backoff for one piece, and limits all rereads to twice the regular read, whatever DA contains.

use baton_messages::command::Lane;
use baton_messages::types::{DaHeight, Height};

/// Number of DA heights for which a piece may be late. Headers and data are posted independently.
const PATIENCE_BLOCKS: u64 = 8;
/// Number of DA heights below the expected range that the first reread covers. It doubles with each attempt.
const FIRST_MARGIN_BLOCKS: u64 = 16;
/// Maximum number of doublings. The largest margin is two days of Celestia.
const MAX_DOUBLINGS: u32 = 12;
/// Maximum length of the expected range. It applies after a long pause of the chain, and if the start is unknown.
const MAX_RANGE_BLOCKS: u64 = 1024;
/// Number of heights that may be read again for each height of the regular read.
const REREADS_PER_HEIGHT: u64 = 2;

/// A header or data that is expected between the DA heights `after` and `witness`, but was not seen.
#[derive(Clone, Copy, Debug)]
pub(super) struct Missing {
    pub(super) height: Height,
    pub(super) lane: Lane,
    /// The DA height of the preceding header, or zero if it is unknown.
    pub(super) after: DaHeight,
    /// The DA height of the header that shows that the piece exists.
    pub(super) witness: DaHeight,
    /// The lowest DA height that can be read.
    pub(super) lowest: DaHeight,
    /// Whether the expected proposer has signed the witness. Anyone can post an unproven one.
    pub(super) is_proven: bool,
}

/// A reread that is due.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reread {
    pub(super) from: DaHeight,
    /// The number of rereads for this piece, including this one.
    pub(super) attempt: u32,
}

#[derive(Clone, Copy, Debug)]
struct Wanted {
    piece: (Height, Lane),
    /// The read position at which the piece was first missing.
    since: DaHeight,
    attempts: u32,
}

/// The search for missing pieces, one at a time.
#[derive(Debug, Default)]
pub(in crate::following::follower) struct Search {
    wanted: Option<Wanted>,
    /// The read position from which heights count towards the next reread. `None` before the first reread.
    earning_from: Option<DaHeight>,
    /// The highest block that DA has completed.
    progress: Height,
    has_used_unproven: bool,
}

impl Search {
    /// Returns whether an unproven witness can still cause a reread. It can once per start.
    pub(super) const fn accepts_unproven(&self) -> bool {
        !self.has_used_unproven
    }

    /// Records the highest block that DA has completed. Once a reread completes blocks, it counts as a regular read.
    pub(super) fn record_progress(&mut self, progress: Height, position: DaHeight) {
        if progress > self.progress {
            self.progress = progress;
            self.earning_from = self.earning_from.map(|from| from.min(position));
        }
    }

    /// Returns the reread that is due when `position` is the next DA height to read.
    pub(super) fn poll(&mut self, missing: Option<Missing>, position: DaHeight) -> Option<Reread> {
        // The attempts outlast a `None`, because a rewound read is below the witness for a while.
        let missing = missing.filter(|missing| missing.is_proven || self.accepts_unproven())?;
        let piece = (missing.height, missing.lane);
        self.wanted.take_if(|wanted| wanted.piece != piece);
        let wanted = self.wanted.get_or_insert(Wanted { piece, since: position, attempts: 0 });
        wanted.since = wanted.since.min(position);
        if position.0 - wanted.since.0 < PATIENCE_BLOCKS {
            return None;
        }
        let from = start(missing, wanted.attempts);
        let cost = position.0.saturating_sub(from.0);
        let earned = self.earning_from.map_or(u64::MAX, |from| position.0.saturating_sub(from.0));
        if cost == 0 || cost > earned.saturating_mul(REREADS_PER_HEIGHT) {
            return None;
        }
        wanted.attempts = wanted.attempts.saturating_add(1);
        self.earning_from = Some(position);
        self.has_used_unproven |= !missing.is_proven;
        Some(Reread { from, attempt: wanted.attempts })
    }
}

/// Returns the first DA height of the reread that follows `attempts` earlier ones.
fn start(missing: Missing, attempts: u32) -> DaHeight {
    let witness = missing.witness.0;
    let expected = missing.after.0.clamp(witness.saturating_sub(MAX_RANGE_BLOCKS), witness);
    let margin = FIRST_MARGIN_BLOCKS << attempts.min(MAX_DOUBLINGS);
    // DA heights start at 1.
    DaHeight(expected.saturating_sub(margin).max(1)).max(missing.lowest)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    fn header(height: u64, after: u64, witness: u64) -> Missing {
        Missing {
            height: Height(height),
            lane: Lane::Header,
            after: DaHeight(after),
            witness: DaHeight(witness),
            lowest: DaHeight(0),
            is_proven: true,
        }
    }

    /// Polls at each position, and returns the position and the start of each reread.
    fn rereads(
        search: &mut Search,
        positions: Range<u64>,
        missing: impl Fn(u64) -> Missing,
    ) -> Vec<(u64, u64)> {
        let poll = |at| Some((at, search.poll(Some(missing(at)), DaHeight(at))?.from.0));
        positions.filter_map(poll).collect()
    }

    #[test]
    fn a_reread_covers_the_expected_range_and_a_margin() {
        for (case, after, witness, lowest, attempts, from) in [
            ("between two headers", 5_000, 5_010, 0, 0, 4_984),
            ("the margin doubles", 5_000, 5_010, 0, 2, 4_936),
            ("the margin is bounded", 100_000, 100_000, 0, 99, 34_464),
            ("the parent is unknown", 0, 5_010, 0, 0, 3_970),
            ("the parent was posted later", 6_000, 5_010, 0, 0, 4_994),
            ("older blocks are pruned", 5_000, 5_010, 4_995, 0, 4_995),
            ("there is no height zero", 3, 5, 0, 0, 1),
        ] {
            let missing = Missing { lowest: DaHeight(lowest), ..header(7, after, witness) };
            assert_eq!(start(missing, attempts), DaHeight(from), "{case}");
        }
    }

    #[test]
    fn rereads_for_one_piece_back_off() {
        let all = rereads(&mut Search::default(), 1_001..2_000, |_| header(7, 1_000, 1_000));
        assert_eq!(all, [(1_009, 984), (1_050, 968), (1_164, 936), (1_456, 872)]);
    }

    #[test]
    fn a_piece_that_is_slightly_late_causes_no_reread() {
        let late = |at: u64| header(at / PATIENCE_BLOCKS, at - 20, at - 10);
        assert_eq!(rereads(&mut Search::default(), 1_000..9_000, late), []);
    }

    #[test]
    fn rereads_cost_at_most_twice_the_regular_read() {
        for (lag, interval) in [(1, 9), (500, 10), (500, 1_000), (5_000, 50), (1, 100_000)] {
            let missing = |at: u64| header(at / interval, 0, at - at % interval - lag);
            let all = rereads(&mut Search::default(), 100_000..200_000, missing);
            let cost: u64 = all.iter().skip(1).map(|(at, from)| at - from).sum();
            assert!((1..=200_000).contains(&cost), "lag {lag}, interval {interval}: {cost}");
        }
    }

    #[test]
    fn a_reread_that_completes_blocks_earns_the_next() {
        for (progress, expected) in [(0, vec![]), (7, vec![(2_009, 1_984)])] {
            let mut search = Search::default();
            assert_eq!(rereads(&mut search, 9_000..9_010, |_| header(7, 1_000, 1_000)), [(9_008, 984)]);
            search.record_progress(Height(progress), DaHeight(1_001));
            assert_eq!(rereads(&mut search, 2_001..2_020, |_| header(50, 2_000, 2_000)), expected);
        }
    }

    #[test]
    fn unproven_witnesses_cause_one_reread_in_all() {
        let mut search = Search::default();
        let forged = |at: u64| Missing { is_proven: false, ..header(at / 100, at - 20, at - 10) };
        assert_eq!(rereads(&mut search, 1_000..9_000, forged).len(), 1);
        assert_eq!(rereads(&mut search, 9_000..9_010, |_| header(7, 8_990, 8_999)), [(9_008, 8_974)]);
    }
}
