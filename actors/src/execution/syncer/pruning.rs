//! Pruning of old block bodies with `node.keep_blocks`, and of their headers with `node.prune_headers`.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, Recipient, WrapFuture};
use baton_messages::archive::LimitPruning;
use baton_messages::command::Lane;
use baton_messages::engine::{EngineError, Prune};
use baton_messages::types::Height;
use baton_storage::{Filler, QueueStore, Snapshots, StoreError};
use tracing::{debug, info, warn};

use super::Syncer;

/// Number of writes that delete headers in one round, and the pause between them, which leaves the store to blocks.
const HEADER_STEPS: usize = 64;
const HEADER_PAUSE: Duration = Duration::from_millis(10);

/// Settings and dependencies for pruning.
#[derive(Clone, Debug)]
pub struct Links {
    /// Number of recent blocks to keep.
    pub keep: u64,
    /// Removes block bodies from the store.
    pub filler: Filler,
    /// The transaction queue. The sequencer scans blocks to find out which queued transactions are committed,
    /// so a block is kept until it has been scanned.
    pub queue: QueueStore,
    /// Prunes the engine's undo data and its records of old blocks.
    pub engine: Option<Recipient<Prune>>,
    /// The state snapshots on this node's disk. A new member imports the newest snapshot and executes the
    /// blocks above it, so those blocks are kept. `None` if no members can join.
    pub snapshots: Option<Snapshots>,
    /// Whether pruning waits for the first complete snapshot.
    pub needs_snapshot: bool,
}

/// The heights that limit pruning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Watermarks {
    tip: Height,
    /// The last executed block. A replay starts after it.
    executed: Height,
    /// The last block that is safely stored on DA.
    included: Height,
    /// Height of the newest complete snapshot.
    snapshot: Height,
    pruned: Height,
}

/// Returns the height up to which blocks can be pruned, or `None` if there are too few to justify a write.
fn prune_to(keep: u64, now: &Watermarks) -> Option<Height> {
    let old = Height(now.tip.0.checked_sub(keep)?);
    // Pruning stops one block below the lowest watermark. The header at that watermark is needed to check the
    // next block.
    let needed = now.executed.min(now.included).min(now.snapshot).previous();
    let to = old.min(needed);
    let worth = (keep / 16).max(1);
    (to.0 >= now.pruned.0.saturating_add(worth)).then_some(to)
}

impl Handler<LimitPruning> for Syncer {
    type Result = ();

    fn handle(&mut self, LimitPruning(limit): LimitPruning, ctx: &mut Context<Self>) {
        // With a full disk no block becomes final, so nothing else would start the pruning.
        if std::mem::replace(&mut self.prune_limit, limit).is_some() && limit.is_none() {
            self.begin_pruning(ctx);
        }
    }
}

impl Syncer {
    /// Returns whether this member prunes only below the floor, because it has no snapshot that replaces its blocks.
    pub(super) fn waits_for_floor(&self) -> bool {
        let is_witness = !self.config.executes && self.follow.is_none();
        self.floor.external().is_some() || (is_witness && self.prunes_headers)
    }

    /// Returns the first block of a lane that must stay, because it will be posted to DA again.
    fn first_to_repost(&self, lane: Lane) -> Option<Height> {
        let mut lost = self.reader.lost_ranges().into_iter();
        lost.find(|range| range.0 == lane && !self.floor.settled.contains(range)).map(|(_, from, _)| from)
    }

    /// Returns the height up to which this node itself needs no block.
    pub(super) fn releasable(&self, links: &Links) -> Result<Height, StoreError> {
        let pruned = self.reader.pruned();
        let mut tip = self.reader.tip().height;
        if self.floor.external().is_some() {
            // The retention is the margin for the blocks that a crash of the engine loses.
            tip = tip.min(self.floor.durable);
        }
        let snapshot = match &links.snapshots {
            Some(snapshots) if links.needs_snapshot => snapshots.newest().unwrap_or_default(),
            Some(snapshots) => snapshots.newest().unwrap_or(tip),
            None => tip,
        };
        let (executed, done) = match self.reader.gaps().last() {
            _ if self.config.executes => {
                (self.position.as_ref().map_or(Height(0), |(height, _)| *height), pruned)
            }
            _ if self.waits_for_floor() => (tip, pruned),
            // Members of earlier releases record no floor. A witness then closes a gap, however small, that no member
            // can fill.
            Some((_, last)) if self.backfill.lacks_source() => (last.next(), Height(0)),
            Some(_) | None => return Ok(pruned),
        };
        let executed = links.queue.needed()?.map_or(executed, |read| executed.min(read.next()));
        let included =
            self.reader.da_progress().included.min(self.first_to_repost(Lane::Data).unwrap_or(tip));
        // A new member cannot keep for the archive what it never had. A gap among the blocks to keep closes by
        // fetching instead.
        let complete_from = self.reader.complete_from();
        let is_gap_old = complete_from.previous().0 <= tip.0.saturating_sub(links.keep);
        let never_had = if is_gap_old { complete_from } else { Height(0) };
        let included = self.prune_limit.map_or(included, |limit| included.min(limit.next().max(never_had)));
        let now = Watermarks { tip, executed, included, snapshot, pruned: done };
        self.cap_pruning_for_forced_check(prune_to(links.keep, &now).unwrap_or(pruned))
    }

