//! Carries reasons between members whose releases know different kinds.
//!
//! A status report whose kinds are all as old as version 0.2.0 has that release's form. Any other is a [`TypedStatus`]. A
//! member that denies it gets the old form, with each reason's fallback.

use baton_messages::cluster::{Condition, DiskSpace};
use baton_messages::reason::{Kind, Reason};
use serde::{Deserialize, Serialize};

use super::legacy;

/// A status report that names the kind of each reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TypedStatus {
    /// The report without its reasons.
    condition: Condition,
    space: DiskSpace,
    reasons: Vec<SentReason>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SentReason {
    kind: String,
    /// The kind for a receiver that does not know `kind`. Without it, that receiver ignores the reason.
    fallback: Option<String>,
    text: String,
}

impl From<Condition> for TypedStatus {
    fn from(mut condition: Condition) -> Self {
        let sent = |reason: String| {
            let Reason { kind, text, .. } = Reason::decode(&reason);
            let fallback = kind.row().fallback.map(|kind| kind.name().to_owned());
            SentReason { kind: kind.name().to_owned(), fallback, text }
        };
        let reasons = condition.reasons.drain(..).map(sent).collect();
        Self { space: condition.space, condition, reasons }
    }
}

impl From<TypedStatus> for Condition {
    fn from(TypedStatus { condition, space, reasons }: TypedStatus) -> Self {
        let known = |SentReason { kind, fallback, text }| {
            let kind = Kind::named(&kind).or_else(|| fallback.as_deref().map(Kind::of))?;
            Some(kind.because(text).to_string())
        };
        Self { space, reasons: reasons.into_iter().filter_map(known).collect(), ..condition }
    }
}

/// Returns whether the old form would lose the kind of a reason.
pub(crate) fn needs_types(condition: &Condition) -> bool {
    let mut reasons = condition.reasons.iter().map(|reason| Reason::decode(reason));
    reasons
        .any(|reason| reason.kind.row().fallback != Some(reason.kind) || legacy::kind(&reason) != reason.kind)
}

/// Converts a report for version 0.2.0, which takes every reason for an obstacle and must therefore get no warning.
pub(crate) fn to_old_form(condition: Condition) -> Condition {
    let old = |reason: &String| {
        let reason = Reason::decode(reason);
        let fallback = reason.kind.row().fallback?;
        Some(fallback.because(legacy::text(reason)).to_string())
    };
    Condition { reasons: condition.reasons.iter().filter_map(old).collect(), ..condition }
}

/// Recovers the one kind that version 0.2.0 expresses in the text of a reason.
pub(crate) fn from_old_form(mut condition: Condition) -> Condition {
    for reason in &mut condition.reasons {
        let decoded = Reason::decode(reason);
        let kind = legacy::kind(&decoded);
        if kind != decoded.kind {
            *reason = kind.because(decoded.text).to_string();
        }
    }
    condition
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use baton_messages::pace::{Step, StepTimes};

    use super::*;
    use crate::consensus::members::query::{Inquiry, Query};
    use crate::consensus::members::question;
    use crate::consensus::members::wire::{self, Request};

    fn report(reasons: &[&str]) -> Condition {
        Condition {
            reasons: reasons.iter().map(|reason| (*reason).to_owned()).collect(),
            ..Condition::default()
        }
    }

    fn received(bytes: &[u8]) -> Condition {
        match Inquiry::decode(bytes) {
            Ok(Inquiry::Request(Request::Condition(condition))) => condition,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_encodings_are_stable() {
        let sent = Condition { space: DiskSpace::Low, ..report(&["refused: x", "fork: y"]) };
        let bytes = question::typed_status(sent.clone()).request;
        let reasons = b"\x01\x02\x07refused\x01\x02da\x01x\x04fork\x00\x01y";
        assert_eq!(bytes, [&[1, 26, 4][..], &wire::encode(&report(&[]))[1..], &reasons[..]].concat());
        assert_eq!(received(&bytes), sent);
        assert_eq!(question::step_times().request[..], [1, 26, 5]);
        let times = StepTimes::new(|step| (step == Step::Engine).then_some(Duration::new(7, 9)));
        assert_eq!(wire::encode(&times)[..], [1, 5, 0, 0, 1, 7, 9, 0, 0]);
    }

    #[test]
    fn an_old_member_gets_and_sends_its_own_texts() {
        let sent = report(&["majority: if the leader fails, x", "clock: y", "fork: z"]);
        assert!(needs_types(&sent) && !needs_types(&report(&["engine: x", "da: y"])));
        let old = to_old_form(sent);
        assert_eq!(old.reasons, ["connections: if the leader fails, x", "settings: y"]);
        let kinds: Vec<_> = received(&question::status(old, true).request).kinds().collect();
        assert_eq!(kinds, [Kind::Majority, Kind::Settings]);
    }

    #[test]
    fn no_wording_changes_the_kind_of_a_reason() {
        let misleading = report(&["connections: if the leader fails, x"]);
        assert!(needs_types(&misleading));
        assert_eq!(received(&question::typed_status(misleading.clone()).request), misleading);
        let old = to_old_form(report(&["majority: other words"]));
        let kinds: Vec<_> = received(&question::status(old, true).request).kinds().collect();
        assert_eq!(kinds, [Kind::Majority]);
    }

    #[test]
    fn reasons_of_a_later_release_fall_back_and_are_bounded() {
        let later = |fallback: Option<&str>| SentReason {
            kind: "later".to_owned(),
            fallback: fallback.map(str::to_owned),
            text: "x".repeat(999),
        };
        let reasons = [vec![later(None)], vec![later(Some("da")); 20]].concat();
        let status = TypedStatus { reasons, ..report(&[]).into() };
        let condition = received(&Inquiry::Query(Query::Status(Box::new(status))).encode());
        assert_eq!(condition.reasons, vec![format!("da: {}", "x".repeat(196)); 8]);
    }
}
