//! What a takeover learns from the archive's head, because neither blocks nor a pruned DA node show it.

use baton_actors::archive::{Error, Head};
use baton_actors::da::DaLayer;
use baton_actors::da::celestia::Celestia;
use baton_actors::da_network;
use baton_messages::command::{Command, Lane, Submitted};
use baton_messages::da::{DaError, Namespace};
use baton_messages::types::DaHeight;
use baton_storage::{RestorePoint, Store};

use crate::archive;
use crate::config::Config;
use crate::config::celestia::celestia_config;
use crate::exit::ExitError;

async fn head(config: &Config, store: &Store) -> Result<Head, ExitError> {
    let Some(archive) = archive::open(&config.settings)? else { return Ok(Head::default()) };
    match archive.head().await {
        Err(Error::Missing(_)) => Ok(Head::default()),
        head => head.and_then(|head| head.of(store.reader().genesis())).map_err(archive::failed),
    }
}

/// Returns the restore point of the backup or of the archive, whichever is newer.
pub(super) async fn restore_point(config: &Config, store: &Store) -> Result<RestorePoint, ExitError> {
    let (own, head) = (store.restore_point()?, head(config, store).await?);
    Ok(head
        .point_at(store.reader().tip().height)
        .filter(|point| point.height > own.height)
        .cloned()
        .unwrap_or(own))
}

/// Records the blocks that were on DA before it pruned them, so that the node does not pay for the whole chain again.
pub(super) async fn adopt_inclusion(config: &Config, store: &Store) -> Result<(), ExitError> {
    let reader = store.reader();
    let (to, progress) = (head(config, store).await?.included.min(reader.tip().height), reader.da_progress());
    let Some(record) = reader.follow().filter(|_| to > progress.included && reader.evidence().is_empty())
    else {
        return Ok(());
    };
    let da = Celestia::new(celestia_config(config)?).map_err(ExitError::config)?;
    // The cursor alone does not tell, because `da.start_height` moves it past the pruned blocks.
    let unread = record.cursor.min(progress.da_height.max(reader.genesis().da_start_height));
    if matches!(da.header(unread.max(DaHeight(1))).await, Err(DaError::Pruned(_)))
        && da.head().await.is_ok()
        && da_network::check(&da, &reader, Namespace::of(&config.da.namespace)).await.is_ok()
    {
        let lanes = [(Lane::Header, progress.headers), (Lane::Data, progress.data)].into_iter();
        let ranges = lanes.filter(|(_, done)| *done < to).map(|(lane, done)| {
            Command::Submitted(Submitted {
                lane,
                from: done.next().max(reader.initial_height()),
                to,
                da_height: DaHeight(0),
            })
        });
        store
            .writer(Box::new(|_| {}))
            .follow(&ranges.chain([Command::Included(to)]).collect::<Vec<_>>(), &record)?;
    }
    Ok(())
}
