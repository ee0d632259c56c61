//! Serves a full node from an [archive](crate::retention::archive), as one more peer. A member reads the blocks and
//! snapshots there that no other member has.
//!
//! The actor stands between the sync and the peer-to-peer actor, and handles the same messages. It asks one source, and
//! the other if the first fails or is slow. The follower verifies the replies of both alike.

mod reading;

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, Recipient, ResponseFuture};
use baton_messages::chain::{P2pData, P2pSignedHeader};
use baton_messages::cluster::{self, FetchBlocks, FetchedBlock};
use baton_messages::p2p::{
    FetchData, FetchError, FetchHead, FetchHeaders, FetchTrustedData, Fetched, ReportPeer,
};
use baton_messages::snapshot::{FetchChunk, FindSnapshots, NoChunk, Offer};
use baton_storage::Reader;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::select_ok;
use tokio::time::timeout;

use self::reading::Reading;
use crate::retention::archive::{Archive, Run};
use crate::support::ARCHIVE_PEER;

/// Time after which the second source is asked too.
const PATIENCE: Duration = Duration::from_secs(5);
/// Timeout of a whole request.
const REPLY_WITHIN: Duration = Duration::from_secs(60);

/// The reason why a node reads the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A member, or a full or light node, which prefers its peers.
    Follow,
    /// A restored sequencer, which prefers the archive. It is offered only the archive's snapshots.
    Restore,
    /// The last check before a takeover. `FetchHead` fails unless the archive replies, and a peer if `needs_peer`.
    Confirm { needs_peer: bool },
}

/// The ports of the peer-to-peer actor.
#[derive(Clone, Debug)]
pub struct Peers {
    pub head: Recipient<FetchHead>,
    pub headers: Recipient<FetchHeaders>,
    pub data: Recipient<FetchData>,
    pub report: Recipient<ReportPeer>,
    pub snapshots: Option<(Recipient<FindSnapshots>, Recipient<FetchChunk>)>,
}

#[derive(Debug)]
pub struct ArchiveSource {
    reading: Rc<Reading>,
    purpose: Purpose,
    peers: Option<Peers>,
}

impl ArchiveSource {
    /// Creates the actor. It hashes what it reads, so it belongs on a thread of its own.
    #[must_use]
    pub fn new(archive: Archive, purpose: Purpose, peers: Option<Peers>, reader: Reader) -> Self {
        Self { reading: Rc::new(Reading::new(archive, reader, purpose != Purpose::Follow)), purpose, peers }
    }

    /// Returns the first success of the two sources, or `timeout_error`.
    fn either<T: 'static, E: 'static>(
        &self,
        peers: impl Future<Output = Result<T, E>> + 'static,
        archive: impl Future<Output = Result<T, E>> + 'static,
        timeout_error: E,
    ) -> ResponseFuture<Result<T, E>> {
        let peers = peers.boxed_local();
        let archive = archive.boxed_local();
        let prefers_peers = self.purpose == Purpose::Follow || self.reading.is_suspect();
        let (mut first, second) = if prefers_peers { (peers, archive) } else { (archive, peers) };
        let reply = async move {
            match timeout(PATIENCE, &mut first).await {
                Ok(Ok(found)) => Ok(found),
                Ok(Err(_)) => second.await,
                Err(_) => select_ok([first, second]).await.map(|(found, _)| found),
            }
        };
        Box::pin(async move { timeout(REPLY_WITHIN, reply).await.unwrap_or(Err(timeout_error)) })
    }
}

/// Sends a request to the peers, or returns `absent`.
async fn ask<M>(link: Option<Recipient<M>>, request: M, absent: M::Result) -> M::Result
where
    M: Message<Result: Send> + Send + 'static,
{
    match link {
        Some(link) => link.send(request).timeout(REPLY_WITHIN).await.unwrap_or(absent),
        None => absent,
    }
}

fn timeout_error() -> FetchError {
    FetchError::Failed("the archive does not reply".to_owned())
}

impl Actor for ArchiveSource {
    type Context = Context<Self>;
}

impl Handler<FetchHead> for ArchiveSource {
    type Result = ResponseFuture<Result<Fetched<P2pSignedHeader>, FetchError>>;

