//! `baton init`: creates a node's home directory.
//!
//! The store is created last, so a home with a store is complete. The command refuses to run in such a home.
//! An interrupted init is resumed: existing files are validated and kept.
//!
//! A node forms a cluster only if this command has prepared its home. An empty data directory is not enough.
//! A node created with `--member` forms a cluster only together with other members. If the node's key belongs
//! to a chain that already has blocks, the node must catch up with that chain before it produces.

mod adopt;
mod bare;
mod chain_values;
mod copied;
mod key;
pub(crate) mod member;

use std::path::Path;
use std::time::Duration;

use baton_base::engines::KV;
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::home::Home;
use baton_base::logging::{note, print};
use baton_messages::da::DaError;
use baton_messages::genesis::Genesis;
use baton_messages::types::{DaHeight, Height, Timestamp};
use baton_ports::signer::files::{self, Overwrite};
use baton_runtime::config::engine::mark_key_value;
use baton_runtime::config::settings::{Settings, Source};
use baton_runtime::config::template::template;
use baton_runtime::config::value::{Kind, Value};
use baton_runtime::config::{Config, Env, Flags, config_file, table, text};
use baton_runtime::da;
use baton_runtime::init::args::InitArgs;
use baton_runtime::keys::Keyring;
use baton_runtime::place::{absolute_paths, home_to_write, open_options};
use baton_runtime::profile::Role;
use baton_runtime::{app, keys, this_thread};
use baton_storage::rocks::Rocks;
use baton_storage::{OpenError, Store};
use rand::RngExt;
use tokio::time::timeout;
use uuid::Uuid;

use self::adopt::{Adopted, Given};
pub(crate) use self::key::provide_key;

/// The default chain id.
const CHAIN_ID: &str = "baton";

/// Creates a home. All files are durable when this returns.
///
/// # Errors
///
/// Returns an error if the home is already complete, a setting is invalid, or existing files contradict each
/// other.
pub fn run(args: &InitArgs) -> Result<(), ExitError> {
    let root = home_to_write(args.node.home.as_deref())?;
    if bare::applies(&root, args)? {
        return bare::create(&root, args);
    }
    let had_file = config_file(&root).exists();
    let (config, adopted) = configure(&root, args)?;
    let files = &config.files;
    if let Err(refusal) = init_engine(&config, args, adopted.as_ref()) {
        // The next attempt would keep this file, and so ignore its own flags and the values of a new chain.
        if !had_file && !chain_values::has_chain(&config, args) {
            std::fs::remove_file(config_file(&root)).map_err(ExitError::other)?;
        }
        return Err(refusal);
    }
    crate::git::hide_from_git(files)?;
    chain_values::record_checked_genesis(&config, args)?;
    member::copy_chain_files(&config, args)?;
    let follows = !config.node.aggregator;
    let ring = if config.raft.witness || follows {
        None
    } else {
        Some(provide_key(&config, args.insecure_fast_kdf)?)
    };
    keys::node_key(files)?;
    let genesis = match &ring {
        Some(ring) => provide_genesis(&config, args, ring)?,
        None => genesis::load(&files.genesis())?,
    };
    genesis::repeats(&files.genesis()).iter().for_each(|repeat| note(&format!("warning: {repeat}")));
    if let Some((ring, proposer)) = ring.as_ref().zip(adopted.and_then(|adopted| adopted.proposer()))
        && ring.get(proposer).is_none()
    {
        note(&format!(
            "warning: the chain has rotated to key {proposer}: this member can lead only after `baton keys add`"
        ));
    }
    if ring.is_some() {
        member::refuse_foreign_guard(files, &genesis)?;
    }
    if ring.is_some() && keys::show_guard(files)?.state == "missing" {
        keys::guard_from_committed(files, &genesis, &keys::Committed::default(), true)?;
    }
    member::mark_kind(&config, args)?;
    // `provide_key` writes this marker file when it creates a key. The marker proves to a resumed init that
    // the key has signed nothing. The guard now provides that proof, so the marker can be removed.
    member::unmark(&files.beginning_mark())?;
    let store = Store::create(open_options(files, &genesis), Uuid::new_v4())?;
    store.close();
    crate::check::report_record(&config)?;
    note(&format!(
        "created {} for chain {}; start the node with `baton start --home {0}`",
        root.display(),
        genesis.chain_id
    ));
    print(&format!("{}\n", root.display()))
}

