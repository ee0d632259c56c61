//! Tests of the pool's actor, between a fake sequencer and the real engine.

mod abuse;
mod fees;
mod rig;
mod rules;
mod seeded;

use std::sync::Arc;

use actix::{Actor, Addr, Context, Handler, Message, MessageResult, Recipient};
use baton_messages::cluster::{ForwardError, ForwardedTxs};
use baton_messages::sequencer::{
    DropTxs, FindTxs, Found, PostEach, Posted, QueueChanged, Receipt, SubmitError,
};
use baton_messages::types::{Hash, Height, Tx};
use baton_storage::Backend;

use super::{Ledger, Mempool, Metrics, Pool, Queue, StoreLedger};
use crate::EvmHandle;

/// A sequencer without a disk. Like the real one, it refuses what does not fit and reports changes before it replies.
#[derive(Default)]
pub(crate) struct FakeQueue {
    room: usize,
    txs: Vec<Hash>,
    /// The number of transactions in each write.
    writes: Vec<usize>,
    /// Whether writes fail.
    is_broken: bool,
    /// Whether drops wait for the log.
    is_shared: bool,
    /// A transaction that is refused for its size.
    too_large: Option<Tx>,
    pool: Option<Recipient<QueueChanged>>,
}

/// Run a closure on the fake.
#[derive(Message)]
#[rtype(result = "()")]
struct Visit(Box<dyn FnOnce(&mut FakeQueue) + Send>);

impl FakeQueue {
    pub(crate) fn with_room_for(room: usize) -> Addr<Self> {
        Self { room, ..Self::default() }.start()
    }

    async fn visit<T: Send + 'static>(
        queue: &Addr<Self>,
        visit: impl FnOnce(&mut Self) -> T + Send + 'static,
    ) -> T {
        let (reply, result) = tokio::sync::oneshot::channel();
        queue.do_send(Visit(Box::new(|queue| drop(reply.send(visit(queue))))));
        result.await.unwrap()
    }

    pub(crate) async fn take_writes(queue: &Addr<Self>) -> Vec<usize> {
        Self::visit(queue, |queue| std::mem::take(&mut queue.writes)).await
    }

    fn notify(&self, change: QueueChanged) {
        self.pool.as_ref().expect("the pool has started").do_send(change);
    }

    fn store(&mut self, txs: Vec<Tx>) -> Result<Vec<Receipt>, SubmitError> {
        if self.is_broken {
            return Err(SubmitError::NotReady("the disk is broken".to_owned()));
        }
        if let Some(tx) = self.too_large.as_ref().filter(|tx| txs.contains(tx)) {
            return Err(SubmitError::TooLarge { bytes: tx.0.len(), limit: 0 });
        }
        let receipts = txs.iter().map(|tx| Receipt::Queued(tx.hash())).collect();
        let new: Vec<(Hash, Tx)> =
            txs.into_iter().map(|tx| (tx.hash(), tx)).filter(|(id, _)| !self.txs.contains(id)).collect();
        if self.txs.len() + new.len() > self.room {
            return Err(SubmitError::QueueFull { txs: self.txs.len(), bytes: 0 });
        }
        self.txs.extend(new.iter().map(|(id, _)| id));
        self.notify(QueueChanged::Added(new));
        Ok(receipts)
    }
}

impl Actor for FakeQueue {
    type Context = Context<Self>;
}

impl Handler<Visit> for FakeQueue {
    type Result = ();

    fn handle(&mut self, Visit(visit): Visit, _: &mut Context<Self>) {
        visit(self);
    }
}

impl Handler<PostEach> for FakeQueue {
    type Result = MessageResult<PostEach>;

    fn handle(&mut self, PostEach(posts): PostEach, _: &mut Context<Self>) -> Self::Result {
        self.writes.push(posts.iter().map(|post| post.txs.len()).sum());
        let stored = posts.into_iter().map(|post| Ok(Posted::new(self.store(post.txs)?, Height(0))));
        MessageResult(stored.collect())
    }
}

impl Handler<ForwardedTxs> for FakeQueue {
    type Result = Result<Vec<Receipt>, ForwardError>;

    fn handle(&mut self, message: ForwardedTxs, _: &mut Context<Self>) -> Self::Result {
        self.store(message.txs).map_err(|_| ForwardError::Full)
    }
}

impl Handler<FindTxs> for FakeQueue {
    type Result = MessageResult<FindTxs>;

    fn handle(&mut self, FindTxs(hashes): FindTxs, _: &mut Context<Self>) -> Self::Result {
        MessageResult(Found { places: vec![None; hashes.len()], ..Found::default() })
    }
}

impl Handler<DropTxs> for FakeQueue {
    type Result = ();

    fn handle(&mut self, DropTxs { hashes, reason }: DropTxs, _: &mut Context<Self>) {
        if self.is_shared {
            return;
        }
        self.txs.retain(|id| !hashes.contains(id));
        self.notify(QueueChanged::Dropped(hashes.into_iter().map(|id| (id, reason.clone())).collect()));
    }
}

/// Starts the actor of `shared.pool`, and waits until it runs.
pub(crate) async fn start(
    shared: &EvmHandle,
    store: Arc<dyn Backend>,
    queue: Option<&Addr<FakeQueue>>,
) -> Addr<Mempool> {
    start_measured(shared, store, queue, Metrics::default()).await
}

async fn start_measured(
    shared: &EvmHandle,
    store: Arc<dyn Backend>,
    queue: Option<&Addr<FakeQueue>>,
    metrics: Metrics,
) -> Addr<Mempool> {
    let ledger = StoreLedger::new(Arc::clone(&shared.chain), shared.senders.clone(), store);
    start_on(&shared.pool, ledger, queue, metrics).await
}

/// Starts the actor of a pool with any ledger, and waits until it runs.
pub(crate) async fn start_on(
    pool: &Pool,
    ledger: impl Ledger,
    queue: Option<&Addr<FakeQueue>>,
    metrics: Metrics,
) -> Addr<Mempool> {
    let ports = queue.map(|queue| Queue {
        post_each: queue.clone().recipient(),
        forwarded: queue.clone().recipient(),
        drop_txs: queue.clone().recipient(),
        find: queue.clone().recipient(),
        relay: None,
    });
    let mempool = Mempool::new(pool.clone(), ledger, ports, metrics).start();
    if let Some(queue) = queue {
        let changed = mempool.clone().recipient();
        FakeQueue::visit(queue, |queue| queue.pool = Some(changed)).await;
    }
    mempool.send(QueueChanged::Added(vec![])).await.unwrap();
    mempool
}
