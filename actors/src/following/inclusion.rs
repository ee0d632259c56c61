//! Tracks the DA inclusion of stored blocks. An empty block is included once its header has been seen on DA.
//! A block with transactions also needs its data on DA.
//!
//! A block received from a peer appears on DA only later. Such blocks can appear in any order, but their
//! inclusion is recorded in height order. If the chain has a fork, only the blocks below the fork are
//! recorded. Blocks from the fork upwards may be reverted, so they must never become final.

use std::collections::BTreeMap;

use baton_messages::command::{Command, DaProgress, Lane, Submitted};
use baton_messages::types::{DaHeight, Height};

/// The DA heights of a block's header and data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct SeenAt {
    header: Option<DaHeight>,
    data: Option<DaHeight>,
    /// Whether the block has no transactions, and therefore no data on DA.
    empty: bool,
}

/// Stored blocks that were seen on DA but are not yet recorded as included.
#[derive(Debug)]
pub(crate) struct Inclusion {
    most: usize,
    seen: BTreeMap<Height, SeenAt>,
    /// The lowest DA height at which a header or data was skipped because the tracker was full.
    refused: Option<DaHeight>,
}

impl Inclusion {
    /// Creates a tracker for at most `most` blocks.
    #[must_use]
    pub(crate) const fn new(most: usize) -> Self {
        Self { most, seen: BTreeMap::new(), refused: None }
    }

    /// Records that a block's header or data was seen on DA.
    ///
    /// If the tracker is full, it skips its highest block, and returns `false` if that is this one. Once there is
    /// room again, [`Self::reread`] returns the DA height of the skipped blobs.
    pub(crate) fn saw(&mut self, lane: Lane, height: Height, at: DaHeight, empty: bool) -> bool {
        if self.seen.len() >= self.most && !self.seen.contains_key(&height) {
            // Only the lowest block can drain the tracker, so a lower block displaces a higher one.
            let Some(highest) = self.seen.last_entry().filter(|highest| *highest.key() > height) else {
                self.refuse(at);
                return false;
            };
            let places = highest.remove();
            for place in places.header.into_iter().chain(places.data).filter(|place| *place > UNKNOWN) {
                self.refuse(place);
            }
        }
        let places = self.seen.entry(height).or_default();
        places.empty |= empty;
        let place = match lane {
            Lane::Header => &mut places.header,
            Lane::Data => &mut places.data,
        };
        // Keep the lowest DA height and ignore later duplicates.
        *place = Some(place.map_or(at, |known| known.min(at)));
        true
    }

    fn refuse(&mut self, at: DaHeight) {
        self.refused = Some(self.refused.map_or(at, |refused| refused.min(at)));
    }

    /// Removes the next blocks that are complete on DA, and returns the commands that record their inclusion.
    /// Stops at the first incomplete block, or after height `up_to`.
    pub(crate) fn take(&mut self, progress: &DaProgress, up_to: Height) -> Vec<Command> {
        let mut commands = vec![];
        let mut headers = progress.headers;
        let mut data = progress.data;
        let mut included = progress.included;
        self.seen = self.seen.split_off(&included.next());
        while let Some((height, places)) = self.seen.first_key_value() {
            let height = *height;
            let Some(header) = places.header else { break };
            let Some(of_data) = places.data.or_else(|| places.empty.then_some(header)) else { break };
            if height != included.next() || height > up_to {
                break;
            }
            self.seen.pop_first();
            for (lane, done, da_height) in
                [(Lane::Header, &mut headers, header), (Lane::Data, &mut data, of_data)]
            {
                if height > *done {
                    let range = Submitted { lane, from: done.next(), to: height, da_height };
                    commands.push(Command::Submitted(range));
                    *done = height;
                }
            }
            included = height;
        }
        if included > progress.included {
            commands.push(Command::Included(included));
        }
        commands
    }

