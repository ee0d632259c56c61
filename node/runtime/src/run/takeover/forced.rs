//! Derives the forced-inclusion position of a restored chain, which only the lost log has recorded.
//!
//! Leaders include forced transactions in DA order, and omit only invalid ones and an epoch's surplus. The search starts
//! at the position and block of the backup or the archive, and ends at the first owed transaction that the later blocks lack.

use std::sync::Arc;
use std::time::Duration;

use baton_actors::availability::da_reader::DaReader;
use baton_actors::availability::{da_network, da_tail};
use baton_actors::production::inbox::stream::Stream;
use baton_base::exit::ExitError;
use baton_messages::chain::{Block, DaHeaderEnvelope, SignedHeader};
use baton_messages::command::ForcedPosition;
use baton_messages::da::{Blob, DaError, Namespace};
use baton_messages::engine::{FilterStatus, FilterTxs};
use baton_messages::epoch::Epochs;
use baton_messages::forced::{ForcedTx, OWED_BYTES};
use baton_messages::types::{DaHeight, Height, Tx};
use baton_storage::{Reader, Store};
use futures::StreamExt;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::config::Config;
use crate::da;
use crate::run::settings::largest_forced;

/// Number of DA heights that are read concurrently.
const IN_FLIGHT: usize = 8;

/// Number of DA heights below the last included block at which a later block's header can be.
const DA_OVERLAP_BLOCKS: u64 = 16;

/// Time without progress after which no source counts as having a skipped block, and the interval between checks.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);
const FETCH_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the position after the store's tip, or `None` without forced inclusion. `filter` calls the engine.
///
/// # Errors
///
/// Returns an error if DA or the engine is unavailable, or if a block after the backup is not stored.
pub async fn forced_position(
    config: &Config,
    store: &Store,
    filter: impl AsyncFnMut(FilterTxs) -> Result<Vec<FilterStatus>, ExitError>,
) -> Result<Option<ForcedPosition>, ExitError> {
    search(config, store, None, filter).await
}

/// Like [`forced_position`]. A running keeper fetches the blocks from the height in `wanted` on.
pub(in crate::run) async fn search(
    config: &Config,
    store: &Store,
    wanted: Option<watch::Sender<Option<Height>>>,
    mut filter: impl AsyncFnMut(FilterTxs) -> Result<Vec<FilterStatus>, ExitError>,
) -> Result<Option<ForcedPosition>, ExitError> {
    let Some(namespace) = &config.da.forced_namespace else { return Ok(None) };
    let (namespace, point, reader) =
        (Namespace::of(namespace), super::archived::restore_point(config, store).await?, store.reader());
    let layer = da::Client::of(config)?.layer();
    let (da, within) = (layer.as_ref(), config.da.request_timeout);
    let head = timeout(within, da.head()).await.map_err(unreadable)?.map_err(unreadable)?.height;
    da_network::check(da, &reader, Namespace::of(&config.da.namespace)).await.map_err(unreadable)?;
    let known = reader.last_da_height()?;
    if head < known {
        return Err(unreadable(format!("the DA node is at block {head}, but the chain has reached {known}")));
    }
    let network = reader.forced_network(point.forced)?;
    let epochs = network.epochs;
    let max_bytes = config.da.max_blob_bytes;
    // The backup may be from before a change of the DA network.
    let from = match network.read(point.forced) {
        Some(position) => position,
        None => {
            let arrival = first_post(&reader, point.height).await?.unwrap_or(head);
            ForcedPosition { da_height: epochs.at(arrival).start, tx_index: 0 }
        }
    };
    let from = epochs.position(from);
    let headers = DaReader::direct(da, &[Namespace::of(&config.da.namespace)], within);
    let from = first_readable(config, &headers, &reader, epochs, from, head).await?;
    let mut scans_from = None;
    let (from, height) = match first_epoch_above_snapshot(&reader, epochs, point.height)? {
        Some(da_height) if da_height > from.da_height => {
            (ForcedPosition { da_height, tx_index: 0 }, reader.first_height_with_body())
        }
        Some(_) => (from, reader.first_height_with_body()),
        None if point.height < reader.pruned() => {
            // The snapshot is recent. The grace of every epoch before this one ended while the chain was posting.
            let owed = epochs.at(DaHeight(known.0.saturating_sub(epochs.size()))).start;
            let from =
                if owed > from.da_height { ForcedPosition { da_height: owed, tx_index: 0 } } else { from };
            let end = epochs.at(from.da_height).end;
            let posted = last_posted_before(&headers, &reader, end.min(head), epochs.size()).await?;
            scans_from = Some(end);
            (from, posted.min(reader.pruned()).max(point.height).next().max(reader.initial_height()))
        }
        None => (from, point.height.next().max(reader.initial_height())),
    };
    let mut stream = Stream::new(epochs, from, largest_forced(max_bytes, reader.chain_id()));
    let mut chain = Cursor { height, index: 0, reader, headers, checked: None, scans_from, wanted };
    let forced = DaReader::direct(da, &[namespace], within);
    let open_epoch = epochs.at(DaHeight(head.0.saturating_add(1))).start;
    let mut heights = forced.blocks(stream.next().0..open_epoch.0, IN_FLIGHT);
    // The position before the first missing transaction after the last one that was found.
    let mut gap = None;
    while let Some((_, blobs)) = heights.next().await {
        stream.push(blobs.map_err(unreadable)?.into_iter().map(|blob| blob.data));
        loop {
            let epoch = stream.show(DaHeight(stream.next().0 - 1), usize::MAX).txs;
            let Some(last) = epoch.last().map(|forced| forced.after) else { break };
            let txs = within_owed_bytes(&epoch);
            let statuses = filter(FilterTxs { forced: txs.len(), txs, max_bytes: OWED_BYTES }).await?;
            let mut is_shed = false;
            for (index, ForcedTx { tx, after }) in epoch.into_iter().enumerate() {
                let is_owed = statuses.get(index) == Some(&FilterStatus::Ok);
                let alone = FilterTxs { txs: vec![tx.clone()], max_bytes, forced: 1 };
                if !is_owed && (is_shed || filter(alone).await? == [FilterStatus::Remove]) {
                    continue;
                }
                let start = (chain.height, chain.index);
                if chain.pass(&tx, epochs.at(after.da_height).end).await? {
                    gap = None;
                    continue;
                }
                gap.get_or_insert(ForcedPosition { tx_index: after.tx_index - 1, ..after });
                if is_owed {
                    return Ok(gap.map(|position| network.stamp(position)));
                }
                ((chain.height, chain.index), is_shed) = (start, true);
            }
            stream.taken(last);
        }
    }
    Ok(Some(network.stamp(gap.unwrap_or(stream.show(head, 0).end))))
}

