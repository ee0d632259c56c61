//! Encodes requests, decodes responses and classifies errors for go-jsonrpc's dialect of JSON-RPC 2.0.
//! Independent of the transport.

use baton_messages::da::DaError;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use crate::availability::da::json::is_object;

/// The error object of a response.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct RpcError {
    /// 1 for application errors, otherwise an error code of the JSON-RPC library.
    #[serde(default)]
    pub code: i64,
    /// The error text.
    #[serde(default)]
    pub message: String,
}

/// Encodes a request with positional parameters.
///
/// # Errors
///
/// Returns an error if the parameters cannot be encoded as JSON.
pub fn request(id: u64, method: &str, params: &impl Serialize) -> Result<String, DaError> {
    #[derive(Serialize)]
    struct Request<'a, P> {
        jsonrpc: &'static str,
        id: u64,
        method: &'a str,
        params: &'a P,
    }
    serde_json::to_string(&Request { jsonrpc: "2.0", id, method, params })
        .map_err(|error| DaError::Other(format!("cannot encode the parameters of {method}: {error}")))
}

/// Decodes the response to a call of `method`. A missing result is treated as `null`.
///
/// # Errors
///
/// Returns the server's error, classified, or `Other` if `text` is not a valid response.
pub fn response<T: DeserializeOwned>(method: &str, text: &[u8]) -> Result<T, DaError> {
    #[derive(Deserialize)]
    struct Failure {
        #[serde(default)]
        error: Option<RpcError>,
        #[serde(default)]
        #[allow(dead_code, reason = "only checks that it is a response")]
        result: Option<IgnoredAny>,
    }
    #[derive(Deserialize)]
    struct Success<T> {
        result: T,
    }
    let unreadable = |error| DaError::Other(format!("cannot decode the response to {method}: {error}"));
    if !is_object(text) {
        return Err(DaError::Other(format!("the response to {method} is not JSON-RPC")));
    }
    let failure: Failure = serde_json::from_slice(text).map_err(unreadable)?;
    if let Some(error) = failure.error {
        return Err(classify(&error));
    }
    if failure.result.is_none() {
        return serde_json::from_str("null").map_err(unreadable);
    }
    serde_json::from_slice::<Success<T>>(text).map(|success| success.result).map_err(unreadable)
}

/// The server's error text for a missing blob.
pub const NOT_FOUND: &str = "blob: not found";

/// Returns whether the error only reports a missing blob.
#[must_use]
pub fn is_not_found(error: &DaError) -> bool {
    matches!(error, DaError::Other(message) if message.contains(NOT_FOUND))
}

/// Classifies an error by its text, as ev-node does. The codes do not distinguish the causes.
#[must_use]
pub fn classify(error: &RpcError) -> DaError {
    type Kind = fn(String) -> DaError;
    const KINDS: [(&str, Kind); 14] = [
        ("given height is from the future", DaError::FromTheFuture),
        ("blob: over size limit", DaError::TooBig),
        // celestia-app has three size limits: for a transaction, for the total size of a transaction's blobs,
        // and for the mempool. The error about the total size is listed twice, because its wording has
        // changed.
        ("larger than the application's configured MaxTxSize", DaError::TooBig),
        ("total blob size too large", DaError::TooBig),
        ("blob(s) too large", DaError::TooBig),
        ("Tx too large", DaError::TooBig),
        // The DA node's size limits: for its gRPC connection to the network, and for an incoming request.
        ("message larger than max", DaError::TooBig),
        ("request bigger than maximum", DaError::TooBig),
        ("timed out waiting for tx to be included in a block", DaError::NotIncluded),
        ("tx already in mempool", DaError::AlreadyInMempool),
        ("incorrect account sequence", DaError::AccountSequence),
        ("context deadline", DaError::Unavailable),
        // celestia-node prunes blocks after a week.
        ("is below Tail", DaError::Pruned),
        // The DA node does not have the block yet, so its contents are unknown.
        ("syncing in progress", DaError::Unavailable),
    ];
    let message = shorten(&error.message);
    if is_too_large(&error.message) {
        return DaError::TooBig(message);
    }
    match KINDS.iter().find(|(words, _)| error.message.contains(words)) {
        Some((_, kind)) => kind(message),
        None if error.code == 1 => DaError::Other(message),
        None => DaError::Other(format!("{message} (code {})", error.code)),
    }
}

/// Returns whether `text` is a mempool's rejection of an oversized transaction. That error has no
/// description, so it is recognised by its code.
fn is_too_large(text: &str) -> bool {
    text.contains(REFUSED) && text.trim_end().ends_with("code: 21")
}

/// Prefix of celestia-node's error for a transaction that failed the mempool's admission check.
const REFUSED: &str = "broadcast tx error";

/// Returns whether the error text proves that the submission did not reach any mempool.
#[must_use]
pub fn was_never_sent(text: &str) -> bool {
    const WORDS: [&str; 12] = [
        REFUSED,
        "was rejected by the node",
        "insufficient",
        "failed to setup a tx client",
        "failed to get tx author",
        "account for signer",
        "missing permission",
        "exceeds max gas price",
        "fee-grant not found",
        // Errors from the JSON-RPC library and from HTTP.
        "(code -",
        "401 Unauthorized",
        "403 Forbidden",
    ];
    WORDS.iter().any(|words| text.contains(words))
}

