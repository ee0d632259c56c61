//! The app for `engine.kind: engine-api`: an external Ethereum client that runs next to the node.

use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_eth_rpc::gateway::Gateway;
use baton_eth_rpc::{self as rpc, Server};
use baton_evm_engine::remote::client::Client;
use baton_evm_engine::remote::driver::Driver;
use baton_evm_engine::remote::ledger::ClientLedger;
use baton_evm_engine::remote::token::Secret;
use baton_evm_engine::remote::{self, Dialect, Remote, RemoteHandle};
use baton_evm_engine::rules::senders::Senders;
use baton_messages::settings::Rules;
use baton_messages::text::decode;
use baton_messages::types::Tx;
use baton_ports::signer::files::read_public;
use baton_ports::world::Clock;

use super::{App, EngineProbe, Opened, Serve, Site, pool};
use crate::clock::SystemClock;
use crate::config::key::TypedKey;
use crate::config::{Settings, table, text};
use crate::import::record::Record;
use crate::init::args::InitArgs;

/// Maximum size of the JWT secret file, in bytes.
const MAX_SECRET_BYTES: u64 = 4 << 10;

/// Timeout of the pool's requests to the client. Admission continues without the client after it.
const LEDGER_WITHIN: Duration = Duration::from_secs(2);

/// Default listen address for wallets. It avoids the standard port 8545, which the Ethereum client uses.
const ADDRESS: &str = "127.0.0.1:8547";

/// The app for `engine.kind: engine-api`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EngineApi;

/// Parses a required setting. `what` describes the expected value in error messages.
fn needed<T: FromStr>(settings: &Settings, key: TypedKey<String>, what: &str) -> Result<T, ExitError> {
    let setting = settings.setting(key);
    match settings.value(key).trim() {
        "" => Err(ExitError::config(format!(
            "{key} is not set: with engine.kind engine-api, it must be {what}"
        ))),
        given => given.parse().map_err(|_| ExitError::config(format!("{}: must be {what}", setting.said()))),
    }
}

fn secret(files: &Home, settings: &Settings) -> Result<Secret, ExitError> {
    let key = table::EVM_JWT_SECRET_FILE;
    let given = settings.value(key);
    if given.is_empty() {
        return Err(ExitError::config(format!(
            "{key} is not set: with engine.kind engine-api, it must be the file that the client gets as `--authrpc.jwtsecret`"
        )));
    }
    let path = files.root().join(text::path(&given));
    let bytes =
        read_public(&path, MAX_SECRET_BYTES).map_err(|error| ExitError::config(format!("{key}: {error}")))?;
    let refuse = |why: &dyn std::fmt::Display| ExitError::config(format!("{key}: {}: {why}", path.display()));
    let digits = decode(&bytes).map_err(|error| refuse(&error))?;
    Secret::read(text::tidy(&digits)).map_err(|rule| refuse(&rule))
}

/// Builds the engine's configuration from the settings.
///
/// # Errors
///
/// Returns an error if a setting is missing or invalid.
pub fn config(files: &Home, settings: &Settings) -> Result<remote::Config, ExitError> {
    let genesis: B256 = needed(
        settings,
        table::EVM_GENESIS_HASH,
        "the hash of the client's block 0: 32 bytes in hex with 0x",
    )?;
    let fee_recipient = match settings.value(table::EVM_FEE_RECIPIENT).trim() {
        "" => Address::ZERO,
        _ => needed(settings, table::EVM_FEE_RECIPIENT, "an address: 20 bytes in hex with 0x")?,
    };
    let dialect: Dialect = settings.value(table::EVM_DIALECT).parse().map_err(ExitError::config)?;
    // The engine actor already reports a call that exceeds `engine.call_timeout`. Wait three times as long
    // before cancelling the call, so that a slow client can still finish a large block. A retry does not help
    // such a client, because each retry starts the block from scratch.
    let within = settings.value(table::ENGINE_CALL_TIMEOUT).saturating_mul(3);
    let bytes = settings.value(table::BLOCK_MAX_BYTES).max(settings.value(table::DA_MAX_BLOB_BYTES));
    let clock = SystemClock(0);
    Ok(remote::Config {
        eth_url: settings.value(table::EVM_ETH_URL),
        engine_url: settings.value(table::EVM_ENGINE_URL),
        secret: secret(files, settings)?,
        genesis,
        fee_recipient,
        dialect,
        within,
        block_bytes: usize::try_from(bytes).unwrap_or(usize::MAX),
        follows: Record::read(files)?.is_some_and(|import| import.finished.is_none()),
        clock: Arc::new(move || clock.now().0 / 1_000_000_000),
    })
}

