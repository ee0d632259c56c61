//! What a takeover learns from the archive's head, because neither blocks nor a pruned DA node show it.

use baton_actors::availability::da_network;
use baton_actors::retention::archive::{Error, Head};
use baton_actors::support::planner;
use baton_base::exit::ExitError;
use baton_messages::command::{Command, Lane, Submitted};
use baton_messages::da::{DaError, Namespace};
use baton_messages::roster::Roster;
use baton_messages::types::{DaHeight, Hash, Height};
use baton_storage::{Reader, RestorePoint, Store, StoreError};

use crate::config::Config;
use crate::config::cluster::first_roster;
use crate::keys::layout;
use crate::namespaces::signpost;
use crate::{archive, da};

pub(super) async fn head(config: &Config, store: &Store) -> Result<Head, ExitError> {
    let Some(archive) = archive::open(&config.settings)? else { return Ok(Head::default()) };
    match archive.head().await {
        Err(Error::Missing(_)) => Ok(Head::default()),
        head => head.and_then(|head| head.of(store.reader().genesis())).map_err(archive::failed),
    }
}

/// Returns the restore point of the backup or of the archive, whichever is newer.
pub(super) async fn restore_point(config: &Config, store: &Store) -> Result<RestorePoint, ExitError> {
    let (own, head) = (store.restore_point()?, head(config, store).await?);
    Ok(newer(own, head.point_at(store.reader().tip().height)))
}

/// Returns the first block that the node's settings keep, and whose history the archive can bring back.
pub(super) async fn history_start(config: &Config, store: &Store) -> Result<Option<Height>, ExitError> {
    let (head, reader) = (head(config, store).await?, store.reader());
    let initial = reader.initial_height();
    // Without an archive, the head ends at zero.
    if head.last < reader.pruned() || !crate::run::restoring::can_rebuild_history(&config.settings) {
        return Ok(None);
    }
    let kept =
        planner::first_of_last(config.node.keep_blocks.unwrap_or(u64::MAX), reader.tip().height, initial);
    let snapshots = head.snapshots.iter().map(|listed| listed.height);
    Ok(planner::rebuildable_from(initial, head.first, snapshots).map(|first| first.max(kept)))
}

/// A pause makes no block, so either of two points of one height may be newer. The paused one cannot cause a fork.
fn newer(own: RestorePoint, archived: Option<&RestorePoint>) -> RestorePoint {
    let order = |point: &RestorePoint| (point.height, point.pause.is_some());
    archived.filter(|point| order(point) > order(&own)).cloned().unwrap_or(own)
}

/// Keeps the lost cluster's revocations, and its due copies for former namespaces. Returns a note if the former fail.
pub(super) async fn adopt_orders(config: &Config, store: &Store) -> Result<Option<String>, ExitError> {
    let head = head(config, store).await?;
    signpost::restore(&config.files, &head.moved, store.reader().next_height())?;
    if head.revoked.is_empty() {
        return Ok(None);
    }
    store.begin_roster(first_roster(&config.settings)?)?;
    match with_revoked(store.reader().roster().unwrap_or_default(), &head.revoked, &config.raft.node_id) {
        Ok(roster) => store.restore_roster(&roster).await?,
        Err(reason) => {
            return Ok(Some(format!("repeat the revocations, because the archive's are invalid: {reason}")));
        }
    }
    Ok(None)
}

/// Adds revocations. The words come from the bucket, so they can neither form another statement nor lock `own` out.
fn with_revoked(roster: Roster, words: &str, own: &str) -> Result<Roster, String> {
    let others =
        words.split_whitespace().filter(|word| !word.eq_ignore_ascii_case(own) && !word.contains('#'));
    roster.edited(&others.map(|word| format!("revoke {word}")).collect::<Vec<_>>())
}

/// Records final blocks that DA no longer shows, if the node should not or cannot post them again.
///
/// Posting blocks that DA has pruned would pay for the whole chain again. A block of a retired key cannot be posted,
/// and would hold up the finality of all later ones. If DA has lost the snapshot's block, the blocks below it are due
/// too, from `history_start` on.
pub(super) async fn adopt_inclusion(
    config: &Config,
    store: &Store,
    history_start: Option<Height>,
) -> Result<(), ExitError> {
    let reader = store.reader();
    let (to, progress) = (head(config, store).await?.included.min(reader.tip().height), reader.da_progress());
    let Some(record) = reader.follow().filter(|_| to > progress.included && reader.evidence().is_empty())
    else {
        return Ok(());
    };
    let da = da::Client::of(config)?.layer();
    // The cursor alone does not tell, because `da.start_height` moves it past the pruned blocks.
    let unread = record.cursor.min(reader.last_da_height()?.max(reader.first_da_height()?));
    let is_pruned = matches!(da.header(unread.max(DaHeight(1))).await, Err(DaError::Pruned(_)))
        && da.head().await.is_ok()
        && da_network::check(da.as_ref(), &reader, Namespace::of(&config.da.namespace)).await.is_ok();
    let to = if is_pruned { to } else { last_without_key(config, &reader, to)? };
    if to > progress.included {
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
    } else if let Some(first) = history_start
        && first <= reader.pruned()
        && progress.headers <= reader.pruned()
    {
        store.note_lost_blocks((first, reader.pruned())).await?;
    }
    Ok(())
}

/// Returns the highest block up to `to` that is not included yet and whose key the home lacks, or zero.
fn last_without_key(config: &Config, reader: &Reader, to: Height) -> Result<Height, StoreError> {
    let mut held = None;
    for height in (reader.da_progress().included.0 + 1..=to.0).rev().map(Height) {
        let Some(header) = reader.header(height)? else { break };
        let Ok(key) = <[u8; 32]>::try_from(&header.proposer_address[..]).map(Hash) else { break };
        if held != Some(key) && !layout::holds(&config.files, key) {
            return Ok(height);
        }
        held = Some(key);
    }
    Ok(Height(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_at_the_backups_height_carries_over() {
        let point = |height, is_paused: bool| {
            let mut point = RestorePoint::default();
            (point.height.0, point.pause) = (height, is_paused.then(String::new));
            point
        };
        for (own, archived, expected) in [
            (point(7, false), point(7, true), point(7, true)),
            (point(7, true), point(7, false), point(7, true)),
            (point(7, true), point(8, false), point(8, false)),
            (point(7, false), point(6, true), point(7, false)),
        ] {
            assert_eq!(newer(own, Some(&archived)), expected);
        }
    }

    #[test]
    fn an_archive_can_only_withdraw_access() {
        let own = Roster::default().edited(&["admission named", "admit a", "revoke bob"]).unwrap();
        let expected = own.clone().edited(&["revoke carol reinstate admit eve"]);
        assert_eq!(with_revoked(own, "carol A a# \nreinstate bob\nadmit eve", "a"), expected);
    }

    #[test]
    fn the_orders_in_a_head_keep_their_encoding() {
        let mut head = Head::default();
        assert_eq!(serde_json::to_value(&head).unwrap().get("revoked"), None);
        (head.revoked, head.moved) = ("a b".to_owned(), vec!["old".to_owned()]);
        assert!(serde_json::to_string(&head).unwrap().contains(r#""revoked":"a b","moved":["old"]"#));
        head.has_former_network = true;
        assert!(serde_json::to_string(&head).unwrap().contains(r#""has_former_network":true"#));
        assert_eq!(serde_json::to_value(&head).unwrap().get("da_network"), None);
        head.da_network = Some("mocha-4".to_owned());
        assert!(serde_json::to_string(&head).unwrap().contains(r#""da_network":"mocha-4""#));
    }
}
