//! Chooses the reader for a genesis file.
//!
//! Earlier versions used the *legacy reader*, alloy's deserializer. It ignores misspelled fields and assumes
//! defaults for missing ones, so some existing chains differ from the chain that geth builds from their file.
//!
//! | the file is read | empty store | store with a chain |
//! | --- | --- | --- |
//! | alike by both, or only by the current reader | accepted | accepted |
//! | differently, or only by the legacy reader | refused | legacy reading, with a warning |
//!
//! `config.legacyReading` selects the legacy reader on any store, for a node that joins such a chain.

use super::checks::{self, MAX_SECONDS};
use super::file::{self, Parsed};
use super::{Chain, GenesisError, summary};

/// Maximum number of ignored fields that a warning lists.
const LISTED_FIELDS: usize = 10;

/// A chain as read from a genesis file.
#[derive(Clone, Debug)]
pub struct Reading {
    pub chain: Chain,
    /// Possible mistakes in the file, such as unknown fields.
    pub warnings: Vec<String>,
}

impl Reading {
    /// Reads the file of a node that is about to begin or join a chain.
    ///
    /// # Errors
    ///
    /// Returns an error if a field is malformed, missing or unsupported, or if geth and the legacy reader
    /// would build different chains.
    pub fn for_empty_store(text: &str) -> Result<Self, GenesisError> {
        let Parsed::Genesis(genesis, ignored) = file::parse(text)? else {
            return Ok(Self { chain: legacy(text)?, warnings: vec![] });
        };
        let chain = Chain::new(*genesis)?;
        checks::check(&chain)?;
        let mut warnings = vec![];
        if !ignored.is_empty() {
            let listed = ignored[..ignored.len().min(LISTED_FIELDS)].join(", ");
            warnings.push(match ignored.len().saturating_sub(LISTED_FIELDS) {
                0 => format!("ignored {listed}"),
                more => format!("ignored {listed} and {more} more"),
            });
        }
        // Some files disable a fork by a distant time, so this is not an error.
        for (name, time) in chain.forks() {
            if let Some(year) = time.filter(|time| *time > MAX_SECONDS).map(summary::year) {
                warnings.push(format!("config.{name}Time is in the year {year}: times are in seconds"));
            }
        }
        Ok(Self { chain, warnings })
    }

    /// Reads the file of a node whose store holds a chain. The chain keeps the reading it began with.
    ///
    /// # Errors
    ///
    /// Returns an error if neither reader accepts the file.
    pub fn for_existing_chain(text: &str) -> Result<Self, GenesisError> {
        Self::for_empty_store(text).or_else(|refusal| match legacy(text) {
            Ok(chain) => {
                let warning = format!(
                    "this chain keeps the reading of earlier versions, but a node with an empty store refuses \
                     the file: {refusal}"
                );
                Ok(Self { chain, warnings: vec![warning] })
            }
            Err(_) => Err(refusal),
        })
    }
}

/// Reads a file with the legacy reader.
pub(super) fn legacy(text: &str) -> Result<Chain, GenesisError> {
    let genesis = serde_json::from_str(text);
    Chain::new(genesis.map_err(|error| GenesisError::Malformed(error.to_string()))?)
}
