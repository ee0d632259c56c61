//! The resources that a node needs besides its actors, such as the engine, the network and the ports.
//! Members, full nodes and light nodes all use this module.
//!
//! The resources are opened before the actors start. The servers start afterwards.

use std::sync::Arc;
use std::time::Duration;

use actix::{Addr, Recipient};
use baton_actors::execution::engine::kv::View;
use baton_actors::execution::engine::{self, Execution, SnapshotPlan};
use baton_actors::retention::keeping::HoldSources;
use baton_actors::support::journal::{self, Journal};
use baton_actors::support::record_file::Rotation;
use baton_base::exit::ExitError;
use baton_messages::chain::Signer;
use baton_messages::cluster::GetCluster;
use baton_messages::da::Namespace;
use baton_messages::engine::{GetNextProposer, GetPosition};
use baton_messages::genesis::Genesis;
use baton_messages::p2p::GetNetInfo;
use baton_messages::supervisor::DiskHealthChanged;
use baton_storage::{Reader, Snapshots, Store};
use baton_transport::inquiry::Responder;
use baton_transport::p2p;
use baton_web::da_limit::Meter;
use baton_web::kv_http::{self, KvHttp, PostBatcher};
use baton_web::reports::Reports;
use baton_web::rpc::{self, Limits};
use baton_web::versions::Survey;
use baton_web::{deadlines, metrics};
use baton_wiring::disk::{self, DiskWatch};
use baton_wiring::wiring::Make;
use tracing::info;

use super::execution::Engine;
use super::opening::{OpenHome, has_engine};
use super::ports::{Ports, Servers};
use super::{checks, snapshots};
use crate::app::{Intake, Opened};
use crate::config::{Config, table};
use crate::keys;
use crate::profile::publish::Publisher;

/// Size of the reserve file, in bytes. The file is deleted when the disk is nearly full.
const RESERVE_BYTES: u64 = 32 << 20;

/// Free space, in multiples of `disk.min_free`, below which pruning stops waiting for transfers, and other holds
/// shrink new blocks. Snapshots need two, and the store needs room to free any.
const ROOM_FACTOR: u64 = 4;

/// The resources that are opened at startup and used by the node's servers.
pub(super) struct Resources {
    pub(super) config: Config,
    pub(super) genesis: Genesis,
    pub(super) store: Store,
    /// The identity of the key that signs the chain.
    pub(super) signer: Signer,
    /// The wall clock.
    pub(super) now: baton_ports::journal::Now,
    pub(super) journal: Addr<Journal>,
    /// The app that executes blocks. `None` if the node runs the built-in key-value app or has no engine.
    pub(super) app: Option<Opened>,
    pub(super) server_stop: crate::app::ServerStop,
    pub(super) registry: metrics::Builder,
    pub(super) publisher: Arc<Publisher>,
    /// The subject of the checks for a takeover. `None` on a full or light node.
    pub(super) member: Option<checks::Member>,
    pub(super) meter: Meter,
    pub(super) versions: Survey,
    /// The keeper's report on pruning and snapshots.
    pub(super) retention: HoldSources,
    view: Option<View>,
    snapshot_files: Option<Snapshots>,
    limits: Limits,
    kv_metrics: kv_http::Metrics,
    rpc_metrics: rpc::Metrics,
    disk_metrics: disk::Metrics,
    disk_growth: disk::GrowthMetrics,
}

/// The opened resources that are handed to the actors.
pub(super) struct ForActors {
    pub(super) execution: Option<Make<Box<dyn Execution>>>,
    pub(super) network: Option<baton_ports::p2p::Parts>,
    pub(super) network_config: Option<baton_ports::p2p::Config>,
    pub(super) snapshots: Option<SnapshotPlan>,
}

/// The handles to a running node that its servers need.
pub(super) struct Running {
    pub(super) condition: rpc::Condition,
    pub(super) position: Recipient<GetPosition>,
    pub(super) next_proposer: Option<Recipient<GetNextProposer>>,
    pub(super) net_info: Option<Recipient<GetNetInfo>>,
    pub(super) about: rpc::About,
    pub(super) intake: Intake,
    /// Combines concurrent HTTP posts into one message to the sequencer. `None` if posts go to the engine's
    /// pool, or if the node has no sequencer.
    pub(super) gather: Option<Arc<PostBatcher>>,
    /// Reports the cluster's state to the servers that accept transactions; `None` on a full or light node.
    pub(super) cluster: Option<Recipient<GetCluster>>,
    /// Recipients of disk health changes.
    pub(super) disk: Vec<Recipient<DiskHealthChanged>>,
    pub(super) engine_metrics: engine::Metrics,
}

