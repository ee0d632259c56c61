//! Submits signed transactions to this member's queue, or forwards them to a member from a full node.
//!
//! `verify the signature -> check the tip -> check funds, or offer to the external client`
//! `-> the client's turn -> pool -> durable queue`

use std::time::Duration;

use alloy_primitives::{B256, Bytes};
use baton_evm_engine::rules::admission;
use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::rules::tx::Refusal;
use baton_messages::types::Tx;

use super::capacity::Cost;
use super::error::RpcError;
use super::freshness::Pass;
use super::gateway::Gateway;
use super::{Server, Submission, unfunded};

/// Maximum size of a transaction whose check takes little longer than its signature.
const MAX_SHORT_BYTES: usize = 2 << 10;

impl Server {
    /// Sets the number of a client's transactions without a reply at which further ones are refused, once the oldest has
    /// waited for a second. Zero disables the limit, and the default is 2 048.
    #[must_use]
    pub fn with_client_backlog(self, txs: usize) -> Self {
        self.capacity().backlog().set_limit(txs);
        self
    }

    /// Lets concurrent submissions wait for a small part of the block time, so that they share a quorum round.
    #[must_use]
    pub fn with_block_time(self, block_time: Duration) -> Self {
        // The group must arrive within the leader's own wait. Clients that move between members let this wait run out
        // in most rounds, so it is only as long as their requests take to return.
        self.capacity().grouping().gather_within(baton_ports::gathering::limit(block_time) / 4);
        self
    }

    /// Submits a signed transaction.
    ///
    /// On success, the transaction is durable on a member. That member forwards the transaction to each new
    /// leader until a block contains it.
    pub(super) async fn send(&self, raw: Bytes) -> Result<B256, RpcError> {
        self.send_all(vec![Ok(raw)]).await.pop().expect("one answer for each")
    }

    /// Submits several transactions in order. They share one disk write. An error in `raw` is
    /// returned in its place.
    pub(super) async fn send_all(&self, raw: Vec<Result<Bytes, RpcError>>) -> Vec<Result<B256, RpcError>> {
        let began = tokio::time::Instant::now();
        let (senders, count) = (self.senders().clone(), raw.len());
        let _waiting = match self.capacity().begin_submission(count) {
            Ok(waiting) => waiting,
            Err(error) => return vec![Err(error); count],
        };
        let expected = self.capacity().grouping().announce();
        let verify = move |raw: Result<Bytes, RpcError>| Ok(admission::read(&senders, &Tx(raw?.0))?);
        let share = self.capacity().inline_share();
        let is_inline = matches!(&raw[..], [Ok(tx)] if tx.len() <= MAX_SHORT_BYTES) && share.has_room(began);
        // This thread must not wait for the disk, so it leaves the funds to the leader.
        let ledger = if is_inline { None } else { self.ledger_for_funds() };
        let check = move || {
            let txs: Vec<Result<PendingTx, RpcError>> = raw.into_iter().map(verify).collect();
            Ok((ledger.map(|ledger| unfunded::suspects(&ledger, &txs)).unwrap_or_default(), txs))
        };
        let verified = if is_inline {
            check().inspect(|_| share.charge(began, began.elapsed()))
        } else {
            self.capacity().run(Cost::Submit, check).await
        };
        let (mut suspects, mut txs) = match verified {
            Ok(verified) => verified,
            Err(error) => return vec![Err(error); count],
        };
        drop(expected);
        self.refuse_excessive_tips(&mut txs).await;
        suspects.retain(|position| txs[*position].is_ok());
        self.refuse_unfunded(&mut txs, &suspects).await;
        let hashes: Vec<_> = txs.iter().map(|tx| tx.as_ref().ok().map(|tx| (tx.id, tx.hash))).collect();
        let mut answers = self.send_verified(txs).await;
        if is_inline && answers.iter().any(Result::is_err) {
            share.charge_refusal(began);
        }
        for (answer, hash) in answers.iter_mut().zip(hashes) {
            let Some((id, hash)) = hash else { continue };
            if let Err(refusal) = &*answer
                && self.was_sent_before(hash, refusal).await
            {
                *answer = Ok(hash);
            }
            if let Err(refusal) = answer {
                refusal.message = self.visibility().redact(std::mem::take(&mut refusal.message));
            }
            let error = answer.as_ref().err().map(|error| &*error.message);
            baton_ports::step!("tx.submit", [Trace::Tx(id)], began.elapsed(), eth.hash = %hash, error);
        }
        answers
    }

