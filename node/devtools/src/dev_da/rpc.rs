//! JSON-RPC request parsing and response encoding, independent of the transport. Error codes and HTTP
//! statuses match go-jsonrpc, the library that Celestia uses.

use baton_ports::da::json::{NamespaceJson, is_object};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::error::Category;

/// A JSON-RPC error object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RpcError {
    /// The error code: 1 for application errors, negative for protocol errors.
    pub code: i32,
    /// The error message. Clients classify errors by this text.
    pub message: String,
}

impl RpcError {
    /// Creates an application error, reported by the DA layer itself.
    pub(crate) fn application(message: impl Into<String>) -> Self {
        Self { code: 1, message: message.into() }
    }

    /// Creates the error for invalid JSON or a parameter of the wrong type.
    pub(crate) fn parse(message: impl Into<String>) -> Self {
        Self { code: -32700, message: message.into() }
    }

    /// Creates the error for valid JSON that is not a request.
    pub(crate) fn invalid_request(message: impl Into<String>) -> Self {
        Self { code: -32600, message: message.into() }
    }

    /// Creates the error for an unknown method.
    pub(crate) fn method_not_found(method: &str) -> Self {
        Self { code: -32601, message: format!("method '{}' not found", shorten(method)) }
    }

    fn wrong_count(expected: usize, found: usize) -> Self {
        Self { code: -32602, message: format!("wrong param count: expected {expected}, got {found}") }
    }

    /// Returns the HTTP status for this error.
    pub(crate) const fn status(&self) -> u16 {
        match self.code {
            1 => 200,
            -32600 => 400,
            _ => 500,
        }
    }
}

/// A request whose parameters have not been parsed yet.
#[derive(Debug)]
pub(crate) struct Request<'a> {
    /// The request id, or `None` for a notification, which needs no reply.
    pub id: Option<Value>,
    /// The method name.
    pub method: String,
    count: usize,
    text: &'a [u8],
}

impl<'a> Request<'a> {
    /// Parses a request's id and method, and counts its parameters.
    pub(crate) fn read(text: &'a [u8]) -> Result<Self, RpcError> {
        #[derive(Deserialize)]
        struct Envelope {
            #[serde(default)]
            id: Option<Value>,
            #[serde(default)]
            method: String,
            #[serde(default)]
            params: Option<Vec<IgnoredAny>>,
        }
        if text.trim_ascii().is_empty() {
            return Err(RpcError::invalid_request("invalid request: it is empty"));
        }
        let envelope: Envelope = serde_json::from_slice(text).map_err(|error| match error.classify() {
            Category::Data => RpcError::invalid_request(format!("invalid request: {error}")),
            _ => RpcError::parse(format!("unmarshaling request: {error}")),
        })?;
        if !is_object(text) {
            return Err(RpcError::invalid_request("invalid request: expected one object"));
        }
        if !matches!(&envelope.id, None | Some(Value::Number(_) | Value::String(_))) {
            return Err(RpcError::invalid_request("invalid request: the id must be a number or a string"));
        }
        let count = envelope.params.map_or(0, |params| params.len());
        Ok(Self { id: envelope.id, method: envelope.method, count, text })
    }

    /// Parses the parameters as a tuple of exactly `expected` elements.
    pub(crate) fn params<T: DeserializeOwned>(&self, expected: usize) -> Result<T, RpcError> {
        #[derive(Deserialize)]
        struct WithParams<T> {
            params: T,
        }
        if self.count != expected {
            return Err(RpcError::wrong_count(expected, self.count));
        }
        let parsed: WithParams<T> = serde_json::from_slice(self.text).map_err(|error| {
            RpcError::parse(format!("unmarshaling params for '{}': {error}", shorten(&self.method)))
        })?;
        Ok(parsed.params)
    }

    /// Checks that the parameter list is empty or absent.
    pub(crate) fn no_params(&self) -> Result<(), RpcError> {
        if self.count == 0 { Ok(()) } else { Err(RpcError::wrong_count(0, self.count)) }
    }

    /// Parses the namespace parameter of a subscription request.
    pub(crate) fn namespace(&self) -> Result<[u8; 29], RpcError> {
        self.params::<(NamespaceJson,)>(1).map(|(namespace,)| namespace.0)
    }
}

/// Encodes a response. A successful `answer` must already be JSON.
pub(crate) fn response(id: Option<&Value>, answer: &Result<String, RpcError>) -> String {
    let id = id.unwrap_or(&Value::Null);
    match answer {
        Ok(result) => format!(r#"{{"id":{id},"jsonrpc":"2.0","result":{result}}}"#),
        Err(error) => format!(r#"{{"error":{},"id":{id},"jsonrpc":"2.0"}}"#, json(error)),
    }
}

/// Serialises a value whose serialisation cannot fail.
pub(crate) fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("strings, numbers and lists are always JSON")
}

fn shorten(method: &str) -> &str {
    &method[..method.floor_char_boundary(64)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(text: &str) -> i32 {
        Request::read(text.as_bytes()).unwrap_err().code
    }

    #[test]
    fn invalid_json_and_invalid_requests_have_different_error_codes() {
        for text in ["{", "GET / HTTP/1.1", "\u{0}\u{1}", r#"{"method":"a""#] {
            assert_eq!(code(text), -32700, "{text:?}");
        }
        for text in ["", " \n", "7", "[]", r#"[1,"a",[]]"#, r#"{"method":7}"#, r#"{"id":[],"method":"a"}"#] {
            assert_eq!(code(text), -32600, "{text:?}");
        }
    }

    #[test]
    fn parameters_are_counted_before_they_are_read() {
        let request =
            Request::read(br#"{"id":1,"method":"m","params":[1,"x"],"meta":{"SpanContext":"AA=="}}"#)
                .unwrap();
        assert_eq!(request.params::<(u64, String)>(2), Ok((1, "x".to_owned())));
        assert_eq!(request.params::<(u64,)>(1).unwrap_err().code, -32602);
        assert_eq!(request.no_params().unwrap_err().code, -32602);
        assert_eq!(request.params::<(u64, u64)>(2).unwrap_err().code, -32700);
        assert!(Request::read(br#"{"method":"m"}"#).unwrap().no_params().is_ok());
        assert!(Request::read(br#"{"method":"m","params":null}"#).unwrap().no_params().is_ok());
    }

    #[test]
    fn a_response_carries_the_id_of_its_request() {
        let id = Value::from(7);
        assert_eq!(response(Some(&id), &Ok("null".to_owned())), r#"{"id":7,"jsonrpc":"2.0","result":null}"#);
        let error = Err(RpcError::application("blob: not found"));
        let expected = r#"{"error":{"code":1,"message":"blob: not found"},"id":null,"jsonrpc":"2.0"}"#;
        assert_eq!(response(None, &error), expected);
    }
}
