//! `baton import`: migrates a chain from ev-node to a Baton cluster, in two steps.
//!
//! First, `--from` creates a new home with the old sequencer's configuration, genesis and keys. The old home
//! is not changed. The new node follows the chain while the old sequencer keeps running.
//!
//! Second, `--finish` runs after the old sequencer has stopped permanently. It turns the node into a
//! single-voter cluster at the chain's last block. Further members join as usual.
//!
//! Two sequencers with the same key cause an irreversible fork (hazards M1 to M6). The node therefore never
//! produces before `--finish`. That step looks for any sign that the old sequencer still runs, or that a
//! later block exists. Even afterwards, a node produces only if it has the old sequencer's last block.
//!
//! The import record, `config/import.json`, names the old home and stores whether the import is finished.

pub mod facts;
pub mod finish;
pub mod judge;
mod old_keys;
mod old_members;
pub mod proposers;
pub(crate) mod sources;

use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::genesis::Genesis;
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::config::settings::Source;
use baton_runtime::config::template::partial_template;
use baton_runtime::config::value::reachable;
use baton_runtime::config::{Config, Env, Flags, Settings, Warning, config_file, table};
use baton_runtime::import::forced;
use baton_runtime::import::record::Record;
use baton_runtime::keys;
use baton_runtime::place::{NodeArgs, absolute_paths, home_to_write, open_options, put_file};
use baton_storage::rocks::Rocks;
use baton_storage::{OpenError, Store};
use clap::Args;
use futures::executor::block_on;
use uuid::Uuid;

/// Arguments of `import`.
#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    /// The home of the old sequencer. It is not changed.
    #[arg(long, value_name = "EVNODE_HOME")]
    pub from: Option<PathBuf>,

    /// Take over the chain. The old sequencer must have stopped permanently.
    #[arg(long, requires = "at")]
    pub finish: bool,

    /// The height of the old sequencer's last block.
    #[arg(long, value_name = "HEIGHT", requires = "finish")]
    pub at: Option<u64>,

    /// The header hash of that block, to verify it.
    #[arg(long, value_name = "HEX", requires = "finish")]
    pub hash: Option<String>,

    /// The old sequencer's RPC address [default: `rpc.address` of its configuration]. With `--finish`, nothing may reply
    /// there.
    #[arg(long, value_name = "HOST:PORT")]
    pub old_rpc: Option<String>,

    /// Leave the key in the old home, or in its external service. The old sequencer must never be started again.
    #[arg(long, requires = "finish")]
    pub old_key_stays: bool,

    /// Continue although DA or the old sequencer's machine cannot show whether there are later blocks.
    #[arg(long, requires = "finish")]
    pub unreachable_ok: bool,

    /// The home, and settings for its new configuration.
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Maximum size of a key file, in bytes.
const LIMIT: u64 = 64 << 10;

/// Runs the step of the import that the arguments select.
///
/// # Errors
///
/// Returns an error if the old home cannot be imported, a safety check fails, or existing files contradict
/// each other.
pub fn run(args: &ImportArgs) -> Result<(), ExitError> {
    let root = home_to_write(args.node.home.as_deref())?;
    match (&args.from, args.finish, args.at) {
        (Some(from), false, _) => begin(&root, from, args),
        (None, true, Some(at)) => finish::run(&root, at, args),
        (None, true, None) => {
            Err(ExitError::usage("--finish needs --at HEIGHT, the height of the old sequencer's last block"))
        }
        (Some(_), true, _) | (None, false, _) => Err(ExitError::usage(
            "use --from EVNODE_HOME to begin, or --finish --at HEIGHT once the old sequencer has stopped",
        )),
    }
}

