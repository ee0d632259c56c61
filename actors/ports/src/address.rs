//! An address that may carry credentials: a user, a password, or a key in its path or query (ADR 101).

use std::fmt;

use percent_encoding::percent_decode_str;
use reqwest::Url;
use zeroize::Zeroizing;

/// The replacement of a hidden part.
const MARK: &str = "…";
/// A shorter part of a path or a query is a word like `v2`, and no key. Without a digit, a key has twice this length.
const MIN_KEY_BYTES: usize = 8;
/// A shorter word may occur in a key by chance.
const MIN_HIDDEN_BYTES: usize = 4;
const MAX_WORD_BYTES: usize = 24;

/// An address as an operator wrote it, valid or not. `Display` and `Debug` show only its scheme, host and port.
#[derive(Clone, PartialEq, Eq)]
pub struct Address(Zeroizing<String>);

/// The parts of an address.
struct Parts<'a> {
    /// The scheme with `://`, or empty.
    scheme: &'a str,
    user: Option<&'a str>,
    host: &'a str,
    /// The path, query and fragment.
    rest: &'a str,
}

impl Address {
    /// Wraps any text.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(Zeroizing::new(text.to_owned()))
    }

    /// Returns the URL for a request. It must not be printed.
    ///
    /// # Errors
    ///
    /// Returns the reason why the address is not a URL, which quotes no part of it.
    pub fn reveal(&self) -> Result<Url, String> {
        Url::parse(&self.0).map_err(|error| error.to_string())
    }

    fn parts(&self) -> Parts<'_> {
        let is_scheme =
            |text: &str| text.chars().all(|letter| letter.is_ascii_alphanumeric() || "+-.".contains(letter));
        let start = self.0.split_once("://").filter(|(scheme, _)| is_scheme(scheme.trim_start()));
        let (scheme, rest) = self.0.split_at(start.map_or(0, |(scheme, _)| scheme.len() + "://".len()));
        // A password may contain `@` and `/`, so split at the last `@`.
        let (user, rest) = rest.rsplit_once('@').map_or((None, rest), |(user, rest)| (Some(user), rest));
        let (host, rest) = rest.split_at(rest.find(['/', '?', '#', '\\']).unwrap_or(rest.len()));
        Parts { scheme, user, host, rest }
    }

    /// Returns the password and each possible key, as written and decoded. A user without a password is a key.
    #[must_use]
    pub fn credentials(&self) -> Vec<Zeroizing<String>> {
        let Parts { user, rest, .. } = self.parts();
        let (path, query) = rest.split_once(['?', '#']).unwrap_or((rest, ""));
        let values =
            query.split(['&', '#']).map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
        let is_key = |part: &&str| {
            let has_digit = part.contains(|letter: char| letter.is_ascii_digit());
            part.len() >= if has_digit { MIN_KEY_BYTES } else { 2 * MIN_KEY_BYTES }
        };
        let keys = path.split('/').chain(values).filter(is_key);
        let password = user.map(|user| match user.split_once(':') {
            Some((key, "")) => key,
            Some((_, password)) => password,
            None => user,
        });
        let mut all = vec![];
        for written in password.into_iter().chain(keys).filter(|part| !part.is_empty()) {
            let decoded = percent_decode_str(written).decode_utf8_lossy();
            if decoded != written {
                all.push(Zeroizing::new(decoded.into_owned()));
            }
            all.push(Zeroizing::new(written.to_owned()));
        }
        all
    }

    /// Returns a text of the server at this address, in a form that can be shown.
    ///
    /// A provider may quote credentials in any encoding, or in part. So if the address has any, only plain words and
    /// numbers remain, and only those that have nothing in common with them. A key may look like a word, so no word of
    /// the user, the path or the query remains either.
    #[must_use]
    pub fn quote(&self, text: &str) -> String {
        self.quote_except(text, &[])
    }

    /// Like [`Self::quote`], but keeps the `phrases` by which the text will be classified. They are constants of this
    /// program, so they reveal nothing.
    #[must_use]
    pub fn quote_except(&self, text: &str, phrases: &[&str]) -> String {
        let Parts { user, rest, .. } = self.parts();
        let words = user
            .into_iter()
            .chain([rest])
            .flat_map(|part| part.split(|letter: char| !letter.is_alphanumeric()));
        let own_words: Vec<&str> = words.filter(|word| word.len() >= MIN_HIDDEN_BYTES).collect();
        let mut credentials = self.credentials();
        if credentials.is_empty() && own_words.is_empty() {
            return text.to_owned();
        }
        credentials.iter_mut().for_each(|secret| secret.make_ascii_lowercase());
        let is_shown = |word: &str| {
            let word = word.to_ascii_lowercase();
            let is_related = |secret: &Zeroizing<String>| {
                (word.len() >= MIN_HIDDEN_BYTES && secret.contains(&word))
                    || (secret.len() >= MIN_HIDDEN_BYTES && word.contains(secret.as_str()))
                    || word == **secret
            };
            let is_own = own_words.iter().any(|own| own.eq_ignore_ascii_case(&word));
            is_plain(&word) && !is_own && !credentials.iter().any(is_related)
        };
        let mut shown = String::with_capacity(text.len());
        let (mut start, mut phrase_end) = (0, 0);
        for piece in text.split_inclusive(|letter: char| !letter.is_alphanumeric()) {
            for phrase in phrases.iter().filter(|phrase| text[start..].starts_with(**phrase)) {
                phrase_end = phrase_end.max(start + phrase.len());
            }
            let word = piece.trim_end_matches(|letter: char| !letter.is_alphanumeric());
            let is_in_phrase = start + word.len() <= phrase_end;
            shown.push_str(if is_in_phrase || is_shown(word) { word } else { MARK });
            shown.push_str(&piece[word.len()..]);
            start += piece.len();
        }
        shown
    }

    /// Returns whether [`Self::quote`] would hide no part of a text.
    #[must_use]
    pub fn may_show(&self, text: &str) -> bool {
        self.quote(text) == text
    }
}

