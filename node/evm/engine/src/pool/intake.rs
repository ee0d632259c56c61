//! The pool's handlers for new transactions: from JSON-RPC, `POST /tx`, the reaper and other members.
//!
//! Every path takes the same steps: decode, read the senders' accounts, admit to the index, store in the sequencer's
//! queue, and remove from the index what was not stored. Only the third and the last step change the index. The
//! others run outside the actor, so that a slow disk or client delays no block.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Addr, AsyncContext, Context, Handler, MailboxError, Message, MessageResult, ResponseFuture};
use alloy_primitives::B256;
use baton_messages::cluster::{ForwardError, ForwardedTxs};
use baton_messages::relay::RelayedPost;
use baton_messages::sequencer::{PostEach, PostTxs, Posted, Receipt, SubmitError, SubmitTxs};
use baton_messages::types::{Hash, Height, Tx};

use super::entry::Stage;
use super::index::Origin;
use super::{Fate, Ledger, MAX_SUGGESTED_TIP, Mempool, PendingTx, Pool, Queue, Reading, Status};
use crate::rules::tx::Refusal;

/// Timeout for the sequencer to store transactions.
const STORE_WITHIN: Duration = Duration::from_secs(30);

/// Transactions that are admitted together or not at all, or the reason why one of them is invalid.
type Group = Result<Vec<Arc<PendingTx>>, Refusal>;

/// The result of admitting a group. See `Index::admit`.
type Verdict = Result<Vec<Result<(), Refusal>>, Refusal>;

/// The resources of one request.
#[derive(Clone)]
pub(super) struct Intake {
    pub(super) mempool: Addr<Mempool>,
    pub(super) pool: Pool,
    pub(super) ledger: Rc<dyn Ledger>,
    queue: Option<Queue>,
    is_queue_down: Rc<Cell<bool>>,
    /// The transactions that this request has added to the index.
    admitted: Vec<Arc<PendingTx>>,
    /// The block at which their nonces were checked.
    read_at: Option<Height>,
}

impl Mempool {
    pub(super) fn intake(&self, ctx: &Context<Self>) -> Intake {
        let (pool, ledger, queue) = (self.pool.clone(), Rc::clone(&self.ledger), self.queue.clone());
        let is_queue_down = Rc::clone(&self.is_queue_down);
        Intake {
            mempool: ctx.address(),
            pool,
            ledger,
            queue,
            is_queue_down,
            admitted: Vec::new(),
            read_at: None,
        }
    }
}

pub(super) fn no_reply(error: MailboxError) -> String {
    match error {
        MailboxError::Closed => "this node is stopping: use another member".to_owned(),
        MailboxError::Timeout => {
            "the queue did not reply in time: sending the transaction again is safe".to_owned()
        }
    }
}

/// Returns the reason why the queue is not ready, without the prefix that the error adds when it is displayed.
fn not_ready(error: SubmitError) -> String {
    match error {
        SubmitError::NotReady(reason) => reason,
        other => other.to_string(),
    }
}

impl Intake {
    pub(super) async fn decode(&self, txs: &[Tx]) -> Vec<Result<Arc<PendingTx>, Refusal>> {
        self.ledger.decode_new(txs).await.into_iter().map(|tx| tx.map(Arc::new)).collect()
    }

    async fn admit(&mut self, mut groups: Vec<Group>, origin: Origin) -> Vec<Verdict> {
        let count = groups.len();
        // Admission can evict. While the queue cannot store the newcomers, that would only lose transactions.
        if self.is_queue_down.get()
            && let Some(Err(error)) = self.store(vec![PostTxs { txs: vec![], since: None }]).await.pop()
        {
            return vec![Err(Refusal::Unavailable(not_ready(error))); count];
        }
        let costs = groups.iter().flatten().flatten().flat_map(|tx| tx.costs());
        let payers: BTreeSet<_> = costs.map(|(payer, _)| payer).collect();
        let reading = match self.ledger.read(&payers).await {
            Ok(reading) => Some(reading),
            // The leader's engine checks these transactions before they enter a block.
            Err(_) if origin == Origin::Member || self.ledger.is_external() => None,
            Err(reason) => return vec![Err(Refusal::Unavailable(reason)); count],
        };
        if let Some(Reading { header, .. }) = &reading {
            self.read_at = Some(Height(header.number));
            // A transaction that is already pending is a repetition, even if the rules have changed since.
            let check = |tx: &Arc<PendingTx>| {
                let checked = match origin {
                    Origin::Member => self.ledger.check(header, tx),
                    Origin::Client | Origin::Repeat => self.ledger.check_new(header, tx),
                };
                checked.or_else(|refusal| self.pool.get(&tx.hash).map(drop).ok_or(refusal))
            };
            for group in &mut groups {
                if let Err(refusal) = group.iter().flatten().try_for_each(check) {
                    *group = Err(refusal);
                }
            }
        }
        match self.mempool.send(Admit { groups, reading, origin }).await {
            Ok((verdicts, admitted)) => {
                self.admitted = admitted;
                verdicts
            }
            Err(error) => vec![Err(Refusal::Unavailable(no_reply(error))); count],
        }
    }

