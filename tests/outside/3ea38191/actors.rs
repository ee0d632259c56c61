//! The replacements that the prose of `docs/extend/actors.md` and `docs/internals/testing.md` describes.

use std::cell::Cell;
use std::rc::Rc;

use actix::{Addr, Message, ResponseFuture};
use baton::wiring::{Links, RaftActor, SupervisorActor, SyncerActor};
use baton_actors::availability::da_submitter::{self, DaSubmitter};
use baton_actors::consensus::raft::{self, Raft};
use baton_actors::execution::syncer::{self, Syncer};
use baton_actors::leadership::supervisor::{self, Supervisor};
use baton_actors::production::executor::{self, Executor};
use baton_actors::production::reaper::{self, Reaper};
use baton_messages::supervisor::{
    CheckAgain, Drain, FollowerLagged, HoldSubmissions, StartProducing, StopProducing,
};
use baton_messages::types::Grant;
use baton_storage::Writer;
use sim::prelude::*;
use sim::{DaCluster, FakeVoteStore, KeyPlan, Way, Weather};

use crate::calm;

/// Implements handlers that leave each message unanswered.
macro_rules! never_replies {
    ($actor:ty: $($message:ty),*) => {$(
        impl Handler<$message> for $actor {
            type Result = actix::ResponseFuture<<$message as actix::Message>::Result>;

            fn handle(&mut self, _: $message, _: &mut Context<Self>) -> Self::Result {
                Box::pin(std::future::pending())
            }
        }
    )*};
}
pub(crate) use never_replies;

#[test]
fn all_core_actors_from_their_setups_give_the_same_run() {
    let replaced = calm().run_with(|_, wiring| {
        wiring.replace_executor(|setup: executor::Setup, grant| Executor::from_setup(setup, grant));
        wiring
            .replace_da_submitter(|setup: da_submitter::Setup, grant| DaSubmitter::from_setup(setup, grant));
        wiring.replace_reaper(|setup: reaper::Setup, _grant| Reaper::from_setup(setup));
        wiring.replace_syncer(|setup: syncer::Setup| Syncer::from_setup(setup));
        wiring.replace_supervisor(|setup: supervisor::Setup| Supervisor::from_setup(setup));
        wiring.replace_raft(|setup: raft::Setup| Raft::from_setup(setup));
    });
    assert_eq!(replaced.broken, None);
    assert_eq!(replaced.trace, calm().run().trace);
}

/// An executor that handles exactly the messages of the guide's table.
struct SilentExecutor;

impl Actor for SilentExecutor {
    type Context = Context<Self>;
}

never_replies!(SilentExecutor: StopProducing, CheckAgain, FollowerLagged);

#[test]
fn an_executor_needs_only_three_handlers() {
    sim_run(7, || async {
        let swap = |wiring: &mut Wiring| wiring.replace_executor(|_, _| SilentExecutor);
        let node = Node::start(&Plan { adjust: Some(Box::new(swap)), ..Plan::default() });
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(node.tip().height, Height(0));
    });
}

/// A DA submitter that handles exactly the messages of the guide's table.
struct SilentSubmitter;

impl Actor for SilentSubmitter {
    type Context = Context<Self>;
}

never_replies!(SilentSubmitter: Drain, HoldSubmissions);

#[test]
fn a_da_submitter_needs_only_two_handlers() {
    sim_run(7, || async {
        let swap = |wiring: &mut Wiring| wiring.replace_da_submitter(|_, _| SilentSubmitter);
        let node = Node::start(&Plan { max_da_backlog: 10, adjust: Some(Box::new(swap)), ..Plan::default() });
        node.reach(10).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(node.tip().height, Height(10), "nothing is posted, so production pauses");
    });
}

/// An actor of another type than the built-in one, to which it forwards every message.
struct Forwarder<A: Actor>(Addr<A>);

