//! The rules that close the hazards of ev-reth's extensions: which a chain lacks, and how its genesis gets them.

use std::fmt;

use crate::rules::amendment::{Amended, Error, field, read, with_field};
use crate::rules::chain::Chain;

/// A rule under `config.evolve` that protects a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// A contract that an admin calls cannot act in the admin's name.
    StrictPrecompiles,
    /// A rotation to a key that no node holds cannot halt the chain.
    PendingRotations,
    /// No user can make a block unreadable for Go's client with a transaction of type `0x76`.
    NoBatches,
}

impl Protection {
    const fn key(self) -> &'static str {
        match self {
            Self::StrictPrecompiles => "strictPrecompiles",
            Self::PendingRotations => "pendingRotations",
            Self::NoBatches => "batchTransactions",
        }
    }

    const fn value(self) -> &'static str {
        match self {
            Self::StrictPrecompiles | Self::PendingRotations => "true",
            Self::NoBatches => "false",
        }
    }

    /// Returns the rules as fields of a JSON object.
    #[must_use]
    pub fn list(rules: &[Self]) -> String {
        rules.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }
}

impl fmt::Display for Protection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\": {}", self.key(), self.value())
    }
}

impl Chain {
    /// Returns the rules that this chain's extensions need, and that are neither active nor scheduled. A chain that
    /// states `batchTransactions` has chosen its value.
    #[must_use]
    pub fn missing_protections(&self) -> Vec<Protection> {
        let Some(extensions) = self.extensions() else { return vec![] };
        let can_rotate = extensions.proposer_control.is_some();
        // Baton's own precompiles are always strict.
        let has_admin = can_rotate || extensions.mint_admin.is_some() || extensions.deploy_admin.is_some();
        let mut missing = vec![];
        if has_admin && extensions.strict_precompiles.is_none() {
            missing.push(Protection::StrictPrecompiles);
        }
        if can_rotate && extensions.pending_rotations.is_none() && extensions.proven_rotations.is_none() {
            missing.push(Protection::PendingRotations);
        }
        if extensions.batches.is_none() {
            missing.push(Protection::NoBatches);
        }
        missing
    }
}

/// Returns the missing rules of `chain` for which its file `genesis` states no value.
///
/// # Errors
///
/// Returns an error if the file is invalid.
pub fn unstated(genesis: &str, chain: &Chain) -> Result<Vec<Protection>, Error> {
    let mut unstated = vec![];
    for rule in chain.missing_protections() {
        let value = field(evolve(genesis)?, rule.key()).map_err(Error::Genesis)?;
        if value.is_none_or(|value| value == "null") {
            unstated.push(rule);
        }
    }
    Ok(unstated)
}

/// Adds rules to the file of a chain without blocks. Every other byte stays.
///
/// # Errors
///
/// Returns an error if the file is invalid.
pub fn add(genesis: &str, rules: &[Protection]) -> Result<String, Error> {
    rules.iter().try_fold(genesis.to_owned(), |text, rule| with_key(&text, rule.key(), rule.value()))
}

/// Adds the missing rules to the file of a running chain, from block `height` on. Returns `None` if none is missing.
///
/// # Errors
///
/// Returns an error if the file is invalid, or if `config.evolve` begins after that block.
pub fn schedule(genesis: &str, height: u64) -> Result<Option<(Vec<Protection>, Amended)>, Error> {
    let before = read(genesis).map_err(|error| Error::Genesis(error.to_string()))?;
    let rules = before.missing_protections();
    let mut text = add(genesis, &rules)?;
    for rule in &rules {
        text = with_key(&text, &format!("{}ActivationHeight", rule.key()), &height.to_string())?;
    }
    let after = read(&text).map_err(|error| Error::Change(error.to_string()))?;
    let known = before.rules().forks;
    let added = after.rules().forks.into_keys().find(|name| !known.contains_key(name));
    Ok(added.map(|recorded_name| {
        (rules, Amended { text: Some(text), replaced: vec![], recorded_name, earlier: vec![] })
    }))
}

/// Returns the part of `genesis` that is `config.evolve`.
fn evolve(genesis: &str) -> Result<&str, Error> {
    let missing = || Error::Genesis("config.evolve is missing".to_owned());
    let config = field(genesis, "config").map_err(Error::Genesis)?.ok_or_else(missing)?;
    field(config, "evolve").map_err(Error::Genesis)?.ok_or_else(missing)
}

fn with_key(genesis: &str, key: &str, value: &str) -> Result<String, Error> {
    let evolve = evolve(genesis)?;
    let present = field(evolve, key).map_err(Error::Genesis)?;
    Ok(with_field(genesis, evolve, (key, present), value))
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use serde_json::{Value, json};

    use super::Protection::{NoBatches, PendingRotations, StrictPrecompiles};
    use super::*;
    use crate::rules::genesis;

    const ADMIN: Address = Address::repeat_byte(0x11);

    fn file(evolve: Value) -> String {
        let mut file: Value = serde_json::from_str(&genesis::new(7, &[])).unwrap();
        file["config"]["evolve"] = evolve;
        file.to_string()
    }

    #[test]
    fn a_new_chain_gets_the_rules_that_its_file_leaves_open() {
        for (evolve, expected) in [
            (json!({}), vec![NoBatches]),
            (json!({ "parameterAdmin": ADMIN, "batchTransactions": true }), vec![]),
            (json!({ "mintAdmin": ADMIN, "strictPrecompiles": null }), vec![StrictPrecompiles, NoBatches]),
            (json!({ "deployAllowlistAdmin": ADMIN }), vec![StrictPrecompiles, NoBatches]),
            (json!({ "proposerControlAdmin": ADMIN }), vec![StrictPrecompiles, PendingRotations, NoBatches]),
            (
                json!({ "proposerControlAdmin": ADMIN, "provenRotations": true }),
                vec![StrictPrecompiles, NoBatches],
            ),
        ] {
            let text = file(evolve);
            let rules = unstated(&text, &read(&text).unwrap()).unwrap();
            assert_eq!(rules, expected, "{text}");
            assert_eq!(read(&add(&text, &rules).unwrap()).unwrap().missing_protections(), []);
        }
        let declined =
            file(json!({ "mintAdmin": ADMIN, "strictPrecompiles": false, "batchTransactions": true }));
        let chain = read(&declined).unwrap();
        assert_eq!(unstated(&declined, &chain).unwrap(), []);
        assert_eq!(chain.missing_protections(), [StrictPrecompiles]);
    }

    #[test]
    fn scheduled_rules_leave_earlier_blocks_alone() {
        let text = file(json!({ "proposerControlAdmin": ADMIN, "strictPrecompiles": false }));
        let (rules, amended) = schedule(&text, 9).unwrap().unwrap();
        assert_eq!(rules, [StrictPrecompiles, PendingRotations, NoBatches]);
        let scheduled = amended.text.unwrap();
        let (before, after) = (read(&text).unwrap(), read(&scheduled).unwrap());
        assert_eq!(after.rules_at(8, u64::MAX), before.rules_at(8, u64::MAX));
        let protections = |number| {
            let is_strict = after.extensions().unwrap().is_strict(number);
            [is_strict, after.has_pending_rotations_at(number), !after.has_batches_at(number)]
        };
        assert_eq!([protections(8), protections(9)], [[false; 3], [true; 3]]);
        assert!(schedule(&scheduled, 20).unwrap().is_none());
        assert!(schedule(&genesis::new(7, &[]), 9).unwrap().is_none());
        assert!(matches!(schedule(&file(json!({ "activationHeight": 10 })), 9), Err(Error::Change(_))));
    }
}
