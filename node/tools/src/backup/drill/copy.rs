//! Copies a chain for a sandbox. A drill's node fetches it from the archive or from peers, and then ends.

use std::path::Path;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_messages::genesis::Genesis;
use baton_messages::types::Height;
use baton_ports::signer::files;
use baton_runtime::config::{Env, Flags, Settings, table};
use baton_runtime::profile::fetch::{Fetched, Route};
use rustix::process::{Pid, Signal, kill_process};

use super::{ScratchNode, Stopwatch, keyless};
use crate::backup::archived;

/// Time without progress after which a copy fails.
const PATIENCE: Duration = Duration::from_secs(120);

/// Makes the home of a stopped full node in `scratch/home`, at the newest block of the archive in `source`. Without an
/// archive, its peers are the source. With `expected`, any other chain is refused.
pub(crate) async fn copy(
    source: &Settings,
    expected: Option<&Genesis>,
    scratch: &Path,
) -> Result<(), ExitError> {
    files::create_directory(scratch).map_err(ExitError::other)?;
    let watch = Stopwatch::resume(scratch)?;
    let mut flags = keyless(source, &Flags::default());
    let (profile, last) = if source.archive_url().is_some() {
        start_in_archive(&mut flags).await?
    } else {
        start_at_peers(&source.value(table::P2P_PEERS), &mut flags).await?
    };
    let Genesis { chain_id, start_time, .. } = &profile.genesis;
    if expected.is_some_and(|expected| (&expected.chain_id, &expected.start_time) != (chain_id, start_time)) {
        return Err(ExitError::config("the plan's archive or peer has another chain"));
    }
    if profile.settings.get(table::ENGINE_KIND.name).is_none_or(|engine| engine != "evm") {
        return Err(ExitError::usage("only a chain with the engine evm can be forked"));
    }
    note(&format!("copying the chain up to block {last}"));
    let mut node = ScratchNode::start(scratch, super::Files::Profile(profile.hash), flags)?;
    node.reach(last, &watch, PATIENCE).await?;
    kill_process(Pid::from_child(&node.child), Signal::TERM).map_err(ExitError::other)?;
    node.child.wait().map_err(ExitError::other)?;
    Ok(())
}

async fn start_in_archive(flags: &mut Flags) -> Result<(Fetched, Height), ExitError> {
    let given = Settings::gather(None, flags, &Env::default())?;
    let (archive, head, profile) = archived::connect(&given).await?;
    let last = head.last;
    // A sandbox trusts its source, because nothing depends on its blocks.
    let (first, _) = archived::choose_start(&archive, head, &profile, &given, flags, |_| true).await?;
    if first <= profile.genesis.initial_height {
        flags.0.insert(table::SNAPSHOT_JOIN_BLOCKS.name, "0".to_owned());
    }
    Ok((profile, last))
}

async fn start_at_peers(peers: &[String], flags: &mut Flags) -> Result<(Fetched, Height), ExitError> {
    let mut failure = "the plan has neither an archive nor peers: fork a backup".to_owned();
    for peer in peers {
        match Route::Peers.fetch(peer).await {
            Ok((profile, _)) => {
                flags.0.insert(table::P2P_PEERS.name, peer.clone());
                flags.0.insert(table::P2P_LISTEN_ADDRESS.name, "/ip4/127.0.0.1/tcp/0".to_owned());
                // A node that checks forced inclusion without DA takes no snapshot.
                flags.0.insert(table::DA_FORCED_INCLUSION_NAMESPACE.name, String::new());
                let tip = Height(profile.history.tip);
                return Ok((profile, tip));
            }
            Err(error) => failure = format!("cannot copy the chain from {peer}: {error}"),
        }
    }
    Err(ExitError::retry_later(failure))
}
