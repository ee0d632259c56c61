//! Recovers typed reasons from the texts that members send before command version 4 is active.

use baton_messages::cluster::DiskSpace;
use baton_messages::reason::{Kind, Reason};
use baton_messages::supervisor::LOW_DISK_MARKER;

use super::denial::Denial;

/// The words by which version 0.2.0 distinguishes [`Kind::Majority`] from [`Kind::Connections`].
const MAJORITY_MARKER: &str = "if the leader fails, ";

/// Returns the kind of a reason in a report without types.
pub(crate) fn kind(reason: &Reason) -> Kind {
    if reason.kind == Kind::Connections && reason.text.starts_with(MAJORITY_MARKER) {
        Kind::Majority
    } else {
        reason.kind
    }
}

/// Returns the text of a reason for a report without types.
pub(crate) fn text(reason: Reason) -> String {
    if reason.kind == Kind::Majority && !reason.text.starts_with(MAJORITY_MARKER) {
        format!("{MAJORITY_MARKER}{}", reason.text)
    } else {
        reason.text
    }
}

/// Returns the disk space that the reasons of a status report describe.
pub(crate) fn disk_space(reasons: &[String]) -> DiskSpace {
    if reasons.iter().any(|reason| reason.contains(LOW_DISK_MARKER)) {
        DiskSpace::Low
    } else {
        DiskSpace::Enough
    }
}

/// Returns the denial that the error text of a call describes.
pub(crate) fn denial(reason: &str) -> Option<Denial> {
    Denial::ALL.into_iter().find(|denial| denial.matches_text(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_denials_of_earlier_versions_are_recognised() {
        let stranger = "the caller's storage is not in the membership: add it as a learner first";
        let reverted =
            "the caller's disk was put back to an earlier state: wipe it and add the node anew: since";
        assert_eq!(denial(stranger), Some(Denial::Stranger));
        assert_eq!(denial(reverted), Some(Denial::Reverted));
        assert_eq!(denial("invalid reply"), None);
    }
}
