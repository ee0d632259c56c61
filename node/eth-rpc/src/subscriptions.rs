//! The sources of subscription notifications.
//!
//! A [`Feed`] buffers no events. It holds a position in the chain and reads the next chunk on request, so a
//! connection sets its own pace, and a block of any size takes bounded memory. Only the receipts of a block are
//! never split, because geth reports them in one notification.

use std::sync::Arc;
use std::time::Duration;

use alloy_rpc_types_eth::{FilterChanges, Header};
use serde::Serialize;
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Api;
use super::capacity::{Capacity, Cost};
use super::cursor::{Budget, Cursor, HEADER_BYTES, Stop};
use super::error::RpcError;
use super::history::chain_changed;
use super::lanes::Slot;
use super::log_query::LogQuery;
use super::params::Params;
use super::receipt_query::ReceiptQuery;
use super::watch::{LogWatch, PendingWatch};

/// Size limit of a chunk, in bytes. A larger notification is a chunk of its own.
const CHUNK_BYTES: usize = 64 << 10;

/// Time after which a search for the next chunk releases its thread.
const TIME_SLICE: Duration = Duration::from_millis(50);

/// Time for which pending transactions are collected once a subscription has reported all. Otherwise each transaction
/// would cost each subscription a thread switch and a system call.
pub(super) const PENDING_PAUSE: Duration = Duration::from_millis(50);

/// The `result` values of consecutive notifications.
type Chunk = Vec<Box<RawValue>>;

/// The notifications of one subscription.
#[derive(Debug)]
pub(super) struct Feed {
    api: Api,
    heads: watch::Receiver<u64>,
    source: Source,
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
        let source = match params.next::<String>()?.as_str() {
            "newHeads" => {
                Source::Chain { subject: Subject::Header, next: self.cursor_after_head(), is_idle: false }
            }
            "logs" => {
                // Expired filters still hold a share of the budget for criteria.
                self.filters.expire();
                let (watch, next) = self.watch_logs(params.optional::<LogQuery>()?.unwrap_or_default())?;
                Source::Chain { subject: Subject::Logs(watch), next, is_idle: false }
            }
            "transactionReceipts" => {
                let subject = Subject::Receipts(ReceiptQuery::parse(&mut params)?);
                Source::Chain { subject, next: self.cursor_after_head(), is_idle: false }
            }
            "newPendingTransactions" => {
                let full = params.optional()?.unwrap_or(false);
                let watch = PendingWatch::new(self.shared.pool.subscribe(), full);
                Source::Pending { watch, not_before: Instant::now() }
            }
            "syncing" => Source::Syncing(false),
            other => return Err(RpcError::no_subscription(other)),
        };
        Ok(Feed { api: self.clone(), heads: self.shared.head.subscribe(), source })
    }

    /// Reads the next headers, logs or receipts, and returns them with the new position.
    fn read_chunk(&self, subject: &Subject, next: Cursor) -> Result<(Chunk, Cursor, Stop), RpcError> {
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
                    let block = self.block(hash.into())?.ok_or_else(chain_changed)?;
                    lists.push(self.selected_receipts(&block, |tx| query.matches(tx))?);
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
        let Self { api, heads, source } = self;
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
        let Self { api, source, .. } = self;
        match source {
            Source::Chain { subject, next, is_idle } => {
                // Receipts take as long as `eth_getBlockReceipts`, and must not delay other notifications.
                let cost = if matches!(subject, Subject::Receipts(_)) { Cost::Scan } else { Cost::Notify };
                let (reader, subject, from) = (api.clone(), subject.clone(), *next);
                let read = move || reader.read_chunk(&subject, from);
                let (chunk, to, stop) =
                    Capacity::run_in(slot(&api.capacity, cost).await, cost, read).await??;
                (*next, *is_idle) = (to, chunk.is_empty() && stop == Stop::End);
                Ok(chunk)
            }
            Source::Pending { watch, not_before } => {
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
                    return Ok(vec![]);
                }
                encode(
                    &[progress.map_or(json!(false), |status| json!({ "syncing": true, "status": status }))],
                )
            }
        }
    }

    /// Waits for the next notifications, and returns at least one.
    #[cfg(test)]
    pub(super) async fn next(&mut self) -> Result<Chunk, RpcError> {
        loop {
            self.ready().await?;
            let chunk = self.read().await?;
            if !chunk.is_empty() {
                return Ok(chunk);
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
