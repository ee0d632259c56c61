//! `baton start`: runs one node, from a validated configuration to a clean exit.
//!
//! This module opens the store, guard, key and ports, wires the actors, and waits for a signal, a stop
//! command or an integrity error. Only this module ends the process; the actors never do.

mod admin_data;
mod archive;
mod blob_limit;
mod branch;
mod catch_up;
mod checks;
mod cluster_settings;
mod compared;
mod control;
mod execution;
mod full;
mod join_gate;
mod last_moved;
mod members;
mod memory;
mod newcomer;
mod opening;
mod ports;
pub mod rehearsal;
mod resources;
pub mod restoring;
mod roster;
mod settings;
mod shutdown;
mod signing;
mod snapshots;
mod spending;
pub mod takeover;

use std::mem::ManuallyDrop;
use std::sync::Arc;

use actix::{Actor, Addr};
use baton_actors::leadership::tip_verifier;
use baton_actors::signing::signer;
use baton_actors::signing::signer::guard::Progress;
use baton_actors::support::journal::Journal;
use baton_base::exit::{self, ExitCode, ExitError};
use baton_base::{failpoints, logging};
use baton_messages::control::Principal;
use baton_ports::files::ClientFiles;
use baton_storage::Reader;
use baton_transport::cluster;
use baton_web::admin::answer::{AdminService, Timeouts};
use baton_web::admin::routing::Control;
use baton_web::kv_http::PostBatcher;
use baton_web::rpc::{self, Limits};
use baton_web::status::{self, Board};
use baton_web::versions::Survey;
use baton_web::{admin, metrics};
use baton_wiring::wiring::{Node, Parts, Threads, Wiring};
use tokio::sync::{Notify, watch};
use tracing::{error, info};

use self::control::ControlPort;
use self::newcomer::Newcomer;
use self::opening::{Member, OpenHome, Role};
use self::ports::Servers;
pub use self::ports::is_intake_optional;
use self::resources::{Resources, Running};
use self::settings::settings;
use self::shutdown::{Alarm, Signals, close, hand_over_and_stop, stop};
use crate::app::Intake;
use crate::config::{Config, table};
use crate::start::{Mode, Start};
use crate::{da, hooks, namespaces};

/// Runs the node until it receives a signal or a stop command.
///
/// # Errors
///
/// Returns an error, with the exit code for the service manager, if the node fails to start or has to stop
/// early.
pub fn run(start: Start) -> Result<(), ExitError> {
    fail_stop_on_panic();
    crate::backup::remove_stale_checkpoint(&start.config.files);
    // Raft and HTTP run on worker threads, separate from the actors' thread, so that a slow write cannot stop
    // the heartbeats. This costs throughput: on two cores, a single thread for everything handles up to 25%
    // more blocks and posted transactions.
    //
    // With one worker, a slow apply would stop them too. See docs/adr/0048-where-processor-time-goes.md.
    let runtime = || {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(2).enable_all().build().expect("the operating system gives threads")
    };
    let system = actix_rt::System::with_tokio_rt(runtime);
    let node = Box::pin(async move {
        // The store and the app size themselves by these limits, so they come first.
        ClientFiles::install(rpc::serve::raise_open_files());
        memory::install(&start.config.settings);
        let limits = Limits::default();
        let signals = Signals::listen()?;
        let (home, newcomer, role) = opening::open(start, &Mode::Real).await?;
        match role {
            Role::Member(member) => serve(home, newcomer, member, limits, signals).await.map(|()| false),
            Role::Follower(follower) => full::serve(home, newcomer, follower, limits, signals).await,
        }
    });
    // The future of `block_on` is polled whenever any actor wakes, and a task only for its own events.
    let ended = system.block_on(async { actix_rt::spawn(node).await.expect("a panic ends the process") });
    // Dropping the system would wait for threads that may be blocked on a DNS lookup or on the disk.
    let _running = ManuallyDrop::new(system);
    crate::traces::flush();
    exit::leave_soon(match &ended {
        Ok(false) => ExitCode::Clean,
        // The node has restored its lost store, and restarts below to produce blocks. This exit code applies
        // only if the restart hangs.
        Ok(true) => ExitCode::RetryLater,
        Err(error) => error.code,
    });
    if ended? { Err(catch_up::restart()) } else { Ok(()) }
}

