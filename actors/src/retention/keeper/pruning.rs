//! Pruning of old block bodies with `node.keep_blocks`, and of their headers with `node.prune_headers`.
//!
//! Pruning stops below the lowest [hold](baton_messages::holds).

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::engine::{EngineError, Prune};
use baton_messages::holds::Need;
use baton_messages::types::Height;
use baton_storage::{Filler, StoreError};
use tracing::{debug, info, warn};

use super::Keeper;

/// Number of writes that delete headers in one round, and the pause between them, which leaves the store to blocks.
const HEADER_STEPS: usize = 64;
const HEADER_PAUSE: Duration = Duration::from_millis(10);

impl Keeper {
    /// Prunes blocks beyond the retention limit. Called when the final height advances, and at intervals.
    pub(super) fn begin_pruning(&mut self, ctx: &mut Context<Self>) {
        if self.is_pruning {
            return;
        }
        let Some(links) = self.setup.pruning.clone() else { return };
        let holds = match self.holds() {
            Ok(holds) => holds,
            Err(error) => return log_failure(&error),
        };
        let to = holds.prunable();
        let headers_to = holds.first(Need::Headers).unwrap_or_default().previous();
        if to < self.setup.reader.initial_height() {
            return;
        }
        self.is_pruning = true;
        let pruned = self.setup.reader.pruned();
        let deleted = self.setup.reader.first_header().previous();
        let within = self.setup.reply_within;
        let notes_rotations = self.setup.prunes_headers && self.is_member();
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
            this.is_pruning = false;
            match removed {
                Ok(to) if to > pruned => info!(up_to = to.0, "pruned old blocks"),
                Ok(_) => {}
                Err(error) => log_failure(&error),
            }
        }));
    }
}

/// Warns of a failed round, unless the node is stopping: a member's keeper outlasts its store.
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