/// Creates a home that follows the chain of the old home `from`.
fn begin(root: &Path, from: &Path, args: &ImportArgs) -> Result<(), ExitError> {
    let from = std::fs::canonicalize(from)
        .map_err(|error| ExitError::config(format!("--from {}: {error}", from.display())))?;
    check_disjoint(root, &from)?;
    let old = OldHome::read(&from, &args.node.flags)?;
    let (config, warnings) = configure(root, &old, args)?;
    warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
    refuse_complete(&config.files, &from)?;
    if old.settings.value(table::RAFT_ENABLE) && old_members::listed(&config.settings).is_empty() {
        note(
            "warning: raft.peers is empty, so --finish cannot check that the old cluster's other members have stopped",
        );
    }
    let config = old_keys::verify(config, &old, args)?;
    let files = &config.files;
    let record = Record {
        from: from.clone(),
        chain_id: old.genesis.chain_id.clone(),
        genesis: old.genesis.hash().to_string(),
        old_rpc: reachable(args.old_rpc.as_deref().unwrap_or(&old.rpc)),
        old_data: old.databases.clone(),
        old_key: old.files.signer(),
        finished: None,
    };
    // Write the import record before any other file, because the record prevents the node from forming a
    // cluster. An interrupted import may have left a record. Replace that record, so that the current
    // arguments apply.
    record.write(files, Overwrite::Replace)?;
    let path = config_file(root);
    // ev-node writes all of its keys, so a default in its file is no choice.
    let text = partial_template(&config.settings, |one| {
        !(one.key.is_evnode()
            && matches!(one.source, Source::File { .. })
            && crate::chain_settings::is_plain_default(one))
    });
    put_file(&path, text.as_bytes(), Path::new("the settings of the old home and the command line"))?;
    put_file(&files.genesis(), &old.genesis_bytes, &from.join("config/genesis.json"))?;
    crate::git::hide_from_git(files)?;
    keys::copy_keys(&old.files, files, &config.settings)?;
    keys::Keyring::of(files, &config.settings)?.remember()?;
    save_old_node_key(files, &old.files)?;
    let store = Store::create(open_options(files, &old.genesis), Uuid::new_v4())?;
    // Mark the store as belonging to a full node, so that no setting can make the node produce.
    let follows = block_on(store.writer(Box::new(|_| {})).begin_follow(old.genesis.da_start_height));
    store.close();
    follows.map_err(ExitError::config)?;
    note(&format!(
        "created {0} for chain {1} from {2}, which was not changed. Start the node with `baton start --home {0}`: it follows \
         the chain without producing. Once the old sequencer has stopped for good, stop the node and take over with \
         `baton import --home {0} --finish --at HEIGHT`",
        root.display(),
        old.genesis.chain_id,
        from.display(),
    ));
    print(&format!("{}\n", root.display()))
}

/// The contents of the old home. They are validated before any file is created.
struct OldHome {
    files: Home,
    settings: Settings,
    genesis: Genesis,
    genesis_bytes: Vec<u8>,
    /// The listen address of the old sequencer's RPC server.
    rpc: String,
    /// The directories of the old sequencer's databases.
    databases: Vec<PathBuf>,
}

impl OldHome {
    fn read(from: &Path, flags: &Flags) -> Result<Self, ExitError> {
        let file = config_file(from);
        if !file.exists() {
            return Err(ExitError::config(format!(
                "{} does not exist: --from must be the home of an ev-node sequencer",
                file.display()
            )));
        }
        let settings = Settings::gather_from_evnode(&file, &Flags::default(), &Env::default())?;
        // ev-node stores the signer path as it was passed to `init`, so the path may be relative to an
        // unknown directory. If there is no key at that path, look in the old home's `config` directory.
        let files = settings.files(from);
        let files = if keys::has_key(&files) { files } else { files.with_signer_path("config") };
        refuse_raft(&settings, flags)?;
        let databases = databases(&files, is_evm(flags))?;
        let path = files.genesis();
        let genesis = genesis::load(&path)?;
        let genesis_bytes = files::read_public(&path, 1 << 20).map_err(keys::KeysError::from)?;
        let rpc = settings.value(table::RPC_ADDRESS);
        Ok(Self { files, settings, genesis, genesis_bytes, rpc, databases })
    }
}

/// Refuses to import a member of an ev-node Raft cluster, because the other members could keep producing. The
/// operator can override this with `--raft.enable=false`.
fn refuse_raft(settings: &Settings, flags: &Flags) -> Result<(), ExitError> {
    let overridden = flags.0.get(table::RAFT_ENABLE.name).is_some_and(|value| value == "false");
    if settings.value(table::RAFT_ENABLE) && !overridden {
        return Err(ExitError::config(
            "raft.enable is true: this home is a member of an ev-node Raft cluster, but an import continues from one \
             sequencer. Add --raft.enable=false, and stop every machine of the old cluster for good before --finish \
             (docs/operate/from-ev-node.md)",
        ));
    }
    Ok(())
}

/// Returns whether an Ethereum client executes the chain.
fn is_evm(flags: &Flags) -> bool {
    flags.0.get(table::ENGINE_KIND.name).is_some_and(|kind| kind == "engine-api")
}

/// Lists the old node's databases. Fails if one of them belongs to an EVM chain but `is_evm` is `false`.
fn databases(files: &Home, is_evm: bool) -> Result<Vec<PathBuf>, ExitError> {
    let data = files.data();
    let evm = data.join("evm-single");
    if evm.exists() && !is_evm {
        return Err(ExitError::config(format!(
            "{} exists, so this sequencer runs an EVM chain: keep its Ethereum client, and add --engine.kind engine-api with \
             the sequencer's --evm.… flags (docs/extend/engine-api.md)",
            evm.display()
        )));
    }
    // If the data directory is not on this machine, there are no database locks to check later.
    let Ok(entries) = std::fs::read_dir(data) else { return Ok(vec![]) };
    let mut found: Vec<PathBuf> =
        entries.filter_map(|entry| Some(entry.ok()?.path())).filter(|path| path.is_dir()).collect();
    found.sort();
    Ok(found)
}

