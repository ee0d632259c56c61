//! Starts the actors of a cluster member.

mod syncing;

use std::mem;
use std::sync::Arc;

use actix::{Actor, Addr, AsyncContext, Recipient};
use baton_actors::availability::da::{self, Da};
use baton_actors::availability::da_network::{self, Gate};
use baton_actors::availability::da_submitter::Tracking;
use baton_actors::consensus::members::history::ServedHistory;
use baton_actors::consensus::members::recipients::{
    DaReads, Recipients, RootVerifierLinks, TipVerifierLinks,
};
use baton_actors::consensus::messenger::Messenger;
use baton_actors::consensus::raft;
use baton_actors::execution::barrier::Barrier;
use baton_actors::execution::engine;
use baton_actors::execution::root_verifier::RootVerifier;
use baton_actors::execution::syncer;
use baton_actors::following::p2p::{self, P2p};
use baton_actors::leadership::supervisor;
use baton_actors::leadership::timekeeper::{self, Timekeeper};
use baton_actors::leadership::tip_verifier::{self, TipVerifier};
use baton_actors::production::da_meter::{self, DaMeter};
use baton_actors::production::executor;
use baton_actors::production::inbox::{self, Inbox};
use baton_actors::production::relay::{self, Relay};
use baton_actors::production::sequencer::{self, Sequencer};
use baton_actors::retention::archive::Archive;
use baton_actors::retention::archiver::{self, Archiver};
use baton_actors::retention::history::replay::{Replay, Scratch};
use baton_actors::retention::history::{self, History};
use baton_actors::retention::keeper::Keeper;
use baton_actors::signing::key_tracker::{self, KeyTracker};
use baton_actors::signing::signature_tracker::{self, SignatureTracker};
use baton_actors::signing::signer::Signer;
use baton_messages::app_calls::AppCalls;
use baton_messages::archive::GetArchiveView;
use baton_messages::control::ControlPorts;
use baton_messages::da::{HasMempool, SubmitUntil, TryPosting};
use baton_messages::key_proof::ProveKey;
use baton_messages::relay::HoldQueue;
use baton_messages::signer::GetSignerView;
use baton_messages::types::{Hash, MemberId};
use baton_ports::barrier::Reads;

use super::addresses::{RaftAddress, SupervisorAddress, SyncerAddress};
use super::factories::{Factories, ProducerFactories};
use super::ports::{PoolPorts, PortsAt};
use super::producers::Producers;
use super::reads::PlannedBarrier;
use super::replacing::report_executions;
use super::start::{Builder, StartedEngine, context, start_blocking};
use super::{
    Between, ClusterPorts, DaPorts, Links, Node, P2pPorts, RaftPorts, SequencerEvents, SequencerPorts,
    SignerPorts, SupervisorPorts, SyncerPorts, Wiring, port,
};
use crate::witness::Absent;

/// The addresses of a member's long-lived actors, or of their replacements.
struct Actors {
    raft: RaftAddress,
    /// The ports of the Raft actor or of its replacement.
    raft_ports: RaftPorts,
    messenger: Addr<Messenger>,
    supervisor: SupervisorPorts,
    sequencer: SequencerPorts,
    sequencer_events: SequencerEvents,
    pool: Option<PoolPorts>,
    relay: Addr<Relay>,
    syncer: SyncerPorts,
    engine: StartedEngine,
    signer: SignerPorts,
    prove_key: Option<Recipient<ProveKey>>,
    /// The signer's view, with the keys that the chain needs.
    keys: Recipient<GetSignerView>,
    key_limits: executor::KeyLimits,
    da: DaPorts,
    /// Whether the node has a DA layer.
    reads_da: bool,
    /// `None` if a test replaces the DA adapter.
    mempool: Option<Recipient<HasMempool>>,
    /// Set if the DA layer enforces timeout heights.
    submit_until: Option<Recipient<SubmitUntil>>,
    /// Set if the DA layer tracks its transactions.
    da_tracking: Option<Tracking>,
    try_posting: Option<Recipient<TryPosting>>,
    meter: Option<Addr<DaMeter>>,
    timekeeper: Addr<Timekeeper>,
    p2p: Option<Addr<P2p>>,
    inbox: Option<executor::Inbox>,
    barrier: Option<Addr<Barrier>>,
    reads: Reads,
    root_verifier: Addr<RootVerifier>,
}

