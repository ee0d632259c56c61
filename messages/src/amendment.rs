//! Amendments: changes of a chain's rules or state that its operator makes after the genesis (ADR 114).
//!
//! `file -> Amender::plan -> AmendEntry in the log -> Amendments in the store -> engine`. A full node has no log, and gets
//! its list from its own operator.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::types::{Height, Tip};

/// Maximum size of the texts of all amendments of a chain, in bytes. Raft's snapshots hold them.
pub const MAX_TOTAL_BYTES: usize = 64 << 20;

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// The first block that an amendment affects: the earlier of a height and a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    pub height: Option<Height>,
    /// In seconds since the Unix epoch.
    pub time: Option<u64>,
}

impl Start {
    /// Returns whether a chain that ends at `tip` has an affected block.
    #[must_use]
    pub fn is_reached(&self, tip: &Tip) -> bool {
        self.height.is_some_and(|height| height <= tip.height)
            || self.time.is_some_and(|time| time <= tip.time.0 / NANOS_PER_SECOND)
    }
}

impl fmt::Display for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let height = self.height.map(|height| format!("block {}", height.0));
        let time =
            self.time.map(|time| match jiff::Timestamp::from_second(time.try_into().unwrap_or(i64::MAX)) {
                Ok(date) => format!("time {time} ({date})"),
                Err(_) => format!("time {time}"),
            });
        f.write_str(&Vec::from_iter(height.into_iter().chain(time)).join(" and "))
    }
}

/// One change of the rules or the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amendment {
    /// The name by which operators and headers refer to it.
    pub hash: String,
    pub start: Start,
    /// The entries of `Rules::forks` that it adds or changes.
    pub rules: BTreeMap<String, Option<u64>>,
    /// The content, which only the app reads.
    pub text: String,
}

/// An amendment that awaits the approval of a second operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    pub hash: String,
    pub start: Start,
    /// The name of the proposer's certificate, in lower case.
    pub certificate: String,
    pub fingerprint: String,
}

/// All amendments of a chain. Part of the applied state and of Raft's snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Amendments {
    /// Increases with every edit.
    pub revision: u64,
    /// In the order of their acceptance. A later one overrides an earlier one.
    #[serde(rename = "amendments")]
    pub list: Vec<Arc<Amendment>>,
    pub proposal: Option<Proposal>,
}

/// A log entry that edits the amendments, as a compare-and-set on their revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AmendEntry {
    /// The revision before this entry.
    pub after: u64,
    pub edit: Edit,
    /// The proposal after this entry.
    pub proposal: Option<Proposal>,
}

/// A change of the list of amendments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edit {
    /// The hashes of the withdrawn amendments.
    pub remove: Vec<String>,
    pub add: Option<Arc<Amendment>>,
}

impl Amendments {
    /// Returns the amendment with this hash.
    #[must_use]
    pub fn get(&self, hash: &str) -> Option<&Arc<Amendment>> {
        self.list.iter().find(|amendment| amendment.hash == hash)
    }

    /// Returns whether the list is within [`MAX_TOTAL_BYTES`].
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        self.list.iter().map(|amendment| amendment.text.len()).sum::<usize>() <= MAX_TOTAL_BYTES
    }

    /// Returns the next revision, without a proposal.
    #[must_use]
    pub fn edited(&self, edit: &Edit) -> Self {
        let kept = self.list.iter().filter(|amendment| !edit.remove.contains(&amendment.hash));
        let list = kept.chain(&edit.add).cloned().collect();
        Self { revision: self.revision.saturating_add(1), list, proposal: None }
    }

    /// Returns whether an edit would change the rules of a block up to `tip`.
    #[must_use]
    pub fn is_late(&self, edit: &Edit, tip: &Tip) -> bool {
        let removed = edit.remove.iter().filter_map(|hash| self.get(hash));
        removed.chain(&edit.add).any(|amendment| amendment.start.is_reached(tip))
    }

    /// Returns the amendments after a log entry, or `None` if the entry is refused.
    #[must_use]
    pub fn apply(&self, entry: &AmendEntry, tip: &Tip) -> Option<Self> {
        let next = Self { proposal: entry.proposal.clone(), ..self.edited(&entry.edit) };
        (entry.after == self.revision && !self.is_late(&entry.edit, tip) && next.is_bounded()).then_some(next)
    }
}

/// Returns a node's current amendments.
pub type Source = Arc<dyn Fn() -> Arc<Amendments> + Send + Sync>;

/// An operator's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    Accept {
        /// The content of the operator's file.
        text: String,
        /// The height, for a file that has none.
        #[serde(default)]
        height: Option<u64>,
        /// Withdraw the waiting amendments with the same subject.
        #[serde(default)]
        replace: bool,
        /// Allow a role for an account whose key is public.
        #[serde(default)]
        allow_public_keys: bool,
    },
    Withdraw {
        hash: String,
    },
}

/// The state of the node that gets a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// The leader decides the chain's amendments, and cannot change committed blocks.
    Leader { tip: Tip, is_paused: bool },
    /// A full node copies the chain's amendments, at any time before or after their blocks.
    Follower { executed: Tip },
}

/// The consequences of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The hash and the start of the amendment that the request is about.
    pub hash: String,
    pub start: Start,
    /// One line per effect of that amendment.
    pub effects: Vec<String>,
    /// Empty if the request is fulfilled already.
    pub edit: Edit,
}

/// The part of an app that understands amendments.
pub trait Amender: fmt::Debug + Send + Sync {
    /// Checks a request against the `recorded` amendments.
    ///
    /// # Errors
    ///
    /// Returns the reason for a refusal, with its remedy.
    fn plan(&self, recorded: &Amendments, request: &Request, position: Position) -> Result<Plan, String>;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Timestamp;

    fn adding(start: Start) -> Edit {
        let rules = BTreeMap::new();
        Edit {
            remove: vec![],
            add: Some(Arc::new(Amendment { hash: "a".into(), start, rules, text: "{}".into() })),
        }
    }

    fn removing() -> Edit {
        Edit { remove: vec!["a".to_owned()], add: None }
    }

    #[test]
    fn an_entry_cannot_change_a_committed_block() {
        let tip = |height, time| Tip { height: Height(height), time: Timestamp(time), ..Tip::default() };
        let start = Start { height: Some(Height(7)), time: Some(2) };
        let entry = |after, edit| AmendEntry { after, edit, proposal: None };
        let (none, one) = (Amendments::default(), Amendments::default().edited(&adding(start)));
        for (tip, is_in_time) in
            [(tip(6, 1_999_999_999), true), (tip(7, 1), false), (tip(1, 2_000_000_000), false)]
        {
            assert_eq!(none.apply(&entry(0, adding(start)), &tip).is_some(), is_in_time);
            assert_eq!(one.apply(&entry(1, removing()), &tip).is_some(), is_in_time);
            assert_eq!(one.apply(&entry(0, Edit::default()), &tip), None);
        }
    }
}