    /// Admits each transaction on its own. Returns those that the sequencer must see, and the refusal of each other one.
    async fn admit_each(&mut self, txs: Vec<Tx>, origin: Origin) -> (Vec<Tx>, Vec<Option<(Hash, Refusal)>>) {
        let decoded = self.decode(&txs).await;
        let groups = decoded.iter().map(|tx| tx.clone().map(|tx| vec![tx])).collect();
        let (mut passed, mut refused) = (Vec::with_capacity(txs.len()), Vec::with_capacity(txs.len()));
        let is_evicted =
            |pool: &Pool, tx: &PendingTx| pool.status(&tx.hash) == Status::Dropped(Fate::Evicted);
        for ((tx, decoded), mut verdict) in txs.into_iter().zip(decoded).zip(self.admit(groups, origin).await)
        {
            // A later transaction may have evicted a repeated one, which the sequencer would then store again.
            if verdict.as_deref() == Ok(&[Err(Refusal::Known)])
                && decoded.is_ok_and(|tx| is_evicted(&self.pool, &tx))
            {
                verdict = Err(Refusal::Other(Fate::Evicted.to_string()));
            }
            refused.push(verdict.err().map(|refusal| (tx.hash(), refusal)));
            passed.extend(refused.last().is_some_and(Option::is_none).then_some(tx));
        }
        (passed, refused)
    }

    /// Has the sequencer store admitted posts. Its replay window must cover the blocks that the engine had not executed,
    /// or a mined transaction would be queued again.
    async fn store(&self, mut posts: Vec<PostTxs>) -> Vec<Result<Posted, SubmitError>> {
        for post in &mut posts {
            post.since = post.since.into_iter().chain(self.read_at).min();
        }
        let count = posts.len();
        let Some(queue) = self.queue.as_ref().filter(|_| count > 0) else {
            return vec![Err(SubmitError::NotReady("this node has no queue".to_owned())); count];
        };
        let stored = queue.post_each.send(PostEach(posts)).timeout(STORE_WITHIN).await;
        let stored = stored.unwrap_or_else(|error| vec![Err(SubmitError::NotReady(no_reply(error))); count]);
        self.is_queue_down.set(stored.iter().any(|stored| matches!(stored, Err(SubmitError::NotReady(_)))));
        let name_lag = |stored| match stored {
            Err(SubmitError::TooOld { since, .. }) if Some(since) == self.read_at => {
                Err(SubmitError::NotReady(format!("this node is catching up: it has executed block {since}")))
            }
            stored => stored,
        };
        stored.into_iter().map(name_lag).collect()
    }

    /// Ends the request. The sequencer reports stored transactions before it replies, so afterwards the index is
    /// complete, and a client that has its reply sees its transaction.
    async fn finish(self) {
        if !self.admitted.is_empty() {
            // An error means that the node is stopping.
            let _ = self.mempool.send(Finish(self.admitted)).await;
        }
    }

