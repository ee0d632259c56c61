//! The pool's part in the shared queue: only the leader's pool admits a client's transaction.
//!
//! Another member hands the transaction to its relay, and sees it again when the log has it. Every member's index
//! therefore holds the same transactions, and a member that lags refuses nothing on outdated grounds.

use std::sync::Arc;

use actix::{AsyncContext, Context, Handler, Message, Recipient, ResponseFuture};
use baton_messages::relay::{AdmitPosts, PostResults, RelayPosts, RelayedPost, Repeats, ReplyAfter, Sender};
use baton_messages::sequencer::{FindTxs, Posted, Receipt, SubmitError};
use baton_messages::types::{Height, Tx};
use futures::{StreamExt, stream};

use super::entry::Stage;
use super::index::Origin;
use super::intake::{Finish, Intake, name_fates, no_reply};
use super::{Mempool, PendingTx, Pool};
use crate::rules::tx::Refusal;

/// Number of relayed transactions that are verified and admitted together. A whole batch at once would delay the next
/// block: in the pool, in the log, and on every follower.
pub(super) const STEP_TXS: usize = 128;

/// Maximum number of steps that wait for a quorum. It covers a full batch, so a slow network adds no round per step.
const CONCURRENT_STEPS: usize = 32;

/// Converts the leader's verdict on one transaction for the relay.
fn to_relayed(tx: &Tx, verdict: Result<(), Refusal>, queue: (usize, usize)) -> Result<Posted, SubmitError> {
    let receipt = match verdict {
        Ok(()) => Receipt::Queued(tx.hash()),
        Err(Refusal::Full) => return Err(SubmitError::QueueFull { txs: queue.0, bytes: queue.1 }),
        Err(Refusal::Unavailable(reason)) => return Err(SubmitError::NotReady(reason)),
        Err(refusal) => Receipt::Dropped(tx.hash(), refusal.encode()),
    };
    Ok(Posted::new(vec![receipt], Height::default()))
}

/// Reverses `to_relayed`.
fn from_relayed(result: Result<Posted, SubmitError>) -> Result<(), Refusal> {
    match result.map(|mut posted| posted.receipts.pop()) {
        Ok(Some(Receipt::Queued(_) | Receipt::InChain(..))) => Ok(()),
        Ok(Some(Receipt::Dropped(_, refusal))) => Err(Refusal::decode(refusal)),
        Ok(None) => Err(Refusal::Unavailable("the leader's reply has no receipt".to_owned())),
        Err(SubmitError::QueueFull { .. }) => Err(Refusal::Full),
        Err(SubmitError::NotReady(reason)) => Err(Refusal::Unavailable(reason)),
        Err(error) => Err(Refusal::Other(error.to_string())),
    }
}

/// Has the leader admit transactions, and returns one result each.
async fn relay_txs(
    relay: &Recipient<RelayPosts>,
    txs: Vec<&PendingTx>,
    is_retry: bool,
    reply_after: ReplyAfter,
) -> Vec<Result<(), Refusal>> {
    let mut message = RelayPosts { posts: Vec::new(), senders: Vec::new(), is_retry, reply_after };
    for tx in &txs {
        message.posts.push(RelayedPost { txs: vec![tx.raw.clone()], since: None, repeats: Repeats::Refuse });
        message.senders.push(Sender(tx.sender.into_array()));
    }
    match relay.send(message).await {
        Ok(results) => results.into_iter().map(from_relayed).collect(),
        Err(error) => vec![Err(Refusal::Unavailable(no_reply(error))); txs.len()],
    }
}

impl Pool {
    /// Like [`Pool::submit`], but a follower replies on the leader's word. Its own pool has the transactions only after
    /// the read barrier and [`Pool::settled`].
    pub async fn submit_without_applying(&self, txs: Vec<PendingTx>) -> Vec<Result<(), Refusal>> {
        let relay = self.0.followers_relay.lock().clone();
        match relay {
            Some(relay) => relay_txs(&relay, txs.iter().collect(), false, ReplyAfter::Commit).await,
            None => self.submit(txs).await,
        }
    }
}

