//! Finality across the *gap*: the DA blocks that the DA node had pruned before this node read them. A former DA
//! network is a gap below height 1.
//!
//! Nobody can show any more that a block was posted there. A stored block that is old enough counts as included once
//! a later header is on DA, because that header commits to it. Its DA height is recorded as zero. Newer blocks must be
//! seen whole, as always. See `docs/adr/0058-pruned-da.md`.

use std::time::Duration;

use actix::{Context, Handler};
use baton_messages::command::Command;
use baton_messages::da::DaHead;
use baton_messages::follow::{DaGapChanged, DaPruned};
use baton_messages::types::{DaHeight, Height, Timestamp};
use baton_storage::StoreError;
use tracing::info;

use super::{Follower, forced};

/// Time by which the proposer's clock may be ahead of the DA layer's.
const CLOCK_MARGIN: Duration = Duration::from_secs(600);

/// The unread DA heights from `from` to just below `tail`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Gap {
    /// The cursor stays here, so that a restart finds the gap again, or reads it from a DA node that has it.
    pub(super) from: DaHeight,
    tail: DaHeight,
    /// A later block cannot have been posted in the gap. `None` if the DA node has pruned nothing.
    newest_pruned: Option<Timestamp>,
    /// The same for a former network. It is the time of this node's start, so `last_moved` is the tighter bound.
    newest_moved: Option<Timestamp>,
    last_moved: Option<Height>,
}

impl Gap {
    /// Returns whether a block with this height and time may have been posted in the gap.
    fn may_hold(&self, height: Height, time: Timestamp) -> bool {
        let precedes_move =
            Some(time) <= self.newest_moved && self.last_moved.is_none_or(|last| height <= last);
        precedes_move || Some(time) <= self.newest_pruned
    }
}

/// The position of this node's chain relative to the gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Crossing {
    /// No header above the gap confirms the chain yet, so the node is not ready.
    Unconfirmed,
    /// The node can be ready, but its next blocks may still have been posted in the gap.
    Underway,
    /// All further blocks are too new for the gap.
    Complete,
}

impl Follower {
    /// Opens the gap of a former network or namespace, as `baton da move` would.
    pub(super) fn presume_move(&mut self) {
        info!("DA shows only later blocks: presuming that the chain has moved here");
        self.open_gap(DaHead { height: DaHeight(1), time: self.world.wall() });
    }

    fn open_gap(&mut self, DaHead { height: tail, time }: DaHead) {
        // A new node's cursor may still be a height of the former network.
        let cursor = if tail == DaHeight(1) { tail } else { self.record.cursor };
        let from = self.gap.map_or(cursor, |gap| gap.from);
        let newest = match time {
            Timestamp(0) => self.world.wall().plus(CLOCK_MARGIN),
            // The time is the present, so a margin would cover blocks that are yet to be made.
            _ if tail == DaHeight(1) => time,
            _ => time.plus(CLOCK_MARGIN),
        };
        let mut newest_pruned = self.gap.and_then(|gap| gap.newest_pruned);
        let mut newest_moved = self.gap.and_then(|gap| gap.newest_moved);
        if tail == DaHeight(1) {
            newest_moved = newest_moved.max(Some(newest));
        } else {
            newest_pruned = newest_pruned.max(Some(newest));
        }
        // A failing store is reported by the next write, and presumes nothing.
        let last_moved = self.store.reader().last_moved().unwrap_or(Some(Height(0)));
        let tail = self.gap.map_or(tail, |gap| gap.tail.max(tail));
        if self.gap.is_none() && tail > DaHeight(1) {
            info!(
                from = from.0,
                tail = tail.0,
                "the DA node has pruned old blocks: reading from its oldest one"
            );
        }
        self.gap = Some(Gap { from, tail, newest_pruned, newest_moved, last_moved });
        self.da_tail = tail;
        self.reread_from = self.reread_from.map(|from| from.max(tail));
        if let Some(check) = &mut self.check {
            check.await_recorded(&self.store.reader(), tail);
        }
        // A failing store is reported by the next write.
        let _ = self.review_gap();
    }

