//! The reasons why a node is not ready or must not be treated as the leader.
//!
//! Their texts appear in `/health/ready`, `/health/leader`, `/status` and the metric `evnode_node_unready`.
//! `docs/reference/http.md` lists them.

use std::time::Duration;

use baton_messages::cluster::LeaderHint;
use baton_messages::reads::ReadError;
use baton_messages::reason::Reason;
use baton_messages::types::{Height, Term};

/// The prefix of the reasons that are caused by a missing quorum. These reasons persist until a quorum is
/// reachable again.
pub const NO_QUORUM: &str = "no quorum";

/// A reason why a node is not ready.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unready {
    /// The store failed.
    #[error("storage error: {0}")]
    Storage(String),
    /// The store has no blocks yet.
    #[error("no blocks yet")]
    NoBlocks,
    /// An actor is stuck.
    #[error("{0} does not answer")]
    NoReply(&'static str),
    /// No leader is known in this term, or its heartbeats have stopped.
    #[error("{NO_QUORUM}: no leader is known in term {0}")]
    NoLeader(Term),
    /// Too few of this number of voters have sent a recent status report.
    #[error("{NO_QUORUM}: no majority of the {0} voters is connected to this node")]
    QuorumLost(usize),
    /// A consistent read has timed out, and the node has not caught up since. It remains eligible.
    #[error("reads fail: {0}")]
    Reads(ReadError),
    /// The node is not eligible.
    #[error("{0}")]
    Ineligible(Reason),
    /// This node is the leader, but production is paused.
    #[error("not producing: {0}")]
    Paused(String),
    /// This node is the leader, but has no grant yet.
    #[error("not producing: no grant yet for this term")]
    NoGrant,
    /// This node is the leader, and its newest block is too old. The text starts with ev-node's message.
    #[error(
        "aggregator not producing blocks at expected rate: the last one is {} old",
        crate::units::age(*.0)
    )]
    Late(Duration),
    /// A problem reported by the observer of a full or light node.
    #[error("{0}")]
    Following(String),
    /// A restored sequencer is still catching up and does not produce yet.
    #[error("produces nothing yet: {0}")]
    CatchingUp(String),
    /// The DA layer, which is this node's only source of blocks, cannot be read.
    #[error("the DA layer cannot be read: {0}")]
    Da(String),
    /// The node is missing too many blocks.
    #[error("{} blocks behind: {tip} of {highest}", highest.0.saturating_sub(tip.0))]
    Behind {
        /// Height of this node's newest block.
        tip: Height,
        /// Height of the newest known block.
        highest: Height,
    },
    /// Too many DA blocks are unread. They may contain blocks of this chain that the node does not know
    /// about.
    #[error("{0} DA blocks are not read yet")]
    DaUnread(u64),
    /// A full or light node has received no recent block, and may have missed some.
    #[error("the last block is {} old, and no source confirms that the chain ends there", crate::units::age(*.0))]
    Old(Duration),
}

/// A reason why clients must not treat a node as the leader.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotLeading {
    /// This node is a full or light node.
    #[error("this node follows the chain and is not a member of the cluster")]
    Follows,
    /// An actor is stuck.
    #[error("{0} does not answer")]
    NoReply(&'static str),
    /// No leader is known in this term.
    #[error("no leader is known in term {0}")]
    NoLeader(Term),
    /// Another member is the leader.
    #[error("{}", named(.0))]
    Other(LeaderHint),
    /// This node is the leader, but is not producing.
    #[error("this node leads term {term} and does not produce: {reason}")]
    Idle { term: Term, reason: String },
    /// No quorum acknowledges this leader, so the other members may have elected a new one.
    #[error("{NO_QUORUM} confirms this leader now")]
    NoQuorum,
}

fn named(leader: &LeaderHint) -> String {
    let at = |what: &str, address: &str| match address {
        "" => String::new(),
        address => format!(", {what} {address}"),
    };
    let (rpc, intake) = (at("rpc", &leader.rpc), at("intake", &leader.intake));
    format!("{} leads in term {}{rpc}{intake}", leader.name, leader.term)
}
