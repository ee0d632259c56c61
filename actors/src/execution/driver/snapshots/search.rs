//! Decides when to look for a snapshot, and describes the node to the planner.

use std::time::Duration;

use actix::fut::wrap_future;
use actix::{ActorFutureExt, AsyncContext, Context};
use baton_messages::history::GetEngineHistory;
use baton_messages::holds::{Facts, Import};
use baton_messages::types::{Height, Timestamp};
use tokio::time::Instant;

use super::super::{Driver, Drives, Outlook, Skipping};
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

impl Driver {
    /// Asks whether the engine keeps records. The request has no timeout, because opening an engine may take long.
    pub(in crate::execution::driver) fn begin_asking_for_records<A: Drives>(&self, ctx: &mut Context<A>) {
        let Some(engine) = &self.retention.history else { return };
        ctx.spawn(wrap_future::<_, A>(engine.send(GetEngineHistory)).map(|history, actor, _| {
            actor.driver().snapshot.keeps_records = Some(!matches!(history, Ok(None)));
        }));
    }

    /// Returns a search if one is due. `at` is the engine's height, and `tip` the highest trusted one.
    pub(super) fn plan_search(
        &mut self,
        source: &super::Source,
        at: Height,
        tip: Height,
        outlook: Option<Outlook>,
    ) -> Option<Search> {
        let own_tip = self.reader.tip().height;
        let before_first = self.reader.initial_height().previous();
        let at = at.max(before_first);
        let min_gain = source.config.min_gain;
        let age = &mut self.snapshot.age;
        age.has_state |= age.began.is_none() && at > before_first;
        age.is_live |= outlook.as_ref().is_some_and(|outlook| outlook.is_live);
        age.began.get_or_insert((Instant::now(), own_tip));
        let history = age.history(own_tip);
        let is_stranded = outlook.as_ref().is_some_and(|outlook| outlook.is_stranded);
        let is_below_rotation = is_stranded && tip <= self.reader.next_height();
        // A header of any key starts a search on a new or stranded node, which can then report an untrusted offer. A
        // search delays execution, so strangers cannot start one otherwise.
        let goal = match &outlook {
            Some(outlook) if own_tip == Height(0) || age.has_just_started() || is_below_rotation => {
                tip.max(outlook.claimed)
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

        if outlook.as_ref().is_some_and(|outlook| !self.may_take_snapshot(outlook.skipping)) {
            return None;
        }
        let pruned = self.reader.pruned();
        let last = if outlook.is_some() { history } else { at };
        let import = Import {
            highest: tip,
            has_history: last.0.saturating_sub(pruned.0) >= min_gain,
            has_state,
            keeps_records: self.snapshot.keeps_records.unwrap_or(self.retention.history.is_some()),
            ..Import::default()
        };
        let facts = Facts {
            role: self.retention.role,
            pruned,
            keep_blocks: self.retention.keep_blocks,
            ..Facts::default()
        };
        let mut history = History::of(&facts, import, at);
        // The chain may grow by more than `min_gain` during each import, so the node first executes what followed it.
        if history == History::Free && self.snapshot.held.is_some_and(|imported| imported <= at) {
            history = History::Kept;
        }
        if history != History::Free && !is_stuck {
            return None;
        }
        let role = self.planned_role(goal, outlook.as_ref());
        let (origin, reserve) = match (&outlook, role) {
            (None, _) => (Source::Members, Source::Archive),
            (Some(outlook), Role::Restore { .. }) if outlook.has_archive => (Source::Archive, Source::Peers),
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
                room: self.retention.free_bytes.as_ref().and_then(|free_bytes| free_bytes()),
            },
            source: source.clone(),
            origin,
            reserve: self.links.reserve.as_ref().map(|links| (reserve, links.find.clone())),
            supply: self.supply,
            is_stranded,
            reader: self.reader.clone(),
            refused: &self.snapshot.refused | &self.snapshot.other_rules.ids,
            failures: self.snapshot.failures.clone(),
            now: outlook.as_ref().map_or(Timestamp(u64::MAX), |outlook| outlook.now),
            trusted: outlook.as_ref().and_then(|outlook| outlook.snapshot_key.clone()),
            proofs: outlook.and_then(|outlook| outlook.proofs),
        })
    }

    /// Returns whether a full node's settings and its check of forced inclusion allow a search.
    pub(crate) fn may_take_snapshot(&self, skipping: Skipping) -> bool {
        let Some(source) = &self.links.snapshots else { return false };
        match skipping {
            Skipping::Allowed => true,
            Skipping::OnlyIfNew => {
                self.snapshot.age.history(self.reader.tip().height).0 < source.config.min_gain
            }
            Skipping::Forbidden => false,
        }
    }

    fn planned_role(&self, goal: Height, outlook: Option<&Outlook>) -> Role {
        let Some(outlook) = outlook else { return Role::Member };
        if let Some(restore) = &outlook.restore {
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
