//! Parses the positional parameters of a JSON-RPC request.

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::error::RpcError;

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
    pub fn new(params: Value) -> Result<Self, RpcError> {
        match params {
            Value::Null => Ok(Self { left: vec![].into_iter(), taken: 0 }),
            Value::Array(params) => Ok(Self { left: params.into_iter(), taken: 0 }),
            _ => Err(RpcError::params("non-array args")),
        }
    }

    /// Parses the next parameter, which is required.
    ///
    /// # Errors
    ///
    /// Returns an error if the parameter is missing or has the wrong type.
    pub fn next<T: DeserializeOwned>(&mut self) -> Result<T, RpcError> {
        let index = self.taken;
        self.optional()?
            .ok_or_else(|| RpcError::params(format!("missing value for required argument {index}")))
    }

    /// Parses the next parameter, which may be missing or `null`.
    ///
    /// # Errors
    ///
    /// Returns an error if the parameter has the wrong type.
    pub fn optional<T: DeserializeOwned>(&mut self) -> Result<Option<T>, RpcError> {
        let index = self.taken;
        self.taken += 1;
        match self.left.next() {
            None | Some(Value::Null) => Ok(None),
            Some(value) => serde_json::from_value(value)
                .map(Some)
                .map_err(|error| RpcError::params(format!("invalid argument {index}: {error}"))),
        }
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
    pub fn only<T: DeserializeOwned>(mut self) -> Result<T, RpcError> {
        let param = self.next()?;
        self.end()?;
        Ok(param)
    }
}
