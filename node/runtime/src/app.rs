//! Apps, which execute a chain's blocks and serve its users.
//!
//! The key-value app is built in. Every other app, including the EVM, implements [`App`]. The node provides
//! the command line, settings, cluster, guard and metrics for every app. See `baton::run_with` for an
//! example.

mod chain_file;
pub mod describe;
#[cfg(feature = "evm")]
pub mod engine_api;
#[cfg(feature = "evm")]
mod eth_server;
#[cfg(feature = "evm")]
pub mod evm;
#[cfg(feature = "evm")]
pub mod forced;
pub mod grpc;
#[cfg(feature = "evm")]
mod open_pool;
#[cfg(feature = "evm")]
pub mod pool;
mod repair;
#[cfg(feature = "evm")]
pub mod system_contracts;

use std::fmt;
use std::sync::{Arc, OnceLock};

use actix::Recipient;
use axum::Router;
pub use baton_actors::availability::da_cost::BlockFees;
use baton_actors::execution::engine::Execution;
use baton_actors::execution::engine::kv::{self, Kv};
use baton_base::engines::KV;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::amendment::{self, Amender};
use baton_messages::app_calls::AppCalls;
use baton_messages::cluster::CompareSettings;
use baton_messages::genesis::Genesis;
use baton_messages::p2p::GetNetInfo;
pub use baton_messages::reads::Stage;
use baton_messages::sequencer::{AwaitTx, CheckQueued, PostTxs};
use baton_messages::settings::Rules;
use baton_messages::status::GetNodeStatus;
use baton_messages::types::{Height, Tx};
pub use baton_ports::barrier::Reads;
use baton_ports::world::World;
use baton_storage::{Backend, Batch, Family, Reader, Store};
use baton_web::explorer::Explorer;
pub use baton_web::kv_http::Admit;
use baton_web::pool::PoolGauges;
use baton_wiring::wiring::{Make, Pool};
use bytes::Bytes;
use prometheus_client::registry::Registry;

pub use self::chain_file::ChainFile;
pub use self::repair::{Fault, StoppedEngine};
use crate::clock::SystemClock;
use crate::config::rules::roots;
use crate::config::{Settings, table};
use crate::engines::{self, OWNER};
use crate::init::args::InitArgs;

/// An execution engine, together with its settings, files and servers.
pub trait App: Send + Sync + 'static {
    /// Returns the app's name in `engine.kind`.
    fn name(&self) -> &'static str;

    /// Opens the engine on the node's store. The node calls this before it opens its other components.
    ///
    /// # Errors
    ///
    /// Returns an error if the app cannot start. The error carries the exit code, and its message should
    /// describe what the operator must fix.
    fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError>;

    /// Opens only the engine, for a command on a stopped node such as `baton rollback`. Unlike `open`, it should
    /// accept a state that a rollback can repair.
    ///
    /// # Errors
    ///
    /// Returns an error if the engine's state cannot be opened.
    fn open_stopped(&self, site: &Site<'_>) -> Result<StoppedEngine, ExitError> {
        let Opened { engine, rules, .. } = self.open(site)?;
        Ok(StoppedEngine { engine: engine(), fault: None, rules })
    }

    /// Validates `engine.options`. This is not called on nodes without an engine.
    ///
    /// # Errors
    ///
    /// Returns a description of the violated rule if the options are invalid.
    fn check_options(&self, settings: &Settings) -> Result<(), String> {
        let _ = settings;
        Ok(())
    }

    /// Returns whether [`App::open`] changes nothing but [`Site::store`], and works beside a running node. Checks such
    /// as `baton config check` then call it, on a store that keeps its writes in memory.
    fn opens_without_effects(&self) -> bool {
        false
    }

    /// Checks or describes the app's files for `baton config check`, without changing anything. An app that
    /// [opens without effects](App::opens_without_effects) need not repeat the checks of `open`.
    ///
    /// # Errors
    ///
    /// Returns the error with which `open` would fail.
    fn check_home(&self, files: &Home, settings: &Settings) -> Result<(), ExitError> {
        let _ = (files, settings);
        Ok(())
    }

    /// Returns the setting and the address of the app's own server, for `baton doctor`.
    fn listen_address(&self, settings: &Settings) -> Option<(&'static str, String)> {
        let _ = settings;
        None
    }

    /// Returns a check of the engine for `baton doctor`, or `None` if the engine runs in the node's process.
    fn probe<'a>(&self, files: &'a Home, settings: &'a Settings) -> Option<EngineProbe<'a>> {
        let _ = (files, settings);
        None
    }

    /// Returns whether the app keeps all of its state in the node's store. State snapshots and the removal of
    /// old blocks work only for such an app.
    fn keeps_state_in_store(&self) -> bool {
        true
    }

    /// Returns a generator of valid transactions for `baton store generate`. If the method returns `None`,
    /// the generated blocks are empty.
    ///
    /// # Errors
    ///
    /// Returns an error if a required file or setting is missing or invalid.
    fn make_tx(&self, files: &Home, settings: &Settings) -> Result<Option<MakeTx>, ExitError> {
        let _ = (files, settings);
        Ok(None)
    }

    /// Returns the file that every node of the chain needs. New nodes receive it from a running node. Backups include
    /// it, and restore it to the home's `config` directory under the name that it has with default settings.
    fn chain_file(&self) -> Option<&dyn ChainFile> {
        None
    }

    /// Creates the app's files in a new home. `baton init` calls this before it creates the store.
    ///
    /// # Errors
    ///
    /// Returns an error if a required file or setting is missing or invalid.
    fn init(&self, files: &Home, settings: &Settings, args: &InitArgs) -> Result<(), ExitError> {
        let _ = (files, settings, args);
        Ok(())
    }
}

