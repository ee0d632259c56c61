//! The built-in EVM as an app: its genesis file, settings and JSON-RPC server.

mod chain_file;
mod explorer;
mod genesis;
mod member;
mod new_genesis;
pub mod protections;
mod public_keys;

use std::path::Path;
use std::sync::Arc;

use alloy_primitives::{Address, U256};
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_eth_rpc::address_index::Scope;
use baton_eth_rpc::forward::{Forward, Member};
use baton_eth_rpc::{self as rpc, Api, Submission, pending};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::pool::{Signatures, StoreLedger};
use baton_evm_engine::rules::amendment::LiveChain;
use baton_evm_engine::state::checkpoints;
use baton_evm_engine::{Config, Evm, EvmHandle, OpenError, WrongRules, embedded};
use baton_messages::types::Tx;
use baton_ports::world::World;
use baton_storage::{Backend, Reader};
use baton_web::explorer::Explorer;

use self::explorer::{Accounts, Network};
pub use self::member::try_forwarding;
use super::{Admit, App, BlockFees, Fault, MakeExplorer, MakeTx, Opened, Serve, Site, StoppedEngine, pool};
use crate::app::ChainFile;
use crate::config::text::bindable;
use crate::config::{Settings, table};
use crate::init::args::InitArgs;

/// Maximum fee per gas of generated transactions, in wei.
const MAX_FEE: u128 = 10_000_000_000;

const WEI_PER_COIN: f64 = 1e18;

/// The app for `engine.kind: evm`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EvmApp;

