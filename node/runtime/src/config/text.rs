//! Cleans up typed or pasted input, which may contain stray spaces, quotes and invisible characters.

use std::path::PathBuf;

/// Maximum length of another program's text in a message, in characters.
const MAX_QUOTED: usize = 300;

/// Strips surrounding white space, invisible characters and quotes from a value.
///
/// For example, `docker run --env-file` keeps the quotes of `NAME="value"`, and a file from Windows adds a
/// carriage return.
#[must_use]
pub fn tidy(text: &str) -> &str {
    let bare = text.trim_matches(|letter: char| letter.is_whitespace() || is_hidden(letter));
    let inside = |quote| bare.strip_prefix(quote).and_then(|rest| rest.strip_suffix(quote));
    match inside('"').or_else(|| inside('\'')) {
        Some(inside) => tidy(inside),
        None => bare,
    }
}

/// Returns the first character that is invisible, or that could be mistaken for an ordinary space.
#[must_use]
pub fn hidden(text: &str) -> Option<char> {
    text.chars().find(|letter| is_hidden(*letter))
}

/// Returns whether `letter` is invisible or could be mistaken for an ordinary space. Joiners (U+200C, U+200D)
/// do not count, because some writing systems and emoji need them.
fn is_hidden(letter: char) -> bool {
    letter.is_control()
        || matches!(
            letter,
            '\u{a0}'
                | '\u{ad}'
                | '\u{2000}'..='\u{200b}'
                | '\u{200e}'..='\u{200f}'
                | '\u{2028}'..='\u{202f}'
                | '\u{205f}'..='\u{206f}'
                | '\u{3000}'
                | '\u{feff}'
        )
}

/// Shortens a text that another program may have chosen, and replaces its invisible characters by spaces.
#[must_use]
pub fn quoted(text: &impl std::fmt::Display) -> String {
    text.to_string()
        .chars()
        .map(|letter| if is_hidden(letter) { ' ' } else { letter })
        .take(MAX_QUOTED)
        .collect()
}

/// Describes a character for an error message, such as `U+200B (zero-width space)`.
#[must_use]
pub fn name(letter: char) -> String {
    let words = match letter {
        '\r' => " (carriage return)",
        '\n' => " (line feed)",
        '\t' => " (tab)",
        '\u{a0}' | '\u{202f}' => " (no-break space)",
        '\u{200b}' => " (zero-width space)",
        '\u{feff}' => " (byte-order mark)",
        _ => "",
    };
    format!("U+{:04X}{words}", u32::from(letter))
}

/// Resolves a user-supplied path: strips quotes, and expands `~` to the user's home directory.
///
/// A shell expands `~` in `--home ~/x`, but not in `--home=~/x`.
#[must_use]
pub fn path(written: &str) -> PathBuf {
    let home = || std::env::home_dir()?.into_os_string().into_string().ok();
    shellexpand::tilde_with_context(tidy(written), home).into_owned().into()
}

/// Returns the address to bind for a listen setting.
///
/// A port alone, such as `:7331`, is `0.0.0.0:7331`. So is `[::]:7331` on a machine without IPv6.
pub fn bindable(address: String) -> String {
    match address.parse::<std::net::SocketAddr>() {
        Ok(socket) if socket.ip().is_unspecified() => baton_ports::listen::supported(socket).to_string(),
        _ if address.starts_with(':') => format!("0.0.0.0{address}"),
        _ => address,
    }
}

/// Returns the multiaddresses to bind for `p2p.listen_address`. Without IPv6, a list loses its IPv6 wildcard.
pub(super) fn bindable_multiaddrs(list: &str, has_ipv6: impl FnOnce() -> bool) -> String {
    let is_kept = |entry: &&str| !entry.trim().starts_with("/ip6/::/");
    let others: Vec<_> = list.split(',').filter(is_kept).collect();
    if !list.contains(',') || others.is_empty() || has_ipv6() { list.to_owned() } else { others.join(",") }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn a_port_alone_stays_on_ipv4() {
        assert_eq!(bindable(":7".to_owned()), "0.0.0.0:7");
        for address in ["0.0.0.0:7", "[::1]:7", "n1:7", ""] {
            assert_eq!(bindable(address.to_owned()), address);
        }
    }

    #[test]
    fn only_a_list_of_multiaddresses_works_without_ipv6() {
        let (v4, v6) = ("/ip4/0.0.0.0/tcp/7", "/ip6/::/tcp/7");
        let both = format!("{v4},{v6}");
        assert_eq!(bindable_multiaddrs(&both, || true), both);
        assert_eq!(bindable_multiaddrs(&both, || false), v4);
        assert_eq!(bindable_multiaddrs(v6, || false), v6);
    }

    #[test]
    fn tidy_strips_surrounding_space_quotes_and_invisible_characters() {
        for text in ["t", " t ", "t\r", "\"t\"", "'t'", "\u{feff}t", "\u{a0}t\u{200b}", "\" t\"\r\n"] {
            assert_eq!(tidy(text), "t", "{text:?}");
        }
        for text in ["my chain", "a\"b", "\"", "it's", "👩\u{200d}🚀"] {
            assert_eq!(tidy(text), text);
        }
        assert_eq!(tidy("\"\""), "");
    }

    #[test]
    fn hidden_characters_have_names() {
        assert_eq!(hidden("a\u{200b}b").map(name).as_deref(), Some("U+200B (zero-width space)"));
        assert_eq!(hidden("a\rb").map(name).as_deref(), Some("U+000D (carriage return)"));
        assert_eq!(hidden("my chain, naïve 👩\u{200d}🚀 می\u{200c}خواهم"), None);
    }

    #[test]
    fn a_path_loses_its_quotes_and_its_tilde() {
        let user = std::env::home_dir().unwrap();
        assert_eq!(path("~/x"), user.join("x"));
        assert_eq!(path("~"), user);
        assert_eq!(path("\"/run/p\"\r"), Path::new("/run/p"));
        for literal in ["", "data", "~you/x", "./~/x", "$HOME/x"] {
            assert_eq!(path(literal), Path::new(literal));
        }
    }
}
