//! Tests that a replacement of a core actor lacks nothing that the built-in actor has.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use actix::{Addr, AsyncContext, Message, ResponseFuture};
use baton_actors::availability::da_submitter::DaSubmitter;
use baton_actors::consensus::raft::Raft;
use baton_actors::execution::syncer::Syncer;
use baton_actors::leadership::supervisor::Supervisor;
use baton_actors::production::executor::Executor;
use baton_actors::production::reaper::{self, Reaper};
use baton_actors::retention::archiver::Retention;
use baton_messages::types::Hash;
use baton_wiring::wiring::Handles;
use sim::evm::EvmChain;
use sim::history::History;
use sim::prelude::*;
use sim::{Bucket, ChainApp, FakeVoteStore, P2pNet, SimApp};

const SEED: u64 = 3;
const KEEP_BLOCKS: u64 = 20;

/// Counts the actors that a test's functions have created.
#[derive(Clone, Default)]
struct Created(Arc<AtomicUsize>);

impl Created {
    fn add<A>(&self, actor: A) -> A {
        self.0.fetch_add(1, Ordering::Relaxed);
        actor
    }

    fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

type Replace = fn(&mut Wiring, Created);

/// Replaces each core actor by itself, and checks that its setup has the optional parts.
const BY_ITSELF: [(&str, Replace); 6] = [
    ("raft", |wiring, created| {
        wiring.replace_raft(move |setup| created.add(Raft::from_setup(setup)));
    }),
    ("supervisor", |wiring, created| {
        wiring.replace_supervisor(move |setup| {
            assert!(setup.verifies_tip && !setup.block_time.is_zero());
            assert_eq!(setup.producers.len(), 3);
            created.add(Supervisor::from_setup(setup))
        });
    }),
    ("syncer", |wiring, created| {
        wiring.replace_syncer(move |setup| {
            assert!(setup.links.reserve.is_some() && setup.links.root_verifier.is_some());
            created.add(Syncer::from_setup(setup))
        });
    }),
    ("executor", |wiring, created| {
        wiring.replace_executor(move |setup, grant| {
            assert!(setup.da_limit.is_some() && setup.info.is_some());
            created.add(Executor::from_setup(setup, grant))
        });
    }),
    ("DA submitter", |wiring, created| {
        wiring.replace_da_submitter(move |setup, grant| {
            assert!(setup.mempool.is_some() && setup.da_limit.is_some());
            created.add(DaSubmitter::from_setup(setup, grant))
        });
    }),
    ("reaper", |wiring, created| {
        wiring.replace_reaper(move |setup, _| created.add(Reaper::from_setup(setup)))
    }),
];

fn enable_reaper(wiring: &mut Wiring) {
    let second = Duration::from_secs(1);
    wiring.settings.reaper = Some(reaper::Config {
        interval: second,
        longest_pause: second,
        reply_within: second,
        max_bytes: 1_000,
    });
}

/// Posts transactions until every running member has pruned `height`.
fn prune_everywhere(cluster: &mut Cluster, height: Height) {
    let deadline = cluster.elapsed() + Duration::from_secs(120);
    while cluster.up().any(|index| cluster.reader(index).pruned() < height) {
        assert!(cluster.elapsed() < deadline, "no pruning: {}", cluster.describe());
        let leader = cluster.wait_for_leader();
        cluster.submit(leader, &format!("key={:?}", cluster.elapsed()));
        cluster.pass(Duration::from_millis(250));
    }
}

/// The two deployments that together have every feature.
#[derive(Clone, Copy)]
enum Deployment {
    ThreeMembers,
    /// Two members of an Ethereum chain, each with its pool, and a vote record.
    EthereumWithRecord,
}

fn digest_with_all_features(adjust: impl Fn(&mut Wiring) + Send + 'static) -> Hash {
    digest_of(Deployment::ThreeMembers, adjust)
}

/// Runs a cluster through a crash of its leader and a hand-off, with pruning on. Returns the digest.
fn digest_of(deployment: Deployment, adjust: impl Fn(&mut Wiring) + Send + 'static) -> Hash {
    cluster_run(SEED, move |seed| {
        let mut plan = ClusterPlan {
            snapshots_every: Some(10),
            keep_blocks: Some(KEEP_BLOCKS),
            replay_window: 10,
            snapshot_after: 20,
            keep_entries: 10,
            forced_epoch: Some(3),
            p2p: Some(P2pNet::new(seed)),
            adjust: Some(Rc::new(move |_, wiring| {
                enable_reaper(wiring);
                adjust(wiring);
            })),
            ..ClusterPlan::recommended()
        };
        let members = match deployment {
            Deployment::ThreeMembers => 3,
            Deployment::EthereumWithRecord => {
                plan.app = ChainApp::new(EvmChain);
                plan.pools = EvmChain.pools(&History::calm(seed));
                plan.vote_store = Some(FakeVoteStore::default());
                2
            }
        };
        let (mut cluster, bucket) = (Cluster::of(members, seed, plan), Bucket::default());
        let chain = cluster.machine(0);
        chain.prune_headers();
        chain.use_archive(bucket.setup(Retention { snapshots: 2, blocks: 0, member_blocks: KEEP_BLOCKS }));
        for index in 0..members {
            cluster.restart(index);
        }
        cluster.reach_everywhere(5);
        if let Deployment::EthereumWithRecord = deployment {
            cluster.until("a usable record", |cluster| {
                cluster.up().all(|index| cluster.metrics(index).raft.record_usable.get() == 1)
            });
            cluster.pass(Duration::from_secs(1));
        }
        let first = cluster.wait_for_leader();
        cluster.kill(first);
        cluster.reach(15);
        cluster.restart(first);
        cluster.reach_everywhere(25);
        cluster.elect(first);
        // With an archive, pruning waits for the archiver's message to the keeper.
        match deployment {
            Deployment::ThreeMembers => prune_everywhere(&mut cluster, Height(1)),
            Deployment::EthereumWithRecord => cluster.pass(Duration::from_secs(5)),
        }
        cluster.net().trace().0
    })
}

#[test]
fn an_actor_replaced_by_itself_gives_the_same_digest() {
    let built_in = digest_with_all_features(|_| ());
    for (name, replace) in BY_ITSELF {
        let created = Created::default();
        let counter = created.clone();
        let digest = digest_with_all_features(move |wiring| replace(wiring, counter.clone()));
        assert!(created.count() >= 3, "the {name} was created {} times", created.count());
        assert_eq!(digest, built_in, "with a replaced {name}");
    }
    let slower = digest_with_all_features(|wiring| {
        wiring.replace_syncer(|mut setup| {
            setup.config.retry_after *= 2;
            Syncer::from_setup(setup)
        });
    });
    assert_ne!(slower, built_in, "the digest shows another setup");
}

#[test]
fn a_syncer_behind_its_own_ports_has_the_keeper_and_prunes() {
    // The run fails unless every member prunes.
    digest_with_all_features(|wiring| {
        let mut ctx = Context::<Syncer>::new();
        ctx.set_mailbox_capacity(1024);
        let (config, reader) = (wiring.settings.syncer.clone(), wiring.parts.store.reader());
        wiring.syncer = Some(SyncerPorts::of(&ctx.address()));
        wiring.on_start(move |links| {
            ctx.run(Syncer::from_setup(sim::bare::syncer(config, links.syncer.clone(), reader)));
        });
    });
}

#[test]
fn replacements_keep_the_pool_and_the_vote_record() {
    let created = Created::default();
    let counter = created.clone();
    let replaced = digest_of(Deployment::EthereumWithRecord, move |wiring| {
        for (_, replace) in BY_ITSELF {
            replace(wiring, counter.clone());
        }
    });
    assert!(created.count() >= 2 * BY_ITSELF.len(), "{} actors were created", created.count());
    assert_eq!(replaced, digest_of(Deployment::EthereumWithRecord, |_| ()));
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
    A: Handles<M>,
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

#[test]
fn replacements_of_other_types_receive_every_message() {
    let forward = |wiring: &mut Wiring| {
        wiring.replace_raft(|setup| Forwarder::to(Raft::from_setup(setup)));
        wiring.replace_supervisor(|setup| Forwarder::to(Supervisor::from_setup(setup)));
        wiring.replace_syncer(|setup| Forwarder::to(Syncer::from_setup(setup)));
    };
    // Panics unless the cluster fails over, hands off and prunes.
    digest_with_all_features(forward);
    assert_eq!(History::of(SEED).run_with(move |_, wiring| forward(wiring)).broken, None);
}