impl Wiring {
    /// Starts the actors. Must be called in a `LocalSet` or on an actix `System`'s thread.
    #[must_use]
    pub fn start(mut self) -> Node {
        let verifier = self.tip_verifier.take().map(|setup| (setup, context::<TipVerifier>()));
        let verifier_address = verifier.as_ref().map(|(_, ctx)| ctx.address());
        let history_ctx = context::<History>();
        let Factories {
            raft: raft_ctx,
            supervisor: supervisor_ctx,
            syncer: syncer_ctx,
            producers: make_producers,
        } = mem::take(&mut self.factories);
        let builder = Builder {
            world: self.parts.world.clone(),
            store: self.parts.store.clone(),
            threads: self.parts.threads,
            snapshots: self.parts.snapshots.clone(),
            history: history_ctx.address(),
            timed: Some(port(&supervisor_ctx.address())),
            worked: Some(port(&supervisor_ctx.address())),
            forks: verifier_address.as_ref().map(port),
            is_restore: false,
        };
        let runs_sequencer = self.sequencer.is_none() || self.sequencer_events.is_none();
        let runs_syncer = self.syncer.is_none();

        let (sequencer_ctx, messenger_ctx) = (context::<Sequencer>(), context::<Messenger>());
        let mut actors = self.start_dependencies(
            &builder,
            &sequencer_ctx.address(),
            raft_ctx.address(),
            messenger_ctx.address(),
            &syncer_ctx.address(),
            &supervisor_ctx.address(),
        );
        actors.meter = (!self.settings.supervisor.witness)
            .then(|| self.start_meter(&actors, &sequencer_ctx.address(), &supervisor_ctx.address()));
        let producers = self.producers(&actors, &supervisor_ctx.address());
        let hold_queue = runs_sequencer.then(|| sequencer_ctx.address().recipient());
        let verifier_setup = verifier.as_ref().map(|(setup, _)| setup);
        let supervisor =
            self.supervisor_setup(&actors, &producers, make_producers, verifier_setup, hold_queue);
        let supervisor = supervisor_ctx.run(supervisor);
        let archiver = self.archiver.take();
        let objects = archiver.as_ref().map(|setup| setup.archive.clone());
        let keeper_ctx = context::<Keeper>();
        let keeper = keeper_ctx.address();
        let archive = archiver.map(|setup| self.start_archiver(setup, &actors, &supervisor, &keeper));
        if let Some((setup, ctx)) = verifier {
            ctx.run(self.create_tip_verifier(
                setup,
                &actors,
                &supervisor,
                &sequencer_ctx.address(),
                objects.clone().zip(archive.clone()),
            ));
        }
        self.start_signature_tracker(&actors);

        let source = objects.clone().map(|objects| syncing::start_archive_source(&builder, objects));
        let keeper_setup = self.keeper_setup(&builder, &actors, source.as_ref());
        let syncer_links = self.syncer_links(&builder, &actors, source.as_ref(), &keeper);
        let links = self.links(&actors, &producers, syncer_links);
        for connect in mem::take(&mut self.connects) {
            connect(&links);
        }
        if runs_sequencer {
            sequencer_ctx.run(self.sequencer(links.sequencer));
        }
        if runs_syncer {
            syncer_ctx.run(self.syncer_setup(&actors, links.syncer, keeper_setup.retention()));
        }
        // The keeper starts after the syncer, whose first report must arrive before the keeper has an event.
        keeper_ctx.run(Keeper::new(keeper_setup));
        let reserves = objects
            .zip(self.scratch.take())
            .map(|(objects, scratch)| self.start_replay(objects, scratch, &actors));
        let history = history_ctx.run(self.history(&actors, reserves));
        let node = self.node(&actors, &producers, &supervisor, &history, archive.clone());
        let recipients = self.recipients(&actors, &supervisor, &history, archive, verifier_address.as_ref());
        let raft = self.into_raft_setup(actors, recipients);
        messenger_ctx.run(Messenger::new(&raft.protocol));
        raft_ctx.run(raft);
        node
    }

