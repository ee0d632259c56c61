//! A member's part in the cluster's floor (ADR 81): it reports what it still needs, and stops waiting for lower blocks.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Recipient, WrapFuture};
use baton_messages::engine::{EnginePosition, GetPosition};
use baton_messages::floor::{Claim, GetDurableHeight, LostRange, ResumeBefore, ReviewFloor};
use baton_messages::holds::{Holds, Need};
use baton_storage::{Filler, QueueStore};
use tracing::{debug, info, warn};

use super::{EngineCalls, Error, Syncer};

/// Timeout of a review, which makes several requests to other members.
const REVIEW_WITHIN: Duration = Duration::from_secs(60);

/// A member's dependencies for the floor.
#[derive(Clone, Debug)]
pub struct Links {
    pub review: Recipient<ReviewFloor>,
    pub filler: Filler,
    pub queue: QueueStore,
    /// `None` on a witness, and if the engine has snapshots.
    pub external: Option<ExternalEngine>,
}

/// The ports of an engine whose state is outside the store.
#[derive(Clone, Debug)]
pub struct ExternalEngine {
    pub durable_height: Recipient<GetDurableHeight>,
    pub resume_before: Recipient<ResumeBefore>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// `None` outside a cluster.
    links: Option<Links>,
    is_reviewing: bool,
    /// The lost ranges that no longer hold pruning.
    pub(super) settled: Vec<LostRange>,
}

impl State {
    pub(super) fn new(links: Option<Links>) -> Self {
        Self { links, ..Self::default() }
    }

    pub(super) fn external(&self) -> Option<&ExternalEngine> {
        self.links.as_ref()?.external.as_ref()
    }

    pub(super) fn queue(&self) -> Option<&QueueStore> {
        self.links.as_ref().map(|links| &links.queue)
    }
}

/// Describes the wait for the engine's next block, while `left` blocks are missing.
pub(super) fn describe_missing(left: u64) -> String {
    if left > 0 {
        return format!("fetching old blocks: {left} left");
    }
    "the next block is pruned: waiting for a snapshot; an external engine needs a copy of another node's data"
        .to_owned()
}

impl Syncer {
    /// Runs at intervals, because the floor also moves while no block becomes final.
    pub(super) fn review_retention(&mut self, ctx: &mut Context<Self>) {
        if self.closing.is_some() {
            return;
        }
        if let Some(has_archive) = self.reader.has_archive() {
            self.retention.chain_has_archive = has_archive;
        }
        self.expire_transfers(ctx);
        self.review_import(ctx);
        self.report_retention();
        self.begin_asking_holders(ctx);
        self.begin_review(ctx);
        self.begin_abandoning(ctx);
        // The engine accepts no call during an import, and a new state has no position until it is located.
        let is_engine_ready =
            self.position.is_some() && !self.has_error && !self.busy && !self.snapshot.is_importing();
        if is_engine_ready || !self.config.executes {
            self.begin_pruning(ctx);
        }
    }

    fn claim(&self) -> Claim {
        let replays = self.floor.external().is_some();
        let mut claim = Claim { released: self.reader.pruned(), window: None, replays };
        let Some(links) = &self.links.pruning else { return claim };
        if !replays && (self.config.executes || self.prunes_headers) {
            claim.window = Some(links.keep);
        }
        // The store reports its own failures.
        if let Ok(facts) = self.facts()
            && facts.waits_for_floor()
        {
            claim.released = Holds::of(&facts).released();
        }
        claim
    }

    fn begin_review(&mut self, ctx: &mut Context<Self>) {
        if self.floor.is_reviewing {
            return;
        }
        let Some(links) = &self.floor.links else { return };
        let review = links.review.send(ReviewFloor(self.claim())).timeout(REVIEW_WITHIN);
        self.floor.is_reviewing = true;
        ctx.spawn(review.into_actor(self).map(|settled, this, _| {
            this.floor.is_reviewing = false;
            this.floor.settled = settled.unwrap_or_default();
        }));
    }

    /// Ends the backfill once the members have failed to serve a block below the floor.
    pub(super) fn begin_abandoning(&mut self, ctx: &mut Context<Self>) {
        if self.pruning || !self.backfill.has_failed() {
            return;
        }
        let Some(links) = &self.floor.links else { return };
        let Some((_, missing)) = self.reader.gaps().pop() else { return };
        let floor = match self.holds() {
            Ok(holds) => holds.first(Need::Missing).unwrap_or_default(),
            Err(error) => return debug!(%error, "cannot read the holds on missing blocks"),
        };
        if missing >= floor {
            return;
        }
        let filler = links.filler.clone();
        self.pruning = true;
        let abandoned = async move { filler.abandon_gaps(floor).await };
        ctx.spawn(abandoned.into_actor(self).map(move |abandoned, this, ctx| {
            this.pruning = false;
            match abandoned {
                Ok(true) => {
                    info!(floor = floor.0, "the cluster has pruned the remaining old blocks");
                    this.end_gaps(ctx);
                }
                Ok(false) => {}
                Err(error) if error.is_closed() => {}
                Err(error) => warn!(%error, "failed to give up the blocks below the floor"),
            }
        }));
    }
}

impl EngineCalls {
    /// Moves an external engine whose next block is pruned to the first stored block, if its data reaches that far.
    pub(super) async fn pass_pruned_blocks(&self, position: EnginePosition) -> Result<EnginePosition, Error> {
        let Some(engine) = &self.external else { return Ok(position) };
        let pruned = self.reader.pruned();
        if position.height >= pruned {
            return Ok(position);
        }
        if let Some(next) = self.reader.header(pruned.next())? {
            self.reply(engine.resume_before.send(ResumeBefore(next))).await?;
        }
        let position = self.reply(self.links.position.send(GetPosition)).await?;
        if position.height < pruned {
            return Err(Error::NoBody { left: self.reader.bodies_missing() });
        }
        Ok(position)
    }
}
