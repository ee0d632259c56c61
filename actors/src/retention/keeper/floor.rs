//! A member's part in the cluster's floor (ADR 81): it reports what it still needs, and stops waiting for lower blocks.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::floor::{Claim, LostRange, ReviewFloor};
use baton_messages::holds::{Holds, Need, Role};
use baton_messages::mutation::{Mutation, planted};
use tracing::{debug, info, warn};

use super::Keeper;

/// Timeout of a review, which makes several requests to other members.
const REVIEW_WITHIN: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct State {
    is_reviewing: bool,
    /// The lost ranges that no longer hold pruning.
    pub(super) settled: Vec<LostRange>,
}

impl Keeper {
    fn claim(&self) -> Claim {
        let replays = self.setup.role == Role::External;
        let mut claim = Claim { released: self.setup.reader.pruned(), window: None, replays };
        let Some(links) = &self.setup.pruning else { return claim };
        if !replays && (self.has_engine() || self.setup.prunes_headers) {
            claim.window = Some(links.keep);
        }
        // The store reports its own failures.
        if let Ok(facts) = self.facts()
            && facts.waits_for_floor()
            && !planted(Mutation::ReleaseNothing)
        {
            claim.released = Holds::of(&facts).released();
        }
        claim
    }

    pub(super) fn begin_floor_review(&mut self, ctx: &mut Context<Self>) {
        if self.floor.is_reviewing {
            return;
        }
        let Some(links) = &self.setup.floor else { return };
        let review = links.review.send(ReviewFloor(self.claim())).timeout(REVIEW_WITHIN);
        self.floor.is_reviewing = true;
        ctx.spawn(review.into_actor(self).map(|settled, this, _| {
            this.floor.is_reviewing = false;
            this.floor.settled = settled.unwrap_or_default();
        }));
    }

    /// Ends the backfill once the members have failed to serve a block below the floor.
    pub(super) fn begin_abandoning(&mut self, ctx: &mut Context<Self>) {
        if self.is_pruning || !self.backfill.has_failed() {
            return;
        }
        let Some(links) = &self.setup.floor else { return };
        let Some((_, missing)) = self.setup.reader.gaps().pop() else { return };
        let floor = match self.holds() {
            Ok(holds) => holds.first(Need::Missing).unwrap_or_default(),
            Err(error) => return debug!(%error, "cannot read the holds on missing blocks"),
        };
        if missing >= floor || planted(Mutation::WaitBelowFloor) {
            return;
        }
        let filler = links.filler.clone();
        self.is_pruning = true;
        let abandoned = async move { filler.abandon_gaps(floor).await };
        ctx.spawn(abandoned.into_actor(self).map(move |abandoned, this, ctx| {
            this.is_pruning = false;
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
