//! The results of building a block on the Ethereum client.

use alloy_primitives::B256;
use baton_messages::engine::EngineError;

use super::unavailable;

/// The skip reason for a transaction that the client omitted from its payload.
pub(super) const LEFT_OUT: &str = "the engine left it out: it cannot run in this block";

/// The result of executing a block on the client.
pub(super) struct BlockOutcome {
    pub(super) hash: B256,
    pub(super) root: B256,
    /// One entry per transaction: the reason it was skipped, or `None` if it is in the client's block.
    pub(super) skipped: Vec<Option<String>>,
    /// Whether the client already had the block.
    pub(super) is_known: bool,
}

/// An error of `search`, the function that finds the transactions that the client rejects. `search` needs an
/// error type that implements `From<String>`, so this type wraps `EngineError`.
pub(super) struct SearchError(pub(super) EngineError);

impl From<String> for SearchError {
    fn from(reason: String) -> Self {
        Self(unavailable(format!("the engine cannot build a block: {reason}")))
    }
}