/// Installs a panic hook that ends the process. In-memory state cannot be trusted after a panic, so the node
/// must restart from disk.
fn fail_stop_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        exit::leave_soon(ExitCode::Other);
        report(panic);
        error!(%panic, "an actor or thread panicked: ending the process");
        logging::end();
        exit::leave(ExitCode::Other)
    }));
}

/// Runs a cluster member, which may be the only member.
async fn serve(
    home: OpenHome,
    newcomer: Newcomer,
    member: Member,
    limits: Limits,
    signals: Signals,
) -> Result<(), ExitError> {
    let Member { keys, da, accounts, begins_after } = member;
    let (store, world) = (home.store.clone(), home.world.clone());
    let has_engine = !home.config.raft.witness;
    let has_external_key = keys.iter().any(|key| key.is_external());
    let (mut outside, for_actors) = Resources::open(home, limits).await?;
    let (config, journal) = (outside.config.clone(), outside.journal.clone());
    let signer_metrics = signer::Metrics::default();
    signer_metrics.register(outside.registry.registry());
    let signer_parts = signing::parts(&config, keys, outside.now.clone(), signer_metrics)?;
    let cluster_metrics = cluster::Metrics::default();
    cluster_metrics.register(outside.registry.registry());
    let certificate_expiry = cluster_metrics.certificate_expiry.clone();
    let refusals = journal.clone().recipient();
    let responder = outside.publisher.member_responder();
    let transport =
        members::listen(&config, &outside.genesis, &store, &world, cluster_metrics, refusals, responder)
            .await?;
    let (transport, refused) = join_gate::wrap(transport, newcomer.pending());

    let (alarm, alarmed) = Alarm::new();
    let options = settings::options(&config, has_external_key, outside.app.as_ref());
    let mut settings =
        settings(&config, &options, &outside.genesis, &store, &outside.signer, outside.app.as_ref());
    settings.p2p = for_actors.network_config;
    settings.supervisor.begins_after = begins_after;
    let parts = Parts {
        world: world.clone(),
        store: store.clone(),
        transport,
        execution: for_actors.execution,
        da: da.as_ref().map(da::Client::layer),
        signer: signer_parts,
        progress: progress(&store.reader())?,
        threads: Threads::Dedicated,
        p2p: for_actors.network,
        snapshots: for_actors.snapshots,
    };
    let mut wiring = Wiring::new(settings, parts, alarm.start().recipient());
    let admit = outside.app.as_ref().filter(|app| app.pool.is_none()).and_then(|app| app.admit.clone());
    wiring.pool = outside.app.as_mut().and_then(|app| app.pool.take());
    wiring.stored_keys = signing::stored_keys(&config, wiring.parts.signer.as_ref());
    wiring.third_vote = config.raft.record.third_vote();
    wiring.blocks = vec![journal.clone().recipient()];
    wiring.leadership_audit = vec![journal.clone().recipient()];
    wiring.members.push(journal.clone().recipient());
    wiring.da_reports = vec![journal.clone().recipient()];
    wiring.root_disputes = Some(journal.clone().recipient());
    wiring.metrics.da.accounts = accounts;
    wiring.metrics.register(outside.registry.registry());
    options.apply(&mut wiring);
    if let Some(verifier) = &mut wiring.tip_verifier {
        connect_journal(verifier, &journal);
        verifier.metrics.register(outside.registry.registry());
    }
    wiring.archiver = archive::writing(&mut outside)?;
    wiring.scratch = archive::scratch(&outside);
    wiring.ends_archive = config.settings.value(table::ARCHIVE_ENDED);
    wiring.retention = outside.retention.clone();
    wiring.retention.has_room = Some(outside.has_room());
    let retention = outside.retention.feed.subscribe();
    let engine_metrics = wiring.metrics.engine.clone();
    let executed = engine_metrics.height.clone();
    if let Some(da) = &da {
        actix_rt::spawn(namespaces::signpost::post(config.files.clone(), store.clone(), da.layer()));
    }
    let pricing = da.as_ref().map(da::Client::pricing).unwrap_or_default();
    let (spending, balance) = match da {
        Some(da::Client::Celestia(client)) => {
            let (spending, balance) = spending::start(&mut outside, client, executed.clone());
            (Some(spending), Some(balance))
        }
        // The periodic check of DA still runs, with unknown funds.
        Some(da::Client::Own(_)) => (None, Some(watch::channel(None).1)),
        None => (None, None),
    };
    let admin_metrics = admin::Metrics::default();
    let socket = bind_admin(&config, admin_metrics.clone(), &mut outside.registry)?;
    let (denials, now) = (journal.clone().recipient(), outside.now.clone());
    let control_port = ControlPort::bind(&config, &mut outside.registry, denials, now).await?;
    let ports = outside.bind().await?;
    if let Some(change) = hooks::registered().wiring {
        change(&mut wiring);
    }
    failpoints::pass("node.before_actors");
    let node = wiring.start();
    outside.meter.0.clone_from(&node.da_limit);
    outside.versions = Survey::new(node.cluster.settings.clone());
    outside.member = Some(checks::Member {
        reasons: node.reasons.clone(),
        cluster: node.cluster.view.clone(),
        certificate: certificate_expiry.clone(),
        da_head: node.da.head.clone(),
        pricing,
        spending: spending.clone(),
        retention: retention.clone(),
        balance,
        reader: store.reader(),
        world: world.clone(),
    });

    let board = Board::new(status::Config::default(), status_links(&node, has_engine), store.clone());
    let board = board.with_history(node.history.clone()).with_archive(node.archive.clone()).start();
    let condition = rpc::Condition {
        node_status: board.clone().recipient(),
        // Readiness compares this time with block times, so it needs the same correction.
        now: Arc::new(move || world.now()),
        stale_after: Some(if config.node.lazy_mode {
            config.node.lazy_block_interval * 2
        } else {
            config.node.block_time * 5
        }),
    };
    let stop_requested = Arc::new(Notify::new());
    let links = admin::Links {
        queue: has_engine.then(|| admin_data::queue(&config, &store, &node, admit)),
        keys: has_engine.then(|| admin_data::keys(&store, &node)),
        checkpoints: has_engine.then(|| admin_data::checkpoints(&config, &store)),
        control: Some(Arc::new(
            Control::new(
                node.control.clone(),
                node.raft.record.clone(),
                store.reader(),
                admin_metrics.forced,
            )
            .proving_keys(node.prove_key.clone())
            .with_amender(outside.app.as_ref().and_then(|app| app.amender.clone()))
            .with_retention(retention),
        )),
        ..admin_links(&node, board, journal, stop_requested.clone())
    };
    let about = rpc::About { spending: spending.clone(), ..outside.about() };
    let pool = about.pool.clone().map(|gauges| (gauges, about.block_time));
    let desk = AdminService {
        node: config.raft.node_id.clone(),
        links,
        patience: Timeouts::default(),
        pool,
        spending,
    };
    let (desk, mut servers) = (Arc::new(desk), Servers::new());
    desk.serve_members();
    roster::publish(&config, desk.clone());
    servers.add(|closed| socket.serve(desk.clone(), closed));
    let intake = intake(&node, &condition);
    let running = Running {
        condition,
        position: node.engine.position.clone(),
        next_proposer: node.next_proposer.clone(),
        net_info: node.p2p.as_ref().map(|p2p| p2p.net_info.clone()),
        about: rpc::About {
            max_da_backlog: config.node.max_pending,
            certificate: certificate_expiry,
            blobs: has_engine.then(|| node.da.get.clone()),
            ..about
        },
        intake,
        gather: Some(PostBatcher::to(node.post_each.clone())),
        cluster: Some(node.cluster.view.clone()),
        disk: node.disk.clone(),
        engine_metrics,
    };
    let server_stop = outside.server_stop.clone();
    let reports = outside.serve(ports, running, &mut servers);
    if let Some(port) = control_port {
        port.serve(desk, &mut servers);
    }

    let ended = signals.wait_for_stop(alarmed, &stop_requested, refused).await;
    let ended = ended.map_err(|error| newcomer.explain(error, executed.get()));
    reports.stop();
    servers.close();
    if ended.is_ok() {
        hand_over_and_stop(&server_stop, &node.shutdown).await;
    } else {
        stop(&node.shutdown).await;
    }
    close(&store).await;
    servers.end().await;
    info!("stopped");
    ended
}

