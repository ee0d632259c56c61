//! The record of the DA network that holds the chain (ADR 66).

use actix::Message;

use crate::types::DaHeight;

/// Maximum length of a network's id, in bytes.
pub const MAX_NETWORK_ID_BYTES: usize = 128;

/// Number of DA blocks beyond which a lower height is taken for another network's, and not for a delay.
const MAX_DELAY_BLOCKS: u64 = 1_000;

/// Returns whether `height` is known, and too far below `expected` to be of the same network.
#[must_use]
pub const fn is_far_below(height: DaHeight, expected: DaHeight) -> bool {
    height.0 > 0 && height.0.saturating_add(MAX_DELAY_BLOCKS) < expected.0
}

/// The relation between a DA node's network and the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The network is the recorded one or, without a record, has the last final header.
    Holds,
    /// Nothing shows where the chain is: it is new, or the DA node cannot serve that header's block.
    Unknown,
    /// The chain is elsewhere, and may move here.
    Destination,
    /// The chain is elsewhere.
    Foreign,
}

/// This member's DA node has named its network.
///
/// Sent to Raft after every head. The leader records the network if it may; a repeat is the retry.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct DaNetworkSeen {
    pub id: String,
    pub standing: Standing,
}