impl Resources {
    /// Opens the event journal and the peer-to-peer network.
    ///
    /// # Errors
    ///
    /// Returns an error if a resource is misconfigured, damaged or in use.
    pub(super) async fn open(home: OpenHome, limits: Limits) -> Result<(Self, ForActors), ExitError> {
        let OpenHome { config, genesis, store, signer, world, engine, snapshots, publisher } = home;
        let Engine { execution, view, mut app, server_stop } = engine;
        let limits = Limits { idle: config.settings.value(table::RPC_IDLE_TIMEOUT), ..limits };
        let now: baton_ports::journal::Now = Arc::new(move || world.wall());
        let mut registry = metrics::Builder::new(&genesis.chain_id, &config.metrics_namespace);
        let (journal, journal_metrics) = open_journal(&config, store.reader(), now.clone())?;
        let snapshot_files = snapshots.as_ref().map(|plan| plan.snapshots.clone());
        let network_metrics = p2p::Metrics::default();
        let (network, network_config) =
            open_network(&config, &genesis, &signer, network_metrics.clone(), publisher.responder()).await?;
        let (kv_metrics, rpc_metrics, disk_metrics) =
            (kv_http::Metrics::default(), rpc::Metrics::default(), disk::Metrics::default());
        journal_metrics.register(registry.registry());
        network_metrics.register(registry.registry());
        kv_metrics.register(registry.registry());
        rpc_metrics.register(registry.registry());
        disk_metrics.register(registry.registry());
        let disk_growth = disk::GrowthMetrics::default();
        disk_growth.register(registry.registry());
        let mut retention = HoldSources::default();
        let (free, min_free) = (disk_metrics.free.clone(), config.min_free_disk);
        // Zero is the value before the first measurement.
        retention.free_bytes = Some(Arc::new(move || {
            (free.get() > 0).then(|| free.get().unsigned_abs().saturating_sub(min_free))
        }));
        retention.metrics.register(registry.registry());
        if let Some(register) = app.as_mut().and_then(|app| app.register.take()) {
            register(registry.registry());
        }
        let outside = Self {
            limits,
            server_stop,
            snapshot_files,
            publisher,
            member: None,
            meter: Meter::default(),
            versions: Survey::default(),
            retention,
            config,
            genesis,
            store,
            signer,
            now,
            journal,
            app,
            registry,
            view,
            kv_metrics,
            rpc_metrics,
            disk_metrics,
            disk_growth,
        };
        Ok((outside, ForActors { execution, network, network_config, snapshots }))
    }

    /// Binds all ports. Call this before starting the actors, so that a port conflict is reported before any
    /// block is produced or synced.
    ///
    /// # Errors
    ///
    /// Returns an error if `Ports::bind` fails.
    pub(super) async fn bind(&mut self) -> Result<Ports, ExitError> {
        let Self { config, app, limits, rpc_metrics, registry, .. } = self;
        Ports::bind(config, app.as_ref(), *limits, rpc_metrics, registry).await
    }

    /// Returns the test of whether the disk has room for blocks beyond the retention.
    pub(super) fn has_room(&self) -> Arc<dyn Fn() -> bool + Send + Sync> {
        let free = self.disk_metrics.free.clone();
        let room = self.config.min_free_disk.saturating_mul(ROOM_FACTOR);
        // Zero is also the value before the first measurement.
        Arc::new(move || !(1..room).contains(&free.get().unsigned_abs()))
    }

    /// Returns the details that the node's web page shows for every kind of node.
    pub(super) fn about(&self) -> rpc::About {
        let config = &self.config;
        rpc::About {
            app: if has_engine(config) { config.settings.value(table::ENGINE_KIND) } else { String::new() },
            block_time: config.node.block_time,
            lazy_interval: config.node.lazy_mode.then_some(config.node.lazy_block_interval),
            disk_free: self.disk_metrics.free.clone(),
            disk_min_free: config.min_free_disk,
            recent: Some(self.journal.clone().recipient()),
            pool: self.app.as_ref().and_then(|app| app.pool_gauges.clone()),
            profile: Some(self.publisher.source()),
            devnet: std::fs::read(config.files.devnet_commands())
                .ok()
                .and_then(|json| serde_json::from_slice(&json).ok()),
            ..rpc::About::default()
        }
    }

