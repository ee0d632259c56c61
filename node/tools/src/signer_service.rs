//! `baton signer`: runs the signer service from a home of its own, and manages its guard.
//!
//! ```text
//! config/evnode.yaml            the `signer` and `log` settings
//! config/signer.json            the key, unless it is external
//! config/signer-service.json    the chain id and the public key; marks the home as complete
//! config/signer-service.guard   the double-sign guard
//! ```

pub mod args;
mod init;

use std::path::PathBuf;

use baton_actors::signing::signer::audit::Event;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_base::logging::{self, print};
use baton_messages::types::{Hash, Height};
use baton_ports::signer::files::{self, FileError};
use baton_runtime::keys;
use baton_runtime::place::StoppedNode;
use baton_signers::service::guard::{Defect, GuardError, GuardPath, History};
use baton_signers::service::{Config, GuardedKey, Server, StartError};
use baton_transport::cluster::tls::Files;
use baton_web::service::Manager;
use serde::{Deserialize, Serialize};
use serde_with::hex::Hex;
use serde_with::serde_as;
use tracing::info;

use self::args::{ServeArgs, SignerCommand};

/// Maximum size of the identity file and the key file, in bytes.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// The chain and the key of a service.
#[serde_as]
#[derive(Debug, Serialize, Deserialize)]
struct Identity {
    chain_id: String,
    #[serde_as(as = "Hex")]
    public_key: [u8; 32],
}

impl Identity {
    fn path(home: &Home) -> PathBuf {
        home.signer_directory().join("signer-service.json")
    }

    fn read(home: &Home) -> Result<Self, ExitError> {
        let path = Self::path(home);
        let bytes = files::read_public(&path, MAX_FILE_BYTES).map_err(|error| match error {
            FileError::Missing { .. } => ExitError::config(format!("{error}: run `baton signer init`")),
            error => ExitError::config(error),
        })?;
        serde_json::from_slice(&bytes)
            .map_err(|error| ExitError::config(format!("{} is damaged: {error}", path.display())))
    }

    fn address(&self) -> Hash {
        Hash::of(&self.public_key)
    }

    fn guard(&self, home: &Home) -> GuardPath {
        GuardPath::new(Self::path(home).with_extension("guard"), &self.chain_id, self.address())
    }
}

/// Runs a subcommand of `signer`.
///
/// # Errors
///
/// Returns an error if the home, the key or the guard is unusable, or if a confirmation is missing.
pub fn run(command: &SignerCommand) -> Result<(), ExitError> {
    match command {
        SignerCommand::Init(args) => init::run(args),
        SignerCommand::Guard(node) => {
            let home = StoppedNode::of(node)?.files;
            let identity = Identity::read(&home)?;
            let history = identity.guard(&home).peek().map_err(guard_failure)?;
            print(&format!("chain {:?}, key {}: {history}\n", identity.chain_id, identity.address()))
        }
        SignerCommand::SetGuard { height, yes, node } => {
            set_guard(&StoppedNode::to_write(node)?.files, Height(*height), *yes)
        }
    }
}

/// Starts logging, and opens the guard and the key. An external key need not be reachable.
///
/// # Errors
///
/// Returns an error if the home is incomplete, the key is unusable, or the guard is unusable or locked.
pub fn prepare(args: &ServeArgs) -> Result<(Config, GuardedKey), ExitError> {
    let place = StoppedNode::to_write(&args.node)?;
    logging::start(&place.settings.log(), None)?;
    info!(version = env!("CARGO_PKG_VERSION"), "starting the signer service");
    let (identity, root) = (Identity::read(&place.files)?, place.files.root());
    let guard = identity.guard(&place.files).lock().and_then(|lock| lock.open()).map_err(guard_failure)?;
    let ring = place.keyring()?;
    let entry = ring.get(identity.address()).ok_or_else(|| {
        ExitError::config(format!(
            "{} is not the service's key {}: another key needs another home",
            ring.entries()[0],
            identity.address()
        ))
    })?;
    let passphrase_file = place.settings.passphrase_file().filter(|_| ring.needs_passphrase());
    let key =
        entry.open_shared(passphrase_file.as_deref().map(keys::read_passphrase).transpose()?.as_ref())?;
    info!(chain_id = identity.chain_id, address = %identity.address(), guard = %guard.history(), "opened the key");
    let tls =
        Files { ca: root.join(&args.tls_ca), cert: root.join(&args.tls_cert), key: root.join(&args.tls_key) };
    let metrics_listen = args.metrics_listen.map(|address| address.to_string());
    let config = Config { listen: args.listen.to_string(), metrics_listen, tls, allowed: args.allow.clone() };
    Ok((config, GuardedKey::new(identity.chain_id, key, guard)))
}

/// Serves until `stop` completes.
///
/// # Errors
///
/// Returns an error if a certificate file is invalid, or a port cannot be bound.
pub async fn serve(config: Config, key: GuardedKey, stop: impl Future<Output = ()>) -> Result<(), ExitError> {
    let server = Server::bind(config, key).await.map_err(|error| match error {
        StartError::Tls(error) => {
            ExitError::config(format!("{error}; `baton tls node` creates the service's certificate files"))
        }
        StartError::Bind(error) => ExitError::retry_later(error),
    })?;
    info!(address = %server.local_addr(), "serving the signer service");
    if let Some(manager) = Manager::of_process() {
        manager.ready();
    }
    server.serve(stop).await;
    info!("stopped");
    Ok(())
}

fn set_guard(home: &Home, height: Height, yes: bool) -> Result<(), ExitError> {
    let location = Identity::read(home)?.guard(home);
    let lock = location.lock().map_err(guard_failure)?;
    let (before, mut history) = match location.peek() {
        Ok(history) => (format!("the guard has {history}"), history),
        Err(GuardError::Unusable { defect, .. }) if !matches!(defect, Defect::Newer(_)) => {
            (format!("the guard {defect}"), History::default())
        }
        Err(error) => return Err(guard_failure(error)),
    };
    let forgotten = history.reset(height);
    if !yes {
        return Err(ExitError::usage(format!(
            "{before}. It will forget {forgotten} headers and permit any header above height {height}, even where the \
             key has signed another. Nothing was changed: run the command again with --yes to continue"
        )));
    }
    keys::record(home, Event::GuardSet { height, hash: Hash::default(), before })?;
    print(&format!("the guard now has {}\n", lock.create(history).map_err(guard_failure)?.history()))
}

fn guard_failure(error: GuardError) -> ExitError {
    match error {
        GuardError::Lock(_) | GuardError::File(FileError::Io { .. }) => ExitError::retry_later(error),
        GuardError::File(_) => ExitError::config(error),
        GuardError::Unusable { .. } | GuardError::Conflict { .. } | GuardError::BelowFloor { .. } => {
            ExitError::integrity(error)
        }
    }
}
