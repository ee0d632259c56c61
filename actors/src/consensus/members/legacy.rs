//! Reads the forms that 0.6.0 sends and this release does not, and the denial that reveals an even older release.
//!
//! This module ends with the support for members of 0.6.0.

use baton_messages::cluster::{Condition, DiskSpace};
use baton_messages::codec::{self, CodecError};
use baton_messages::supervisor::LOW_DISK_MARKER;

use super::transport::CallError;
use super::wire::{Request, StatusReport};

/// The tag of a status report that has its disk space only in the text of a reason.
const CONDITION: u8 = 1;
/// The tag of [`Request::Clock`] if nothing follows, and otherwise of [`Request::Tip`].
const CLOCK_OR_TIP: u8 = 14;
/// The tag of a status report that is followed by its disk space.
const CONDITION_AND_SPACE: u8 = 22;

/// The start of the text with which those releases deny a request that they cannot decode.
const UNKNOWN_REQUEST: &str = "the bytes are no call that this version of baton knows";

/// Decodes a request. Returns `None` unless it has one of the old tags.
pub(crate) fn request(bytes: &[u8]) -> Option<Result<Request, CodecError>> {
    let status =
        |condition, space| Request::Status(StatusReport::truncated(Condition { space, ..condition }));
    Some(match bytes {
        [_, CONDITION, ..] => codec::decode::<(u8, Condition)>(bytes).map(|(_, condition)| {
            let is_low = condition.reasons.iter().any(|reason| reason.text.contains(LOW_DISK_MARKER));
            status(condition, if is_low { DiskSpace::Low } else { DiskSpace::Enough })
        }),
        [_, CONDITION_AND_SPACE, ..] => codec::decode::<(u8, Condition, DiskSpace)>(bytes)
            .map(|(_, condition, space)| status(condition, space)),
        [_, CLOCK_OR_TIP] => codec::decode::<u8>(bytes).map(|_| Request::Clock),
        [_, CLOCK_OR_TIP, ..] => codec::decode::<(u8, _)>(bytes).map(|(_, report)| Request::Tip(report)),
        _ => return None,
    })
}

/// Returns whether a node has denied a request because its release does not know it.
pub(crate) fn is_unknown_request(error: &CallError) -> bool {
    matches!(error, CallError::Denied(reason) if reason.starts_with(UNKNOWN_REQUEST))
}

#[cfg(test)]
mod tests {
    use baton_messages::reason::Reason;
    use baton_messages::tips::TipReport;
    use baton_messages::types::{Hash, Height, LogIndex, MemberId, Term};

    use super::*;
    use crate::consensus::members::denial::Denial;

    fn status(bytes: &[u8]) -> Condition {
        match request(bytes) {
            Some(Ok(Request::Status(StatusReport(condition)))) => condition,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn both_forms_of_a_status_report_are_read() {
        let condition = Condition {
            member: MemberId(1),
            boot: 2,
            term: Term(3),
            reasons: vec![Reason::decode("r")],
            witness: true,
            closing: false,
            silent: false,
            producing: true,
            tip: Height(4),
            executed: Height(5),
            last_log: LogIndex(6),
            last_log_term: Term(11),
            first_body: Height(7),
            command_version: 8,
            config: Hash([9; 32]),
            rpc: "h:1".into(),
            intake: "h:2".into(),
            space: DiskSpace::Enough,
            has_ended: false,
        };
        let fields = format!("010203010172010000010405060b0708{}03683a3103683a32", "09".repeat(32));
        let read = |text: String| status(&hex::decode(text).expect("hexadecimal"));
        assert_eq!(read(format!("0101{fields}")), condition);
        assert_eq!(read(format!("0116{fields}01")), Condition { space: DiskSpace::Low, ..condition });
    }

    #[test]
    fn only_a_report_without_disk_space_is_searched_for_it() {
        let worded =
            Condition { reasons: vec![Reason::decode("disk: 7 bytes are free")], ..Condition::default() };
        assert_eq!(status(&codec::encode(&(CONDITION, &worded))).space, DiskSpace::Low);
        let typed = codec::encode(&(CONDITION_AND_SPACE, &worded, DiskSpace::Enough));
        assert_eq!(status(&typed).space, DiskSpace::Enough);
    }

    #[test]
    fn an_oversized_status_report_is_truncated() {
        let sent = Condition { reasons: vec![Reason::from("ä".repeat(150)); 20], ..Condition::default() };
        let condition = status(&codec::encode(&(CONDITION, sent)));
        assert_eq!(condition.reasons, vec![Reason::from("ä".repeat(100)); 8]);
    }

    #[test]
    fn requests_for_the_clock_and_the_tip_are_read() {
        let report = TipReport { tip: Height(7), vouches: true, ..TipReport::default() };
        assert_eq!(request(&[1, 14]), Some(Ok(Request::Clock)));
        assert_eq!(request(&[1, 14, 7, 0, 1]), Some(Ok(Request::Tip(report))));
        assert!(matches!(request(&[1, 14, 7]), Some(Err(_))));
        assert_eq!(request(&[1, 26, 0]), None);
    }

    #[test]
    fn no_other_denial_is_taken_for_an_unknown_request() {
        for denial in Denial::ALL {
            let error = CallError::Denied(format!("{denial}: details"));
            assert_eq!(is_unknown_request(&error), denial == Denial::Malformed, "{denial:?}");
        }
    }
}
