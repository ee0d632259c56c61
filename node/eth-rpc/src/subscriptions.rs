//! The sources of subscription notifications.
//!
//! A [`Feed`] buffers no events. It holds a position in the chain and reads the next chunk on request, so a
//! connection sets its own pace, and a block of any size takes bounded memory. Only the receipts of a block are
//! never split, because geth reports them in one notification.
//!
//! Feeds with the same parameters and position share their chunks, so a block is read and encoded once for them all.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::B256;
use alloy_rpc_types_eth::{FilterChanges, Header};
use serde::Serialize;
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Api;
use super::cache::{Cache, Cached};
use super::capacity::{Capacity, Cost};
use super::cursor::{Budget, Cursor, HEADER_BYTES, Stop};
use super::error::RpcError;
use super::history::chain_changed;
use super::lanes::Slot;
use super::log_query::LogQuery;
use super::params::Params;
use super::receipt_query::ReceiptQuery;
use super::watch::{LogWatch, PendingWatch, check_criteria};

/// Size limit of a chunk, in bytes. A larger notification is a chunk of its own.
const CHUNK_BYTES: usize = 64 << 10;

/// Time after which a search for the next chunk releases its thread.
const TIME_SLICE: Duration = Duration::from_millis(50);

/// Time for which pending transactions are collected once a subscription has reported all. Otherwise each transaction
/// would cost each subscription a thread switch and a system call.
pub(super) const PENDING_PAUSE: Duration = Duration::from_millis(50);

/// The `result` values of consecutive notifications.
type Chunk = Arc<[Box<RawValue>]>;

/// Approximate memory of a cached chunk without results, in bytes.
const ENTRY_BYTES: usize = 320;

/// The inputs that determine a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ChunkKey {
    params: B256,
    from: Cursor,
    head: u64,
    /// Changes with each rollback.
    epoch: (u64, u64),
}

/// A chunk, the position after it, and the reason why it ends there.
type ChunkStep = (Chunk, Cursor, Stop);

impl Cached for ChunkStep {
    const BUDGET_BYTES: usize = 16 << 20;

    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.0.iter().map(|result| result.get().len()).sum::<usize>()
    }
}

/// The chunks that feeds have read recently.
pub(super) type ChunkCache = Cache<ChunkKey, ChunkStep>;

/// The notifications of one subscription.
#[derive(Debug)]
pub(super) struct Feed {
    api: Api,
    heads: watch::Receiver<u64>,
    source: Source,
    /// The hash of the parameters of `eth_subscribe`.
    fingerprint: B256,
}

/// The part of each new block that a subscription reports.
#[derive(Clone, Debug)]
enum Subject {
    Header,
    Logs(Arc<LogWatch>),
    Receipts(ReceiptQuery),
}

#[derive(Debug)]
enum Source {
    Chain {
        subject: Subject,
        next: Cursor,
        /// Whether the last read found nothing up to the head.
        is_idle: bool,
    },
    Pending {
        watch: PendingWatch,
        /// The earliest time of the next read.
        not_before: Instant,
    },
    /// Changes of the sync status. Holds the last reported status.
    Syncing(bool),
}

impl Api {
    /// Creates the feed for the parameters of `eth_subscribe`. It reports all events after this call.
    pub(super) fn subscription(&self, mut params: Params) -> Result<Feed, RpcError> {
        let fingerprint = params.fingerprint();
        let source = match params.next::<String>()?.as_str() {
            "newHeads" => {
                Source::Chain { subject: Subject::Header, next: self.cursor_after_head(), is_idle: false }
            }
            "logs" => {
                let query = params.optional::<LogQuery>()?.unwrap_or_default();
                check_criteria(&query)?;
                let watch = LogWatch::new(query, self.front.make_room())?;
                let next = watch.start(self.cursor_after_head());
                Source::Chain { subject: Subject::Logs(watch), next, is_idle: false }
            }
            "transactionReceipts" => {
                let subject = Subject::Receipts(ReceiptQuery::parse(&mut params)?);
                Source::Chain { subject, next: self.cursor_after_head(), is_idle: false }
            }
            "newPendingTransactions" => {
                let full = params.optional()?.unwrap_or(false);
                let watch = PendingWatch::new(self.listable_pool()?.subscribe(), full);
                Source::Pending { watch, not_before: Instant::now() }
            }
            "syncing" => Source::Syncing(false),
            other => return Err(RpcError::no_subscription(other)),
        };
        Ok(Feed { api: self.clone(), heads: self.shared.head.subscribe(), source, fingerprint })
    }

    /// Takes the next chunk from memory if possible, and otherwise reads it in a slot.
    ///
    /// A feed never waits for another one, whose client may have a long queue for slots.
    async fn next_chunk(&self, subject: &Subject, params: B256, from: Cursor) -> Result<ChunkStep, RpcError> {
        let mut is_shared = true;
        if let Subject::Logs(watch) = subject {
            // Finality advances without a new head.
            is_shared = !watch.query.bounds().1.is_finalized();
            if is_shared
                && watch.is_small()
                && let Some(next) = self.skip_newest(&watch.query, from)
            {
                return Ok((Chunk::default(), next, Stop::End));
            }
        }
        let key = ChunkKey { params, from, head: self.head(), epoch: self.epoch() };
        if let Some(step) = self.chunk_cache.get(&key) {
            return Ok(step);
        }
        // Receipts take as long as `eth_getBlockReceipts`, and must not delay other notifications.
        let cost = if matches!(subject, Subject::Receipts(_)) { Cost::Scan } else { Cost::Notify };
        let slot = slot(&self.capacity, cost).await;
        // A new block wakes all feeds at once, so most find their chunk only now.
        if let Some(step) = self.chunk_cache.get(&key) {
            return Ok(step);
        }
        let api = self.clone();
        let subject = subject.clone();
        let read = move || -> Result<ChunkStep, RpcError> {
            let step = api.read_chunk(&subject, from)?;
            if is_shared {
                api.chunk_cache.insert(key, step.clone());
            }
            Ok(step)
        };
        Capacity::run_in(slot, cost, read).await?
    }

