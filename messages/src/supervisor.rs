//! Messages to and from the supervisor, which manages failover.
//!
//! Only the supervisor starts and stops the producers: executor, reaper and DA submitter. Producers run under
//! a grant, which is valid for exactly one term.

use actix::Message;

use crate::pause::Pause;
use crate::reason::{Kind, Reason};
use crate::tips::TipSearch;
use crate::types::{Grant, Height, MemberId, Term};

/// Start producing. A producer is created for one grant and stops when that grant ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct StartProducing {
    pub grant: Grant,
}

/// Finish the block in flight, then stop producing.
///
/// Sent by the supervisor to a producer before a hand-off. The producer replies once its last proposal is
/// decided and, if the engine is available, executed. It proposes and records nothing after the reply. After
/// a timeout the supervisor drops the producer without waiting.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct StopProducing {
    /// The reason for stopping, used in the log, the metric and the status.
    pub reason: String,
}

/// Make a producer complete the requests that the end of the process would cut off, and begin no others.
///
/// Sent by the supervisor before a shutdown, while blocks are still produced. After a timeout the shutdown continues.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct Drain;

/// Make the DA submitter send the submissions that it has announced, and announce no other until the reply is dropped.
///
/// Sent by the supervisor at the start of a hand-off, while blocks are still produced. After a timeout the hand-off
/// continues.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Box<dyn std::fmt::Debug + Send>")]
pub struct HoldSubmissions;

/// Make a paused producer recheck immediately whether it can continue.
///
/// The supervisor sends this to the running producers when the block size limit changes. While a producer is
/// paused, the supervisor also sends it after other changes. If the message is lost, the producer notices the
/// change at its next periodic check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct CheckAgain {
    /// Maximum transaction bytes per block, if the DA layer's limit is below the configured one.
    pub max_block_bytes: Option<usize>,
}

/// A follower has received a block before it had executed the previous one.
///
/// The supervisor sends this to the executor for each such status report. Blocks then stay small for a while.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
#[non_exhaustive]
pub struct FollowerLagged {}

/// A substring of the reason that a member reports when its disk space is low. In one form of the status report
/// of 0.6.0, it is the only sign of that.
pub const LOW_DISK_MARKER: &str = "bytes are free";

/// The disk became full or unresponsive, or recovered. Sent by the node's disk watch.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct DiskHealthChanged {
    /// A description of the problem. `None` if the disk is healthy.
    pub trouble: Option<String>,
    /// Whether the problem is a lack of space.
    pub space: crate::cluster::DiskSpace,
}

/// Exit the process with code 70, because of a problem that requires manual intervention.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct IntegrityStop {
    /// A description of the problem and of the remedy.
    pub reason: String,
}

/// Shut down in order, starting with the producers. The reply is sent once they have stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct Shutdown;

/// Whether this node is eligible to produce blocks (P6).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Eligibility {
    /// The reasons why the node is not eligible. Empty if it is eligible.
    pub reasons: Vec<Reason>,
}

impl Eligibility {
    /// Returns the first reason of this kind.
    #[must_use]
    pub fn reason(&self, kind: Kind) -> Option<&Reason> {
        self.reasons.iter().find(|reason| reason.kind == kind)
    }
}

/// The supervisor's current state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SupervisorView {
    /// The active grant, if any.
    pub grant: Option<Grant>,
    /// The last executed height.
    pub executed: Height,
    pub eligibility: Eligibility,
    /// The reason why this node produces no blocks although it is the leader.
    pub pause: Option<String>,
    /// The operator's reason for pausing production in the whole cluster, if it is paused.
    pub paused: Option<Pause>,
    /// Whether this node is the leader but currently has no acknowledgement from a quorum.
    pub lease_lapsed: bool,
    /// Whether this node is a leader that cannot produce, and leads only until an eligible member takes over
    /// (P6).
    pub caretaker: bool,
    /// The reason why this leader has paused its heartbeats, if it has.
    pub silent: Option<String>,
    /// A description of the hand-off in progress, if any.
    pub hand_over: Option<String>,
    /// The most recent leader change after which the new leader produced a block.
    pub last_failover: Option<Failover>,
    /// The DA layer's current error, if any.
    pub da_trouble: Option<String>,
    /// The search for evidence, while this node's tip lacks any.
    pub tip_search: Option<TipSearch>,
}

/// A leader change as observed by this member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failover {
    /// The term of the new leader.
    pub term: Term,
    /// The cause of the change: `start` (no previous leader), `hand-off`, `silent` (the leader paused its
    /// heartbeats) or `lost` (the leader became unreachable).
    pub cause: &'static str,
    /// The time from the last sign of the old leader to the first block of the new leader, in milliseconds.
    pub took_ms: u64,
}

/// This node has learned which member leads a new term.
///
/// Sent by the supervisor to the journal. Within one run of the process, it is sent once for each pair of
/// term and leader.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct LeadershipAudited {
    pub term: Term,
    pub leader: MemberId,
    /// The cause of the change, as in `Failover::cause`.
    pub cause: &'static str,
}

/// Get the supervisor's current state.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "SupervisorView")]
pub struct GetSupervisorView;
