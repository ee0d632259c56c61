//! The wire form of a status report. Kinds are sent by name, so that releases may know different ones.

use baton_messages::cluster::{Condition, DiskSpace};
use baton_messages::reason::{Kind, Reason};
use serde::{Deserialize, Serialize};

/// Maximum number of reasons in a status report.
const MAX_REASONS: usize = 8;

/// A member's status report. Decoding truncates its reasons.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SentReport", into = "SentReport")]
pub struct StatusReport(pub Condition);

impl StatusReport {
    /// Limits the number and the length of a received report's reasons.
    pub(crate) fn truncated(mut condition: Condition) -> Self {
        condition.reasons.truncate(MAX_REASONS);
        condition.reasons.iter_mut().for_each(Reason::shorten);
        Self(condition)
    }
}

#[derive(Serialize, Deserialize)]
struct SentReport {
    /// The report without its reasons.
    condition: Condition,
    space: DiskSpace,
    reasons: Vec<SentReason>,
}

#[derive(Clone, Serialize, Deserialize)]
struct SentReason {
    kind: String,
    /// The kind for a receiver that does not know `kind`. Without it, that receiver ignores the reason.
    fallback: Option<String>,
    text: String,
}

impl From<StatusReport> for SentReport {
    fn from(StatusReport(mut condition): StatusReport) -> Self {
        let sent =
            |Reason { kind, text, .. }| SentReason { kind: kind.name().to_owned(), fallback: None, text };
        let reasons = condition.reasons.drain(..).map(sent).collect();
        Self { space: condition.space, condition, reasons }
    }
}

impl From<SentReport> for StatusReport {
    fn from(SentReport { condition, space, reasons }: SentReport) -> Self {
        let known = |SentReason { kind, fallback, text }| {
            let kind = Kind::named(&kind)
                .or_else(|| fallback.as_deref().map(|name| Kind::named(name).unwrap_or(Kind::Unknown)))?;
            Some(Reason::decode(&format!("{}: {text}", kind.name())))
        };
        Self::truncated(Condition {
            space,
            reasons: reasons.into_iter().filter_map(known).collect(),
            ..condition
        })
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::codec;

    use super::*;

    fn received(sent: &impl Serialize) -> Condition {
        codec::decode::<StatusReport>(&codec::encode(sent)).expect("a report").0
    }

    #[test]
    fn the_encoding_is_stable() {
        let reasons = vec![Kind::Refused.because("x"), Kind::Fork.because("y")];
        let sent = StatusReport(Condition { space: DiskSpace::Low, reasons, ..Condition::default() });
        let start = codec::encode(&Condition::default());
        let reasons = b"\x01\x02\x07refused\x00\x01x\x04fork\x00\x01y";
        assert_eq!(codec::encode(&sent), [&start[..], &reasons[..]].concat());
        assert_eq!(received(&sent), sent.0);

        let with_fallback = b"\x01\x02\x07refused\x01\x02da\x01x\x04fork\x00\x01y";
        assert_eq!(codec::decode(&[&start[..], &with_fallback[..]].concat()), Ok(sent));
    }

    #[test]
    fn no_wording_changes_the_kind_of_a_reason() {
        let reasons =
            vec![Kind::Connections.because("if the leader fails, x"), Kind::Engine.because("disk: y")];
        let sent = StatusReport(Condition { reasons, ..Condition::default() });
        assert_eq!(received(&sent), sent.0);
    }

    #[test]
    fn reasons_of_a_later_release_fall_back_and_are_bounded() {
        let later = |fallback: Option<&str>| SentReason {
            kind: "later".to_owned(),
            fallback: fallback.map(str::to_owned),
            text: "x".repeat(999),
        };
        let reasons = [vec![later(None)], vec![later(Some("da")); 20]].concat();
        let sent = SentReport { condition: Condition::default(), space: DiskSpace::Enough, reasons };
        assert_eq!(received(&sent).reasons, vec![Kind::Da.because("x".repeat(196)); 8]);
    }
}