    /// Starts the supporting actors, such as the engine and the signer. The sequencer, Raft, the syncer, the
    /// supervisor and the producers depend on them.
    fn start_dependencies(
        &mut self,
        builder: &Builder,
        sequencer: &Addr<Sequencer>,
        raft: RaftAddress,
        messenger: Addr<Messenger>,
        syncer: &SyncerAddress,
        supervisor: &SupervisorAddress,
    ) -> Actors {
        let (reads_da, key_limits) = (self.parts.da.is_some(), self.key_limits());
        let mut sequencer_events =
            self.sequencer_events.take().unwrap_or_else(|| SequencerEvents::of(sequencer));
        let mut sequencer = self.sequencer.take().unwrap_or_else(|| SequencerPorts::of(sequencer));
        let (pool, relay) =
            self.start_intake(builder, &raft, &messenger, &mut sequencer, &mut sequencer_events);
        let clock_health = port(supervisor);
        let gate_links = da_network::Links { seen: port(&raft), reasons: port(supervisor) };
        let reasons = port(supervisor);
        let supervisor = between(self.supervisor.take(), SupervisorPorts::at(supervisor));
        let planned = self.settings.reads.map(PlannedBarrier::new);
        let barrier = planned.as_ref().map(PlannedBarrier::address);
        let engine = self.start_engine(
            builder,
            &messenger,
            &sequencer_events,
            pool.as_ref(),
            &supervisor,
            barrier.as_ref(),
        );
        let reads = planned.map(|planned| planned.start(self, &raft, &engine.ports)).unwrap_or_default();
        let tracking = self.key_tracker_config(&key_limits);
        let (signer, prove_key) =
            self.signer.take().map_or_else(|| self.start_signer(builder), |ports| (ports, None));
        let keys = self.start_key_tracker(tracking, &signer, &engine, &messenger);
        let enforces_timeout = self.parts.da.as_ref().is_some_and(|layer| layer.enforces_timeout());
        let tracks_txs = self.parts.da.as_ref().is_some_and(|layer| layer.tracker().is_some());
        let mut da_actor = None;
        let da = self.da.take().unwrap_or_else(|| match self.parts.da.take() {
            Some(layer) => {
                let headers = self.settings.da_submitter.header_namespace;
                let member = da::MemberParts {
                    reasons: gate_links.reasons.clone(),
                    fees: self.metrics.da_fees.paid.clone(),
                    backlog: builder.store.reader(),
                };
                let layer = Gate::around(layer, builder.store.clone(), headers, Some(gate_links));
                let da = Da::new(layer, self.settings.da.clone(), self.metrics.da.clone(), Some(member));
                DaPorts::of(da_actor.insert(da.start()))
            }
            None => DaPorts::of(&Absent.start()),
        });
        let links = timekeeper::Links::new(port(&messenger), reads_da.then(|| da.head.clone()), clock_health);
        let timekeeper = Timekeeper::new(self.metrics.timekeeper.clone(), builder.world.clone()).comparing(
            links,
            builder.store.reader(),
            self.settings.da.block_time,
        );
        let timekeeper = context::<Timekeeper>().run(timekeeper);
        let p2p = self.start_p2p(builder, &messenger);
        let inbox = if reads_da { self.start_inbox(&da) } else { None };
        let root_verifier =
            self.start_root_verifier(reasons, barrier.as_ref(), pool.as_ref(), &engine, &messenger);
        Actors {
            raft_ports: self.raft.take().unwrap_or_else(|| RaftPorts::at(&raft)),
            raft,
            messenger,
            supervisor,
            sequencer,
            sequencer_events,
            pool,
            relay,
            syncer: self.syncer.take().unwrap_or_else(|| SyncerPorts::at(syncer)),
            engine,
            signer,
            prove_key,
            keys,
            key_limits,
            da,
            reads_da,
            mempool: da_actor.as_ref().map(port),
            submit_until: if enforces_timeout { da_actor.as_ref().map(port) } else { None },
            da_tracking: if tracks_txs {
                da_actor.as_ref().map(|da| Tracking::new(port(da), port(da)))
            } else {
                None
            },
            try_posting: da_actor.as_ref().map(port),
            meter: None,
            timekeeper,
            p2p,
            inbox,
            barrier,
            reads,
            root_verifier,
        }
    }