/// A request to an external engine that changes nothing. It yields a description of the engine, or of the problem.
pub(crate) type EngineProbe<'a> = futures::future::LocalBoxFuture<'a, Result<String, String>>;

/// A transaction generator. It takes the block height and the transaction's index in the block.
pub(crate) type MakeTx = Box<dyn FnMut(Height, u32) -> Tx>;

/// The node resources that an app receives when it is opened.
#[derive(Clone)]
pub struct Site<'a> {
    /// The node's files.
    pub files: &'a Home,
    /// All settings. `engine.options` is reserved for the app.
    pub settings: &'a Settings,
    pub genesis: &'a Genesis,
    /// The node's store. The column families `KvState`, `KvTree`, `KvUndo` and `KvMeta` belong to the app.
    ///
    /// The app's writes go to the same write-ahead log as the blocks, and a block is written before it is
    /// executed. After a crash, the app may therefore be behind the chain, but never ahead of it.
    pub store: Arc<dyn Backend>,
    /// Transactions left in the durable queue by the previous run, for apps that show pending transactions.
    pub queued: Vec<Tx>,
    /// The blocks and the cluster's settings record. `None` in a command on a stopped node.
    pub reader: Option<Reader>,
    /// The node's clock. [`World::now`] predicts the next block's time, even while other clocks overrule this
    /// machine's.
    pub world: World,
    /// The chain's amendments, also in a command on a stopped node.
    #[cfg_attr(not(feature = "evm"), allow(dead_code, reason = "only the EVM takes amendments"))]
    pub(crate) amendments: amendment::Source,
    /// Lets the servers of the built-in apps take part in the node's stop.
    #[cfg_attr(not(feature = "evm"), allow(dead_code, reason = "only Ethereum's server has such steps"))]
    pub(crate) stop: ServerStop,
}

impl fmt::Debug for Site<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Site").field("chain", &self.genesis.chain_id).finish_non_exhaustive()
    }
}

/// An opened app: its engine and its optional servers and hooks.
pub struct Opened {
    /// A factory that creates the engine on the engine's own thread.
    pub engine: Make<Box<dyn Execution>>,
    /// Extra routes to serve at `kv.listen`, next to `POST /tx`.
    pub routes: Option<Serve>,
    /// The listen address and routes of the app's own server.
    pub server: Option<(String, Serve)>,
    /// Whether `routes` and `server` decide themselves which web pages may use them. Otherwise the node refuses
    /// all foreign pages.
    pub checks_origins: bool,
    /// A summary of the app settings that must be equal on all members. A member whose summary differs from
    /// that of the other members is not chosen as leader.
    pub agreement: String,
    /// The settings that determine the results of execution. A member neither produces nor executes the blocks for
    /// which its rules differ from the cluster's. `agreement` must change whenever the rules do.
    pub rules: Rules,
    /// Checks the requests of `baton chain accept`. With `None`, the app takes no amendments.
    pub amender: Option<Arc<dyn Amender>>,
    /// The admission check for transactions sent to `POST /tx`. With `None`, all are accepted, and the engine
    /// filters them later.
    pub admit: Option<Admit>,
    /// A factory for the app's part of the block explorer on the node's web page. The factory is called once
    /// the node is running.
    pub explorer: Option<MakeExplorer>,
    /// Whether the engine requires each block's timestamp, in whole seconds, to exceed the previous block's.
    pub rising_seconds: bool,
    /// Whether the leader sends each block that its engine builds to the other members
    /// (`Execution::execute_shared`). Their engines then only verify the block. Sharing helps if an engine
    /// verifies a block faster than it builds one.
    pub shares_builds: bool,
    /// Whether users can submit transactions to the engine's own pool. The leader's reaper moves them to the
    /// queue.
    pub has_pool: bool,
    /// An actor that admits transactions to the queue and orders them for blocks. With `None`, the queue accepts
    /// everything that fits, and blocks follow the order of arrival.
    pub pool: Option<Pool>,
    /// The pool's gauges, which the node's page and `baton cluster status` show.
    pub pool_gauges: Option<PoolGauges>,
    /// The symbol of the chain's coin and the source of each block's fees, which the status shows beside the DA cost.
    pub fees: Option<(String, BlockFees)>,
    /// A callback that registers the app's metrics.
    pub register: Option<Register>,
}

