//! Compares this node's settings with the cluster's (hazard D11).
//!
//! The cluster's settings are the record in the log. Until there is one, they are the majority's, and without a
//! majority the leader's; only their hash is known then. Any difference is advisory (`Part::Settings`). A
//! difference in the rules ends the grant once it can affect a block (`Part::Rules`).

use actix::{Context, Handler};
use baton_messages::clock::ClockHealthChanged;
use baton_messages::reason::Kind;
use baton_messages::settings::{ClusterSettings, Conflict};
use baton_messages::types::{Hash, Height, Timestamp};
use baton_ports::health::Part;
use tracing::{info, warn};

use super::{DIFFERS, Supervisor};
use crate::support::tally::{self, Tally};

/// The state that is kept between comparisons.
#[derive(Debug, Default)]
pub(super) struct SettingsCheck {
    /// The settings hash that a leader last reported. `None` if it was a witness, or if this node has led since.
    leader_hash: Option<Hash>,
    /// The difference between this node's rules and the record.
    conflict: Option<Conflict>,
}

impl SettingsCheck {
    pub(super) fn set_leader_hash(&mut self, hash: Option<Hash>) {
        self.leader_hash = hash;
    }
}

/// The inputs of a comparison.
#[derive(Clone, Copy, Debug)]
struct Comparison<'a> {
    own: &'a ClusterSettings,
    record: Option<&'a ClusterSettings>,
    tally: &'a Tally,
    /// The settings hash of the leader, if that is another member with an engine.
    leader: Option<Hash>,
    /// Whether this node leads a chain without blocks.
    begins_chain: bool,
}

impl Comparison<'_> {
    fn cluster_hash(&self) -> Option<Hash> {
        self.record.map(|record| record.hash).or_else(|| self.tally.majority()).or(self.leader)
    }

    fn conflict(&self) -> Option<Conflict> {
        self.own.rules.conflict(&self.record?.rules)
    }

    /// Returns the advisory reason, if any.
    fn settings_error(&self) -> Option<String> {
        self.cluster_hash().filter(|hash| *hash != self.own.hash)?;
        let difference = self.record.and_then(|record| self.own.difference(record));
        Some(difference.map_or_else(|| DIFFERS.to_owned(), |difference| format!("{DIFFERS}: {difference}")))
    }

    /// Returns the reason why this node must not produce a block with this height and timestamp.
    fn rules_error(&self, height: Height, time: Timestamp) -> Option<String> {
        if let Some(difference) =
            self.record.and_then(|record| self.own.rules.difference_at(&record.rules, height, time))
        {
            return Some(format!("{difference}: correct this node's files and restart it"));
        }
        // The first block holds the leader's initial state root, which ends every member with another one.
        let is_confirmed = match self.record {
            Some(record) => record.hash == self.own.hash,
            None => self.tally.confirms(self.own.hash),
        };
        (self.begins_chain && !self.own.rules.is_empty() && !is_confirmed)
            .then(|| "the first block waits until the other voters confirm this node's settings".to_owned())
    }
}

impl Supervisor {
    fn tally(&self) -> Tally {
        let within = self.config.times.heartbeat * tally::MAX_AGE_BEATS;
        self.peers.tally(self.config.settings.hash, self.now(), within)
    }

    /// Returns the settings hash that a hand-off target must match, or `None` on a witness.
    pub(super) fn settings(&self) -> Option<Hash> {
        let recorded = self.sources.reader.settings().map(|record| record.settings.hash);
        let cluster = recorded.or_else(|| self.tally().majority());
        (!self.config.witness).then(|| cluster.unwrap_or(self.config.settings.hash))
    }

    /// Returns the settings hash for this node's status reports.
    ///
    /// A leader of an earlier version records the majority's rules even after their first block. A member whose
    /// rules are late therefore reports a hash of its own, and is part of no majority.
    pub(super) fn reported_settings(&self) -> Hash {
        let own = &self.config.settings;
        let reader = &self.sources.reader;
        // Read the record after the tip, so that it is at least as recent.
        let tip = reader.tip().height;
        match reader.settings().and_then(|record| own.rules.height_conflict(&record.settings.rules)) {
            Some((from, _)) if from <= tip => {
                Hash::of(&[&own.hash.0[..], &self.sources.member.0.to_le_bytes()].concat())
            }
            Some(_) | None => own.hash,
        }
    }

    /// Returns whether this node has no problem apart from advisory settings.
    pub(super) fn differs_in_settings_only(&self) -> bool {
        self.plan.parts().all(|part| part == Part::Settings)
    }

