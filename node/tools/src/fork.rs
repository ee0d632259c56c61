//! `baton devnet --fork`: brings a source's chain onto this machine, and runs a sandbox on it.
//!
//! ```text
//! sandbox             marks the directory, and identifies the source of `copy`
//! copy/               files derived from the source, which the next start reuses
//! config/evnode.yaml  lets `baton chain --home` find the sandbox; with admin.sock
//! ```

mod source;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use baton_base::exit::ExitError;
use baton_base::home::{Home, open_options};
use baton_base::logging::print;
use baton_evm_engine::rules::genesis::dev_accounts;
use baton_evm_engine::{Chain, Config, Evm, EvmHandle};
use baton_messages::engine::InitChain;
use baton_messages::genesis::Genesis;
use baton_messages::types::{DaHeight, Height};
use baton_ports::engine::Execution;
use baton_ports::signer::files;
use baton_ports::world::Clock;
use baton_runtime::app::evm::{explorer_of, load_chain};
use baton_runtime::backup::{failed, names, remove};
use baton_runtime::clock::SystemClock;
use baton_runtime::config::template::partial_template;
use baton_runtime::config::{Env, Flags, Settings, table};
use baton_runtime::keys::layout::write;
use baton_runtime::{amendments, this_thread};
use baton_sandbox::{Ports, Sandbox};
use baton_storage::{Backend, ForkedStore, Store};
use serde_json::json;
use uuid::Uuid;

use self::source::{Paths, Source};
use crate::backup::drill;

const MARK: &str = "sandbox";
const COPY: &str = "copy";
/// The cached rules of a large genesis.
const OUTLINE: &str = "copy/outline.json";

/// The arguments of `baton devnet --fork`.
#[derive(Clone, Debug)]
pub struct Options {
    pub source: String,
    pub home: Option<PathBuf>,
    pub port: u16,
    pub chain_id: Option<u64>,
    /// Whether to copy the source again.
    pub reset: bool,
    pub json: bool,
}

/// A sandbox that does not listen yet.
#[derive(Debug)]
pub struct Fork {
    sandbox: Sandbox,
    home: Home,
    options: Options,
    /// Whether the chain was copied from a remote source by an earlier start.
    is_old_copy: bool,
    _lock: File,
}

impl Fork {
    /// Opens the source, or its copy.
    ///
    /// # Errors
    ///
    /// Returns an error if the source cannot be read, or if the home is in use or has other files.
    pub fn open(options: Options) -> Result<Self, ExitError> {
        let source = Source::of(&options.source)?;
        let (root, lock) = claim(&options)?;
        let identity = source.identity()?;
        let is_kept =
            !options.reset && fs::read_to_string(root.join(MARK)).is_ok_and(|marked| marked == identity);
        if !is_kept {
            write(&root.join(MARK), b"")?;
            remove(&root.join(COPY))?;
            derive(&source, &root).map_err(|error| with_hint(error, &options.source))?;
            write(&root.join(MARK), identity.as_bytes())?;
        }
        let paths = paths(&source, &root);
        let store = ForkedStore::open(&paths.store)?;
        store.set_amendments(amendments::of_stopped(&paths.home, &store.store().reader())?);
        let chain = chain(&root, &paths.eth_genesis, store.store().backend().as_ref())?;
        let sandbox = Sandbox::open(store, chain, options.chain_id, Arc::new(SystemClock(0)))?;
        let is_old_copy = is_kept && matches!(source, Source::Remote { .. });
        Ok(Self { sandbox, home: Home::new(root), options, is_old_copy, _lock: lock })
    }

    /// Serves the sandbox until `stop` completes.
    ///
    /// # Errors
    ///
    /// Returns an error if the port is taken.
    pub async fn serve(self, stop: impl Future<Output = ()>) -> Result<(), ExitError> {
        let (sandbox, ports) =
            (&self.sandbox, Ports::bind(self.options.port, self.home.admin_socket()).await?);
        let address = ports.address().to_string();
        // Without `node.aggregator`, `baton chain` would edit a full node's file instead of using the socket.
        let flags = [
            (table::ENGINE_KIND.name, "evm".to_owned()),
            (table::NODE_AGGREGATOR.name, "true".to_owned()),
            (table::ETH_ADDRESS.name, address.clone()),
        ];
        let settings = Settings::gather(None, &Flags(flags.into()), &Env::default())?;
        write(&self.home.config(), partial_template(&settings, |setting| setting.is_set()).as_bytes())?;
        let explorer =
            explorer_of(sandbox.api().clone(), sandbox.reader().clone(), sandbox.chain_id(), &settings);
        print(&self.greeting(&address))?;
        sandbox.serve(ports, explorer, stop).await;
        Ok(())
    }