    /// Starts the app's pool and the relay, and puts them in front of the sequencer's ports.
    fn start_intake(
        &mut self,
        builder: &Builder,
        raft: &RaftAddress,
        messenger: &Addr<Messenger>,
        sequencer: &mut SequencerPorts,
        events: &mut SequencerEvents,
    ) -> (Option<PoolPorts>, Addr<Relay>) {
        let (ctx, queue) = (context::<Relay>(), &self.settings.sequencer);
        let relay = ctx.address();
        let pool = self
            .pool
            .take()
            .map(|pool| pool.start_before(builder.threads, sequencer, events, &relay, port(messenger)));
        let links = relay::Links {
            send: port(raft),
            pool: pool.as_ref().map(|pool| pool.admit.clone()),
            post_each: events.post_each.clone(),
            find: sequencer.find.clone(),
            check_queued: events.which_wait.clone(),
            count_local: events.count_accepted.clone(),
        };
        sequencer.post_txs = port(&relay);
        events.post_each = port(&relay);
        // With a pool, only the leader's reaper sends `SubmitTxs`, and the pool judges each transaction on its own.
        if pool.is_none() {
            sequencer.submit_txs = port(&relay);
        }
        let config = relay::Config {
            within: queue.quorum_within,
            max_posts: queue.max_waiting.max(queue.max_txs),
            max_bytes: queue.max_bytes,
        };
        (pool, ctx.run(Relay::new(config, links, self.metrics.relay.clone(), builder.store.reader())))
    }

    fn start_engine(
        &mut self,
        builder: &Builder,
        messenger: &Addr<Messenger>,
        sequencer: &SequencerEvents,
        pool: Option<&PoolPorts>,
        supervisor: &SupervisorPorts,
        barrier: Option<&Addr<Barrier>>,
    ) -> StartedEngine {
        let mut executed = vec![sequencer.executed.clone(), supervisor.executed.clone()];
        executed.extend(pool.map(|pool| pool.executed.clone()));
        executed.extend(barrier.map(port));
        if let Some(ports) = self.engine.take() {
            return StartedEngine::substitute(report_executions(ports, executed));
        }
        let (config, metrics) = (self.settings.engine.clone(), self.metrics.engine.clone());
        let links = engine::Links {
            executed,
            health: supervisor.engine_health.clone(),
            hints: config.hints.then(|| port(messenger)),
            timed: builder.timed.clone(),
        };
        let mut started = builder.start_engine(self.parts.execution.take(), config, links, metrics);
        started.ports.pool = started.actor.as_ref().map(port);
        started
    }

    fn start_signer(&mut self, builder: &Builder) -> (SignerPorts, Option<Recipient<ProveKey>>) {
        let Some(parts) = self.parts.signer.take() else { return (SignerPorts::of(&Absent.start()), None) };
        let (config, progress, timed) =
            (self.settings.signer.clone(), self.parts.progress, builder.timed.clone());
        let signer = start_blocking(self.parts.threads, move || {
            Signer::open(config, parts, &progress).timed_by(timed)
        });
        (SignerPorts::of(&signer), Some(port(&signer)))
    }

    fn key_limits(&self) -> executor::KeyLimits {
        let keys = self.parts.signer.iter().flat_map(|parts| parts.other_keys.iter().chain([&parts.key]));
        let limits = keys.filter_map(|key| {
            let limit = key.max_message_bytes().zip(self.settings.da_submitter.data_key_from)?;
            Some((Hash::of(&key.public()).to_bytes(), limit))
        });
        executor::KeyLimits(limits.collect())
    }

    fn key_tracker_config(&self, limits: &executor::KeyLimits) -> key_tracker::Config {
        let usable_from = limits.0.iter().map(|(address, (_, from))| (address.clone(), *from)).collect();
        key_tracker::Config {
            reply_within: self.settings.executor.reply_within,
            usable_from,
            stored: self.stored_keys.clone(),
        }
    }

    fn start_key_tracker(
        &self,
        config: key_tracker::Config,
        signer: &SignerPorts,
        engine: &StartedEngine,
        messenger: &Addr<Messenger>,
    ) -> Recipient<GetSignerView> {
        if self.settings.supervisor.witness {
            return signer.view.clone();
        }
        let links = key_tracker::Links {
            signer_view: signer.view.clone(),
            next_proposer: engine.actor.as_ref().map(port),
            survey: port(messenger),
        };
        let tracker = KeyTracker::new(config, links, self.parts.store.clone());
        port(&context::<KeyTracker>().run(tracker))
    }

    fn start_p2p(&mut self, builder: &Builder, messenger: &Addr<Messenger>) -> Option<Addr<P2p>> {
        let (parts, config) = self.parts.p2p.take().zip(self.settings.p2p.clone())?;
        let config = p2p::Config { snapshots: p2p::snapshots::Config::of_member(), ..config };
        // A member receives blocks only through the Raft log, so it has no follower to pass gossip to. The
        // p2p actor validates gossip against the store instead.
        let links = p2p::Links {
            members: Some(port(messenger)),
            forks: builder.forks.clone(),
            ..p2p::Links::default()
        };
        Some(builder.start_p2p(parts, config, links, self.metrics.p2p.clone()))
    }

