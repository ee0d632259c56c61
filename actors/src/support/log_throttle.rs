//! Rate limiting for repeated log messages.

use std::time::Duration;

use tokio::time::Instant;

/// Minimum interval between log lines with the same reason.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// Allows a log line when its reason changes, and otherwise once a minute.
///
/// Reasons that differ only in their numbers and hashes count as the same.
#[derive(Clone, Debug, Default)]
pub struct LogThrottle(Option<(String, Instant)>);

impl LogThrottle {
    /// Returns whether to log this reason now, and records it if so.
    pub fn should_log(&mut self, reason: &str) -> bool {
        let now = Instant::now();
        let due = self.0.as_ref().is_none_or(|(logged, at)| {
            !is_same(logged, reason) || now.duration_since(*at) >= REPEAT_INTERVAL
        });
        if due {
            self.0 = Some((reason.to_owned(), now));
        }
        due
    }

    pub fn says(&mut self, reason: &str) -> bool {
        self.should_log(reason)
    }

    /// Resets the throttle, so that the next reason is logged immediately.
    pub(crate) fn is_over(&mut self) {
        self.0 = None;
    }
}

/// Returns whether two reasons are equal apart from numbers. Digits within a name or a `host:port` address do
/// not count as numbers, so they must match.
fn is_same(one: &str, other: &str) -> bool {
    let is_hash = |word: &str| word.len() >= 32 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    // A reason that is nothing but a hash names its subject, such as a key.
    let is_sentence = one.contains(' ');
    let is_number = |word: &str| {
        (word.starts_with(|first: char| first.is_ascii_digit()) && !word.trim_end_matches(':').contains(':'))
            || (is_sentence && is_hash(word))
    };
    let mut one = one.split(' ');
    let mut other = other.split(' ');
    loop {
        match (one.next(), other.next()) {
            (None, None) => return true,
            (Some(one), Some(other)) if one == other || is_number(one) && is_number(other) => {}
            (_, _) => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_reason_is_logged_when_it_changes_and_once_a_minute() {
        let mut quiet = LogThrottle::default();
        let mut logged = 0;
        for _ in 0..480 {
            logged += u32::from(quiet.should_log("no quorum"));
            tokio::time::advance(Duration::from_millis(250)).await;
        }
        assert_eq!(logged, 2, "two minutes");
        assert!(quiet.should_log("the engine is away") && quiet.should_log("no quorum"));
        assert!(!quiet.should_log("no quorum"));
        quiet.is_over();
        assert!(quiet.should_log("no quorum"));
        assert!(quiet.should_log("executed 51 of 3795") && !quiet.should_log("executed 52 of 3795"));
        let refused = |digits: &str| format!("hash {} error", digits.repeat(32));
        assert!(quiet.should_log(&refused("AB")) && !quiet.should_log(&refused("C1")));
        assert!(
            quiet.should_log("no answer from 10.0.0.1:5001")
                && quiet.should_log("no answer from 10.0.0.2:5001")
        );
    }

    #[test]
    fn celestias_refusals_for_an_empty_account_are_one_reason() {
        let refusal = |hash: &str, fee| {
            format!(
                "broadcast tx error: hash {} error: spendable balance 67utia is smaller than {fee}utia: insufficient funds",
                hash.repeat(32)
            )
        };
        assert!(is_same(&refusal("17", 512), &refusal("B0", 684)));
    }
}
