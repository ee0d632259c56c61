//! Asks the planner whether a surviving member can continue the chain with what its disk and the archive have.

use baton_actors::retention::archive::Head;
use baton_actors::support::planner::{self, Missing, Node, Offers, Role, Snapshot, Source};
use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_messages::types::Height;
use baton_runtime::config::{Config, table};
use baton_runtime::{app, this_thread};
use baton_storage::snapshots::Directory;
use baton_storage::{RecoverError, Snapshots, Store};

/// Refuses a member that would wait for blocks or a state for ever. Must be called outside a runtime.
pub(super) fn check(config: &Config, store: &Store) -> Result<(), ExitError> {
    let reader = store.reader();
    let (before_first, tip) = (reader.initial_height().previous(), reader.tip().height);
    let first_gap = reader.gaps().first().map(|(first, _)| *first);
    if first_gap.is_none() && reader.pruned() <= before_first {
        return Ok(());
    }
    let has_snapshots = app::keeps_state_in_store(&config.settings.value(table::ENGINE_KIND));
    let mut offers = Offers::stored_in(&reader);
    if let Some(head) = archive_head(config, store)? {
        // A member fetches the blocks of its gaps, and no pruned ones.
        offers.add_blocks(Source::Archive, head.first.max(reader.pruned().next()), head.last);
        offers
            .snapshots
            .extend(head.snapshots.iter().map(|listed| Snapshot::at(Source::Archive, listed.height)));
    }
    // The start reports a directory that cannot be listed.
    let files = std::sync::Arc::new(Directory::new(config.files.snapshots(), 0));
    let own = Snapshots::open(files, reader.genesis().hash(), usize::MAX).ok().and_then(|own| own.newest());
    offers.snapshots.extend(own.map(|height| Snapshot::at(Source::Local, height)));

    let executed = if config.raft.witness {
        // The member that joins a witness is new.
        Some(before_first)
    } else if has_snapshots {
        engine_height(config, store)?
    } else {
        None
    };
    let node = Node {
        role: Role::Member,
        // An engine that cannot be asked gets the benefit of the doubt.
        executed: executed.unwrap_or(tip).max(before_first),
        goal: tip,
        needs_from: first_gap,
        min_gain: (config.snapshot.join_blocks > 0).then_some(config.snapshot.join_blocks),
        history: planner::History::Free,
        room: None,
    };
    match planner::plan(&node, &offers) {
        Ok(_) => Ok(()),
        Err(Missing::Block(block)) => Err(ExitError::config(format!(
            "nothing was changed: no archive has block {block}, and {}",
            RecoverError::Missing(reader.bodies_missing())
        ))),
        Err(missing) if config.raft.witness => {
            note(&format!("warning: unless the new member has an archive, it cannot catch up: {missing}"));
            Ok(())
        }
        Err(missing) => Err(ExitError::config(format!(
            "nothing was changed: this member's engine is behind, and {missing}"
        ))),
    }
}

fn engine_height(config: &Config, store: &Store) -> Result<Option<Height>, ExitError> {
    let Ok(mut engine) = app::engine(&config.files, &config.settings, store.reader().genesis(), store) else {
        return Ok(None);
    };
    // An engine that has not run yet has no position.
    Ok(Some(this_thread()?.block_on(engine.position()).map_or(Height(0), |position| position.height)))
}

/// Returns the archive's head. The check for later blocks warns of an archive that cannot be read.
fn archive_head(config: &Config, store: &Store) -> Result<Option<Head>, ExitError> {
    let head = this_thread()?.block_on(async {
        let archive = baton_runtime::archive::open(&config.settings).ok()??;
        archive.head().await.ok()
    });
    Ok(head.and_then(|head| head.of(store.reader().genesis()).ok()))
}
