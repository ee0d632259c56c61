//! `baton backup create --remote`.
//!
//! The flags are not fields of `CreateArgs`, because other programs construct that struct.

use std::time::Duration;

use baton_core::this_thread;
use baton_web::control::download;
use clap::{ArgMatches, Args, FromArgMatches};

use crate::backup::{self, CreateArgs};
use crate::cli::remote::{Remote, RemoteArgs};
use crate::exit::ExitError;

/// Timeout for the checkpoint, and for each part of a file.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);

/// Adds the flags to `backup create`.
pub(super) fn with_flags(create: clap::Command) -> clap::Command {
    let about = create.get_about().cloned().unwrap_or_default();
    let help = "Fetch the backup, without private keys, from the control API at this URL";
    RemoteArgs::augment_args(create).about(about).mut_arg("remote", |flag| flag.value_name("URL").help(help))
}

/// Returns the flags if the command is `backup create --remote`. `BATON_REMOTE` does not redirect a backup.
pub(super) fn flags(matches: &ArgMatches) -> Option<RemoteArgs> {
    let create = matches.subcommand_matches("backup")?.subcommand_matches("create")?;
    RemoteArgs::from_arg_matches(create).ok().filter(|flags| flags.remote.is_some())
}

pub(super) fn run(args: &CreateArgs, remote: &Remote) -> Result<(), ExitError> {
    remote.require_one_url()?;
    let runtime = this_thread()?;
    backup::download(args, &|request| {
        let body = serde_json::to_value(request).map_err(ExitError::other)?;
        runtime.block_on(remote.fetch_within(download::PATH, Some(&body), REQUEST_TIMEOUT))
    })
}
