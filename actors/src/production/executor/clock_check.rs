//! Delays a grant's first block until the clock is checked, if that block would move the chain's time far ahead.
//!
//! A clock that is fast at startup looks like a long outage, and a timestamp cannot be taken back (hazard A19).

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::clock::{CheckClock, MAX_UNCHECKED_STEP};

use super::Executor;

/// Timeout of the check. It exceeds the timekeeper's longest wait for the DA layer.
const CHECK_TIMEOUT: Duration = Duration::from_secs(90);

impl Executor {
    pub(super) fn begin_clock_check(&mut self, ctx: &mut Context<Self>) {
        let last = self.reader.tip().time.max(self.reader.genesis().start_time);
        if self.world.now() <= last.plus(MAX_UNCHECKED_STEP) {
            return self.begin_first_round(ctx);
        }
        let checked = self.check_clock.send(CheckClock).timeout(CHECK_TIMEOUT).into_actor(self);
        // No block is due, because another leader would have to check its clock too.
        self.report_pause(
            Some("comparing the clock with the other members and the DA layer".to_owned()),
            false,
        );
        ctx.spawn(checked.map(|_, this, ctx| {
            this.report_pause(None, true);
            this.begin_first_round(ctx);
        }));
    }
}