/// Returns whether a mempool refused the submission because its gas limit is too low.
#[must_use]
pub fn lacks_gas(text: &str) -> bool {
    text.contains(REFUSED)
        && (text.contains("not enough gas to pay for blobs") || text.contains("out of gas"))
}

/// Truncates text from a remote party to a length that suits a log line.
#[must_use]
pub fn shorten(text: &str) -> String {
    const MAX_CHARS: usize = 512;
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classified(message: &str) -> DaError {
        classify(&RpcError { code: 1, message: message.to_owned() })
    }

    #[test]
    fn errors_are_classified_by_a_substring_of_their_text() {
        let reasons = [
            ("header: given height is from the future: 9 > 8", "from_the_future"),
            ("rpc: blob: over size limit", "too_big"),
            (
                "tx size 9000000 bytes is larger than the application's configured MaxTxSize of 8388608 bytes",
                "too_big",
            ),
            ("broadcast tx error: hash 6F error:  code: 21", "too_big"),
            ("grpc: trying to send message larger than max (9000000 vs. 4194304)", "too_big"),
            ("timed out waiting for tx to be included in a block", "not_included_in_block"),
            ("broadcast: tx already in mempool: hash", "already_in_mempool"),
            ("incorrect account sequence, expected 5", "account_sequence"),
            ("context deadline exceeded", "timeout"),
            ("header: syncing in progress: localHeadHeight: 7, requestedHeight: 9", "timeout"),
            ("blob: not found", "unknown"),
            ("insufficient fees", "insufficient_fee"),
        ];
        for (message, reason) in reasons {
            let error = classified(message);
            assert_eq!(error.reason(), reason, "{message}");
            assert!(error.to_string().contains(message));
        }
    }

    #[test]
    fn a_submission_refused_by_an_admission_check_counts_as_never_sent() {
        for text in [
            "broadcast tx error: hash 6F error: insufficient fees code: 13",
            "method 'blob.Submit' not found (code -32601)",
            "missing permission to invoke 'Submit' (need 'write')",
            "state: estimated gas price exceeds max gas price in tx config",
            "rpc error: code = Unknown desc = codespace sdk code 38: not found: fee-grant not found:",
            "401 Unauthorized: set BATON_DA_AUTH_TOKEN to the DA node's token",
        ] {
            assert!(was_never_sent(text), "{text}");
        }
        assert!(!was_never_sent("eviction poll timeout: transaction 6F was evicted"));
        // This error does not prove that the submission was never sent. The DA network's consensus node may
        // have accepted the transaction and then restarted.
        assert!(!was_never_sent(
            "rpc error: code = Unavailable desc = dial tcp: connect: connection refused"
        ));
        assert!(matches!(classified("broadcast tx error: hash 6F error: no code: 210"), DaError::Other(_)));
    }

    #[test]
    fn a_lack_of_gas_differs_from_a_low_price() {
        let refused = |cause| lacks_gas(&format!("broadcast tx error: hash 6F error: {cause}"));
        assert!(refused("not enough gas to pay for blobs (minimum: 9, got: 8): insufficient fee code: 13"));
        assert!(refused("out of gas in location: txSize code: 11"));
        assert!(!refused("insufficient minimum gas price for this node: insufficient fee code: 13"));
    }

    #[test]
    fn only_the_blob_not_found_error_means_a_missing_blob() {
        assert!(is_not_found(&classified("blob: not found")));
        assert!(!is_not_found(&classified("key: not found")));
        assert!(!is_not_found(&classified("given height is from the future")));
    }

    #[test]
    fn a_response_is_a_result_or_an_error() {
        assert_eq!(response::<u64>("m", br#"{"id":1,"jsonrpc":"2.0","result":7}"#), Ok(7));
        assert_eq!(response::<Option<u64>>("m", br#"{"id":1,"jsonrpc":"2.0","result":null}"#), Ok(None));
        assert_eq!(response::<Option<u64>>("m", br#"{"id":1,"jsonrpc":"2.0"}"#), Ok(None));
        let error = br#"{"id":1,"jsonrpc":"2.0","error":{"code":-32601,"message":"method 'm' not found"}}"#;
        assert_eq!(
            response::<u64>("m", error),
            Err(DaError::Other("method 'm' not found (code -32601)".into()))
        );
        for garbage in ["", "[]", "7", "{\"result\":\"x\"}", "<html>", "{\"result\":null}"] {
            assert!(response::<u64>("m", garbage.as_bytes()).is_err(), "{garbage}");
        }
    }

    #[test]
    fn a_request_has_positional_parameters_and_a_number_as_id() {
        let text = request(3, "blob.GetAll", &(7, ["a"])).unwrap();
        assert_eq!(text, r#"{"jsonrpc":"2.0","id":3,"method":"blob.GetAll","params":[7,["a"]]}"#);
        let text = request(4, "header.NetworkHead", &[(); 0]).unwrap();
        assert_eq!(text, r#"{"jsonrpc":"2.0","id":4,"method":"header.NetworkHead","params":[]}"#);
    }

    #[test]
    fn a_long_text_is_cut_between_characters() {
        assert_eq!(shorten("ä"), "ä");
        assert_eq!(shorten(&"ä".repeat(600)).chars().count(), 513);
    }
}
