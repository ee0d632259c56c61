//! Tests which transactions a follower passes to its relay, and when.

use std::time::Duration;

use actix::{Actor, Context, Handler, Message, Recipient, ResponseFuture};
use alloy_primitives::{Address, Bytes, U256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use baton_evm_engine::fixtures::extensions::PENNILESS;
use baton_evm_engine::fixtures::queue::FakeQueue;
use baton_evm_engine::pool::{Mempool, Metrics, Queue, StoreLedger};
use baton_evm_engine::state::records::FIRST_VERIFIED;
use baton_messages::raft::RaftView;
use baton_messages::reads::{AwaitFresh, ReadError};
use baton_messages::relay::{RelayPosts, ReplyAfter};
use baton_messages::sequencer::{Posted, QueueChanged, Receipt};
use baton_messages::status::{GetNodeStatus, NodeStatus};
use baton_messages::types::{Height, Member, MemberId, Term, Tx};
use baton_ports::barrier::Reads;
use baton_storage::{Batch, Family};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::Node;
use super::limits::{as_client, server};
use crate::{Config, Server};

type Call<M> = (M, oneshot::Sender<<M as Message>::Result>);
type Calls<M> = mpsc::Receiver<Call<M>>;

/// An actor whose messages the test answers. A dropped call gets no reply.
struct Scripted<M: Message>(mpsc::Sender<Call<M>>);

impl<M: Message + 'static> Actor for Scripted<M> {
    type Context = Context<Self>;
}

impl<M: Message + 'static> Handler<M> for Scripted<M> {
    type Result = ResponseFuture<M::Result>;

    fn handle(&mut self, message: M, _: &mut Context<Self>) -> Self::Result {
        let (reply, replied) = oneshot::channel();
        let _ = self.0.try_send((message, reply));
        Box::pin(async move {
            let Ok(reply) = replied.await else { return std::future::pending().await };
            reply
        })
    }
}

pub(super) fn scripted<M: Message<Result: Send> + Send + 'static>() -> (Recipient<M>, Calls<M>) {
    let (sender, calls) = mpsc::channel(16);
    (Scripted(sender).start().recipient(), calls)
}

async fn next<M: Message>(calls: &mut Calls<M>) -> Call<M> {
    timeout(Duration::from_secs(20), calls.recv()).await.unwrap().unwrap()
}

/// Starts a follower's pool, and returns its server and the calls of its relay.
async fn follower(node: &Node, reads: Reads) -> (Server, Calls<RelayPosts>) {
    let ((relay, relayed), queue, shared) = (scripted(), FakeQueue::with_room_for(0), &node.shared);
    let queue = Queue {
        post_each: queue.clone().recipient(),
        forwarded: queue.clone().recipient(),
        drop_txs: queue.clone().recipient(),
        find: queue.recipient(),
        relay: Some(relay),
    };
    let ledger = StoreLedger::new(shared.chain(), shared.senders.clone(), node.store.backend());
    let mempool = Mempool::new(shared.pool.clone(), ledger, Some(queue), Metrics::default()).start();
    mempool.send(QueueChanged::Leads(false)).await.unwrap();
    (server(node, Config { reads, ..Config::default() }), relayed)
}

fn transfer(from: u64) -> Bytes {
    Key::of(from).transfer(CHAIN_ID, 0, Address::ZERO, U256::ONE, 2_000_000_000)
}

#[actix::test]
async fn a_client_overtakes_another_clients_flood() {
    let node = Node::at(0);
    let (server, mut relayed) = follower(&node, Reads::default()).await;
    let submit = |client, count| {
        let tx = baton_evm_engine::rules::admission::read(server.senders(), &Tx(transfer(0).0)).unwrap();
        let server = as_client(&server, client);
        actix::spawn(async move { server.send_verified(vec![Ok(tx); count]).await })
    };
    let first = submit(1, 300);
    let (_, reply) = next(&mut relayed).await;
    // Disconnecting frees no room.
    first.abort();
    let _others = (submit(1, 200), submit(2, 1));
    assert_eq!(next(&mut relayed).await.0.posts.len(), 1);
    reply.send(vec![]).unwrap();
    assert_eq!(next(&mut relayed).await.0.posts.len(), 200);
}

#[actix::test]
async fn only_a_caught_up_follower_refuses_for_funds() {
    let (mut node, (barrier, mut passes)) = (Node::at(0), scripted::<AwaitFresh>());
    let (server, mut relayed) = follower(&node, Reads::new(barrier, None, Duration::from_secs(600))).await;
    let submit = || {
        let server = server.clone();
        actix::spawn(async move { server.send(transfer(PENNILESS)).await })
    };
    let _lone = submit();
    drop(next(&mut relayed).await);
    assert!(passes.is_empty());

    // A flood uses up the share of the server's thread.
    server.capacity().inline_share().charge(Instant::now(), Duration::from_secs(600));
    let refused = submit();
    next(&mut passes).await.1.send(Ok(())).unwrap();
    assert!(refused.await.unwrap().unwrap_err().message.starts_with("insufficient funds"));
    assert!(relayed.is_empty());

    let _uncertain = submit();
    next(&mut passes).await.1.send(Err(ReadError::NoLeader)).unwrap();
    drop(next(&mut relayed).await);

    let (_funded, (_, pass)) = (submit(), next(&mut passes).await);
    let (to, value) = (Key::of(PENNILESS).address(), U256::from(1_u64 << 50));
    node.execute(vec![Tx(Key::of(0).transfer(CHAIN_ID, 0, to, value, 2_000_000_000).0)]);
    let _ = pass.send(Ok(()));
    drop(next(&mut relayed).await);
}

