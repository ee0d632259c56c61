//! Setting values: their types, their syntax and their validation rules.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use baton_base::logging::evnode_level;
use baton_ports::listen::has_ipv6_loopback;
use jiff::SignedDuration;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use tracing_subscriber::EnvFilter;

use crate::config::text::tidy;

/// Whether the program has a DA layer of its own, which judges its address itself.
pub(crate) static HAS_OWN_DA: AtomicBool = AtomicBool::new(false);

/// Maximum duration in a setting: one year. Longer durations can overflow clock arithmetic.
const MAX_DURATION: Duration = Duration::from_secs(365 * 24 * 3600);

/// The type of a value, which determines its syntax.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`.
    Bool,
    /// A duration in Go syntax: `350ms`, `1.5s`, `1h30m`, `0`.
    Duration,
    /// A non-negative integer.
    Count,
    /// A number of bytes, with an optional unit: `KiB`, `MiB`, `GiB`, `kB`, `MB` or `GB`.
    Bytes,
    /// A floating-point number.
    Fraction,
    Text,
    /// Addresses, as a YAML list or a comma-separated string.
    List,
}

impl Kind {
    /// Returns the name of this type in the documentation.
    #[must_use]
    pub(crate) const fn unit(self) -> &'static str {
        match self {
            Self::Bool => "bool",
            Self::Duration => "duration",
            Self::Count => "number",
            Self::Bytes => "bytes",
            Self::Fraction => "fraction",
            Self::Text => "text",
            Self::List => "list",
        }
    }
}

/// A parsed value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Bool(bool),
    Duration(Duration),
    /// A count, or a number of bytes.
    Number(u64),
    Fraction(f64),
    Text(String),
    List(Vec<String>),
}

impl Value {
    /// Parses `text` as a value of the given type.
    ///
    /// # Errors
    ///
    /// Returns a description of the expected syntax if `text` does not match it.
    pub fn parse(kind: Kind, text: &str) -> Result<Self, String> {
        match kind {
            Kind::Bool => parse_bool(text).map(Self::Bool),
            Kind::Duration => parse_duration(text).map(Self::Duration),
            Kind::Count => number(text).map(Self::Number),
            Kind::Bytes => parse_bytes(text).map(Self::Number),
            Kind::Fraction => match text.parse::<f64>() {
                Ok(value) if value.is_finite() => Ok(Self::Fraction(value)),
                _ => Err("must be a number like 0.8".to_owned()),
            },
            Kind::Text => Ok(Self::Text(text.to_owned())),
            Kind::List => {
                // Splitting at these separators is safe, because every list holds addresses and no address
                // contains a separator.
                let items = text.split(|letter: char| matches!(letter, ',' | ';') || letter.is_whitespace());
                let items = items.map(tidy).filter(|item| !item.is_empty());
                Ok(Self::List(items.map(str::to_owned).collect()))
            }
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bool(value) => value.fmt(f),
            Self::Duration(value) => f.write_str(&show_duration(*value)),
            Self::Number(value) => value.fmt(f),
            Self::Fraction(value) => value.fmt(f),
            Self::Text(value) => f.write_str(value),
            Self::List(values) => f.write_str(&values.join(",")),
        }
    }
}

/// The Rust type of one variant of [`Value`].
pub trait FromValue: Sized {
    /// Unwraps `value`, or returns `None` if it is another variant.
    fn from_value(value: Value) -> Option<Self>;
}

macro_rules! from_value {
    ($($variant:ident => $type:ty),*) => {$(
        impl FromValue for $type {
            fn from_value(value: Value) -> Option<Self> {
                match value {
                    Value::$variant(inner) => Some(inner),
                    _ => None,
                }
            }
        }
    )*};
}

from_value!(Bool => bool, Duration => Duration, Number => u64, Fraction => f64, Text => String, List => Vec<String>);

