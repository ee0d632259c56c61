//! Parses the positional parameters of a JSON-RPC request.

mod spelling;

use alloy_eips::BlockId;
use alloy_primitives::{B256, keccak256};
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

use super::error::RpcError;

/// Maximum number of objects, and of arrays and elements, in the parameters of one request.
///
/// A parsed object takes about 700 bytes, however short its text. Without these limits, a request could take
/// a hundred times its size.
const MAX_OBJECTS: usize = 50_000;
const MAX_ELEMENTS: usize = 250_000;

/// An integer parameter, given either as a JSON number or as a hex quantity.
#[derive(Clone, Copy, Debug)]
pub struct Number(pub u64);

impl<'de> serde::Deserialize<'de> for Number {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        if value.is_number() && !value.is_u64() {
            return Err(serde::de::Error::custom(format!(
                "expected an unsigned 64-bit integer, got {value}"
            )));
        }
        alloy_serde::quantity::deserialize(value).map(Self).map_err(serde::de::Error::custom)
    }
}

/// A block parameter that may also be a JSON number, as Otterscan sends it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct AnyBlock(pub(super) BlockId);

impl<'de> serde::Deserialize<'de> for AnyBlock {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        match value.as_u64() {
            Some(number) => Ok(Self(number.into())),
            None => serde_json::from_value(value).map(Self).map_err(serde::de::Error::custom),
        }
    }
}

/// Parses the parameter at `index`, which was kept as text.
///
/// # Errors
///
/// Returns an error if the parameter has the wrong type.
pub(crate) fn parse_argument<T: DeserializeOwned>(index: usize, json: &RawValue) -> Result<T, RpcError> {
    let value = serde_json::from_str::<Value>(json.get());
    value.and_then(serde_json::from_value).map_err(|error| invalid(index, &error))
}

/// Returns parameters in their usual spelling, for an external client. Those that this server cannot read stay as they
/// are, because the client may accept them.
pub(super) fn respelled(params: Box<RawValue>) -> Box<RawValue> {
    let Ok(parsed) = Params::parse(Some(&params)) else { return params };
    serde_json::value::to_raw_value(parsed.left.as_slice()).unwrap_or(params)
}

fn invalid(index: usize, error: &serde_json::Error) -> RpcError {
    RpcError::params(format!("invalid argument {index}: {error}"))
}

fn missing(index: usize) -> RpcError {
    RpcError::params(format!("missing value for required argument {index}"))
}

/// A cursor over a request's parameters.
#[derive(Debug)]
pub struct Params {
    left: std::vec::IntoIter<Value>,
    taken: usize,
}

impl Params {
    /// Creates a cursor. `null` counts as an empty list.
    ///
    /// # Errors
    ///
    /// Returns an error if `params` is neither an array nor `null`.
    pub(crate) fn new(params: Value) -> Result<Self, RpcError> {
        match params {
            Value::Null => Ok(Self { left: vec![].into_iter(), taken: 0 }),
            Value::Array(params) => Ok(Self { left: params.into_iter(), taken: 0 }),
            _ => Err(RpcError::params("non-array args")),
        }
    }

    /// Creates a cursor from the text of a request's parameters, which may have any spelling that Go accepts.
    ///
    /// # Errors
    ///
    /// Returns an error if the parameters are not a list, or have too many values.
    pub(crate) fn parse(params: Option<&RawValue>) -> Result<Self, RpcError> {
        let text = params.map_or("null", RawValue::get);
        let count = |marks: &[u8]| text.bytes().filter(|byte| marks.contains(byte)).count();
        if text.len() > MAX_OBJECTS && (count(b"{") > MAX_OBJECTS || count(b"[,") > MAX_ELEMENTS) {
            let limits = format!("at most {MAX_OBJECTS} objects and {MAX_ELEMENTS} elements");
            return Err(RpcError::params(format!("the parameters have too many values: {limits}")));
        }
        Self::new(spelling::parse(text).map_err(|error| RpcError::params(error.to_string()))?)
    }

    /// Parses the next parameter. It may be missing or `null` only if `T` is an `Option`.
    ///
    /// # Errors
    ///
    /// Returns an error if the parameter is required and missing, or has the wrong type.
    pub fn argument<T: DeserializeOwned>(&mut self) -> Result<T, RpcError> {
        let index = self.taken;
        self.optional()?.map_or_else(|| serde_json::from_value(Value::Null).map_err(|_| missing(index)), Ok)
    }

    /// Parses the next parameter, which is required.
    ///
    /// # Errors
    ///
    /// Returns an error if the parameter is missing or has the wrong type.
    pub(crate) fn next<T: DeserializeOwned>(&mut self) -> Result<T, RpcError> {
        let index = self.taken;
        self.optional()?.ok_or_else(|| missing(index))
    }

    /// Parses the next parameter, which may be missing or `null`.
    ///
    /// # Errors
    ///
    /// Returns an error if the parameter has the wrong type.
    pub(crate) fn optional<T: DeserializeOwned>(&mut self) -> Result<Option<T>, RpcError> {
        let index = self.taken;
        self.taken += 1;
        match self.left.next() {
            None | Some(Value::Null) => Ok(None),
            Some(value) => serde_json::from_value(value).map(Some).map_err(|error| invalid(index, &error)),
        }
    }

    /// Returns a hash of the remaining parameters.
    pub(super) fn fingerprint(&self) -> B256 {
        keccak256(serde_json::to_vec(self.left.as_slice()).expect("the values were parsed from JSON"))
    }

    /// Checks that all parameters have been consumed.
    ///
    /// # Errors
    ///
    /// Returns an error if any parameter is left.
    pub fn end(&self) -> Result<(), RpcError> {
        match self.left.len() {
            0 => Ok(()),
            _ => Err(RpcError::params(format!("too many arguments, want at most {}", self.taken))),
        }
    }

    /// Parses the parameter of a method that takes exactly one.
    ///
    /// # Errors
    ///
    /// Returns an error if the parameter is missing, has the wrong type, or is followed by more.
    pub(crate) fn only<T: DeserializeOwned>(mut self) -> Result<T, RpcError> {
        let param = self.next()?;
        self.end()?;
        Ok(param)
    }
}