impl App for EvmApp {
    fn name(&self) -> &'static str {
        "evm"
    }

    fn opens_without_effects(&self) -> bool {
        true
    }

    fn chain_file(&self) -> Option<&dyn ChainFile> {
        Some(&chain_file::EthereumGenesis)
    }

    fn check_home(&self, files: &Home, settings: &Settings) -> Result<(), ExitError> {
        genesis::describe(&genesis::path(files, settings), settings)
    }

    fn listen_address(&self, settings: &Settings) -> Option<(&'static str, String)> {
        Some((table::ETH_ADDRESS.name, server_address(settings)?))
    }

    fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError> {
        let (record, world, stop) = (site.reader.clone(), site.world.clone(), site.stop.clone());
        let Site { files, settings, genesis, store, .. } = site;
        let path = genesis::path(files, settings);
        let chain = Arc::new(genesis::load(&path, store.as_ref())?);
        genesis::check_replaced(&path, files, settings, store.as_ref())?;
        if genesis.initial_height.0 != 1 {
            return Err(ExitError::config(format!(
                "{} has initial_height {}, but an Ethereum chain must begin with block 1",
                files.genesis().display(),
                genesis.initial_height
            )));
        }
        let live = amended(&chain, site)?;
        let mut shared = EvmHandle::new(live.clone());
        shared.senders = shared.senders.on_threads(pool::threads(settings));
        shared.pool = pool::configured(settings);
        shared.clock = baton_evm_engine::Clock::new(move || block_seconds(&world));
        let signatures = if settings.value(table::ETH_ALLOW_UNPROTECTED_TXS) {
            Signatures::Any
        } else {
            Signatures::ReplayProtected
        };
        let ledger = || {
            StoreLedger::new(live.clone(), shared.senders.clone(), Arc::clone(store))
                .accepting(signatures)
                .with_clock(shared.clock.clone())
                .with_workers()
        };
        let (pool, pool_ledger) = (shared.pool.clone(), ledger());
        let config = Config { keep_states: settings.history_limit(table::ETH_KEEP_STATES) };
        let engine =
            Evm::open(Arc::clone(store), shared.clone(), config).map_err(|error| refusal(&path, error))?;
        let engine = engine.with_settings_record(record).with_checkpoints(trie_checkpoints(settings));
        if let Some(warning) = genesis::unused_recipient(settings, shared.fee_recipient()) {
            tracing::warn!(warning, "check the configuration");
        }
        let oldest = baton_evm_engine::state::records::head(store.as_ref())?.map_or(0, |head| head.oldest);
        if oldest > 0 && settings.value(table::NODE_ARCHIVE) {
            tracing::warn!(
                oldest,
                "node.archive does not restore earlier states: start with an empty store to get them"
            );
        }
        let rpc = rpc::Config {
            call_gas: settings.value(table::ETH_CALL_GAS),
            execution: rpc::CallLimits {
                timeout: settings.value(table::ETH_CALL_TIMEOUT),
                memory_bytes: settings.value(table::ETH_CALL_MEMORY).try_into().unwrap_or(usize::MAX),
                trace_bytes: settings.value(table::ETH_TRACE_BYTES).try_into().unwrap_or(usize::MAX),
            },
            log_blocks: settings.value(table::ETH_LOG_BLOCKS),
            history: rpc::history::Config {
                keep_blocks: settings.value(table::NODE_KEEP_BLOCKS),
                keep_states: config.keep_states,
                address_index: match settings.value(table::ETH_ADDRESS_INDEX).as_str() {
                    "transactions" => Some(Scope::Transactions),
                    "calls" => Some(Scope::Calls),
                    _ => None,
                },
                ..super::eth_server::config(settings)?.history
            },
            ..super::eth_server::config(settings)?
        };
        let members = || {
            settings
                .value(table::ETH_FORWARD)
                .into_iter()
                .map(|url| {
                    let member: Box<dyn Member> = Box::new(member::Upstream::new(&url)?);
                    Ok(member)
                })
                .collect::<Result<Vec<_>, ExitError>>()
        };
        let agreement = format!("evm {} {}", chain.fingerprint(), chain.schedule());
        let admit: Admit = {
            let (shared, ledger, store) = (shared.clone(), ledger(), Arc::clone(store));
            Arc::new(move |tx| {
                embedded::precheck(&shared, &ledger, store.as_ref(), tx)
                    .map_err(|refused| refused.to_string())
            })
        };
        let fees: BlockFees = {
            let (live, store) = (live.clone(), Arc::clone(store));
            Arc::new(move |block| {
                let wei = baton_evm_engine::state::earned(
                    &live.get(),
                    store.as_ref(),
                    block.height().0,
                    block.txs(),
                )?;
                Ok(wei.map(|wei| wei as f64 / WEI_PER_COIN))
            })
        };
        let fees = Some((settings.value(table::ETH_COIN_SYMBOL), fees));
        let server = server_address(settings);
        let proof_blocks = settings.value(table::ETH_PROOF_BLOCKS);
        // A full node has no queue, so it forwards transactions to the members.
        let submission = |has_queue, members| {
            if has_queue { Submission::Queue } else { Submission::Forward(Forward::new(members)) }
        };
        let submissions = super::eth_server::Submissions::of(settings);
        let explorer: MakeExplorer = {
            let open_pool = submissions.open_pool.clone();
            let (rpc, shared, store) = (rpc.clone(), shared.clone(), Arc::clone(store));
            let mut network = Network::of(chain.id(), settings, open_pool.visibility.clone());
            network.sender_list = live.get().sender_list().map(|(from, mode)| (from, mode.to_string()));
            let members = members()?;
            Box::new(move |intake| {
                let reader = intake.reader.clone();
                let api = Api::new(
                    rpc,
                    shared,
                    store,
                    reader.clone(),
                    submission(intake.which_wait.is_some(), members),
                );
                // The server shares the result, but a node may run without it.
                open_pool.track(intake, Some(api.clone()));
                Arc::new(Accounts::new(api, reader, network))
            })
        };
        let reviewer = embedded::Reviewer::new(shared.clone(), Arc::clone(store));
        let (metrics, members) = (rpc::Metrics::default(), members()?);
        let serve = |store: Arc<dyn Backend>, metrics| -> Serve {
            Box::new(move |intake| {
                let submission = submission(intake.which_wait.is_some(), members);
                let rpc = rpc::Config { reads: intake.reads.clone(), ..rpc };
                // This runs in the context of the port's runtime.
                let threads = tokio::runtime::Handle::current().metrics().num_workers();
                let api = Api::new(rpc, shared, store, intake.reader.clone(), submission)
                    .with_connection_threads(threads)
                    .with_proof_blocks(proof_blocks);
                #[allow(clippy::disallowed_methods, reason = "the server is no part of the simulation")]
                tokio::spawn(pending::follow_member(api.clone()));
                tokio::spawn(api.track_sync(intake.status.clone()));
                tokio::spawn(api.maintain_address_index());
                tokio::spawn(api.maintain_bloom_index());
                let server = submissions.apply(rpc::Server::Embedded(api)).with_metrics(metrics);
                super::eth_server::router(server, intake, &stop)
            })
        };
        let server = server.map(|address| (address, serve(Arc::clone(store), metrics.clone())));
        let (admit, explorer) = (Some(admit), Some(explorer));
        let opened = pool::add(
            Opened {
                server,
                checks_origins: true,
                agreement,
                rules: chain.rules(),
                amender: Some(Arc::new(reviewer)),
                admit,
                explorer,
                fees,
                ..Opened::engine(engine)
            },
            pool,
            pool_ledger,
            metrics,
        );
        Ok(protections::report(&live, opened))
    }

    fn open_stopped(&self, site: &Site<'_>) -> Result<StoppedEngine, ExitError> {
        let Site { files, settings, store, .. } = site;
        let path = genesis::path(files, settings);
        let chain = Arc::new(genesis::load(&path, store.as_ref())?);
        let (rules, shared) = (chain.rules(), EvmHandle::new(amended(&chain, site)?));
        let config = Config { keep_states: settings.history_limit(table::ETH_KEEP_STATES) };
        let engine =
            Evm::open_for_repair(Arc::clone(store), shared, config).map_err(|error| refusal(&path, error))?;
        let engine = engine.with_checkpoints(trie_checkpoints(settings));
        let fault = engine.wrong_rules()?.map(|wrong| Fault {
            valid_up_to: match wrong {
                WrongRules::Above(height) | WrongRules::Extension(height) => Some(height),
                WrongRules::Unknown => None,
            },
            reason: format!("{}: {wrong}", path.display()),
        });
        Ok(StoppedEngine { engine: Box::new(engine), fault, rules })
    }

    /// Generates transfers from the first development account, each to a new account.
    fn make_tx(&self, files: &Home, settings: &Settings) -> Result<Option<MakeTx>, ExitError> {
        let chain = chain_of(files, settings)?;
        let key = Key::new(FIRST_KEY).expect("a constant is a key");
        let mut sent = 0;
        Ok(Some(Box::new(move |_, _| {
            sent += 1;
            let to = Address::from_word(U256::from(sent).into());
            Tx(key.transfer(chain.id(), sent - 1, to, U256::ONE, MAX_FEE).0)
        })))
    }

    fn init(&self, files: &Home, settings: &Settings, args: &InitArgs) -> Result<(), ExitError> {
        genesis::init(files, settings, args)
    }
}