baton_ports::debug_with!(Opened { agreement });

/// A callback that adds an app's metrics to the node's registry.
pub(crate) type Register = Box<dyn FnOnce(&mut Registry) + Send>;

/// A factory for the app's part of the explorer.
pub(crate) type MakeExplorer = Box<dyn FnOnce(&Intake) -> Arc<dyn Explorer> + Send>;

/// A factory for HTTP routes, called once the node is running.
pub(crate) type Serve = Box<dyn FnOnce(&Intake) -> Router + Send>;

impl Opened {
    /// Creates an app that consists of an engine only.
    #[must_use]
    pub fn engine(engine: impl Execution + Send) -> Self {
        let engine: Make<Box<dyn Execution>> = Box::new(move || Box::new(engine));
        Self {
            engine,
            routes: None,
            server: None,
            checks_origins: false,
            agreement: String::new(),
            rules: Rules::default(),
            amender: None,
            admit: None,
            explorer: None,
            rising_seconds: false,
            shares_builds: false,
            has_pool: false,
            pool: None,
            pool_gauges: None,
            fees: None,
            register: None,
        }
    }

    /// Adds routes at `kv.listen`.
    #[must_use]
    pub fn with_routes(mut self, routes: impl FnOnce(&Intake) -> Router + Send + 'static) -> Self {
        self.routes = Some(Box::new(routes));
        self
    }
}

/// The handles through which an app's server accesses the node.
#[derive(Clone, Debug)]
pub struct Intake {
    /// Adds transactions to the durable queue. They are forwarded to each new leader until a block contains
    /// them.
    pub post: Recipient<PostTxs>,
    /// Reports the progress of a transaction.
    pub await_tx: Recipient<AwaitTx>,
    /// Reports which transactions are still queued. `None` on nodes without a queue.
    pub which_wait: Option<Recipient<CheckQueued>>,
    /// Reports the node's role and sync progress.
    pub status: Recipient<GetNodeStatus>,
    /// Reports the connected peers. `None` if the node uses no peers.
    pub net_info: Option<Recipient<GetNetInfo>>,
    /// The routes `/health/live` and `/health/ready`, for an app's own server.
    pub probes: Router,
    /// Carries requests to the app's server on another member. `None` on a full node.
    pub app_calls: Option<AppCalls>,
    /// Reports the settings of all members. `None` on a full node.
    pub member_settings: Option<Recipient<CompareSettings>>,
    /// The read barrier. A route that awaits `reads.wait(Stage::Executed)` before it reads the app's state never
    /// answers from an older state than another member has shown.
    pub reads: Reads,
    /// Read access to the chain.
    pub reader: Reader,
}

/// The steps that an app's server takes when its node stops. Its routes have no way to learn of that.
#[derive(Clone, Default)]
pub(crate) struct ServerStop {
    /// The Ethereum server and its runtime, once it runs.
    #[cfg(feature = "evm")]
    ethereum: Arc<OnceLock<(baton_eth_rpc::Server, tokio::runtime::Handle)>>,
}

baton_ports::debug_with!(ServerStop {});

impl ServerStop {
    /// Moves the clients' filters to other members. Raft must still be running.
    pub(crate) async fn hand_over(&self) {
        #[cfg(feature = "evm")]
        if let Some((server, runtime)) = self.ethereum.get() {
            // The caller is on the actors' thread, which must not encode thousands of filters.
            let server = server.clone();
            let _ = runtime.spawn(async move { server.hand_over_filters().await }).await;
        }
    }

    /// Closes the web sockets, which outlive their listener, and waits for their end.
    pub(crate) async fn close_sockets(&self) {
        #[cfg(feature = "evm")]
        if let Some((server, _)) = self.ethereum.get() {
            server.close_sockets().await;
        }
    }
}

/// The registered apps.
static APPS: OnceLock<Vec<Box<dyn App>>> = OnceLock::new();

