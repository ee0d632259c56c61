//! Transfer of an engine's history between peers. It shares the snapshot protocol and its limits.

use actix::{Addr, AsyncContext, Context, Handler, ResponseFuture};
use baton_messages::history::{FetchHistory, FetchedHistory, HistoryItem, HistorySource, ReadHistory};
use baton_messages::p2p::PeerId;
use baton_messages::snapshot::{SnapshotAnswer, SnapshotRequest};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tracing::debug;

use super::{Exchange, MAX_QUERIED_PEERS, P2p, ask};
use crate::support::history_pieces;

impl Exchange {
    pub(super) fn read_history(&self, wanted: ReadHistory) -> LocalBoxFuture<'static, SnapshotAnswer> {
        let Some(history) = &self.history else {
            return std::future::ready(SnapshotAnswer::History(vec![])).boxed_local();
        };
        let items = history.send(wanted).timeout(self.config.answer_within);
        items.map(|items| items.map_or(SnapshotAnswer::Busy, SnapshotAnswer::History)).boxed_local()
    }
}

impl Handler<FetchHistory> for P2p {
    type Result = ResponseFuture<Option<FetchedHistory>>;

    fn handle(&mut self, message: FetchHistory, ctx: &mut Context<Self>) -> Self::Result {
        let mut peers = self.snapshot_peers();
        let turns = usize::try_from(message.attempt).unwrap_or(0).checked_rem(peers.len());
        peers.rotate_left(turns.unwrap_or(0));
        peers.truncate(MAX_QUERIED_PEERS);
        Box::pin(fetch(ctx.address(), peers, message.wanted))
    }
}

async fn fetch(own: Addr<P2p>, peers: Vec<PeerId>, wanted: ReadHistory) -> Option<FetchedHistory> {
    for peer in peers {
        if let Some(items) = history_pieces::fetch(wanted, |wanted| request(&own, &peer, wanted)).await {
            return Some(FetchedHistory { source: HistorySource::Peer(peer), items });
        }
        debug!(%peer, from = wanted.from.0, "a peer lacks this history, or is busy");
    }
    None
}

async fn request(own: &Addr<P2p>, peer: &PeerId, wanted: ReadHistory) -> Option<Vec<HistoryItem>> {
    let answer = ask(own, peer, SnapshotRequest::History(wanted)).await.ok()?;
    match answer.inspect_err(|failure| debug!(%peer, ?failure, "a peer sent no history")).ok()? {
        SnapshotAnswer::History(items) => Some(items),
        SnapshotAnswer::Busy => Some(vec![]),
        SnapshotAnswer::Offers(_) | SnapshotAnswer::Chunk(_) | SnapshotAnswer::Rules(_) => None,
    }
}
