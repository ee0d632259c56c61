//! Adds a state change to the text of a genesis file.
//!
//! The change is inserted as text, so every other byte stays: a rewritten file would round large numbers.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

use crate::rules::chain::{Chain, GenesisError, Reading};
use crate::rules::state_change::StateChange;

/// The reason why a genesis cannot take a change.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the Ethereum genesis is invalid: {0}")]
    Genesis(String),
    #[error("the chain cannot take this change: {0}")]
    Change(String),
}

/// A genesis with a state change.
#[derive(Debug)]
pub struct Amended {
    /// The new text, or `None` if the file has the change already.
    pub text: Option<String>,
    /// The heights of the changes that it replaces: one for its own height, and all later ones. A change whose height
    /// was mistyped would otherwise run again.
    pub replaced: Vec<u64>,
    /// The name of the change in the record of the cluster's settings.
    pub recorded_name: String,
    /// The height and the recorded name of each change that the file had before.
    pub earlier: Vec<(u64, String)>,
}

/// Adds a state change to `genesis`.
///
/// # Errors
///
/// Returns an error if the genesis is invalid, or if its other rules do not allow the change.
pub fn amend(genesis: &str, change: &StateChange) -> Result<Amended, Error> {
    let before = read(genesis).map_err(|error| Error::Genesis(error.to_string()))?;
    let text = spliced(genesis, &before, change).map_err(Error::Genesis)?;
    let after = read(&text).map_err(|error| Error::Change(error.to_string()))?;
    let earlier_rules = |chain: &Chain| chain.rules_at(change.height().saturating_sub(1), u64::MAX);
    if after.fingerprint() != before.fingerprint() || earlier_rules(&after) != earlier_rules(&before) {
        return Err(Error::Change("it would alter earlier blocks".to_owned()));
    }
    let recorded_name =
        name_in(&after, change).ok_or_else(|| Error::Change("it has no effect".to_owned()))?;
    let earlier = before.state_changes().iter();
    let earlier = earlier.filter_map(|change| Some((change.height(), name_in(&before, change)?))).collect();
    if before.state_change_at(change.height()) == Some(change) {
        return Ok(Amended { text: None, replaced: vec![], recorded_name, earlier });
    }
    let heights = before.state_changes().iter().map(StateChange::height);
    let replaced = heights.filter(|height| *height >= change.height()).collect();
    Ok(Amended { text: Some(text), replaced, recorded_name, earlier })
}

/// Returns the name of a change in the record of the cluster's settings.
fn name_in(chain: &Chain, change: &StateChange) -> Option<String> {
    let hash = change.hash().to_string();
    chain.announced_at(change.height()).into_iter().find(|name| name.contains(&hash))
}

pub(super) fn read(text: &str) -> Result<Chain, GenesisError> {
    Ok(Reading::for_existing_chain(text)?.chain.release_accounts("".as_ref()))
}

/// Returns the genesis of `chain` with the change as its last one.
fn spliced(genesis: &str, chain: &Chain, change: &StateChange) -> Result<String, String> {
    let height = change.height();
    let kept = chain.state_changes().iter().filter(|other| other.height() < height);
    let list = Value::from_iter(kept.chain([change]).map(StateChange::to_json));
    let list = format!("{list:#}").replace('\n', "\n      ");
    let config = field(genesis, "config")?.ok_or("config is missing")?;
    match field(config, "evolve")? {
        Some(evolve) if evolve != "null" && !is_only_for_later_changes(evolve, height) => {
            Ok(with_field(genesis, evolve, ("stateChanges", field(evolve, "stateChanges")?), &list))
        }
        // `config.evolve` has rules of its own, which earlier blocks must not get.
        unused => {
            let evolve = format!(
                r#"{{ "activationHeight": {height}, "batchTransactions": false, "stateChanges": {list} }}"#
            );
            Ok(with_field(genesis, config, ("evolve", unused), &evolve))
        }
    }
}