/// A constraint on a value, in addition to its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Any value of the right type.
    Any,
    /// Greater than zero.
    Positive,
    /// An inclusive minimum.
    AtLeast(u64),
    /// An inclusive minimum and maximum.
    Between(u64, u64),
    /// A fraction from zero to one.
    Share,
    /// One of the listed strings.
    OneOf(&'static [&'static str]),
    NotEmpty,
    /// A name that other nodes compare or hash. It must not contain invisible characters.
    Name,
    /// A valid prefix for metric names.
    MetricName,
    /// `host:port`.
    Listen,
    /// `host:port`, or empty to disable the listener.
    ListenOrOff,
    /// An HTTP or WebSocket URL, or empty.
    Url,
    /// Like `Url`. With a DA layer of the program's own, any URL.
    DaUrl,
    /// An HTTP URL, or empty.
    HttpUrl,
    /// A list of HTTP URLs, which may be empty.
    HttpUrls,
    /// A JSON object, or empty.
    Json,
    /// Libp2p multiaddrs with an IP address and a TCP port, separated by commas, or empty.
    MultiaddrOrOff,
    /// An ev-node log level, or `tracing` filter directives.
    LogLevel,
    /// `tracing` filter directives, or empty.
    LogFilter,
}

impl Rule {
    /// Describes the valid values, for errors and documentation. Returns an empty string for `Any`.
    #[must_use]
    pub fn text(self) -> String {
        match self {
            Self::Any => String::new(),
            Self::Positive => "above 0".to_owned(),
            Self::AtLeast(least) => format!("at least {least}"),
            Self::Between(least, most) => format!("{least} to {most}"),
            Self::Share => "0 to 1".to_owned(),
            Self::OneOf(choices) => choices.join(", "),
            Self::NotEmpty => "non-empty text".to_owned(),
            Self::Name => "text".to_owned(),
            Self::MetricName => "letters, digits and underscores, no digit first".to_owned(),
            Self::Listen => "host:port".to_owned(),
            Self::ListenOrOff => "host:port or empty".to_owned(),
            Self::Url | Self::DaUrl => "an http(s):// or ws(s):// URL".to_owned(),
            Self::HttpUrl => "an http(s):// URL".to_owned(),
            Self::HttpUrls => "http(s):// URLs".to_owned(),
            Self::Json => "a JSON object or empty".to_owned(),
            Self::MultiaddrOrOff => "/ip4/ADDRESS/tcp/PORT or empty".to_owned(),
            Self::LogLevel => {
                "trace, debug, info, warn, error, fatal, panic, disabled, or directives like info,libp2p=warn"
                    .to_owned()
            }
            Self::LogFilter => "directives like info,libp2p=warn, or empty".to_owned(),
        }
    }

    /// Returns the error message for a value that violates the rule.
    #[must_use]
    pub fn broken(self) -> String {
        match self {
            Self::OneOf(_) => format!("must be one of {}", self.text()),
            _ => format!("must be {}", self.text()),
        }
    }

    /// Returns whether `value` satisfies the rule.
    #[must_use]
    pub(crate) fn holds(self, value: &Value) -> bool {
        match (self, value) {
            (Self::Positive, Value::Duration(value)) => !value.is_zero(),
            (Self::Positive, Value::Number(value)) => *value > 0,
            (Self::AtLeast(least), Value::Number(value)) => *value >= least,
            (Self::AtLeast(least), Value::Fraction(value)) => *value >= least as f64,
            (Self::Between(least, most), Value::Number(value)) => (least..=most).contains(value),
            (Self::Share, Value::Fraction(value)) => (0.0..=1.0).contains(value),
            (Self::HttpUrls, Value::List(urls)) => {
                urls.iter().all(|url| is_url(url) && url.starts_with("http"))
            }
            (_, Value::Text(text)) => self.holds_for_text(text),
            _ => true,
        }
    }