    fn handle(&mut self, request: FetchHead, _: &mut Context<Self>) -> Self::Result {
        let peers =
            ask(self.peers.as_ref().map(|peers| peers.head.clone()), request, Err(FetchError::NoPeers));
        let reading = self.reading.clone();
        let purpose = self.purpose;
        Box::pin(async move {
            let is_strict = matches!(purpose, Purpose::Confirm { .. });
            let mut newest = pin!(reading.newest(is_strict));
            let (peers, archived) = match futures::join!(peers, timeout(PATIENCE, &mut newest)) {
                (peers @ Err(_), Err(_)) if !is_strict => (peers, timeout(REPLY_WITHIN, newest).await),
                both => both,
            };
            match (purpose, peers, archived.unwrap_or_else(|_| Err(timeout_error()))) {
                (Purpose::Confirm { .. }, _, Err(error)) => Err(error),
                (Purpose::Confirm { needs_peer: true }, Err(_), _) => Err(FetchError::Failed(
                    "a full node can be seconds ahead of the archive: add it to p2p.peers or, if none is left, set \
                     archive.restore_without_peers"
                        .to_owned(),
                )),
                // A header that gives no reason to wait must not count as the peer's reply.
                (Purpose::Confirm { needs_peer: true }, peers, Ok(Some(newest))) if reading.is_stored(&newest.item) => peers,
                (_, peers, Ok(Some(newest))) => Ok(peers.into_iter().flatten().chain([newest]).collect()),
                (_, peers, Ok(None) | Err(_)) => peers,
            }
        })
    }
}

impl Handler<FetchHeaders> for ArchiveSource {
    type Result = ResponseFuture<Result<Fetched<P2pSignedHeader>, FetchError>>;

    fn handle(&mut self, request: FetchHeaders, _: &mut Context<Self>) -> Self::Result {
        let peers =
            ask(self.peers.as_ref().map(|peers| peers.headers.clone()), request, Err(FetchError::NoPeers));
        self.either(
            peers,
            self.reading.clone().items(request.from, request.count, Run::header),
            timeout_error(),
        )
    }
}

impl Handler<FetchData> for ArchiveSource {
    type Result = ResponseFuture<Result<Fetched<P2pData>, FetchError>>;

    fn handle(&mut self, request: FetchData, _: &mut Context<Self>) -> Self::Result {
        let peers =
            ask(self.peers.as_ref().map(|peers| peers.data.clone()), request, Err(FetchError::NoPeers));
        self.either(
            peers,
            self.reading.clone().items(request.from, request.count, Run::data),
            timeout_error(),
        )
    }
}

impl Handler<FetchTrustedData> for ArchiveSource {
    type Result = ResponseFuture<Fetched<P2pData>>;

    fn handle(&mut self, request: FetchTrustedData, _: &mut Context<Self>) -> Self::Result {
        Box::pin(self.reading.clone().items(request.height, 1, Run::data).map(Result::unwrap_or_default))
    }
}

impl Handler<ReportPeer> for ArchiveSource {
    type Result = ();

    fn handle(&mut self, report: ReportPeer, _: &mut Context<Self>) {
        match &self.peers {
            _ if *report.peer.0 == *ARCHIVE_PEER => self.reading.suspect(&report.reason),
            Some(peers) => peers.report.do_send(report),
            None => {}
        }
    }
}

impl Handler<FindSnapshots> for ArchiveSource {
    type Result = ResponseFuture<Vec<Offer>>;

    fn handle(&mut self, request: FindSnapshots, _: &mut Context<Self>) -> Self::Result {
        let link = match self.purpose {
            Purpose::Restore => None,
            _ => self.peers.clone().and_then(|peers| peers.snapshots).map(|(find, _)| find),
        };
        let archived = timeout(PATIENCE * 2, self.reading.clone().offers(request.from));
        Box::pin(async move {
            let (peers, archived) = futures::join!(ask(link, request, vec![]), archived);
            [peers, archived.unwrap_or_default()].concat()
        })
    }
}

impl Handler<FetchChunk> for ArchiveSource {
    type Result = ResponseFuture<Result<Bytes, NoChunk>>;

    fn handle(&mut self, request: FetchChunk, _: &mut Context<Self>) -> Self::Result {
        let none = NoChunk { height: request.height, index: request.index };
        let link = self.peers.clone().and_then(|peers| peers.snapshots).map(|(_, fetch)| fetch);
        // The archive has no holds, and would count the chunk as lost.
        if request.is_renewal() {
            return Box::pin(ask(link, request, Err(none)));
        }
        let archived = self.reading.clone().chunk(request).map(move |chunk| chunk.ok_or(none));
        self.either(ask(link, request, Err(none)), archived, none)
    }
}

/// Replies `Missing` if the archive lacks the block, and `Nobody` if it cannot be read.
impl Handler<FetchBlocks> for ArchiveSource {
    type Result = ResponseFuture<Result<Vec<FetchedBlock>, cluster::FetchError>>;

    fn handle(&mut self, request: FetchBlocks, _: &mut Context<Self>) -> Self::Result {
        Box::pin(self.reading.clone().blocks(request))
    }
}
