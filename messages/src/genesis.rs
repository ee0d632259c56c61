//! Reading, writing and validation of `genesis.json`, in ev-node's format.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::types::{DaHeight, Hash, Height, Timestamp};

/// The initial parameters of a chain, stored in `genesis.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Genesis {
    /// The chain's name, which is never empty.
    pub chain_id: String,
    /// The time of the first block, nanoseconds since the Unix epoch.
    pub start_time: Timestamp,
    /// The height of the first block, at least one.
    pub initial_height: Height,
    /// SHA-256 of the proposer's raw public key.
    pub proposer_address: Bytes,
    /// The DA height at which the chain begins.
    pub da_start_height: DaHeight,
    /// DA blocks per forced-inclusion epoch, at least one.
    pub da_epoch_forced_inclusion: u64,
}

impl Genesis {
    /// Returns a hash of all fields. A node refuses other nodes whose genesis hash differs from its own, even
    /// if the chain id is the same.
    #[must_use]
    pub fn hash(&self) -> Hash {
        let mut bytes = Vec::new();
        for part in [self.chain_id.as_bytes(), &self.proposer_address] {
            bytes.extend_from_slice(&(part.len() as u64).to_be_bytes());
            bytes.extend_from_slice(part);
        }
        let numbers = [
            self.start_time.0,
            self.initial_height.0,
            self.da_start_height.0,
            self.da_epoch_forced_inclusion,
        ];
        for number in numbers {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        Hash::of(&bytes)
    }

    /// Returns the name and value, as in the file, of each field that differs in `other`.
    #[must_use]
    pub fn fields_unlike(&self, other: &Self) -> Vec<String> {
        let [own, other] = [self, other].map(|genesis| -> Map<String, Value> {
            serde_json::from_str(&genesis.to_json().unwrap_or_default()).unwrap_or_default()
        });
        let unlike = own.into_iter().filter(|(name, value)| other.get(name) != Some(value));
        unlike.map(|(name, value)| format!("{name} {value}")).collect()
    }
}

/// The reason why a genesis is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenesisError {
    /// The JSON is malformed, or a key is missing or unknown.
    #[error("the genesis cannot be read: {0}")]
    Malformed(String),
    /// The file is empty.
    #[error("the genesis cannot be read: the file is empty")]
    Empty,
    /// A field's value has the wrong type or format.
    #[error("the genesis cannot be read: {name} is {value}: {rule}")]
    Field {
        /// The field's key.
        name: String,
        /// The field's value, as JSON.
        value: String,
        /// The rule that the value violates.
        rule: Rule,
    },
    /// The chain id is empty.
    #[error("chain_id is empty: give the chain a name")]
    NoChainId,
    /// The start time is out of range.
    #[error("start_time {0} is out of range: it must be after 1970 and before 2262")]
    StartTime(String),
    /// The initial height is zero.
    #[error("initial_height must be at least 1")]
    InitialHeight,
    /// The proposer address is empty.
    #[error("proposer_address is empty: give the base64 address of the proposer's key")]
    NoProposer,
    /// The epoch length is zero.
    #[error("da_epoch_forced_inclusion must be at least 1")]
    Epoch,
}

/// A format requirement for the value of a genesis field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rule {
    /// The value must be a string.
    #[error("it must be text")]
    Text,
    #[error("it must be a time like \"2025-01-02T03:04:05Z\", with its zone")]
    Time,
    /// The value is a number but must be a time string. The variant holds the number formatted as a time
    /// string.
    #[error("write it as {0:?}")]
    TimeNot(String),
    #[error("it must be a whole number from zero, without quotes")]
    Number,
    /// The value must be a base64 string.
    #[error("it must be base64")]
    Base64,
}

/// The JSON representation of `genesis.json`.
#[serde_with::serde_as]
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct GenesisFile {
    chain_id: String,
    start_time: jiff::Timestamp,
    initial_height: u64,
    /// ev-node writes `null` here if it has no signing key.
    #[serde_as(as = "Option<serde_with::base64::Base64>")]
    proposer_address: Option<Vec<u8>>,
    #[serde(default)]
    da_start_height: u64,
    #[serde(default = "default_epoch")]
    da_epoch_forced_inclusion: u64,
}

/// Returns ev-node's default epoch length, for files that predate forced inclusion.
const fn default_epoch() -> u64 {
    50
}

/// Parses the file. If parsing fails, checks each field so that the error can name the invalid one.
fn read(text: &str) -> Result<GenesisFile, GenesisError> {
    let error = match serde_json::from_str(text) {
        Ok(file) => return Ok(file),
        Err(error) => GenesisError::Malformed(error.to_string()),
    };
    if text.trim().is_empty() {
        return Err(GenesisError::Empty);
    }
    let Ok(Value::Object(fields)) = serde_json::from_str(text) else { return Err(error) };
    let count = fields.len();
    let lowercase: Map<String, Value> =
        fields.iter().map(|(name, value)| (name.to_lowercase(), value.clone())).collect();
    for (name, value) in &lowercase {
        if let Some(rule) = broken_rule(name, value) {
            return Err(GenesisError::Field { name: name.clone(), value: value.to_string(), rule });
        }
    }
    // Go matches JSON keys case-insensitively and takes the last value of a repeated key, so retry in that way. Two
    // keys that differ only in case are ambiguous and remain an error.
    if (lowercase == fields && repeated_keys(text).is_empty()) || lowercase.len() != count {
        return Err(error);
    }
    serde_json::from_value(Value::Object(lowercase))
        .map_err(|error| GenesisError::Malformed(error.to_string()))
}

