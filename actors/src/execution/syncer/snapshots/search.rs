//! Decides when to look for a snapshot, and describes the node to the planner.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::history::GetEngineHistory;
use baton_messages::holds::{Facts, Import};
use baton_messages::types::{Height, Timestamp};
use tokio::time::Instant;

use super::super::Syncer;
use super::super::follow::Following;
use crate::retention::import::search::Search;
use crate::support::planner::{self, History, Node, Role, Source};

/// Period after startup in which newly synced blocks do not count as history, unless they reach the live chain. A new
/// node may read some blocks from DA before it finds a peer that offers a snapshot.
const NEW_NODE_PERIOD: Duration = Duration::from_secs(60);

/// The facts that distinguish a new node from one whose clients rely on its history.
#[derive(Debug, Default)]
pub(super) struct Age {
    /// The time of the first step, and the tip at that time.
    began: Option<(Instant, Height)>,
    /// Whether a full node has stored a block that was made after its start. Its clients then rely on its blocks.
    is_live: bool,
    /// Whether the engine has had a state to lose: at the start, near the tip, or after an import.
    pub(super) has_state: bool,
}

impl Age {
    /// Returns the height up to which the stored blocks count as history.
    fn history(&self, tip: Height) -> Height {
        match self.began {
            Some((_, began)) if self.has_just_started() && !self.is_live => began,
            Some(_) | None => tip,
        }
    }

    fn has_just_started(&self) -> bool {
        self.began.is_none_or(|(since, _)| since.elapsed() < NEW_NODE_PERIOD)
    }
}

impl Syncer {
    /// Asks whether the engine keeps records. The request has no timeout, because opening an engine may take long.
    pub(in crate::execution::syncer) fn begin_asking_for_records(&self, ctx: &mut Context<Self>) {
        let Some(engine) = &self.keeping.holds.history else { return };
        ctx.spawn(engine.send(GetEngineHistory).into_actor(self).map(|history, this, _| {
            this.snapshot.keeps_records = Some(!matches!(history, Ok(None)));
        }));
    }

    /// Returns a search if one is due. `at` is the engine's height, and `tip` the highest trusted one.
    pub(super) fn plan_search(&mut self, source: &super::Source, at: Height, tip: Height) -> Option<Search> {
        let own_tip = self.reader.tip().height;
        let before_first = self.reader.initial_height().previous();
        let at = at.max(before_first);
        let min_gain = source.config.min_gain;
        let age = &mut self.snapshot.age;
        age.has_state |= age.began.is_none() && at > before_first;
        age.is_live |= self.follow.as_ref().is_some_and(Following::has_reached_live_chain);
        age.began.get_or_insert((Instant::now(), own_tip));
        let history = age.history(own_tip);
        let is_stranded = self
            .follow
            .as_ref()
            .is_some_and(|follow| follow.denied_block().is_some() && follow.da_lacks_next_block());
        let is_below_rotation = is_stranded && tip <= self.reader.next_height();
        // A header of any key starts a search on a new or stranded node, which can then report an untrusted offer. A
        // search delays execution, so strangers cannot start one otherwise.
        let goal = match &self.follow {
            Some(follow) if own_tip == Height(0) || age.has_just_started() || is_below_rotation => {
                tip.max(follow.highest_claimed())
            }
            Some(_) | None => tip,
        };
        let behind = goal.0.saturating_sub(at.0);
        age.has_state |= behind == 0 && at > before_first && !age.has_just_started();
        let has_state = age.has_state || age.is_live;

        let is_stuck = is_stranded || self.supply.lacks_source || self.reader.pruned() > at;
        let is_due = (is_stuck && behind > 1) || behind > min_gain;
        if !is_due || self.snapshot.next_search.is_some_and(|next| next > Instant::now()) {
            return None;
        }

        if self.follow.as_ref().is_some_and(|follow| !follow.may_skip_blocks(history.0 < min_gain)) {
            return None;
        }
        let pruned = self.reader.pruned();
        let last = if self.follow.is_some() { history } else { at };
        let import = Import {
            highest: tip,
            has_history: last.0.saturating_sub(pruned.0) >= min_gain,
            has_state,
            keeps_records: self.snapshot.keeps_records.unwrap_or(self.keeping.holds.history.is_some()),
            ..Import::default()
        };
        let keep_blocks = self.links.pruning.as_ref().map(|links| links.keep);
        let facts = Facts { role: self.role(), pruned, keep_blocks, ..Facts::default() };
        let mut history = History::of(&facts, import, at);
        // The chain may grow by more than `min_gain` during each import, so the node first executes what followed it.
        if history == History::Free && self.snapshot.held.is_some_and(|imported| imported <= at) {
            history = History::Kept;
        }
        if history != History::Free && !is_stuck {
            return None;
        }
        let role = self.planned_role(goal);
        let (origin, reserve) = match (&self.follow, role) {
            (None, _) => (Source::Members, Source::Archive),
            (Some(follow), Role::Restore { .. }) if follow.has_archive() => (Source::Archive, Source::Peers),
            (Some(_), _) => (Source::Peers, Source::Peers),
        };
        Some(Search {
            node: Node {
                role,
                executed: at,
                goal,
                needs_from: None,
                min_gain: Some(min_gain),
                history,
                room: self.keeping.holds.free_bytes.as_ref().and_then(|free_bytes| free_bytes()),
            },
            source: source.clone(),
            origin,
            reserve: self.reserve.as_ref().map(|links| (reserve, links.find.clone())),
            supply: self.supply,
            is_stranded,
            reader: self.reader.clone(),
            refused: &self.snapshot.refused | &self.snapshot.other_rules.ids,
            failures: self.snapshot.failures.clone(),
            now: self.follow.as_ref().map_or(Timestamp(u64::MAX), Following::wall),
            trusted: self.follow.as_ref().and_then(Following::snapshot_key),
            proofs: self.proofs.clone(),
        })
    }

    /// Returns whether a full node's settings and its check of forced inclusion allow a search.
    pub(in crate::execution::syncer) fn may_take_snapshot(&self) -> bool {
        let Some((source, follow)) = self.links.snapshots.as_ref().zip(self.follow.as_ref()) else {
            return false;
        };
        let history = self.snapshot.age.history(self.reader.tip().height);
        follow.may_skip_blocks(history.0 < source.config.min_gain)
    }

    fn planned_role(&self, goal: Height) -> Role {
        if self.follow.is_none() {
            return Role::Member;
        }
        if let Some(restore) = &self.restore {
            let from = |keep| planner::first_of_last(keep, goal, self.reader.initial_height());
            return Role::Restore { executes_from: restore.executed_blocks.map(from) };
        }
        Role::FullNode
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn blocks_synced_in_the_first_minute_do_not_count_as_history() {
        assert_eq!(Age::default().history(Height(5_000)), Height(5_000), "those from before do");
        let age = Age { began: Some((Instant::now(), Height(0))), ..Age::default() };
        assert_eq!(age.history(Height(0)), Height(0));
        advance(NEW_NODE_PERIOD / 2).await;
        assert_eq!(age.history(Height(5_000)), Height(0));
        advance(NEW_NODE_PERIOD / 2).await;
        assert_eq!(age.history(Height(5_000)), Height(5_000));
    }
}
