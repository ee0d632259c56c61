//! The reasons for denying a request of another node.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The reason why a request is denied. Also used as a metric label.
///
/// Members send this enum to each other, so new variants go at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Denial {
    /// The request cannot be decoded or is invalid.
    Malformed,
    /// The request is for another cluster.
    OtherCluster,
    /// The caller is not a member.
    Stranger,
    /// The caller requests votes, but is not a voter.
    NotVoter,
    /// The caller uses another member's id or disk.
    Impostor,
    /// The caller's disk has lost acknowledged entries.
    Reverted,
    /// Raft is not running on this node.
    Stopped,
    /// This node is already serving too many requests.
    Busy,
}

impl Denial {
    /// All variants.
    pub const ALL: [Self; 8] = [
        Self::Malformed,
        Self::OtherCluster,
        Self::Stranger,
        Self::NotVoter,
        Self::Impostor,
        Self::Reverted,
        Self::Stopped,
        Self::Busy,
    ];

    /// Returns the metric label.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::OtherCluster => "other_cluster",
            Self::Stranger => "stranger",
            Self::NotVoter => "not_voter",
            Self::Impostor => "impostor",
            Self::Reverted => "reverted",
            Self::Stopped => "stopped",
            Self::Busy => "busy",
        }
    }
}

impl fmt::Display for Denial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "the bytes are no call that this version of baton knows",
            Self::OtherCluster => "this node belongs to another cluster",
            Self::Stranger => "the caller's storage is not in the membership: add it as a learner first",
            Self::NotVoter => "the caller does not vote",
            Self::Impostor => "the caller speaks in the name of another member",
            Self::Reverted => {
                "the caller's disk was put back to an earlier state: wipe it and add the node anew"
            }
            Self::Stopped => "raft does not run here now",
            Self::Busy => "too much is being served already",
        })
    }
}
