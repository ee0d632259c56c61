//! The rules that close the hazards of ev-reth's extensions: which a chain lacks, and how its genesis gets them.

use std::fmt;

use serde_json::{Value, json};

use crate::rules::chain::{Chain, GenesisError};
use crate::rules::genesis::text::{field, with_field};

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

    const fn value(self) -> bool {
        match self {
            Self::StrictPrecompiles | Self::PendingRotations => true,
            Self::NoBatches => false,
        }
    }

    /// Returns the keys of `config.evolve` that begin this rule with block `height`.
    pub(crate) fn keys(self, height: u64) -> [(String, Value); 2] {
        [
            (self.key().to_owned(), json!(self.value())),
            (format!("{}ActivationHeight", self.key()), json!(height)),
        ]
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
pub fn unstated(genesis: &str, chain: &Chain) -> Result<Vec<Protection>, GenesisError> {
    let mut unstated = vec![];
    for rule in chain.missing_protections() {
        let value = field(evolve(genesis)?, rule.key()).map_err(GenesisError::Malformed)?;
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
pub fn add(genesis: &str, rules: &[Protection]) -> Result<String, GenesisError> {
    rules
        .iter()
        .try_fold(genesis.to_owned(), |text, rule| with_key(&text, rule.key(), &rule.value().to_string()))
}

/// Returns the part of `genesis` that is `config.evolve`.
fn evolve(genesis: &str) -> Result<&str, GenesisError> {
    let missing = || GenesisError::Malformed("config.evolve is missing".to_owned());
    let config = field(genesis, "config").map_err(GenesisError::Malformed)?.ok_or_else(missing)?;
    field(config, "evolve").map_err(GenesisError::Malformed)?.ok_or_else(missing)
}

fn with_key(genesis: &str, key: &str, value: &str) -> Result<String, GenesisError> {
    let evolve = evolve(genesis)?;
    let present = field(evolve, key).map_err(GenesisError::Malformed)?;
    Ok(with_field(genesis, evolve, (key, present), value))
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;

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
            let rules = unstated(&text, &Chain::read(&text).unwrap()).unwrap();
            assert_eq!(rules, expected, "{text}");
            assert_eq!(Chain::read(&add(&text, &rules).unwrap()).unwrap().missing_protections(), []);
        }
        let declined =
            file(json!({ "mintAdmin": ADMIN, "strictPrecompiles": false, "batchTransactions": true }));
        let chain = Chain::read(&declined).unwrap();
        assert_eq!(unstated(&declined, &chain).unwrap(), []);
        assert_eq!(chain.missing_protections(), [StrictPrecompiles]);
    }
}
