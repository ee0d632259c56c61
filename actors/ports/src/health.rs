//! The terms and limits of health that the actors and the servers share.

use std::time::Duration;

use actix::Message;
use baton_messages::reason::{Effect, Ends, Kind};

/// Lower bound for the time without a message after which a member is silent.
pub const MIN_SILENCE: Duration = Duration::from_secs(1);

/// Maximum number of unread DA blocks at which the node counts as caught up.
pub const CAUGHT_UP_DA_LAG: u64 = 3;

/// Ineligibility reason for a node that has no vote. Either the other members do not count it as a voter, or
/// its disk was rolled back.
pub const NOT_A_VOTER: &str = "this node has no vote in the cluster";

/// Begins the text of [`Kind::Majority`]. Version 0.2.0 recognises that reason by these words.
#[doc(hidden)]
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
}

impl Part {
    /// All variants.
    pub const ALL: [Self; 15] = [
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
        }
    }

    /// Decodes the component of an ineligibility reason, which status reports carry as `name: description`.
    #[must_use]
    pub fn of_reason(reason: &str) -> Option<Self> {
        let name = reason.split(':').next()?;
        Self::ALL.into_iter().find(|part| part.name() == name)
    }

    /// Returns whether a problem with this component ends a grant.
    ///
    /// With the other problems, the leader keeps producing until it can hand off to a healthier member.
    #[must_use]
    pub const fn ends_grant(self) -> bool {
        self.kind().has(Effect::Stops)
    }
}

/// Returns whether an ineligibility reason is only advisory.
///
/// Differing settings are advisory, because they are normal during a rolling settings change. A member with
/// differing settings is not preferred as leader, but can still take over (hazard D11). So can a member with a deadline.
#[must_use]
pub fn is_advisory(reason: &str) -> bool {
    !Kind::of(reason).is_obstacle()
}

/// Returns whether an ineligibility reason usually lasts until something is repaired, unlike a lag.
#[must_use]
pub fn needs_repair(reason: &str) -> bool {
    let kind = Kind::of(reason);
    kind.is_obstacle() && kind.row().ends == Ends::OnRepair
}

/// A periodic test of something that a takeover needs, but that a follower does not use (ADR 67).
///
/// Unlike a [`Part`], it never ends a grant or affects readiness, because all members may fail it together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Check {
    /// New connections to the other voters.
    Connections,
    /// This member's DA node and account.
    Da,
    /// The time until something expires or fills up.
    Deadline,
}

impl Check {
    /// Returns the label with which the check's reasons begin.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.kind().name()
    }

    /// Returns the kind of this check's reasons.
    #[must_use]
    pub const fn kind(self) -> Kind {
        match self {
            Self::Connections => Kind::Connections,
            Self::Da => Kind::Da,
            Self::Deadline => Kind::Deadline,
        }
    }

    /// Decodes the check of a reason, like [`Part::of_reason`].
    #[must_use]
    pub fn of_reason(reason: &str) -> Option<Self> {
        let name = reason.split(':').next()?;
        [Self::Connections, Self::Da, Self::Deadline].into_iter().find(|check| check.name() == name)
    }

    /// Returns whether one of a member's reasons comes from this check.
    #[must_use]
    pub fn is_among(self, reasons: &[String]) -> bool {
        reasons.iter().any(|reason| Self::of_reason(reason) == Some(self))
    }

    /// Returns the result of one run, which has passed if there are no `problems`.
    pub fn found(self, problems: impl IntoIterator<Item = String>) -> Checked {
        let reasons = problems.into_iter().map(|problem| format!("{}: {problem}", self.name()));
        Checked { check: self, reasons: reasons.collect() }
    }
}

/// A check has run. Sent to the supervisor, where it replaces the check's previous result.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
#[non_exhaustive]
pub struct Checked {
    pub check: Check,
    pub reasons: Vec<String>,
}
