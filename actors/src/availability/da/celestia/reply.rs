//! Separates the DA node's replies from those of a gateway in front of it (ADR 85).
//!
//! `DaError::Other` and `NotCalled` mean that the DA node has refused a request, so readers may skip a block. A foreign
//! reply is therefore `Unavailable`, with the exceptions in `Response::foreign`.

use baton_messages::da::DaError;
use baton_ports::address::Address;
use baton_ports::da::credentials::{self, AuthToken};
use baton_ports::jsonrpc;
use reqwest::StatusCode;
use serde::de::DeserializeOwned;

use crate::availability::da::rpc;

/// The body with which celestia-node refuses a request above its concurrency limit, before any handler runs.
const TOO_MANY_REQUESTS: &[u8] = b"server busy, try again later";

/// A shorter token may be an ordinary word of an error.
const MIN_TOKEN_BYTES: usize = 8;

/// The purpose of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Reads the newest header. Commands test the address and the token with it.
    Head,
    Read,
    /// Submits blobs. It is never repeated while its outcome is unknown.
    Submit,
}

/// An HTTP response, or a frame of the web socket with the status 200.
pub(super) struct Response {
    pub(super) status: StatusCode,
    pub(super) body: bytes::Bytes,
}

impl Response {
    /// Decodes the DA node's answer to the request `id`.
    ///
    /// # Errors
    ///
    /// Returns the DA node's error, classified, or the error for a foreign reply.
    pub(super) fn decode<T: DeserializeOwned>(
        &self,
        (id, method): (u64, &str),
        purpose: Purpose,
        token: Option<&AuthToken>,
    ) -> Result<T, DaError> {
        let is_success = self.status.is_success();
        // go-jsonrpc sends its own errors with these statuses, and those of a method with 200.
        let may_be_error = is_success || matches!(self.status.as_u16(), 400 | 500);
        match jsonrpc::reply(&self.body, id) {
            Err(jsonrpc::Error::Foreign | jsonrpc::Error::OtherRequest) => Err(self.foreign(purpose, token)),
            reply @ (Ok(Ok(_)) | Err(jsonrpc::Error::Undecodable(_))) if is_success => {
                rpc::judge(method, reply)
            }
            reply @ (Ok(Err(_)) | Err(jsonrpc::Error::Unaddressed(_))) if may_be_error => {
                rpc::judge(method, reply)
            }
            _ => Err(self.foreign(purpose, token)),
        }
    }

    /// Returns the error for a response that is not the DA node's answer.
    ///
    /// HTTP defines 401, 403, 413 and 429 as refusals of the request, so they settle a submission. If a gateway has
    /// forwarded it nevertheless, the blobs are paid twice.
    fn foreign(&self, purpose: Purpose, token: Option<&AuthToken>) -> DaError {
        let status = self.status;
        let text = match status.as_u16() {
            200..=299 => format!("{status}, but no JSON-RPC reply to the request; check the DA address"),
            401 | 403 => format!("{status}: {}", credentials::advice(token)),
            408 | 413 | 429 | 500.. => status.to_string(),
            _ => format!("{status}; check the DA address"),
        };
        match (status.as_u16(), purpose) {
            (429, _) => DaError::NotSent(text),
            // A proxy also sends 503 after it has forwarded a request, so only celestia-node's own text is proof.
            (503, _) if self.body.trim_ascii() == TOO_MANY_REQUESTS => {
                DaError::NotSent(format!("{status}: server busy"))
            }
            (401 | 403, Purpose::Submit) => DaError::Rejected(text),
            (413, Purpose::Submit) => DaError::TooBig(text),
            (..=407 | 409..=499, Purpose::Head) => DaError::Other(text),
            _ => DaError::Unavailable(text),
        }
    }
}

