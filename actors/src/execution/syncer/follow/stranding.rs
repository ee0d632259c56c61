//! Detects that no source has the next block of a full node that takes no snapshots, for the status (P15).
//!
//! A node that takes snapshots learns this from its search for one.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::types::Height;
use tokio::time::Instant;

use super::super::Syncer;
use super::Following;

/// Time without the next block before each request for it.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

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

impl Following {
    /// Returns the next block if the last check found no source for it.
    pub(in crate::execution::syncer) fn denied_block(&self) -> Option<Height> {
        let wait = self.stranding.wait.as_ref()?;
        (wait.is_denied && wait.height == self.next_height()).then_some(wait.height)
    }

    /// Returns the next block if the chain has passed it, and the buffer lacks a part of it.
    fn overdue_block(&self) -> Option<Height> {
        let next = self.next_height();
        let is_incomplete = !self.candidates.has_header(next) || self.candidates.lacks_data(next);
        (is_incomplete && self.highest_trusted() > next).then_some(next)
    }
}

impl Syncer {
    /// Checks whether the peers or the archive have an overdue block that DA cannot supply.
    pub(super) fn begin_stranding_check(&mut self, ctx: &mut Context<Self>) {
        let Some(follow) = &mut self.follow else { return };
        let Some(proofs) = &self.proofs else { return };
        let takes_snapshots = self.links.snapshots.is_some() && follow.may_skip_blocks(false);
        let overdue =
            if takes_snapshots || self.snapshot.view().is_some() { None } else { follow.overdue_block() };
        follow.stranding.wait.take_if(|wait| Some(wait.height) != overdue);
        let Some(height) = overdue else { return };

        let may_ask = follow.da_lacks_next_block() && !follow.stranding.is_asking;
        let now = Instant::now();
        let next_check = now + CHECK_INTERVAL;
        let wait = follow.stranding.wait.get_or_insert(Wait { height, next_check, is_denied: false });
        if !may_ask || now < wait.next_check {
            return;
        }
        wait.next_check = next_check;
        follow.stranding.is_asking = true;
        let proofs = proofs.clone();
        let is_denied = async move { proofs.denies(height).await };
        ctx.spawn(
            is_denied
                .into_actor(self)
                .map(move |is_denied, this, _| this.end_stranding_check(height, is_denied)),
        );
    }

    fn end_stranding_check(&mut self, height: Height, is_denied: bool) {
        let Some(follow) = &mut self.follow else { return };
        follow.stranding.is_asking = false;
        if let Some(wait) = &mut follow.stranding.wait
            && wait.height == height
        {
            wait.is_denied = is_denied;
        }
    }
}