    /// Replaces each transaction whose tip exceeds the cap with its refusal.
    async fn refuse_excessive_tips(&self, txs: &mut [Result<PendingTx, RpcError>]) {
        if txs.iter().flatten().all(|tx| self.pool().check_tip(tx).is_ok()) {
            return;
        }
        // Another member may have made the suggestion. Computing the current ones exempts them here too.
        if let Self::Embedded(api) = self {
            api.learn_backlog().await;
        }
        for method in ["eth_maxPriorityFeePerGas", "eth_gasPrice"] {
            // After a failure, only the earlier suggestions count.
            let _ = self.call(method, None).await;
        }
        for tx in txs {
            if let Ok(verified) = tx
                && let Err(refusal) = self.pool().check_tip(verified)
            {
                *tx = Err(refusal.into());
            }
        }
    }

    pub(super) async fn send_verified(
        &self,
        mut txs: Vec<Result<PendingTx, RpcError>>,
    ) -> Vec<Result<B256, RpcError>> {
        match self {
            Self::Embedded(api) => {
                if let Submission::Forward(members) = &*api.submission {
                    return api.forward(members, txs).await;
                }
            }
            Self::External(gateway) => {
                let mut pass = Pass::default();
                for tx in &mut txs {
                    if let Ok(verified) = tx
                        && let Err(refusal) = self.offer(gateway, &verified.raw, &mut pass).await
                    {
                        *tx = Err(refusal);
                    }
                }
            }
        }
        self.enqueue(txs).await
    }

    /// Offers a transaction to the external Ethereum client. A refusal counts only once the client has caught up,
    /// because the sender may have been funded in a block that another member has already shown.
    async fn offer(&self, gateway: &Gateway, tx: &Tx, pass: &mut Pass) -> Result<(), RpcError> {
        match gateway.offer(tx).await {
            Err(_) if self.config().reads.must_wait() => {
                self.pass_barrier(pass).await?;
                gateway.offer(tx).await
            }
            offered => offered,
        }
    }

    /// Submits the valid transactions to this member's pool.
    async fn enqueue(&self, checked: Vec<Result<PendingTx, RpcError>>) -> Vec<Result<B256, RpcError>> {
        let (mut hashes, mut txs) = (Vec::with_capacity(checked.len()), Vec::with_capacity(checked.len()));
        for tx in checked {
            hashes.push(tx.as_ref().map(|tx| tx.hash).map_err(Clone::clone));
            txs.extend(tx);
        }
        let mut submitted = match self.submit_in_turn(txs).await {
            Ok(submitted) => submitted.into_iter(),
            Err(error) => return hashes.into_iter().map(|hash| hash.and(Err(error.clone()))).collect(),
        };
        let mut answer = |hash: B256| match submitted.next().expect("one answer for each") {
            Ok(()) => Ok(hash),
            // The reaper may have been faster, with the copy in the external client's pool.
            Err(Refusal::Known) if matches!(self, Self::External(_)) => Ok(hash),
            Err(refusal) => Err(refusal.into()),
        };
        hashes.into_iter().map(|hash| hash.and_then(&mut answer)).collect()
    }

    async fn submit_in_turn(&self, txs: Vec<PendingTx>) -> Result<Vec<Result<(), Refusal>>, RpcError> {
        if txs.is_empty() {
            return Ok(Vec::new());
        }
        let (turn, pool) = (self.capacity().take_turn(txs.len()).await?, self.pool().clone());
        // The read barrier lets the client find its transaction here.
        let has_barrier = self.config().reads.must_wait();
        let store = move |txs| async move {
            if has_barrier { pool.submit_without_applying(txs).await } else { pool.submit(txs).await }
        };
        let results = self.capacity().grouping().submit(txs, store);
        // The transactions stay in flight if the client disconnects, so they must keep their part of the window.
        let finished = tokio::spawn(async move {
            let results = results.await;
            turn.finish();
            results
        });
        finished.await.map_err(|error| RpcError::internal(&error))
    }
}
