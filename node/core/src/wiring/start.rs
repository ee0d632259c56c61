//! Starts the actors of a member. Addresses are created before the actors, so that each actor can be given
//! the addresses of all others.

use actix::{Actor, Addr, AsyncContext, Recipient};
use baton_actors::da::Da;
use baton_actors::engine::{self, Engine, Execution, SnapshotPlan};
use baton_actors::executor;
use baton_actors::inbox::{self, Inbox};
use baton_actors::notary::{self, Notary};
use baton_actors::p2p::{self, P2p};
use baton_actors::raft::{self, Raft};
use baton_actors::sequencer::{self, Sequencer};
use baton_actors::signer::guard::Progress;
use baton_actors::signer::{self, Signer};
use baton_actors::supervisor::{self, Supervisor};
use baton_actors::syncer::{self, Syncer, backfill};
use baton_actors::timekeeper::Timekeeper;
use baton_messages::supervisor::Shutdown;
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_storage::Store;

use super::producers::{Producers, context, start_blocking};
use super::replacing::report_executions;
use super::{
    Between, ClusterPorts, DaPorts, EnginePorts, Links, Make, Node, OnStart, P2pPorts, Parts, RaftPorts,
    SequencerEvents, SequencerPorts, Settings, SignerPorts, StatePorts, SupervisorPorts, SyncerPorts,
    Threads, Wiring, port,
};
use crate::witness::Absent;

