//! Transfers engine state snapshots between members, in chunks.

use baton_messages::holds::Receiver;
use baton_messages::snapshot::{FetchChunk, NoChunk, Offer};
use baton_messages::types::{Hash, Height};
use baton_ports::transport::transfer_time;
use bytes::Bytes;
use tracing::warn;

use super::Services;
use crate::consensus::members::denial::Denial;
use crate::consensus::members::question;
use crate::consensus::members::shared::ClusterState;

/// Maximum number of snapshots offered in one reply.
const MAX_OFFERS: usize = 4;

pub(crate) async fn find(shared: &ClusterState, from: Height) -> Vec<Offer> {
    let sources = shared.ranked(shared.others(), 0, |report| !report.witness);
    shared.ask_all(sources, &question::offers(from)).await.flat_map(|(_, offers)| offers).collect()
}

pub(crate) async fn fetch(shared: &ClusterState, message: FetchChunk) -> Result<Bytes, NoChunk> {
    let FetchChunk { height, index, hash, attempt } = message;
    // Allow more time with each attempt. Most chunks are about one megabyte, but a chunk with one large value
    // may be as large as a block.
    let expected = (2_usize << 20).saturating_mul(4_usize.saturating_pow(attempt.min(3)));
    let within = shared.times.request_timeout + transfer_time(expected);
    let question = question::chunk(height, index, hash).within(within);
    let sources = shared.ranked(shared.others(), attempt, |report| !report.witness);
    let chunk = shared.ask_any(sources, &question, |name, chunk| {
        if Hash::of(chunk.as_ref()?) != hash {
            warn!(%name, height = height.0, index, "a member sent another chunk than requested: trying the next");
            return None;
        }
        chunk
    });
    chunk.await.ok_or(NoChunk { height, index })
}

/// Serves a request for the list of this node's complete snapshots.
pub(crate) async fn offers(services: &Services, from: Height) -> Result<Vec<Offer>, Denial> {
    let Some(snapshots) = services.links.snapshots.clone() else { return Ok(vec![]) };
    Ok(services.read_disk(move || snapshots.serve_offers(from, MAX_OFFERS)).await?.unwrap_or_else(|error| {
        warn!(%error, "cannot read this node's snapshots: offering none");
        vec![]
    }))
}

/// Serves a request for one snapshot chunk.
pub(crate) async fn chunk(
    services: &Services,
    height: Height,
    index: u32,
    hash: Hash,
) -> Result<Option<Bytes>, Denial> {
    let Some(snapshots) = services.links.snapshots.clone() else { return Ok(None) };
    Ok(services
        .read_disk(move || snapshots.serve_chunk(Receiver::Member, height, index, hash))
        .await?
        .unwrap_or_else(|error| {
            warn!(%error, height = height.0, index, "cannot read a chunk of this node's snapshot");
            None
        }))
}
