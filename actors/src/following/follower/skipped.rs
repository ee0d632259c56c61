//! Decides the conflicts that a snapshot has skipped.
//!
//! Execution never confirms their key, which may have been retired at that height. The node therefore follows the
//! parent hashes from the snapshot's block down to each conflict. It is a fork if the chain's header there has the
//! same key. Until then the conflict delays nothing.

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::chain::Header;
use baton_messages::types::Height;
use baton_storage::{Evidence, MAX_EVIDENCE};
use tracing::warn;

use super::Follower;

/// Number of headers per request.
const BATCH_HEADERS: u64 = 512;

/// The undecided conflicts below a snapshot.
#[derive(Debug, Default)]
pub(super) struct Skipped {
    /// Lowest first.
    conflicts: Vec<Evidence>,
    /// The lowest proven header above the conflicts. `None` while its ancestors are being fetched.
    proven: Option<Header>,
}

impl Follower {
    /// Sets aside the conflicts below `base`, the header of a snapshot's block.
    pub(super) fn skip_conflicts(&mut self, base: &Header) {
        for conflict in self.conflicts.extract_if(.., |conflict| conflict.height < base.height) {
            warn!(
                height = conflict.height.0,
                first = %conflict.first.header.hash(),
                second = %conflict.second.header.hash(),
                "one key signed two headers below the snapshot: fetching old headers to learn whether it was the proposer"
            );
            self.skipped.conflicts.push(conflict);
            self.skipped.proven = Some(base.clone());
        }
        self.skipped.conflicts.sort_by_key(|conflict| conflict.height);
        self.skipped.conflicts.truncate(MAX_EVIDENCE);
    }

    /// Returns the number of undecided conflicts.
    pub(super) const fn skipped_conflicts(&self) -> usize {
        self.skipped.conflicts.len()
    }

    /// Decides the conflicts at the height of one of the chain's headers.
    fn decide_skipped(&mut self, header: &Header) {
        while let Some(conflict) = self.skipped.conflicts.pop_if(|conflict| conflict.height == header.height)
        {
            let key = &conflict.second.header.proposer_address;
            if *key == header.proposer_address && *key == self.proposer.expected {
                self.record_conflict(conflict);
            } else {
                self.ignore_retired(&conflict.second, &conflict.second_from);
            }
        }
    }

    /// Fetches the next headers on the way to the highest skipped conflict. The progress tick retries after a failure.
    pub(super) fn begin_tracing_skipped(&mut self, ctx: &mut Context<Self>) {
        let Some(proofs) = self.links.proofs.clone() else { return };
        let Some(goal) = self.skipped.conflicts.last().map(|conflict| conflict.height) else { return };
        let Some(proven) = self.skipped.proven.take_if(|proven| proven.height > goal) else { return };
        let from = goal.max(Height(proven.height.0.saturating_sub(BATCH_HEADERS)));
        let fetching = async move { (proofs.ancestor(proven.clone(), from).await, proven) };
        ctx.spawn(fetching.into_actor(self).map(move |(ancestor, proven), this, ctx| {
            // A later snapshot has started another search.
            if this.skipped.conflicts.last().is_none_or(|conflict| conflict.height != goal) {
                return;
            }
            this.skipped.proven = ancestor.clone().or(Some(proven));
            if let Some(ancestor) = ancestor {
                this.decide_skipped(&ancestor);
                this.record_confirmed_forks(ctx);
                this.begin_tracing_skipped(ctx);
            }
        }));
    }
}
