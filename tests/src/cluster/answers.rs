//! Posts transactions on behalf of simulated clients, and checks each reply when it arrives (P3).
//!
//! A *sitting* is a client's session with one node. The transactions of a sitting must be committed in order.

use std::rc::Weak;
use std::time::Duration;

use baton_messages::sequencer::{
    AwaitTx, GetQueueView, Level, PostTxs, Posted, Receipt, SubmitError, SubmitTxs,
};
use baton_messages::types::{Height, Place, Tx};
use futures::executor::block_on;

use super::host::Host;
use super::observe::Executions;
use super::{Cluster, Rc, RefCell};
use crate::client::{Ack, Oracle, Voucher};
use crate::node::Node;
use crate::power::Power;

/// A node's reply to a submitted transaction, or a timeout.
pub(crate) type SubmitReply = Result<Result<Vec<Receipt>, SubmitError>, actix::MailboxError>;

/// A cell that receives whether the node accepted a request.
pub(crate) type Accepting = Rc<RefCell<Option<bool>>>;

/// A client's connection to one boot of a node.
#[derive(Clone)]
struct Connection {
    index: usize,
    oracle: Oracle,
    power: Power,
    /// The progress of the node's engine.
    engine: Executions,
    is_sequencer_replaced: bool,
    /// Number of blocks in the node's replay window.
    replay_window: u64,
    /// The hosts to which the node may relay a post. The leader among them checks it against its own window.
    relays_to: Vec<Weak<Host>>,
}

/// How long a client waits for an outcome. The timeout is longer than a history. A client that never gets a
/// reply is therefore still waiting at the end of the run, where a check detects it.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(60);

impl Connection {
    /// Posts transactions and records their receipts. Returns whether the node accepted them.
    async fn post(&self, node: &Node, post: PostTxs, sitting: Option<u64>) -> bool {
        let Self { index, oracle, power, .. } = self;
        let (txs, voucher) = (post.txs.clone(), Voucher::new(*index, node.reader()));
        let reply = node.ports().sequencer.post_txs.send(post).timeout(Duration::from_secs(2)).await;
        if let Ok(Err(SubmitError::TooOld { since, .. })) = &reply {
            let others = self.relays_to.iter().filter_map(Weak::upgrade).map(|host| host.tip().height);
            let tip = others.fold(node.tip().height, Height::max);
            assert!(
                since.0.saturating_add(self.replay_window) < tip.0,
                "P3: at height {tip}, n{index} refused a repeat from height {since}, which is inside its replay window"
            );
        }
        let (Ok(Ok(Posted { receipts, .. })), false) = (reply, power.is_off()) else { return false };
        assert_eq!(receipts.len(), txs.len(), "P3: n{index} did not send one receipt per transaction");
        for (tx, receipt) in txs.iter().zip(receipts) {
            match receipt {
                Receipt::Queued(hash) if hash == tx.hash() => voucher.record(oracle, tx, Ack::Accepted),
                Receipt::InChain(hash, place) if hash == tx.hash() => {
                    oracle.told_by(*index, tx, Ack::Committed(place))
                }
                other => panic!("P3: n{index} answered {tx:?} with {other:?}"),
            }
            if let Some(sitting) = sitting {
                oracle.sat(sitting, *index, tx);
            }
        }
        // The regular checks cannot see the queue of a sequencer that the test has replaced, so the queue
        // limit is checked here instead. Posts without a sitting are skipped. Such a post may repeat a known
        // transaction, and a node accepts a repeat even if its queue is full.
        if self.is_sequencer_replaced
            && sitting.is_some()
            && let Ok(view) = node.ports().sequencer.view.send(GetQueueView).await
        {
            assert!(
                view.txs <= view.max_txs,
                "P9: n{index} holds {} transactions in a queue of {}",
                view.txs,
                view.max_txs
            );
        }
        true
    }

    /// Waits until a transaction reaches `level`, and checks the outcome. Returns `None` if no outcome
    /// arrives.
    async fn outcome(&self, node: &Node, tx: &Tx, level: Level, within: Duration) -> Option<Place> {
        let waiting = AwaitTx { hash: tx.hash(), level };
        let answer = node.ports().sequencer.await_tx.send(waiting).timeout(within).await;
        let outcome = answer.ok()?.ok().filter(|_| !self.power.is_off())?;
        if level == Level::Executed {
            let refuted = self.engine.refutes(&outcome);
            assert!(
                refuted.is_none(),
                "P3: n{} answered that {tx:?} at height {} is executed, but {}",
                self.index,
                outcome.place.height,
                refuted.unwrap_or_default()
            );
        }
        self.oracle.told_by(self.index, tx, Ack::Committed(outcome.place));
        Some(outcome.place)
    }
}

