//! Parses the `timeout` option of a trace.

use std::time::Duration;

use crate::error::RpcError;

/// Parses a duration in Go's syntax, such as `300ms` or `1m0.5s`. A negative duration counts as zero.
pub(super) fn parse(text: &str) -> Result<Duration, RpcError> {
    let Some(seconds) = seconds(text.strip_prefix(['+', '-']).unwrap_or(text)) else {
        let shown: String = text.chars().take(100).collect();
        return Err(RpcError::server(format!("time: invalid duration {shown:?}")));
    };
    Ok(if text.starts_with('-') {
        Duration::ZERO
    } else {
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    })
}

fn seconds(mut text: &str) -> Option<f64> {
    let is_digit = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut sum = 0.0;
    if text == "0" {
        return Some(sum);
    }
    loop {
        let (number, rest) = text.split_at(text.find(|letter| !is_digit(letter))?);
        let (unit, rest) = rest.split_at(rest.find(is_digit).unwrap_or(rest.len()));
        let unit = match unit {
            "ns" => 1e-9,
            "us" | "µs" | "μs" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3600.0,
            _ => return None,
        };
        sum += number.parse::<f64>().ok()? * unit;
        if rest.is_empty() {
            return Some(sum);
        }
        text = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_use_gos_syntax() {
        for (text, millis) in [("0", 0), ("250ms", 250), ("1m0.5s", 60_500), ("+2h", 7_200_000), ("-1s", 0)] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "5", "s", "1d", "1s2", "1..2s"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