impl Wiring {
    /// Starts the actors. Must be called in a `LocalSet` or on an actix `System`'s thread.
    #[must_use]
    pub fn start(self) -> Node {
        let Self { settings, metrics, parts, .. } = self;
        let Parts { world, store, transport, execution, da, signer, progress, threads, p2p, snapshots } =
            parts;
        let reader = store.reader();

        let sequencer_ctx = context::<Sequencer>();
        let raft_ctx = context::<Raft>();
        let syncer_ctx = context::<Syncer>();
        let supervisor_ctx = context::<Supervisor>();
        let raft = raft_ctx.address();
        let runs_sequencer = self.sequencer.is_none() || self.sequencer_events.is_none();
        let sequencer =
            self.sequencer_events.unwrap_or_else(|| SequencerEvents::of(&sequencer_ctx.address()));
        let supervisor = between(self.supervisor, SupervisorPorts::of(&supervisor_ctx.address()));
        let is_syncer_replaced = self.syncer.is_some();
        let syncer = self.syncer.unwrap_or_else(|| SyncerPorts::of(&syncer_ctx.address()));

        let executed = vec![sequencer.executed, supervisor.executed.clone()];
        let engine = match self.engine {
            Some(ports) => StartedEngine::in_place(report_executions(ports, executed)),
            None => {
                let links = engine::Links {
                    executed,
                    health: supervisor.engine_health.clone(),
                    hints: settings.engine.hints.then(|| port(&raft)),
                };
                let (config, metrics) = (settings.engine.clone(), metrics.engine.clone());
                start_engine(execution, config, links, metrics, threads, snapshots.clone())
            }
        };
        let signer =
            self.signer.unwrap_or_else(|| start_signer(signer, settings.signer.clone(), progress, threads));
        let reads_da = da.is_some();
        let da = self.da.unwrap_or_else(|| match da {
            Some(da) => DaPorts::of(&Da::new(da, settings.da.clone(), metrics.da.clone()).start()),
            None => DaPorts::of(&Absent.start()),
        });
        let timekeeper =
            context::<Timekeeper>().run(Timekeeper::new(metrics.timekeeper.clone(), world.clone()));
        let p2p = p2p.zip(settings.p2p.clone()).map(|(parts, config)| {
            // A member receives blocks only through the Raft log, so the p2p actor validates gossip against
            // the store.
            let links = p2p::Links { members: Some(port(&raft)), ..p2p::Links::default() };
            let (metrics, world, reader) = (metrics.p2p.clone(), world.clone(), reader.clone());
            let config = p2p::Config { snapshots: p2p::snapshots::Config::of_member(), ..config };
            let shelf = snapshots.as_ref().map(SnapshotPlan::shelf);
            start_blocking(threads, move || {
                P2p::new(config, links, metrics, world, reader, parts).serving(shelf)
            })
        });
        // Every member reads forced transactions ahead, so that a new leader already has those that are due.
        let inbox = settings.inbox.clone().filter(|_| reads_da).map(|config| {
            let links = inbox::Links { get: da.get.clone(), head: da.head.clone() };
            let every = config.da_block_time;
            let inbox = Inbox::new(config, links, metrics.inbox.clone(), world.clone(), reader.clone());
            let inbox = context::<Inbox>().run(inbox);
            executor::Inbox { next: port(&inbox), read: port(&inbox), every }
        });

        let raft_ports = self.raft.unwrap_or_else(|| RaftPorts::of(&raft));
        let producers = Producers {
            world,
            inbox,
            reader: reader.clone(),
            engine: engine.ports.clone(),
            sequencer: self.sequencer.unwrap_or_else(|| SequencerPorts::of(&sequencer_ctx.address())),
            hold_txs: sequencer.hold_txs,
            raft: between(self.proposals, raft_ports.clone()),
            signer,
            da,
            p2p: self.p2p.or_else(|| p2p.as_ref().map(P2pPorts::of)),
            supervisor: supervisor.clone(),
            integrity_stop: self.integrity_stop.clone(),
            report: (!self.da_reports.is_empty()).then(|| port(&raft)),
        };
        let stages = producers.stages([self.da_submitter, self.executor, self.reaper], &settings, &metrics);
        let node = Node {
            raft: raft_ports,
            repost: port(&raft),
            cluster: ClusterPorts::of(&raft),
            pause: port(&raft),
            resume: port(&raft),
            sequencer: producers.sequencer.clone(),
            post_each: sequencer.post_each,
            which_wait: sequencer.which_wait,
            engine: engine.ports.clone(),
            state: engine.state.clone(),
            signer: producers.signer.clone(),
            da: producers.da.clone(),
            p2p: producers.p2p.clone(),
            // Hand off leadership first, then reply to waiting clients, then stop Raft.
            shutdown: [supervisor.shutdown.clone(), sequencer.shutdown, port(&raft)]
                .into_iter()
                .chain(p2p.as_ref().map(port))
                .chain(engine.shutdown.clone())
                .collect(),
            supervisor: supervisor.view.clone(),
            hand_off: supervisor.hand_off.clone(),
            prepare_stop: supervisor.prepare_stop.clone(),
            disk: vec![sequencer.disk, supervisor.disk.clone()],
            reader: reader.clone(),
        };

        let links = supervisor::Links {
            integrity_stop: self.integrity_stop.clone(),
            cluster: supervisor::ClusterLinks {
                tell: port(&raft),
                campaign: port(&raft),
                stand: port(&raft),
                heartbeats: port(&raft),
                transfer: port(&raft),
                ask_da: port(&raft),
            },
            signer_view: (!settings.supervisor.witness).then(|| node.signer.view.clone()),
            audit: self.leadership_audit,
        };
        let sources = supervisor::Sources::of(&store);
        supervisor_ctx.run(Supervisor::new(
            settings.supervisor.clone(),
            links,
            metrics.supervisor.clone(),
            sources,
            stages,
        ));
        let links = notary::Links {
            note_signed: node.signer.note_signed.clone(),
            integrity_stop: self.integrity_stop.clone(),
        };
        let identity = settings.da_submitter.signer.clone();
        Notary::new(notary::Config::default(), links, reader.clone(), identity).start();
        let followed = [supervisor.followed.clone(), sequencer.followed];
        let followed = followed.into_iter().chain(p2p.as_ref().map(port)).collect();
        let trouble = supervisor.execution_trouble.clone();
        let links = Links {
            executor: producers.executor_links(),
            da_submitter: producers.da_submitter_links(),
            reaper: producers.reaper_links(),
            sequencer: sequencer::Links { forward: Some(port(&raft)) },
            syncer: syncer_links(&node, &settings, &store, snapshots.as_ref(), &raft, followed, trouble),
            engine_health: supervisor.engine_health.clone(),
            raft: RaftPorts::of(&raft),
            p2p: p2p.as_ref().map(P2pPorts::of),
        };
        for OnStart(connect) in self.on_start {
            connect(&links);
        }
        if runs_sequencer {
            sequencer_ctx.run(Sequencer::new(
                settings.sequencer.clone(),
                links.sequencer,
                metrics.sequencer.clone(),
                &producers.world,
                reader.clone(),
                store.queue(),
            ));
        }
        if !is_syncer_replaced {
            syncer_ctx.run(Syncer::new(
                settings.syncer.clone(),
                links.syncer,
                metrics.syncer.clone(),
                reader,
            ));
        }
        let leadership = [supervisor.leadership.clone(), sequencer.leadership].into_iter();
        let leadership = leadership.chain(p2p.as_ref().map(port)).chain(engine.hinted.as_ref().map(port));
        let links = raft::Links {
            leadership: leadership.collect(),
            term_applied: vec![syncer.term_applied, supervisor.term_applied],
            lease: supervisor.lease,
            applied: vec![sequencer.applied, syncer.applied, supervisor.applied, port(&timekeeper)],
            health: supervisor.raft_health,
            told: self.told.unwrap_or(supervisor.told),
            members: [vec![supervisor.members], self.members].concat(),
            blocks: self.blocks,
            forwarded: node.sequencer.forwarded.clone(),
            accepted: sequencer.count_accepted,
            standing: vec![sequencer.standing, supervisor.standing],
            da_head: reads_da.then(|| node.da.head.clone()),
            da_reports: self.da_reports,
            hints: engine.hinted.as_ref().map(port),
            snapshots: snapshots.map(|plan| plan.snapshots),
            integrity_stop: self.integrity_stop,
        };
        raft_ctx.run(Raft::new(settings.raft, links, metrics.raft, store, transport));
        node
    }
}

