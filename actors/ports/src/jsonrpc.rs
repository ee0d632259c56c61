//! The check that a body is a JSON-RPC 2.0 reply to a given request (ADR 85).
//!
//! A reply has the version, the request's id, and either a result or an error. Any other body may be a gateway's,
//! and proves nothing. In particular, a missing result is not `null`.

use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::da::json::is_object;

/// The error object of a reply.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ErrorObject {
    pub code: i64,
    pub message: String,
    #[serde(default)]
    pub data: Option<Value>,
}

/// The service's answer to one request.
pub type Answer<T> = Result<T, ErrorObject>;

/// The reason why a body yields no answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the reply is not JSON-RPC")]
    Foreign,
    #[error("the reply belongs to another request")]
    OtherRequest,
    /// An error with the id `null`. Servers send it if they cannot read a request, and so do gateways.
    #[error("{} (code {})", .0.message, .0.code)]
    Unaddressed(ErrorObject),
    /// The service has replied to this request, but its result has another type.
    #[error(transparent)]
    Undecodable(serde_json::Error),
}

#[derive(Deserialize)]
#[serde(bound = "T: Deserialize<'de>")]
struct Envelope<T> {
    jsonrpc: String,
    /// `None` for `null`. The member itself is required.
    #[serde(deserialize_with = "Option::deserialize")]
    id: Option<u64>,
    #[serde(default = "Option::default", deserialize_with = "present")]
    result: Option<T>,
    error: Option<ErrorObject>,
}

/// Distinguishes a `null` result from a missing one.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

impl<T> Envelope<T> {
    /// Returns the id and the answer. An error overrides a result beside it.
    fn open(self) -> Result<(u64, Answer<T>), Error> {
        if self.jsonrpc != "2.0" {
            return Err(Error::Foreign);
        }
        match (self.id, self.error, self.result) {
            (Some(id), Some(error), _) => Ok((id, Err(error))),
            (Some(id), None, Some(result)) => Ok((id, Ok(result))),
            (None, Some(error), _) => Err(Error::Unaddressed(error)),
            (None, None, _) | (_, None, None) => Err(Error::Foreign),
        }
    }
}

/// Decodes the reply to the request `id`.
///
/// # Errors
///
/// Returns an error if `body` is not a reply to that request, or its result is not a `T`.
pub fn reply<T: DeserializeOwned>(body: &[u8], id: u64) -> Result<Answer<T>, Error> {
    single(body, |found| found == id)
}

/// Like [`reply`], for a frame that a web socket has already matched to its request by the id.
///
/// # Errors
///
/// Returns an error if `frame` is not a reply, or its result is not a `T`.
pub fn routed_reply<T: DeserializeOwned>(frame: &[u8]) -> Result<Answer<T>, Error> {
    single(frame, |_| true)
}

fn single<T: DeserializeOwned>(body: &[u8], is_expected: impl Fn(u64) -> bool) -> Result<Answer<T>, Error> {
    if !is_object(body) {
        return Err(Error::Foreign);
    }
    match serde_json::from_slice::<Envelope<T>>(body) {
        Ok(envelope) => {
            let (id, answer) = envelope.open()?;
            if is_expected(id) { Ok(answer) } else { Err(Error::OtherRequest) }
        }
        // A second pass finds whether the envelope or only the result is at fault.
        Err(cause) => {
            let envelope: Envelope<IgnoredAny> = serde_json::from_slice(body).map_err(|_| Error::Foreign)?;
            match envelope.open()? {
                (id, _) if !is_expected(id) => Err(Error::OtherRequest),
                (_, Err(error)) => Ok(Err(error)),
                (_, Ok(_)) => Err(Error::Undecodable(cause)),
            }
        }
    }
}

/// Decodes the reply to a batch. Returns the answers in the order of `ids`.
///
/// # Errors
///
/// Returns an error unless `body` has exactly one reply for each id, and every result is a `T`.
pub fn batch<T: DeserializeOwned>(body: &[u8], ids: &[u64]) -> Result<Vec<Answer<T>>, Error> {
    if is_object(body) {
        // A server refuses a whole batch with one error.
        return Err(single::<IgnoredAny>(body, |_| false).err().unwrap_or(Error::Foreign));
    }
    match serde_json::from_slice(body) {
        Ok(envelopes) => in_order(envelopes, ids),
        Err(cause) => {
            let envelopes = serde_json::from_slice(body).map_err(|_| Error::Foreign)?;
            in_order::<IgnoredAny>(envelopes, ids)?;
            Err(Error::Undecodable(cause))
        }
    }
}

