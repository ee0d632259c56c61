//! Build hints, which save the followers' engines from rebuilding a committed block.
//!
//! An engine that builds a block executes its transactions twice. An engine that only verifies an already
//! built block executes them once. The leader's engine therefore sends a hint to the messenger as soon as it has built
//! a block, and Raft forwards the hint to the other members.
//!
//! Hints are only an optimisation. If a hint is missing or wrong, the engine builds the block from the
//! committed transactions. Lost hints are not resent.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::types::{Hash, Height};

/// Maximum size of a hint in bytes. From Amsterdam on, an Ethereum block's hint has its access list, which takes up to
/// 2 MB in hex for 60 million gas.
pub(crate) const MAX_HINT: usize = 4 << 20;

/// The parts of a block built by the leader's engine, other than the transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildHint {
    /// The height of the committed block.
    pub height: Height,
    /// The header hash of the committed block.
    pub block: Hash,
    /// The hint in the engine's own format. If the leader has no hint for the block, it sends `None`, so that
    /// the other members stop waiting.
    pub built: Option<Bytes>,
}

impl BuildHint {
    /// Returns the size of `built`.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.built.as_ref().map_or(0, Bytes::len)
    }

    /// Discards `built` if it exceeds `MAX_HINT`.
    pub fn shorten(&mut self) {
        self.built.take_if(|built| built.len() > MAX_HINT);
    }
}

/// Send a hint to the other members. Sent by the engine to the messenger, which drops it unless this node is the
/// leader.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ShareHint(pub BuildHint);

/// A hint arrived from the leader. Sent by Raft to the engine.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct HintShared(pub BuildHint);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oversized_hint_is_discarded() {
        let of = |bytes: usize| BuildHint { built: Some(vec![7; bytes].into()), ..BuildHint::default() };
        let shortened = |mut hint: BuildHint| {
            hint.shorten();
            hint.built.map(|built| built.len())
        };
        assert_eq!([of(MAX_HINT), of(MAX_HINT + 1)].map(shortened), [Some(MAX_HINT), None]);
    }
}
