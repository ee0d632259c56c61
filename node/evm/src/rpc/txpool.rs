//! The `txpool_*` methods, which list this node's pending transactions.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_primitives::{Address, U64, U256};
use serde_json::{Map, Value, json};

use super::error::RpcError;
use super::{Server, blocks, to_json};
use crate::pool::{Content, Counts, PendingTx};

/// Maximum number of transactions, and their total size, that one response lists.
const MAX_LISTED_TXS: usize = 10_000;
const MAX_LISTED_BYTES: usize = 8 << 20;

/// Transactions by sender and nonce.
type Pooled = BTreeMap<Address, Map<String, Value>>;

impl Server {
    /// Splits the transactions of all senders, or of one, into executable ones and those behind a nonce gap. geth
    /// calls these `pending` and `queued`.
    fn pooled(&self, only: Option<Address>) -> Result<(Pooled, Pooled), RpcError> {
        let too_many = || {
            RpcError::limit(
                "too many transactions to list: use txpool_status, txpool_contentFrom or baton_getTransactionStatus",
            )
        };
        let content = self.pool().content_up_to(only, MAX_LISTED_TXS).ok_or_else(too_many)?;
        let all = content.values().flat_map(|txs| txs.gapless.iter().chain(&txs.gapped));
        if all.map(|tx| tx.raw.0.len()).sum::<usize>() > MAX_LISTED_BYTES {
            return Err(too_many());
        }
        let (mut pending, mut queued) = (Pooled::new(), Pooled::new());
        for (sender, Content { gapless, gapped }) in content {
            for (pool, txs) in [(&mut pending, gapless), (&mut queued, gapped)] {
                for tx in txs {
                    pool.entry(sender).or_default().insert(tx.nonce.to_string(), listed(&tx)?);
                }
            }
        }
        Ok((pending, queued))
    }

    pub(super) fn pool_status(&self) -> Result<Value, RpcError> {
        let Counts { gapless, gapped } = self.pool().counts();
        Ok(json!({ "pending": U64::from(gapless), "queued": U64::from(gapped) }))
    }

    pub(super) fn pool_content(&self) -> Result<Value, RpcError> {
        let (pending, queued) = self.pooled(None)?;
        Ok(json!({ "pending": pending, "queued": queued }))
    }

    /// Handles `txpool_inspect`, which returns a one-line summary per transaction.
    pub(super) fn pool_summary(&self) -> Result<Value, RpcError> {
        let (pending, queued) = self.pooled(None)?;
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
        let (mut pending, mut queued) = self.pooled(Some(sender))?;
        let own = |pool: &mut Pooled| pool.remove(&sender).unwrap_or_default();
        Ok(json!({ "pending": own(&mut pending), "queued": own(&mut queued) }))
    }
}

/// Converts a pending transaction to JSON. Of a type that is not Ethereum's, only the common fields are shown.
pub(super) fn listed(tx: &Arc<PendingTx>) -> Result<Value, RpcError> {
    match &tx.decoded {
        Some(sent) => to_json(blocks::pending((**sent).clone())),
        None => Ok(
            json!({ "hash": tx.hash, "from": tx.sender, "nonce": U64::from(tx.nonce), "gas": U64::from(tx.gas_limit) }),
        ),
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
