//! Encodes requests, decodes responses and classifies errors for go-jsonrpc's dialect of JSON-RPC 2.0.
//! Independent of the transport.

use baton_messages::da::DaError;
use baton_ports::jsonrpc::{self, Answer, ErrorObject};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The code of every error that a method of the DA node returns.
const APPLICATION: i64 = 1;
/// The code of a panic in a method.
const PANIC: i64 = 0;
/// The code for a request that go-jsonrpc cannot read.
const PARSE_ERROR: i64 = -32700;
/// The codes with which go-jsonrpc refuses a request before it calls the method.
const NOT_CALLED: [i64; 4] = [PARSE_ERROR, -32600, -32601, -32602];

/// Encodes a request with positional parameters.
///
/// # Errors
///
/// Returns an error if the parameters cannot be encoded as JSON.
pub(crate) fn request(id: u64, method: &str, params: &impl Serialize) -> Result<String, DaError> {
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

/// Decodes the frame that the web socket has matched to a call of `method`.
///
/// # Errors
///
/// Returns the errors of [`judge`].
pub(crate) fn response<T: DeserializeOwned>(method: &str, text: &[u8]) -> Result<T, DaError> {
    judge(method, jsonrpc::routed_reply(text))
}

/// Converts the reply to a call of `method`.
///
/// # Errors
///
/// Returns the DA node's error, classified, `Other` for a result of another type, and `Unavailable` for a reply that
/// is not the DA node's.
pub(crate) fn judge<T>(method: &str, reply: Result<Answer<T>, jsonrpc::Error>) -> Result<T, DaError> {
    match reply {
        Ok(answer) => answer.map_err(|error| classify(&error)),
        // serde's message quotes the result, and callers search the text of `Other`.
        Err(jsonrpc::Error::Undecodable(error)) => {
            tracing::debug!(method, error = %shorten(&error.to_string()), "cannot decode a result of the DA node");
            Err(DaError::Other(format!(
                "cannot decode the response to {method} at column {}",
                error.column()
            )))
        }
        Err(jsonrpc::Error::Unaddressed(error)) if is_oversized_request(&error) => Err(classify(&error)),
        Err(error) => Err(DaError::Unavailable(shorten(&format!("{method}: {error}")))),
    }
}

/// Returns whether go-jsonrpc has refused a request for its size. It does so before it reads the id.
fn is_oversized_request(error: &ErrorObject) -> bool {
    error.code == PARSE_ERROR && error.message.starts_with("request bigger than maximum")
}

/// The server's error text for a missing blob.
pub(crate) const NOT_FOUND: &str = "blob: not found";

/// Returns whether the error only reports a missing blob.
#[must_use]
pub(crate) fn is_not_found(error: &DaError) -> bool {
    matches!(error, DaError::Other(message) if message.contains(NOT_FOUND))
}

/// Classifies an error by its text, as ev-node does, because all errors of a method have one code.
///
/// A code that go-jsonrpc does not use is a gateway's. Its text proves nothing.
#[must_use]
pub(crate) fn classify(error: &ErrorObject) -> DaError {
    type Kind = fn(String) -> DaError;
    const KINDS: [(&str, Kind); 13] = [
        ("given height is from the future", DaError::FromTheFuture),
        ("blob: over size limit", DaError::TooBig),
        // celestia-app has three size limits: for a transaction, for the total size of a transaction's blobs,
        // and for the mempool. The error about the total size is listed twice, because its wording has
        // changed.
        ("larger than the application's configured MaxTxSize", DaError::TooBig),
        ("total blob size too large", DaError::TooBig),
        ("blob(s) too large", DaError::TooBig),
        ("Tx too large", DaError::TooBig),
        // The size limit of the DA node's gRPC connection to the network.
        ("message larger than max", DaError::TooBig),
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
    match error.code {
        APPLICATION if is_too_large(&error.message) => DaError::TooBig(message),
        APPLICATION => match KINDS.iter().find(|(words, _)| error.message.contains(words)) {
            Some((_, kind)) => kind(message),
            None => DaError::Other(message),
        },
        _ if is_oversized_request(error) => DaError::TooBig(message),
        code if NOT_CALLED.contains(&code) => DaError::NotCalled { code, message },
        PANIC => DaError::Other(format!("{message} (code {PANIC})")),
        code => DaError::Unavailable(format!("{message} (code {code})")),
    }
}

/// Returns whether `text` is a mempool's rejection of an oversized transaction. That error has no
/// description, so it is recognised by its code.
fn is_too_large(text: &str) -> bool {
    text.contains(REFUSED) && text.trim_end().ends_with("code: 21")
}

/// Prefix of celestia-node's error for a transaction that failed the mempool's admission check.
const REFUSED: &str = "broadcast tx error";

/// Parts of the errors for a submission that has reached no mempool.
const NEVER_SENT: [&str; 9] = [
    REFUSED,
    "was rejected by the node",
    "insufficient",
    "failed to setup a tx client",
    "failed to get tx author",
    "account for signer",
    "missing permission",
    "exceeds max gas price",
    "fee-grant not found",
];

const LACK_OF_GAS: [&str; 2] = ["not enough gas to pay for blobs", "out of gas"];

/// Returns the phrases that are searched for in a [`DaError`], after [`classify`].
pub(crate) fn phrases() -> Vec<&'static str> {
    DaError::phrases().chain(NEVER_SENT).chain(LACK_OF_GAS).chain([NOT_FOUND]).collect()
}

/// Returns whether the text of the DA node's error proves that the submission did not reach any mempool.
#[must_use]
pub(crate) fn was_never_sent(text: &str) -> bool {
    NEVER_SENT.iter().any(|words| text.contains(words))
}

/// Returns whether a mempool refused the submission because its gas limit is too low.
#[must_use]
pub(crate) fn lacks_gas(text: &str) -> bool {
    text.contains(REFUSED) && LACK_OF_GAS.iter().any(|words| text.contains(words))
}

/// Truncates text from a remote party to a length that suits a log line.
#[must_use]
pub(crate) fn shorten(text: &str) -> String {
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
        classify(&ErrorObject { code: 1, message: message.to_owned(), data: None })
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
            "missing permission to invoke 'Submit' (need 'write')",
            "state: estimated gas price exceeds max gas price in tx config",
            "rpc error: code = Unknown desc = codespace sdk code 38: not found: fee-grant not found:",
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
    fn the_words_of_a_json_rpc_gateway_prove_nothing() {
        for code in [-32603, -32005, -32000, 429] {
            for message in
                [NOT_FOUND, "insufficient credits", "is below Tail", "Tx too large", "upstream timeout"]
            {
                let error = classify(&ErrorObject { code, message: message.to_owned(), data: None });
                assert!(matches!(error, DaError::Unavailable(_)), "{code}: {error:?}");
            }
        }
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
        let no_result = response::<Option<u64>>("m", br#"{"id":1,"jsonrpc":"2.0"}"#);
        assert!(matches!(no_result, Err(DaError::Unavailable(_))), "{no_result:?}");
        let quoted = response::<u64>("m", br#"{"id":1,"jsonrpc":"2.0","result":"blob: not found"}"#);
        assert!(!is_not_found(&quoted.unwrap_err()));
        let error = br#"{"id":1,"jsonrpc":"2.0","error":{"code":-32601,"message":"method 'm' not found"}}"#;
        assert_eq!(
            response::<u64>("m", error),
            Err(DaError::NotCalled { code: -32601, message: "method 'm' not found".into() })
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
