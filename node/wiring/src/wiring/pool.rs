//! Puts an app's pool in front of the sequencer.
//!
//! A pool receives every new transaction before the sequencer does, and chooses the candidates for each block. The
//! sequencer remains the durable queue, and reports each of its changes to the pool.

use std::fmt;

use actix::{Actor, Addr, Context, Recipient};
use baton_actors::production::relay::Relay;
use baton_messages::cluster::{ForwardedTxs, SurveyKeys};
use baton_messages::engine::BlockExecuted;
use baton_messages::relay::{AdmitPosts, RelayPosts};
use baton_messages::sequencer::{
    DropTxs, FindTxs, HoldTxs, NextBatch, PostEach, PostTxs, QueueChanged, SubmitTxs,
};

use super::ports::{PoolPorts, SequencerEvents, SequencerPorts};
use super::start::start_blocking;
use super::{Handles, Threads};

/// The sequencer's ports that a pool uses.
#[derive(Clone, Debug)]
pub struct PoolLinks {
    pub post_each: Recipient<PostEach>,
    pub forwarded: Recipient<ForwardedTxs>,
    pub drop_txs: Recipient<DropTxs>,
    pub find: Recipient<FindTxs>,
    /// The relay, which has the leader admit transactions. A member always has one.
    pub relay: Option<Recipient<RelayPosts>>,
}

/// The source of the members' keys. A full node has none.
type Survey = Option<Recipient<SurveyKeys>>;

type Start = dyn FnOnce(Threads, Option<PoolLinks>, Survey) -> PoolPorts + Send;

/// An app's pool before it starts.
pub struct Pool(Box<Start>);

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pool(..)")
    }
}

impl Pool {
    /// Describes a pool whose actor `make` creates, on the actor's own thread. On a full node, which has no queue,
    /// `make` receives no links, and the actor receives only `BlockExecuted`.
    pub fn new<A>(make: impl FnOnce(Option<PoolLinks>) -> A + Send + 'static) -> Self
    where
        A: Actor<Context = Context<A>>
            + Handles<SubmitTxs>
            + Handles<PostTxs>
            + Handles<PostEach>
            + Handles<ForwardedTxs>
            + Handles<AdmitPosts>
            + Handles<NextBatch>
            + Handles<HoldTxs>
            + Handles<DropTxs>
            + Handles<QueueChanged>
            + Handles<BlockExecuted>,
    {
        Self(Box::new(|threads, links, _| PoolPorts::of(&start_blocking(threads, || make(links)))))
    }

    /// Like `new`, for the Ethereum pool, which also reports its backlog, and checks rotations.
    #[cfg(feature = "evm")]
    pub(crate) fn ethereum(
        make: impl FnOnce(Option<PoolLinks>, Survey) -> baton_evm_engine::pool::Mempool + Send + 'static,
    ) -> Self {
        Self(Box::new(|threads, links, survey| {
            let actor = start_blocking(threads, || make(links, survey));
            PoolPorts {
                check_backlog: Some(actor.clone().recipient()),
                da_limit: Some(actor.clone().recipient()),
                held_bytes: Some(actor.clone().recipient()),
                proposed: Some(actor.clone().recipient()),
                root_verifier: Some(actor.clone().recipient()),
                ..PoolPorts::of(&actor)
            }
        }))
    }

    /// Starts the pool of a full node.
    pub(super) fn start_alone(self, threads: Threads) -> PoolPorts {
        (self.0)(threads, None, None)
    }

    /// Starts the pool of a member, and redirects the sequencer's ports to it.
    pub(super) fn start_before(
        self,
        threads: Threads,
        sequencer: &mut SequencerPorts,
        events: &mut SequencerEvents,
        relay: &Addr<Relay>,
        survey: Recipient<SurveyKeys>,
    ) -> PoolPorts {
        let links = PoolLinks {
            post_each: events.post_each.clone(),
            forwarded: sequencer.forwarded.clone(),
            drop_txs: sequencer.drop_txs.clone(),
            find: sequencer.find.clone(),
            relay: Some(relay.clone().recipient()),
        };
        let pool = (self.0)(threads, Some(links), Some(survey));
        sequencer.submit_txs = pool.submit_txs.clone();
        sequencer.post_txs = pool.post_txs.clone();
        sequencer.forwarded = pool.forwarded.clone();
        sequencer.next_batch = pool.next_batch.clone();
        sequencer.drop_txs = pool.drop_txs.clone();
        events.post_each = pool.post_each.clone();
        events.hold_txs = pool.hold_txs.clone();
        pool
    }
}
