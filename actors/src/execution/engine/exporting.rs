//! Takes snapshots of the engine's state.
//!
//! The state is captured between two blocks and written in the background. The written snapshot of height h
//! is *pending* until block h+1 is final, because the header of h+1 carries the state root after h. The actor
//! then *completes* the snapshot: it checks the snapshot against that header and makes the snapshot
//! available.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, ResponseFuture, WrapFuture};
use baton_messages::engine::{EngineError, EnginePosition};
use baton_messages::holds;
use baton_messages::snapshot::{Manifest, TakeSnapshot};
use baton_messages::types::Height;
use baton_storage::StateExport;
use baton_storage::snapshots::SnapshotError;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use crate::support::blocking::blocking;
use crate::support::snapshot_plan::SnapshotPlan;

use super::{Engine, Execution, Finish, Job, Metrics, Reply, Step};

/// Minimum time between two snapshots outside the schedule, so that a failing write is not repeated for each block.
const UNSCHEDULED_INTERVAL: Duration = Duration::from_secs(600);

impl SnapshotPlan {
    /// Returns whether this member has neither a snapshot nor the blocks for a new member, as after a restore (P15).
    fn is_lacking(&self) -> bool {
        let reader = self.store.reader();
        self.every > 0
            && holds::lacks_snapshot(self.snapshots.newest(), reader.pruned())
            && self.snapshots.pending().is_none()
            && reader.follow().is_none()
    }

    fn is_due(&self, height: Height) -> bool {
        self.every > 0 && height.0.is_multiple_of(self.every)
    }

    /// Captures the engine's current state and starts writing it in the background.
    async fn begin(&self, engine: &mut dyn Execution) -> Result<Height, EngineError> {
        let at = engine.position().await?;
        if at.hash.is_none() {
            return Err(EngineError::Unavailable("no block has been executed yet".to_owned()));
        }
        let export = engine.export_state().await?;
        self.write(export, at).map_err(|error| EngineError::Unavailable(error.to_string()))
    }

    fn write(&self, export: StateExport, at: EnginePosition) -> Result<Height, SnapshotError> {
        let written = |made: Result<Manifest, SnapshotError>| match made {
            Ok(Manifest { height, bytes, records, .. }) => {
                info!(
                    height = height.0,
                    bytes, records, "snapshot written: it is complete once its block is final"
                );
            }
            Err(SnapshotError::Store(error)) if error.is_closed() => {}
            Err(error) => warn!(%error, "failed to write a snapshot"),
        };
        self.snapshots.begin(self.store.backend(), self.store.completion(), export, at, Box::new(written))
    }

    fn complete(&self, metrics: &Metrics) {
        let reader = self.store.reader();
        // Prefer the signer recorded in the store, because a full node learns the signer's key only from the
        // headers.
        let signer = reader.follow().map(|follow| follow.signer).filter(|signer| !signer.pub_key.is_empty());
        match self.snapshots.complete(&reader, signer.as_ref().unwrap_or(&self.signer)) {
            Ok(None) => {}
            Ok(Some(manifest)) => {
                metrics.snapshot.set(i64::try_from(manifest.height.0).unwrap_or(i64::MAX));
                info!(height = manifest.height.0, root = %manifest.root, "snapshot complete")
            }
            Err(error @ SnapshotError::Wrong { .. }) => {
                metrics.snapshots_wrong.inc();
                error!(%error, "wrong snapshot removed: check this node's engine before you use it again");
            }
            Err(SnapshotError::Store(error)) if error.is_closed() => {}
            Err(error) => warn!(%error, "failed to complete a snapshot"),
        }
    }
}

impl Engine {
    /// Queues a snapshot if one is due at the height just executed. The next block waits only until the state
    /// is captured.
    pub(super) fn snapshot_if_due(&mut self, height: Height) {
        let Some(plan) = &self.snapshots else { return };
        if !plan.is_due(height) {
            let is_recent = self.unscheduled_snapshot.is_some_and(|at| at.elapsed() < UNSCHEDULED_INTERVAL);
            if is_recent || !plan.is_lacking() {
                return;
            }
            self.unscheduled_snapshot = Some(Instant::now());
        }
        match plan.snapshots.pending() {
            None => self.queue_snapshot(None),
            Some(pending) => {
                debug!(
                    height = height.0,
                    pending = pending.0,
                    "skipping a snapshot: the last one is incomplete"
                )
            }
        }
    }

    /// Completes the pending snapshot if the snapshot's height is below `height`. `height` is that of the
    /// latest final block.
    ///
    /// The work runs in the background, because it syncs files and deletes an old snapshot, which may be
    /// large.
    pub(super) fn begin_completing(&mut self, height: Height, ctx: &mut Context<Self>) {
        let is_final =
            |plan: &&SnapshotPlan| plan.snapshots.pending().is_some_and(|pending| pending < height);
        let Some(plan) = self.snapshots.as_ref().filter(is_final).cloned() else { return };
        if self.completing.replace(height).is_some() {
            return;
        }
        let metrics = self.metrics.clone();
        let completed = blocking(plan.store.completion(), move || plan.complete(&metrics));
        ctx.spawn(completed.into_actor(self).map(move |(), this, ctx| {
            if let Some(later) = this.completing.take().filter(|later| *later > height) {
                this.begin_completing(later, ctx);
            }
        }));
    }

    /// Queues a snapshot ahead of all other requests, so that it captures the state after the last executed
    /// block.
    fn queue_snapshot(&mut self, reply: Option<Reply<Height>>) {
        let Some(plan) = self.snapshots.clone() else { return };
        let dropped = reply.clone();
        self.waiting.push_front(Job {
            name: "export_state",
            abandon: Box::new(move || drop(dropped.map(|reply| reply.0.borrow_mut().take()))),
            run: Box::new(move |_, mut engine| {
                Step::Call(Box::pin(async move {
                    let begun = plan.begin(engine.as_mut()).await;
                    let finish: Finish = Box::new(move |_, _| {
                        if let Err(error) = &begun {
                            warn!(%error, "failed to begin a snapshot");
                        }
                        if let Some(reply) = reply {
                            reply.send(begun);
                        }
                    });
                    (engine, finish)
                }))
            }),
        });
    }
}

impl Handler<TakeSnapshot> for Engine {
    type Result = ResponseFuture<Result<Height, EngineError>>;

    fn handle(&mut self, _: TakeSnapshot, ctx: &mut Context<Self>) -> Self::Result {
        let refusal = match self.snapshots {
            None => Some("this node takes no snapshots".to_owned()),
            Some(_) => self.refusal("export_state"),
        };
        if let Some(reason) = refusal {
            return Box::pin(async move { Err(EngineError::Unavailable(reason)) });
        }
        let (sender, receiver) = oneshot::channel();
        self.queue_snapshot(Some(Reply::new(sender)));
        self.begin_calls(ctx);
        Box::pin(async move {
            let gone = || Err(EngineError::Unavailable("the engine timed out; try again".to_owned()));
            receiver.await.unwrap_or_else(|_| gone())
        })
    }
}

#[cfg(test)]
mod tests;