    /// Returns the height up to which headers may be deleted. The store keeps those of its blocks in any case.
    fn releasable_headers(&self, keep: u64) -> Result<Height, StoreError> {
        if !self.prunes_headers {
            return Ok(Height(0));
        }
        let mut first = Height(self.reader.tip().height.0.saturating_sub(keep));
        if self.follow.is_none() {
            first = first.min(self.reader.floor_record().first_header);
        }
        if self.first_to_repost(Lane::Header).is_some()
            && let Some((from, _)) = self.reader.first_lost(Lane::Header)?
        {
            first = first.min(from);
        }
        Ok(first.previous())
    }

    /// Prunes blocks beyond the retention limit. Called when the final height advances, and at intervals.
    pub(super) fn begin_pruning(&mut self, ctx: &mut Context<Self>) {
        if self.pruning {
            return;
        }
        let Some(links) = self.links.pruning.clone() else { return };
        let (mut to, headers_to) = match (self.releasable(&links), self.releasable_headers(links.keep)) {
            (Ok(to), Ok(headers_to)) => (to, headers_to),
            (Err(error), _) | (_, Err(error)) => return log_failure(&error),
        };
        if self.waits_for_floor() {
            to = to.min(self.reader.floor().previous());
        }
        if to < self.reader.initial_height() {
            return;
        }
        self.pruning = true;
        let pruned = self.reader.pruned();
        let deleted = self.reader.first_header().previous();
        let within = self.config.reply_within;
        let notes_rotations = self.prunes_headers && self.follow.is_none();
        let removed = async move {
            if notes_rotations {
                links.filler.note_rotations().await?;
            }
            let to = if to > pruned { links.filler.prune(to).await? } else { to };
            // Call the engine even if the store has nothing new to prune, because a restart may have interrupted it.
            if let Some(engine) = links.engine
                && let Ok(Err(error)) = engine.send(Prune { height: to }).timeout(within).await
                // The engine logs its own outages, and is also unavailable while the node stops.
                && !matches!(error, EngineError::Unavailable(_))
            {
                warn!(%error, "the engine failed to prune its history");
            }
            prune_headers(&links.filler, deleted, headers_to).await?;
            Ok::<Height, StoreError>(to)
        };
        ctx.spawn(removed.into_actor(self).map(move |removed, this, _| {
            this.pruning = false;
            match removed {
                Ok(to) if to > pruned => info!(up_to = to.0, "pruned old blocks"),
                Ok(_) => {}
                Err(error) => log_failure(&error),
            }
        }));
    }
}

/// Warns of a failed round, unless the node is stopping: a member's syncer outlasts its store.
fn log_failure(error: &StoreError) {
    if !error.is_closed() {
        warn!(%error, "failed to prune blocks");
    }
}

/// Deletes one round of the headers above `deleted`.
async fn prune_headers(filler: &Filler, mut deleted: Height, up_to: Height) -> Result<(), StoreError> {
    if up_to <= deleted {
        return Ok(());
    }
    for _ in 0..HEADER_STEPS {
        let reached = filler.prune_headers(up_to).await?;
        if reached <= deleted {
            break;
        }
        debug!(up_to = reached.0, "deleted old headers");
        deleted = reached;
        tokio::time::sleep(HEADER_PAUSE).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Watermarks = Watermarks {
        tip: Height(1_000),
        executed: Height(1_000),
        included: Height(990),
        snapshot: Height(950),
        pruned: Height(0),
    };

    #[test]
    fn pruning_keeps_recent_blocks_and_blocks_that_are_still_needed() {
        let to = |keep, now: Watermarks| prune_to(keep, &now).map(|height| height.0);
        assert_eq!(to(200, NOW), Some(800));
        assert_eq!(to(2_000, NOW), None, "the chain is shorter than that");
        assert_eq!(to(200, Watermarks { included: Height(700), ..NOW }), Some(699), "DA may need them again");
        assert_eq!(
            to(200, Watermarks { executed: Height(600), ..NOW }),
            Some(599),
            "the engine replays them"
        );
        assert_eq!(
            to(200, Watermarks { snapshot: Height(500), ..NOW }),
            Some(499),
            "new members execute them"
        );
        assert_eq!(
            to(200, Watermarks { snapshot: Height(0), ..NOW }),
            None,
            "without a snapshot nobody could join"
        );
        assert_eq!(
            to(200, Watermarks { pruned: Height(795), ..NOW }),
            None,
            "a few blocks are not worth a write"
        );
    }
}
