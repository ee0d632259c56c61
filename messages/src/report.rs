//! Reports on the leader's DA submissions, so that every member can display them.
//!
//! The DA submitter sends reports to the messenger, which forwards them to the other members. Each member's journal
//! keeps the newest reports. Reports are only informational, so lost ones are not resent. A lasting problem is
//! repeated.

use actix::Message;
use serde::{Deserialize, Serialize};

use crate::command::Lane;
use crate::types::{DaHeight, Hash, Height, MemberId, Timestamp};

/// Maximum number of commitments in a report.
pub const MAX_COMMITMENTS: usize = 16;
/// Maximum length of each string in a report, in bytes.
const MAX_TEXT: usize = 300;

/// A submission ended, or the DA layer's health changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub struct DaReport {
    /// The reason why blocks do not reach DA. `None` if posting works.
    pub trouble: Option<String>,
    /// The submission that ended. `None` if only `trouble` changed.
    pub submission: Option<Submission>,
}

/// A successful or failed submission to DA.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// The time at which the submission ended.
    pub time: Timestamp,
    pub lane: Lane,
    /// The height of the first block.
    pub from: Height,
    /// The height of the last block.
    pub to: Height,
    /// The number of blobs sent. Zero if the attempt failed before sending.
    pub blobs: u64,
    /// The total size of the blobs.
    pub bytes: u64,
    /// The configured gas price. Empty if the DA node chooses the price.
    pub gas_price: String,
    pub outcome: Outcome,
}

/// The result of a submission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The DA layer included the blobs.
    Included {
        /// The height of the DA block that holds the blobs.
        da_height: DaHeight,
        /// The commitments of the first blobs, up to `MAX_COMMITMENTS`.
        commitments: Vec<Hash>,
    },
    /// The DA layer refused the submission or did not reply.
    Failed {
        /// The `reason` label of the failure metric.
        reason: String,
        /// The error message.
        message: String,
    },
}

impl DaReport {
    /// Truncates the strings and the list of commitments to their limits.
    pub fn shorten(&mut self) {
        self.trouble.iter_mut().for_each(truncate_text);
        match self.submission.as_mut().map(|submission| (&mut submission.outcome, &mut submission.gas_price))
        {
            Some((Outcome::Included { commitments, .. }, price)) => {
                commitments.truncate(MAX_COMMITMENTS);
                truncate_text(price);
            }
            Some((Outcome::Failed { reason, message }, price)) => {
                [reason, message, price].into_iter().for_each(truncate_text)
            }
            None => {}
        }
    }
}

fn truncate_text(text: &mut String) {
    let end = (0..=MAX_TEXT.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    text.truncate(end.unwrap_or_default());
}

/// A member's DA submitter produced a report. Sent by Raft to the journal on every member.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct DaReported {
    pub by: MemberId,
    pub report: DaReport,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_cut_to_its_limits() {
        let outcome = Outcome::Included { da_height: DaHeight(1), commitments: vec![Hash::default(); 99] };
        let submission = Submission {
            time: Timestamp(1),
            lane: Lane::Header,
            from: Height(1),
            to: Height(2),
            blobs: 99,
            bytes: 9_900,
            gas_price: String::new(),
            outcome,
        };
        let mut report = DaReport { trouble: Some("ä".repeat(200)), submission: Some(submission) };
        report.shorten();
        assert_eq!(report.trouble, Some("ä".repeat(150)));
        let Some(Submission { outcome: Outcome::Included { commitments, .. }, .. }) = report.submission
        else {
            panic!("it is still a submission");
        };
        assert_eq!(commitments.len(), MAX_COMMITMENTS);
    }
}