    /// Returns whether a block may have been posted in the gap, where no reread can find it.
    pub(super) fn may_be_in_gap(&self, height: Height) -> bool {
        let Some(gap) = self.gap else { return false };
        if self.header_place(height.previous()).is_some_and(|parent| parent >= gap.tail) {
            return false;
        }
        // A block that is not stored is at least as new as the tip.
        let header = self.store.reader().header(height).ok().flatten();
        gap.may_hold(height, header.map_or_else(|| self.tip().time, |header| header.time))
    }

    fn crossing(&self, gap: Gap) -> Result<Crossing, StoreError> {
        let reader = self.store.reader();
        let done = if self.is_headers_only() { self.floor() } else { reader.da_progress().included };
        if reader.header(done)?.is_some_and(|header| !gap.may_hold(done, header.time)) {
            return Ok(Crossing::Complete);
        }
        // A light node reports no inclusion, so it waits for no confirmation.
        if self.is_headers_only() {
            return Ok(Crossing::Underway);
        }
        match reader.present_header_place(done)? {
            Some(posted_at) if posted_at >= gap.tail => Ok(Crossing::Underway),
            _ => Ok(Crossing::Unconfirmed),
        }
    }

    /// Reports whether the chain has been found above the gap, and forgets the gap once no block can be in it.
    pub(super) fn review_gap(&mut self) -> Result<(), StoreError> {
        let Some(gap) = self.gap else { return Ok(()) };
        let crossing = self.crossing(gap)?;
        let reason = (crossing == Crossing::Unconfirmed).then(|| {
            let cause = if gap.tail > DaHeight(1) {
                format!("the DA node has pruned its blocks below {}, and no later one", gap.tail)
            } else {
                "the chain has changed its DA network, and no block of the new one".to_owned()
            };
            format!(
                "{cause} confirms this node's chain yet: old blocks \
                 must come from p2p.peers, archive.url, or a DA node that keeps them (docs/operate/archive.md#if-da-has-forgotten-the-chain)"
            )
        });
        self.links.gaps.do_send(DaGapChanged(reason));
        if crossing == Crossing::Complete {
            self.gap = None;
        }
        Ok(())
    }

    /// Returns the commands that include the next blocks, at most `up_to`, if they are lost in the gap.
    pub(super) fn presume_pruned(&mut self, up_to: Height) -> Vec<Command> {
        let (Some(gap), Some(read), reader) = (self.gap, self.read, self.store.reader()) else {
            return vec![];
        };
        if self.check.as_ref().is_some_and(forced::Check::holds_finality) {
            return vec![];
        }
        // Only below this height has every blob been seen.
        let unread = [Some(read.next), self.candidates.dropped_da(), self.reread_from, self.rewind];
        let unread = unread.into_iter().flatten().min().unwrap_or_default();
        let is_old = |height| {
            height <= up_to
                && reader
                    .header(height)
                    .ok()
                    .flatten()
                    .is_some_and(|header| gap.may_hold(height, header.time))
        };
        // A former network's gap includes the newest blocks. If their sequencer was lost before it posted their data,
        // the restored one must post it. So the wait for data counts only while headers keep arriving.
        // With the record of the move, the gap has only blocks that were posted whole.
        let is_unbounded = gap.tail == DaHeight(1) && gap.last_moved.is_none();
        let now = if is_unbounded { self.inclusion.last_header_place() } else { unread };
        self.inclusion.presume(&reader.da_progress(), reader.initial_height(), unread, now, is_old)
    }
}

impl Handler<DaPruned> for Follower {
    type Result = ();

    fn handle(&mut self, DaPruned(tail): DaPruned, _: &mut Context<Self>) {
        self.open_gap(tail);
    }
}
