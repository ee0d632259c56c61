//! The settings that must be equal on all members, and their record in the Raft log.
//!
//! A member that differs in a *value* is not preferred as leader. A member that differs in a *rule* neither
//! produces nor executes the blocks that the difference affects.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::chain::Header;
use crate::cluster::ChangeError;
use crate::mutation::{Mutation, planted};
use crate::types::{Hash, Height, Timestamp, Tip};

/// Maximum number of values, fixed rules and forks in a record, together.
pub const MAX_SETTINGS: usize = 64;

/// Maximum length of a name or a value in a record, in bytes.
pub const MAX_SETTING_BYTES: usize = 256;

/// Precedes the height at the end of the name of a fork that begins at a block.
pub const FROM_BLOCK: &str = " from block ";

/// Precedes [`FROM_BLOCK`] in the name of a fork that the header of its first block names. A full node has no record, and
/// learns from that header that it lacks the fork.
pub const ANNOUNCED: &str = " (announced)";

/// Distinguishes a notice from the values that other applications put into a header's `validator_hash`.
const NOTICE_PREFIX: &str = "baton rules\n";

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// The settings that determine the results of execution, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// Rules that apply from the first block.
    pub fixed: BTreeMap<String, String>,
    /// Every fork that the engine supports, with its activation time in Unix seconds if it is scheduled.
    ///
    /// A fork that begins at a block has the time `u64::MAX`, and its name ends with [`FROM_BLOCK`] and the height.
    pub forks: BTreeMap<String, Option<u64>>,
}

impl Rules {
    /// Returns whether the engine declares no rules.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.fixed.is_empty() && self.forks.is_empty()
    }

    /// Returns the difference from the `cluster`'s rules that takes effect first.
    ///
    /// Engines of different kinds can execute one chain, so a fixed rule or a fork schedule that one side lacks
    /// is not compared. Within a schedule, an unknown fork counts as unscheduled. The result has no height: use
    /// [`Rules::difference_at`] to decide about a block.
    #[must_use]
    pub fn conflict(&self, cluster: &Self) -> Option<Conflict> {
        if let Some(difference) = first_difference(&self.fixed, &cluster.fixed) {
            return Some(Conflict { from: Timestamp(0), difference });
        }
        if self.forks.is_empty() || cluster.forks.is_empty() {
            return None;
        }
        let time = |rules: &Self, name: &str| rules.forks.get(name).copied().flatten();
        let differing = self.forks.keys().chain(cluster.forks.keys()).filter_map(|name| {
            let (own, cluster) = (time(self, name), time(cluster, name));
            if own == cluster {
                return None;
            }
            let from = own.into_iter().chain(cluster).min()?;
            Some((from, name, own, cluster))
        });
        let (from, name, own, cluster) = differing.min()?;
        // A fork that begins at a block has no meaningful time.
        let text = |time: Option<u64>| match time {
            Some(_) if Self::first_block_in(name).is_some() => "set".to_owned(),
            time => fork_text(time),
        };
        let difference = Difference { name: name.clone(), own: text(own), cluster: text(cluster) };
        Some(Conflict { from: Timestamp(from.saturating_mul(NANOS_PER_SECOND)), difference })
    }

    /// Returns the first block of the fork with this name, or `None` if the fork begins at a time.
    #[must_use]
    pub fn first_block_in(name: &str) -> Option<Height> {
        name.rsplit_once(FROM_BLOCK)?.1.parse().ok().map(Height)
    }

    /// Like [`Rules::conflict`], for the forks that begin at a block. Returns the first block that is affected.
    #[must_use]
    pub fn height_conflict(&self, cluster: &Self) -> Option<(Height, Difference)> {
        if self.forks.is_empty() || cluster.forks.is_empty() || planted(Mutation::HeightsNeverPass) {
            return None;
        }
        let state = |rules: &Self, name: &str| if rules.forks.contains_key(name) { "set" } else { "unset" };
        let names = self.forks.keys().chain(cluster.forks.keys());
        let differing = names.filter(|name| state(self, name) != state(cluster, name));
        let (from, name) = differing.filter_map(|name| Some((Self::first_block_in(name)?, name))).min()?;
        let [own, cluster] = [self, cluster].map(|rules| state(rules, name).to_owned());
        Some((from, Difference { name: name.clone(), own, cluster }))
    }

    /// Returns a difference from the `cluster`'s rules that affects the block with this height and timestamp.
    #[must_use]
    pub fn difference_at(&self, cluster: &Self, height: Height, time: Timestamp) -> Option<Difference> {
        let by_time = self
            .conflict(cluster)
            .filter(|conflict| conflict.affects(time))
            .map(|conflict| conflict.difference);
        by_time.or_else(|| Some(self.height_conflict(cluster).filter(|(from, _)| height >= *from)?.1))
    }

    /// Returns the names of the [`ANNOUNCED`] forks that begin at this height.
    #[must_use]
    pub fn announced_at(&self, height: Height) -> Vec<String> {
        let ending = format!("{ANNOUNCED}{FROM_BLOCK}{}", height.0);
        self.forks.keys().filter(|name| name.ends_with(&ending)).cloned().collect()
    }

    /// Returns the `validator_hash` of the header at this height. It is empty unless an [`ANNOUNCED`] fork begins there.
    #[must_use]
    pub fn notice(&self, height: Height) -> Bytes {
        let names = self.announced_at(height);
        if names.is_empty() { Bytes::new() } else { format!("{NOTICE_PREFIX}{}", names.join("\n")).into() }
    }

    /// Returns the names in a header's [notice](Rules::notice).
    #[must_use]
    pub fn announced_by(header: &Header) -> Vec<String> {
        let Some(names) = header.validator_hash.strip_prefix(NOTICE_PREFIX.as_bytes()) else { return vec![] };
        String::from_utf8_lossy(names).lines().map(str::to_owned).collect()
    }

    /// Returns every rule as a name and a text.
    pub fn named(&self) -> impl Iterator<Item = (String, String)> + '_ {
        let forks = self.forks.iter().map(|(name, time)| (name.clone(), fork_text(*time)));
        self.fixed.clone().into_iter().chain(forks)
    }
}

