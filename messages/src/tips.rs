//! Messages that confirm a member's tip, and that expose forks (ADR 55).

use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use serde::{Deserialize, Serialize};

use crate::chain::SignedHeader;
use crate::types::{Hash, Height};

/// A member's account of its chain. Its encoding is part of the protocol between members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TipReport {
    /// The last applied height.
    pub tip: Height,
    /// A committed block for the receiver to compare.
    pub block: Option<(Height, Hash)>,
    /// Whether the member is confirmed, and has had a leader recently.
    pub vouches: bool,
}

/// Compare another member's chain with this node's, and reply with the highest block that both may have.
///
/// Sent by Raft to the tip verifier.
#[derive(Clone, Debug, Default, Message)]
#[rtype(result = "TipReport")]
pub struct MemberTip {
    pub name: String,
    pub is_voter: bool,
    pub is_witness: bool,
    pub report: TipReport,
    /// Present during a pause and while no member vouches.
    pub evidence: Option<DaEvidence>,
}

/// What a member's DA node has shown it. Its encoding is part of the protocol between members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaEvidence {
    /// The height of the last block in the member's log, which may be uncommitted.
    pub log_end: Height,
    /// A header that the member's chain lacks. The receiver verifies it.
    pub header: Option<SignedHeader>,
    /// Whether the member has found nothing above `header`, or above its tip if there is no header.
    pub is_highest: bool,
    /// Whether the member has yet to read up to its DA node's head.
    pub is_pending: bool,
    /// The highest tip of a voter that the member knows of. The protocol carries it beside the other fields.
    #[serde(skip)]
    pub voters_tip: Height,
}

/// Return this node's evidence for another member. Sent by Raft to the tip verifier.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "DaEvidence")]
pub struct GetDaEvidence;

/// Read DA anew for the leader's check of a resume, and return the evidence so far.
///
/// Sent by Raft to a follower's tip verifier. The first request of a check starts the read. The evidence is pending until
/// that read has ended.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "DaEvidence")]
pub struct GetFreshEvidence {
    pub check: Hash,
}

/// Have every other member read DA anew. Sent by the leader's tip verifier to the messenger.
///
/// The reply omits the members that cannot be reached. Evidence that is not complete `within` this time is pending.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Vec<DaEvidence>")]
pub struct CollectFreshEvidence {
    /// A value that no earlier check has used.
    pub check: Hash,
    pub within: Duration,
}

/// Repeat the check of a resume that waits for DA, and record its result. Sent by the leader's tip verifier to Raft.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<(), crate::cluster::ChangeError>")]
pub struct FinishResume;

/// Check that a paused chain has not continued elsewhere. Sent by Raft to the leader's tip verifier.
///
/// The reply is `Refused` if a source contradicts the chain, and `Unconfirmed` if it needs DA, which is unavailable.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<(), crate::cluster::ChangeError>")]
pub struct CheckResume {
    /// Time after which the reply is `InProgress`. The check continues, and the next request gets its result.
    pub within: Duration,
}

/// Exchange reports with the other members. Sent by the tip verifier to the messenger, which replies `None` while
/// it is stopped.
#[derive(Clone, Copy, Debug, Default, Message)]
#[rtype(result = "Option<TipSurvey>")]
pub struct SurveyTips {
    pub own: TipReport,
}

/// What the cluster knows about this node's tip.
#[derive(Clone, Debug, Default)]
pub struct TipSurvey {
    /// The replies. Members that deny the request or reply late are omitted.
    pub members: Vec<MemberTip>,
    /// Whether this node leads, and a quorum acknowledges it.
    pub leads: bool,
    /// Whether another member leads this node.
    pub follows: bool,
    /// Whether the members that could elect this node have yet to reply.
    pub lacks_voters: bool,
    /// Whether a leader has recently sent entries in place of those that this node has committed.
    pub is_contradicted: bool,
    /// Whether a member refuses this node, because it has met a later run of its store.
    pub is_outlived: bool,
    /// Whether the cluster has a vote record that this node has yet to read.
    pub is_record_unread: bool,
    /// Whether the vote record names a log entry that this node lacks.
    pub is_record_ahead: bool,
    /// A description of this node's removal from the cluster, if it was removed.
    pub removal: Option<String>,
}

/// Select the witnesses that may get this member's vote. Sent by the tip verifier to Raft.
///
/// A witness reads no DA. Elected with an old log, it would replace committed entries that only an absent member has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum SupportWitnesses {
    /// The tip is confirmed, so Raft's own comparison of logs suffices.
    #[default]
    All,
    /// The names of those whose logs lack no block that this member has found.
    Only(Vec<String>),
    /// No candidate of any kind gets the vote, because this disk has forgotten the entries of a later run.
    Nobody,
}

/// A peer gossiped a second header for a height. Sent by the peer-to-peer actor to the tip verifier.
#[derive(Clone, Debug, Default, Message)]
#[rtype(result = "()")]
pub struct HeaderSeen {
    pub signed: Arc<SignedHeader>,
    /// A description of the source.
    pub source: String,
}

impl HeaderSeen {
    /// Creates the event.
    #[must_use]
    pub fn new(signed: SignedHeader, source: String) -> Self {
        Self { signed: Arc::new(signed), source }
    }
}

/// The doubt about this node's tip has changed. Sent by the tip verifier to the supervisor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct TipDoubted {
    /// The reason why this node must not produce, or `None` if it may.
    pub reason: Option<String>,
    /// Whether the node must not be a candidate either. Its first entry as leader could replace committed ones.
    pub abstains: bool,
    /// The state of the search for evidence, if a lack of evidence causes the doubt.
    pub search: Option<TipSearch>,
}

/// The search for evidence that confirms a tip.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TipSearch {
    Running,
    /// The search has found no evidence. `node.trust_tip` with this code overrules the doubt.
    Failed {
        code: String,
    },
}

impl TipDoubted {
    /// Creates a doubt.
    #[must_use]
    pub const fn new(reason: String, abstains: bool) -> Self {
        Self { reason: Some(reason), abstains, search: None }
    }
}
