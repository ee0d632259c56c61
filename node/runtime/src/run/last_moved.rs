//! Learns up to which block a moved chain may be missing on DA (ADR 92).
//!
//! The height is unsigned, but it only narrows the blocks that a new node presumes to be included.

use std::time::Duration;

use baton_base::exit::ExitError;
use baton_messages::genesis::Genesis;
use baton_messages::types::Height;
use baton_storage::Store;
use futures::future::join_all;
use tokio::time::timeout;

use crate::config::Config;
use crate::profile::fetch::Route;

/// Time for which the peers may delay a start.
const REPLY_WITHIN: Duration = Duration::from_secs(5);

/// Stores the highest height that a peer names, on a node that was created after a move and has no final block.
///
/// # Errors
///
/// Returns an error if the store fails. An unreachable peer names no height.
pub(super) async fn ask_peers(config: &Config, genesis: &Genesis, store: &Store) -> Result<(), ExitError> {
    let reader = store.reader();
    if reader.moved_after()? != Some(Height(0)) || reader.da_progress().included >= reader.initial_height() {
        return Ok(());
    }
    let requests = config.p2p.peers.iter().map(|address| timeout(REPLY_WITHIN, named_by(address, genesis)));
    let named = join_all(requests).await.into_iter().filter_map(|reply| reply.ok().flatten()).max();
    if named > reader.last_moved()? {
        store.note_last_moved(named).await?;
    }
    Ok(())
}

async fn named_by(address: &str, genesis: &Genesis) -> Option<Height> {
    Route::Peers.connect(address).await.ok()?.last_moved(genesis).await.ok()?
}
