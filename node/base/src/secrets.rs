//! Removes secrets from text that leaves a machine.
//!
//! A secret is found by its value, if the settings, the environment or a key file have it. Any other is found by its
//! form: part of a URL, the value of a name like `token`, a JSON web token, or a private key in PEM.

use std::cmp::Reverse;
use std::ops::Range;

use baton_ports::address::Address;
use baton_ports::da::credentials;
use zeroize::Zeroizing;

/// The replacement of a secret.
pub const MARK: &str = "(secret)";

/// A shorter value, as in `USE_TOKEN=1`, protects nothing, and its removal would garble addresses and times.
const MIN_BYTES: usize = 4;
/// A shorter secret is replaced only as a whole word, because a PIN also occurs within numbers.
const MIN_SUBSTRING_BYTES: usize = 8;
/// Minimum length of a part of a URL, or of a line of PEM, that counts as a secret elsewhere.
const MIN_TOKEN_BYTES: usize = 16;

/// The endings of names whose value is a secret.
const NAME_ENDINGS: [&str; 17] = [
    "token",
    "secret",
    "password",
    "passphrase",
    "mnemonic",
    "authorization",
    "ciphertext",
    "apikey",
    "api_key",
    "access_key",
    "access_key_id",
    "secret_key",
    "private_key",
    "priv_key",
    "priv_key_encrypted",
    "otlp_headers",
    "_pin",
];

/// The known secrets. Their memory is wiped on drop.
#[derive(Default)]
pub struct Secrets {
    /// The longest first, so that no rest remains of a secret that contains another.
    values: Vec<Zeroizing<String>>,
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} secrets", self.values.len())
    }
}

impl Secrets {
    /// Adds a secret, also in the form in which a log quotes it.
    pub fn add(&mut self, secret: &str) {
        let secret = secret.trim().trim_matches(['"', '\'']);
        let token = secret.strip_prefix("Bearer ").unwrap_or(secret);
        if token.len() < MIN_BYTES || MARK.contains(token) {
            return;
        }
        for form in [token.to_owned(), token.replace('\\', "\\\\").replace('"', "\\\"")] {
            if self.values.iter().all(|known| **known != form) {
                self.values.push(Zeroizing::new(form));
            }
        }
        self.values.sort_by_key(|value| Reverse(value.len()));
    }

    /// Adds the secrets that `text` has in a recognisable form, so that they are also found alone.
    pub fn add_found_in(&mut self, text: &str) {
        for span in named_values(text) {
            self.add(&text[span]);
        }
        for span in private_keys(text) {
            let is_body = |line: &&str| line.len() >= MIN_TOKEN_BYTES && !line.starts_with("-----");
            text[span].lines().filter(is_body).for_each(|line| self.add(line));
        }
        for span in urls(text) {
            self.add_address(&Address::new(&text[span]));
        }
    }

    /// Adds the password and the keys of an address.
    pub fn add_address(&mut self, address: &Address) {
        let has_user = address.to_string().contains('@');
        for (index, secret) in address.credentials().iter().enumerate() {
            // A part of a path may be an ordinary word. The password comes first.
            let is_token = secret.len() >= MIN_TOKEN_BYTES && secret.contains(|c: char| c.is_ascii_digit());
            if is_token || (has_user && index == 0) {
                self.add(secret);
            }
        }
    }

    /// Returns `text` without secrets.
    #[must_use]
    pub fn remove_from(&self, text: &str) -> String {
        let mut text = replace(text, private_keys(text), |_| MARK.to_owned());
        for secret in &self.values {
            text = replace(&text, occurrences(&text, secret), |_| MARK.to_owned());
        }
        let text = replace(&text, urls(&text), credentials::shown);
        replace(&text, named_values(&text), |_| MARK.to_owned())
    }
}

/// Returns whether a setting, variable or field of this name holds a secret.
#[must_use]
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace('-', "_");
    name == "pin" || NAME_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// Replaces the spans, which must be in order and must not overlap.
fn replace(text: &str, spans: Vec<Range<usize>>, with: impl Fn(&str) -> String) -> String {
    let (mut result, mut done) = (String::with_capacity(text.len()), 0);
    for span in spans {
        result.push_str(&text[done..span.start]);
        done = span.end;
        result.push_str(&with(&text[span]));
    }
    result.push_str(&text[done..]);
    result
}

fn occurrences(text: &str, secret: &str) -> Vec<Range<usize>> {
    let is_word = |span: &Range<usize>| {
        !text[..span.start].ends_with(char::is_alphanumeric)
            && !text[span.end..].starts_with(char::is_alphanumeric)
    };
    let spans = text.match_indices(secret).map(|(at, _)| at..at + secret.len());
    spans.filter(|span| secret.len() >= MIN_SUBSTRING_BYTES || is_word(span)).collect()
}

/// Finds the bodies of private keys in PEM. A body ends at the first character that is not base64 or white space.
fn private_keys(text: &str) -> Vec<Range<usize>> {
    const LABEL_END: &str = "PRIVATE KEY-----";
    let (mut spans, mut from) = (vec![], 0);
    while let Some(at) = text[from..].find(LABEL_END) {
        let start = from + at + LABEL_END.len();
        let is_label = text[from..start].rsplit('\n').next().is_some_and(|line| line.contains("-----BEGIN"));
        let rest = &text[start..];
        let is_pem = |c: char| c.is_ascii_alphanumeric() || c.is_ascii_whitespace() || "+/=\\".contains(c);
        let length = if is_label { rest.find(|c| !is_pem(c)).unwrap_or(rest.len()) } else { 0 };
        if length > 0 {
            spans.push(start..start + length);
        }
        from = start + length;
    }
    spans
}

