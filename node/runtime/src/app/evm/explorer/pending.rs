//! Looks up a transaction by its Ethereum hash. If it is not mined, its sheet shows why it waits or was dropped.

use alloy_primitives::B256;
use baton_eth_rpc::error::RpcError;
use baton_evm_engine::rules::ev_tx::hash_of;
use baton_messages::types::Height;
use serde_json::json;

use super::Accounts;
use super::answers::Status;
use super::cells::field;
use super::transaction::describe;
use crate::explorer::{Cell, Located, Part, Sheet, State, reading};

impl Accounts {
    pub(super) async fn lookup(&self, hash: B256) -> Result<Option<Located>, RpcError> {
        let status = self.query("baton_getTransactionStatus", json!([hash])).await?;
        if let Status::Mined { block_number } = &status {
            let (reader, height) = (self.reader.clone(), Height(block_number.to()));
            // The index counts skipped transactions too, unlike `transactionIndex`.
            let index = reading(move || {
                let block = reader.block(height)?;
                Ok(block.and_then(|block| block.txs().iter().position(|tx| hash_of(&tx.0) == hash)))
            });
            if let Some(index) = index.await? {
                return Ok(Some(Located::InBlock(height, index)));
            }
        }
        let Some(state) = state(&status) else { return Ok(None) };
        // The status is worth showing without the content, which is gone after a drop.
        let tx = self.transaction(hash).await.ok().flatten();
        let Part { mut fields, tables } =
            tx.map(|tx| describe(&tx, None, &self.network.coin)).unwrap_or_default();
        fields.splice(..0, [field("Status", state), field("Ethereum hash", Cell::code(hash.to_string()))]);
        // The sheet stays live after a drop, because the transaction can be resent, or mined from another member's queue.
        let sheet = Sheet { title: "Transaction".to_owned(), fields, tables, live: true, go: None };
        Ok(Some(Located::Elsewhere(sheet)))
    }
}

/// Describes the status of a transaction that is in no stored block. Returns `None` if it is unknown.
fn state(status: &Status) -> Option<Cell> {
    Some(match status {
        Status::Ready { reason } => {
            Cell::text(format!("ready: {}", reason.as_deref().unwrap_or("waiting for a block")))
                .state(State::Waits)
        }
        Status::Waiting { reason } => Cell::text(format!("waiting: {reason}")).state(State::Waits),
        Status::Dropped { reason } => Cell::text(format!("dropped: {reason}")).state(State::Failed),
        Status::Mined { block_number } => {
            Cell::text(format!("mined in block {block_number}, which this node lacks")).state(State::Waits)
        }
        Status::Unknown => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sheet_shows_why_a_transaction_waits_or_was_dropped() {
        let shown = |status| state(&serde_json::from_value(status).unwrap());
        let waiting = json!({ "status": "waiting", "reason": "a gap" });
        assert_eq!(shown(waiting), Some(Cell::text("waiting: a gap").state(State::Waits)));
        let dropped = json!({ "status": "dropped", "cause": "evicted", "reason": "a full pool" });
        assert_eq!(shown(dropped), Some(Cell::text("dropped: a full pool").state(State::Failed)));
        assert_eq!(shown(json!({ "status": "unknown" })), None);
    }
}