/// Replies as a leader that has queued the transaction.
fn accept((relayed, reply): Call<RelayPosts>) {
    let receipt = Receipt::Queued(relayed.posts[0].txs[0].hash());
    reply.send(vec![Ok(Posted::new(vec![receipt], Height(0)))]).unwrap();
}

#[actix::test]
async fn only_a_follower_with_a_read_barrier_replies_on_the_leaders_word() {
    let (barrier, _passes) = scripted::<AwaitFresh>();
    let consistent = Reads::new(barrier, None, Duration::from_secs(600));
    for (reads, expected) in [(consistent, ReplyAfter::Commit), (Reads::default(), ReplyAfter::Apply)] {
        let (server, mut relayed) = follower(&Node::at(0), reads).await;
        let sent = actix::spawn(async move { server.send(transfer(0)).await });
        let call = next(&mut relayed).await;
        assert_eq!(call.0.reply_after, expected);
        accept(call);
        sent.await.unwrap().unwrap();
    }
}

#[actix::test]
async fn a_wait_for_a_receipt_outlasts_a_failed_read_barrier() {
    let (mut node, (barrier, mut passes)) = (Node::at(0), scripted::<AwaitFresh>());
    let (server, mut relayed) = follower(&node, Reads::new(barrier, None, Duration::from_secs(600))).await;
    let waiting = actix::spawn(async move { server.send_and_wait(transfer(0), None).await });
    accept(next(&mut relayed).await);
    next(&mut passes).await.1.send(Err(ReadError::NoLeader)).unwrap();
    let (_, pass) = next(&mut passes).await;
    node.execute(vec![Tx(transfer(0).0)]);
    pass.send(Ok(())).unwrap();
    assert!(waiting.await.unwrap().unwrap().get().contains(r#""status":"0x1""#));
}

#[actix::test]
async fn a_member_from_a_snapshot_awaits_the_receipt_of_a_tx_that_it_lacks() {
    let (mut node, (barrier, mut passes)) = (Node::at(0), scripted::<AwaitFresh>());
    node.execute(vec![]);
    let mut imported = Batch::default();
    imported.put(Family::KvMeta, FIRST_VERIFIED, 2_u64.to_be_bytes().to_vec());
    node.store.backend().write(imported).unwrap();
    let (server, mut relayed) = follower(&node, Reads::new(barrier, None, Duration::from_secs(600))).await;
    let mut waiting = actix::spawn(async move { server.send_and_wait(transfer(0), None).await });
    accept(next(&mut relayed).await);
    let (_, pass) = tokio::select! {
        biased;
        early = &mut waiting => panic!("a reply before the barrier: {early:?}"),
        pass = next(&mut passes) => pass,
    };
    node.execute(vec![Tx(transfer(0).0)]);
    pass.send(Ok(())).unwrap();
    assert!(waiting.await.unwrap().unwrap().get().contains(r#""status":"0x1""#));
}

#[actix::test]
async fn the_backlog_has_its_set_limit_except_in_an_election() {
    tokio::time::pause();
    // The terms in successive statuses, whether they name a leader, and whether the client may continue.
    for (limit, terms, has_leader, is_open) in [
        (10, [1, 1, 1, 1], true, false),
        (11, [1, 1, 1, 1], true, true),
        (0, [1, 1, 1, 1], true, true),
        (10, [1, 1, 1, 1], false, true),
        (10, [1, 1, 2, 2], true, true),
    ] {
        let server = server(&Node::at(0), Config::default()).with_client_backlog(limit);
        let (status, mut requests) = scripted::<GetNodeStatus>();
        actix::spawn(server.track_elections(status));
        actix::spawn(async move {
            for term in terms.map(Term) {
                let leader = has_leader.then(|| (MemberId(1), Member::default()));
                let raft = Some(RaftView { term, leader, ..RaftView::default() });
                let Some((_, reply)) = requests.recv().await else { return };
                let _ = reply.send(NodeStatus { raft, ..NodeStatus::default() });
            }
        });
        let earlier = server.capacity().begin_submission(10).unwrap();
        sleep(Duration::from_secs(2)).await;
        let later = server.capacity().begin_submission(1);
        assert_eq!(later.is_ok(), is_open, "{limit} {terms:?} {has_leader}");
        drop((earlier, later));
        assert!(server.capacity().backlog().is_empty());
    }
}
