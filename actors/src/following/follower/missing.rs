//! Finds the piece that the DA read has passed without seeing it.
//!
//! A DA node can reply "no blobs" for a block that has some, and no client can detect that. The consequence is
//! visible though: DA has a later header but not the next one, or a header but not its data. The node then reads
//! that range again, on the schedule of `search`.
//!
//! The evidence is derived from the store and the buffers, so a restarted node finds it again even if its cursor is
//! past the missed DA block.

mod search;

use baton_messages::command::Lane;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{DaHeight, Height};
use tracing::{info, warn};

use super::Follower;
use search::{Missing, Reread};

pub(super) use search::Search;

/// Number of rereads for one piece from which each is logged as a warning. Earlier ones also occur when the
/// proposer's data is merely late.
const WARN_FROM_ATTEMPT: u32 = 3;

impl Follower {
    /// Returns the DA height from which to read again for a missing piece, if a reread is due.
    pub(super) fn reread_missing(&mut self) -> Option<DaHeight> {
        // The search would repair the planted bug, and so hide it from the checks.
        if planted(Mutation::CursorAhead) {
            return None;
        }
        let position = self.read?.next;
        let progress = match self.last_da_header {
            Some((height, _)) => height,
            None => self.store.reader().da_progress().included,
        };
        self.search.record_progress(progress, position);
        let missing = self.first_missing(position);
        if missing.is_some_and(|missing| self.shows_move(missing)) {
            self.presume_move();
            return None;
        }
        let Reread { from, attempt } = self.search.poll(missing, position)?;
        let Missing { height, lane, .. } = missing?;
        if attempt < WARN_FROM_ATTEMPT {
            info!(height = height.0, ?lane, from = from.0, "a blob is missing on DA: reading again");
        } else {
            warn!(
                height = height.0,
                ?lane,
                from = from.0,
                attempt,
                "a blob is still missing on DA: reading again; if the sequencer has posted it, use another DA node"
            );
        }
        Some(from)
    }

    /// Returns whether a restored sequencer has the chain's first block, and DA shows only later ones.
    ///
    /// No record of the move has survived. The node would pay for the whole chain again, and could never pass the blocks
    /// of a retired key.
    fn shows_move(&self, missing: Missing) -> bool {
        let is_first = missing.height == self.store.reader().initial_height() && missing.lane == Lane::Header;
        let is_restore = self.base_link.is_some();
        is_restore
            && self.gap.is_none()
            && is_first
            && missing.is_proven
            && missing.height <= self.tip().height
    }

    /// Returns the first piece that finality or the next block lacks, if the heights below `position` should have it.
    fn first_missing(&self, position: DaHeight) -> Option<Missing> {
        let reader = self.store.reader();
        let next = self.next_height();
        let unfinished = if self.is_headers_only() || reader.expected_base().is_some() {
            next
        } else {
            reader.da_progress().included.next().max(reader.initial_height())
        };
        // A header that may have a twin needs its child too.
        [unfinished, next, next.next()]
            .into_iter()
            .take_while(|height| !self.may_be_in_gap(*height))
            .find_map(|height| self.missing_piece(height, position))
    }

    fn missing_piece(&self, height: Height, position: DaHeight) -> Option<Missing> {
        if let Some(witness) = self.header_place(height) {
            let lacks_data = self.inclusion.lacks_data(height) || self.candidates.lacks_data(height);
            // A hinted header can be ahead of the read.
            if self.is_headers_only() || !lacks_data || witness >= position {
                return None;
            }
            let lowest = self.lowest_readable(witness);
            return Some(Missing {
                height,
                lane: Lane::Data,
                after: witness,
                witness,
                lowest,
                is_proven: true,
            });
        }
        let proven = self.inclusion.header_above(height, position);
        let proven = proven.or_else(|| self.candidates.header_above(height, position));
        let witness = match proven {
            Some(witness) => witness,
            // If the old key's last blocks were missed, all later headers have a key that is not authenticated yet.
            None if self.search.accepts_unproven() && !self.is_headers_only() => {
                self.standby.header_above(height, position)?
            }
            None => return None,
        };
        Some(Missing {
            height,
            lane: Lane::Header,
            after: self.header_place(height.previous()).unwrap_or_default(),
            witness,
            lowest: self.lowest_readable(witness),
            is_proven: proven.is_some(),
        })
    }

    /// Returns the DA height at which this node has seen a block's header.
    pub(super) fn header_place(&self, height: Height) -> Option<DaHeight> {
        if let Some((last, place)) = self.last_da_header
            && last == height
        {
            return Some(place);
        }
        let reader = self.store.reader();
        if height <= reader.da_progress().included {
            // A failing store is reported by the next write.
            return reader.present_header_place(height).ok().flatten();
        }
        self.inclusion.header_place(height).or_else(|| self.candidates.da_heights(height).0)
    }

    /// Returns the lowest DA height that a reread may request.
    fn lowest_readable(&self, witness: DaHeight) -> DaHeight {
        // A genesis' height above the witness belongs to another DA network.
        let first = self.store.reader().first_da_height().ok().filter(|first| *first <= witness);
        first.unwrap_or_default().max(self.da_tail)
    }
}
