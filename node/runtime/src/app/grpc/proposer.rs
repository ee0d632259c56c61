//! The next proposer, which a gRPC engine names in its response to a block. It is stored in the block's record.

use std::sync::Arc;

use baton_messages::chain::Block;
use baton_messages::engine::EngineError;
use baton_messages::types::{Hash, Height};
use baton_messages::wire::executor::ExecuteTxsResponse;
use baton_storage::StoreError;

use super::execution::{Remote, unavailable};

/// Reads a committed block.
pub(super) type ReadBlock = Box<dyn Fn(Height) -> Result<Option<Arc<Block>>, StoreError> + Send>;

/// Returns the proposer that a response names, if any.
pub(super) fn named(response: &ExecuteTxsResponse) -> Result<Option<Hash>, EngineError> {
    match &response.next_proposer_address[..] {
        [] => Ok(None),
        address => address.try_into().map(|address| Some(Hash(address))).map_err(|_| {
            unavailable(format!(
                "the engine's next_proposer_address has {} bytes: it must be empty, or the 32 bytes of the public key's SHA-256",
                address.len()
            ))
        }),
    }
}

impl Remote {
    /// Returns the proposer that the engine has named after the block at `height`.
    pub(super) async fn recorded_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        if height <= self.before_first() {
            return Ok(None);
        }
        // A rollback leaves the records of the reverted blocks in the store.
        let is_executed = self.records.head()?.is_some_and(|head| height.0 <= head.height);
        if is_executed && let Some(recorded) = self.records.executed(height)? {
            return Ok(recorded.next_proposer);
        }
        if self.session.as_ref().is_none_or(|session| session.at.height != height) {
            return Err(unavailable(format!("block {height} is not the engine's last block")));
        }
        // A crash has lost the response. The engine repeats it when it receives its last block again.
        let missing = || {
            unavailable(format!(
                "the next proposer is unknown: this node lacks block {height}, the engine's last"
            ))
        };
        let block = (self.blocks)(height)?.ok_or_else(missing)?;
        self.execute(&block).await?;
        Ok(self.records.executed(height)?.ok_or_else(missing)?.next_proposer)
    }
}
