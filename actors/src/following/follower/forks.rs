//! Handling of forks: two headers signed by the proposer that cannot belong to the same chain.
//!
//! Both headers are stored as evidence. A full node continues with the header that it received first, but
//! finalizes no block at or above the fork. A light node cannot verify either branch, so it accepts no
//! further headers.
//!
//! A conflict above the tip counts only once execution confirms the key for that height, because a retired key can
//! sign anything.

use std::time::Duration;

use actix::{AsyncContext, Context, WrapFuture};
use baton_messages::chain::SignedHeader;
use baton_messages::follow::{ForkFound, Origin};
use baton_messages::types::Tip;
use baton_storage::{Evidence, MAX_EVIDENCE, StoreError};
use tracing::{error, warn};

use super::Follower;
use crate::execution::driver::Error;
use crate::support::log_throttle::LogThrottle;

/// Returns the operator-facing description of a fork, including the recommended action.
#[must_use]
pub fn describe(evidence: &Evidence, headers_only: bool) -> String {
    let height = evidence.height;
    let consequence = if headers_only {
        "this node accepts no further headers".to_owned()
    } else {
        format!("on this node, no block from height {height} on becomes final")
    };
    format!(
        "the proposer signed two chains, which fork at height {height}: {} ({}) and {} ({}) at heights {} and {}; \
         {consequence}; find out which one is right before you trust either",
        evidence.first.header.hash(),
        evidence.first_from,
        evidence.second.header.hash(),
        evidence.second_from,
        evidence.first.header.height,
        evidence.second.header.height,
    )
}

/// Stores the evidence of a fork through `keep`, and calls `notify` after the first attempt.
///
/// Retries until the evidence is durable, because this node may hold the only copy. The follower reopens a
/// failed store in the meantime.
pub(super) async fn persist_evidence(
    keep: impl AsyncFn() -> Result<(), StoreError>,
    notify: impl FnOnce(),
    pause: Duration,
) {
    let mut kept = keep().await;
    // Notify even if the write failed, because the operator must still intervene.
    notify();
    let mut throttle = LogThrottle::default();
    while let Err(error) = kept {
        if throttle.should_log(&error.to_string()) {
            warn!(%error, "failed to store the evidence of a fork: retrying");
        }
        tokio::time::sleep(pause).await;
        kept = keep().await;
    }
}

impl Follower {
    /// Records two conflicting headers of the expected key. Only the lowest conflicts are kept.
    pub(super) fn record_conflict(&mut self, conflict: Evidence) {
        if self.conflicts.iter().all(|known| known.second != conflict.second) {
            self.conflicts.push(conflict);
            self.conflicts.sort_by_key(|conflict| conflict.height);
            self.conflicts.truncate(MAX_EVIDENCE);
        }
    }

    /// Treats the conflicts whose key is confirmed as forks. A light node trusts one key at every height.
    pub(super) fn record_confirmed_forks(&mut self, ctx: &mut Context<Self>) {
        let is_fork =
            |conflict: &Evidence| self.is_headers_only() || Some(conflict.height) <= self.proposer.confirmed;
        let count = self.conflicts.partition_point(is_fork);
        let unconfirmed = self.conflicts.split_off(count);
        for evidence in std::mem::replace(&mut self.conflicts, unconfirmed) {
            self.record_fork(evidence, ctx);
        }
    }

    /// Handles a signed header whose parent is not the stored tip.
    pub(super) fn halt_at_fork(
        &mut self,
        second: &SignedHeader,
        from: &Origin,
        tip: Tip,
        reason: String,
        ctx: &mut Context<Self>,
    ) {
        let first = self.store.reader().signed_header(tip.height, &self.record.signer);
        let first = first.ok().flatten().unwrap_or_default();
        let evidence = Evidence {
            height: tip.height,
            first,
            first_from: "the chain here".to_owned(),
            second: second.clone(),
            second_from: from.to_string(),
            found: self.world.wall(),
        };
        let is_light_node = self.is_headers_only();
        self.record_fork(evidence, ctx);
        // On a full node, this error requires manual intervention. A light node keeps running, and only stops
        // accepting headers.
        if !is_light_node {
            self.driver.report_error(&Error::OtherParent { height: second.header.height, reason });
        }
    }

    /// Stores the evidence and notifies subscribers. A full node stops finalizing at the fork, and a light
    /// node stops following. Conflicts at or above a known fork are ignored.
    pub(super) fn record_fork(&mut self, evidence: Evidence, ctx: &mut Context<Self>) {
        let height = evidence.height;
        // Two branches conflict at every later height. That evidence would leave no room for a lower fork's.
        if self.forked_at.is_some_and(|known| known <= height) {
            return;
        }
        self.forked_at = Some(height);
        let reason = describe(&evidence, self.is_headers_only());
        error!(%reason, "fork found");
        let writer = self.writer.clone();
        let reader = self.store.reader();
        let metrics = self.metrics.clone();
        let forks = self.links.forks.clone();
        let event = ForkFound { height, reason };
        let keep = async move || {
            let kept = writer.keep_evidence(evidence.clone()).await;
            metrics.forks.set(i64::try_from(reader.evidence().len()).unwrap_or(i64::MAX));
            kept
        };
        let notify = move || forks.iter().for_each(|fork| fork.do_send(event.clone()));
        ctx.spawn(persist_evidence(keep, notify, self.config.reopen_after).into_actor(self));
    }
}