/// Builds the new node's configuration from the old settings and the flags, with block production disabled.
fn configure(root: &Path, old: &OldHome, args: &ImportArgs) -> Result<(Config, Vec<Warning>), ExitError> {
    let mut flags = args.node.flags.clone();
    let is_unset = |flags: &Flags, key: &str| !flags.0.contains_key(key);
    flags.0.insert(table::NODE_AGGREGATOR.name, "false".to_owned());
    // By default, the key is copied to the new home's `config` directory, and the guard is created there too.
    // Point the signer path at that directory.
    if is_unset(&flags, table::SIGNER_SIGNER_PATH.name) {
        flags.0.insert(table::SIGNER_SIGNER_PATH.name, "config".to_owned());
    }
    if is_unset(&flags, table::DB_PATH.name) && Path::new(&old.settings.value(table::DB_PATH)).is_absolute() {
        flags.0.insert(table::DB_PATH.name, "data".to_owned());
    }
    // ev-node's key-value app has its own format of state roots, so the new node must use that format too.
    if !is_evm(&flags)
        && is_unset(&flags, table::ENGINE_KV_ROOTS.name)
        && old.settings.value(table::ENGINE_KIND) == "kv"
        && !old.settings.setting(table::ENGINE_KV_ROOTS).is_set()
    {
        flags.0.insert(table::ENGINE_KV_ROOTS.name, "testapp".to_owned());
    }
    absolute_paths(&mut flags)?;
    let file = config_file(old.files.root());
    let (config, warnings) = Config::load_evnode_file(&file, root, &flags, &Env::of_process())?;
    config.check_start()?;
    if config.da.forced_namespace.is_some() {
        return Err(forced());
    }
    Ok((config, warnings))
}

/// Checks that neither home is inside the other.
fn check_disjoint(root: &Path, from: &Path) -> Result<(), ExitError> {
    let new = std::fs::canonicalize(root).unwrap_or_else(|_| root.to_owned());
    if new.starts_with(from) || from.starts_with(&new) {
        return Err(ExitError::usage(format!(
            "--home {} and --from {} share a directory: choose another --home, so that the old one is not changed",
            root.display(),
            from.display()
        )));
    }
    Ok(())
}

/// Refuses a home that already has a store, a finished import, or an import from a different old home. An
/// interrupted import from the same old home may continue.
fn refuse_complete(files: &Home, from: &Path) -> Result<(), ExitError> {
    let store = files.store();
    let exists = Rocks::exists(&store);
    match Record::read(files)? {
        Some(record) if record.from != from => Err(ExitError::config(format!(
            "the import into {} began with --from {}: use that, or another --home",
            files.root().display(),
            record.from.display()
        ))),
        Some(Record { finished: Some(finished), .. }) => Err(ExitError::config(format!(
            "this home already took over the chain, at height {}. If it has lost its store, make it a new member of its \
             cluster, or, if it was alone, restore it with `baton init --home {} --node.catchup_timeout 2m`",
            finished.height,
            files.root().display()
        ))),
        Some(_) if exists => Err(ExitError::config(format!(
            "{0} was already imported: start the node with `baton start --home {0}`, and take over with \
             `baton import --home {0} --finish --at HEIGHT`",
            files.root().display()
        ))),
        None if exists => Err(OpenError::AlreadyInitialised(store).into()),
        Some(_) | None => Ok(()),
    }
}

/// Saves the old node's peer-to-peer key for use after the takeover.
///
/// Until then, the new node uses its own key. The new node must connect to the old node to follow it, and two
/// peers with the same identity cannot connect.
fn save_old_node_key(files: &Home, old: &Home) -> Result<(), ExitError> {
    if old.node_key().exists() {
        let bytes = files::read_private(&old.node_key(), LIMIT).map_err(keys::KeysError::from)?;
        keys::node_key(old)?;
        put_file(&files.old_node_key(), &bytes, &old.node_key())?;
    } else {
        note("the old home has no node_key.json: the node gets a new peer identity");
    }
    keys::node_key(files)?;
    Ok(())
}

/// Prevents `baton init` from starting a new chain in a home that an import created.
///
/// # Errors
///
/// Returns an error if the home has an import record.
pub(crate) fn refuse_init(files: &Home) -> Result<(), ExitError> {
    let Some(record) = Record::read(files)? else { return Ok(()) };
    Err(ExitError::config(format!(
        "{} continues the chain of {}, and `baton init` would start a second chain with its key. To make a lost store again, \
         run `baton import --from` if the import was not finished, or `baton init --node.catchup_timeout 2m` for a sequencer \
         that was alone",
        files.root().display(),
        record.from.display()
    )))
}

/// Copies the record of a finished import to a home that receives the chain's key. With this record, a new
/// member produces only once it has the old sequencer's last block.
///
/// # Errors
///
/// Returns an error if the record cannot be read or written.
pub(crate) fn bring_record(from: &Path, files: &Home) -> Result<(), ExitError> {
    let Some(record) = Record::read_beside(from)?.filter(|record| record.finished.is_some()) else {
        return Ok(());
    };
    record.write(files, Overwrite::Replace)
}