impl Intake {
    /// Has the leader admit a client's transactions. A node that `leads` admits them itself, and relays only those
    /// for which it has lost the lead or its quorum.
    pub(super) async fn submit_to_leader(
        self,
        txs: Vec<Arc<PendingTx>>,
        relay: Recipient<RelayPosts>,
        leads: bool,
    ) -> Vec<Result<(), Refusal>> {
        let mempool = self.mempool.clone();
        let mut results = if leads {
            self.submit(txs.clone(), Origin::Client, |stage| stage == Stage::Storing).await
        } else {
            vec![Err(Refusal::Unavailable(String::new())); txs.len()]
        };
        let all = txs.iter().map(Arc::as_ref).zip(&mut results);
        let (unsent, open): (Vec<&PendingTx>, Vec<_>) =
            all.filter(|(_, result)| matches!(result, Err(Refusal::Unavailable(_)))).unzip();
        if unsent.is_empty() {
            return results;
        }
        let relayed = relay_txs(&relay, unsent, leads, ReplyAfter::Apply).await;
        open.into_iter().zip(relayed).for_each(|(result, relayed)| *result = relayed);
        // The sequencer's reports precede this message, so the client then finds its transaction in the index.
        let _ = mempool.send(Finish(Vec::new())).await;
        results
    }

    /// Admits relayed transactions that must not repeat earlier ones.
    async fn submit_relayed(self, txs: Vec<Tx>) -> Vec<Result<(), Refusal>> {
        // An external client's replies could reorder the steps.
        let step = if self.ledger.is_external() { usize::MAX } else { STEP_TXS };
        let decoded = stream::iter(txs.chunks(step)).then(|txs| self.decode(txs));
        decoded.map(|decoded| self.clone().submit_step(decoded)).buffered(CONCURRENT_STEPS).concat().await
    }

    async fn submit_step(self, decoded: Vec<Result<Arc<PendingTx>, Refusal>>) -> Vec<Result<(), Refusal>> {
        let valid: Vec<_> = decoded.iter().flatten().cloned().collect();
        let hashes: Vec<_> = valid.iter().map(|tx| tx.hash).collect();
        let pool = self.pool.clone();
        // A known transaction may be in this leader's local queue only.
        let mut verdicts = self.submit(valid, Origin::Client, |_| true).await;
        // The client's member never sees a transaction that was dropped before it reached the log.
        name_fates(&pool, &hashes, &mut verdicts);
        let mut verdicts = verdicts.into_iter();
        decoded.into_iter().map(|tx| tx.and_then(|_| verdicts.next().expect("one for each"))).collect()
    }
}

impl Handler<AdmitPosts> for Mempool {
    type Result = ResponseFuture<PostResults>;

    fn handle(&mut self, AdmitPosts { posts, checked }: AdmitPosts, ctx: &mut Context<Self>) -> Self::Result {
        let (for_single, for_posts, pool) = (self.intake(ctx), self.intake(ctx), self.pool.clone());
        let single = |post: &RelayedPost| match (post.repeats, &post.txs[..]) {
            (Repeats::Refuse, [tx]) => Some(tx.clone()),
            (Repeats::Refuse | Repeats::Accept, _) => None,
        };
        let singles: Vec<Option<Tx>> = posts.iter().map(single).collect();
        let others = posts.into_iter().zip(&singles).filter(|(_, single)| single.is_none());
        let others: Vec<_> = others.map(|(post, _)| post.checked_at(None)).collect();
        Box::pin(async move {
            let txs: Vec<Tx> = singles.iter().flatten().cloned().collect();
            let mut verdicts =
                if txs.is_empty() { Vec::new() } else { for_single.submit_relayed(txs).await }.into_iter();
            let mut posted =
                if others.is_empty() { Vec::new() } else { for_posts.post(others, checked).await }
                    .into_iter();
            let index = pool.index();
            let queue = (index.queued_txs, index.queued_bytes);
            drop(index);
            let result = |single: &Option<Tx>| match single {
                Some(tx) => to_relayed(tx, verdicts.next().expect("one for each"), queue),
                None => posted.next().expect("one for each"),
            };
            singles.iter().map(result).collect()
        })
    }
}

/// Reply once the index has every change of the queue that this node has applied.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct Settle;

impl Handler<Settle> for Mempool {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Settle, ctx: &mut Context<Self>) -> Self::Result {
        let (find, mempool) = (self.queue.as_ref().map(|queue| queue.find.clone()), ctx.address());
        Box::pin(async move {
            // Errors mean that the node is stopping. The sequencer's reports precede `Finish`.
            if let Some(find) = find {
                let _ = find.send(FindTxs(Vec::new())).await;
                let _ = mempool.send(Finish(Vec::new())).await;
            }
        })
    }
}
