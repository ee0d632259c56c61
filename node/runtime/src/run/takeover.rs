//! Turns a node that has followed the chain to its end into the chain's sequencer.

mod archived;
mod forced;
pub mod network;
mod proposers;

use baton_base::exit::ExitError;
use baton_messages::command::ForcedPosition;
use baton_messages::types::Member;
use baton_ports::signer::files::{self, Overwrite};
use baton_storage::{Continuation, Store, TakeOverError};
use baton_web::admin::queue::export;
use uuid::Uuid;

pub use self::forced::forced_position;
pub(super) use self::forced::search as search_forced;
use crate::config::Config;
use crate::import;
use crate::import::record::Finished;

/// The name of the file in the home that receives the queue of a backup.
pub const QUEUE_FILE: &str = "restored-queue.txt";

/// Makes this node the sequencer for all blocks above `last`. Returns notes for the operator.
///
/// The guard is updated first, so that the key never signs below that block. The store is updated last, in one batch.
///
/// # Errors
///
/// Returns an error if the chain is on another DA network, or if the guard or the store refuses.
/// The store then remains a full node's, and the takeover can be repeated. `refused` converts the store's refusal.
pub async fn take_over(
    config: &Config,
    store: &Store,
    last: Finished,
    forced: Option<ForcedPosition>,
    refused: fn(TakeOverError) -> ExitError,
) -> Result<Vec<String>, ExitError> {
    if let Some(reason) = super::restoring::skipped_window(config, store)? {
        return Err(ExitError::config(reason));
    }
    network::check(config, store.reader().genesis(), store.reader().da_network()?).await?;
    let (reader, point) = (store.reader(), archived::restore_point(config, store).await?);
    let history_start = archived::history_start(config, store).await?;
    if let Some(first) = history_start {
        proposers::adopt(config, store, first).await?;
    }
    archived::adopt_inclusion(config, store, history_start).await?;
    let revocations = archived::adopt_orders(config, store).await?;
    let term = import::guard(&config.files, reader.genesis(), &reader, last)?;
    let (mut continuation, queue) = (Continuation::default(), export_queue(config, store)?);
    continuation.forced = forced;
    continuation.refetches_from = history_start;
    continuation.pause = point.pause_at(last.height);
    continuation.clears_queue = queue.is_some();
    let pause = continuation
        .pause
        .as_ref()
        .map(|reason| format!("the chain stays paused until `baton resume`: {reason}"));
    let member =
        Member { name: config.raft.node_id.clone(), storage: store.identity().storage, ..Member::default() };
    let writer = store.writer(Box::new(|_| {}));
    writer
        .take_over(last.height, last.hash, member, Uuid::new_v4(), term, continuation)
        .await
        .map_err(refused)?;
    Ok(pause.into_iter().chain(queue).chain(revocations).collect())
}

/// Writes the queued transactions that are in no block to [`QUEUE_FILE`], and returns a note if there are any.
///
/// The lost cluster may have reported any of them as dropped, and blocks do not record that.
fn export_queue(config: &Config, store: &Store) -> Result<Option<String>, ExitError> {
    let (accepted, path) = (store.accepted()?, config.files.root().join(QUEUE_FILE));
    if accepted.txs.is_empty() {
        return Ok(None);
    }
    let txs = accepted.txs.iter().map(|(_, tx)| &tx.0[..]);
    let text = export(Some(store.reader().chain_id()), Some(accepted.checked.0), txs);
    files::write_private(&path, text.as_bytes(), Overwrite::Replace).map_err(ExitError::other)?;
    Ok(Some(format!(
        "{} transactions of the backup's queue are in no block, and may have been dropped since: to run them, use \
         `baton queue import {}`",
        accepted.txs.len(),
        path.display()
    )))
}