    fn holds_for_text(self, text: &str) -> bool {
        match self {
            Self::OneOf(choices) => choices.contains(&text),
            Self::NotEmpty => !text.is_empty(),
            Self::MetricName => {
                text.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
                    && text.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
            }
            Self::Listen => is_host_port(text),
            Self::ListenOrOff => text.is_empty() || is_host_port(text),
            Self::DaUrl if HAS_OWN_DA.load(Ordering::Relaxed) => text.is_empty() || text.contains("://"),
            Self::Url | Self::DaUrl => text.is_empty() || is_url(text),
            Self::HttpUrl => text.is_empty() || (is_url(text) && text.starts_with("http")),
            Self::Json => text.is_empty() || serde_json::from_str::<serde_json::Map<_, _>>(text).is_ok(),
            Self::MultiaddrOrOff => text.is_empty() || text.split(',').map(str::trim).all(is_tcp_multiaddr),
            Self::LogLevel => evnode_level(text).is_some() || (!is_word(text) && is_filter(text)),
            Self::LogFilter => text.is_empty() || is_filter(text),
            // `Settings` checks a `Name` for invisible characters, because that check depends on the value's
            // source.
            Self::Any
            | Self::Name
            | Self::Positive
            | Self::AtLeast(_)
            | Self::Between(..)
            | Self::Share
            | Self::HttpUrls => true,
        }
    }
}

/// Returns whether `text` is an address that the peer-to-peer host can listen on.
fn is_tcp_multiaddr(text: &str) -> bool {
    let address: Result<Multiaddr, _> = text.parse();
    address.is_ok_and(|address| {
        let mut parts = address.iter();
        matches!(parts.next(), Some(Protocol::Ip4(_) | Protocol::Ip6(_)))
            && matches!(parts.next(), Some(Protocol::Tcp(_)))
            && parts.next().is_none()
    })
}

/// Parses a boolean in any spelling of Go or YAML.
///
/// # Errors
///
/// Returns the violated rule.
pub fn parse_bool(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" | "t" => Ok(true),
        "false" | "no" | "off" | "0" | "f" => Ok(false),
        _ => Err("must be true or false".to_owned()),
    }
}

fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| "must be a whole number, 0 or more".to_owned())
}

/// Parses a duration like `500ms`.
///
/// # Errors
///
/// Returns a description of the expected format.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    const EXPECTED: &str = "must be a duration like 350ms, 1.5s or 1h30m";
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let signed: SignedDuration = text.parse().map_err(|_| EXPECTED.to_owned())?;
    let duration = Duration::try_from(signed).map_err(|_| "must not be negative".to_owned())?;
    if duration > MAX_DURATION { Err("must be at most 8760h (a year)".to_owned()) } else { Ok(duration) }
}

/// Formats a duration in a syntax that both ev-node and Baton can parse.
#[must_use]
pub fn show_duration(duration: Duration) -> String {
    if duration.is_zero() {
        return "0s".to_owned();
    }
    let signed = SignedDuration::try_from(duration).unwrap_or(SignedDuration::MAX);
    format!("{signed:#}").replace(' ', "")
}

fn parse_bytes(text: &str) -> Result<u64, String> {
    const UNITS: [(&str, u64); 6] = [
        ("KiB", 1 << 10),
        ("MiB", 1 << 20),
        ("GiB", 1 << 30),
        ("kB", 1_000),
        ("MB", 1_000_000),
        ("GB", 1_000_000_000),
    ];
    let found = UNITS.iter().find_map(|(unit, size)| Some((text.strip_suffix(unit)?.trim_end(), *size)));
    let (digits, size) = found.unwrap_or((text, 1));
    let count = digits.parse::<u64>().ok();
    count
        .and_then(|count| count.checked_mul(size))
        .ok_or_else(|| "must be a number of bytes, like 1048576 or 64MiB".to_owned())
}

/// Returns whether `text` has the form `host:port`. As in Go, the host may be empty.
#[must_use]
pub(crate) fn is_host_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let bracketed = host.starts_with('[') && host.ends_with(']');
    let plain = !host.contains(['/', ' ', '[', ']', ':', ',', '@']);
    (bracketed || plain) && port.parse::<u16>().is_ok()
}