    /// Starts the inbox if the chain uses forced inclusion. Every member reads forced transactions from DA in
    /// advance. A member that becomes leader then already has the transactions that it must include next.
    fn start_inbox(&self, da: &DaPorts) -> Option<executor::Inbox> {
        let config = self.settings.inbox.clone()?;
        let every = config.da_block_time;
        let links = inbox::Links { get: da.get.clone(), head: da.head.clone() };
        let (world, reader) = (self.parts.world.clone(), self.parts.store.reader());
        let inbox = Inbox::new(config, links, self.metrics.inbox.clone(), world, reader, self.da_start);
        let inbox = context::<Inbox>().run(inbox);
        Some(executor::Inbox { next: port(&inbox), read: port(&inbox), every })
    }

    fn create_tip_verifier(
        &self,
        setup: tip_verifier::Setup,
        actors: &Actors,
        supervisor: &SupervisorAddress,
        sequencer: &Addr<Sequencer>,
        archive: Option<(Archive, Recipient<GetArchiveView>)>,
    ) -> TipVerifier {
        let sources = tip_verifier::Sources {
            store: self.parts.store.clone(),
            head: actors.da.head.clone(),
            blobs: actors.da.get.clone(),
            submit: actors.da.submit.clone(),
            mempool: actors.mempool.clone(),
            namespace: self.settings.da_submitter.header_namespace,
            da_block_time: self.settings.da_submitter.da_block_time,
            peers: actors.p2p.as_ref().map(|p2p| (port(p2p), port(p2p), port(p2p))),
            by_hash: actors.p2p.as_ref().map(port),
            next_proposer: actors.engine.actor.as_ref().map(port),
        };
        let links = tip_verifier::Links {
            survey: port(&actors.messenger),
            collect_evidence: port(&actors.messenger),
            finish_resume: port(&actors.raft),
            support_witnesses: port(&actors.messenger),
            doubt: port(supervisor),
            fork: port(supervisor),
            intake: port(sequencer),
            reads: actors.barrier.as_ref().map(port),
            integrity_stop: self.integrity_stop.clone(),
            sources: actors.reads_da.then_some(sources),
            archive,
            expects_peers: self.settings.p2p.as_ref().is_some_and(|p2p| !p2p.seeds.is_empty()),
        };
        TipVerifier::new(setup, links, self.parts.world.clone(), self.parts.store.clone())
    }

    fn start_archiver(
        &mut self,
        setup: archiver::Setup,
        actors: &Actors,
        supervisor: &SupervisorAddress,
        keeper: &Addr<Keeper>,
    ) -> Recipient<GetArchiveView> {
        let links = archiver::Links {
            raft: actors.raft_ports.view.clone(),
            supervisor: actors.supervisor.view.clone(),
            pruning: between(self.pruning_limit.take(), port(keeper)),
            reasons: port(supervisor),
            cluster: port(&actors.raft),
        };
        let (world, reader) = (self.parts.world.clone(), self.parts.store.reader());
        let host = archiver::Host {
            id: MemberId::of(self.settings.raft.member.storage),
            signer: self.settings.da_submitter.signer.clone(),
            keep_blocks: self.settings.keep_blocks,
            snapshots: self.parts.snapshots.as_ref().map(|plan| plan.snapshots.clone()),
        };
        port(&start_blocking(self.parts.threads, move || Archiver::new(setup, links, world, reader, host)))
    }

    fn start_meter(
        &self,
        actors: &Actors,
        sequencer: &Addr<Sequencer>,
        supervisor: &SupervisorAddress,
    ) -> Addr<DaMeter> {
        let (executor, reader) = (&self.settings.executor, self.parts.store.reader());
        let config = da_meter::Config {
            block_time: executor
                .block_time
                .max(std::time::Duration::from_secs(executor.rising_seconds.into())),
            da_block_time: self.settings.da_submitter.da_block_time,
            max_da_backlog: executor.max_da_backlog,
            max_da_bytes: executor.max_da_bytes,
            forced_epoch: actors.inbox.as_ref().map(|_| reader.genesis().da_epoch_forced_inclusion),
            submission_bytes: self.settings.da_submitter.max_bytes,
            reply_within: executor.reply_within,
        };
        let changed = actors.pool.as_ref().and_then(|pool| pool.da_limit.clone());
        let held_bytes =
            actors.pool.as_ref().and_then(|pool| pool.held_bytes.clone()).unwrap_or_else(|| port(sequencer));
        let links = da_meter::Links {
            reasons: port(supervisor),
            queue_view: actors.sequencer.view.clone(),
            held_bytes,
            changed,
        };
        context::<DaMeter>().run(DaMeter::new(config, links, self.metrics.da_meter.clone(), reader))
    }