/// Checks the flags of the engine, and creates its files.
fn init_engine(config: &Config, args: &InitArgs, adopted: Option<&Adopted>) -> Result<(), ExitError> {
    let kind = config.settings.value(table::ENGINE_KIND);
    // An external client has its own genesis, but its chain can be a trial, or free.
    let is_external = kind == "engine-api";
    let funds = !args.fund.is_empty() || (args.fund_dev_accounts && !is_external);
    if kind != "evm" && (funds || args.eth_chain_id.is_some()) {
        return Err(ExitError::usage(format!(
            "--fund, --fund-dev-accounts and --eth-chain-id need --engine.kind evm, but engine.kind is {kind}"
        )));
    }
    let stays_free = is_external && args.ethereum.only_asks_to_be_free();
    if kind != "evm" && args.ethereum.is_given() && !stays_free {
        return Err(ExitError::usage(format!(
            "the flags for the fees, rules and accounts of an Ethereum chain need --engine.kind evm, but engine.kind is \
             {kind}"
        )));
    }
    if let Some(adopted) = adopted {
        adopted.write(config, args)?;
    }
    if let Some(app) = app::find(&kind)
        && !config.raft.witness
        && !config.node.light
    {
        app.init(&config.files, &config.settings, args)?;
    }
    Ok(())
}

/// Loads the existing configuration file, or writes a new one. Also returns the chain's profile, if the home takes
/// its genesis from another node.
fn configure(root: &Path, args: &InitArgs) -> Result<(Config, Option<Adopted>), ExitError> {
    let (env, flags) = (Env::of_process(), &args.node.flags);
    let path = config_file(root);
    if path.exists() {
        keep_key_value_engine(root, args, &env)?;
        let (config, warnings) = Config::load(root, flags, &env)?;
        refuse_complete(&config.files)?;
        if let Some(misread) = config.settings.misread().first()
            && !chain_values::has_chain(&config, args)
            && !config.files.genesis().exists()
        {
            return Err(ExitError::config(misread));
        }
        let adopted = adopt::fetch(Given::File(&config), args)?;
        member::check(&config, args, adopted.as_ref())?;
        chain_values::check_fee_recipient(&config, args)?;
        if let Some(tip) = chain_values::min_tip(&config, args) {
            return Err(ExitError::config(format!(
                "the chain has no minimum base fee, so users would not pay for DA: set eth.min_tip to {tip} in {}, or \
                 pass --min-base-fee 0 for a free chain",
                path.display()
            )));
        }
        // The settings of another engine may be given only to the start.
        if lacks_engine(&config, args) && (adopted.is_some() || copies_key_value_chain(args)) {
            mark_key_value(root).map_err(ExitError::other)?;
        }
        warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
        note(&format!("using the configuration {}", path.display()));
        let is_new_cluster = config.raft.cluster.is_some() && !chain_values::has_chain(&config, args);
        if is_new_cluster && !config.settings.get(table::RAFT_ROSTER.name).is_set() {
            note("warning: any node certificate can join this cluster: set raft.roster to `admission named`");
        }
        let file = Settings::gather(Some(&path), &Flags::default(), &Env::default())?;
        let unwritten = config.settings.iter().filter(|setting| {
            // Warn of flags that differ from the file. The passphrase file is exempt, because it may differ
            // between runs.
            let lasts = matches!(setting.source, Source::Flag(_))
                && setting.key.name != table::SIGNER_PASSPHRASE_FILE.name;
            lasts && setting.value != file.get(setting.key.name).value
        });
        for setting in unwritten {
            note(&format!(
                "warning: {} is not as given: edit {}, or give the flag at every start",
                setting.key.name,
                path.display()
            ));
        }
        return Ok((config, adopted));
    }
    let mut flags = with_defaults(flags, &env, args)?;
    copied::add_signer(&mut flags, &env, args)?;
    let adopted = adopt::fetch(Given::Values { root, flags: &flags, env: &env }, args)?;
    match &adopted {
        Some(adopted) => flags.0.extend(adopted.flags.0.clone()),
        None => copied::add_engine(&mut flags, &env, root, args)?,
    }
    add_inferred_engine(&mut flags, &env, root)?;
    let (config, warnings) = Config::without_file(root, &flags, &env)?;
    refuse_complete(&config.files)?;
    warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
    // Validate before any file is created.
    member::check(&config, args, adopted.as_ref())?;
    key::check(&config, args, adopted.as_ref())?;
    chain_values::check_fee_recipient(&config, args)?;
    let (config, _) = Config::without_file(root, &chain_values::add(flags, &config, args), &env)?;
    files::write_private(&path, template(&config.settings).as_bytes(), Overwrite::Refuse)
        .map_err(keys::KeysError::from)?;
    Ok((config, adopted))
}

