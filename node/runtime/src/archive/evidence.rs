//! Tells the replies of an archive's server from those of a gateway in front of it.
//!
//! A gateway's reply must be an outage. As a missing or damaged object, it would make the leader write a new head, and
//! a start or a restore believe that the archive has no later block.

use http::{HeaderMap, Method, StatusCode, Uri};
use object_store::{Attribute, GetResult};
use serde::Deserialize;

/// Maximum size of a gateway's page.
pub(super) const MAX_PAGE_BYTES: usize = 64 << 10;

/// The path at which the machine's metadata service issues a token, in reply to a `PUT`.
pub(super) const ROLE_TOKEN_PATH: &str = "/latest/api/token";

/// A reply with a successful status that lacks what S3 sends.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the reply is not from an S3 server: check archive.endpoint, and any proxy in front of it")]
pub(super) struct NotFromBucket;

/// An S3 request for which `object_store` would accept a gateway's reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// An upload or a deletion.
    Write,
    List,
}

impl Operation {
    /// Returns `None` for a download, and for a request for credentials.
    pub(super) fn of(method: &Method, uri: &Uri) -> Option<Self> {
        if method == Method::DELETE || (method == Method::PUT && !uri.path().ends_with(ROLE_TOKEN_PATH)) {
            return Some(Self::Write);
        }
        let is_listing = uri.query().is_some_and(|query| query.split('&').any(|pair| pair == "list-type=2"));
        is_listing.then_some(Self::List)
    }

    /// Returns whether a reply with a successful status has the form that S3 gives it.
    ///
    /// `object_store` also requires the `ETag` of an upload. The reply to a deletion has no such mark.
    pub(super) fn is_answered_by(self, status: StatusCode, headers: &HeaderMap, body: &[u8]) -> bool {
        match self {
            // Compatible servers differ in the status, and not all send a request id.
            Self::Write => {
                headers.contains_key("x-amz-request-id")
                    || (status != StatusCode::ACCEPTED && body.trim_ascii().is_empty())
            }
            Self::List => {
                let text = String::from_utf8_lossy(body);
                text.contains("<ListBucketResult") || text.contains("<IsTruncated>")
            }
        }
    }
}

/// Returns whether `text` contains an S3 error with this code.
pub(super) fn has_code(text: &str, code: &str) -> bool {
    text.contains(&format!("<Code>{code}</Code>"))
}

/// Returns whether a download has the headers of a stored object. A generated reply has at most a weak `ETag`.
pub(super) fn has_validator(object: &GetResult) -> bool {
    let has_strong_tag = object.meta.e_tag.as_ref().is_some_and(|tag| !tag.starts_with("W/"));
    // `object_store` reports a missing `Last-Modified` as the epoch.
    has_strong_tag || object.meta.last_modified.timestamp() != 0
}

/// Returns whether a download is declared as HTML.
pub(super) fn is_declared_html(object: &GetResult) -> bool {
    object.attributes.get(&Attribute::ContentType).is_some_and(|kind| kind.starts_with("text/html"))
}

/// Returns whether a body begins like HTML or XML.
pub(super) fn is_markup(body: &[u8]) -> bool {
    body.trim_ascii_start().starts_with(b"<")
}

/// Returns whether a gateway could have sent this body: it is markup or a short text, or is empty.
pub(super) fn may_be_page(body: &[u8]) -> bool {
    is_markup(body) || (body.len() <= MAX_PAGE_BYTES && str::from_utf8(body).is_ok())
}

/// Returns whether a body is a head, of any format.
pub(super) fn is_head(body: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Versioned {
        format: u32,
    }
    serde_json::from_slice::<Versioned>(body).is_ok_and(|head| head.format > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_for_credentials_are_not_checked() {
        for (method, uri, expected) in [
            (Method::PUT, "/bucket/head.json", Some(Operation::Write)),
            (Method::DELETE, "/bucket/head.json", Some(Operation::Write)),
            (Method::GET, "/bucket?continuation-token=a&list-type=2&prefix=b", Some(Operation::List)),
            (Method::GET, "/bucket/head.json", None),
            (Method::PUT, ROLE_TOKEN_PATH, None),
            (Method::POST, "/?Action=AssumeRoleWithWebIdentity", None),
        ] {
            assert_eq!(Operation::of(&method, &Uri::from_static(uri)), expected, "{method} {uri}");
        }
    }

    #[test]
    fn the_replies_of_compatible_servers_are_answers() {
        let none = HeaderMap::new();
        let mut with_id = HeaderMap::new();
        with_id.insert("x-amz-request-id", http::HeaderValue::from_static("1"));
        for (operation, status, headers, body) in [
            (Operation::Write, StatusCode::NO_CONTENT, &none, ""),
            (Operation::Write, StatusCode::OK, &none, "\n"),
            (Operation::Write, StatusCode::OK, &with_id, "OK"),
            (Operation::List, StatusCode::OK, &none, r#"<?xml version="1.0"?><ListBucketResult xmlns="a"/>"#),
            (Operation::List, StatusCode::OK, &none, "<Result><IsTruncated>false</IsTruncated></Result>"),
        ] {
            assert!(operation.is_answered_by(status, headers, body.as_bytes()), "{status} {body}");
        }
    }
}