    /// Gives up on the next blobs if DA has pruned them. Every blob below `unread` has been seen, and `is_old` tells
    /// whether a block can have been posted in the pruned range. Missing data is overdue if `now` is far above its
    /// header.
    ///
    /// Returns the commands for the blocks below the first header that was seen. If there are none, marks pruned data.
    pub(crate) fn presume(
        &mut self,
        progress: &DaProgress,
        first: Height,
        unread: DaHeight,
        now: DaHeight,
        is_old: impl Fn(Height) -> bool,
    ) -> Vec<Command> {
        let unread = self.refused.map_or(unread, |refused| refused.min(unread));
        let next = progress.included.next().max(first);
        let is_read = |at: DaHeight| at > UNKNOWN && at < unread;
        let header = self.seen.range(next..).find(|(_, places)| places.header.is_some_and(is_read));
        let Some(to) = header.map(|(height, _)| height.previous()) else { return vec![] };
        if to >= next {
            let lanes = [(Lane::Header, progress.headers), (Lane::Data, progress.data)].into_iter();
            let ranges = lanes.filter(|(_, done)| *done < to).map(|(lane, done)| {
                Command::Submitted(Submitted { lane, from: done.next().max(first), to, da_height: UNKNOWN })
            });
            return if is_old(to) { ranges.chain([Command::Included(to)]).collect() } else { vec![] };
        }
        // Data is posted in order, so later data shows that none is on its way.
        let later =
            self.seen.range(next..).take(SCAN_LIMIT).find(|(_, places)| places.data.is_some_and(is_read));
        let later = later.map(|(height, _)| *height);
        for (height, places) in self.seen.range_mut(next..).take(SCAN_LIMIT) {
            if places.data.is_none() && !places.empty {
                let is_overdue = places
                    .header
                    .is_some_and(|at| at.0.saturating_add(DATA_DELAY_BLOCKS) < now.min(unread).0);
                if !((is_overdue || later > Some(*height)) && is_old(*height)) {
                    break;
                }
                places.data = Some(UNKNOWN);
            }
        }
        vec![]
    }

    /// Returns the DA height of the highest block's header that was seen, or zero.
    pub(crate) fn last_header_place(&self) -> DaHeight {
        self.seen.values().rev().find_map(|places| places.header).unwrap_or_default()
    }

    /// Returns the lowest DA height at which a header was seen.
    pub(crate) fn first_header_place(&self) -> Option<DaHeight> {
        self.seen.values().filter_map(|places| places.header).min()
    }

    /// Returns the DA height at which a block's header was seen.
    pub(crate) fn header_place(&self, height: Height) -> Option<DaHeight> {
        self.seen.get(&height)?.header
    }

    /// Returns the DA height of a header above `height` that was seen below the DA height `unread`.
    pub(crate) fn header_above(&self, height: Height, unread: DaHeight) -> Option<DaHeight> {
        let places = self.seen.range(height.next()..).take(SCAN_LIMIT);
        // Data alone can fill the scan, because the two lanes are posted independently.
        let places = places.chain(self.seen.range(height.next()..).rev().take(SCAN_LIMIT));
        places.filter_map(|(_, places)| places.header).find(|place| *place < unread)
    }

    /// Returns the DA height at which a block is complete, or `None` if its header or data has not been seen.
    #[must_use]
    pub(crate) fn place(&self, height: Height) -> Option<DaHeight> {
        let places = self.seen.get(&height)?;
        let header = places.header?;
        places.data.or_else(|| places.empty.then_some(header)).map(|data| data.max(header))
    }

    /// Returns whether a block's header was seen on DA, but not the data that it needs.
    #[must_use]
    pub(crate) fn lacks_data(&self, height: Height) -> bool {
        self.seen.get(&height).is_some_and(|places| places.data.is_none() && !places.empty)
    }

    /// Returns the lowest DA height of any header or data whose inclusion is not yet recorded.
    #[must_use]
    pub(crate) fn lowest_da(&self) -> Option<DaHeight> {
        // Blocks are roughly in order on DA, so checking the first entries is enough.
        let places = |places: &SeenAt| places.header.into_iter().chain(places.data);
        self.seen
            .values()
            .take(SCAN_LIMIT)
            .flat_map(places)
            .filter(|at| *at > UNKNOWN)
            .chain(self.refused)
            .min()
    }

    /// Returns the DA height from which to reread skipped blobs, once the tracker is at most half full.
    pub(crate) fn reread(&mut self) -> Option<DaHeight> {
        if self.seen.len() <= self.most / 2 { self.refused.take() } else { None }
    }
}

/// The DA height of a blob that was pruned before this node could see it.
pub(crate) const UNKNOWN: DaHeight = DaHeight(0);

/// Number of DA blocks after a header at which its data is no longer expected. A mempool keeps it for 36.
const DATA_DELAY_BLOCKS: u64 = 48;

