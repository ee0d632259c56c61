//! `baton backup create --remote`.

use std::path::Path;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_runtime::this_thread;
use baton_tools::backup::{self, CreateArgs};
use baton_web::control::download;

use crate::cli::remote::RemoteArgs;

/// Timeout for the checkpoint, and for each part of a file.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);

/// Fetches the backup. `home` is the `--home` flag before the subcommand. `BATON_REMOTE` does not redirect a backup.
pub(super) fn run(args: &CreateArgs, home: Option<&Path>) -> Result<(), ExitError> {
    let flags = RemoteArgs { remote: args.remote.clone(), remote_tls: args.remote_tls.clone() };
    let remote = flags.client(home)?.expect("the command has --remote");
    remote.require_one_url()?;
    let runtime = this_thread()?;
    backup::download(args, &|request| {
        let body = serde_json::to_value(request).map_err(ExitError::other)?;
        runtime.block_on(remote.fetch_within(download::PATH, Some(&body), REQUEST_TIMEOUT))
    })
}
