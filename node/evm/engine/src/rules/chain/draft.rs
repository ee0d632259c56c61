//! The content of one amendment: a change of state, keys of the genesis' `config`, or both.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, keccak256};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use super::GenesisError;
use crate::rules::state_change::{MAX_FILE_BYTES, StateChange};

/// The keys of a file. Numbers in the state stay text, because they may exceed 64 bits.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct File {
    height: Option<Box<RawValue>>,
    accounts: Option<Box<RawValue>>,
    admins: Option<Box<RawValue>>,
    senders: Option<Box<RawValue>>,
    #[serde(skip_serializing)]
    config: Option<BTreeMap<String, Value>>,
    #[serde(default, skip_serializing)]
    protect: Option<u64>,
    #[serde(default, skip_serializing)]
    new_contracts: BTreeSet<Address>,
    #[serde(default, skip_serializing)]
    returns_code: BTreeSet<Address>,
}

/// The accounts for which a file confirms what is usually a mistake. They are neither hashed nor stored.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Confirmed {
    /// These have no code yet, and get code or slots.
    pub(crate) new_contracts: BTreeSet<Address>,
    /// The new code of these behaves like creation code.
    pub(crate) returns_code: BTreeSet<Address>,
}

/// A well-formed amendment. Whether it fits a chain is open.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Draft {
    pub(crate) change: Option<StateChange>,
    /// The times of forks, by keys like `osakaTime`. `None` cancels a fork.
    pub(crate) forks: BTreeMap<String, Option<u64>>,
    /// Keys of `config.evolve`.
    pub(crate) evolve: BTreeMap<String, Value>,
    /// The height from which the chain's missing protections are wanted. The planner replaces it by their keys.
    pub(in crate::rules) protect: Option<u64>,
    /// Whether the height of `change` is the default.
    pub(in crate::rules) lacks_height: bool,
    pub(crate) confirmed: Confirmed,
}

fn invalid(field: &str, rule: impl ToString) -> GenesisError {
    GenesisError::Invalid { field: field.to_owned(), rule: rule.to_string() }
}

impl Draft {
    /// Reads a file. A change of state without a height gets `default_height`.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is malformed or too large, or if its change of state could halt a chain.
    pub fn read(text: &str, default_height: u64) -> Result<Self, GenesisError> {
        let malformed = |error: serde_json::Error| invalid("the amendment", error);
        if text.len() > MAX_FILE_BYTES {
            return Err(invalid(
                "the amendment",
                format!("it has {} bytes, and may have {MAX_FILE_BYTES}", text.len()),
            ));
        }
        let mut file: File = serde_json::from_str(text).map_err(malformed)?;
        let mut draft = Self { protect: file.protect, ..Self::default() };
        for (key, value) in file.config.take().unwrap_or_default() {
            let field = format!("config.{key}");
            if key == "evolve" {
                draft.evolve = serde_json::from_value(value).map_err(|error| invalid(&field, error))?;
            } else {
                draft
                    .forks
                    .insert(key, serde_json::from_value(value).map_err(|error| invalid(&field, error))?);
            }
        }
        if draft.evolve.contains_key("stateChanges") {
            return Err(invalid(
                "config.evolve.stateChanges",
                "write the keys of one change beside `config`",
            ));
        }
        let has_state =
            [&file.height, &file.accounts, &file.admins, &file.senders].iter().any(|key| key.is_some());
        if has_state || draft == Self::default() {
            draft.lacks_height = file.height.is_none();
            if draft.lacks_height {
                file.height = Some(to_raw_value(&default_height).map_err(malformed)?);
            }
            draft.change = Some(StateChange::read(&serde_json::to_string(&file).map_err(malformed)?)?);
        }
        draft.confirmed = Confirmed { new_contracts: file.new_contracts, returns_code: file.returns_code };
        Ok(draft)
    }

    #[must_use]
    pub const fn change(&self) -> Option<&StateChange> {
        self.change.as_ref()
    }

    /// Returns the block that begins with the change of state, if there is one.
    pub(crate) fn height(&self) -> Option<u64> {
        self.change.as_ref().map(StateChange::height)
    }

    /// Returns the amendment's name. For a mere change of state, that is the hash which its block's header announces.
    pub(in crate::rules) fn hash(&self) -> String {
        match &self.change {
            Some(change) if self.forks.is_empty() && self.evolve.is_empty() => change.hash().to_string(),
            Some(_) | None => keccak256(self.text()).to_string(),
        }
    }

    /// Returns the stored form, which [`Draft::read`] reads.
    pub(in crate::rules) fn text(&self) -> String {
        let mut file = self.change.as_ref().map_or_else(|| json!({}), StateChange::to_json);
        for (key, time) in &self.forks {
            file["config"][key] = json!(time);
        }
        for (key, value) in &self.evolve {
            file["config"]["evolve"][key] = value.clone();
        }
        file.sort_all_objects();
        file.to_string()
    }

    /// Returns one line per key of `config`.
    pub(crate) fn rule_lines(&self) -> Vec<String> {
        let forks = self.forks.iter().map(|(key, time)| format!("config.{key}: {}", json!(time)));
        let evolve = self.evolve.iter().map(|(key, value)| format!("config.evolve.{key}: {value}"));
        forks.chain(evolve).collect()
    }

    /// Returns one line per effect.
    pub(in crate::rules) fn summary(&self) -> Vec<String> {
        [self.rule_lines(), self.change.as_ref().map(StateChange::summary).unwrap_or_default()].concat()
    }

    /// Returns whether both change the state, or set the same key.
    pub(in crate::rules) fn overlaps(&self, other: &Self) -> bool {
        (self.change.is_some() && other.change.is_some())
            || self.forks.keys().any(|key| other.forks.contains_key(key))
            || self.evolve.keys().any(|key| other.evolve.contains_key(key))
    }

    /// Returns whether both are equal, except for the height of their change of state.
    pub(in crate::rules) fn repeats(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|draft| draft.change.as_ref().map(|change| &change.effects));
        own == others && self.forks == other.forks && self.evolve == other.evolve
    }
}
