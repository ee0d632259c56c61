//! Handles the credentials for the DA node, and keeps them out of logs and error messages. The credentials
//! are the auth token and any secrets in the DA node's URL.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::address::Address;

/// The auth token for the DA node. Redacted in `Debug` output.
#[derive(Clone)]
pub struct AuthToken(Zeroizing<String>);

impl AuthToken {
    /// Creates a token and strips copy-and-paste residue: white space, surrounding quotes and a `Bearer`
    /// prefix.
    #[must_use]
    pub fn new(token: &str) -> Self {
        let mut token = token;
        loop {
            let bare = strip(token);
            if bare == token {
                return Self(Zeroizing::new(token.to_owned()));
            }
            token = bare;
        }
    }

    /// Returns the secret text.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Infers from the token's claims why a DA node refused it.
    fn flaw(&self, now: jiff::Timestamp) -> Flaw {
        match self.claims() {
            None => Flaw::Format,
            // Go's zero time, in the year 1, means that the token does not expire.
            Some(Claims { expires: Some(end), .. }) if end < now && end > jiff::Timestamp::UNIX_EPOCH => {
                Flaw::Expired(end)
            }
            Some(Claims { allow: Some(allow), .. }) if !allow.iter().any(|what| what == "write") => {
                Flaw::ReadOnly(allow)
            }
            Some(Claims { .. }) => Flaw::OtherNode,
        }
    }

    fn claims(&self) -> Option<Claims> {
        let mut parts = self.0.split('.');
        let (Some(_), Some(claims), Some(_), None) = (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return None;
        };
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()
    }
}

impl fmt::Debug for AuthToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AuthToken(…)")
    }
}

/// The likely reason why a DA node refused a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Flaw {
    #[error("it does not have the format of celestia-node's tokens, three parts separated by dots")]
    Format,
    #[error("it expired at {0}")]
    Expired(jiff::Timestamp),
    #[error("it allows only {}, and posting blobs requires write", .0.join(" and "))]
    ReadOnly(Vec<String>),
    #[error("it may belong to another DA node, or to this one before it was set up again")]
    OtherNode,
}

/// The JWT claims of a celestia-node token.
#[derive(Deserialize)]
struct Claims {
    #[serde(default, rename = "Allow")]
    allow: Option<Vec<String>>,
    #[serde(default, rename = "ExpiresAt")]
    expires: Option<jiff::Timestamp>,
}

fn strip(token: &str) -> &str {
    const MARK: char = '\u{feff}';
    let token = token.trim_matches(|letter: char| letter.is_whitespace() || letter == MARK);
    for quote in ['"', '\''] {
        let inside = token.strip_prefix(quote).and_then(|token| token.strip_suffix(quote));
        if let Some(inside) = inside {
            return inside;
        }
    }
    match token.split_at_checked("bearer ".len()) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer ") => token,
        _ => token,
    }
}

/// Returns advice for the operator after a 401 or 403 response from the DA node.
#[must_use]
pub fn advice(token: Option<&AuthToken>) -> String {
    match token {
        None => "set BATON_DA_AUTH_TOKEN to the DA node's token".to_owned(),
        Some(token) => format!(
            "the DA node rejects its token (BATON_DA_AUTH_TOKEN, da.auth_token): {}; to print a valid one, run \
             `celestia light auth write` (or `bridge` for `light`) on the DA node's machine",
            token.flaw(jiff::Timestamp::now())
        ),
    }
}

/// Redacts the parts of a URL that may hold secrets: user, password, path and query.
#[must_use]
pub fn shown(address: &str) -> String {
    Address::new(address).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(claims: &str) -> AuthToken {
        AuthToken::new(&format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims)))
    }

    #[test]
    fn white_space_quotes_and_bearer_prefix_are_stripped_from_a_token() {
        for pasted in [
            "a.b.c",
            " a.b.c\r\n",
            "\"a.b.c\"",
            "'a.b.c'",
            "Bearer a.b.c",
            "\"bearer  a.b.c\"",
            "\u{feff}a.b.c",
        ] {
            assert_eq!(AuthToken::new(pasted).reveal(), "a.b.c", "{pasted:?}");
        }
        assert_eq!(AuthToken::new("bearer").reveal(), "bearer");
    }

    #[test]
    fn the_advice_for_a_refused_token_names_the_likely_cause() {
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        let expired = Flaw::Expired("2025-01-02T03:04:05Z".parse().unwrap());
        let read_only = Flaw::ReadOnly(vec!["public".to_owned(), "read".to_owned()]);
        for (claims, flaw) in [
            (r#"{"Allow":["read","write"],"ExpiresAt":"2025-01-02T03:04:05Z"}"#, expired),
            (r#"{"Allow":["public","read"],"ExpiresAt":"2027-01-01T00:00:00Z"}"#, read_only),
            (r#"{"Allow":["read","write","admin"]}"#, Flaw::OtherNode),
            (r#"{"Allow":["read","write"],"ExpiresAt":"0001-01-01T00:00:00Z"}"#, Flaw::OtherNode),
        ] {
            assert_eq!(token(claims).flaw(now), flaw);
        }
        assert_eq!(AuthToken::new("hunter2").flaw(now), Flaw::Format);
        let given = advice(Some(&AuthToken::new("hunter2")));
        assert!(given.contains(&Flaw::Format.to_string()) && !given.contains("hunter2"), "{given}");
        assert!(advice(None).contains("BATON_DA_AUTH_TOKEN"));
    }

    #[test]
    fn secrets_in_an_address_are_redacted() {
        for (address, wanted) in [
            ("http://127.0.0.1:26658", "http://127.0.0.1:26658"),
            ("https://da.invalid/", "https://da.invalid/"),
            ("https://user:hunter2@da.invalid/v2/KEY", "https://…@da.invalid/…"),
            ("https://user:hun@ter/2@da.invalid", "https://…@da.invalid"),
            ("https://da.invalid/v2/KEY", "https://da.invalid/…"),
            ("wss://da.invalid:1?token=KEY", "wss://da.invalid:1/…"),
            ("user:hunter2@da.invalid:1", "…@da.invalid:1"),
            ("", ""),
            ("localhost:7980", "localhost:7980"),
        ] {
            assert_eq!(shown(address), wanted);
        }
    }
}
