//! `baton config check`: runs the startup checks without binding a port or changing the store.

use baton_messages::genesis::Genesis;
use baton_storage::OpenError;
use baton_storage::rocks::Rocks;

use crate::app;
use crate::config::{Config, table};
use crate::exit::ExitError;
use crate::logging::note;
use crate::namespaces::{self, Role};
use crate::{keys, start, this_thread};

/// Runs all startup checks, except whether the passphrase decrypts the key.
///
/// # Errors
///
/// Returns the error, including the exit code, with which `baton start` would fail.
pub fn check(config: &Config) -> Result<Genesis, ExitError> {
    let genesis = start::check(config)?;
    if let Some(doubt) = start::access_warning(config) {
        note(&format!("warning: {doubt}"));
    }
    let files = &config.files;
    // A missing p2p key is not an error, because startup generates one.
    if !config.p2p.listen_address.is_empty() && files.node_key().exists() {
        keys::node_key(files)?;
    }
    crate::genesis::repeats(&files.genesis()).iter().for_each(|repeat| note(&format!("warning: {repeat}")));
    let has_store = Rocks::exists(&files.store());
    if !has_store && !start::assumed::creates_store(config) {
        return Err(OpenError::NotInitialised(files.store()).into());
    }
    let has_engine = !config.raft.witness && !config.node.light;
    if let Some(app) = app::find(&config.settings.value(table::ENGINE_KIND)).filter(|_| has_engine) {
        app.check_home(files, &config.settings)?;
    }
    let uses_da = !config.raft.witness && (config.node.aggregator || !config.da.address.is_empty());
    if uses_da && has_store {
        let role = if config.node.aggregator { Role::Sequencer } else { Role::FullNode };
        let now = namespaces::configured(&config.settings);
        namespaces::check_stored(&files.store(), role, now, genesis.initial_height)?;
    }
    // `check_first` stops a node that should join a cluster from forming one alone. The check applies only to
    // a node that has not joined yet. Membership is recorded in the store, but this command does not read
    // that record. It uses the file `lives.json` instead, which lists the other members that the node has
    // seen. A node without that file cannot have joined a cluster.
    let never_joined = files.member_mark().exists() && !files.lives().exists();
    if config.node.aggregator && never_joined {
        start::check_first(config, false)?;
    }
    Ok(genesis)
}

/// Reports on standard error whether this node can read and write its vote record, if it has one.
///
/// A problem is only a warning, because a node starts and runs while the record's store is unavailable.
///
/// # Errors
///
/// Returns an error if no runtime can be started.
pub fn report_record(config: &Config) -> Result<(), ExitError> {
    let record = &config.raft.record;
    let Some(location) = &record.location else { return Ok(()) };
    if let Some(warning) = record.warning() {
        note(&format!("warning: {warning}"));
    }
    let runtime = this_thread()?;
    match runtime.block_on(record.probe()) {
        Ok(()) => note(&format!("the vote record {location} can be read and written")),
        Err(error) => note(&format!("warning: cannot use the vote record {location}: {error}")),
    }
    // Do not wait for a DNS lookup that has outlasted the probe.
    runtime.shutdown_background();
    Ok(())
}
