//! Names the rule that a node lacks, if no header in its reach announces it.
//!
//! A snapshot under other rules is usually this node's fault, so it is set aside and no peer is blamed. It has only a
//! hash of its rules. Their names therefore come from the peers, and serve only as advice to the operator.

use std::collections::BTreeSet;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::settings::{MAX_SETTING_BYTES, Rules};
use baton_messages::snapshot::{FetchRules, ImportError};
use baton_messages::syncer::ExecutionTrouble;
use baton_messages::types::{Hash, Height, Timestamp};
use tracing::warn;

use super::super::{Error, Syncer};
use super::MAX_REFUSED;

/// Time for which a node with a wrong root waits for its peers' rules, before it stops.
const LAST_QUESTION_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct State {
    /// The ids of the snapshots that are set aside.
    pub(super) ids: BTreeSet<Hash>,
    /// The advice, and the engine's height when it was found.
    advice: Option<(Option<Height>, String)>,
    /// The advice that the node's status shows.
    reported: Option<String>,
    is_asking: bool,
    /// The revision of the amendments to which the fields above belong.
    revision: u64,
}

impl State {
    /// Lets the node try the snapshots again.
    pub(super) fn clear(&mut self) {
        self.ids.clear();
        self.advice = None;
    }
}

impl Syncer {
    pub(super) fn set_aside(&mut self, id: Hash, ctx: &mut Context<Self>) {
        let executed = self.executed_height();
        let state = &mut self.snapshot.other_rules;
        if state.ids.len() >= MAX_REFUSED {
            state.ids.pop_first();
        }
        state.ids.insert(id);
        let advice =
            state.advice.take().map_or_else(|| ImportError::OtherRules.to_string(), |(_, advice)| advice);
        state.advice = Some((executed, advice));
        self.begin_naming_rule(ctx);
    }

    /// Returns a future with a full node's rules, and those of its peers.
    fn fetch_rules(&self, timeout: Duration) -> Option<impl Future<Output = Option<(Rules, Rules)>> + use<>> {
        let peers = self.links.snapshots.as_ref()?.rules.clone()?;
        let proofs = self.proofs.clone()?;
        Some(async move {
            let own = proofs.own_rules().await.filter(|own| !own.forks.is_empty())?;
            Some((own, peers.send(FetchRules).timeout(timeout).await.ok()?))
        })
    }

    fn advice(&self, (own, theirs): &(Rules, Rules)) -> Option<String> {
        let follow = self.follow.as_ref()?;
        let rule = lacking(own, theirs, follow.highest_trusted(), follow.wall())?;
        Some(format!(
            "this node lacks a rule that a peer reports, {rule}: if the chain's operator confirms it, add it with \
             `baton chain accept` or `baton chain schedule`"
        ))
    }

    pub(super) fn begin_naming_rule(&mut self, ctx: &mut Context<Self>) {
        let Some(source) = &self.links.snapshots else { return };
        let Some(both) = self.fetch_rules(source.config.reply_within) else { return };
        if !std::mem::replace(&mut self.snapshot.other_rules.is_asking, true) {
            ctx.spawn(both.into_actor(self).map(|both, this, _| this.end_naming_rule(both)));
        }
    }

    fn end_naming_rule(&mut self, both: Option<(Rules, Rules)>) {
        self.snapshot.other_rules.is_asking = false;
        let Some(advice) = both.and_then(|both| self.advice(&both)) else { return };
        if self.lacking_rule() != Some(&advice) {
            warn!("{advice}");
        }
        self.snapshot.other_rules.advice = Some((self.executed_height(), advice));
    }

    /// Stops a full node whose root after `height` is not the chain's. No header announces a fork, so the node first
    /// compares its rules with its peers'. The syncer handles no message until they reply, or the timeout ends.
    pub(in crate::execution::syncer) fn report_other_root(
        &mut self,
        height: Height,
        error: Error,
        ctx: &mut Context<Self>,
    ) {
        let Some(both) = self.fetch_rules(LAST_QUESTION_TIMEOUT) else { return self.report_error(&error) };
        ctx.wait(both.into_actor(self).map(move |both, this, _| {
            let advice = both.and_then(|both| this.advice(&both));
            this.report_error(&advice.map_or(error, |advice| Error::LackingRule { height, advice }));
        }));
    }

    fn executed_height(&self) -> Option<Height> {
        self.position.as_ref().map(|(height, _)| *height)
    }

    /// Returns the advice, unless the engine has advanced since.
    pub(super) fn lacking_rule(&self) -> Option<&String> {
        let (at, advice) = self.snapshot.other_rules.advice.as_ref()?;
        (*at == self.executed_height()).then_some(advice)
    }

    /// Keeps the advice among the node's reasons, until the rules change. An error of the execution takes precedence.
    pub(super) fn review_lacking_rule(&mut self) {
        let revision = self.reader.amendments().revision;
        if std::mem::replace(&mut self.snapshot.other_rules.revision, revision) != revision {
            self.snapshot.other_rules.clear();
            self.snapshot.next_search = None;
        }
        if self.has_error {
            self.snapshot.other_rules.reported = None;
            return;
        }
        let trouble = self.lacking_rule().cloned();
        if trouble != self.snapshot.other_rules.reported {
            self.snapshot.other_rules.reported.clone_from(&trouble);
            let height = self.executed_height().unwrap_or(Height(0)).next();
            self.links.trouble.do_send(ExecutionTrouble { height, trouble, integrity: false });
        }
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