    /// Admits and stores posts. See `AdmitPosts` for `checked`.
    pub(super) async fn post(
        mut self,
        posts: Vec<PostTxs>,
        checked: Option<Height>,
    ) -> Vec<Result<Posted, SubmitError>> {
        let all: Vec<Tx> = posts.iter().flat_map(|post| post.txs.iter().cloned()).collect();
        let pool = self.pool.clone();
        // The post may come through another member, whose suggestions this pool does not know.
        let capped = |tx: Arc<PendingTx>| pool.check_tip_above(&tx, MAX_SUGGESTED_TIP).map(|()| tx);
        let mut decoded = self.decode(&all).await.into_iter().map(|tx| tx.and_then(capped));
        // Take a post's transactions whole before collecting stops at an error.
        let group =
            |post: &PostTxs| decoded.by_ref().take(post.txs.len()).collect::<Vec<_>>().into_iter().collect();
        let origin =
            if posts.iter().any(|post| post.since.is_some()) { Origin::Repeat } else { Origin::Client };
        let verdicts = self.admit(posts.iter().map(group).collect(), origin).await;
        let passed = posts.iter().zip(&verdicts).filter(|(_, verdict)| verdict.is_ok());
        let mut stored = self
            .store(passed.map(|(post, _)| RelayedPost::from(post.clone()).checked_at(checked)).collect())
            .await
            .into_iter();
        let result = |(post, verdict): (&PostTxs, Verdict)| match verdict {
            Ok(_) => stored.next().expect("one for each"),
            Err(Refusal::Full | Refusal::SenderLimit(_)) => {
                let index = self.pool.index();
                Err(SubmitError::QueueFull { txs: index.queued_txs, bytes: index.queued_bytes })
            }
            Err(Refusal::Unavailable(reason)) => Err(SubmitError::NotReady(reason)),
            Err(refusal) => {
                let receipts = post.txs.iter().map(|tx| Receipt::Dropped(tx.hash(), refusal.to_string()));
                Ok(Posted::new(receipts.collect(), post.since.unwrap_or_default()))
            }
        };
        let results = posts.iter().zip(verdicts).map(result).collect();
        self.finish().await;
        results
    }

    /// Admits and stores each transaction on its own. `confirms` selects the repeated transactions whose durability
    /// the sequencer must confirm before they are reported as known.
    pub(super) async fn submit(
        mut self,
        txs: Vec<Arc<PendingTx>>,
        origin: Origin,
        confirms: fn(Stage) -> bool,
    ) -> Vec<Result<(), Refusal>> {
        let executed = Height(self.pool.index().head.number);
        let verdicts = self.admit(txs.iter().map(|tx| Ok(vec![Arc::clone(tx)])).collect(), origin).await;
        let mut results: Vec<_> =
            verdicts.into_iter().map(|verdict| verdict?.pop().expect("a group of one")).collect();
        if self.queue.is_some() {
            for (tx, result) in txs.iter().zip(&mut results) {
                if *result == Err(Refusal::Known) && self.pool.index().entry(&tx.id).is_none() {
                    *result = Err(refusal_of_departed(&self.pool, tx));
                }
            }
            let needs_store = |(tx, result): &(&Arc<PendingTx>, &mut Result<(), Refusal>)| match result {
                Ok(()) => true,
                Err(Refusal::Known) => {
                    self.pool.index().entry(&tx.id).is_some_and(|entry| confirms(entry.stage))
                }
                Err(_) => false,
            };
            let passed: Vec<_> = txs.iter().zip(&mut results).filter(needs_store).collect();
            let posts = passed.iter().map(|(tx, _)| PostTxs { txs: vec![tx.raw.clone()], since: None });
            let stored = self.store(posts.collect()).await;
            for ((_, result), stored) in passed.into_iter().zip(stored) {
                *result = accepted(stored, executed).and(result.clone());
            }
        }
        self.finish().await;
        results
    }
}

/// Returns the refusal of a repeated transaction that has left the index since its admission. The request that added it
/// may have failed to store it, and a relay would take "already known" for an acknowledgement (P3).
fn refusal_of_departed(pool: &Pool, tx: &PendingTx) -> Refusal {
    if let Status::Dropped(fate) = pool.status(&tx.hash) {
        return Refusal::Other(fate.to_string());
    }
    Refusal::Unavailable("the transaction has just left the pool: sending it again is safe".to_owned())
}

/// Replaces "already known" by the fate of a transaction that has been dropped since, for example by a later one of the
/// same batch. A client takes "already known" for pending.
pub(super) fn name_fates(pool: &Pool, hashes: &[B256], results: &mut [Result<(), Refusal>]) {
    for (result, hash) in results.iter_mut().zip(hashes) {
        if *result == Err(Refusal::Known)
            && let Status::Dropped(fate) = pool.status(hash)
        {
            *result = Err(Refusal::Other(fate.to_string()));
        }
    }
}