/// Removes the token, and the keys in the URL, from an error. A provider may quote them, and the status is public.
/// The meaning of the error stays, even if the URL has one of its words.
pub(super) fn without_credentials(
    mut error: DaError,
    address: &Address,
    token: Option<&AuthToken>,
) -> DaError {
    let text = match &mut error {
        DaError::TooBig(text)
        | DaError::AlreadyInMempool(text)
        | DaError::NotIncluded(text)
        | DaError::AccountSequence(text)
        | DaError::FromTheFuture(text)
        | DaError::Pruned(text)
        | DaError::Unavailable(text)
        | DaError::NotSent(text)
        | DaError::Rejected(text)
        | DaError::NotCalled { message: text, .. }
        | DaError::Other(text) => text,
        DaError::StaleGrant(_) => return error,
    };
    if let Some(token) = token.map(AuthToken::reveal).filter(|token| token.len() >= MIN_TOKEN_BYTES) {
        *text = text.replace(token, "…");
    }
    *text = address.quote_except(text, &rpc::phrases());
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_quotes_no_credential() {
        let address = Address::new("https://da.invalid/v2/0123456789abcdef?key=fedcba98%2B76543210");
        let quoted = "hunter2-hunter2, 0123456789abcdef and key fedcba98+76543210 are over their quota";
        let token = AuthToken::new("hunter2-hunter2");
        assert_eq!(
            without_credentials(DaError::Other(quoted.to_owned()), &address, Some(&token)),
            DaError::Other("…, … and key …+… are over their quota".to_owned())
        );
    }

    #[test]
    fn words_of_the_address_change_no_errors_meaning() {
        let hidden = |kind: fn(String) -> DaError, text: &str| {
            let address = Address::new(&format!("https://da.invalid/{}", text.replace(' ', "/")));
            without_credentials(kind(text.to_owned()), &address, None)
        };
        assert!(rpc::is_not_found(&hidden(DaError::Other, "getting blobs: blob: not found")));
        let refused =
            hidden(DaError::Other, "broadcast tx error: not enough gas to pay for blobs").to_string();
        assert!(rpc::lacks_gas(&refused) && rpc::was_never_sent(&refused));
        assert_eq!(hidden(DaError::Rejected, "account celestia1 not found").reason(), "insufficient_funds");
        assert_eq!(hidden(DaError::TooBig, "Tx too large. Max size is 512, but got 600").limit(), Some(512));
    }

    fn decode(purpose: Purpose, status: u16, body: &str) -> Result<Option<u64>, DaError> {
        let status = StatusCode::from_u16(status).unwrap();
        Response { status, body: body.to_owned().into() }.decode((7, "m"), purpose, None)
    }

    #[test]
    fn an_answer_needs_a_status_that_go_jsonrpc_sends() {
        let empty = r#"{"id":7,"jsonrpc":"2.0","result":null}"#;
        let pruned = r#"{"id":7,"jsonrpc":"2.0","error":{"code":1,"message":"3 is below Tail"}}"#;
        let unknown = r#"{"id":7,"jsonrpc":"2.0","error":{"code":-32601,"message":"no method"}}"#;
        assert_eq!(decode(Purpose::Read, 200, empty), Ok(None));
        assert!(matches!(decode(Purpose::Read, 200, pruned), Err(DaError::Pruned(_))));
        assert!(matches!(decode(Purpose::Read, 500, unknown), Err(DaError::NotCalled { code: -32601, .. })));
        for (status, body) in [(500, empty), (400, empty), (404, pruned), (502, pruned), (503, unknown)] {
            let result = decode(Purpose::Read, status, body);
            assert!(matches!(result, Err(DaError::Unavailable(_))), "{status} {body}: {result:?}");
        }
    }

    #[test]
    fn only_the_size_limit_is_believed_without_an_id() {
        let fate = |message: &str| {
            let body =
                format!(r#"{{"id":null,"jsonrpc":"2.0","error":{{"code":-32700,"message":"{message}"}}}}"#);
            decode(Purpose::Submit, 500, &body)
        };
        assert!(matches!(fate("request bigger than maximum 16 allowed"), Err(DaError::TooBig(_))));
        assert!(matches!(fate("blob: not found"), Err(DaError::Unavailable(_))));
    }

    #[test]
    fn http_statuses_map_to_da_errors() {
        // The reasons for the head, a read and a submission.
        for (status, reasons) in [
            (200, ["unknown", "timeout", "timeout"]),
            (307, ["unknown", "timeout", "timeout"]),
            (401, ["unauthorized", "timeout", "unauthorized"]),
            (403, ["unauthorized", "timeout", "unauthorized"]),
            (404, ["unknown", "timeout", "timeout"]),
            (408, ["timeout"; 3]),
            (413, ["unknown", "timeout", "too_big"]),
            (500, ["timeout"; 3]),
            (503, ["timeout"; 3]),
        ] {
            let reason = |purpose| decode(purpose, status, "{}").unwrap_err().reason();
            assert_eq!([Purpose::Head, Purpose::Read, Purpose::Submit].map(reason), reasons, "{status}");
        }
        assert!(matches!(decode(Purpose::Submit, 429, ""), Err(DaError::NotSent(_))));
    }

    #[test]
    fn only_the_503_of_celestia_node_has_a_known_outcome() {
        let fate = |body| decode(Purpose::Submit, 503, body);
        assert!(matches!(fate("server busy, try again later\n"), Err(DaError::NotSent(_))));
        assert!(matches!(fate("upstream connect error or disconnect"), Err(DaError::Unavailable(_))));
    }
}