/// Returns whether `spliced` has created `config.evolve` for a change above `height`.
fn is_only_for_later_changes(evolve: &str, height: u64) -> bool {
    let Ok(Value::Object(keys)) = serde_json::from_str(evolve) else { return false };
    let is_later = keys.get("activationHeight").and_then(Value::as_u64).is_some_and(|from| from > height);
    is_later
        && keys.len() == 3
        && keys.contains_key("stateChanges")
        && keys.get("batchTransactions") == Some(&false.into())
}

/// Returns the part of `object` that is the value of a field.
pub(super) fn field<'a>(object: &'a str, name: &str) -> Result<Option<&'a str>, String> {
    let fields: BTreeMap<String, &RawValue> =
        serde_json::from_str(object).map_err(|error| error.to_string())?;
    Ok(fields.get(name).copied().map(RawValue::get))
}

/// Sets a field of `object`. The object and the field's `present` value are parts of `text`.
pub(super) fn with_field(
    text: &str,
    object: &str,
    (name, present): (&str, Option<&str>),
    value: &str,
) -> String {
    let offset = |part: &str| part.as_ptr().addr() - text.as_ptr().addr();
    let mut changed = text.to_owned();
    if let Some(present) = present {
        changed.replace_range(offset(present)..offset(present) + present.len(), value);
    } else {
        let fields = object[..object.len() - 1].trim_end();
        let comma = if fields == "{" { "" } else { "," };
        changed.insert_str(offset(object) + fields.len(), &format!("{comma}\n      \"{name}\": {value}"));
    }
    changed
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use serde_json::json;

    use super::*;
    use crate::rules::genesis;

    fn change(height: u64, balance: u8) -> StateChange {
        let accounts = json!({ Address::repeat_byte(0x11).to_string(): { "balance": balance } });
        StateChange::read(&json!({ "height": height, "accounts": accounts }).to_string()).unwrap()
    }

    fn added(genesis: &str, height: u64) -> String {
        amend(genesis, &change(height, 1)).unwrap().text.unwrap()
    }

    #[test]
    fn the_rest_of_the_file_keeps_its_bytes() {
        let plain = genesis::new(7, &genesis::dev_accounts()[..1]);
        let plain = plain.replace(r#""0x21e19e0c9bab2400000""#, "10000000000000000000001");
        assert!(plain.contains("10000000000000000000001"));
        for evolve in ["", r#""evolve": {},"#, r#""evolve": { "minBaseFee": 9, "stateChanges": [] },"#] {
            let text = plain.replace("\"chainId\"", &format!("{evolve}\"chainId\""));
            let text = text.replace('\n', "\r\n");
            let amended = added(&text, 5);
            let kept = text.bytes().zip(amended.bytes()).take_while(|(old, new)| old == new).count();
            assert!(amended.ends_with(&text[kept..]), "{amended}");
        }
    }

    #[test]
    fn a_change_replaces_those_from_its_height_on() {
        let text = added(&added(&added(&genesis::new(7, &[]), 5), 7), 9);
        let all = [5, 7, 9];
        for height in all {
            assert_eq!(amend(&text, &change(height, 1)).unwrap().text, None);
        }
        for height in 4..=10 {
            let amended = amend(&text, &change(height, 2)).unwrap();
            let (kept, replaced): (Vec<u64>, _) = all.iter().partition(|other| **other < height);
            assert_eq!(amended.replaced, replaced);
            assert_eq!(amended.earlier.iter().map(|(height, _)| *height).collect::<Vec<_>>(), all);
            let expected: Vec<_> =
                kept.iter().map(|kept| change(*kept, 1)).chain([change(height, 2)]).collect();
            assert_eq!(read(&amended.text.unwrap()).unwrap().state_changes(), expected);
        }
    }

    #[test]
    fn a_change_that_needs_another_rule_is_refused() {
        let change = json!({ "height": 5, "senders": { "add": [Address::repeat_byte(0x11)] } });
        let change = StateChange::read(&change.to_string()).unwrap();
        assert!(matches!(amend(&genesis::new(7, &[]), &change), Err(Error::Change(_))));
    }
}