/// Returns the start of the first epoch that no block below a snapshot can have included, if the search would begin
/// among those blocks. Returns `None` too if an earlier epoch may still be owed.
fn first_epoch_above_snapshot(
    reader: &Reader,
    epochs: Epochs,
    point: Height,
) -> Result<Option<DaHeight>, ExitError> {
    if point >= reader.pruned() {
        return Ok(None);
    }
    for height in (reader.first_height_with_body().0..=reader.da_progress().included.0).map(Height) {
        // The skipped blocks were made before this one was posted.
        let Some(posted) = reader.present_header_place(height)?.filter(|posted| posted.0 > 0) else {
            continue;
        };
        let start = DaHeight(epochs.at(posted).end.0.saturating_add(1));
        // The grace of every skipped epoch ended while the chain was posting.
        return Ok((reader.last_da_height()?.0 >= start.0.saturating_add(epochs.size())).then_some(start));
    }
    Ok(None)
}

/// Returns a recent block whose signed header is on DA below `end`, or zero. No block up to it can have included a
/// transaction of the epoch that ends there. The search covers at least `count` DA blocks.
async fn last_posted_before(
    da: &DaReader<'_>,
    reader: &Reader,
    end: DaHeight,
    count: u64,
) -> Result<Height, ExitError> {
    let Some(own) = reader.header(reader.first_height_with_body())? else { return Ok(Height(0)) };
    let own_height = |blob: &Blob| {
        let signed = DaHeaderEnvelope::decode(&blob.data).map(|envelope| envelope.signed);
        let signed = signed.or_else(|_| SignedHeader::decode(&blob.data)).ok()?;
        let is_own =
            signed.header.chain_id == own.chain_id && signed.header.proposer_address == own.proposer_address;
        (is_own && signed.verify_signer().is_ok()).then_some(signed.header.height)
    };
    let mut highest = None;
    let mut blocks = da.blocks((reader.genesis().da_start_height.0.max(1)..end.0).rev(), IN_FLIGHT);
    while let Some((height, blobs)) = blocks.next().await {
        // A repost can put old headers above newer ones.
        if matches!(blobs, Err(DaError::Pruned(_))) || (highest.is_some() && end.0 - height.0 > count) {
            break;
        }
        highest = highest.max(blobs.map_err(unreadable)?.iter().filter_map(own_height).max());
    }
    Ok(highest.unwrap_or_default())
}

/// Returns the lowest known DA height of a header on the chain's new network. New blocks were posted there before
/// those that follow the backup's block `after`.
async fn first_post(reader: &Reader, after: Height) -> Result<Option<DaHeight>, ExitError> {
    let Some(mut lowest) = reader.da_arrival()? else { return Ok(None) };
    for height in (after.next().0..=reader.da_progress().headers.0).map(Height) {
        lowest = reader.present_header_place(height)?.map_or(lowest, |place| place.min(lowest));
        // The node's actors share this thread.
        tokio::task::yield_now().await;
    }
    Ok(Some(lowest))
}

