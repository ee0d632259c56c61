//! Transactions that are not mined, found by Ethereum hash or by sender, and why they wait or were dropped.

use alloy_primitives::{Address, B256, U256};
use baton_eth_rpc::Visibility;
use baton_eth_rpc::error::RpcError;
use baton_evm_engine::rules::ev_tx::hash_of;
use baton_messages::types::Height;
use baton_web::explorer::{Cell, Located, Part, Sheet, State, Table, reading};
use serde_json::json;

use super::Accounts;
use super::answers::{Pooled, Status, Transaction};
use super::cells::{account, brief, field, tx_link, unreadable};
use super::transaction::describe;

/// Number of an account's waiting transactions that its sheet lists. On a full node, each costs a request to a member.
const WAITING_ROWS: usize = 10;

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

    /// Returns the number of a sender's waiting transactions, and a table of those with the lowest nonces, which
    /// hold up the others. An error appears in place of the number, so that the rest of the sheet remains.
    pub(super) async fn waiting(&self, sender: Address) -> Part {
        let (count, tables) = match self.waiting_table(sender).await {
            Ok(None) => (Cell::text("none on this node"), vec![]),
            Ok(Some((count, table))) => (Cell::text(count.to_string()).state(State::Waits), vec![table]),
            Err(_) if self.network.visibility.get() == Visibility::Private => {
                (Cell::text("private: search for one by its hash"), vec![])
            }
            Err(error) => (unreadable(&error), vec![]),
        };
        Part { fields: vec![field("Waiting transactions", count)], tables }
    }

    async fn waiting_table(&self, sender: Address) -> Result<Option<(usize, Table)>, RpcError> {
        let Pooled { pending, queued } = self.query("txpool_contentFrom", json!([sender])).await?;
        let mut txs: Vec<Transaction> = pending.into_values().chain(queued.into_values()).collect();
        txs.sort_by_key(|tx| tx.nonce);
        let (mut count, mut rows) = (txs.len(), vec![]);
        for tx in txs.iter().take(WAITING_ROWS) {
            let status: Status = self.query("baton_getTransactionStatus", json!([tx.hash])).await?;
            if matches!(status, Status::Mined { .. }) {
                count -= 1;
                continue;
            }
            let to = match tx.calls() {
                [call] => call.to.map(account).map(brief).unwrap_or_default(),
                calls => Cell::text(format!("{} calls", calls.len())),
            };
            let value = tx.calls().iter().fold(U256::ZERO, |sum, call| sum.saturating_add(call.value));
            rows.push(vec![
                Cell::text(tx.nonce.to_string()),
                brief(tx_link(tx.hash)),
                to,
                Cell::text(self.network.coin.format(value)),
                state(&status).unwrap_or_else(|| Cell::text("unknown: send it again").state(State::Failed)),
            ]);
        }
        let title = if rows.len() < count {
            format!("Waiting transactions: the first {} of {count}", rows.len())
        } else {
            "Waiting transactions".to_owned()
        };
        let columns = vec!["Nonce", "Hash", "To", "Amount", "Status"];
        Ok((count > 0).then_some((count, Table { title, columns, rows, more: None })))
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
