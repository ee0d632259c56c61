//! Submits signed transactions to this member's queue, or forwards them to a member from a full node.

use std::time::Duration;

use actix::Recipient;
use alloy_consensus::transaction::Transaction;
use alloy_primitives::{B256, Bytes};
use alloy_rpc_types_eth::TransactionReceipt;
use baton_messages::sequencer::{PostTxs, Receipt, SubmitError};
use baton_messages::types::{Hash, Tx};
use serde_json::json;

use super::error::RpcError;
use super::forward::Forward;
use super::{Api, pending};
use crate::admission;
use crate::pool::PendingTx;
use crate::state;
use crate::tables::Account;
use crate::tx::{Refusal, Sent};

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
            super::Submission::Queue(queue) => {
                self.enqueue(queue, raw.into_iter().map(|raw| Tx(raw.0)).collect()).await
            }
            super::Submission::Forward(members) => {
                let mut answers = Vec::with_capacity(raw.len());
                for raw in raw {
                    answers.push(self.forward(members, raw).await);
                }
                answers
            }
        }
    }

    /// Validates transactions by the rules of geth's pool, and adds the valid ones to this member's queue.
    async fn enqueue(&self, queue: &Recipient<PostTxs>, raw: Vec<Tx>) -> Vec<Result<B256, RpcError>> {
        let (this, count) = (self.clone(), raw.len());
        let admitted = self.blocking(move || {
            let admit = |raw: Tx| {
                let waiting = admission::admit(&this.shared, this.backend.as_ref(), &raw)?;
                Ok((*waiting.tx.tx_hash(), raw))
            };
            Ok(raw.into_iter().map(admit).collect::<Vec<Result<(B256, Tx), RpcError>>>())
        });
        let admitted = match admitted.await {
            Ok(admitted) => admitted,
            Err(error) => return vec![Err(error); count],
        };
        let txs: Vec<Tx> = admitted.iter().flatten().map(|(_, raw)| raw.clone()).collect();
        let mut posted = match txs.is_empty() {
            true => Vec::new(),
            false => post(queue, txs).await,
        }
        .into_iter();
        let answer = |admitted: Result<(B256, Tx), RpcError>| {
            let (hash, _) = admitted?;
            let posted = posted.next().expect("one answer for each");
            posted.map(|()| hash).inspect_err(|_| self.shared.pool.forget(&hash))
        };
        admitted.into_iter().map(answer).collect()
    }

    /// Forwards a transaction to a member for validation and queuing. The member's errors are returned
    /// unchanged.
    async fn forward(&self, members: &Forward, raw: Bytes) -> Result<B256, RpcError> {
        let (this, tx) = (self.clone(), Tx(raw.0.clone()));
        let id = tx.hash();
        // Reject locally if the transaction is oversized, malformed or badly signed.
        let sent = self.blocking(move || Ok(admission::signed(&this.shared, &tx)?)).await?;
        let hash = *sent.tx_hash();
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
        let this = self.clone();
        // The member has accepted the transaction, so ignore a failure to add it to the local pool.
        let _ = self.blocking(move || this.show_pending(sent, id)).await;
        Ok(hash)
    }

    /// Adds a transaction to the local pool after a member has accepted it, so that queries show it as
    /// pending.
    fn show_pending(&self, sent: Sent, id: Hash) -> Result<(), RpcError> {
        let (sender, nonce, hash) = (sent.signer(), sent.nonce(), *sent.tx_hash());
        self.shared.pool.note(PendingTx { tx: sent.into(), id, since: pending::time(self) });
        // The engine removes a transaction from the pool when it executes the transaction. If the engine
        // executed this transaction before the insertion above, nothing removes the new entry. Detect that
        // case from the account's nonce, and remove the entry here.
        let account = state::account(self.backend.as_ref(), sender)?.unwrap_or(Account::EMPTY);
        if nonce < account.nonce {
            self.shared.pool.forget(&hash);
        }
        Ok(())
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
            loop {
                heads.borrow_and_update();
                let this = self.clone();
                if let Some(receipt) = self.blocking(move || this.receipt(&hash)).await? {
                    return Ok(receipt);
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

/// Adds transactions to the sequencer's queue, and returns one result per transaction.
async fn post(queue: &Recipient<PostTxs>, txs: Vec<Tx>) -> Vec<Result<(), RpcError>> {
    let refused = match queue.send(PostTxs { txs: txs.clone(), since: None }).await {
        Ok(Ok(posted)) => return posted.receipts.into_iter().map(taken).collect(),
        // The queue rejects a whole batch even if only one transaction is the cause. Retry each transaction
        // separately, so that each gets its own result.
        Ok(Err(_)) if txs.len() > 1 => {
            let mut answers = Vec::with_capacity(txs.len());
            for tx in txs {
                answers.extend(Box::pin(post(queue, vec![tx])).await);
            }
            return answers;
        }
        Ok(Err(SubmitError::QueueFull { .. })) => Refusal::Full.into(),
        Ok(Err(SubmitError::TooLarge { bytes: size, limit })) => Refusal::Oversized { size, limit }.into(),
        Ok(Err(error @ SubmitError::NotReady(_))) => RpcError::unavailable(error.to_string()),
        Ok(Err(error @ (SubmitError::Empty | SubmitError::TooOld { .. }))) => {
            RpcError::server(error.to_string())
        }
        Err(_) => RpcError::unavailable("this node is stopping: use another member"),
    };
    vec![Err(refused); txs.len()]
}

fn taken(receipt: Receipt) -> Result<(), RpcError> {
    match receipt {
        Receipt::Queued(_) => Ok(()),
        // The transaction is already in a block. The engine has either skipped it or not executed it yet.
        Receipt::InChain(..) => Err(Refusal::Known.into()),
        Receipt::Dropped(_, reason) => Err(RpcError::server(reason)),
    }
}
