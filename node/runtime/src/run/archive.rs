//! Connects a starting node to its archive: a member writes it, and the other kinds of node read it.

use std::sync::Arc;
use std::time::Duration;

use baton_actors::following::archive_source::Purpose;
use baton_actors::retention::archiver::{Metrics, Retention, Setup};
use baton_actors::retention::history::replay::Scratch;
use baton_base::exit::ExitError;
use baton_storage::Store;
use baton_wiring::following::ReadArchive;
use tokio::time::timeout;

use super::resources::Resources;
use super::restoring::{ScratchStore, can_rebuild_history};
use crate::archive;
use crate::config::{Config, table};
use crate::namespaces::signpost;
use crate::start::Mode;

/// Time for which the archive may delay a start.
const START_WITHIN: Duration = Duration::from_secs(3);

/// Registers the archiver's metrics, and returns its set-up if the member has an archive.
pub(super) fn writing(resources: &mut Resources) -> Result<Option<Setup>, ExitError> {
    let (config, metrics) = (&resources.config, Metrics::default());
    metrics.register(resources.registry.registry());
    let (settings, publisher) = (&config.settings, resources.publisher.clone());
    let home = config.files.clone();
    Ok(archive::open(settings)?.map(|archive| Setup {
        archive,
        interval: settings.value(table::ARCHIVE_INTERVAL),
        idle_interval: settings.value(table::ARCHIVE_IDLE_INTERVAL),
        snapshot_interval: settings.value(table::ARCHIVE_SNAPSHOT_INTERVAL),
        check_interval: settings.value(table::ARCHIVE_CHECK_INTERVAL),
        check_rate: settings.value(table::ARCHIVE_CHECK_RATE),
        retention: Retention {
            snapshots: usize::try_from(settings.value(table::ARCHIVE_KEEP_SNAPSHOTS)).unwrap_or(usize::MAX),
            blocks: settings.value(table::ARCHIVE_KEEP_BLOCKS),
            member_blocks: config.node.keep_blocks.unwrap_or(0),
        },
        profile: Arc::new(move || publisher.for_archive()),
        moved: Arc::new(move || signpost::due(&home)),
        metrics,
    }))
}

/// Returns the archive of a node that follows the chain. A new node also learns whether the chain has changed its DA network.
pub(super) async fn reading(
    config: &Config,
    store: &Store,
    mode: &Mode,
) -> Result<Option<ReadArchive>, ExitError> {
    let Some(archive) = archive::open(&config.settings)? else { return Ok(None) };
    let (archive, reader) = (archive::pinned(archive, &config.files)?, store.reader());
    if mode.is_real()
        && let Ok(Ok(head)) = timeout(START_WITHIN, archive.head()).await
    {
        let head = head.of(reader.genesis()).map_err(archive::failed)?;
        if head.has_former_network {
            store.note_former_da_network().await?;
        }
    }
    let purpose = if is_restore(config) { Purpose::Restore } else { Purpose::Follow };
    let needs_peer = !config.settings.value(table::ARCHIVE_RESTORE_WITHOUT_PEERS);
    Ok(Some(ReadArchive { archive, purpose, needs_peer }))
}

/// Returns whether a node that follows the chain is a restored sequencer, or the drill of one.
pub(super) fn is_restore(config: &Config) -> bool {
    config.node.aggregator || config.files.root().join(crate::backup::DRILL_MARK).exists()
}

/// Returns the place in which a node with an archive rebuilds history, if its engine allows that.
pub(super) fn scratch(resources: &Resources) -> Option<Arc<dyn Scratch>> {
    let settings = &resources.config.settings;
    if settings.archive_url().is_none() || !can_rebuild_history(settings) {
        return None;
    }
    let (config, genesis) = (resources.config.clone(), resources.genesis.clone());
    let amendments = resources.store.reader().amendment_source();
    Some(Arc::new(ScratchStore { amendments, config, genesis, has_room: resources.has_room() }))
}