/// Returns the listen address for wallets, or `None` if that server is disabled.
///
/// # Errors
///
/// Returns an error if the Ethereum client uses the same address.
fn address(settings: &Settings, eth_url: &str) -> Result<Option<String>, ExitError> {
    let key = table::ETH_ADDRESS;
    let address =
        if settings.setting(key).is_set() { text::bindable(settings.value(key)) } else { ADDRESS.to_owned() };
    let host = eth_url.split("://").last().unwrap_or_default().split('/').next().unwrap_or_default();
    let is_here = ["localhost:", "127.0.0.1:", "[::1]:"].iter().any(|here| host.starts_with(here));
    let port = |address: &str| address.rsplit(':').next().map(str::to_owned);
    if is_here && port(host) == port(&address) {
        return Err(ExitError::config(format!(
            "{} is also the Ethereum client's address (evm.eth_url): choose another one for wallets, so that the node queues \
             their transactions",
            settings.setting(key).said()
        )));
    }
    Ok(Some(address).filter(|address| !address.is_empty()))
}

/// Builds the JSON-RPC server for wallets.
fn serve(
    config: &remote::Config,
    rpc: rpc::Config,
    submissions: super::eth_server::Submissions,
    metrics: rpc::Metrics,
    shared: RemoteHandle,
    queued: Vec<Tx>,
    stop: super::ServerStop,
) -> Serve {
    let client = Client::new(&config.eth_url, None, Gateway::TIMEOUT);
    Box::new(move |intake| {
        let client = client.expect("the engine has made such a client");
        let gateway = Gateway::new(rpc::Config { reads: intake.reads.clone(), ..rpc }, client, shared)
            .with_visibility(submissions.open_pool.visibility.clone());
        submissions.open_pool.track(intake, None);
        if submissions.open_pool.is_wanted {
            let (visibility, gateway) = (submissions.open_pool.visibility.clone(), gateway.clone());
            tokio::spawn(async move {
                visibility.opened().await;
                gateway.refill(queued).await;
            });
        }
        let server = submissions.apply(Server::External(gateway)).with_metrics(metrics);
        super::eth_server::router(server, intake, &stop)
    })
}

/// Returns the settings that determine state roots. The fee recipient is one, because it receives the tips.
fn rules(genesis: B256, fee_recipient: Address) -> Rules {
    let fixed = [
        (table::EVM_GENESIS_HASH.name.to_owned(), genesis.to_string()),
        (table::EVM_FEE_RECIPIENT.name.to_owned(), fee_recipient.to_string()),
    ];
    Rules { fixed: fixed.into(), ..Rules::default() }
}

/// Checks that the client has the configured block 0, and that it accepts the secret. If the node `prunes`, also
/// checks that the client shows which state is on its disk.
async fn probe(config: remote::Config, prunes: bool) -> Result<String, String> {
    let driver = Driver::new(&config)?;
    let block = driver.block(0).await.map_err(|error| error.to_string())?;
    let first = block.ok_or("the client has no block 0")?.hash;
    if first != config.genesis {
        return Err(format!(
            "the client's block 0 is {first}, but {} is {}",
            table::EVM_GENESIS_HASH,
            config.genesis
        ));
    }
    let engine = Client::new(&config.engine_url, Some((config.secret, config.clock)), config.within)?;
    let capabilities = engine.call::<Vec<String>>("engine_exchangeCapabilities", [[""; 0]]).await;
    capabilities.map_err(|error| error.to_string())?;
    if prunes {
        let latest = driver.latest().await.map_err(|error| error.to_string())?;
        driver.check_durable(latest.header.state_root).await.map_err(|error| error.to_string())?;
    }
    Ok(format!("{} accepts the secret, and the client has the chain's block 0", engine.shown()))
}