    fn start_signature_tracker(&self, actors: &Actors) {
        let links = signature_tracker::Links {
            note_signed: actors.signer.note_signed.clone(),
            integrity_stop: self.integrity_stop.clone(),
        };
        let identity = self.settings.da_submitter.signer.clone();
        SignatureTracker::new(
            signature_tracker::Config::default(),
            links,
            self.parts.store.reader(),
            identity,
        )
        .start();
    }

    fn disk_budget(&self) -> Option<executor::DiskBudget> {
        Some(executor::DiskBudget {
            has_room: self.retention.has_room.clone()?,
            free_bytes: self.retention.free_bytes.clone()?,
            retention: self.retention.feed.subscribe(),
        })
    }

    fn producers(&mut self, actors: &Actors, supervisor: &SupervisorAddress) -> Producers {
        Producers {
            disk_budget: self.disk_budget(),
            submit_until: actors.submit_until.clone(),
            da_tracking: actors.da_tracking.clone(),
            mempool_wait: port(supervisor),
            da_limit: actors.meter.as_ref().map(port),
            check_backlog: actors.pool.as_ref().and_then(|pool| pool.check_backlog.clone()),
            world: self.parts.world.clone(),
            key_limits: actors.key_limits.clone(),
            mempool: actors.mempool.clone(),
            check_clock: port(&actors.timekeeper),
            confirm_root: port(&actors.root_verifier),
            inbox: actors.inbox.clone(),
            reader: self.parts.store.reader(),
            engine: actors.engine.ports.clone(),
            info: actors.engine.actor.as_ref().map(port),
            patience: actors.engine.patience.clone(),
            build: actors.engine.actor.as_ref().map(port),
            next_proposer: actors.engine.actor.as_ref().map(port),
            sequencer: actors.sequencer.clone(),
            hold_txs: actors.sequencer_events.hold_txs.clone(),
            raft: between(self.proposals.take(), actors.raft_ports.clone()),
            signer: actors.signer.clone(),
            da: actors.da.clone(),
            p2p: self.p2p.take().or_else(|| actors.p2p.as_ref().map(P2pPorts::of)),
            supervisor: actors.supervisor.clone(),
            integrity_stop: self.integrity_stop.clone(),
            report: (!self.da_reports.is_empty()).then(|| port(&actors.messenger)),
        }
    }

    fn supervisor_setup(
        &mut self,
        actors: &Actors,
        producers: &Producers,
        make: ProducerFactories,
        verifier: Option<&tip_verifier::Setup>,
        hold_queue: Option<Recipient<HoldQueue>>,
    ) -> supervisor::Setup {
        let replacements = [self.da_submitter.take(), self.executor.take(), self.reaper.take()];
        let stages = producers.stages(replacements, make, &self.settings, &self.metrics);
        let Actors { raft, messenger, .. } = actors;
        let links = supervisor::Links {
            integrity_stop: self.integrity_stop.clone(),
            cluster: supervisor::ClusterLinks {
                tell: port(raft),
                campaign: port(raft),
                stand: port(raft),
                heartbeats: port(raft),
                transfer: port(raft),
                ask_da: port(messenger),
                collect_da_readings: port(messenger),
                collect_da_trials: port(messenger),
                survey_times: port(messenger),
                repair: port(raft),
            },
            signer_view: (!self.settings.supervisor.witness).then(|| actors.keys.clone()),
            audit: mem::take(&mut self.leadership_audit),
        };
        let executor = &self.settings.executor;
        supervisor::Setup {
            config: self.settings.supervisor.clone(),
            links,
            metrics: self.metrics.supervisor.clone(),
            sources: supervisor::Sources::of(&self.parts.store, self.parts.world.clone()),
            producers: stages,
            block_time: executor.block_time,
            lazy_interval: executor.lazy.then_some(executor.lazy_interval),
            repair_audit: verifier.and_then(|setup| setup.audit.clone()),
            replay_window: self.settings.sequencer.replay_window,
            hold_queue,
            verifies_tip: verifier.is_some() && actors.reads_da,
        }
    }

