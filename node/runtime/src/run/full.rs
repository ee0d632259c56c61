//! `baton start` for a node that follows a chain: runs it from a validated configuration to a clean exit.

use std::rc::Rc;
use std::time::Duration;

use actix::Actor;
use baton_actors::availability::da;
use baton_actors::execution::driver;
use baton_actors::execution::engine;
use baton_actors::following::follower::{self, forced};
use baton_actors::following::{da_retriever, peer_sync};
use baton_actors::retention::keeping::{BackfillConfig, HoldSources};
use baton_base::exit::ExitError;
use baton_messages::da::Namespace;
use baton_messages::genesis::Genesis;
use baton_messages::types::DaHeight;
use baton_ports::da::DaLayer;
use baton_web::admin;
use baton_web::rpc::{self, Limits};
use baton_web::status::following as board;
use baton_wiring::following::{self, Following, NoIntake};
use baton_wiring::wiring::Threads;
use tokio::sync::Notify;
use tracing::info;

use super::branch::Branch;
use super::newcomer::Newcomer;
use super::opening::{Follower, OpenHome, cannot_follow};
use super::ports::Servers;
use super::resources::{Resources, Running};
use super::settings::largest_forced;
use super::shutdown::{Alarm, Signals, close, stop};
use super::{bind_admin, catch_up};
use crate::app::Intake;
use crate::config::{Config, table};

/// Follows the chain until the node stops.
///
/// A sequencer that has lost its store also follows the chain, until it has caught up. In that case this
/// function returns `true`, and the node must restart to produce blocks.
pub(super) async fn serve(
    home: OpenHome,
    newcomer: Newcomer,
    follower: Follower,
    limits: Limits,
    mut signals: Signals,
) -> Result<bool, ExitError> {
    let Follower { da, archive } = follower;
    let (mut config, genesis) = (home.config.clone(), home.genesis.clone());
    let is_restore = super::archive::is_restore(&config);
    let restore = is_restore.then(|| super::restoring::needs(&mut config, &genesis)).transpose()?;
    let (store, world) = (home.store.clone(), home.world.clone());
    let (mode, catches_up) = (Follower::mode(&config), config.node.aggregator);
    let da: Option<Rc<dyn DaLayer>> = match (da, config.settings.trusted_block()?) {
        (Some(da), Some(trusted)) => {
            let namespace = Namespace::of(&config.settings.value(table::DA_NAMESPACE));
            tokio::select! {
                branch = Branch::find(da.layer(), namespace, store.reader(), trusted) => Some(Rc::new(branch?)),
                () = signals.next() => return Ok(false),
            }
        }
        (da, _) => da.map(|da| da.layer()),
    };
    let (mut outside, for_actors) = Resources::open(home, limits).await?;
    let (alarm, alarmed) = Alarm::new();
    let wanted = outside.retention.wanted.clone();
    let following = Following {
        settings: following::Settings { p2p: for_actors.network_config, ..settings(&config, &genesis) },
        metrics: following::Metrics::default(),
        parts: following::Parts {
            world: world.clone(),
            store: store.clone(),
            execution: for_actors.execution,
            da,
            p2p: for_actors.network,
            peers: None,
            snapshots: for_actors.snapshots,
            threads: Threads::Dedicated,
        },
        pool: outside.app.as_mut().and_then(|app| app.pool.take()),
        archive,
        scratch: super::archive::scratch(&outside),
        restore,
        retention: HoldSources { is_restoring: catches_up, ..outside.retention.clone() },
        prunes_headers: config.settings.value(table::NODE_PRUNE_HEADERS),
        applied: vec![outside.journal.clone().recipient()],
        forks: vec![outside.journal.clone().recipient()],
        integrity_stop: alarm.start().recipient(),
    };
    following.metrics.register(outside.registry.registry());
    let engine_metrics = following.metrics.engine.clone();
    let executed = engine_metrics.height.clone();
    let socket = catches_up
        .then(|| bind_admin(&config, admin::Metrics::default(), &mut outside.registry))
        .transpose()?;
    let ports = outside.bind().await?;
    let node = following.start().await.map_err(cannot_follow)?;

    let board = board::Config {
        reply_within: Duration::from_millis(500),
        mode,
        max_behind: config.node.readiness_max_behind,
        readiness_window: config.node.readiness_window,
    };
    let board = board::Board::new(board, node.observer.clone(), node.sync.clone(), store.clone());
    let board = board.with_history(node.history.clone()).start();
    let no_intake = NoIntake.start();
    let condition = rpc::Condition {
        node_status: board.clone().recipient(),
        now: outside.now.clone(),
        stale_after: None,
    };
    let running = Running {
        condition: condition.clone(),
        position: node.engine.position.clone(),
        next_proposer: node.next_proposer.clone(),
        net_info: node.net_info.clone(),
        about: outside.about(),
        intake: Intake {
            post: no_intake.clone().recipient(),
            await_tx: no_intake.recipient(),
            which_wait: None,
            status: board.recipient(),
            net_info: node.net_info.clone(),
            probes: condition.probes(),
            app_calls: None,
            member_settings: None,
            reads: crate::app::Reads::default(),
            reader: store.reader(),
        },
        gather: None,
        cluster: None,
        disk: node.disk.clone(),
        engine_metrics,
    };
    let mut servers = Servers::new();
    if let Some(socket) = socket {
        servers.add(|closed| socket.serve_progress(condition.node_status.clone(), closed));
    }
    let reports = outside.serve(ports, running, &mut servers);

    let stop_requested = Notify::new();
    let stopped = signals.wait_for_stop(alarmed, &stop_requested, newcomer.keep_comparing(store.reader()));
    let ended = match catch_up::begin(&config, &node, &store, world, wanted)? {
        None => stopped.await.map(|()| None),
        Some(catch_up) => tokio::select! {
            biased;
            ended = stopped => ended.map(|()| None),
            last = catch_up => last.map(Some),
        },
    };
    let ended = ended.map_err(|error| newcomer.explain(error, executed.get()));
    reports.stop();
    servers.close();
    stop(&node.shutdown).await;
    let taken = match &ended {
        Ok(Some(last)) => catch_up::take_over(&config, &store, *last).await,
        Ok(None) | Err(_) => Ok(()),
    };
    close(&store).await;
    servers.end().await;
    info!("stopped");
    taken.and(ended).map(|last| last.is_some())
}