fn connect_journal(setup: &mut tip_verifier::Setup, journal: &Addr<Journal>) {
    setup.forks = Some(journal.clone().recipient());
    let user = Principal::Local { uid: rustix::process::geteuid().as_raw(), pid: None };
    setup.audit = Some((journal.clone().recipient(), user));
}

fn bind_admin(
    config: &Config,
    metrics: admin::Metrics,
    registry: &mut metrics::Builder,
) -> Result<admin::Admin, ExitError> {
    metrics.register(registry.registry());
    let socket = admin::Config::new(config.files.admin_socket());
    admin::Admin::bind(socket, metrics).map_err(|error| match error.source.kind() {
        // Another file occupies the socket's path, so a retry would not help.
        std::io::ErrorKind::AlreadyExists => ExitError::config(error),
        _ => ExitError::retry_later(error),
    })
}

fn status_links(node: &Node, has_signer: bool) -> status::Links {
    status::Links {
        raft_view: node.raft.view.clone(),
        supervisor_view: node.supervisor.clone(),
        queue_view: node.sequencer.view.clone(),
        signer_view: has_signer.then(|| node.signer.view.clone()),
        cluster_view: Some(node.cluster.view.clone()),
        reads_view: node.reads_view.clone(),
    }
}

fn admin_links(node: &Node, board: Addr<Board>, journal: Addr<Journal>, stop: Arc<Notify>) -> admin::Links {
    admin::Links {
        node_status: board.clone().recipient(),
        changed: board.recipient(),
        hand_off: node.hand_off.clone(),
        pause: node.pause.clone(),
        resume: node.resume.clone(),
        prepare_stop: node.prepare_stop.clone(),
        settings: node.cluster.settings.clone(),
        history: Some(node.compare_history.clone()),
        timing: Some(node.timing.clone()),
        adopt: node.cluster.adopt.clone(),
        trust_root: node.trust_root.clone(),
        plan: node.cluster.plan.clone(),
        stop,
        change: node.cluster.change.clone(),
        repost: node.repost.clone(),
        snapshot: node.state.snapshot.clone(),
        queue: None,
        checkpoints: None,
        keys: None,
        control: None,
        journal: Some(journal.recipient()),
    }
}