    fn sequencer(&self, links: sequencer::Links) -> Sequencer {
        let (config, metrics) = (self.settings.sequencer.clone(), self.metrics.sequencer.clone());
        let store = &self.parts.store;
        Sequencer::new(config, links, metrics, &self.parts.world, store.reader(), store.queue())
    }

    /// Returns the outgoing links of each actor that a test can replace.
    fn links(&self, actors: &Actors, producers: &Producers, syncer: syncer::Links) -> Links {
        Links {
            executor: producers.executor_links(),
            da_submitter: producers.da_submitter_links(),
            reaper: producers.reaper_links(),
            sequencer: sequencer::Links {
                forward: Some(port(&actors.messenger)),
                // A witness has no pool, and would admit anything.
                log: (!self.settings.supervisor.witness).then(|| port(&actors.raft)),
                pool: actors.pool.as_ref().map(|pool| pool.changed.clone()),
                proposed: actors.pool.as_ref().and_then(|pool| pool.proposed.clone()),
                host: sequencer::Host {
                    is_witness: self.settings.supervisor.witness,
                    block_time: self.settings.executor.block_time,
                    block_bytes: self.settings.executor.max_bytes,
                },
            },
            syncer,
            engine_health: actors.supervisor.engine_health.clone(),
            raft: RaftPorts::at(&actors.raft),
            p2p: actors.p2p.as_ref().map(P2pPorts::of),
        }
    }

    fn start_replay(
        &self,
        archive: Archive,
        scratch: Arc<dyn Scratch>,
        actors: &Actors,
    ) -> history::Reserves {
        let reader = self.parts.store.reader();
        let replay = start_blocking(self.parts.threads, move || Replay::new(archive, scratch, reader));
        history::Reserves {
            peers: actors.p2p.as_ref().map(port),
            replay: port(&replay),
            end_replay: port(&replay),
        }
    }

    fn history(&self, actors: &Actors, reserves: Option<history::Reserves>) -> History {
        let signer = self.settings.da_submitter.signer.clone();
        let config = history::Config { keep_blocks: self.settings.keep_blocks, signer, is_restore: false };
        let links = history::Links {
            engine: actors.engine.history_links(),
            fetch: Some(port(&actors.messenger)),
            report: None,
            headers: None,
            reserves,
            integrity_stop: self.integrity_stop.clone(),
        };
        History::new(config, links, self.metrics.history.clone(), &self.parts.store)
    }

    fn node(
        &self,
        actors: &Actors,
        producers: &Producers,
        supervisor_address: &SupervisorAddress,
        history: &Addr<History>,
        archive: Option<Recipient<GetArchiveView>>,
    ) -> Node {
        let Actors { raft, messenger, supervisor, sequencer_events: sequencer, engine, .. } = actors;
        Node {
            raft: actors.raft_ports.clone(),
            app_calls: AppCalls {
                own: MemberId::of(self.settings.raft.member.storage),
                send: port(messenger),
                serve: port(messenger),
            },
            control: ControlPorts {
                call: port(messenger),
                serve: port(messenger),
                write_key: port(raft),
                pause: port(raft),
                plan_hand_off: supervisor.plan_hand_off.clone(),
                hand_off: supervisor.hand_off_in_term.clone(),
            },
            repost: port(raft),
            cluster: ClusterPorts::of(raft, messenger),
            pause: port(raft),
            resume: port(raft),
            sequencer: actors.sequencer.clone(),
            post_each: sequencer.post_each.clone(),
            which_wait: sequencer.which_wait.clone(),
            engine: engine.ports.clone(),
            state: engine.state.clone(),
            history: port(history),
            compare_history: port(messenger),
            timing: port(messenger),
            survey_keys: port(messenger),
            next_proposer: engine.actor.as_ref().map(port),
            signer: SignerPorts { view: actors.keys.clone(), ..actors.signer.clone() },
            da: actors.da.clone(),
            p2p: producers.p2p.clone(),
            // Hand off leadership first, then reply to waiting clients, then stop Raft.
            shutdown: [supervisor.shutdown.clone(), port(&actors.relay), sequencer.shutdown.clone()]
                .into_iter()
                .chain(actors.barrier.as_ref().map(port))
                .chain([port(raft)])
                .chain(actors.p2p.as_ref().map(port))
                .chain(engine.actor.as_ref().map(port))
                .collect(),
            supervisor: supervisor.view.clone(),
            hand_off: supervisor.hand_off.clone(),
            prepare_stop: supervisor.prepare_stop.clone(),
            disk: vec![sequencer.disk.clone(), supervisor.disk.clone(), port(&actors.relay), port(history)],
            reads: actors.reads.clone(),
            reads_view: actors.barrier.as_ref().map(port),
            archive,
            reasons: port(supervisor_address),
            trust_root: port(&actors.root_verifier),
            prove_key: actors.prove_key.clone(),
            da_limit: producers.da_limit.clone(),
            reader: self.parts.store.reader(),
        }
    }