/// Merges the sequencer's receipts with the pool's refusals, in the order of the request.
fn merge(receipts: Vec<Receipt>, refused: Vec<Option<(Hash, Refusal)>>) -> Vec<Receipt> {
    let mut receipts = receipts.into_iter();
    let receipt = |refused: Option<(Hash, Refusal)>| match refused {
        Some((id, refusal)) => Some(Receipt::Dropped(id, refusal.to_string())),
        None => receipts.next(),
    };
    refused.into_iter().filter_map(receipt).collect()
}

/// Converts the sequencer's reply for one new transaction. `executed` is the block after which its nonce was unused.
fn accepted(stored: Result<Posted, SubmitError>, executed: Height) -> Result<(), Refusal> {
    match stored.map(|mut posted| posted.receipts.pop()) {
        Ok(Some(Receipt::InChain(_, place))) if place.height <= executed => {
            Err(Refusal::Other(Fate::Skipped(place.height.0).to_string()))
        }
        // A block can take the transaction before the sequencer replies.
        Ok(None | Some(Receipt::Queued(_) | Receipt::InChain(..))) => Ok(()),
        Ok(Some(Receipt::Dropped(_, reason))) => Err(Refusal::Other(reason)),
        Err(SubmitError::QueueFull { .. }) => Err(Refusal::Full),
        Err(SubmitError::TooLarge { bytes: size, limit }) => Err(Refusal::Oversized { size, limit }),
        Err(error @ SubmitError::NotReady(_)) => Err(Refusal::Unavailable(error.to_string())),
        Err(error @ (SubmitError::Empty | SubmitError::TooOld { .. })) => {
            Err(Refusal::Other(error.to_string()))
        }
    }
}

/// Admit and store decoded transactions, each on its own. Sent by the JSON-RPC server.
#[derive(Debug, Message)]
#[rtype(result = "Vec<Result<(), Refusal>>")]
pub(super) struct Submit {
    pub(super) txs: Vec<PendingTx>,
    pub(super) origin: Origin,
}

impl Handler<Submit> for Mempool {
    type Result = ResponseFuture<Vec<Result<(), Refusal>>>;

    fn handle(&mut self, Submit { txs, origin }: Submit, ctx: &mut Context<Self>) -> Self::Result {
        if self.queue.is_none() && origin == Origin::Client {
            let reason = "a full node accepts no transactions: send them to a cluster member";
            return Box::pin(std::future::ready(vec![
                Err(Refusal::Unavailable(reason.to_owned()));
                txs.len()
            ]));
        }
        let (pool, hashes) = (self.pool.clone(), txs.iter().map(|tx| tx.hash).collect::<Vec<_>>());
        let (intake, txs) = (self.intake(ctx), txs.into_iter().map(Arc::new).collect());
        let results: Self::Result = match self.queue.as_ref().and_then(|queue| queue.relay.clone()) {
            Some(relay) => Box::pin(intake.submit_to_leader(txs, relay, self.leads)),
            None => Box::pin(intake.submit(txs, origin, |stage| stage == Stage::Storing)),
        };
        Box::pin(async move {
            let mut results = results.await;
            name_fates(&pool, &hashes, &mut results);
            results
        })
    }
}

impl Handler<PostEach> for Mempool {
    type Result = ResponseFuture<Vec<Result<Posted, SubmitError>>>;

    fn handle(&mut self, PostEach(posts): PostEach, ctx: &mut Context<Self>) -> Self::Result {
        Box::pin(self.intake(ctx).post(posts, None))
    }
}

impl Handler<PostTxs> for Mempool {
    type Result = ResponseFuture<Result<Posted, SubmitError>>;

    fn handle(&mut self, post: PostTxs, ctx: &mut Context<Self>) -> Self::Result {
        let results = self.intake(ctx).post(vec![post], None);
        Box::pin(async move { results.await.pop().expect("each post has a result") })
    }
}

/// Transactions from an external client's own pool. That pool keeps a refused one, and the reaper offers it again.
impl Handler<SubmitTxs> for Mempool {
    type Result = ResponseFuture<Result<Vec<Receipt>, SubmitError>>;