    /// Reads the next headers, logs or receipts, and returns them with the new position.
    fn read_chunk(&self, subject: &Subject, next: Cursor) -> Result<ChunkStep, RpcError> {
        let budget = Budget { items: usize::MAX, bytes: CHUNK_BYTES, deadline: Instant::now() + TIME_SLICE };
        match subject {
            Subject::Header => {
                let budget = Budget { items: CHUNK_BYTES / HEADER_BYTES, ..budget };
                let step = self.read_headers(next, self.head(), budget, Header::from_sealed)?;
                Ok((encode(&step.items)?, step.next, step.stop))
            }
            Subject::Logs(watch) => {
                let step = self.next_logs(watch, next, budget)?;
                Ok((encode(&step.items)?, step.next, step.stop))
            }
            Subject::Receipts(query) => {
                let step = self
                    .read_headers(next, self.head(), Budget { items: 1, ..budget }, |header| header.hash())?;
                let mut lists = Vec::new();
                for hash in step.items {
                    let block = self.indexed(next.block)?;
                    if block.record.hash != hash {
                        return Err(chain_changed());
                    }
                    lists.push(self.selected_receipts(&block.record, |tx| query.matches(tx))?);
                }
                lists.retain(|receipts| !receipts.is_empty());
                Ok((encode(&lists)?, step.next, step.stop))
            }
        }
    }
}

impl Feed {
    /// Returns whether a chunk is small enough to be kept outside the memory budget until that has room.
    pub(super) const fn has_small_chunks(&self) -> bool {
        !matches!(self.source, Source::Chain { subject: Subject::Receipts(_), .. })
    }

    /// Waits until `read` may have something to report. Cancel safe.
    ///
    /// # Errors
    ///
    /// Returns an error if the node is stopping.
    pub(super) async fn ready(&mut self) -> Result<(), RpcError> {
        let Self { api, heads, source, .. } = self;
        match source {
            Source::Chain { next, is_idle, .. } => {
                // After a rollback, this waits until the chain has passed the reported blocks again.
                while *is_idle || *heads.borrow_and_update() < next.block {
                    heads.changed().await.map_err(|_| RpcError::stopping())?;
                    *is_idle = false;
                }
            }
            Source::Pending { watch, not_before } => {
                watch.ready().await?;
                if Instant::now() < *not_before {
                    tokio::time::sleep_until(*not_before).await;
                }
            }
            Source::Syncing(reported) => {
                let mut horizons = api.horizon.subscribe();
                while api.sync_progress().is_some() == *reported {
                    let changed = tokio::select! {
                        biased;
                        changed = heads.changed() => changed,
                        changed = horizons.changed() => changed,
                    };
                    changed.map_err(|_| RpcError::stopping())?;
                }
            }
        }
        Ok(())
    }

    /// Returns the next notifications, which may be none. Cancelling it can lose pending transactions.
    ///
    /// # Errors
    ///
    /// Returns an error if the next notification is unavailable, for example because its block was pruned.
    /// The subscription must then end, so that the client notices the gap.
    pub(super) async fn read(&mut self) -> Result<Chunk, RpcError> {
        let Self { api, source, fingerprint, .. } = self;
        match source {
            Source::Chain { subject, next, is_idle } => {
                let (chunk, to, stop) = api.next_chunk(subject, *fingerprint, *next).await?;
                *next = to;
                *is_idle = chunk.is_empty() && stop == Stop::End;
                Ok(chunk)
            }
            Source::Pending { watch, not_before } => {
                api.listable_pool()?;
                let changes = watch.take_lazily(CHUNK_BYTES)?;
                if watch.is_drained() {
                    *not_before = Instant::now() + PENDING_PAUSE;
                }
                let encoded = move || match changes() {
                    FilterChanges::Transactions(txs) => encode(&txs),
                    hashes => encode(hashes.as_hashes().unwrap_or_default()),
                };
                if watch.is_full() {
                    Capacity::run_in(slot(&api.capacity, Cost::Notify).await, Cost::Notify, encoded).await?
                } else {
                    encoded()
                }
            }
            Source::Syncing(reported) => {
                let progress = api.sync_progress();
                if std::mem::replace(reported, progress.is_some()) == progress.is_some() {
                    return Ok(Chunk::default());
                }
                encode(
                    &[progress.map_or(json!(false), |status| json!({ "syncing": true, "status": status }))],
                )
            }
        }
    }

    /// Waits for the next notifications, and returns at least one.
    #[cfg(test)]
    pub(super) async fn next(&mut self) -> Result<Vec<Box<RawValue>>, RpcError> {
        loop {
            self.ready().await?;
            let chunk = self.read().await?;
            if !chunk.is_empty() {
                return Ok(chunk.to_vec());
            }
        }
    }
}

/// Waits for a slot without a time limit, because a busy server is no reason to end a subscription.
async fn slot(capacity: &Capacity, cost: Cost) -> Slot {
    loop {
        if let Ok(slot) = capacity.enter(cost).await {
            return slot;
        }
    }
}

fn encode<T: Serialize>(results: &[T]) -> Result<Chunk, RpcError> {
    let encoded = results.iter().map(to_raw_value).collect::<Result<_, _>>();
    encoded.map_err(|error| RpcError::new(-32603, error.to_string()))
}
