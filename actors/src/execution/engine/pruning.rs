//! Handles `Prune`.
//!
//! An engine with a history deletes records for every block and transaction, and executes nothing meanwhile. The actor
//! therefore prunes it in short slices with pauses, and continues by itself until the requested height is reached.

use std::ops::RangeInclusive;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, ResponseFuture, WrapFuture};
use baton_messages::engine::Prune;
use baton_messages::types::Height;
use tokio::time::Instant;
use tracing::warn;

use super::{Answer, Engine, Execution};

/// The number of blocks per slice halves after a slice that took longer than this, and doubles otherwise.
const SLICE_TIME: Duration = Duration::from_millis(5);
const MAX_SLICE_BLOCKS: u64 = 256;
/// The pause after a slice, in multiples of its duration.
const PAUSE_FACTOR: u32 = 3;

/// The rest of a pruning.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pruning {
    up_to: Height,
    slice_blocks: u64,
}

impl Handler<Prune> for Engine {
    type Result = ResponseFuture<Answer<()>>;

    fn handle(&mut self, Prune { height }: Prune, ctx: &mut Context<Self>) -> Self::Result {
        if let Some(pruning) = &mut self.pruning {
            pruning.up_to = height;
        } else if self.first_record().is_some_and(|first| first < height) {
            self.pruning = Some(Pruning { up_to: height, slice_blocks: 1 });
            self.begin_slice(ctx);
        } else {
            let pruned = self.queue_prune(height, ctx);
            return Box::pin(async move { pruned.await.map(drop) });
        }
        Box::pin(std::future::ready(Ok(())))
    }
}

impl Engine {
    /// Returns the lowest block in the engine's history, if it has one.
    fn first_record(&self) -> Option<Height> {
        Some(self.history.as_ref()?.range().ok()?.stored)
    }

    /// Queues a call of the adapter, and returns a future of its duration.
    fn queue_prune(&mut self, height: Height, ctx: &mut Context<Self>) -> ResponseFuture<Answer<Duration>> {
        let call = move |mut engine: Box<dyn Execution>| async move {
            let began = Instant::now();
            let answer = engine.prune(height).await;
            (engine, answer.map(|()| began.elapsed()))
        };
        self.queue_call(ctx, "prune", |_| None, call, |_, _, _| {})
    }

    fn begin_slice(&mut self, ctx: &mut Context<Self>) {
        let Some((pruning, first)) = self.pruning.zip(self.first_record()) else {
            self.pruning = None;
            return;
        };
        let last = pruning.up_to.min(Height(first.0.saturating_add(pruning.slice_blocks - 1)));
        let pruned = self.queue_prune(last, ctx).into_actor(self);
        ctx.spawn(pruned.map(move |took, this, ctx| this.end_slice(first..=last, took, ctx)));
    }

    fn end_slice(&mut self, slice: RangeInclusive<Height>, took: Answer<Duration>, ctx: &mut Context<Self>) {
        let Some(Pruning { up_to, slice_blocks }) = self.pruning.take() else { return };
        let took = match took {
            Ok(took) => took,
            Err(_) if self.is_stopped => return,
            Err(error) => return warn!(%error, "the engine failed to prune its history"),
        };
        if *slice.end() >= up_to {
            return;
        }
        let slice_blocks = if self.first_record() == Some(*slice.start()) {
            // The engine keeps these records. It may have other data to delete, so it still gets the requested height.
            u64::MAX
        } else if took > SLICE_TIME {
            slice_blocks.div_ceil(2).min(MAX_SLICE_BLOCKS)
        } else {
            slice_blocks.saturating_mul(2).min(MAX_SLICE_BLOCKS)
        };
        self.pruning = Some(Pruning { up_to, slice_blocks });
        ctx.run_later(took * PAUSE_FACTOR, Self::begin_slice);
    }
}