/// Returns whether a node of an existing chain has an engine, and nothing has selected one.
fn lacks_engine(config: &Config, args: &InitArgs) -> bool {
    chain_values::has_chain(config, args)
        && Role::of(config).has_engine()
        && !config.settings.setting(table::ENGINE_KIND).is_set()
}

fn copies_key_value_chain(args: &InitArgs) -> bool {
    copied::chain_engine(args).is_some_and(|engine| engine == KV)
}

/// Marks a home that joins a key-value chain, if its configuration file would select another engine.
fn keep_key_value_engine(root: &Path, args: &InitArgs, env: &Env) -> Result<(), ExitError> {
    // These settings may be valid only with the inferred engine.
    let Ok((config, _)) = Config::load_file(&config_file(root), root, &args.node.flags, env) else {
        return Ok(());
    };
    if !lacks_engine(&config, args)
        || config.settings.clone().with_inferred_engine(root).inferred_engine().is_none()
    {
        return Ok(());
    }
    refuse_complete(&config.files)?;
    // The profile of a chain with another engine contradicts these settings.
    if copies_key_value_chain(args) || matches!(adopt::fetch(Given::File(&config), args), Ok(Some(_))) {
        mark_key_value(root).map_err(ExitError::other)?;
    }
    Ok(())
}

/// Adds the engine that other settings indicate, so that the new file names it.
fn add_inferred_engine(flags: &mut Flags, env: &Env, root: &Path) -> Result<(), ExitError> {
    if let Some(kind) = Settings::gather(None, flags, env)?.with_inferred_engine(root).inferred_engine() {
        note(&format!("assuming {}", kind.said()));
        flags.0.insert(kind.key.name, kind.value.to_string());
    }
    Ok(())
}

fn refuse_complete(files: &Home) -> Result<(), ExitError> {
    let store = files.store();
    if Rocks::exists(&store) { Err(OpenError::AlreadyInitialised(store).into()) } else { Ok(()) }
}

/// Adds the defaults of a new home to the flags: block production, a random DA namespace, and absolute paths
/// to secret files.
fn with_defaults(flags: &Flags, env: &Env, args: &InitArgs) -> Result<Flags, ExitError> {
    let mut flags = flags.clone();
    let is_set =
        |flags: &Flags, key: &str, variable: &str| flags.0.contains_key(key) || env.0.contains_key(variable);
    if !is_set(&flags, table::NODE_AGGREGATOR.name, "BATON_NODE_AGGREGATOR") {
        let light = flags.0.get(table::NODE_LIGHT.name).or_else(|| env.0.get("BATON_NODE_LIGHT"));
        let produces = light.is_none_or(|value| !is_bool(value, true));
        flags.0.insert(table::NODE_AGGREGATOR.name, produces.to_string());
    }
    let implied = |flags: &Flags, key: &str| {
        flags.0.get(key).is_some_and(|value| !value.is_empty() && !is_bool(value, false))
    };
    let implied = implied(&flags, table::RAFT_JOIN.name) || implied(&flags, table::RAFT_WITNESS.name);
    if implied && !is_set(&flags, table::RAFT_ENABLE.name, "BATON_RAFT_ENABLE") {
        flags.0.insert(table::RAFT_ENABLE.name, "true".to_owned());
    }
    // Only a new chain gets a random namespace. Members and full nodes must be given their chain's namespace.
    let follows = flags.0.get(table::NODE_AGGREGATOR.name).or_else(|| env.0.get("BATON_NODE_AGGREGATOR"));
    let follows = follows.is_some_and(|value| is_bool(value, false));
    let restores = is_set(&flags, table::NODE_CATCHUP_TIMEOUT.name, "BATON_NODE_CATCHUP_TIMEOUT")
        && is_set(&flags, table::ARCHIVE_URL.name, "BATON_ARCHIVE_URL");
    if !args.member
        && !follows
        && !restores
        && !is_set(&flags, table::DA_NAMESPACE.name, "BATON_DA_NAMESPACE")
    {
        let namespace = random_namespace();
        note(&format!(
            "da.namespace is not set: using {namespace}; it must be the same on every node and cannot change later"
        ));
        flags.0.insert(table::DA_NAMESPACE.name, namespace);
    }
    absolute_paths(&mut flags)?;
    Ok(flags)
}

