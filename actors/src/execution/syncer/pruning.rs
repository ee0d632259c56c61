//! Pruning of old block bodies when `node.keep_blocks` is set.

use actix::{ActorFutureExt, AsyncContext, Context, Handler, Recipient, WrapFuture};
use baton_messages::archive::LimitPruning;
use baton_messages::command::Lane;
use baton_messages::engine::Prune;
use baton_messages::types::Height;
use baton_storage::{Filler, QueueStore, Snapshots};
use tracing::{info, warn};

use super::Syncer;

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
    /// Makes pruning wait for the first `LimitPruning`, if the member has an archive.
    #[doc(hidden)]
    #[must_use]
    pub fn with_archive(self, has_archive: bool) -> Self {
        Self { prune_limit: has_archive.then_some(Height(0)), ..self }
    }

    /// Prunes blocks beyond the retention limit. Called when the final height advances.
    pub(super) fn begin_pruning(&mut self, ctx: &mut Context<Self>) {
        if self.pruning {
            return;
        }
        let Some(links) = self.links.pruning.clone() else { return };
        let progress = self.reader.da_progress();
        let tip = self.reader.tip().height;
        let snapshot = match &links.snapshots {
            Some(snapshots) if links.needs_snapshot => snapshots.newest().unwrap_or_default(),
            Some(snapshots) => snapshots.newest().unwrap_or(tip),
            None => tip,
        };
        let executed = match self.reader.gaps().last() {
            // A witness gives up only the blocks that no member can serve.
            Some((_, last)) if !self.config.executes => last.next(),
            _ => self.position.as_ref().map_or(Height(0), |(height, _)| *height),
        };
        let executed = match links.queue.needed() {
            Ok(needed) => needed.map_or(executed, |read| executed.min(read.next())),
            Err(error) => return warn!(%error, "failed to prune blocks"),
        };
        let pruned = self.reader.pruned();
        // Keep blocks that DA has lost, because they must be posted again.
        let lost = self.reader.da_notes(Lane::Data).lost.into_iter().find(|(_, to)| *to > pruned);
        let included = lost.map_or(progress.included, |(from, _)| progress.included.min(from));
        // A new member closes its gap by pruning, and cannot keep for the archive what it never had. A gap among the
        // blocks to keep closes by fetching instead.
        let complete_from = self.reader.complete_from();
        let is_gap_old = complete_from.previous().0 <= tip.0.saturating_sub(links.keep);
        let never_had = if is_gap_old { complete_from } else { Height(0) };
        let included = self.prune_limit.map_or(included, |limit| included.min(limit.next().max(never_had)));
        // A witness must close its gap, however small.
        let done = if self.config.executes { pruned } else { Height(0) };
        let now = Watermarks { tip, executed, included, snapshot, pruned: done };
        // Call the engine even if the store has nothing new to prune. The engine prunes in small steps, so it
        // may have work left from an earlier call.
        let to = prune_to(links.keep, &now).unwrap_or(pruned);
        let to = match self.cap_pruning_for_forced_check(to) {
            Ok(to) => to,
            Err(error) => return warn!(%error, "failed to prune blocks"),
        };
        if to == Height(0) {
            return;
        }
        self.pruning = true;
        let within = self.config.reply_within;
        let removed = async move {
            let to = if to > pruned { links.filler.prune(to).await? } else { to };
            if let Some(engine) = links.engine
                && let Ok(Err(error)) = engine.send(Prune { height: to }).timeout(within).await
            {
                warn!(%error, "the engine failed to prune its history");
            }
            Ok::<Height, baton_storage::StoreError>(to)
        };
        ctx.spawn(removed.into_actor(self).map(move |removed, this, _| {
            this.pruning = false;
            match removed {
                Ok(to) if to > pruned => info!(up_to = to.0, "pruned old blocks"),
                Ok(_) => {}
                Err(error) => warn!(%error, "failed to prune blocks"),
            }
        }));
    }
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