/// Converts a listen address into an address to connect to, by replacing a wildcard host with loopback.
#[must_use]
pub fn reachable(address: &str) -> String {
    match address.rsplit_once(':') {
        Some(("[::]", port)) if has_ipv6_loopback() => format!("[::1]:{port}"),
        Some(("" | "0.0.0.0" | "[::]", port)) => format!("127.0.0.1:{port}"),
        _ => address.to_owned(),
    }
}

fn is_url(text: &str) -> bool {
    let scheme = text.split_once("://");
    scheme.is_some_and(|(scheme, rest)| {
        matches!(scheme, "http" | "https" | "ws" | "wss") && !rest.is_empty() && !rest.contains([' ', '\n'])
    })
}

/// Returns whether `text` is a single word. A single word that is not a log level is probably a typo. It must
/// be rejected, because `tracing` would treat it as a module name and silence all other modules.
fn is_word(text: &str) -> bool {
    text.chars().all(|letter| letter.is_ascii_alphabetic())
}

fn is_filter(text: &str) -> bool {
    EnvFilter::builder().parse(text).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_host_is_replaced_with_loopback() {
        for (bound, asked) in [
            (":7331", "127.0.0.1:7331"),
            ("0.0.0.0:7331", "127.0.0.1:7331"),
            ("[::]:7331", if has_ipv6_loopback() { "[::1]:7331" } else { "127.0.0.1:7331" }),
            ("10.0.0.1:7331", "10.0.0.1:7331"),
        ] {
            assert_eq!(reachable(bound), asked);
        }
    }

    #[test]
    fn a_misspelt_log_level_is_rejected() {
        for good in ["info", "WARN", "disabled", "info,libp2p=warn", "baton_actors=debug"] {
            assert!(Rule::LogLevel.holds_for_text(good), "{good}");
        }
        for bad in ["loud", "inf", "info,=="] {
            assert!(!Rule::LogLevel.holds_for_text(bad), "{bad}");
        }
    }

    #[test]
    fn durations_are_read_as_go_writes_them() {
        let read = |text| parse_duration(text).unwrap();
        assert_eq!(read("350ms"), Duration::from_millis(350));
        assert_eq!(read("1.5s"), Duration::from_millis(1500));
        assert_eq!(read("1h30m"), Duration::from_secs(5400));
        assert_eq!(read("1m0s"), Duration::from_secs(60));
        assert_eq!(read("1h0m0s"), Duration::from_secs(3600));
        assert_eq!(read("100µs"), Duration::from_micros(100));
        assert_eq!(read("0"), Duration::ZERO);
        for bad in ["", "1", "-1s", "s", "1 fortnight", "9000h", "999999999999999999999h"] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_formatted_duration_parses_to_the_same_value() {
        for millis in [0, 1, 70, 1_000, 61_001, 5_400_000, 90_000_000] {
            let duration = Duration::from_millis(millis);
            let shown = show_duration(duration);
            assert_eq!(parse_duration(&shown), Ok(duration), "{shown}");
        }
    }

    #[test]
    fn bytes_take_units_and_do_not_overflow() {
        assert_eq!(parse_bytes("64MiB"), Ok(64 << 20));
        assert_eq!(parse_bytes("5 MB"), Ok(5_000_000));
        assert_eq!(parse_bytes("7"), Ok(7));
        for bad in ["", "MiB", "-1", "1.5MiB", "99999999999999GiB", "7 bytes"] {
            assert!(parse_bytes(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn addresses_need_a_port() {
        for good in ["127.0.0.1:7331", ":26660", "localhost:1", "[::1]:80"] {
            assert!(is_host_port(good), "{good}");
        }
        for bad in ["", "7331", "localhost", "localhost:", "localhost:99999", "http://a:1", "::1:80", "a b:1"]
        {
            assert!(!is_host_port(bad), "{bad}");
        }
    }
}