/// Finds the URLs. Each span begins at `://`, because the scheme is no secret.
fn urls(text: &str) -> Vec<Range<usize>> {
    let (mut spans, mut from) = (vec![], 0);
    while let Some(at) = text[from..].find("://") {
        let start = from + at + "://".len();
        let rest = &text[start..];
        let mut url = rest.split(|c: char| c.is_whitespace() || "\"<>`".contains(c)).next().unwrap_or(rest);
        // In a list, the URL ends at the last comma before the next one.
        if let Some(comma) = url.find("://").and_then(|next| url[..next].rfind(',')) {
            url = &url[..comma];
        }
        let end = start + url.trim_end_matches([')', ',', '.', ':', ';', '\'', '\\']).len();
        spans.push(from + at..end);
        from = end;
    }
    spans
}

/// Finds the values of secret names, bearer tokens and JSON web tokens.
fn named_values(text: &str) -> Vec<Range<usize>> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    let (mut spans, mut from) = (vec![], 0);
    while let Some(at) = text[from..].find(is_word) {
        let start = from + at;
        let end = text[start..].find(|c| !is_word(c)).map_or(text.len(), |length| start + length);
        let word = &text[start..end];
        let span = if word.starts_with("eyJ") && word.matches('.').count() >= 2 {
            Some(start..end)
        } else {
            value_after(word, &text[end..]).map(|value| end + value.start..end + value.end)
        };
        from = span.as_ref().map_or(end, |span| span.end);
        spans.extend(span);
    }
    spans
}

/// Returns the place of the secret in `rest`, if `name` announces one.
fn value_after(name: &str, rest: &str) -> Option<Range<usize>> {
    let is_bearer = name.eq_ignore_ascii_case("bearer");
    // Two colons continue the path of a module.
    if !(is_bearer || is_secret_name(name)) || rest.starts_with("::") {
        return None;
    }
    let value = match rest.trim_start_matches(['"', '\'', '\\', ' ']).strip_prefix(['=', ':']) {
        Some(value) => value,
        None if is_bearer || name.starts_with("--") => rest.strip_prefix(' ')?,
        None => return None,
    };
    let value = value.trim_start_matches(' ');
    let quote = ["\\\"", "\"", "'"].into_iter().find(|quote| value.starts_with(quote));
    let value = &value[quote.map_or(0, str::len)..];
    let start = rest.len() - value.len();
    let lower = name.to_ascii_lowercase();
    let has_spaces = ["authorization", "headers", "mnemonic"].iter().any(|ending| lower.ends_with(ending));
    let is_end = |(at, c): &(usize, char)| match quote {
        _ if *c == '\n' => true,
        Some(quote) => value[*at..].starts_with(quote) && !value[..*at].ends_with('\\'),
        None => c.is_whitespace() && !has_spaces,
    };
    let length = value.char_indices().find(is_end).map_or(value.len(), |(at, _)| at);
    // "bearer token" is prose.
    let min_length = if is_bearer { MIN_SUBSTRING_BYTES } else { 1 };
    (length >= min_length).then_some(start..start + length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_secret_is_found_by_its_form() {
        for (text, wanted) in [
            ("(https://me:pw@da:1/key?x=y): refused", "(https://…@da:1/…): refused"),
            ("http://a:1,ws://u:p@b:2", "http://a:1,ws://…@b:2"),
            ("auth_token=abc height=3", "auth_token=(secret) height=3"),
            (r#"{"Password": "a \" b", "n": 1}"#, r#"{"Password": "(secret)", "n": 1}"#),
            (r#"body="{\"api-key\":\"a b\"}""#, r#"body="{\"api-key\":\"(secret)\"}""#),
            ("start --da.auth_token abc --x", "start --da.auth_token (secret) --x"),
            ("Authorization: Basic YTpi\nnext", "Authorization: (secret)\nnext"),
            ("sent Bearer abcdefgh1 twice", "sent Bearer (secret) twice"),
            ("é eyJhbGc.e30.c2ln é", "é (secret) é"),
            (
                "-----BEGIN EC PRIVATE KEY-----\nAB+/\n-----END EC PRIVATE KEY-----\nnext",
                "-----BEGIN EC PRIVATE KEY-----(secret)-----END EC PRIVATE KEY-----\nnext",
            ),
        ] {
            assert_eq!(Secrets::default().remove_from(text), wanted);
        }
    }

    #[test]
    fn text_without_a_secret_is_unchanged() {
        for text in [
            "",
            "://",
            "token=",
            "the bearer token expired",
            "a::token::b headers=5",
            "token: \"\"",
            "http://a:1/",
        ] {
            assert_eq!(Secrets::default().remove_from(text), text);
        }
    }

    #[test]
    fn a_known_secret_is_found_alone() {
        let mut secrets = Secrets::default();
        for secret in ["1234", "correct \"horse\"!\n", ""] {
            secrets.add(secret);
        }
        secrets.add_found_in("https://me:hunter2@da/v2/0123456789abcdef");
        let text = r#"1234 912345 correct \"horse\"! hunter2 x0123456789abcdef v2"#;
        assert_eq!(secrets.remove_from(text), "(secret) 912345 (secret) (secret) x(secret) v2");
    }
}
