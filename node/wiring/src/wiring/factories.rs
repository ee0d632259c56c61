//! The functions that create the six core actors from their setups.
//!
//! A built-in actor and its replacement differ only in that function, so both get the same setup, receive the same
//! messages, and start at the same point.

use std::rc::Rc;

use actix::{Actor, AsyncContext, Context};
use baton_actors::availability::da_submitter::{self, DaSubmitter};
use baton_actors::consensus::raft::{self, Raft};
use baton_actors::execution::syncer::{self, Syncer};
use baton_actors::leadership::child;
use baton_actors::leadership::supervisor::{self, Producer, Supervisor};
use baton_actors::production::executor::{self, Executor};
use baton_actors::production::reaper::{self, Reaper};
use baton_messages::supervisor::{
    CheckAgain, Drain, FollowerLagged, HoldSubmissions, StartProducing, StopProducing,
};
use baton_messages::types::Grant;

use super::addresses::{
    RaftActor, RaftAddress, SupervisorActor, SupervisorAddress, SyncerActor, SyncerAddress,
};
use super::start::context;
use super::{Handles, producer};

/// The factories of a member. The default has the built-in actors.
pub(super) struct Factories {
    pub(super) raft: Planned<RaftAddress, raft::Setup>,
    pub(super) supervisor: Planned<SupervisorAddress, supervisor::Setup>,
    pub(super) syncer: Planned<SyncerAddress, syncer::Setup>,
    pub(super) producers: ProducerFactories,
}

/// The factories of the actors that are created for each grant.
pub(super) struct ProducerFactories {
    pub(super) da_submitter: MakeProducer<da_submitter::Setup>,
    pub(super) executor: MakeProducer<executor::Setup>,
    pub(super) reaper: MakeProducer<reaper::Setup>,
}

type MakeProducer<Setup> = Box<dyn FnOnce(Setup) -> Producer>;

impl Default for Factories {
    fn default() -> Self {
        Self {
            raft: raft(Raft::from_setup),
            supervisor: supervisor(Supervisor::from_setup),
            syncer: syncer(Syncer::from_setup),
            producers: ProducerFactories {
                da_submitter: da_submitter(DaSubmitter::from_setup),
                executor: executor(Executor::from_setup),
                reaper: reaper(|setup, _| Reaper::from_setup(setup)),
            },
        }
    }
}

/// A long-lived actor whose address exists, but which does not run yet.
pub(super) struct Planned<Address, Setup> {
    address: Address,
    run: Box<dyn FnOnce(Setup)>,
}

impl<Address: Clone, Setup: 'static> Planned<Address, Setup> {
    fn new<A>(address: Address, ctx: Context<A>, make: impl FnOnce(Setup) -> A + 'static) -> Self
    where
        A: Actor<Context = Context<A>>,
    {
        let run = move |setup| {
            ctx.run(make(setup));
        };
        Self { address, run: Box::new(run) }
    }

    pub(super) fn address(&self) -> Address {
        self.address.clone()
    }

    /// Creates and runs the actor, and returns its address.
    pub(super) fn run(self, setup: Setup) -> Address {
        (self.run)(setup);
        self.address
    }
}

pub(super) fn raft<A: RaftActor>(
    make: impl FnOnce(raft::Setup) -> A + 'static,
) -> Planned<RaftAddress, raft::Setup> {
    let ctx = context::<A>();
    let address: RaftAddress = Rc::new(ctx.address());
    Planned::new(address, ctx, make)
}

pub(super) fn supervisor<A: SupervisorActor>(
    make: impl FnOnce(supervisor::Setup) -> A + 'static,
) -> Planned<SupervisorAddress, supervisor::Setup> {
    let ctx = context::<A>();
    let address: SupervisorAddress = Rc::new(ctx.address());
    Planned::new(address, ctx, make)
}

pub(super) fn syncer<A: SyncerActor>(
    make: impl FnOnce(syncer::Setup) -> A + 'static,
) -> Planned<SyncerAddress, syncer::Setup> {
    let ctx = context::<A>();
    let address: SyncerAddress = Rc::new(ctx.address());
    Planned::new(address, ctx, make)
}

pub(super) fn da_submitter<A>(
    make: impl Fn(da_submitter::Setup, Grant) -> A + 'static,
) -> MakeProducer<da_submitter::Setup>
where
    A: Actor<Context = Context<A>> + Handles<Drain> + Handles<HoldSubmissions>,
{
    Box::new(move |setup: da_submitter::Setup| {
        Producer::new("da submitter", move |StartProducing { grant }| {
            let (actor, child) = child::spawn("da submitter", |_| make(setup.clone(), grant));
            child.with_drain(actor.clone().recipient(), actor.recipient())
        })
    })
}

pub(super) fn executor<A>(
    make: impl Fn(executor::Setup, Grant) -> A + 'static,
) -> MakeProducer<executor::Setup>
where
    A: Actor<Context = Context<A>> + Handles<StopProducing> + Handles<CheckAgain> + Handles<FollowerLagged>,
{
    Box::new(move |setup: executor::Setup| {
        Producer::new("executor", move |StartProducing { grant }| {
            let (actor, child) = child::spawn("executor", |_| make(setup.clone(), grant));
            child
                .finishing_by(actor.clone().recipient())
                .checking_by(actor.clone().recipient())
                .slowing_by(actor.recipient())
        })
    })
}

pub(super) fn reaper<A>(make: impl Fn(reaper::Setup, Grant) -> A + 'static) -> MakeProducer<reaper::Setup>
where
    A: Actor<Context = Context<A>>,
{
    Box::new(move |setup: reaper::Setup| producer("reaper", move |grant| make(setup.clone(), grant)))
}
