//! Pruning of old block bodies with `node.keep_blocks`, and of their headers with `node.prune_headers`.
//!
//! Pruning stops below the lowest [hold](baton_messages::holds).

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, Recipient, WrapFuture};
use baton_messages::archive::LimitPruning;
use baton_messages::engine::{EngineError, Prune};
use baton_messages::holds::Need;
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
    /// Prunes blocks beyond the retention limit. Called when the final height advances, and at intervals.
    pub(super) fn begin_pruning(&mut self, ctx: &mut Context<Self>) {
        if self.pruning {
            return;
        }
        let Some(links) = self.links.pruning.clone() else { return };
        let holds = match self.holds() {
            Ok(holds) => holds,
            Err(error) => return log_failure(&error),
        };
        let to = holds.prunable();
        let headers_to = holds.first(Need::Headers).unwrap_or_default().previous();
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