impl<A: Actor<Context = Context<A>>> Forwarder<A> {
    fn to(actor: A) -> Self {
        let mut ctx = Context::new();
        ctx.set_mailbox_capacity(1024);
        Self(ctx.run(actor))
    }
}

impl<A: Actor> Actor for Forwarder<A> {
    type Context = Context<Self>;
}

impl<A, M> Handler<M> for Forwarder<A>
where
    A: Actor<Context = Context<A>> + Handler<M>,
    M: Message<Result: Send> + Send + 'static,
{
    type Result = ResponseFuture<M::Result>;

    fn handle(&mut self, message: M, _: &mut Context<Self>) -> Self::Result {
        let reply = self.0.send(message);
        Box::pin(async move {
            match reply.await {
                Ok(reply) => reply,
                Err(_) => std::future::pending().await,
            }
        })
    }
}

fn own_raft(setup: raft::Setup) -> impl RaftActor {
    Forwarder::to(Raft::from_setup(setup))
}

fn own_supervisor(setup: supervisor::Setup) -> impl SupervisorActor {
    Forwarder::to(Supervisor::from_setup(setup))
}

fn own_syncer(setup: syncer::Setup) -> impl SyncerActor {
    Forwarder::to(Syncer::from_setup(setup))
}

#[test]
fn actors_of_other_types_keep_the_promises() {
    let outcome = calm().run_with(|_, wiring| {
        wiring.replace_raft(own_raft);
        wiring.replace_supervisor(own_supervisor);
        wiring.replace_syncer(own_syncer);
    });
    assert_eq!(outcome.broken, None);
}

#[test]
fn a_node_has_its_parts_and_calls_on_start() {
    sim_run(7, || async {
        let started = Rc::new(Cell::new(false));
        let flag = started.clone();
        let swap = move |wiring: &mut Wiring| {
            let parts = &wiring.parts;
            assert!(parts.execution.is_some() && parts.da.is_some() && parts.signer.is_some());
            let _ = (parts.world.now(), parts.world.generator("own"), parts.transport.clone());
            let _: &Option<RaftPorts> = &wiring.raft;
            let flag = flag.clone();
            wiring.on_start(move |links: &Links| {
                let _: (&RaftPorts, &Option<P2pPorts>) = (&links.raft, &links.p2p);
                flag.set(true);
            });
        };
        let node = Node::start(&Plan { adjust: Some(Box::new(swap)), ..Plan::default() });
        node.reach(1).await;
        assert!(started.get());
    });
}

#[test]
fn a_scenario_changes_its_settings() {
    cluster_run(7, |seed| {
        let plan = ClusterPlan {
            way: Way::Tcp,
            weather: Weather { max_ms: 3, ..Weather::default() },
            keys: KeyPlan::default(),
            vote_store: None::<FakeVoteStore>,
            ..ClusterPlan::recommended()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(3);
        assert!(cluster.heights().iter().all(|height| *height >= Height(3)));
    });
}

/// The calls that the guides require of a replacement, or offer to a scenario. They only have to compile.
#[allow(dead_code)]
mod calls {
    use super::*;

    async fn start_producers(setup: &supervisor::Setup, grant: Grant) {
        for producer in &setup.producers {
            producer.start(StartProducing { grant: grant }).stop().await;
        }
    }

    fn writer(setup: &raft::Setup) -> Writer {
        setup.store.writer(Box::new(|_| ()))
    }

    async fn post(wiring: &Wiring, request: SubmitBlobs, term: u64) -> Result<DaHeight, DaError> {
        if request.grant.term.0 < term {
            return Err(DaError::StaleGrant(request.grant.term.0));
        }
        wiring.parts.da.clone().unwrap().submit(&request.blobs).await
    }

    fn change_settings(machine: &Machine, seed: u64) -> DaCluster {
        machine.confirm_tips(true, "");
        machine.omit_lookout();
        DaCluster::start(3, seed, true)
    }
}
