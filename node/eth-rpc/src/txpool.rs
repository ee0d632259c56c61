//! The `txpool_*` methods, which list this node's pending transactions.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_consensus::Transaction;
use alloy_primitives::{Address, U64, U256};
use baton_evm_engine::pool::{Content, Counts};
use baton_evm_engine::rules::pending::PendingTx;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::error::RpcError;
use super::table::to_raw;
use super::{Server, blocks, to_json};

/// Maximum number of transactions, and their total size, that one response lists.
const MAX_LISTED_TXS: usize = 10_000;
const MAX_LISTED_BYTES: usize = 8 << 20;

/// Transactions by sender and nonce. As in geth, the sender's address has its checksum.
type Pooled = BTreeMap<String, BTreeMap<u64, Listed>>;

/// The result of a listing.
#[derive(Serialize)]
struct Listing<T> {
    pending: T,
    queued: T,
}

/// A transaction that is converted only while it is written. A `Value` takes many times the memory of its text.
struct Listed(Arc<PendingTx>);

impl Serialize for Listed {
    /// A type that Ethereum does not define is shown with the common fields only.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(tx) = self;
        match &tx.decoded {
            Some(sent) => blocks::pending((**sent).clone()).serialize(serializer),
            None => {
                let (nonce, gas) = (U64::from(tx.nonce), U64::from(tx.gas_limit));
                json!({ "hash": tx.hash, "from": tx.sender, "nonce": nonce, "gas": gas })
                    .serialize(serializer)
            }
        }
    }
}

impl Server {
    /// Splits the transactions of all senders, or of one, into executable ones and those behind a nonce gap. geth
    /// calls these `pending` and `queued`.
    fn pooled(&self, only: Option<Address>) -> Result<(Pooled, Pooled), RpcError> {
        let too_many = || {
            RpcError::limit(
                "too many transactions to list: use txpool_status, txpool_contentFrom or baton_getTransactionStatus",
            )
        };
        let content = self.listable_pool()?.content_up_to(only, MAX_LISTED_TXS).ok_or_else(too_many)?;
        let all = content.values().flat_map(|txs| txs.gapless.iter().chain(&txs.gapped));
        if all.map(|tx| tx.raw.0.len()).sum::<usize>() > MAX_LISTED_BYTES {
            return Err(too_many());
        }
        let (mut pending, mut queued) = (Pooled::new(), Pooled::new());
        for (sender, Content { gapless, gapped }) in content {
            for (pool, txs) in [(&mut pending, gapless), (&mut queued, gapped)] {
                if !txs.is_empty() {
                    pool.insert(
                        sender.to_string(),
                        txs.into_iter().map(|tx| (tx.nonce, Listed(tx))).collect(),
                    );
                }
            }
        }
        Ok((pending, queued))
    }

    pub(super) fn pool_status(&self) -> Result<Value, RpcError> {
        let Counts { gapless, gapped } = self.pool().counts();
        Ok(json!({ "pending": U64::from(gapless), "queued": U64::from(gapped) }))
    }

    pub(super) fn pool_content(&self) -> Result<Box<RawValue>, RpcError> {
        let (pending, queued) = self.pooled(None)?;
        to_raw(&Listing { pending, queued })
    }

    /// Handles `txpool_inspect`, which returns a one-line summary per transaction.
    pub(super) fn pool_summary(&self) -> Result<Box<RawValue>, RpcError> {
        let (pending, queued) = self.pooled(None)?;
        let brief = |pool: Pooled| -> BTreeMap<String, BTreeMap<u64, String>> {
            let lines = |txs: BTreeMap<u64, Listed>| {
                txs.into_iter().map(|(nonce, tx)| (nonce, summary(&tx.0))).collect()
            };
            pool.into_iter().map(|(sender, txs)| (sender, lines(txs))).collect()
        };
        to_raw(&Listing { pending: brief(pending), queued: brief(queued) })
    }

    /// Handles `txpool_contentFrom`, which returns the transactions of one sender.
    pub(super) fn pool_of(&self, sender: Address) -> Result<Box<RawValue>, RpcError> {
        let (mut pending, mut queued) = self.pooled(Some(sender))?;
        let own = |pool: &mut Pooled| pool.remove(&sender.to_string()).unwrap_or_default();
        to_raw(&Listing { pending: own(&mut pending), queued: own(&mut queued) })
    }
}

/// Converts a pending transaction to JSON.
pub(super) fn listed(tx: &Arc<PendingTx>) -> Result<Value, RpcError> {
    to_json(Listed(Arc::clone(tx)))
}

/// Formats a transaction's recipient, value, gas limit and gas price on one line.
fn summary(tx: &PendingTx) -> String {
    let sent = tx.decoded.as_ref();
    let (to, value, price) = sent
        .map_or((None, U256::ZERO, 0), |sent| (sent.to(), sent.recipient_value(), sent.max_fee_per_gas()));
    let to = to.map_or_else(|| "contract creation".to_owned(), |to| to.to_string());
    format!("{to}: {value} wei + {} gas × {price} wei", tx.gas_limit)
}