impl Cluster {
    fn connection(&self, index: usize) -> Connection {
        let host = &self.hosts[index];
        Connection {
            index,
            oracle: host.with_machine(|machine| machine.oracle.clone()),
            power: host.power(),
            engine: host.executions().clone(),
            is_sequencer_replaced: !host.uses_stored_queue(),
            replay_window: host.replay_window(),
            relays_to: self.hosts.iter().map(Rc::downgrade).collect(),
        }
    }

    /// Posts a transaction to a node, and retries until the transaction is executed. The returned cell
    /// receives its place in the chain.
    pub(crate) fn serve(&mut self, index: usize, tx: Tx) -> Rc<RefCell<Option<Place>>> {
        let connection = self.connection(index);
        connection.oracle.attempt(&tx);
        // Every retry carries the chain's height at the first attempt. A late retry may arrive after the
        // original has left the replay window. The node uses the height to recognise such a retry.
        let since = Some(self.highest_tip());
        self.begin(index, move |node| async move {
            let (sequencer, within) = (&node.ports().sequencer, Duration::from_secs(10));
            loop {
                let post = PostTxs { txs: vec![tx.clone()], since };
                let voucher = Voucher::new(index, node.reader());
                if let Ok(Ok(_)) = sequencer.post_txs.send(post).timeout(within).await {
                    voucher.record(&connection.oracle, &tx, Ack::Accepted);
                    if let Some(place) = connection.outcome(&node, &tx, Level::Executed, within).await {
                        return place;
                    }
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
    }

    /// Posts a transaction to a node, and records the replies and the transaction's position in its sitting.
    ///
    /// For a repeated transaction, `since` is the chain height at the time of the first post.
    pub(crate) fn post_tracked(
        &mut self,
        index: usize,
        tx: Tx,
        sitting: Option<u64>,
        since: Option<Height>,
    ) -> Accepting {
        self.post_all_tracked(index, vec![tx], sitting, since, Duration::ZERO)
    }

    /// Like [`Self::post_tracked`], for several transactions in one request that is sent after `delay`.
    pub(crate) fn post_all_tracked(
        &mut self,
        index: usize,
        txs: Vec<Tx>,
        sitting: Option<u64>,
        since: Option<Height>,
        delay: Duration,
    ) -> Accepting {
        let (connection, open_waits) = (self.connection(index), self.hosts[index].open_waits());
        txs.iter().for_each(|tx| connection.oracle.attempt(tx));
        let accepting: Accepting = Rc::default();
        let answer = accepting.clone();
        drop(self.begin(index, move |node| async move {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            let is_accepted = connection.post(&node, PostTxs { txs: txs.clone(), since }, sitting).await;
            *answer.borrow_mut() = Some(is_accepted);
            if is_accepted {
                open_waits.set(open_waits.get() + 1);
                let outcomes = txs.iter().flat_map(|tx| {
                    [Level::Committed, Level::Executed]
                        .map(|level| connection.outcome(&node, tx, level, OUTCOME_TIMEOUT))
                });
                futures::future::join_all(outcomes).await;
                open_waits.set(open_waits.get() - 1);
            }
        }));
        accepting
    }

    /// Adds a transaction to the local queue of a stopped member, as a local acknowledgement in 0.6.0 did. Only the
    /// attempt is recorded.
    ///
    /// # Panics
    ///
    /// Panics if the member runs, or its disk fails.
    pub fn queue_locally(&mut self, index: usize, tx: Tx) {
        assert!(!self.is_up(index), "a running member does not read its queue again");
        let machine = self.machine(index);
        machine.oracle.attempt(&tx);
        let store = machine.open();
        block_on(store.queue().append(vec![tx], store.reader().tip().height)).expect("the disk works");
    }

    /// Submits a transaction to a node. Only the attempt is recorded, and the returned cell receives the
    /// reply.
    pub(crate) fn post(&mut self, index: usize, tx: Tx) -> Rc<RefCell<Option<SubmitReply>>> {
        self.machine(index).oracle.attempt(&tx);
        self.begin(index, move |node| async move {
            let submit = &node.ports().sequencer.submit_txs;
            submit.send(SubmitTxs { txs: vec![tx] }).timeout(Duration::from_secs(2)).await
        })
    }
}