fn in_order<T>(envelopes: Vec<Envelope<T>>, ids: &[u64]) -> Result<Vec<Answer<T>>, Error> {
    let count = envelopes.len();
    let mut by_id = envelopes.into_iter().map(Envelope::open).collect::<Result<BTreeMap<_, _>, _>>()?;
    if count != ids.len() {
        return Err(Error::OtherRequest);
    }
    ids.iter().map(|id| by_id.remove(id).ok_or(Error::OtherRequest)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind<T: std::fmt::Debug>(result: Result<T, Error>) -> String {
        match result {
            Ok(answer) => format!("{answer:?}"),
            Err(Error::Foreign) => "foreign".to_owned(),
            Err(Error::OtherRequest) => "other request".to_owned(),
            Err(Error::Unaddressed(_)) => "unaddressed".to_owned(),
            Err(Error::Undecodable(_)) => "undecodable".to_owned(),
        }
    }

    fn code<T>(answer: Answer<T>) -> Result<T, i64> {
        answer.map_err(|error| error.code)
    }

    #[test]
    fn a_reply_has_version_id_and_result_or_error() {
        for (body, expected) in [
            (r#"{"jsonrpc":"2.0","id":7,"result":5}"#, "Ok(Some(5))"),
            (r#"{"jsonrpc":"2.0","id":7,"result":null}"#, "Ok(None)"),
            (r#"{"jsonrpc":"2.0","id":7,"result":5,"error":null}"#, "Ok(Some(5))"),
            (r#"{"jsonrpc":"2.0","id":7,"error":{"code":1,"message":"m"}}"#, "Err(1)"),
            (r#"{"jsonrpc":"2.0","id":7,"result":"x","error":{"code":1,"message":"m"}}"#, "Err(1)"),
            (r#"{"jsonrpc":"2.0","id":7,"result":"x"}"#, "undecodable"),
            (r#"{"jsonrpc":"2.0","id":8,"result":"x"}"#, "other request"),
            (r#"{"jsonrpc":"2.0","id":8,"result":null}"#, "other request"),
            (r#"{"jsonrpc":"2.0","id":8,"error":{"code":1,"message":"m"}}"#, "other request"),
            (r#"{"jsonrpc":"2.0","id":null,"error":{"code":1,"message":"m"}}"#, "unaddressed"),
            (r#"{"jsonrpc":"2.0","id":null,"result":null}"#, "foreign"),
            (r#"{"jsonrpc":"2.0","id":7}"#, "foreign"),
            (r#"{"jsonrpc":"2.0","id":7,"error":null}"#, "foreign"),
            (r#"{"jsonrpc":"2.0","id":7,"error":{"message":"m"}}"#, "foreign"),
            (r#"{"jsonrpc":"2.0","id":7,"error":"m","result":null}"#, "foreign"),
            (r#"{"jsonrpc":"2.0","error":{"code":1,"message":"m"}}"#, "foreign"),
            (r#"{"jsonrpc":"1.0","id":7,"result":null}"#, "foreign"),
            (r#"{"id":7,"result":null}"#, "foreign"),
            (r#"["2.0",7,null,null]"#, "foreign"),
            ("", "foreign"),
        ] {
            assert_eq!(kind(reply::<Option<u64>>(body.as_bytes(), 7).map(code)), expected, "{body}");
        }
    }

    #[test]
    fn a_batch_has_one_reply_for_each_request() {
        let one = |id: u64, result: &str| format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{result}}}"#);
        let refusal = r#"{"jsonrpc":"2.0","id":null,"error":{"code":1,"message":"m"}}"#;
        for (body, expected) in [
            (format!("[{},{}]", one(8, "2"), one(7, "1")), "[Ok(1), Ok(2)]"),
            (format!("[{},{}]", one(7, "1"), one(8, "null")), "undecodable"),
            (format!("[{},{}]", one(7, "1"), one(7, "2")), "other request"),
            (format!("[{},{}]", one(7, "1"), one(9, "2")), "other request"),
            (format!("[{},{},{}]", one(7, "1"), one(8, "2"), one(8, "3")), "other request"),
            (format!("[{}]", one(7, "1")), "other request"),
            (one(7, "1"), "other request"),
            (refusal.to_owned(), "unaddressed"),
            (format!("[{refusal}]"), "unaddressed"),
            ("[{},{}]".to_owned(), "foreign"),
        ] {
            assert_eq!(kind(batch::<u64>(body.as_bytes(), &[7, 8])), expected, "{body}");
        }
    }
}
