//! Maintains the DA cursor, and stores it together with the DA inclusion progress.
//!
//! The node reads DA in order of DA height. The cursor is the DA height at which a restarted node resumes
//! reading. A restart loses every piece (a header or block data) that is held only in memory, so the cursor
//! never advances past such a piece. If a dropped piece is needed later, the DA read is rewound to that
//! piece's DA height.

use actix::Context;
use baton_messages::command::Command;
use baton_messages::follow::DaRead;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{DaHeight, Height};
use baton_messages::wire::validate::MAX_DRIFT;
use baton_storage::{FollowRecord, StoreError};

use super::Follower;
use crate::execution::driver::Error;

impl Follower {
    /// Saves the DA cursor before a snapshot import completes, in case the snapshot is rejected.
    pub(super) fn hold_cursor(&mut self) {
        if self.held_cursor.is_none() {
            self.held_cursor = Some(self.update_record().cursor);
        }
    }

    /// Releases the saved DA cursor. If the snapshot was rejected, DA is read again from that height.
    pub(super) fn release_cursor(&mut self, refused: bool) {
        let held = self.held_cursor.take();
        if refused {
            self.reread_from = self.reread_from.into_iter().chain(held).min();
        }
    }

    /// Returns the commands that record which blocks are included on DA. They cover no block above the tip,
    /// and no block at or above a fork.
    pub(super) fn inclusions(&mut self, tip: Height) -> Vec<Command> {
        let fork =
            self.conflicts.first().map(|conflict| conflict.height).into_iter().chain(self.forked_at).min();
        let up_to = fork.map_or(tip, |fork| tip.min(fork.previous()));
        let pruned = self.presume_pruned(up_to);
        if !pruned.is_empty() {
            return pruned;
        }
        let progress = self.store.reader().da_progress();
        let up_to = match &mut self.check {
            Some(check) => check.up_to(&self.inclusion, progress.included, up_to),
            None => up_to,
        };
        self.inclusion.take(&progress, up_to)
    }

    /// Updates the DA cursor in `self.record`, the sync state that is written to the store. Returns a copy of
    /// the record.
    pub(super) fn update_record(&mut self) -> FollowRecord {
        if let Some(read) = self.read {
            let unrecorded = self.candidates.lowest_da().into_iter().chain(self.inclusion.lowest_da());
            let unrecorded = unrecorded.chain(self.standby.lowest_da()).chain(self.rewind);
            let unrecorded = unrecorded
                .chain(self.reread_from)
                .chain(self.held_cursor)
                .chain(self.gap.map(|gap| gap.from))
                .min();
            self.record.cursor = match unrecorded {
                Some(lowest) if !planted(Mutation::CursorAhead) => lowest.min(read.next),
                Some(_) | None => read.next,
            };
            self.record.strict_from = self.record.strict_from.into_iter().chain(read.strict_from).min();
        }
        self.metrics.cursor.set(i64::try_from(self.record.cursor.0).unwrap_or(i64::MAX));
        self.record.clone()
    }

    /// Removes the standby pieces and marks that the chain has passed.
    fn expire_standby(&mut self) -> Result<(), StoreError> {
        let reader = self.store.reader();
        let floor = self.floor();
        self.standby.passed(floor);
        // The expiry of marks relies on the local clock, which is slow while the proposer's headers are early.
        if self.standby.lowest_da().is_none() || self.highest_future > floor {
            return Ok(());
        }
        let done = if self.is_headers_only() { floor } else { reader.da_progress().included };
        if let Some(header) = reader.header(done)? {
            self.standby.expire(done, header.time);
        }
        Ok(())
    }

    /// Returns the DA height from which to read again for pieces that were not authenticated at their first read.
    fn reread_unauthenticated(&mut self, included: Height) -> Option<DaHeight> {
        let read = self.read?;
        let wanted = [
            Some(self.next_height()).filter(|next| self.candidates.lacks_data(*next)),
            Some(included.next()).filter(|next| self.inclusion.lacks_data(*next)),
        ];
        let searches = self.searches.iter_mut().zip(wanted);
        let data = searches.filter_map(|(search, wanted)| search.reread(wanted, read, &self.standby));
        data.chain(self.rewind.take()).min()
    }

    /// Stores the DA inclusion progress and the DA cursor if either has changed.
    fn record_progress(&mut self) -> Result<(), StoreError> {
        self.expire_standby()?;
        let commands = self.inclusions(self.tip().height);
        let before = self.record.clone();
        let record = self.update_record();
        if commands.is_empty() && record == before {
            // There is nothing to write. If another write has failed, still return its error, so that the
            // store is reopened.
            return self.store.trouble().map_or(Ok(()), Err);
        }
        self.writer.follow(&commands, &record).map(|_| ())
    }

    /// Schedules a DA reread if a dropped or missing piece is needed. The reread also covers all later DA heights.
    ///
    /// If the next block's timestamp is in the future, the DA read normally keeps returning to that block
    /// until the clock reaches the timestamp. There is one exception: stored blocks may still wait for their
    /// pieces to appear at later DA heights. The read must then move on, so that those blocks can become
    /// final (hazard H22).
    pub(super) fn schedule_reread(&mut self) {
        let tip = self.floor();
        let now = self.world.wall();
        let reader = self.store.reader();
        let included = reader.da_progress().included.max(reader.initial_height().previous());
        let nothing_above = self.is_headers_only() || included >= tip;
        let early = self.candidates.reread_early(tip, nothing_above, now.plus(MAX_DRIFT));
        let wanted = self.candidates.reread(tip).into_iter().chain(early).chain(self.inclusion.reread());
        let wanted = wanted.chain(self.reread_unauthenticated(included));
        // A piece may have come from a DA height that the sequential read has not reached yet. The node
        // fetches such single heights when a peer sends a DA height hint. Never start a reread at such a
        // height, because that skips the unread heights below it.
        let behind = |from: &DaHeight| self.read.is_none_or(|read| *from < read.next);
        self.reread_from = wanted.filter(behind).chain(self.reread_from).min();
        if self.reread_from.is_none() {
            self.reread_from = self.reread_missing();
        }
        // Rewind the read position now, so that a crash before the reread does not skip these heights.
        if let (Some(read), Some(from)) = (&mut self.read, self.reread_from) {
            read.next = read.next.min(from);
        }
    }

    /// Records the progress of the DA read. A pending reread stays in effect until the reader has rewound.
    pub(super) fn record_da_read(&mut self, read: DaRead) {
        self.reread_from.take_if(|from| read.next.0 <= from.0.saturating_add(1));
        if self.reread_from.is_none() {
            self.read = Some(read);
        }
    }

    pub(super) fn write_progress(&mut self, ctx: &mut Context<Self>) {
        // Write nothing once shutdown has begun. The node may be stopping in order to become a cluster
        // member, and Raft then owns the store.
        if self.driver.is_closing() {
            return;
        }
        if self.reopening {
            return;
        }
        if let Err(error) = self.record_progress() {
            self.driver.report_error(&Error::Store(error));
            self.begin_reopen(ctx);
        }
    }
}