fn fork_text(time: Option<u64>) -> String {
    time.map_or_else(|| "unset".to_owned(), |time| time.to_string())
}

/// Returns the first setting that both sides have, with different values.
fn first_difference(
    own: &BTreeMap<String, String>,
    cluster: &BTreeMap<String, String>,
) -> Option<Difference> {
    own.iter().find_map(|(name, own)| {
        let cluster = cluster.get(name).filter(|cluster| *cluster != own)?;
        Some(Difference { name: name.clone(), own: own.clone(), cluster: cluster.clone() })
    })
}

/// A setting in which a member differs from the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub name: String,
    /// The member's value.
    pub own: String,
    /// The cluster's value.
    pub cluster: String,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {} instead of {}", self.name, self.own, self.cluster)
    }
}

/// A difference in the rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// Blocks with this timestamp or a later one can have different results.
    pub from: Timestamp,
    pub difference: Difference,
}

impl Conflict {
    /// Returns whether a block with this timestamp can have different results.
    #[must_use]
    pub fn affects(&self, time: Timestamp) -> bool {
        time >= self.from
    }
}

/// The settings that must be equal on all members with an engine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSettings {
    /// The hash that a member with these settings reports in `Condition::config`. It covers values and rules.
    pub hash: Hash,
    /// The settings that a rolling restart can change at any time, by name.
    pub values: BTreeMap<String, String>,
    pub rules: Rules,
}

impl ClusterSettings {
    /// Returns the most important difference from the `cluster`'s settings that has a name.
    #[must_use]
    pub fn difference(&self, cluster: &Self) -> Option<Difference> {
        let conflict = self.rules.conflict(&cluster.rules).map(|conflict| conflict.difference);
        conflict.or_else(|| first_difference(&self.values, &cluster.values))
    }

    /// Returns every value and rule as a text, by name.
    #[must_use]
    pub fn named(&self) -> BTreeMap<String, String> {
        self.values.clone().into_iter().chain(self.rules.named()).collect()
    }

