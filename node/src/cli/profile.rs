//! `baton profile` shows what new nodes receive from a running node, and the hash that `baton init` can pin.

use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::types::Hash;
use baton_ports::http;
use baton_runtime::config::table;
use baton_runtime::config::value::reachable;
use baton_runtime::place::{NodeArgs, StoppedNode};
use baton_runtime::profile::Profile;
use clap::Args;

use crate::cli::remote::RemoteArgs;

/// Timeout of the request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Arguments of `profile`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ProfileArgs {
    /// The home and settings of the node, for `rpc.address`.
    #[command(flatten)]
    pub node: NodeArgs,

    /// The control API of a running node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Prints the profile's hash to stdout, and its settings to stderr.
///
/// # Errors
///
/// Returns an error if the node does not respond or publishes no profile.
pub(crate) async fn run(args: &ProfileArgs) -> Result<(), ExitError> {
    let text = match args.remote.client(args.node.home.as_deref())? {
        Some(remote) => String::from_utf8_lossy(&remote.fetch("/profile", None).await?).into_owned(),
        None => fetch_locally(&args.node).await?,
    };
    let profile: Profile = serde_json::from_str(&text)
        .map_err(|error| ExitError::other(format!("unexpected reply: {error}")))?;
    profile.settings.iter().for_each(|(name, value)| note(&format!("{name}: {value:?}")));
    if let Some(file) = profile.file {
        note(&format!("the engine's genesis: {} bytes, SHA-256 {}", file.bytes, file.sha256));
    }
    if let Some(file) = profile.amendments {
        note(&format!("the chain's amendments: {} bytes, SHA-256 {}", file.bytes, file.sha256));
    }
    print(&format!("{}\n", Hash::of(text.as_bytes())))
}

async fn fetch_locally(args: &NodeArgs) -> Result<String, ExitError> {
    let address = StoppedNode::of(args)?.settings.value(table::RPC_ADDRESS);
    let url = format!("http://{}/profile", reachable(&address));
    let failed = |error| ExitError::retry_later(format!("{url}: {error}; is the node running?"));
    let client = http::for_tool(REQUEST_TIMEOUT).build().map_err(ExitError::other)?;
    let answer = client.get(&url).send().await.map_err(failed)?;
    let (status, text) = (answer.status(), answer.text().await.map_err(failed)?);
    if !status.is_success() {
        return Err(ExitError::other(format!("{url}: no profile: {}", text.trim())));
    }
    Ok(text)
}
