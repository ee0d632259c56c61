//! The combined status of a node, used by RPC, health checks and the live status table.

use actix::Message;

use crate::cluster::ClusterView;
use crate::command::DaProgress;
use crate::follow::FollowView;
use crate::history::HistoryView;
use crate::raft::RaftView;
use crate::reads::ReadsView;
use crate::reason::Kind;
use crate::sequencer::QueueView;
use crate::signer::SignerView;
use crate::supervisor::SupervisorView;
use crate::types::Tip;

/// Get the node's status.
///
/// The actor that handles this message first queries the other actors. If one of them does not reply in time,
/// its part of the status is `None`.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "NodeStatus")]
pub struct GetNodeStatus;

/// An operator command changed the node's state.
///
/// Concurrent status requests normally share one query of the actors. Requests that arrive after this message
/// start a new query, so that they see the change.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct NodeChanged;

/// The combined status of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// The last applied block.
    pub tip: Tip,
    /// The DA progress in the applied state.
    pub da: DaProgress,
    /// The store's current error, if any. If set, `tip` and `da` are the last known values.
    pub store_trouble: Option<String>,
    pub raft: Option<RaftView>,
    pub supervisor: Option<SupervisorView>,
    pub queue: Option<QueueView>,
    pub signer: Option<SignerView>,
    /// The cluster as Raft sees it.
    pub cluster: Option<ClusterView>,
    /// The state of a member's reads.
    pub reads: Option<ReadsView>,
    /// The status of a full, light or other following node. `None` on cluster members.
    pub follow: Option<FollowView>,
    /// The extent of the engine's history. `None` if the engine keeps none.
    pub history: Option<HistoryView>,
    /// The progress of the archive. `None` if this node writes none.
    pub archive: Option<crate::archive::ArchiveView>,
}

impl NodeStatus {
    /// Describes this node's removal from its cluster, if it was removed: the members deny its vote, and it waits
    /// for a membership.
    #[must_use]
    pub fn removal(&self) -> Option<&str> {
        self.supervisor.as_ref()?.eligibility.reason(Kind::Vote)?;
        self.cluster.as_ref()?.waits_for.as_deref()
    }
}