/// Builds the ports through which the servers reach the node.
fn intake(node: &Node, condition: &rpc::Condition) -> Intake {
    Intake {
        post: node.sequencer.post_txs.clone(),
        await_tx: node.sequencer.await_tx.clone(),
        which_wait: Some(node.which_wait.clone()),
        status: condition.node_status.clone(),
        net_info: node.p2p.as_ref().map(|p2p| p2p.net_info.clone()),
        probes: condition.probes(),
        app_calls: Some(node.app_calls.clone()),
        member_settings: Some(node.cluster.settings.clone()),
        reads: node.reads.clone(),
        reader: node.reader.clone(),
    }
}

/// Reads the chain's progress from the store, for the signer's first check of the guard.
///
/// After a crash, the store may be behind the guard until Raft has reapplied its log. The signer then refuses
/// to sign, but only until the store has caught up.
///
/// `last_signed` considers only blocks produced since this member became the sole voter, because only those
/// were certainly signed by this member. Other members may have signed the earlier blocks. The guard is
/// allowed to lag behind their signatures, and is advanced later (`docs/adr/0007-double-sign-guard.md`).
fn progress(reader: &Reader) -> Result<Progress, ExitError> {
    let mut height = reader.tip().height;
    let last_block = height;
    let Some(above) = reader.signs_alone_above() else {
        return Ok(Progress { last_block, last_signed: None });
    };
    while height > above && height >= reader.initial_height() {
        if let (Some(_), Some(hash)) = (reader.signature(height)?, reader.hash(height)?) {
            return Ok(Progress { last_block, last_signed: Some((height, hash)) });
        }
        height = height.previous();
    }
    Ok(Progress { last_block, last_signed: None })
}
