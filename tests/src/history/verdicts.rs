//! Every good verdict that an operator acts on (P14). Histories of the kind `verdicts` must act on each one.
//!
//! The match is exhaustive, so a new answer to a command does not compile until it is classified here.

use baton_web::admin::protocol::Answer;
use baton_web::admin::status::behind;

use super::coverage::listed;

listed! {
    /// A claim of a member, on which an operator acts.
    Verdict {
        /// The chain continues without this member.
        CanStop,
        /// The chain continues if this number of voters fail.
        HasSpareVoters,
        /// This member can take over.
        CaughtUp,
        /// This member serves clients. The verdict comes from `/health/ready`, and not from a command.
        Ready,
        /// The target can lead.
        CanHandOff,
        /// A learner can take a voter's place, and the old machine is safe to remove.
        CanReplace,
        /// No further block is made.
        Paused,
        /// Blocks are made again.
        Resumed,
        /// The blocks will be on DA again.
        Reposting,
    }
}

impl Verdict {
    /// Returns the verdicts in an answer.
    pub(crate) fn given_by(answer: &Answer) -> Vec<Self> {
        match answer {
            Answer::Status(status) => {
                let mut verdicts = vec![];
                if behind(status).is_none() {
                    verdicts.push(Self::CaughtUp);
                }
                if status.spare_voters > Some(0) {
                    verdicts.push(Self::HasSpareVoters);
                }
                verdicts
            }
            Answer::CanStop | Answer::Stopping => vec![Self::CanStop],
            Answer::HandOffPrepared(_) | Answer::HandedOff { .. } => vec![Self::CanHandOff],
            Answer::WouldChange(_) | Answer::Changed { .. } => vec![Self::CanReplace],
            Answer::Paused => vec![Self::Paused],
            Answer::Resumed => vec![Self::Resumed],
            Answer::Reposting { .. } => vec![Self::Reposting],
            // These need files, keys or a pool that only a process has, so the process tests act on them.
            Answer::Checkpoint { .. } | Answer::Keys(_) | Answer::KeyProof(_) | Answer::Outcomes(_) => vec![],
            // These report data or a write, and promise nothing about a later step.
            Answer::Settings(_)
            | Answer::History(_)
            | Answer::Timing(_)
            | Answer::LogLevel { .. }
            | Answer::SnapshotBegun { .. }
            | Answer::Queue(_)
            | Answer::SettingsAdopted { .. }
            | Answer::Finalized
            | Answer::RootTrusted { .. }
            | Answer::Roster(_)
            | Answer::Retention(_)
            | Answer::Diagnostics(_)
            | Answer::Amended(_)
            | Answer::Amendments(_)
            | Answer::Refused(_) => vec![],
        }
    }
}
