//! A full node's transactions: it passes new ones to a member, and looks up there the ones that it has not seen.

use alloy_primitives::{B256, Bytes, U64};
use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::rules::tx::Duplicate;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Api;
use super::capacity::Cost;
use super::error::RpcError;
use super::forward::{Answer, Forward};

/// Size of transactions at which a forwarded batch ends. A member parses a request above 1 MiB at a low priority.
const BATCH_BYTES: usize = 256 << 10;

impl Api {
    /// Forwards the valid transactions in order, in as few requests as possible. The member's errors are returned
    /// unchanged.
    pub(super) async fn forward(
        &self,
        members: &Forward,
        txs: Vec<Result<PendingTx, RpcError>>,
    ) -> Vec<Result<B256, RpcError>> {
        let _slot = match self.capacity.enter(Cost::Forward).await {
            Ok(slot) => slot,
            Err(error) => return txs.into_iter().map(|tx| tx.and(Err(error.clone()))).collect(),
        };
        let (mut answers, mut batch, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (index, tx) in txs.iter().enumerate() {
            if let Ok(tx) = tx {
                bytes += tx.raw.0.len();
                batch.push(json!([Bytes(tx.raw.0.clone())]));
            }
            if bytes >= BATCH_BYTES || index + 1 == txs.len() {
                answers.extend(members.send_batch("eth_sendRawTransaction", &batch).await);
                (batch, bytes) = (Vec::new(), 0);
            }
        }
        let (mut answers, mut results) = (answers.into_iter(), Vec::with_capacity(txs.len()));
        for tx in txs {
            let settled =
                async { self.settle(members, tx?, answers.next().expect("one answer for each")?).await };
            results.push(settled.await);
        }
        results
    }

    /// Converts a member's answer for the client, and shows the transaction as pending if the member has it.
    async fn settle(&self, members: &Forward, tx: PendingTx, answer: Answer) -> Result<B256, RpcError> {
        let hash = tx.hash;
        let result = match answer.result {
            Ok(result) if B256::deserialize(&result).is_ok_and(|named| named == hash) => Ok(hash),
            Ok(_) => {
                return Err(RpcError::unavailable(
                    "a member's reply does not name the transaction, try again",
                ));
            }
            // After a lost response, the earlier attempt has succeeded.
            Err(error) if Duplicate::decode(&error.message) == Some(Duplicate::Pending) => {
                answer.repeated.then_some(hash).ok_or(error)
            }
            // The earlier attempt may have put the transaction into a block, so that its nonce is used.
            Err(error) if answer.repeated => {
                let found = members.send_request("eth_getTransactionByHash", json!([hash])).await;
                if !found.is_ok_and(|found| found.result.is_ok_and(|tx| tx.is_object())) {
                    return Err(error);
                }
                Ok(hash)
            }
            Err(error) => return Err(error),
        };
        self.shared.pool.show(tx).await;
        result
    }

    /// Repeats a lookup by hash at a member, because another node may have forwarded the transaction.
    pub(super) async fn look_up_at_member<T: serde::de::DeserializeOwned>(
        &self,
        method: &str,
        hash: B256,
    ) -> Result<Option<T>, RpcError> {
        let Some(members) = self.members() else { return Ok(None) };
        match self.request(members, method, json!([hash])).await {
            // The member's pool lacks the transaction, and this node has searched its own history.
            Err(error) if error.code == RpcError::PRUNED => Ok(None),
            found => found,
        }
    }

    /// Returns a member's view of a transaction. It is pending until this node has its block.
    pub(super) async fn transaction_at_member(&self, hash: B256) -> Result<Option<Value>, RpcError> {
        let mut found: Option<Value> = self.look_up_at_member("eth_getTransactionByHash", hash).await?;
        if let Some(tx) = &mut found
            && U64::deserialize(&tx["blockNumber"]).is_ok_and(|number| number.to::<u64>() > self.head())
        {
            for name in ["blockHash", "blockNumber", "transactionIndex"] {
                tx[name] = Value::Null;
            }
            if let Some(fields) = tx.as_object_mut() {
                fields.remove("blockTimestamp");
            }
            if let Some(cap) = tx.get("maxFeePerGas").cloned() {
                tx["gasPrice"] = cap;
            }
        }
        Ok(found)
    }
}
