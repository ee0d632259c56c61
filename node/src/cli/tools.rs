//! Offline commands for a node's configuration, keys, engine and store.

use std::fs::File;
use std::io;
use std::path::Path;

use baton_actors::signing::signer::key_file::Kdf;
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::engine::EngineError;
use baton_messages::genesis::Genesis;
use baton_messages::types::Height;
use baton_runtime::config::{Config, Env, Settings, config_file, reference};
use baton_runtime::keys;
use baton_runtime::place::{NodeArgs, StoppedNode, home};
use baton_runtime::{app, this_thread};
use baton_storage::{OpenError, Store};
use baton_tools::{check, metrics_reference, store_tool};
use rustix::fs::FlockOperation;

use crate::cli::args::{CleanArgs, ConfigCommand, KeysCommand, RollbackArgs};

/// Runs `baton config`.
///
/// # Errors
///
/// Returns an error if the configuration is invalid. `config check` also fails wherever a start would refuse the home.
pub(crate) fn config(command: ConfigCommand) -> Result<(), ExitError> {
    match command {
        ConfigCommand::Reference => print(&reference::page()),
        ConfigCommand::Metrics => print(&metrics_reference::page()),
        ConfigCommand::Show(args) => {
            let root = home(args.home.as_deref())?;
            let file = config_file(&root);
            let settings =
                Settings::gather(Some(&file), &args.flags, &Env::of_process())?.with_inferred_engine(&root);
            settings.warnings().iter().for_each(|warning| note(&format!("warning: {warning}")));
            print(&baton_runtime::diagnostics::listing(&settings))
        }
        ConfigCommand::Check(args) => {
            let root = home(args.home.as_deref())?;
            let (config, warnings) = Config::load(&root, &args.flags, &Env::of_process())?;
            for warning in warnings {
                note(&format!("warning: {warning}"));
            }
            let genesis = check::check(&config)?;
            check::report_record(&config)?;
            print(&format!("{} is valid for chain {}\n", root.display(), genesis.chain_id))
        }
    }
}

/// Runs `baton keys`.
///
/// # Errors
///
/// Returns an error if the key, passphrase, guard or store cannot be accessed, or if a required confirmation
/// is missing.
pub(crate) fn keys(command: KeysCommand) -> Result<(), ExitError> {
    match command {
        KeysCommand::Show(args) => {
            let shown = keys::Shown::of(&StoppedNode::of(&args)?.keyring()?.entries()[0].public);
            print(&(serde_json::to_string(&shown).expect("two texts are valid JSON") + "\n"))
        }
        KeysCommand::List { json, node } => baton_tools::keys::list(&node, json),
        KeysCommand::Add { key, node } => baton_tools::keys::add(&key, &node),
        KeysCommand::Rotation(command) => super::run_client(super::rotation::run(command)),
        KeysCommand::Prove(args) => super::prove::run(&args),
        KeysCommand::Retire { address, node } => baton_tools::keys::retire(address, &node),
        KeysCommand::Export(args) => {
            let place = StoppedNode::of(&args)?;
            let passphrase = keys::read_passphrase(&place.passphrase_file()?)?;
            let hex = keys::export(&place.files, &passphrase)?;
            print(&hex)?;
            print("\n")
        }
        KeysCommand::Import { file, force, node } => {
            let place = StoppedNode::to_write(&node)?;
            let passphrase_file = place.passphrase_file()?;
            if passphrase_file == Path::new("-") && file == Path::new("-") {
                return Err(ExitError::usage("only one of key and passphrase can come from stdin"));
            }
            let passphrase = keys::read_passphrase(&passphrase_file)?;
            let private = keys::read_private_hex(&file)?;
            let how = keys::Import { force, kdf: Kdf::EVNODE };
            let shown = keys::import(&place.files, &private, &passphrase, how)?;
            print(&(serde_json::to_string(&shown).expect("two texts are valid JSON") + "\n"))
        }
        KeysCommand::Guard(args) => {
            print(&format!("{}\n", keys::show_guard(&StoppedNode::of(&args)?.files)?))
        }
        KeysCommand::GuardFromCommitted { yes, node } => {
            let place = StoppedNode::to_write(&node)?;
            let genesis = place.genesis()?;
            let store = place.open_store(&genesis)?;
            let committed = keys::committed(&store.reader())?;
            store.close();
            let plan = keys::guard_from_committed(&place.files, &genesis, &committed, yes)?;
            print(&format!("the guard {} is now at height {}\n", plan.path.display(), plan.height))
        }
    }
}

