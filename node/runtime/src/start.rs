//! The checks that `baton start` runs before it opens the store, the guard or a port.

pub mod assumed;

use std::path::Path;
use std::sync::Arc;

use baton_actors::signing::signer::key_file::{KeyFileError, Passphrase};
use baton_base::exit::ExitError;
use baton_base::failpoints;
use baton_messages::genesis::Genesis;
use baton_ports::key::Key;
use baton_ports::world::World;
use baton_storage::Store;
use baton_transport::cluster::security::Security;
use baton_transport::cluster::tls;
use baton_transport::control::ServerTls;
use baton_web::control::access_file::AccessList;
use tracing::{info, warn};

use crate::clock::SystemClock;
use crate::config::control::Control;
use crate::config::{BootstrapMode, Config, Env};
use crate::keys::Keyring;
use crate::place::{NodeArgs, home, home_to_write};
use crate::{da, da_account, keys};

/// The reason why a node must not produce blocks, although it is configured as a sequencer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoProducer {
    /// The store belongs to a full node.
    #[error(
        "node.aggregator is true, but this store belongs to a full node: set node.catchup_timeout to take over the chain \
         once this node has caught up, or set node.aggregator to false to keep following it"
    )]
    Follows,
    /// The home was created to restore a sequencer that lost its store. The node must first catch up with the
    /// chain, or it will begin a second chain.
    #[error(
        "node.catchup_timeout is not set, but this home was created with it to restore a sequencer: set it again in \
         evnode.yaml or as a flag, or the node would start a second chain"
    )]
    Restores,
    /// The home was created for a cluster member. The node must join that cluster, or it will begin a second
    /// chain.
    #[error(
        "this home was created for a cluster member (`baton init --member`) that has not joined a cluster yet: set --join to \
         HOST:PORT of a member, or raft.peers to all first members; alone, the node would start a second chain"
    )]
    Joins,
}

impl From<NoProducer> for ExitError {
    fn from(reason: NoProducer) -> Self {
        Self::config(reason)
    }
}

/// The purpose of a run through the steps of a start.
pub(crate) enum Mode {
    Real,
    /// A check of a home. It changes no file, and contacts no other node.
    Rehearsal,
    /// A check of a backup, with the store that its restore would make.
    RehearsedRestore(Store),
}

impl Mode {
    pub(crate) const fn is_real(&self) -> bool {
        matches!(self, Self::Real)
    }
}

/// The validated inputs for starting a node. The store, the guard and the ports are not open yet.
pub struct Start {
    pub config: Config,
    pub genesis: Genesis,
    /// The signing keys. Witnesses, full nodes and light nodes have none.
    pub keys: Vec<Box<dyn Key>>,
}

baton_ports::debug_with!(Start { config, genesis });

/// Reads and validates the configuration, the genesis and the key, and initialises logging.
///
/// `version` may name the commit, which only the binary's crate knows.
///
/// # Errors
///
/// Returns an error with exit code 78 if an input is invalid, or 75 if a certificate is not valid yet.
pub fn prepare(args: &NodeArgs, version: &str) -> Result<Start, ExitError> {
    let root = home(args.home.as_deref())?;
    let (config, warnings) = Config::load(&root, &args.flags, &Env::of_process())?;
    let enable_spans = crate::traces::start(&config)?;
    info!(version, "starting baton");
    crate::diagnostics::offer(config.settings.clone(), &root, version);
    for warning in warnings {
        warn!("{warning}");
    }
    // Only warn: in a container, the home may deliberately belong to another user.
    if let Err(other_owner) = home_to_write(args.home.as_deref()) {
        warn!("{other_owner}");
    }
    if let Some(kind) = config.settings.inferred_engine() {
        warn!(kind = %kind.value, reason = %kind.source, "assuming engine.kind: set it in evnode.yaml, so that other commands use it too");
    }
    if let Err(error) = config.settings.keep_key_value_engine(&root) {
        warn!(%error, "cannot record the chain's engine: set engine.kind to kv");
    }
    if let Some(warning) = crate::config::celestia::price_warning(&config.settings) {
        warn!("{warning}");
    }
    let start = read_inputs(config, &Mode::Real)?;
    enable_spans(&start.genesis.chain_id);
    Ok(start)
}

/// Validates the settings and certificates, and reads the genesis and the keys.
pub(crate) fn read_inputs(mut config: Config, mode: &Mode) -> Result<Start, ExitError> {
    config.check_start()?;
    check_credentials(&config)?;
    let genesis = assumed::load_genesis(&mut config)?;
    let has_keys = config.node.aggregator && !config.raft.witness;
    let keys = if has_keys { open_keys(&mut config, &genesis, mode)? } else { vec![] };
    Ok(Start { config, genesis, keys })
}

