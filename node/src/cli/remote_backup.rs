//! `baton backup create` through the control API.

use std::path::Path;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_runtime::this_thread;
use baton_tools::backup::{self, CreateArgs};
use baton_web::control::download;

use crate::cli::members;
use crate::cli::remote::RemoteArgs;
use crate::cli::running::RunningNodeArgs;

/// Timeout for the checkpoint, and for each part of a file.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);

/// Returns the members to fetch a backup from, or `None` for a local one. `home` is the `--home` flag before the
/// subcommand.
pub(super) fn source(args: &CreateArgs, home: Option<&Path>) -> Result<Option<RunningNodeArgs>, ExitError> {
    let remote = RemoteArgs { remote: args.remote.clone(), remote_tls: args.remote_tls.clone() };
    let node = RunningNodeArgs::at(args.node.home.as_deref().or(home).map(Path::to_owned), remote);
    Ok(node.client()?.is_some().then_some(node))
}

/// Fetches the backup. With several URLs it prefers the leader, whose blocks and queue are complete.
pub(super) fn run(args: &CreateArgs, node: RunningNodeArgs) -> Result<(), ExitError> {
    let runtime = this_thread()?;
    let node = runtime.block_on(members::choose(&node))?.map_or(node, |member| member.node);
    let remote = node.client()?.expect("the source is remote");
    backup::download(args, &|request| {
        let body = serde_json::to_value(request).map_err(ExitError::other)?;
        runtime.block_on(remote.fetch_within(download::PATH, Some(&body), REQUEST_TIMEOUT))
    })
}