/// Returns whether a word is too short for a key, or is made of letters, or is a number or an amount.
fn is_plain(word: &str) -> bool {
    let is_hex =
        word.strip_prefix("0x").is_some_and(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
    word.len() < MIN_KEY_BYTES
        || (word.len() <= MAX_WORD_BYTES && word.chars().all(char::is_alphabetic))
        || word.trim_end_matches("utia").bytes().all(|digit| digit.is_ascii_digit())
        || is_hex
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Parts { scheme, user, host, rest } = self.parts();
        let user = if user.is_some() { "…@" } else { "" };
        let rest = if matches!(rest, "" | "/") { rest } else { "/…" };
        write!(f, "{scheme}{user}{host}{rest}")
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{self}\"")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_key_is_hidden_in_any_form() {
        let address =
            Address::new("https://me:opensesame@node.invalid/v2/?key=5f1c9a77%2Bb3e04d21%2Fc8a6%3D");
        for (text, shown) in [
            ("the key 5f1c9a77+b3e04d21/c8a6= is over its quota", "the key …+…/…= is over its quota"),
            ("bad key 5F1C9A77%2Bb3e04d21", "bad key …%…"),
            ("the key that ends in 4d21", "the key that ends in …"),
            ("Basic bWU6b3BlbnNlc2FtZQ==, OpenSesame", "Basic …==, …"),
        ] {
            assert_eq!(address.quote(text), shown);
        }
    }

    #[test]
    fn a_user_and_a_key_of_plain_letters_are_hidden() {
        let address = Address::new("https://alicecorp:x9@node.invalid/v3/strawberry?key=marmalade");
        let shown = address.quote("no straw for alicecorp at /v3/Strawberry?key=marmalade");
        assert_eq!(shown, "no straw for … at /v3/…?key=…");
    }

    #[test]
    fn a_known_phrase_stays_but_not_its_words_elsewhere() {
        let address = Address::new("https://node.invalid/blob?key=foundling");
        let shown = address.quote_except("/blob: blob: not found, blob: not foundling", &["blob: not found"]);
        assert_eq!(shown, "/…: blob: not found, blob: not …");
    }

    #[test]
    fn the_errors_of_a_node_stay_readable() {
        let text =
            "insufficient funds for gas * price + value: address 0x00000961Ef480Eb5 have 0 want 21000000000";
        assert_eq!(Address::new("https://node.invalid/v2/5f1c9a77b3e04d21").quote(text), text);
        assert_eq!(Address::new("http://node.invalid/rpc").quote("a1b2c3d4e5f6"), "a1b2c3d4e5f6");
    }

    proptest::proptest! {
        #[test]
        fn no_password_is_shown(scheme in "(|http://|x:|//)", password in "[:/@,?#% a-z]{0,6}", host in "[a-z:/\\[]{0,6}") {
            let address = Address::new(&format!("{scheme}user:{password}SECRET{password}@{host}"));
            for shown in [address.to_string(), format!("{address:?}"), address.quote("SECRET"), address.reveal().err().unwrap_or_default()] {
                assert!(!shown.contains("SECRET"), "{shown}");
            }
        }
    }
}