    fn recipients(
        &mut self,
        actors: &Actors,
        supervisor: &SupervisorAddress,
        history: &Addr<History>,
        archive: Option<Recipient<GetArchiveView>>,
        verifier: Option<&Addr<TipVerifier>>,
    ) -> Recipients {
        let roots = &actors.root_verifier;
        Recipients {
            status: self.told.take().unwrap_or_else(|| actors.supervisor.told.clone()),
            forwarded: actors.sequencer.forwarded.clone(),
            admit: port(&actors.relay),
            accepted: actors.sequencer_events.count_accepted.clone(),
            da_head: actors.reads_da.then(|| actors.da.head.clone()),
            da_reports: mem::take(&mut self.da_reports),
            da_reads: DaReads {
                get: actors.da.get.clone(),
                namespace: self.settings.da_submitter.header_namespace,
                inbox: actors.inbox.as_ref().map(|inbox| inbox.next.clone()),
            },
            da_trials: actors.try_posting.clone(),
            hints: actors.engine.actor.as_ref().filter(|_| self.settings.engine.hints).map(port),
            snapshots: self.parts.snapshots.as_ref().map(|plan| plan.snapshots.clone()),
            history: ServedHistory { read: port(history), view: port(history) },
            archive,
            ends_archive: self.ends_archive,
            reasons: port(supervisor),
            keys: actors.keys.clone(),
            clock: self.parts.world.clone(),
            tip_verifier: verifier.map(|verifier| TipVerifierLinks {
                member_tip: port(verifier),
                evidence: port(verifier),
                fresh_evidence: port(verifier),
                check_resume: port(verifier),
            }),
            roots: RootVerifierLinks { reported: port(roots), status: port(roots), lease: port(roots) },
            step_times: port(supervisor),
            timed: port(supervisor),
        }
    }

    fn into_raft_setup(self, actors: Actors, recipients: Recipients) -> raft::Setup {
        let Actors { supervisor, sequencer_events: sequencer, syncer, .. } = actors;
        // A hint is a block that the leader's engine has built and shares with the other members. `hinted` is
        // the engine actor if it uses hints, and otherwise `None`.
        let hinted = actors.engine.actor.as_ref().filter(|_| self.settings.engine.hints);
        let roots = &actors.root_verifier;
        let leadership =
            [port(roots), supervisor.leadership, sequencer.leadership, port(&actors.relay)].into_iter();
        let leadership = leadership.chain(actors.p2p.as_ref().map(port)).chain(hinted.map(port));
        let mut links = raft::Links {
            leadership: leadership.collect(),
            term_applied: vec![syncer.term_applied, supervisor.term_applied],
            lease: supervisor.lease,
            applied: vec![
                sequencer.applied,
                syncer.applied,
                supervisor.applied,
                port(&actors.timekeeper),
                port(&actors.relay),
            ],
            health: supervisor.raft_health,
            members: [vec![port(roots), supervisor.members], self.members].concat(),
            blocks: self.blocks,
            standing: vec![sequencer.standing, supervisor.standing, port(&actors.relay)],
            integrity_stop: self.integrity_stop,
        };
        links.leadership.extend(actors.barrier.as_ref().map(port));
        links.applied.extend(actors.meter.as_ref().map(port));
        links.applied.extend(actors.barrier.as_ref().map(port));
        let supervisor::Config { settings, witness, .. } = self.settings.supervisor;
        let (config, store, metrics) = (self.settings.raft, self.parts.store, self.metrics.raft);
        let settings = (!witness).then_some(settings);
        let protocol =
            config.protocol(store.clone(), self.parts.transport, metrics.clone(), settings, recipients);
        raft::Setup { config, links, metrics, store, protocol, third_vote: self.third_vote }
    }
}

fn between<T>(given: Option<Between<T>>, real: T) -> T {
    match given {
        Some(Between(between)) => between(real),
        None => real,
    }
}
