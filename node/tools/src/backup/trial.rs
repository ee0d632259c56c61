//! The first half of a plan's drill: the real restore, into a home that never starts.

use std::path::Path;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_runtime::config::{Config, Env, Flags, table};
use baton_runtime::da;
use baton_runtime::place::NodeArgs;
use baton_runtime::run::takeover;
use baton_runtime::this_thread;

use super::archived::{self, Purpose};
use super::{RestoreArgs, transfer};
use crate::{check, da_probe};

const DA_TIMEOUT: Duration = Duration::from_secs(30);

/// Restores the archive with the `planned` home's keys and settings, checks the result as a start does, and removes it.
///
/// # Errors
///
/// Returns the error with which the restore or the start would fail, or an error if the DA node serves no block.
pub(super) fn restore(url: &str, planned: &Path, scratch: &Path, flags: &Flags) -> Result<(), ExitError> {
    if !transfer::names(scratch)?.is_empty() {
        return Err(ExitError::usage(format!("{} is not empty: name a new directory", scratch.display())));
    }
    let args = RestoreArgs {
        backup: url.into(),
        signer_from: Some(planned.join("config")),
        others_are_gone: false,
        node: NodeArgs { home: Some(scratch.to_owned()), flags: flags.clone() },
    };
    let url = archived::url(&args.backup)
        .ok_or_else(|| ExitError::config(format!("{url} holds no archive: correct archive.url")))?;
    let verdict = archived::make_home(url, &args, Purpose::Drill).and_then(|()| check_start(scratch, flags));
    transfer::remove(scratch).and(verdict)
}

fn check_start(home: &Path, flags: &Flags) -> Result<(), ExitError> {
    let (config, _) = Config::load(home, flags, &Env::of_process())?;
    check::check(&config)?;
    let genesis = genesis::load(&config.files.genesis())?;
    this_thread()?.block_on(takeover::network::check(&config, &genesis, None))?;
    let da = da::Client::of(&config)?.layer();
    let read = async { da_probe::read_blobs(&config, da.as_ref(), da.head().await?.height).await };
    let reason = match this_thread()?.block_on(async { tokio::time::timeout(DA_TIMEOUT, read).await }) {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "no reply".to_owned(),
    };
    let address = config.settings.setting(table::DA_ADDRESS).shown();
    Err(ExitError::config(format!(
        "a restore would wait for the DA node {address} ({reason}): check da.address"
    )))
}
