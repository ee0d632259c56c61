//! Detects that no source has a full node's next block (P15). The check runs beside the execution, and never delays it.
//!
//! A stranded node searches for a snapshot if it may take one, and otherwise reports the block.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::types::Height;
use tokio::time::Instant;

use super::Follower;
use crate::support::planner::Missing;

/// Time without the next block before each request for it.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct State {
    wait: Option<Wait>,
    is_asking: bool,
}

/// The wait for one block.
#[derive(Debug)]
struct Wait {
    height: Height,
    next_check: Instant,
    is_denied: bool,
}

impl State {
    /// Records the block for which the node waits, and returns it if a check is due.
    fn due_check(&mut self, overdue: Option<Height>) -> Option<Height> {
        self.wait.take_if(|wait| Some(wait.height) != overdue);
        let (height, now) = (overdue?, Instant::now());
        let wait =
            self.wait.get_or_insert(Wait { height, next_check: now + CHECK_INTERVAL, is_denied: false });
        (now >= wait.next_check && !self.is_asking).then_some(height)
    }

    fn end_check(&mut self, height: Height, is_denied: bool) {
        self.is_asking = false;
        if let Some(wait) = &mut self.wait
            && wait.height == height
        {
            wait.is_denied = is_denied;
            wait.next_check = Instant::now() + CHECK_INTERVAL;
        }
    }
}

impl Follower {
    /// Returns the next block if the last check found no source for it.
    pub(super) fn denied_block(&self) -> Option<Height> {
        let wait = self.stranding.wait.as_ref()?;
        (wait.is_denied && wait.height == self.next_height()).then_some(wait.height)
    }

    /// Returns the next block if the chain has passed it.
    ///
    /// Below a rotation, only headers of another key show that. Anyone can sign those, so they do not count on the live
    /// chain.
    fn overdue_block(&self) -> Option<Height> {
        let next = self.next_height();
        let is_claimed = self.highest_claimed() > next && !self.has_reached_live_chain();
        (self.highest_trusted() > next || is_claimed).then_some(next)
    }

    /// Checks whether the peers or the archive have an overdue block that DA cannot supply.
    pub(super) fn begin_stranding_check(&mut self, ctx: &mut Context<Self>) {
        let Some(proofs) = self.links.proofs.clone() else { return };
        let overdue = self.overdue_block().filter(|_| self.driver.snapshot.view().is_none());
        let Some(height) = self.stranding.due_check(overdue) else { return };
        if !self.da_lacks_next_block() {
            return;
        }
        self.stranding.is_asking = true;
        let is_denied = async move { proofs.denies(height).await };
        ctx.spawn(
            is_denied
                .into_actor(self)
                .map(move |is_denied, this, ctx| this.end_stranding_check(height, is_denied, ctx)),
        );
    }

    fn end_stranding_check(&mut self, height: Height, is_denied: bool, ctx: &mut Context<Self>) {
        self.stranding.end_check(height, is_denied);
        let Some(block) = self.denied_block() else { return };
        // A node that has the whole block waits for something else, such as a forced transaction.
        let lacks_block = !self.candidates.has_header(block) || self.candidates.lacks_data(block);
        if lacks_block && !self.driver.may_take_snapshot(self.skipping()) {
            self.report_missing(Missing::Block(block), ctx);
        }
        self.resume(ctx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_check_is_due_only_after_a_wait_at_one_height() {
        let mut state = State::default();
        for (overdue, is_due) in [(None, false), (Some(5), false), (Some(5), true), (Some(6), false)] {
            assert_eq!(state.due_check(overdue.map(Height)).is_some(), is_due, "{overdue:?}");
            tokio::time::advance(CHECK_INTERVAL).await;
        }
        state.end_check(Height(5), true);
        assert_eq!(state.due_check(Some(Height(6))), Some(Height(6)), "the reply was for another block");
        state.end_check(Height(6), true);
        assert_eq!(state.due_check(Some(Height(6))), None);
    }
}
