//! Rules for an operator's pause and resume commands. This module does no I/O.

use baton_messages::command::{MAX_PAUSE_REASON, PAUSE_VERSION};

/// The reason why a pause or resume command is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A voter supports only this command version, which has no pauses.
    #[error(
        "a pause requires log entries of version {PAUSE_VERSION}, but a voter supports only version {0}: upgrade every voter, \
         then retry after a moment"
    )]
    Version(u8),
    /// The command version of these voters is unknown.
    #[error(
        "a pause requires log entries of version {PAUSE_VERSION}, and {0} did not report a version: start every voter"
    )]
    Unreported(String),
    /// The reason text is too long.
    #[error("the reason is longer than {MAX_PAUSE_REASON} bytes")]
    TooLong,
}

/// Checks that the entry can be appended.
///
/// The check deliberately ignores whether production is currently paused. A second pause must succeed,
/// because it may be a retry after a lost reply. A resume must succeed even if production seems to be
/// running, because this leader may not have applied the pause yet.
pub(crate) fn check(reason: Option<&str>, version: u8) -> Result<(), Refusal> {
    if version < PAUSE_VERSION {
        return Err(Refusal::Version(version));
    }
    match reason {
        Some(reason) if reason.len() > MAX_PAUSE_REASON => Err(Refusal::TooLong),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_requires_a_log_entry_version_that_supports_it() {
        for asked in [Some("da"), None] {
            assert_eq!(check(asked, PAUSE_VERSION - 1), Err(Refusal::Version(PAUSE_VERSION - 1)));
            assert_eq!(check(asked, PAUSE_VERSION), Ok(()));
        }
    }

    #[test]
    fn the_length_of_a_reason_is_limited() {
        let long = "x".repeat(MAX_PAUSE_REASON + 1);
        assert_eq!(check(Some(&long), PAUSE_VERSION), Err(Refusal::TooLong));
        assert_eq!(check(Some(&long[1..]), PAUSE_VERSION), Ok(()));
    }
}