/// Returns `from` or, if DA has pruned it and nothing there can still be owed, the first epoch that DA has whole.
async fn first_readable(
    config: &Config,
    da: &DaReader<'_>,
    reader: &Reader,
    epochs: Epochs,
    from: ForcedPosition,
    head: DaHeight,
) -> Result<ForcedPosition, ExitError> {
    let start = from.da_height.max(DaHeight(1));
    let Err(pruned @ DaError::Pruned(_)) = da.block(start.min(head)).await else { return Ok(from) };
    let tail = da.tail(start, head).await.map_err(unreadable)?;
    let da_height = da_tail::first_whole_epoch(epochs, tail);
    // The grace of every skipped epoch ended while the chain was posting.
    let is_passed = reader.last_da_height()?.0 >= da_height.0.saturating_add(epochs.size());
    if is_passed || config.da.start_height >= tail.0 || da_tail::has_expired(tail, head, config.da.block_time)
    {
        Ok(ForcedPosition { da_height, tx_index: 0 })
    } else {
        Err(unreadable(pruned))
    }
}

/// Returns the leading transactions of an epoch that full nodes can demand.
fn within_owed_bytes(epoch: &[ForcedTx]) -> Vec<Tx> {
    let mut bytes = 0;
    let is_within = |tx: &Tx| {
        bytes += if tx.0.len() > OWED_BYTES { 0 } else { tx.0.len() };
        bytes <= OWED_BYTES
    };
    epoch.iter().map(|forced| forced.tx.clone()).take_while(is_within).collect()
}

fn unreadable(error: impl std::fmt::Display) -> ExitError {
    ExitError::retry_later(format!("cannot read the forced transactions from DA: {error}"))
}

/// A place among the transactions of the stored blocks.
struct Cursor<'a> {
    reader: Reader,
    headers: DaReader<'a>,
    height: Height,
    index: usize,
    /// The block of the last match, and the end of its epoch.
    checked: Option<(Height, DaHeight)>,
    /// The lowest DA height at which a block below a snapshot can be. The store has no DA heights for those.
    scans_from: Option<DaHeight>,
    wanted: Option<watch::Sender<Option<Height>>>,
}

impl Cursor<'_> {
    /// Moves behind the next occurrence of `tx`, whose epoch ends at `end`. Returns whether there is one.
    async fn pass(&mut self, tx: &Tx, end: DaHeight) -> Result<bool, ExitError> {
        while self.height <= self.reader.tip().height {
            let block = self.block().await?;
            // A block that reached DA earlier has the same bytes from a client, or from an earlier epoch.
            if let Some(skipped) = block.txs()[self.index..].iter().position(|other| other == tx)
                && (self.checked == Some((self.height, end)) || !self.is_on_da_before(end).await?)
            {
                (self.index, self.checked) = (self.index + skipped + 1, Some((self.height, end)));
                return Ok(true);
            }
            (self.height, self.index) = (self.height.next(), 0);
            // The node's actors share this thread.
            tokio::task::yield_now().await;
        }
        Ok(false)
    }

    /// Returns the current block. If a snapshot has skipped it, waits while the keeper fetches blocks towards it.
    async fn block(&self) -> Result<Arc<Block>, ExitError> {
        let (mut lacking, mut since) = (self.reader.pruned(), Instant::now());
        loop {
            if let Some(block) = self.reader.block(self.height)? {
                return Ok(block);
            }
            if self.reader.pruned() < lacking {
                (lacking, since) = (self.reader.pruned(), Instant::now());
            }
            let Some(wanted) = self.wanted.as_ref().filter(|_| since.elapsed() < FETCH_TIMEOUT) else {
                return Err(ExitError::config(format!(
                    "block {} is pruned, so its forced transactions are unknown: connect a node that has it, or restore a \
                     member's backup",
                    self.height
                )));
            };
            wanted.send_replace(Some(self.height));
            sleep(FETCH_POLL_INTERVAL).await;
        }
    }

    /// Returns whether the current block's header is on DA below `end`.
    async fn is_on_da_before(&self, end: DaHeight) -> Result<bool, ExitError> {
        if self.reader.moved_after()?.is_some_and(|last| self.height <= last) {
            return Ok(true);
        }
        let recorded = self.reader.da_heights(self.height)?.map(|(header, _)| header);
        if let Some(header) = recorded.filter(|header| header.0 > 0 || self.scans_from.is_none()) {
            return Ok(header < end);
        }
        // The store has DA heights only for final blocks. Any blob with the signature proves that the block existed.
        let signature = self.reader.signature(self.height)?;
        let Some(signature) = signature.filter(|signature| !signature.is_empty()) else { return Ok(false) };
        let from = self.reader.last_da_height()?.0.saturating_sub(DA_OVERLAP_BLOCKS);
        let from = from.max(self.reader.first_da_height()?.0);
        let from = self.scans_from.map_or(from, |lowest| lowest.0.min(from));
        for height in (from.max(1)..end.0).rev() {
            let blobs = match self.headers.block(DaHeight(height)).await {
                Err(DaError::Pruned(_)) => break,
                blobs => blobs.map_err(unreadable)?,
            };
            if blobs.iter().any(|blob| blob.data.windows(signature.len()).any(|part| part == &signature[..]))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
