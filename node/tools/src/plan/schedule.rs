//! The key `schedule` of a plan: forks with their dates, and rules with their heights.

use std::fmt;

use baton_messages::amendment::Amendment;
use serde_json::Value;

/// One fork or rule.
#[derive(Debug)]
pub(super) struct Entry {
    /// The arguments of `baton chain schedule`.
    pub(super) words: Vec<String>,
    pub(super) amendment: Value,
    /// Whether it begins at a time, instead of a height.
    pub(super) is_fork: bool,
}

impl Entry {
    /// Reads an entry. `names` are separated by spaces.
    #[cfg(feature = "evm")]
    pub(super) fn read(names: &str, start: &str) -> Result<Self, String> {
        use baton_evm_engine::rules::amendment::schedule::{Error, When, amendment};

        let mut words: Vec<_> = names.split_whitespace().map(str::to_owned).collect();
        if words.is_empty() {
            return Err("name a fork or a rule".to_owned());
        }
        let (flag, when) = match amendment(&words, When::Height(0)) {
            Err(Error::NeedsTime(_)) => {
                let date = parse_date(start)?;
                ("--at", When::Time(date.as_second().unsigned_abs()))
            }
            Err(error) => return Err(error.to_string()),
            Ok(_) => {
                let height = start.parse().map_err(|_| "a rule begins at a block: write its height")?;
                ("--height", When::Height(height))
            }
        };
        let amendment = amendment(&words, when).map_err(|_| "give forks and rules separate entries")?;
        words.extend([flag.to_owned(), start.to_owned()]);
        Ok(Self { words, amendment, is_fork: matches!(when, When::Time(_)) })
    }

    #[cfg(not(feature = "evm"))]
    pub(super) fn read(_: &str, _: &str) -> Result<Self, String> {
        Err("this build lacks the feature `evm`".to_owned())
    }

    /// Returns whether a recorded amendment is this entry.
    pub(super) fn is(&self, recorded: &Amendment) -> bool {
        serde_json::from_str::<Value>(&recorded.text).is_ok_and(|content| content == self.amendment)
    }

    /// Returns whether both entries set one key, so that each would replace the other.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        ["/config", "/config/evolve"].into_iter().any(|path| {
            let keys = self.amendment.pointer(path).and_then(Value::as_object).into_iter().flatten();
            keys.filter(|(_, value)| !value.is_object())
                .any(|(key, _)| other.amendment.pointer(&format!("{path}/{key}")).is_some())
        })
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words.join(" "))
    }
}

/// Parses a time with its zone, a day in UTC, or Unix seconds.
#[cfg(feature = "evm")]
pub(crate) fn parse_date(text: &str) -> Result<jiff::Timestamp, String> {
    use jiff::Timestamp;

    /// The year 5138 in seconds. Every time in milliseconds since 1974 is higher.
    const MAX_SECONDS: i64 = 100_000_000_000;

    let date = match text.parse::<i64>() {
        Ok(seconds) if seconds > MAX_SECONDS => return Err("write seconds, not milliseconds".to_owned()),
        Ok(seconds) => Timestamp::from_second(seconds),
        Err(_) if text.contains(':') => text.parse(),
        Err(_) => format!("{text}T00:00Z").parse(),
    };
    let date = date.ok().filter(|date| date.as_second() >= 0);
    date.ok_or_else(|| {
        "write a day like 2030-03-01, or a time with its zone like 2030-03-01T12:00Z".to_owned()
    })
}
