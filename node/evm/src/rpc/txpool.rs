//! The `txpool_*` methods, which list this node's pending transactions.

use std::collections::BTreeMap;

use alloy_consensus::transaction::Transaction;
use alloy_primitives::{Address, U64, U256};
use serde_json::{Map, Value, json};

use super::error::RpcError;
use super::{Api, blocks, to_json};
use crate::state;
use crate::tables::Account;

/// Transactions by sender and nonce.
type Pooled = BTreeMap<Address, Map<String, Value>>;

impl Api {
    /// Splits the pool into executable transactions and those behind a nonce gap. geth calls these `pending`
    /// and `queued`.
    fn pooled(&self) -> Result<(Pooled, Pooled), RpcError> {
        let (mut pending, mut queued) = (Pooled::new(), Pooled::new());
        for (sender, waiting) in self.shared.pool.all() {
            let account = state::account(self.backend.as_ref(), sender)?.unwrap_or(Account::EMPTY);
            let next = self.shared.pool.next_nonce(sender, account.nonce);
            for waiting in waiting {
                let nonce = waiting.tx.nonce();
                let pool = if nonce < next { &mut pending } else { &mut queued };
                let tx = to_json(blocks::pending((*waiting.tx).clone()))?;
                pool.entry(sender).or_default().insert(nonce.to_string(), tx);
            }
        }
        Ok((pending, queued))
    }

    pub(super) fn pool_status(&self) -> Result<Value, RpcError> {
        let (pending, queued) = self.pooled()?;
        let count = |pool: &Pooled| U64::from(pool.values().map(Map::len).sum::<usize>());
        Ok(json!({ "pending": count(&pending), "queued": count(&queued) }))
    }

    pub(super) fn pool_content(&self) -> Result<Value, RpcError> {
        let (pending, queued) = self.pooled()?;
        Ok(json!({ "pending": pending, "queued": queued }))
    }

    /// Handles `txpool_inspect`, which returns a one-line summary per transaction.
    pub(super) fn pool_summary(&self) -> Result<Value, RpcError> {
        let (pending, queued) = self.pooled()?;
        let brief = |pool: Pooled| -> Map<String, Value> {
            let lines = |txs: Map<String, Value>| -> Map<String, Value> {
                txs.into_iter().map(|(nonce, tx)| (nonce, summary(&tx).into())).collect()
            };
            pool.into_iter().map(|(sender, txs)| (sender.to_string(), lines(txs).into())).collect()
        };
        Ok(json!({ "pending": brief(pending), "queued": brief(queued) }))
    }

    /// Handles `txpool_contentFrom`, which returns the transactions of one sender.
    pub(super) fn pool_of(&self, sender: Address) -> Result<Value, RpcError> {
        let (mut pending, mut queued) = self.pooled()?;
        let own = |pool: &mut Pooled| pool.remove(&sender).unwrap_or_default();
        Ok(json!({ "pending": own(&mut pending), "queued": own(&mut queued) }))
    }
}

/// Formats a transaction's recipient, value, gas limit and gas price on one line.
fn summary(tx: &Value) -> String {
    let number =
        |field: &str| tx[field].as_str().and_then(|text| text.parse::<U256>().ok()).unwrap_or_default();
    let to = tx["to"].as_str().map_or("contract creation".to_owned(), |to| {
        to.parse::<Address>().map_or_else(|_| to.to_owned(), |to| to.to_string())
    });
    format!("{to}: {} wei + {} gas × {} wei", number("value"), number("gas"), number("gasPrice"))
}