    fn handle(&mut self, SubmitTxs { txs }: SubmitTxs, ctx: &mut Context<Self>) -> Self::Result {
        let mut intake = self.intake(ctx);
        Box::pin(async move {
            let (txs, refused) = intake.admit_each(txs, Origin::Client).await;
            let post = (!txs.is_empty()).then_some(PostTxs { txs, since: None });
            let stored = intake.store(post.into_iter().collect()).await.pop().transpose();
            intake.finish().await;
            // A receipt would call the transaction dropped, although only this node is not ready.
            for (_, refusal) in refused.iter().flatten() {
                if let Refusal::Unavailable(reason) = refusal {
                    return Err(SubmitError::NotReady(reason.clone()));
                }
            }
            Ok(merge(stored?.map(|posted| posted.receipts).unwrap_or_default(), refused))
        })
    }
}

impl Handler<ForwardedTxs> for Mempool {
    type Result = ResponseFuture<Result<Vec<Receipt>, ForwardError>>;

    fn handle(&mut self, message: ForwardedTxs, ctx: &mut Context<Self>) -> Self::Result {
        // The member leaves out the transactions of the blocks that it has scanned.
        self.update(|index| index.expect_block(message.checked.0));
        let mut intake = self.intake(ctx);
        Box::pin(async move {
            let (txs, refused) = intake.admit_each(message.txs, Origin::Member).await;
            let stored = match &intake.queue {
                Some(queue) => {
                    queue.forwarded.send(ForwardedTxs { txs, ..message }).timeout(STORE_WITHIN).await
                }
                None => Err(MailboxError::Closed),
            };
            if matches!(stored, Ok(Err(ForwardError::NoLeader(_)))) {
                intake.is_queue_down.set(true);
            }
            intake.finish().await;
            let receipts = stored.map_err(|error| ForwardError::NoLeader(no_reply(error)))??;
            // The member keeps the batch and sends it again. The transactions that were stored are then duplicates.
            for (_, refusal) in refused.iter().flatten() {
                match refusal {
                    Refusal::Full => return Err(ForwardError::Full),
                    Refusal::Unavailable(reason) => return Err(ForwardError::NoLeader(reason.clone())),
                    _ => {}
                }
            }
            Ok(merge(receipts, refused))
        })
    }
}

/// Add groups of transactions to the index. The reply has one verdict per group, and the added transactions.
#[derive(Message)]
#[rtype(result = "(Vec<Verdict>, Vec<Arc<PendingTx>>)")]
struct Admit {
    groups: Vec<Group>,
    reading: Option<Reading>,
    origin: Origin,
}

impl Handler<Admit> for Mempool {
    type Result = MessageResult<Admit>;

    fn handle(&mut self, Admit { groups, reading, origin }: Admit, _: &mut Context<Self>) -> Self::Result {
        let (none, mut admitted) = (BTreeMap::new(), Vec::new());
        let accounts = reading.as_ref().map_or(&none, |reading| &reading.accounts);
        let verdicts = self.update(|index| {
            reading.iter().for_each(|reading| index.learn(reading));
            let admit = |group: Group| {
                let txs = group?;
                let results = index.admit(&txs, accounts, origin)?;
                admitted.extend(
                    txs.into_iter().zip(&results).filter(|(_, result)| result.is_ok()).map(|(tx, _)| tx),
                );
                Ok(results)
            };
            groups.into_iter().map(admit).collect()
        });
        if self.queue.is_none() {
            self.stored(&admitted);
        }
        MessageResult((verdicts, admitted))
    }
}

/// Remove those of the admitted transactions that the sequencer has not stored.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Finish(pub(super) Vec<Arc<PendingTx>>);

impl Handler<Finish> for Mempool {
    type Result = ();

    fn handle(&mut self, Finish(txs): Finish, _: &mut Context<Self>) {
        self.update(|index| txs.iter().rev().for_each(|tx| index.remove(&tx.id, Stage::Storing, None)));
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Place;

    use super::*;

    #[test]
    fn a_transaction_that_a_block_takes_before_the_reply_is_accepted() {
        let in_block = |height| {
            let receipt = Receipt::InChain(
                Hash::default(),
                Place { height: Height(height), index: 0, header_hash: Hash::default() },
            );
            accepted(Ok(Posted::new(vec![receipt], Height(height))), Height(7))
        };
        assert_eq!(in_block(8), Ok(()));
        assert_eq!(in_block(7), Err(Refusal::Other(Fate::Skipped(7).to_string())));
    }
}
