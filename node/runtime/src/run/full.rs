//! `baton start` for a node that follows a chain: runs it from a validated configuration to a clean exit.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::Actor;
use baton_actors::availability::da::celestia::Celestia;
use baton_actors::availability::da::{self, DaLayer};
use baton_actors::execution::engine;
use baton_actors::execution::syncer::follow::forced;
use baton_actors::execution::syncer::{self, follow};
use baton_actors::following::{da_retriever, peer_sync};
use baton_actors::world::{Clock, World};
use baton_messages::chain::Signer;
use baton_messages::da::Namespace;
use baton_messages::genesis::Genesis;
use baton_messages::types::{DaHeight, Height};
use baton_storage::{FollowError, Store};
use tokio::sync::Notify;
use tracing::info;

use super::branch::Branch;
use super::newcomer::Newcomer;
use super::ports::Servers;
use super::resources::{Resources, Running};
use super::settings::largest_forced;
use super::shutdown::{Alarm, Signals, close, stop};
use super::{bind_admin, catch_up, seed};
use crate::app::Intake;
use crate::clock::SystemClock;
use crate::config::celestia::celestia_config;
use crate::config::{Config, table};
use crate::exit::ExitError;
use crate::following::{self, Following, NoIntake};
use crate::namespaces::{self, Role};
use crate::place::open_options;
use crate::rpc::{self, Limits};
use crate::start::{Start, assumed};
use crate::status::following as board;
use crate::wiring::Threads;
use crate::{admin, failpoints, p2p};

/// Follows the chain until the node stops.
///
/// A sequencer that has lost its store also follows the chain, until it has caught up. In that case this
/// function returns `true`, and the node must restart to produce blocks.
pub(super) async fn serve(start: Start) -> Result<bool, ExitError> {
    let Start { mut config, genesis, .. } = start;
    let (limits, mut signals) =
        (Limits::default().within(rpc::serve::raise_open_files()), Signals::listen()?);
    p2p::Config::of(&config.p2p).map_err(ExitError::config)?;
    let mode = if config.node.aggregator { "catch-up" } else { config.node.mode() };
    let da = if config.da.address.is_empty() {
        None
    } else {
        Some(Celestia::new(celestia_config(&config)?).map_err(ExitError::config)?)
    };
    let options = open_options(&config.files, &genesis);
    let store = if assumed::creates_store(&config) {
        Store::create(options, uuid::Uuid::new_v4())?
    } else {
        Store::open(options)?
    };
    if da.is_some() {
        let role = if config.node.aggregator { Role::Sequencer } else { Role::FullNode };
        namespaces::check(&store, role, namespaces::configured(&config.settings)).await?;
    }
    let da: Option<Rc<dyn DaLayer>> = match (da, config.settings.trusted_block()?) {
        (Some(da), Some(trusted)) => {
            let namespace = Namespace::of(&config.settings.value(table::DA_NAMESPACE));
            tokio::select! {
                branch = Branch::find(da, namespace, store.reader(), trusted) => Some(Rc::new(branch?)),
                () = signals.next() => return Ok(false),
            }
        }
        (da, _) => da.map(|da| Rc::new(da) as _),
    };
    let identity = store.identity();
    info!(chain = %identity.chain_id, storage = %identity.storage, boot = identity.boot,
        tip = store.reader().tip().height.0, mode, "opened the store to follow the chain");
    failpoints::pass("node.store_opened");
    let mut newcomer = Newcomer::follower(&config, &genesis, &store)?;
    if let Some(snapshot) = newcomer.compare().await? {
        // The blocks below this snapshot are gone, so it is worth a download however low it is.
        config.snapshot.join_blocks = config.snapshot.join_blocks.min(snapshot.0);
    }

    let clock: Arc<dyn Clock> = Arc::new(SystemClock(failpoints::clock_offset()));
    let world = World::bounded(clock, seed(), config.node.max_clock_drift);
    let (signer, catches_up) = (signer(&store, &genesis), config.node.aggregator);
    let archive = super::archive::reading(&mut config, &store).await?;
    // Only an archive has what a takeover needs beside a snapshot. A backup's queue is checked against every later block.
    let needs_every_block = catches_up && (archive.is_none() || store.restore_point()?.height > Height(0));
    let opened =
        Resources::open(config, genesis, store.clone(), signer, world.clone(), limits, needs_every_block);
    let (mut outside, for_actors) = opened.await?;
    let (config, genesis) = (outside.config.clone(), outside.genesis.clone());
    let (alarm, alarmed) = Alarm::new();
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
    let on_omission = match config.settings.value(table::DA_FORCED_OMISSION).as_str() {
        "wait" => following::OnOmission::Wait,
        _ => following::OnOmission::Stop,
    };
    let node = following.start_reading(on_omission, archive).await.map_err(|error| match error {
        FollowError::HasLog | FollowError::HeadersOnly | FollowError::WholeBlocks => ExitError::config(error),
        FollowError::Store(error) => ExitError::from(error),
    })?;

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
            probes: condition.probes(),
            app_calls: None,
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
    let ended = match catch_up::begin(&config, &node, &store, world)? {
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

/// Returns the identity of the chain's signer. The public key comes from the headers, so it is empty until
/// the store has a header.
fn signer(store: &Store, genesis: &Genesis) -> Signer {
    let known = store.reader().follow().map(|follow| follow.signer);
    known
        .filter(|signer| !signer.pub_key.is_empty())
        .unwrap_or_else(|| Signer { address: genesis.proposer_address.clone(), ..Signer::default() })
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
            from: DaHeight(config.da.start_height).max(genesis.da_start_height),
            max_blob: config.da.max_blob_bytes.max(8 << 20),
            in_flight: 16,
            together: 64,
            da_block_time: config.da.block_time,
            reply_within: config.da.request_timeout + Duration::from_secs(2),
            taken_within: Duration::from_secs(60),
        },
        syncer: syncer::Config {
            reply_within,
            retry_after: Duration::from_millis(250),
            log_every: 1_000,
            backfill: syncer::backfill::Config::default(),
            executes: !config.node.light,
        },
        follow: follow::Config {
            headers_only: config.node.light,
            trusted_proposer: config.snapshot.trusted_proposer,
            ..follow::Config::default()
        },
        gatherer: peer_sync::Config::default(),
        keep_blocks: config.node.keep_blocks.filter(|_| !derives_forced),
        snapshots: super::snapshots::config(config, reply_within)
            .map(|taken| syncer::snapshots::Config { together: 4, ..taken }),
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
