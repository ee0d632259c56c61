//! `baton config check`: runs a start up to its first lasting effect.

use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::logging::note;
use baton_messages::genesis::Genesis;
use baton_runtime::config::celestia::price_warning;
use baton_runtime::config::{Config, table};
use baton_runtime::profile::Role;
use baton_runtime::run::rehearsal::{self, Rehearsed};
use baton_runtime::{app, start, this_thread};

/// Opens keys, store and engine as a start does, but changes no file and reads no passphrase from stdin.
///
/// # Errors
///
/// Returns the error, including the exit code, with which `baton start` would fail.
pub fn check(config: &Config) -> Result<Genesis, ExitError> {
    Ok(rehearse(config)?.genesis)
}

/// Like [`check`], with all findings.
pub(crate) fn rehearse(config: &Config) -> Result<Rehearsed, ExitError> {
    let rehearsed = rehearsal::of_home(config)?;
    let warnings = start::access_warning(config).into_iter().chain(price_warning(&config.settings));
    for warning in warnings.chain(genesis::repeats(&config.files.genesis())) {
        note(&format!("warning: {warning}"));
    }
    if Role::of(config).has_engine()
        && let Some(app) = app::find(&config.settings.value(table::ENGINE_KIND))
    {
        app.check_home(&config.files, &config.settings)?;
    }
    Ok(rehearsed)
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
    let runtime = this_thread()?;
    match runtime.block_on(record.probe()) {
        Ok(()) => note(&format!("the vote record {location} can be read and written")),
        Err(error) => note(&format!("warning: cannot use the vote record {location}: {error}")),
    }
    // Do not wait for a DNS lookup that has outlasted the probe.
    runtime.shutdown_background();
    Ok(())
}