    /// Returns whether the settings are within [`MAX_SETTINGS`] and [`MAX_SETTING_BYTES`].
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        let Rules { fixed, forks } = &self.rules;
        let mut texts = self.values.iter().chain(fixed).flat_map(<[&String; 2]>::from).chain(forks.keys());
        self.values.len() + fixed.len() + forks.len() <= MAX_SETTINGS
            && texts.all(|text| text.len() <= MAX_SETTING_BYTES)
    }
}

/// The cluster's settings as the log records them. Part of the applied state and of Raft's snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsRecord {
    /// Starts at 1 and increases with every change.
    pub revision: u64,
    pub settings: ClusterSettings,
}

/// A log entry that replaces the record of the cluster's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsEntry {
    pub record: Arc<SettingsRecord>,
    /// The time from which the new rules differ from the old ones. The entry is refused if the chain has reached
    /// that time, because committed blocks keep their rules. `None` skips the check.
    pub before: Option<Timestamp>,
}

impl SettingsEntry {
    /// Creates the entry that replaces `current` by `settings`. It ignores the heights of forks, unlike
    /// [`SettingsEntry::behind`].
    #[must_use]
    pub fn after(current: Option<&SettingsRecord>, settings: ClusterSettings) -> Self {
        let conflict = current.and_then(|current| settings.rules.conflict(&current.settings.rules));
        let revision = current.map_or(1, |current| current.revision.saturating_add(1));
        Self {
            record: Arc::new(SettingsRecord { revision, settings }),
            before: conflict.map(|conflict| conflict.from),
        }
    }

    /// Creates the entry that replaces `current` by `settings`, for a log whose last block is `last`.
    ///
    /// Every version must reach the same verdict, so a fork's height becomes a time: the earliest that its first
    /// block can have. Timestamps rise by at least one nanosecond per block. A block that overtakes the entry can
    /// therefore cause a needless refusal, but never a wrong acceptance.
    #[must_use]
    pub fn behind(last: &Tip, current: Option<&SettingsRecord>, settings: ClusterSettings) -> Self {
        let conflict = current.and_then(|current| settings.rules.height_conflict(&current.settings.rules));
        let earliest = conflict
            .map(|(from, _)| Timestamp(last.time.0.saturating_add(from.0.saturating_sub(last.height.0))));
        let entry = Self::after(current, settings);
        Self { before: entry.before.into_iter().chain(earliest).min(), ..entry }
    }

    /// Returns whether the entry would change the rules of a committed block.
    #[must_use]
    pub fn is_late(&self, tip: &Tip) -> bool {
        tip.height > Height(0) && self.before.is_some_and(|before| tip.time >= before)
    }
}

/// Record a member's settings as the cluster's, and reply with the record's revision.
///
/// Sent by the admin socket to Raft on the leader, to settle a tie. A repeat changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<u64, ChangeError>")]
pub struct AdoptSettings {
    /// The member's name.
    pub name: String,
    /// Allows rules that differ for committed blocks.
    pub force: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fork_by_height_differs_by_its_presence() {
        let with = forks(&[("a", Some(0)), ("b from block 7", Some(u64::MAX))]);
        let conflict = forks(&[("a", Some(0))]).conflict(&with).unwrap();
        assert_eq!(conflict.difference.to_string(), "b from block 7 is unset instead of set");
    }

    #[test]
    fn the_encoding_of_a_notice_is_fixed() {
        let names = ["b (announced) from block 7", "a (announced) from block 7", "c from block 7"];
        let rules =
            Rules { forks: names.map(|name| (name.to_owned(), Some(u64::MAX))).into(), ..Rules::default() };
        let header = Header { validator_hash: rules.notice(Height(7)), ..Header::default() };
        assert_eq!(
            header.validator_hash,
            "baton rules\na (announced) from block 7\nb (announced) from block 7"
        );
        assert_eq!(Rules::announced_by(&header), [names[1], names[0]]);
        assert!(rules.notice(Height(8)).is_empty());
        assert!(Rules::announced_by(&Header { validator_hash: vec![0; 32].into(), ..header }).is_empty());
    }

    fn forks(times: &[(&str, Option<u64>)]) -> Rules {
        Rules {
            forks: times.iter().map(|(name, time)| ((*name).into(), *time)).collect(),
            ..Rules::default()
        }
    }

