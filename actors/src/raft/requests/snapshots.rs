//! Transfers engine state snapshots between members, in chunks.
//!
//! A member whose version does not support these requests denies them, and is treated as having no snapshots.

use std::sync::Arc;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::snapshot::{FetchChunk, FindSnapshots, NoChunk, Offer};
use baton_messages::types::{Hash, Height};
use bytes::Bytes;
use futures::future::join_all;
use tracing::{debug, warn};

use crate::blocking::blocking;
use crate::members::admit::Denial;
use crate::members::shared::ClusterState;
use crate::members::transport::Class;
use crate::members::transport::transfer_time;
use crate::members::wire::{Answer, Request};
use crate::raft::Raft;

/// Maximum number of snapshots offered in one reply.
const MAX_OFFERS: usize = 4;

impl Handler<FindSnapshots> for Raft {
    type Result = ResponseFuture<Vec<Offer>>;

    fn handle(&mut self, message: FindSnapshots, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { find(&shared, message.from).await })
    }
}

async fn find(shared: &Arc<ClusterState>, from: Height) -> Vec<Offer> {
    let pending =
        shared.ranked(shared.others(), 0, |report| !report.witness).into_iter().map(|member| async move {
            let name = member.name.clone();
            match shared
                .send_request(member, Class::Bulk, &Request::Offers { from }, shared.times.request_timeout)
                .await
            {
                Ok(Answer::Offers(offers)) => offers,
                Ok(_) => vec![],
                Err(error) => {
                    debug!(%name, %error, "a member offers no snapshots");
                    vec![]
                }
            }
        });
    join_all(pending).await.into_iter().flatten().collect()
}

impl Handler<FetchChunk> for Raft {
    type Result = ResponseFuture<Result<Bytes, NoChunk>>;

    fn handle(&mut self, message: FetchChunk, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { fetch(&shared, message).await })
    }
}

async fn fetch(shared: &Arc<ClusterState>, message: FetchChunk) -> Result<Bytes, NoChunk> {
    let FetchChunk { height, index, hash, attempt } = message;
    // Allow more time with each attempt. Most chunks are about one megabyte, but a chunk with one large value
    // may be as large as a block.
    let expected = (2_usize << 20).saturating_mul(4_usize.saturating_pow(attempt.min(3)));
    let within = shared.times.request_timeout + transfer_time(expected);
    for member in shared.ranked(shared.others(), attempt, |report| !report.witness) {
        let name = member.name.clone();
        let request = Request::Chunk { height, index, hash };
        match shared.send_request(member, Class::Bulk, &request, within).await {
            Ok(Answer::Chunk(Some(chunk))) if Hash::of(&chunk) == hash => return Ok(chunk),
            Ok(Answer::Chunk(None)) => debug!(%name, height = height.0, "a member has no such snapshot"),
            Ok(_) => {
                warn!(%name, height = height.0, index, "a member sent another chunk than requested: trying the next")
            }
            Err(error) => debug!(%name, %error, "cannot fetch a chunk from a member"),
        }
    }
    Err(NoChunk { height, index })
}

/// Serves a request for the list of this node's complete snapshots.
pub(crate) async fn offers(shared: &ClusterState, from: Height) -> Result<Answer, Denial> {
    let Some(snapshots) = shared.snapshots.clone() else { return Ok(Answer::Offers(vec![])) };
    let permit = shared.serving_blocks.clone().try_acquire_owned().map_err(|_| Denial::Busy)?;
    let found = blocking(shared.store.completion(), move || {
        let _permit = permit;
        snapshots.offers(from)
    });
    let mut offers = found.await.unwrap_or_else(|error| {
        warn!(%error, "cannot read this node's snapshots: offering none");
        vec![]
    });
    offers.truncate(MAX_OFFERS);
    Ok(Answer::Offers(offers))
}

/// Serves a request for one snapshot chunk.
pub(crate) async fn chunk(
    shared: &ClusterState,
    height: Height,
    index: u32,
    hash: Hash,
) -> Result<Answer, Denial> {
    let Some(snapshots) = shared.snapshots.clone() else { return Ok(Answer::Chunk(None)) };
    let permit = shared.serving_blocks.clone().try_acquire_owned().map_err(|_| Denial::Busy)?;
    let found = blocking(shared.store.completion(), move || {
        let _permit = permit;
        snapshots.chunk(height, index, hash)
    });
    let chunk = found.await.unwrap_or_else(|error| {
        warn!(%error, height = height.0, index, "cannot read a chunk of this node's snapshot");
        None
    });
    Ok(Answer::Chunk(chunk))
}
