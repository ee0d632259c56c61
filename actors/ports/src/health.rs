//! The terms and limits of health that the actors and the servers share.

use std::time::Duration;

use baton_messages::reason::Kind;

/// Lower bound for the time without a message after which a member is silent.
pub const MIN_SILENCE: Duration = Duration::from_secs(1);

/// Returns the time without a message after which a member is silent. It is longer than a failover.
#[must_use]
pub fn silent_after(election_max: Duration) -> Duration {
    MIN_SILENCE.max(election_max * 2)
}

/// Maximum number of unread DA blocks at which the node counts as caught up.
pub const CAUGHT_UP_DA_LAG: u64 = 3;

/// Ineligibility reason for a node that has no vote. Either the other members do not count it as a voter, or
/// its disk was rolled back.
pub const NOT_A_VOTER: &str = "this node has no vote in the cluster";

/// Begins the text of [`Kind::Majority`].
pub const NEEDS_LEADER: &str = "if the leader fails, ";

/// A component or precondition whose failure makes this node ineligible. Each stands for a [`Kind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Raft and its store.
    Raft,
    /// The execution engine.
    Engine,
    /// Execution of committed blocks up to the tip.
    Execution,
    Disk,
    /// The storage thread.
    Storage,
    /// The bodies of old blocks.
    Bodies,
    /// The last block of the chain, after an import or a start.
    Takeover,
    /// A failure of the key or the guard that requires manual intervention.
    Signer,
    /// A refusal by the guard that may clear by itself while the node produces blocks.
    Guard,
    /// A key that the chain needs is missing, or its external signer is unavailable.
    Key,
    /// Timely production of blocks that are due.
    Progress,
    /// Settings that must be equal on all members.
    Settings,
    /// The settings that determine the next block's results.
    Rules,
    Witness,
    /// This node's status as a voter.
    Vote,
    /// The engine's last state root.
    WrongRoot,
}

impl Part {
    /// All variants.
    pub const ALL: [Self; 16] = [
        Self::Raft,
        Self::Engine,
        Self::Execution,
        Self::Disk,
        Self::Storage,
        Self::Bodies,
        Self::Takeover,
        Self::Signer,
        Self::Guard,
        Self::Key,
        Self::Progress,
        Self::Settings,
        Self::Rules,
        Self::Witness,
        Self::Vote,
        Self::WrongRoot,
    ];

    /// Returns the label used in logs, metrics and status output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.kind().name()
    }

    /// Returns the kind of this component's reasons.
    #[must_use]
    pub const fn kind(self) -> Kind {
        match self {
            Self::Raft => Kind::Raft,
            Self::Engine => Kind::Engine,
            Self::Execution => Kind::Execution,
            Self::Disk => Kind::Disk,
            Self::Storage => Kind::Storage,
            Self::Bodies => Kind::Bodies,
            Self::Takeover => Kind::Takeover,
            Self::Signer => Kind::Signer,
            Self::Guard => Kind::Guard,
            Self::Key => Kind::Key,
            Self::Progress => Kind::Progress,
            Self::Settings => Kind::Settings,
            Self::Rules => Kind::Rules,
            Self::Witness => Kind::Witness,
            Self::Vote => Kind::Vote,
            Self::WrongRoot => Kind::WrongRoot,
        }
    }
}
