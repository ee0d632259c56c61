//! Accepts a full or light node's genesis file after a change that cannot affect that node.
//!
//! The node keeps the genesis of its store, whose hash identifies its snapshots and its archive.

use std::path::Path;

use baton_base::genesis;
use baton_base::home::Home;
use baton_messages::genesis::Genesis;
use baton_storage::Store;

use crate::config::{Settings, table};

/// Returns the genesis with which the store in `store` is opened: its own if the changes in `file` are harmless.
/// Otherwise returns `file`, which the store refuses with the fields that differ.
#[must_use]
pub fn in_force(file: Genesis, store: &Path, files: &Home, settings: &Settings) -> Genesis {
    if settings.value(table::NODE_AGGREGATOR) {
        return file;
    }
    let Some(stored) = Store::peek_genesis(store) else { return file };
    let uses_epochs = settings.non_empty(table::DA_FORCED_INCLUSION_NAMESPACE).is_some()
        && !settings.value(table::NODE_LIGHT);
    let mut tolerated = stored.clone();
    if !uses_epochs {
        tolerated.da_epoch_forced_inclusion = file.da_epoch_forced_inclusion;
        // With a lower value, the node may have skipped blocks.
        tolerated.da_start_height = stored.da_start_height.max(file.da_start_height);
    }
    if sets_first_read(files) {
        tolerated.da_start_height = file.da_start_height;
    }
    if file == tolerated { stored } else { file }
}

/// Returns whether the home is set up like ev-node's, whose scripts set `da_start_height` to where a node begins to read.
pub(crate) fn sets_first_read(files: &Home) -> bool {
    files.bare_mark().exists() || !genesis::repeats(&files.genesis()).is_empty()
}