/// Registers the built-in apps and `more`. Only the first call has an effect.
pub fn register(more: Vec<Box<dyn App>>) {
    let mut apps: Vec<Box<dyn App>> = vec![];
    #[cfg(feature = "evm")]
    apps.extend([Box::new(evm::EvmApp) as Box<dyn App>, Box::new(engine_api::EngineApi)]);
    apps.push(Box::new(grpc::GrpcEngine));
    apps.extend(more);
    // Ignoring a second call is harmless. Only tests call this twice, and they pass the same apps.
    if APPS.set(apps).is_ok() {
        let known = |app: &'static dyn App| engines::Known {
            name: app.name(),
            check: Box::new(move |settings| app.check_options(settings)),
        };
        engines::register(APPS.get().into_iter().flatten().map(|app| known(app.as_ref())).collect());
    }
}

/// Returns the registered app with this name.
#[must_use]
pub fn find(name: &str) -> Option<&'static dyn App> {
    APPS.get()?.iter().find(|app| app.name() == name).map(AsRef::as_ref)
}

/// Returns [`App::keeps_state_in_store`] for the app that `kind` names.
#[must_use]
pub fn keeps_state_in_store(kind: &str) -> bool {
    find(kind).is_none_or(App::keeps_state_in_store)
}

/// Checks that the store belongs to the app `name`. A store without an owner is marked as belonging to that
/// app.
///
/// # Errors
///
/// Returns an error if the store holds the state of another app, or cannot be accessed.
pub fn claim(store: &dyn Backend, name: &str) -> Result<(), ExitError> {
    match engines::owner(|key| store.get(Family::KvMeta, key))? {
        Some(owner) if owner == name => Ok(()),
        Some(owner) => Err(ExitError::config(format!(
            "engine.kind is {name}, but the chain in this store began with {owner}: set it back in evnode.yaml, or as a flag \
             at every start"
        ))),
        None if name == KV => Ok(()),
        None => {
            let mut batch = Batch::default();
            batch.put(Family::KvMeta, OWNER, Bytes::copy_from_slice(name.as_bytes()));
            Ok(store.write(batch)?)
        }
    }
}

/// Opens the engine of a stopped node, for commands that inspect or change its state.
///
/// # Errors
///
/// Returns an error if the store belongs to another app or the engine cannot be opened.
pub fn engine(
    files: &Home,
    settings: &Settings,
    genesis: &Genesis,
    store: &Store,
) -> Result<Box<dyn Execution>, ExitError> {
    Ok(stopped_engine(files, settings, genesis, store)?.engine)
}

/// Like [`engine()`], but also returns what is wrong with the engine's state.
///
/// # Errors
///
/// Fails like [`engine()`].
pub fn stopped_engine(
    files: &Home,
    settings: &Settings,
    genesis: &Genesis,
    store: &Store,
) -> Result<StoppedEngine, ExitError> {
    let amendments = crate::amendments::of_stopped(files, &store.reader())?;
    amended_engine(files, settings, genesis, store, Arc::new(move || amendments.clone()))
}

/// Like [`stopped_engine`], with the amendments of another store.
pub(crate) fn amended_engine(
    files: &Home,
    settings: &Settings,
    genesis: &Genesis,
    store: &Store,
    amendments: amendment::Source,
) -> Result<StoppedEngine, ExitError> {
    let (kind, store) = (settings.value(table::ENGINE_KIND), store.backend());
    claim(store.as_ref(), &kind)?;
    match find(&kind) {
        None => {
            let config = kv::Config { roots: roots(settings), ..kv::Config::default() };
            Ok(StoppedEngine {
                engine: Box::new(Kv::open(store, config)?),
                fault: None,
                rules: Rules::default(),
            })
        }
        Some(app) => app.open_stopped(&Site {
            files,
            settings,
            genesis,
            store,
            queued: vec![],
            reader: None,
            amendments,
            world: World::new(Arc::new(SystemClock(0)), 0),
            stop: ServerStop::default(),
        }),
    }
}

/// Returns the transaction generator for `baton store generate`. The key-value app pads each transaction to
/// at least `bytes` bytes.
///
/// # Errors
///
/// Returns an error if [`App::make_tx`] fails.
pub fn make_tx(files: &Home, settings: &Settings, bytes: usize) -> Result<Option<MakeTx>, ExitError> {
    match find(&settings.value(table::ENGINE_KIND)) {
        None => Ok(Some(Box::new(move |height, number| {
            let tx = format!("key-{height}-{number}=value-{height}-{number}");
            Tx(Bytes::from(format!("{tx:.<bytes$}")))
        }))),
        Some(app) => app.make_tx(files, settings),
    }
}