    /// Updates eligibility, metric and log from a new comparison. A witness uses none of the settings.
    pub(super) fn review_settings(&mut self, ctx: &mut Context<Self>) {
        if self.config.witness {
            return;
        }
        let record = self.sources.reader.settings();
        let tip = self.sources.reader.tip();
        let comparison = Comparison {
            own: &self.config.settings,
            record: record.as_ref().map(|record| &record.settings),
            tally: &self.tally(),
            leader: self.settings_check.leader_hash,
            begins_chain: self.role.leader() == Some(self.sources.member) && tip.height == Height(0),
        };
        // A paused chain has no next block yet. Its members must stay eligible while they restart, one at a time, with a
        // rule for that block.
        let height = if self.sources.reader.pause().is_some() { tip.height } else { tip.height.next() };
        let rules = comparison.rules_error(height, (self.sources.now)().max(tip.time));
        let settings = comparison.settings_error();
        let conflict = comparison.conflict();
        if conflict != self.settings_check.conflict {
            match &conflict {
                // A rule that is scheduled by height has no time. `Part::Rules` reports it once it affects a block.
                Some(Conflict { from: Timestamp(u64::MAX), difference })
                    if self.config.settings.rules.forks.contains_key(&difference.name) =>
                {
                    info!(
                        rule = %difference.name,
                        "the cluster's record lacks a rule of this node, as expected during a rollout or a replay of the log"
                    )
                }
                Some(Conflict { from: Timestamp(u64::MAX), difference }) => warn!(
                    rule = %difference.name,
                    "this node's rules differ from the cluster's: it will neither produce nor execute blocks from that \
                     block on, unless it gets the cluster's rule"
                ),
                Some(Conflict { from, difference }) => warn!(
                    %difference, %from,
                    "this node's rules differ from the cluster's: it will neither produce nor execute blocks from that \
                     time on, unless most voters get the same rules or this node is corrected"
                ),
                None => info!("this node's rules are the cluster's"),
            }
            self.metrics.rules_differ.set(i64::from(conflict.is_some()));
            self.settings_check.conflict = conflict;
        }
        self.set_reasons(Kind::Rules, rules, ctx);
        self.set_reasons(Kind::Settings, settings, ctx);
    }
}

impl Handler<ClockHealthChanged> for Supervisor {
    type Result = ();

    fn handle(&mut self, message: ClockHealthChanged, ctx: &mut Context<Self>) {
        if !self.config.witness {
            self.set_reasons(Kind::Clock, message.trouble, ctx);
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::settings::Rules;

    use super::*;

    fn with_fork(time: Option<u64>) -> ClusterSettings {
        let rules = Rules { forks: [("osaka".to_owned(), time)].into(), ..Rules::default() };
        ClusterSettings {
            hash: Hash::of(format!("{time:?}").as_bytes()),
            rules,
            ..ClusterSettings::default()
        }
    }

    #[test]
    fn the_record_outranks_the_majority_and_that_the_leader() {
        let old = with_fork(None);
        let new = with_fork(Some(7));
        let ours = Some(old.hash);
        let theirs = Some(new.hash);
        let named = format!("{DIFFERS}: osaka is unset instead of 7");
        for (record, others, leader, expected) in [
            (Some(&old), [theirs, theirs], theirs, None),
            (Some(&new), [ours, ours], ours, Some(named.as_str())),
            (None, [theirs, theirs], None, Some(DIFFERS)),
            (None, [ours, theirs], theirs, None),
            (None, [None, theirs], theirs, Some(DIFFERS)),
            (None, [None, theirs], None, None),
        ] {
            let tally = &Tally([&[ours], &others[..]].concat());
            let comparison = Comparison { own: &old, record, tally, leader, begins_chain: false };
            assert_eq!(comparison.settings_error().as_deref(), expected, "{comparison:?}");
        }
    }

    #[test]
    fn other_rules_end_production_from_the_fork_on() {
        let own = with_fork(None);
        let record = with_fork(Some(7));
        let tally = Tally::default();
        let comparison =
            Comparison { own: &own, record: Some(&record), tally: &tally, leader: None, begins_chain: false };
        assert_eq!(comparison.rules_error(Height(1), Timestamp(6_999_999_999)), None);
        let error = comparison.rules_error(Height(1), Timestamp(7_000_000_000));
        assert!(error.is_some_and(|error| error.starts_with("osaka is unset instead of 7")));
    }

    #[test]
    fn the_first_block_needs_confirmed_settings() {
        let own = with_fork(None);
        let other = with_fork(Some(7));
        let ours = Some(own.hash);
        let theirs = Some(other.hash);
        for (record, others, waits) in [
            (None, [None, None], true),
            (None, [theirs, None], true),
            (None, [theirs, ours], false),
            (Some(&own), [None, None], false),
            (Some(&other), [ours, ours], true),
        ] {
            let tally = &Tally([&[ours], &others[..]].concat());
            let comparison = Comparison { own: &own, record, tally, leader: None, begins_chain: true };
            assert_eq!(comparison.rules_error(Height(1), Timestamp(0)).is_some(), waits, "{comparison:?}");
        }
    }
}