/// The entries of a JSON object in their order, including repeated keys.
#[serde_with::serde_as]
#[derive(Default, Deserialize)]
struct Entries(#[serde_as(as = "serde_with::Map<_, _>")] Vec<(String, Value)>);

/// Returns the keys that occur more than once in a genesis file, each with its last value.
#[must_use]
pub fn repeated_keys(text: &str) -> Map<String, Value> {
    let entries: Entries = serde_json::from_str(text).unwrap_or_default();
    let mut seen = BTreeSet::new();
    entries.0.into_iter().filter(|(name, _)| !seen.insert(name.clone())).collect()
}

/// Returns the rule that a field's value violates, if any.
fn broken_rule(name: &str, value: &Value) -> Option<Rule> {
    let is_time = |text: &str| text.parse::<jiff::Timestamp>().is_ok();
    let (holds, rule) = match name {
        "chain_id" => (value.is_string(), Rule::Text),
        "start_time" => match value.as_i64() {
            Some(number) => return Some(Rule::TimeNot(format_unix_time(number))),
            None => (value.as_str().is_some_and(is_time), Rule::Time),
        },
        "initial_height" | "da_start_height" | "da_epoch_forced_inclusion" => (value.is_u64(), Rule::Number),
        "proposer_address" => {
            let is_base64 = value.as_str().is_some_and(|text| STANDARD.decode(text).is_ok());
            (value.is_null() || is_base64, Rule::Base64)
        }
        _ => return None,
    };
    (!holds).then_some(rule)
}

/// Formats a Unix timestamp as a time string. Small numbers are read as seconds, all others as nanoseconds.
fn format_unix_time(number: i64) -> String {
    if number.unsigned_abs() < 1 << 40
        && let Ok(time) = jiff::Timestamp::from_second(number)
    {
        return time.to_string();
    }
    jiff::Timestamp::from_nanosecond(number.into()).unwrap_or_default().to_string()
}

impl Genesis {
    /// Parses and validates `genesis.json`.
    ///
    /// As in ev-node, `da_epoch_forced_inclusion` defaults to 50, `da_start_height` defaults to 0, keys
    /// are case-insensitive, and a repeated key has its last value.
    ///
    /// # Errors
    ///
    /// Returns an error if the JSON is malformed, a key is missing or unknown, or a value is invalid. The
    /// error names the key.
    pub fn from_json(text: &str) -> Result<Self, GenesisError> {
        let file = read(text)?;
        let nanos = u64::try_from(file.start_time.as_nanosecond())
            .map_err(|_| GenesisError::StartTime(file.start_time.to_string()))?;
        let genesis = Self {
            chain_id: file.chain_id,
            start_time: Timestamp(nanos),
            initial_height: Height(file.initial_height),
            proposer_address: file.proposer_address.unwrap_or_default().into(),
            da_start_height: DaHeight(file.da_start_height),
            da_epoch_forced_inclusion: file.da_epoch_forced_inclusion,
        };
        genesis.validate()?;
        Ok(genesis)
    }

    /// Serialises the genesis as indented JSON that ev-node can read.
    ///
    /// # Errors
    ///
    /// Returns an error if `validate` fails, because such a file could not be read back.
    pub fn to_json(&self) -> Result<String, GenesisError> {
        self.validate()?;
        let file = GenesisFile {
            chain_id: self.chain_id.clone(),
            start_time: jiff::Timestamp::from_nanosecond(i128::from(self.start_time.0))
                .map_err(|_| GenesisError::StartTime(self.start_time.to_string()))?,
            initial_height: self.initial_height.0,
            proposer_address: Some(self.proposer_address.to_vec()),
            da_start_height: self.da_start_height.0,
            da_epoch_forced_inclusion: self.da_epoch_forced_inclusion,
        };
        serde_json::to_string_pretty(&file).map_err(|error| GenesisError::Malformed(error.to_string()))
    }

    /// Checks that all values are in range.
    ///
    /// # Errors
    ///
    /// Returns an error for the first invalid field.
    pub(crate) fn validate(&self) -> Result<(), GenesisError> {
        if self.chain_id.is_empty() {
            return Err(GenesisError::NoChainId);
        }
        if self.start_time.0 == 0 || self.start_time.0 >= 1 << 63 {
            return Err(GenesisError::StartTime(self.start_time.to_string()));
        }
        if self.initial_height == Height(0) {
            return Err(GenesisError::InitialHeight);
        }
        if self.proposer_address.is_empty() {
            return Err(GenesisError::NoProposer);
        }
        if self.da_epoch_forced_inclusion == 0 {
            return Err(GenesisError::Epoch);
        }
        Ok(())
    }
}