/// Returns whether `text` is one of the spellings of the boolean `wanted`.
fn is_bool(text: &str, wanted: bool) -> bool {
    Value::parse(Kind::Bool, text) == Ok(Value::Bool(wanted))
}

/// Returns ten random letters and digits, as ev-node does.
#[allow(clippy::disallowed_methods, reason = "a command, outside of any simulation")]
fn random_namespace() -> String {
    let mut random = rand::rng();
    (0..10).map(|_| char::from(random.sample(rand::distr::Alphanumeric))).collect()
}

/// Timeout for requesting the DA head.
const DA_WITHIN: Duration = Duration::from_secs(3);

/// Returns the current DA head, as the DA start height of a new chain.
///
/// Without a start height in the genesis, full nodes read DA from its first block, which Celestia nodes do
/// not keep.
fn da_start(config: &Config) -> Result<DaHeight, ExitError> {
    if config.da.address.is_empty() {
        note(
            "warning: da.address is not set, so the genesis has no DA start height: full nodes will need \
             --da.start_height, and forced inclusion reads DA from its first block",
        );
        return Ok(DaHeight(0));
    }
    let da = da::Client::of(config)?.layer();
    let runtime = this_thread()?;
    let reply = runtime.block_on(async { timeout(DA_WITHIN, da.head()).await });
    let why = match reply {
        Ok(Ok(head)) => return Ok(head.height),
        // If the DA node refuses the request, a setting is probably wrong. Fail instead of warning, because
        // the start height in the genesis cannot be corrected later.
        Ok(Err(error @ (DaError::NotCalled { .. } | DaError::Other(_)))) => {
            return Err(ExitError::config(format!(
                "the DA node refused to report its height, which the genesis needs for ever: {error}. Correct {} or the \
                 environment, then run `baton init` again",
                config_file(config.files.root()).display()
            )));
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the DA node does not reply".to_owned(),
    };
    note(&format!(
        "warning: the genesis has no DA start height ({why}): full nodes will need --da.start_height, the DA height of \
         the chain's first block"
    ));
    Ok(DaHeight(0))
}

/// Loads the existing genesis, or creates a genesis that starts now. Stores the public key of an external signer.
#[allow(clippy::disallowed_methods, reason = "a command, outside of any simulation")]
pub(crate) fn provide_genesis(
    config: &Config,
    args: &InitArgs,
    ring: &Keyring,
) -> Result<Genesis, ExitError> {
    let (files, chain_id) = (&config.files, args.chain_id.as_deref());
    let path = files.genesis();
    if path.exists() {
        let genesis = genesis::load(&path)?;
        ring.check(&genesis)?;
        ring.remember()?;
        if chain_id.is_some_and(|given| given != genesis.chain_id && text::tidy(given) != genesis.chain_id) {
            let (path, chain) = (path.display(), &genesis.chain_id);
            return Err(ExitError::config(format!(
                "{path} is the genesis of chain {chain}, not of --chain_id"
            )));
        }
        match &args.genesis {
            Some(from) => note(&format!("copied the genesis {}", from.display())),
            None => note(&format!("using the genesis {}", path.display())),
        }
        return Ok(genesis);
    }
    let chain_id = text::tidy(chain_id.unwrap_or(CHAIN_ID));
    if let Some(letter) = text::hidden(chain_id) {
        return Err(ExitError::usage(format!(
            "--chain_id {chain_id:?} has the invisible character {}: remove it",
            text::name(letter)
        )));
    }
    let proposer = &ring.entries()[0];
    key::check_first(config, proposer, chain_id)?;
    if proposer.source != keys::Source::File {
        note(&format!(
            "starting a new chain with {proposer}. If that key already has a chain, never start this home: make another \
             with --member or --node.catchup_timeout"
        ));
    }
    let now = jiff::Timestamp::now().as_nanosecond();
    let genesis = Genesis {
        chain_id: chain_id.to_owned(),
        start_time: Timestamp(u64::try_from(now).unwrap_or(0)),
        initial_height: Height(1),
        proposer_address: proposer.address().to_bytes(),
        da_start_height: da_start(config)?,
        da_epoch_forced_inclusion: args.forced_inclusion_epoch,
    };
    genesis::write(&path, &genesis, Overwrite::Refuse)?;
    ring.remember()?;
    Ok(genesis)
}
