//! Keeps the in-memory pool consistent with the sequencer's durable queue.

use std::time::Duration;

use actix::Recipient;
use baton_messages::sequencer::CheckQueued;
use baton_messages::types::{Hash, Tx};
use baton_storage::StoreError;

use super::Api;
use crate::pool::PendingTx;
use crate::state;
use crate::tables::Account;

/// Interval between comparisons of the pool with the queue.
const SYNC_INTERVAL: Duration = Duration::from_secs(2);

/// Minimum time that a transaction spends in the pool before it is looked up in the queue, in seconds.
///
/// A transaction enters the pool before it reaches the queue. A lookup between these two steps would miss the
/// transaction and drop it from the pool by mistake.
const ENQUEUE_GRACE_SECS: u64 = 5;

/// Lifetime of a pending transaction on a node without a queue, in seconds.
const EXPIRY_SECS: u64 = 3 * 60 * 60;

/// Maximum number of transaction ids per query to the queue.
const CHUNK: usize = 1_000;

/// Keeps the pool consistent with the queue until the node stops.
///
/// First fills the pool with `queued`, the transactions that were in the queue when the node started. Then
/// periodically drops transactions from the pool that have left the queue, for example because the leader
/// rejected them.
pub async fn tend(api: Api, queued: Vec<Tx>, queue: Option<Recipient<CheckQueued>>) {
    let noting = api.clone();
    // Ignore read errors. Such an error only leaves transactions out of the pool. They stay in the queue, and
    // queries find them once they are in a block.
    let _ = api.blocking(move || Ok(note(&noting, &queued)?)).await;
    loop {
        tokio::time::sleep(SYNC_INTERVAL).await;
        let now = time(&api);
        let Some(queue) = &queue else {
            forget(&api, api.shared.pool.since_before(now.saturating_sub(EXPIRY_SECS)));
            continue;
        };
        for some in api.shared.pool.since_before(now.saturating_sub(ENQUEUE_GRACE_SECS)).chunks(CHUNK) {
            let Ok(waits) = queue.send(CheckQueued(some.to_vec())).await else { return };
            forget(&api, some.iter().zip(waits).filter(|(_, waits)| !waits).map(|(hash, _)| *hash));
        }
    }
}

fn forget(api: &Api, ids: impl IntoIterator<Item = Hash>) {
    let pool = &api.shared.pool;
    let known = ids.into_iter().filter_map(|id| pool.by_id(&id));
    known.for_each(|waiting| pool.forget(waiting.tx.tx_hash()));
}

/// Returns the timestamp of the latest block.
pub(super) fn time(api: &Api) -> u64 {
    api.shared.newest().map_or(0, |newest| newest.timestamp)
}

fn note(api: &Api, queued: &[Tx]) -> Result<(), StoreError> {
    let since = time(api);
    for raw in queued {
        let Ok(tx) = api.shared.senders.read(&raw.0) else { continue };
        let account = state::account(api.backend.as_ref(), tx.signer())?.unwrap_or(Account::EMPTY);
        if alloy_consensus::Transaction::nonce(tx.inner()) >= account.nonce {
            api.shared.pool.note(PendingTx { tx: tx.into(), id: raw.hash(), since });
        }
    }
    Ok(())
}
