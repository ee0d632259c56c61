//! Configures the state snapshots of a running node.

use std::sync::Arc;
use std::time::Duration;

use baton_actors::execution::driver::snapshots;
use baton_actors::execution::engine::SnapshotPlan;
use baton_base::exit::ExitError;
use baton_messages::chain::Signer;
use baton_messages::genesis::Genesis;
use baton_messages::types::Height;
use baton_storage::snapshots::Directory;
use baton_storage::{Snapshots, Store};
use baton_wiring::disk::FreeSpaceHook;

use crate::config::Config;

/// Opens the snapshot directory and returns the snapshot schedule.
///
/// # Errors
///
/// Returns an error if the directory cannot be read.
pub(super) fn plan(
    config: &Config,
    genesis: &Genesis,
    store: &Store,
    signer: &Signer,
    is_member: bool,
) -> Result<SnapshotPlan, ExitError> {
    // Production stops if the free space falls below `disk.min_free`. As a safety margin, a snapshot must
    // leave twice that much space free.
    let files = Directory::new(config.files.snapshots(), config.min_free_disk.saturating_mul(2));
    let opened = Snapshots::open(Arc::new(files), genesis.hash(), config.snapshot.keep);
    // A member prunes only below a snapshot. A full node prunes without one, so removing it frees the blocks too.
    let prunes = config.node.keep_blocks.is_some() || store.reader().pruned() > Height(0);
    let snapshots = opened.map_err(ExitError::retry_later)?.with_newest_held(is_member && prunes);
    let reader = store.reader();
    for offer in snapshots.offers(Height(0)).map_err(ExitError::retry_later)? {
        if reader.wrong_roots().contains(offer.manifest.height) {
            snapshots.set_aside(offer.manifest.height, "node.wrong_roots lists its state root");
        }
    }
    Ok(SnapshotPlan::new(snapshots, store.clone(), signer.clone(), config.snapshot.interval))
}

/// Returns a callback that removes snapshots, oldest first, when disk space is low. A member that prunes keeps its newest.
pub(super) fn relief(snapshot_files: Snapshots) -> FreeSpaceHook {
    let removed =
        move || Ok(snapshot_files.make_room()?.map(|height| format!("the snapshot of height {height}")));
    FreeSpaceHook(Arc::new(removed))
}

/// Returns the conditions for downloading a snapshot from another node, or `None` if downloads are disabled.
pub(super) fn config(config: &Config, reply_within: Duration) -> Option<snapshots::Config> {
    let min_gain = config.snapshot.join_blocks;
    let reply_within = reply_within.max(snapshots::Config::default().reply_within);
    (min_gain > 0).then(|| snapshots::Config { min_gain, reply_within, ..snapshots::Config::default() })
}
