//! Transfers old blocks between members.

use std::sync::atomic::Ordering;

use baton_messages::cluster::{FetchBlocks, FetchError, FetchedBlock};
use baton_messages::codec::MAX_BLOCK_BYTES;
use baton_messages::types::{Hash, Height};
use baton_ports::transport::{Class, transfer_time};
use baton_storage::{Reader, StoreError};
use tracing::warn;

use super::Services;
use crate::consensus::members::denial::Denial;
use crate::consensus::members::question;

/// Maximum size of the blocks in one reply, in bytes, regardless of the requested limit.
const MAX_FETCH: u64 = 4 << 20;

type Fetched = Result<Vec<FetchedBlock>, FetchError>;

pub(crate) async fn fetch(services: &Services, message: FetchBlocks) -> Fetched {
    let FetchBlocks { from, hash, max_bytes, down_to, attempt } = message;
    let shared = &services.cluster;
    let largest_fetched = &services.load.largest_fetched;
    // A reply contains at least one block, which may be very large. But a long timeout delays the
    // detection of a lost reply. The timeout therefore starts short. It grows with each failed attempt,
    // and with the size of the largest block fetched so far.
    let known = largest_fetched.load(Ordering::Relaxed).saturating_mul(2);
    let expected = (1_usize << 20).max(known).saturating_mul(4usize.saturating_pow(attempt));
    let within = shared.times.request_timeout + transfer_time(expected.min(MAX_BLOCK_BYTES));
    let question = question::blocks(from, hash, max_bytes as u64, down_to).within(within);
    let sources =
        shared.ranked(shared.others(), attempt, |report| (report.first_body..=report.tip).contains(&from));
    let blocks = shared.ask_any(sources, &question, |name, reply| {
        let blocks = reply.ok()?;
        if blocks.first().is_none_or(|first| first.block.hash() != hash) {
            warn!(%name, height = from.0, "a member sent another block than requested: trying the next");
            return None;
        }
        largest_fetched
            .fetch_max(blocks.iter().map(|fetched| fetched.block.tx_bytes()).max()?, Ordering::Relaxed);
        Some(blocks)
    });
    blocks.await.ok_or(FetchError::Nobody(from))
}

/// Serves a block fetch.
pub(crate) async fn answer(
    services: &Services,
    from: Height,
    hash: Hash,
    max_bytes: u64,
    down_to: Height,
) -> Result<Result<Fetched, StoreError>, Denial> {
    // Reserve space for the rest of the reply.
    let limit = services.cluster.transport.limit(Class::Bulk) as u64;
    let budget = max_bytes.min(MAX_FETCH).min(limit.saturating_sub(64 << 10));
    let reader = services.cluster.reader();
    let read = services.read_disk(move || read_down(&reader, from, hash, budget, down_to)).await?;
    if let Ok(Ok(blocks)) = &read {
        services.cluster.metrics.blocks_served.inc_by(blocks.len() as u64);
    }
    Ok(read)
}

/// Reads blocks in descending order, starting at the block with the given height and hash. Stops at the byte
/// budget, but always includes the first block.
fn read_down(
    reader: &Reader,
    from: Height,
    hash: Hash,
    budget: u64,
    down_to: Height,
) -> Result<Fetched, StoreError> {
    if reader.hash(from)? != Some(hash) {
        return Ok(Err(FetchError::Missing(from)));
    }
    let mut bytes = 0;
    let mut blocks = vec![];
    let mut height = from;
    while height >= down_to && height > Height(0) {
        let Some(block) = reader.block(height)? else { break };
        bytes += block.tx_bytes() as u64 + 1024;
        if bytes > budget && !blocks.is_empty() {
            break;
        }
        let signature = reader.signature(height)?;
        let da = reader.da_heights(height)?;
        blocks.push(FetchedBlock { block, signature, da });
        height = height.previous();
    }
    if blocks.is_empty() { Ok(Err(FetchError::Missing(from))) } else { Ok(Ok(blocks)) }
}