fn between<T>(given: Option<Between<T>>, real: T) -> T {
    match given {
        Some(Between(between)) => between(real),
        None => real,
    }
}

/// Handles to the engine actor or its replacement.
struct StartedEngine {
    ports: EnginePorts,
    state: StatePorts,
    /// The engine actor, if it exchanges built blocks (hints) with the engines of other members.
    hinted: Option<Addr<Engine>>,
    shutdown: Option<Recipient<Shutdown>>,
}

fn start_engine(
    execution: Option<Make<Box<dyn Execution>>>,
    config: engine::Config,
    links: engine::Links,
    metrics: engine::Metrics,
    threads: Threads,
    plan: Option<SnapshotPlan>,
) -> StartedEngine {
    let Some(execution) = execution else { return StartedEngine::in_place(EnginePorts::of(&Absent.start())) };
    let shares_hints = links.hints.is_some();
    let engine = start_blocking(threads, move || {
        let engine = Engine::new(execution(), config, links, metrics);
        match plan {
            Some(plan) => engine.with_snapshots(plan),
            None => engine,
        }
    });
    StartedEngine {
        ports: EnginePorts { pool: Some(port(&engine)), ..EnginePorts::of(&engine) },
        state: StatePorts::of(&engine),
        shutdown: Some(port(&engine)),
        hinted: shares_hints.then_some(engine),
    }
}

impl StartedEngine {
    fn in_place(ports: EnginePorts) -> Self {
        Self { ports, state: StatePorts::default(), hinted: None, shutdown: None }
    }
}

fn start_signer(
    parts: Option<signer::Parts>,
    config: signer::Config,
    progress: Progress,
    threads: Threads,
) -> SignerPorts {
    let Some(parts) = parts else { return SignerPorts::of(&Absent.start()) };
    SignerPorts::of(&start_blocking(threads, move || Signer::open(config, parts, &progress)))
}

/// Builds the links of a member's syncer.
fn syncer_links(
    node: &Node,
    settings: &Settings,
    store: &Store,
    plan: Option<&SnapshotPlan>,
    raft: &Addr<Raft>,
    followed: Vec<Recipient<ExecutionFollowed>>,
    trouble: Recipient<ExecutionTrouble>,
) -> syncer::Links {
    let engine = &node.engine;
    syncer::Links {
        init_chain: engine.init_chain.clone(),
        position: engine.position.clone(),
        execute: engine.execute.clone(),
        rollback: engine.rollback.clone(),
        set_final: engine.set_final.clone(),
        followed,
        trouble,
        source: Some(backfill::Source {
            fetch: port(raft),
            filler: store.filler(),
            signer: settings.da_submitter.signer.clone(),
            sign_again: node.signer.sign_again.clone(),
        }),
        snapshots: plan.zip(node.state.import.clone()).zip(settings.snapshots).map(
            |((plan, import), config)| {
                syncer::snapshots::Source::of(config, plan, port(raft), port(raft), import)
            },
        ),
        pruning: settings.keep_blocks.zip(plan).map(|(keep, plan)| syncer::pruning::Links {
            keep,
            filler: store.filler(),
            queue: store.queue(),
            engine: node.state.prune.clone(),
            snapshots: Some(plan.snapshots.clone()),
            needs_snapshot: true,
        }),
    }
}