/// Runs `baton rollback`.
///
/// # Errors
///
/// Returns an error if the store cannot be opened or the engine cannot roll back to the requested height.
pub(crate) fn rollback(args: &RollbackArgs) -> Result<(), ExitError> {
    let place = StoppedNode::to_write(&args.node)?;
    let genesis = place.genesis()?;
    let store = place.open_store(&genesis)?;
    let moved = roll_back_engine(&place, &genesis, &store, args.height.map(Height));
    store.close();
    let (from, to) = moved?;
    print(&format!(
        "rolled the engine back from height {from} to {to}. No block was removed: the store ends at block {}, and the next \
         start executes all blocks above {to} again\n",
        store.reader().tip().height
    ))
}

fn roll_back_engine(
    place: &StoppedNode,
    genesis: &Genesis,
    store: &Store,
    wanted: Option<Height>,
) -> Result<(Height, Height), ExitError> {
    let mut stopped = app::stopped_engine(&place.files, &place.settings, genesis, store)?;
    // An external engine needs a runtime for its connection.
    let runtime = this_thread()?;
    let from = runtime.block_on(stopped.engine.position())?.height;
    let wanted = stopped.rollback_target(from, wanted)?;
    let position = runtime.block_on(stopped.engine.rollback(wanted)).map_err(|error| match error {
        EngineError::CannotRollBack { .. } => ExitError::other(error),
        other => ExitError::from(other),
    })?;
    store.backend().sync()?;
    Ok((from, position.height))
}

/// Runs `baton unsafe-clean`.
///
/// # Errors
///
/// Returns an error if `--yes` is missing, if the store is in use, if its directory contains the key or the
/// guard, or if it cannot be removed.
pub(crate) fn unsafe_clean(args: &CleanArgs) -> Result<(), ExitError> {
    let place = StoppedNode::of(&args.node)?;
    let path = place.files.store();
    if !path.exists() {
        return print(&format!("{} does not exist: there is no store to remove\n", path.display()));
    }
    if place.files.guard().starts_with(&path) || place.files.signer().starts_with(&path) {
        let message = format!(
            "the key or its guard is inside {}: move them out first, and set signer.signer_path",
            path.display()
        );
        return Err(ExitError::config(message));
    }
    let guard = keys::show_guard(&place.files)?;
    let cost = format!(
        "{} has the chain, the log, the vote and accepted transactions that are in no block yet. Removing it cannot be undone. \
         The {guard}. The guard stays, so the key signs nothing until the chain is back at that height, from a copy of the \
         store or from the cluster.",
        path.display()
    );
    if !args.yes {
        note(&cost);
        return Err(ExitError::usage(
            "nothing was removed: run the command again with --yes to remove the store",
        ));
    }
    let _lock = lock(&path)?;
    std::fs::remove_dir_all(&path)
        .map_err(|error| ExitError::other(format!("cannot remove {}: {error}", path.display())))?;
    note(&cost);
    print(&format!(
        "removed {}; `baton init` creates a new, empty store. If the chain has blocks, add --node.catchup_timeout or \
         --member\n",
        path.display()
    ))
}

/// Acquires the store's lock file, which fails while another process has the store open.
fn lock(path: &Path) -> Result<Option<File>, ExitError> {
    let lock = path.join("LOCK");
    let file = match File::options().write(true).open(&lock) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => {
            let message = format!("cannot open {}, so the store may be in use: {error}", lock.display());
            return Err(ExitError::other(message));
        }
    };
    rustix::fs::fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive)
        .map_err(|_| OpenError::InUse(path.to_owned()))?;
    Ok(Some(file))
}

/// Runs `baton store inspect`.
///
/// # Errors
///
/// Returns an error if the store cannot be opened or read.
pub(crate) fn inspect(args: &NodeArgs) -> Result<(), ExitError> {
    // Write access is needed, because opening the store writes files.
    let place = StoppedNode::to_write(args)?;
    let genesis = place.genesis()?;
    let store = place.open_store(&genesis)?;
    let view = store_tool::inspect(&place, &genesis, &store);
    store.close();
    print(&(serde_json::to_string_pretty(&view?).expect("texts and numbers are valid JSON") + "\n"))
}