    fn fixed(name: &str, value: &str) -> Rules {
        Rules { fixed: [(name.into(), value.into())].into(), ..Rules::default() }
    }

    #[test]
    fn a_conflict_begins_with_the_earliest_difference() {
        let [unset, early, late] = [None, Some(5), Some(9)].map(|time| forks(&[("a", Some(0)), ("b", time)]));
        let two = forks(&[("a", Some(7)), ("b", Some(6))]);
        for (own, cluster, expected) in [
            (&early, &early, None),
            (&unset, &late, Some((9, "b is unset instead of 9"))),
            (&late, &unset, Some((9, "b is 9 instead of unset"))),
            (&late, &early, Some((5, "b is 9 instead of 5"))),
            (&two, &forks(&[("a", Some(8)), ("b", None)]), Some((6, "b is 6 instead of unset"))),
            (&forks(&[("a", Some(0))]), &late, Some((9, "b is unset instead of 9"))),
            (&forks(&[("a", Some(0))]), &unset, None),
            (&Rules::default(), &late, None),
            (&fixed("id", "1"), &fixed("id", "2"), Some((0, "id is 1 instead of 2"))),
            (&fixed("id", "1"), &fixed("roots", "2"), None),
        ] {
            let found =
                own.conflict(cluster).map(|conflict| (conflict.from.0, conflict.difference.to_string()));
            assert_eq!(found, expected.map(|(from, text)| (from * NANOS_PER_SECOND, text.to_owned())));
        }
    }

    #[test]
    fn an_entry_is_late_once_a_block_has_the_old_rules() {
        let settings = |rules| ClusterSettings { rules, ..ClusterSettings::default() };
        let tip = |height, time| Tip { height: Height(height), time: Timestamp(time), ..Tip::default() };
        let first = SettingsEntry::after(None, settings(forks(&[("a", None)])));
        assert!(!first.is_late(&tip(9, u64::MAX)));
        let second = SettingsEntry::after(Some(&first.record), settings(forks(&[("a", Some(2))])));
        assert_eq!(second.record.revision, 2);
        assert!(!second.is_late(&tip(9, 2 * NANOS_PER_SECOND - 1)));
        assert!(second.is_late(&tip(9, 2 * NANOS_PER_SECOND)));
        let first = SettingsEntry::after(None, settings(fixed("id", "1")));
        let second = SettingsEntry::after(Some(&first.record), settings(fixed("id", "2")));
        assert!(!second.is_late(&Tip::default()) && second.is_late(&tip(1, 1)));
    }

    #[test]
    fn an_entry_is_late_from_the_first_block_of_a_rule() {
        let settings = |rules: &Rules| ClusterSettings { rules: rules.clone(), ..ClusterSettings::default() };
        let tip = |height, time| Tip { height: Height(height), time: Timestamp(time), ..Tip::default() };
        let [none, at_7, at_9] = ["b", "b from block 7", "b from block 9"]
            .map(|name| forks(&[(name, Rules::first_block_in(name).map(|_| u64::MAX))]));
        for (old, new) in [(&none, &at_7), (&at_7, &none), (&at_7, &at_9), (&at_9, &at_7)] {
            let record = SettingsEntry::after(None, settings(old)).record;
            let entry = |last| SettingsEntry::behind(&last, Some(&record), settings(new));
            for height in 1..12 {
                assert_eq!(entry(tip(height, 50)).is_late(&tip(height, 50)), height >= 7);
                assert_eq!(new.difference_at(old, Height(height), Timestamp(50)).is_some(), height >= 7);
            }
            assert!(entry(tip(4, 50)).is_late(&tip(7, 53)), "three blocks overtook the entry");
        }
    }

    #[test]
    fn the_number_and_length_of_settings_are_bounded() {
        let of = |count: usize, bytes: usize| {
            let values = (0..count).map(|number| (number.to_string(), "x".repeat(bytes))).collect();
            ClusterSettings { values, ..ClusterSettings::default() }.is_bounded()
        };
        assert!(of(MAX_SETTINGS, MAX_SETTING_BYTES));
        assert!(!of(MAX_SETTINGS + 1, 1) && !of(1, MAX_SETTING_BYTES + 1));
    }
}