fn settings(config: &Config, genesis: &Genesis) -> following::Settings {
    let call_timeout = config.engine.call_timeout;
    let reply_within = call_timeout + Duration::from_secs(2);
    let header_namespace = Namespace::of(&config.da.namespace);
    // A takeover searches all fetched blocks for forced transactions. It must not stop at those that the outage delayed.
    let derives_forced = config.node.aggregator && config.da.forced_namespace.is_some();
    following::Settings {
        engine: engine::Config { call_timeout, ..engine::Config::default() },
        da: da::Config {
            request_timeout: config.da.request_timeout,
            block_time: config.da.block_time,
            ..da::Config::default()
        },
        retriever: da_retriever::Config {
            chain_id: genesis.chain_id.clone(),
            proposer: genesis.proposer_address.clone(),
            header_namespace,
            data_namespace: if config.node.light {
                header_namespace
            } else {
                Namespace::of(&config.da.data_namespace)
            },
            from: DaHeight(config.da.start_height),
            max_blob: config.da.max_blob_bytes.max(8 << 20),
            in_flight: 16,
            together: 64,
            da_block_time: config.da.block_time,
            reply_within: config.da.request_timeout + Duration::from_secs(2),
            taken_within: Duration::from_secs(60),
        },
        driver: driver::Config {
            reply_within,
            retry_after: Duration::from_millis(250),
            log_every: 1_000,
            executes: !config.node.light,
        },
        backfill: BackfillConfig::default(),
        follow: follower::Config {
            headers_only: config.node.light,
            trusted_proposer: config.snapshot.trusted_proposer,
            ..follower::Config::default()
        },
        gatherer: peer_sync::Config::default(),
        keep_blocks: config.node.keep_blocks.filter(|_| !derives_forced),
        snapshots: super::snapshots::config(config, reply_within)
            .map(|taken| driver::snapshots::Config { together: 4, ..taken }),
        p2p: None,
        // A light node cannot verify forced inclusion, because headers do not list transactions.
        forced: config.da.forced_namespace.as_ref().filter(|_| !config.node.light && !derives_forced).map(
            |namespace| forced::Config {
                namespace: Namespace::of(namespace),
                max_tx_bytes: largest_forced(config.da.max_blob_bytes, &genesis.chain_id),
                reply_within: reply_within.max(config.da.request_timeout + Duration::from_secs(2)),
            },
        ),
    }
}