/// Number of tracked blocks that `lowest_da` examines, starting at the lowest block. The result is exact
/// unless a higher block reached DA before all examined blocks.
const SCAN_LIMIT: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn at(included: u64) -> DaProgress {
        let height = Height(included);
        DaProgress { headers: height, data: height, included: height, da_height: DaHeight(0) }
    }

    fn range(lane: Lane, height: u64, da_height: u64) -> Command {
        let height = Height(height);
        Command::Submitted(Submitted { lane, from: height, to: height, da_height: DaHeight(da_height) })
    }

    #[test]
    fn a_block_is_included_once_header_and_data_are_seen_in_any_order() {
        let mut inclusion = Inclusion::new(10);
        assert!(inclusion.saw(Lane::Data, Height(1), DaHeight(7), false));
        assert_eq!(inclusion.take(&at(0), Height(9)), []);
        assert_eq!(inclusion.lowest_da(), Some(DaHeight(7)));
        assert!(inclusion.saw(Lane::Header, Height(1), DaHeight(9), false));
        let expected = [range(Lane::Header, 1, 9), range(Lane::Data, 1, 7), Command::Included(Height(1))];
        assert_eq!(inclusion.take(&at(0), Height(9)), expected);
        assert_eq!(inclusion.lowest_da(), None);
    }

    #[test]
    fn the_last_data_of_a_lost_sequencer_is_not_overdue() {
        let mut inclusion = Inclusion::new(10);
        inclusion.saw(Lane::Header, Height(1), DaHeight(7), false);
        for (height, posted_at, is_awaited) in [(2, 8, true), (3, 56, false)] {
            inclusion.saw(Lane::Header, Height(height), DaHeight(posted_at), true);
            let now = inclusion.last_header_place();
            inclusion.presume(&at(0), Height(1), DaHeight(1_000), now, |_| true);
            assert_eq!(inclusion.lacks_data(Height(1)), is_awaited);
        }
    }

    #[test]
    fn a_block_without_transactions_needs_its_header_only() {
        let mut inclusion = Inclusion::new(10);
        inclusion.saw(Lane::Header, Height(1), DaHeight(3), true);
        let expected = [range(Lane::Header, 1, 3), range(Lane::Data, 1, 3), Command::Included(Height(1))];
        assert_eq!(inclusion.take(&at(0), Height(9)), expected);
    }

    #[test]
    fn inclusion_has_no_gaps_and_stops_below_a_fork() {
        let mut inclusion = Inclusion::new(10);
        for height in [2, 3, 4] {
            inclusion.saw(Lane::Header, Height(height), DaHeight(height), true);
        }
        assert_eq!(inclusion.take(&at(0), Height(9)), [], "the first is missing");
        inclusion.saw(Lane::Header, Height(1), DaHeight(9), true);
        let taken = inclusion.take(&at(0), Height(3));
        assert_eq!(taken.last(), Some(&Command::Included(Height(3))), "four may not be final");
        assert_eq!(inclusion.take(&at(3), Height(9)).last(), Some(&Command::Included(Height(4))));
    }

    #[test]
    fn the_tracker_is_bounded_and_drops_included_blocks() {
        let mut inclusion = Inclusion::new(2);
        assert!(inclusion.saw(Lane::Header, Height(5), DaHeight(1), true));
        assert!(inclusion.saw(Lane::Header, Height(6), DaHeight(1), true));
        assert!(!inclusion.saw(Lane::Header, Height(7), DaHeight(1), true), "there is no room");
        assert!(inclusion.saw(Lane::Data, Height(6), DaHeight(1), false), "a known height has room");
        assert_eq!(inclusion.take(&at(6), Height(9)), []);
        assert!(inclusion.saw(Lane::Header, Height(7), DaHeight(1), true));
    }

    #[test]
    fn da_progress_stays_at_skipped_blobs_until_they_are_reread() {
        let mut inclusion = Inclusion::new(2);
        for (height, da) in [(5, 5), (6, 6), (8, 8), (7, 7)] {
            inclusion.saw(Lane::Header, Height(height), DaHeight(da), true);
        }
        assert_eq!((inclusion.lowest_da(), inclusion.reread()), (Some(DaHeight(5)), None));
        assert_eq!(inclusion.take(&at(6), Height(9)), []);
        assert_eq!(inclusion.lowest_da(), Some(DaHeight(7)));
        assert_eq!((inclusion.reread(), inclusion.reread()), (Some(DaHeight(7)), None));
    }

    #[test]
    fn a_full_tracker_accepts_the_block_that_it_waits_for() {
        let mut inclusion = Inclusion::new(2);
        for height in [6, 7, 5] {
            assert!(inclusion.saw(Lane::Header, Height(height), DaHeight(height), true));
        }
        assert_eq!(inclusion.take(&at(4), Height(9)).last(), Some(&Command::Included(Height(6))));
        assert_eq!(inclusion.reread(), Some(DaHeight(7)));
    }

    #[test]
    fn a_duplicate_blob_keeps_the_lowest_da_height() {
        let mut inclusion = Inclusion::new(2);
        inclusion.saw(Lane::Header, Height(1), DaHeight(5), true);
        inclusion.saw(Lane::Header, Height(1), DaHeight(8), true);
        assert_eq!(inclusion.take(&at(0), Height(1))[0], range(Lane::Header, 1, 5));
    }
}