/// Reads the Ethereum genesis of a home.
///
/// # Errors
///
/// Returns an error if the file is missing or invalid.
pub fn chain_of(files: &Home, settings: &Settings) -> Result<baton_evm_engine::Chain, ExitError> {
    genesis::read(&genesis::path(files, settings))
}

/// Reads an Ethereum genesis as a node with this store does.
///
/// # Errors
///
/// Returns an error if the file is missing or invalid.
pub fn load_chain(path: &Path, store: &dyn Backend) -> Result<baton_evm_engine::Chain, ExitError> {
    genesis::load(path, store)
}

/// Returns the explorer for a server with a public pool.
#[must_use]
pub fn explorer_of(api: Api, reader: Reader, chain_id: u64, settings: &Settings) -> Arc<dyn Explorer> {
    Arc::new(Accounts::new(api, reader, Network::of(chain_id, settings, rpc::Visibility::Public.into())))
}

fn amended(file: &Arc<baton_evm_engine::Chain>, site: &Site<'_>) -> Result<LiveChain, ExitError> {
    LiveChain::new(Arc::clone(file), site.amendments.clone()).map_err(|error| {
        let path = genesis::path(site.files, site.settings);
        ExitError::config(format!("{} does not fit the chain's amendments: {error}", path.display()))
    })
}

fn trie_checkpoints(settings: &Settings) -> Option<checkpoints::Config> {
    let mut config = checkpoints::Config::keeping(settings.value(table::ETH_PROOF_BLOCKS));
    let most = if settings.value(table::NODE_ARCHIVE) { config.max_changes } else { usize::MAX };
    config.max_changes = usize::try_from(settings.value(table::ETH_PROOF_CHANGES)).unwrap_or(most).min(most);
    (config.max_changes > 0).then_some(config)
}

/// Converts an error from opening the engine with the genesis file at `path`.
fn refusal(path: &Path, error: OpenError) -> ExitError {
    match error {
        OpenError::Store(error) => error.into(),
        OpenError::OtherChain(_) | OpenError::Rules(_) => {
            ExitError::config(format!("{}: {error}", path.display()))
        }
    }
}

/// Returns the address on which the JSON-RPC server listens, or `None` if the server is off.
fn server_address(settings: &Settings) -> Option<String> {
    settings.non_empty(table::ETH_ADDRESS).map(bindable)
}

/// Returns the Ethereum timestamp that a block would get now.
fn block_seconds(world: &World) -> u64 {
    world.now().0 / 1_000_000_000
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Env, Flags};

    #[test]
    fn a_port_alone_means_all_interfaces() {
        let flags = Flags([(table::ETH_ADDRESS.name, ":8545".to_owned())].into_iter().collect());
        let settings = Settings::gather(None, &flags, &Env::default()).unwrap();
        assert_eq!(server_address(&settings).as_deref(), Some("0.0.0.0:8545"));
    }

    #[test]
    fn calls_see_the_time_that_overrules_the_clock() {
        use baton_messages::types::Timestamp;

        struct Fast;
        impl baton_ports::world::Clock for Fast {
            fn now(&self) -> Timestamp {
                Timestamp(15_400_000_000_000)
            }
        }
        let world = World::new(Arc::new(Fast), 0);
        assert_eq!(block_seconds(&world), 15_400);
        world.correct(Some(Timestamp(1_000_000_000_000)));
        assert_eq!(block_seconds(&world), 1_000);
    }
}
