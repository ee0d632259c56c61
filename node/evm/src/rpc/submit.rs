//! Submits signed transactions to this member's queue, or forwards them to a member from a full node.

use std::time::Duration;

use alloy_primitives::{B256, Bytes};
use alloy_rpc_types_eth::TransactionReceipt;
use baton_messages::types::Tx;
use serde_json::json;

use super::Api;
use super::error::RpcError;
use super::forward::Forward;
use crate::admission;
use crate::tx::Refusal;

/// Default and maximum timeout of `eth_sendRawTransactionSync`.
const DEFAULT_WAIT: Duration = Duration::from_secs(20);
const MAX_WAIT: Duration = Duration::from_secs(60);

impl Api {
    /// Submits a signed transaction.
    ///
    /// On success, the transaction is durable on a member. That member forwards the transaction to each new
    /// leader until a block contains it.
    pub(super) async fn send(&self, raw: Bytes) -> Result<B256, RpcError> {
        self.send_all(vec![raw]).await.pop().expect("one answer for each")
    }

    /// Submits several transactions in order. On a member, they share one disk write.
    pub(super) async fn send_all(&self, raw: Vec<Bytes>) -> Vec<Result<B256, RpcError>> {
        match &*self.submission {
            super::Submission::Queue => self.enqueue(raw).await,
            super::Submission::Forward(members) => {
                let mut answers = Vec::with_capacity(raw.len());
                for raw in raw {
                    answers.push(self.forward(members, raw).await);
                }
                answers
            }
        }
    }

    /// Verifies the transactions' signatures, and submits the valid ones to this member's pool.
    async fn enqueue(&self, raw: Vec<Bytes>) -> Vec<Result<B256, RpcError>> {
        let (senders, count) = (self.shared.senders.clone(), raw.len());
        let read = move || Ok(raw.into_iter().map(|raw| admission::read(&senders, &Tx(raw.0))).collect());
        let read: Vec<_> = match self.blocking(read).await {
            Ok(read) => read,
            Err(error) => return vec![Err(error); count],
        };
        let (mut hashes, mut txs) = (Vec::with_capacity(count), Vec::with_capacity(count));
        for tx in read {
            hashes.push(tx.as_ref().map(|tx| tx.hash).map_err(Clone::clone));
            txs.extend(tx);
        }
        let mut submitted = self.shared.pool.submit(txs).await.into_iter();
        let answer = |hash: Result<B256, Refusal>| {
            Ok(hash.and_then(|hash| submitted.next().expect("one answer for each").map(|()| hash))?)
        };
        hashes.into_iter().map(answer).collect()
    }

    /// Forwards a transaction to a member for validation and queuing. The member's errors are returned
    /// unchanged.
    async fn forward(&self, members: &Forward, raw: Bytes) -> Result<B256, RpcError> {
        let (this, tx) = (self.clone(), Tx(raw.0.clone()));
        // Reject locally if the transaction is oversized, malformed or badly signed.
        let tx = self.blocking(move || Ok(admission::read(&this.shared.senders, &tx)?)).await?;
        let hash = tx.hash;
        let answer = members.send_request("eth_sendRawTransaction", json!([raw])).await?;
        match answer.result {
            Ok(_) => {}
            // The member already knows the transaction, so an earlier attempt succeeded and only its response
            // was lost.
            Err(error) if answer.repeated && error.message == Refusal::Known.to_string() => {}
            // The response to an earlier attempt was lost, and that attempt may have put the transaction into
            // a block. The retry then fails only because the nonce is already used. Look the transaction up,
            // and report success if a member has it.
            Err(error) if answer.repeated => {
                let found = members.send_request("eth_getTransactionByHash", json!([hash])).await;
                if !found.is_ok_and(|found| found.result.is_ok_and(|tx| tx.is_object())) {
                    return Err(error);
                }
            }
            Err(error) => return Err(error),
        }
        self.shared.pool.show(tx).await;
        Ok(hash)
    }

    /// Handles `eth_sendRawTransactionSync` (EIP-7966): submits a transaction and waits for its receipt.
    ///
    /// The receipt exists once this node has executed the block, which implies that a quorum has stored the
    /// block.
    pub(super) async fn send_and_wait(
        &self,
        raw: Bytes,
        timeout: Option<u64>,
    ) -> Result<TransactionReceipt, RpcError> {
        let wait =
            timeout.filter(|timeout| *timeout > 0).map_or(DEFAULT_WAIT, Duration::from_millis).min(MAX_WAIT);
        let mut heads = self.shared.head.subscribe();
        let hash = self.send(raw).await?;
        let receipt = async {
            let fate = self.shared.pool.departure(hash).await?;
            // Without a fate, the transaction was mined, or a full node's pool had no room to show it.
            loop {
                heads.borrow_and_update();
                let this = self.clone();
                if let Some(receipt) = self.blocking(move || this.receipt(&hash)).await? {
                    return Ok(receipt);
                }
                if let Some(fate) = &fate {
                    return Err(RpcError {
                        data: Some(hash.to_string().into()),
                        ..RpcError::server(fate.to_string())
                    });
                }
                if heads.changed().await.is_err() {
                    return Err(RpcError::server("the node is stopping: the transaction stays queued"));
                }
            }
        };
        tokio::time::timeout(wait, receipt).await.unwrap_or_else(|_| {
            let message =
                format!("The transaction was added to the transaction pool but wasn't processed in {wait:?}");
            Err(RpcError { data: Some(hash.to_string().into()), ..RpcError::new(4, message) })
        })
    }
}