fn open_keys(config: &mut Config, genesis: &Genesis, mode: &Mode) -> Result<Vec<Box<dyn Key>>, ExitError> {
    let ring = Keyring::of(&config.files, &config.settings)?;
    ring.check(genesis)?;
    let passphrase_file = if ring.needs_passphrase() { config.passphrase_file.as_deref() } else { None };
    // Stdin can be read only once, and a start that follows the check needs it.
    if !mode.is_real() && passphrase_file == Some(Path::new("-")) {
        da_account::unlock(config.files.root(), &mut config.settings, None, true)?;
        return ring.external().map(|entry| entry.open(None)).collect();
    }
    let passphrase = passphrase_file.map(read_passphrase).transpose()?;
    let keys = ring.open(passphrase.as_ref())?;
    da_account::unlock(config.files.root(), &mut config.settings, passphrase.as_ref(), !mode.is_real())?;
    if mode.is_real() {
        ring.remember()?;
    }
    for leftover in ring.leftovers() {
        warn!("{leftover}: delete it and its copies once the node's signer works");
    }
    Ok(keys)
}

/// Reads the passphrase. `contrib/baton.service` provides an empty credential in place of a missing file.
fn read_passphrase(file: &Path) -> Result<Passphrase, ExitError> {
    keys::read_passphrase(file).map_err(|error| match error {
        keys::KeysError::KeyFile(KeyFileError::EmptyPassphrase) if file.starts_with("/run/credentials") => {
            ExitError::config(
                "the service has no passphrase: write it to the file in the unit's LoadCredential, by default \
                 /etc/baton.passphrase, with mode 0600",
            )
        }
        error => error.into(),
    })
}

/// Checks this node's TLS certificate at startup, so that a bad certificate is reported before other members
/// refuse it.
fn check_certificates(config: &Config) -> Result<(), ExitError> {
    load_control(config)?;
    let Some(cluster) = &config.raft.cluster else { return Ok(()) };
    if let Security::Tls(files) = config.raft.tls.choose(cluster.addresses())? {
        let world = World::new(Arc::new(SystemClock(failpoints::clock_offset())), 0);
        tls::check(&files, &config.raft.node_id, &world)?;
    }
    Ok(())
}

/// Reads the control API's files. Returns `None` if it is off.
///
/// # Errors
///
/// Returns a configuration error if a setting, a certificate or the access file is invalid.
pub(crate) fn load_control(config: &Config) -> Result<Option<(Control, ServerTls)>, ExitError> {
    let Some(settings) = Control::of(&config.settings, config.files.root())? else { return Ok(None) };
    AccessList::load(&settings.access).map_err(ExitError::config)?;
    let tls = ServerTls::open(settings.tls.clone())?;
    Ok(Some((settings, tls)))
}

/// Returns the warning about a doubtful name in the control API's access file.
#[must_use]
pub fn access_warning(config: &Config) -> Option<String> {
    let path = Control::of(&config.settings, config.files.root()).ok()??.access;
    Some(AccessList::load(&path).ok()?.doubt(&path)?.to_string())
}

/// Checks the settings and credentials of the node's listeners and clients, without connecting.
///
/// # Errors
///
/// Returns the error with which `baton start` would fail.
pub fn check_services(config: &Config) -> Result<(), ExitError> {
    check_credentials(config)?;
    clients(config).map(drop)
}

fn check_credentials(config: &Config) -> Result<(), ExitError> {
    check_certificates(config)?;
    config.raft.record.check()?;
    Ok(())
}

/// Validates the settings of peers and archive, and returns the node's DA client. Sends no request.
pub(crate) fn clients(config: &Config) -> Result<Option<da::Client>, ExitError> {
    baton_transport::p2p::Config::of(&config.p2p).map_err(ExitError::config)?;
    config.announced().map_err(ExitError::config)?;
    crate::archive::open(&config.settings)?;
    if config.raft.witness || config.da.address.is_empty() {
        return Ok(None);
    }
    da::Client::of(config).map(Some)
}

/// Runs the part of a start that precedes the store. Changes no file, and reads no passphrase from stdin.
///
/// # Errors
///
/// Returns the error with which `baton start` would fail.
pub fn check(config: &Config) -> Result<Genesis, ExitError> {
    let start = read_inputs(config.clone(), &Mode::Rehearsal)?;
    clients(config)?;
    Ok(start.genesis)
}

/// Checks that the node may produce blocks on this store.
///
/// # Errors
///
/// Returns an error if the store belongs to a full or light node.
pub(crate) fn check_produces(store: &Store) -> Result<(), ExitError> {
    if store.reader().follow().is_some() { Err(NoProducer::Follows.into()) } else { Ok(()) }
}

/// Prevents a node from starting a second chain.
///
/// A home can be created to join a cluster, or to restore a sequencer that lost its store. A node with such a
/// home must not form a new single-node cluster.
///
/// `belongs` is true if the store already belongs to a cluster. The check then always passes.
///
/// # Errors
///
/// Returns an error if the settings would make a node with such a home form a cluster alone.
pub(crate) fn check_first(config: &Config, belongs: bool) -> Result<(), ExitError> {
    let alone = config.raft.cluster.as_ref().is_none_or(|cluster| cluster.first == BootstrapMode::Alone);
    if !belongs && alone && config.node.catch_up.is_none() && config.files.restored_mark().exists() {
        return Err(NoProducer::Restores.into());
    }
    if !belongs && alone && config.files.member_mark().exists() {
        Err(NoProducer::Joins.into())
    } else {
        Ok(())
    }
}