impl App for EngineApi {
    fn name(&self) -> &'static str {
        "engine-api"
    }

    /// The Ethereum client holds the state. The node's store only has records of the executed blocks.
    fn keeps_state_in_store(&self) -> bool {
        false
    }

    fn opens_without_effects(&self) -> bool {
        true
    }

    fn listen_address(&self, settings: &Settings) -> Option<(&'static str, String)> {
        Some((table::ETH_ADDRESS.name, address(settings, &settings.value(table::EVM_ETH_URL)).ok()??))
    }

    fn probe<'a>(&self, files: &'a Home, settings: &'a Settings) -> Option<EngineProbe<'a>> {
        // A member with an external engine prunes only together with its headers.
        let prunes = settings.value(table::NODE_KEEP_BLOCKS) > 0
            && (settings.value(table::NODE_PRUNE_HEADERS) || !settings.value(table::NODE_AGGREGATOR));
        // `open` reports invalid settings.
        Some(Box::pin(probe(config(files, settings).ok()?, prunes)))
    }

    fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError> {
        let Site { files, settings, genesis, store, queued, .. } = site;
        let stop = site.stop.clone();
        if genesis.initial_height.0 != 1 {
            return Err(ExitError::config(format!(
                "{} has initial_height {}, but an Ethereum chain must begin with block 1",
                files.genesis().display(),
                genesis.initial_height
            )));
        }
        let config = config(files, settings)?;
        let server = address(settings, &config.eth_url)?;
        let agreement = format!("engine-api {} {} {}", config.dialect, config.genesis, config.fee_recipient);
        let rules = rules(config.genesis, config.fee_recipient);
        let rising_seconds = config.dialect.needs_rising_seconds();
        let senders =
            Senders::default().on_threads(pool::threads(settings)).with_rules(config.dialect.rules());
        let shared = RemoteHandle { senders, pool: pool::configured(settings), ..Default::default() };
        let client = Client::new(&config.eth_url, None, LEDGER_WITHIN).map_err(ExitError::retry_later)?;
        let (pool, ledger) = (shared.pool.clone(), ClientLedger::new(client, shared.clone()));
        let rpc = super::eth_server::config(settings)?;
        let submissions = super::eth_server::Submissions::of(settings);
        let metrics = rpc::Metrics::default();
        let server = server.map(|address| {
            (address, serve(&config, rpc, submissions, metrics.clone(), shared.clone(), queued.clone(), stop))
        });
        let engine = Remote::new(config, Arc::clone(store), shared).map_err(ExitError::retry_later)?;
        let engine = engine.with_record_pruning(settings.value(table::NODE_PRUNE_HEADERS));
        let opened = pool::add(Opened::engine(engine), pool, ledger, metrics);
        Ok(Opened {
            server,
            checks_origins: true,
            agreement,
            rules,
            rising_seconds,
            has_pool: true,
            shares_builds: true,
            ..opened
        })
    }

    /// Validates the settings, so that `baton init` does not create a home that cannot start.
    fn init(&self, files: &Home, settings: &Settings, _: &InitArgs) -> Result<(), ExitError> {
        config(files, settings).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Timestamp;

    use super::*;

    #[test]
    fn another_fee_recipient_conflicts_from_the_first_block() {
        let (own, cluster) = (rules(B256::ZERO, Address::ZERO), rules(B256::ZERO, Address::repeat_byte(1)));
        let conflict = own.conflict(&cluster).expect("they differ");
        assert_eq!((conflict.from, &*conflict.difference.name), (Timestamp(0), "evm.fee_recipient"));
    }
}
