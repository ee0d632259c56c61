//! Names the rule that a full node lacks, if no header in its reach announces it.
//!
//! A snapshot has only a hash of its rules. Their names therefore come from the peers, and serve only as advice to the
//! operator.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::settings::{MAX_SETTING_BYTES, Rules};
use baton_messages::snapshot::FetchRules;
use baton_messages::types::{Height, Timestamp};

use super::Follower;
use crate::execution::driver::Error;
use crate::support::planner::Missing;

/// Time for which a node with a wrong root waits for its peers' rules, before it stops.
const LAST_QUESTION_TIMEOUT: Duration = Duration::from_secs(2);

impl Follower {
    /// Reports the missing data, and requests the peers' rules.
    pub(super) fn report_missing(&mut self, missing: Missing, ctx: &mut Context<Self>) {
        self.driver.report_missing(missing);
        self.begin_naming_rule(ctx);
    }

    /// Returns a future with a full node's rules, and those of its peers.
    fn fetch_rules(&self, timeout: Duration) -> Option<impl Future<Output = Option<(Rules, Rules)>> + use<>> {
        let peers = self.driver.links.snapshots.as_ref()?.rules.clone()?;
        let proofs = self.links.proofs.clone()?;
        Some(async move {
            let own = proofs.own_rules().await.filter(|own| !own.forks.is_empty())?;
            Some((own, peers.send(FetchRules).timeout(timeout).await.ok()?))
        })
    }

    fn advice(&self, (own, theirs): &(Rules, Rules)) -> Option<String> {
        let rule = lacking(own, theirs, self.highest_trusted(), self.world.wall())?;
        Some(format!(
            "this node lacks a rule that a peer reports, {rule}: if the chain's operator confirms it, add it with \
             `baton chain accept` or `baton chain schedule`"
        ))
    }

    pub(super) fn begin_naming_rule(&mut self, ctx: &mut Context<Self>) {
        let Some(source) = &self.driver.links.snapshots else { return };
        let Some(both) = self.fetch_rules(source.config.reply_within) else { return };
        if !std::mem::replace(&mut self.is_asking_for_rules, true) {
            ctx.spawn(both.into_actor(self).map(|both, this, _| this.end_naming_rule(both)));
        }
    }

    fn end_naming_rule(&mut self, both: Option<(Rules, Rules)>) {
        self.is_asking_for_rules = false;
        if let Some(advice) = both.and_then(|both| self.advice(&both)) {
            self.driver.advise(advice);
        }
    }

    /// Stops a full node whose root after `height` is not the chain's. No header announces a fork, so the node first
    /// compares its rules with its peers'. The follower handles no message until they reply, or the timeout ends.
    pub(super) fn report_other_root(&mut self, height: Height, error: Error, ctx: &mut Context<Self>) {
        let Some(both) = self.fetch_rules(LAST_QUESTION_TIMEOUT) else {
            return self.driver.report_error(&error);
        };
        ctx.wait(both.into_actor(self).map(move |both, this, _| {
            let advice = both.and_then(|both| this.advice(&both));
            this.driver.report_error(&advice.map_or(error, |advice| Error::LackingRule { height, advice }));
        }));
    }
}

/// Names one of `theirs` that has begun by block `tip` or the time `now`, and that `own` lacks.
fn lacking(own: &Rules, theirs: &Rules, tip: Height, now: Timestamp) -> Option<String> {
    let has_begun = |name: &str, time: Option<u64>| match Rules::first_block_in(name) {
        Some(from) => from <= tip,
        None => time.is_some_and(|time| time <= now.0 / 1_000_000_000),
    };
    let mut forks = theirs.forks.iter();
    let (name, time) =
        forks.find(|(name, time)| has_begun(name, **time) && own.forks.get(*name) != Some(*time))?;
    let rule: String =
        name.chars().filter(|character| !character.is_control()).take(MAX_SETTING_BYTES).collect();
    Some(match time {
        Some(time) if Rules::first_block_in(name).is_none() => format!("{rule}={time}"),
        _ => rule,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rule_that_has_begun_is_named() {
        let rules =
            |name: &str, time| Rules { forks: [(name.to_owned(), Some(time))].into(), ..Rules::default() };
        for (name, time, named) in [
            ("a", 7, None),
            ("a", 8, Some("a=8")),
            ("b", 51, None),
            ("c from block 8", u64::MAX, Some("c from block 8")),
            ("c from block 9", u64::MAX, None),
            ("d\n", 0, Some("d=0")),
        ] {
            let found = lacking(&rules("a", 7), &rules(name, time), Height(8), Timestamp(50_000_000_000));
            assert_eq!(found.as_deref(), named, "{name}");
        }
    }
}
