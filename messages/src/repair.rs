//! The membership changes with which a cluster repairs itself.

use actix::Message;

use crate::cluster::ChangeError;
use crate::types::{LogIndex, MemberId};

/// One step of a repair. It has ids, because two disks of one machine have the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// Add the node that has this silent member's name and address, but another disk, as a learner.
    Readmit(MemberId),
    /// Give a silent voter's vote to a learner, in one joint change. The voter becomes a learner.
    Swap { old: MemberId, new: MemberId },
    /// Like `Swap`, for a voter that replies: it is sick, or holds the vote of a preferred member.
    Relieve { old: MemberId, new: MemberId },
    /// Remove a silent learner.
    Forget(MemberId),
}

/// Carry out a step, and reply with the new config version.
///
/// Sent by the supervisor to Raft on the leader. A repeat is refused, because the version has changed.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<LogIndex, ChangeError>")]
pub struct RepairMembers {
    pub step: Repair,
    /// The config version on which the decision rests.
    pub version: LogIndex,
}

impl RepairMembers {
    /// Creates the message.
    #[must_use]
    pub const fn new(step: Repair, version: LogIndex) -> Self {
        Self { step, version }
    }
}
