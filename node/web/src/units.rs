//! Formats durations for operators. `humantime` writes `12days`, and `1month 13h 26m 24s` for 31 days.

use std::time::Duration;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Formats a remaining time in the largest unit that it fills twice, as in `12 days`. It rounds down.
#[must_use]
pub fn time_left(seconds: u64) -> String {
    for (unit, name) in [(DAY, "days"), (HOUR, "hours"), (MINUTE, "minutes")] {
        if seconds >= 2 * unit {
            return format!("{} {name}", seconds / unit);
        }
    }
    if seconds == 1 { "1 second".to_owned() } else { format!("{seconds} seconds") }
}

/// Formats an age, as in `5m 3s` or `51h`.
///
/// Every word begins with a digit, so a metric's label, which omits such words, stays the same while the age grows.
pub(crate) fn age(age: Duration) -> String {
    match age.as_secs() {
        ..DAY => humantime::format_duration(age).to_string(),
        seconds => format!("{}h", seconds / HOUR),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remaining_time_is_one_number_and_its_unit() {
        for (seconds, shown) in [
            (0, "0 seconds"),
            (1, "1 second"),
            (119, "119 seconds"),
            (120, "2 minutes"),
            (2 * DAY - 1, "47 hours"),
            (12 * DAY + HOUR, "12 days"),
            (31 * DAY, "31 days"),
        ] {
            assert_eq!(time_left(seconds), shown);
        }
    }

    #[test]
    fn a_long_age_is_in_hours() {
        assert_eq!([303, 51 * HOUR + 7].map(|seconds| age(Duration::from_secs(seconds))), ["5m 3s", "51h"]);
    }
}
