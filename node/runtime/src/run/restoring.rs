//! What a restored sequencer may skip, and how a node brings the skipped history back (ADR 90).

use std::fmt;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use baton_actors::execution::driver::Restore;
use baton_actors::execution::engine::Execution;
use baton_actors::retention::history::replay::Scratch;
use baton_actors::support::planner::{self, Offers};
use baton_base::exit::ExitError;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_storage::{OpenError, OpenOptions, Store};
use uuid::Uuid;

use crate::backup::SNAPSHOT_PIN;
use crate::config::{Config, Settings, table};
use crate::place::open_options;
use crate::{app, keys};

/// The directory of a replay's store, in the data directory.
const SCRATCH: &str = "replay";

/// Returns whether a node can rebuild its engine's history while it runs. The key-value app has none.
#[must_use]
pub fn can_rebuild_history(settings: &Settings) -> bool {
    let app = app::find(&settings.value(table::ENGINE_KIND));
    app.is_none_or(|app| app.opens_without_effects() && app.keeps_state_in_store())
}

/// Returns what the follower of a restored sequencer, or of its drill, must know. Without an archive, it also makes the
/// home's only key the trusted one, because the key of the genesis may be retired and stolen.
///
/// # Errors
///
/// Returns an error if the keys cannot be read.
pub(super) fn needs(config: &mut Config, genesis: &Genesis) -> Result<Restore, ExitError> {
    let has_archive = config.settings.archive_url().is_some();
    let held = if config.node.aggregator { keys::held(&config.files, &config.settings)? } else { vec![] };
    let only_key = match &held[..] {
        [key] => <[u8; 32]>::try_from(&key[..]).ok().map(Hash),
        _ => None,
    };
    let is_pinned = config.files.root().join(SNAPSHOT_PIN).exists();
    if !has_archive {
        config.snapshot.trusted_proposer = config.snapshot.trusted_proposer.or(only_key);
    }
    let first_key = <[u8; 32]>::try_from(&genesis.proposer_address[..]).ok().map(Hash);
    let trusted = config.snapshot.trusted_proposer.or(first_key.filter(|_| has_archive));
    let keep = config.node.keep_blocks.unwrap_or(u64::MAX);
    Ok(Restore {
        replay_window: if config.node.aggregator { config.replay_window } else { 0 },
        executed_blocks: (!can_rebuild_history(&config.settings)).then_some(keep),
        trusts_peers: trusts_peers(trusted, only_key, has_archive, is_pinned),
    })
}

/// Returns whether peers may supply a snapshot of the `trusted` key.
///
/// A restore from the archive sets that key itself, and may name a retired one for a snapshot of the bucket alone.
fn trusts_peers(trusted: Option<Hash>, only_key: Option<Hash>, has_archive: bool, is_pinned: bool) -> bool {
    trusted.is_some() && !is_pinned && (!has_archive || trusted == only_key)
}

/// Returns the reason to wait if a restored sequencer has skipped a part of its replay window with a snapshot.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub(super) fn skipped_window(config: &Config, store: &Store) -> Result<Option<String>, ExitError> {
    // A backup has the window of its own settings, and an import continues ev-node's chain, which has none.
    if config.node.catch_up.is_none() || store.restore_point()?.height > Height(0) {
        return Ok(None);
    }
    let reader = store.reader();
    let tip = reader.tip().height;
    let first = planner::first_of_last(config.replay_window, tip, reader.initial_height());
    let lacking = Offers::stored_in(&reader).first_lacking(first, tip);
    Ok(lacking.map(|block| {
        format!(
            "block {block} of the replay window is not stored yet: if no peer or archive has it, lower \
             sequencer.replay_window to {}",
            tip.0 - reader.pruned().0
        )
    }))
}

/// The scratch store of a replay, beside the node's own.
pub(super) struct ScratchStore {
    /// The amendments in the node's own store.
    pub(super) amendments: baton_messages::amendment::Source,
    pub(super) config: Config,
    pub(super) genesis: Genesis,
    pub(super) has_room: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl ScratchStore {
    fn path(&self) -> PathBuf {
        self.config.files.data().join(SCRATCH)
    }
}

impl fmt::Debug for ScratchStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ScratchStore").field(&self.path()).finish()
    }
}

impl Scratch for ScratchStore {
    fn open(&self) -> Result<(Store, Box<dyn Execution>), String> {
        let Config { files, settings, .. } = &self.config;
        let options = OpenOptions { path: self.path(), ..open_options(files, &self.genesis) };
        let opened = match Store::open(options.clone()) {
            Err(OpenError::NotInitialised(_)) => Store::create(options, Uuid::new_v4()),
            opened => opened,
        };
        let store = opened.map_err(|error| error.to_string())?;
        match app::amended_engine(files, settings, &self.genesis, &store, self.amendments.clone()) {
            Ok(stopped) => Ok((store, stopped.engine)),
            Err(error) => {
                store.close();
                Err(error.to_string())
            }
        }
    }

    fn remove(&self) -> Result<(), String> {
        match std::fs::remove_dir_all(self.path()) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(format!("{}: {error}", self.path().display()))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn has_room(&self) -> bool {
        (self.has_room)()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_supply_no_snapshot_of_a_doubtful_key() {
        let (own, retired) = (Some(Hash([1; 32])), Some(Hash([2; 32])));
        for (case, trusted, only_key, has_archive, is_pinned, expected) in [
            ("the home's only key", own, own, false, false, true),
            ("a key that the operator names", own, None, false, false, true),
            ("several keys", None, None, false, false, false),
            ("the home's key beside an archive", own, own, true, false, true),
            ("a key that the bucket names", retired, own, true, false, false),
            ("a pin outlasts archive.url", retired, own, false, true, false),
        ] {
            assert_eq!(trusts_peers(trusted, only_key, has_archive, is_pinned), expected, "{case}");
        }
    }
}