    /// Starts the servers, the checks and the disk watch. Also starts the task that reports the node's status to the log
    /// and to the service manager.
    pub(super) fn serve(self, ports: Ports, running: Running, servers: &mut Servers) -> Reports {
        let Self { config, genesis, store, signer, app, mut registry, view, .. } = self;
        let Running {
            condition,
            position,
            next_proposer,
            net_info,
            about,
            intake,
            gather,
            cluster,
            disk,
            engine_metrics,
        } = running;
        let has_engine = has_engine(&config);
        if has_engine && self.member.is_none() {
            let following = crate::amendments::follow(config.files.clone(), store.clone());
            servers.add(|closed| async move {
                tokio::select! {
                    biased;
                    () = closed => {}
                    () = following => {}
                }
            });
        }
        let deadlines = deadlines::Metrics::default();
        deadlines.register(registry.registry());
        let engine = app.as_ref().map(|app| checks::Engine {
            rules: app.rules.clone(),
            amendments: store.reader().amendment_source(),
            store: store.backend(),
        });
        let forwarding =
            checks::start(config.clone(), deadlines.clone(), self.disk_growth.clone(), self.member, engine);
        let rpc_parts = rpc::Parts {
            node: config.raft.node_id.clone(),
            chain: rpc::Chain {
                store: store.clone(),
                genesis: Arc::new(genesis),
                signer,
                header_namespace: Namespace::of(&config.da.namespace),
                data_namespace: Namespace::of(&config.da.data_namespace),
                engine_position: has_engine.then_some(position),
                next_proposer,
                reads: intake.reads.clone(),
            },
            condition: condition.clone(),
            metrics: registry.build(condition.clone(), store),
            counters: self.rpc_metrics,
            limits: self.limits,
            net_info,
            about,
        };
        let takes_txs = cluster.is_some();
        let kv = has_engine.then(|| KvHttp {
            admit: app.as_ref().filter(|_| takes_txs).and_then(|app| app.admit.clone()),
            post: intake.post.clone(),
            gather,
            await_tx: intake.await_tx.clone(),
            cluster,
            view,
            reads: intake.reads.clone(),
            config: kv_http::Config::of(&config.queue),
            metrics: self.kv_metrics,
        });
        let extensions =
            (deadlines.list, self.meter, self.versions, self.retention.feed.subscribe(), forwarding);
        ports.serve(rpc_parts, extensions, kv, app, &intake, servers);
        let server_stop = self.server_stop;
        servers.add(|closed| async move {
            closed.await;
            server_stop.close_sockets().await;
        });
        let directory = crate::deadlines::store_volume(&config);
        let watch = disk::Config {
            // Removing snapshots frees nothing for a store on another disk.
            relief: self.snapshot_files.filter(|_| directory == config.files.data()).map(snapshots::relief),
            directory,
            min_free: config.min_free_disk,
            reserve: RESERVE_BYTES,
            interval: Duration::from_secs(1),
        };
        DiskWatch::start(watch, disk, self.disk_metrics, self.disk_growth);
        Reports::begin(&config.raft.node_id, &condition, engine_metrics)
    }
}

/// Returns the rotation settings of the audit files.
pub(super) fn rotation(config: &Config) -> Rotation {
    Rotation { max_bytes: config.audit.max_bytes, keep: config.audit.keep }
}

/// Opens the peer-to-peer network if it is enabled, and returns it with its actor's configuration.
async fn open_network(
    config: &Config,
    genesis: &Genesis,
    signer: &Signer,
    metrics: p2p::Metrics,
    responder: Responder,
) -> Result<(Option<baton_ports::p2p::Parts>, Option<baton_ports::p2p::Config>), ExitError> {
    let Some(network) = p2p::Config::of(&config.p2p).map_err(ExitError::config)? else {
        info!("p2p is off: p2p.listen_address is empty");
        return Ok((None, None));
    };
    let network = p2p::Config { headers_only: config.node.light, ..network };
    let key = keys::node_key(&config.files).map_err(ExitError::config)?;
    let announced = config.announced().map_err(ExitError::config)?;
    let parts = p2p::open(&network, &key, &genesis.chain_id, metrics, Some(responder), announced);
    let parts = parts.await.map_err(ExitError::retry_later)?;
    Ok((Some(parts), Some(network.for_actor(&key, signer.clone()))))
}

/// Opens the event journal and starts its actor on a dedicated thread.
fn open_journal(
    config: &Config,
    reader: Reader,
    now: baton_ports::journal::Now,
) -> Result<(Addr<Journal>, journal::Metrics), ExitError> {
    let (path, metrics) = (config.files.events(), journal::Metrics::default());
    let journal = Journal::open(&path, rotation(config), reader, now, metrics.clone());
    let journal = journal.map_err(|error| ExitError::retry_later(format!("{}: {error}", path.display())))?;
    let journal = journal.with_empty_blocks_per_line(config.audit.empty_blocks_per_line);
    Ok((baton_wiring::journal::start(journal), metrics))
}