    fn greeting(&self, address: &str) -> String {
        let (origin, chain_id, home) =
            (self.sandbox.origin(), self.sandbox.chain_id(), self.home.root().display());
        let url = format!("http://{address}");
        if self.options.json {
            let event = json!({
                "event": "forked",
                "time": jiff::Timestamp::now(),
                "name": "devnet",
                "url": url,
                "ws": format!("ws://{address}"),
                "chain_id": chain_id,
                "source_chain_id": origin.chain_id,
                "height": origin.number,
                "home": home.to_string(),
            });
            return format!("{event}\n");
        }
        let time = jiff::Timestamp::from_second(origin.time.cast_signed()).unwrap_or_default();
        let age =
            if self.is_old_copy { ", from an earlier copy: --reset fetches the newest block" } else { "" };
        format!(
            "forked chain {} at block {} of {time}{age}\n\
             JSON-RPC and explorer: {url}, chain id {chain_id}\n\
             anvil's ten accounts are funded and unlocked; the first is {}\n\
             to rehearse an amendment: baton chain accept FILE --home {home}\n\
             nothing is signed, posted or saved; Ctrl-C ends the sandbox\n",
            origin.chain_id,
            origin.number,
            dev_accounts()[0].address,
        )
    }
}

/// Returns whether `home` is a sandbox's directory.
pub(crate) fn is_sandbox(home: &Path) -> bool {
    home.join(MARK).is_file()
}

/// Adds advice for users of anvil, whose source is a node's JSON-RPC.
fn with_hint(error: ExitError, source: &str) -> ExitError {
    if !source.starts_with("http") {
        return error;
    }
    let hint = "if that URL is a node's, name its address from `baton net-info`, not its JSON-RPC";
    ExitError::new(error.code, format!("{hint}; as an archive, it fails: {error}"))
}

/// Creates or recognises the sandbox's directory, and locks it.
fn claim(options: &Options) -> Result<(PathBuf, File), ExitError> {
    let default = || std::env::home_dir().map(|home| home.join(".baton-fork"));
    let root = options
        .home
        .clone()
        .or_else(default)
        .ok_or_else(|| ExitError::usage("HOME is not set: add --home"))?;
    let root = std::path::absolute(root).map_err(|error| ExitError::usage(format!("--home: {error}")))?;
    let existing = root.ancestors().find_map(|path| path.canonicalize().ok()).unwrap_or_default();
    if Path::new(&options.source).canonicalize().is_ok_and(|source| existing.starts_with(source)) {
        return Err(ExitError::usage("--home is inside the source, which must not change: choose another"));
    }
    if !is_sandbox(&root) && !names(&root)?.is_empty() {
        return Err(ExitError::usage(format!(
            "{} is not a sandbox's: choose another --home",
            root.display()
        )));
    }
    files::create_directory(&root).map_err(ExitError::other)?;
    let lock = File::open(&root).map_err(failed("open", &root))?;
    lock.try_lock().map_err(|_| {
        ExitError::retry_later(format!(
            "a sandbox runs in {}: stop it, or choose another --home",
            root.display()
        ))
    })?;
    Ok((root, lock))
}

fn paths(source: &Source, root: &Path) -> Paths {
    let copied = Paths::of(Home::new(root.join(COPY).join("home")));
    match source {
        Source::Genesis(file) => Paths { eth_genesis: file.clone(), ..copied },
        Source::Backup(backup) => Paths::of_backup(backup),
        Source::Remote { .. } => copied,
    }
}

/// Makes the store of a source that has none on this machine.
fn derive(source: &Source, root: &Path) -> Result<(), ExitError> {
    let Paths { store, home, .. } = paths(source, root);
    match source {
        Source::Backup(_) => return Ok(()),
        Source::Genesis(file) => begin(root, file, &home)?,
        Source::Remote { settings, genesis } => {
            this_thread()?.block_on(drill::copy(settings, genesis.as_ref(), &root.join(COPY)))?;
        }
    }
    // This moves the write-ahead log into tables. Each start would otherwise read it again.
    let genesis =
        Store::peek_genesis(&store).ok_or_else(|| ExitError::integrity("the copy is unreadable"))?;
    Store::open(open_options(&home, &genesis))?.close();
    Ok(())
}

/// Creates a store with block 0 of an Ethereum genesis.
fn begin(root: &Path, file: &Path, home: &Home) -> Result<(), ExitError> {
    let genesis = Genesis {
        chain_id: "genesis".to_owned(),
        start_time: SystemClock(0).now(),
        initial_height: Height(1),
        proposer_address: Default::default(),
        da_start_height: DaHeight(1),
        da_epoch_forced_inclusion: 1,
    };
    let store = Store::create(open_options(home, &genesis), Uuid::new_v4())?;
    let handle = EvmHandle::new(Arc::new(chain(root, file, store.backend().as_ref())?));
    let mut engine = Evm::open(store.backend(), handle, Config::default()).map_err(ExitError::config)?;
    let first = InitChain { time: genesis.start_time, initial_height: Height(1), chain_id: genesis.chain_id };
    this_thread()?.block_on(engine.init_chain(first))?;
    store.backend().sync()?;
    store.close();
    Ok(())
}

/// Reads an Ethereum genesis. A large one is read only once.
fn chain(root: &Path, file: &Path, store: &dyn Backend) -> Result<Chain, ExitError> {
    let cache = root.join(OUTLINE);
    if let Some(chain) = fs::read(&cache).ok().and_then(|bytes| Chain::from_outline(&bytes)) {
        return Ok(chain);
    }
    let chain = load_chain(file, store)?;
    if let Some(outline) = chain.outline() {
        write(&cache, &outline)?;
    }
    Ok(chain)
}
