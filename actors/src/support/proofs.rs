//! Fetches blocks from peers outside the order of the sync: those that verify a snapshot, and old ones.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, Recipient};
use baton_messages::chain::{Block, Data, Header, SignedHeader, Signer};
use baton_messages::history::GetEngineHistory;
use baton_messages::p2p::{FetchData, FetchError, FetchHeaders, FromPeer, Offence, PeerId, ReportPeer};
use baton_messages::settings::Rules;
use baton_messages::snapshot::RequireTrial;
use baton_messages::types::{Height, StateRoot};
use baton_storage::Completion;
use bytes::Bytes;

use super::blocking::blocking;
use super::rules::{is_empty, is_linked};

/// Timeout for a fetch, which may try several peers.
const REPLY_TIMEOUT: Duration = Duration::from_secs(65);

/// Number of false replies after which a snapshot is passed over in one search.
const MAX_FALSE_REPLIES: usize = 4;

/// An unverified block, with the peers that have sent its parts.
struct SentBlock {
    signed: SignedHeader,
    header_peer: PeerId,
    data: Data,
    data_peer: PeerId,
}

/// Links to the peers and the engine of a full node that downloads snapshots.
#[derive(Clone, Debug)]
pub struct Proofs {
    headers: Recipient<FetchHeaders>,
    data: Recipient<FetchData>,
    report: Recipient<ReportPeer>,
    history: Recipient<GetEngineHistory>,
    pub(crate) require_trial: Recipient<RequireTrial>,
}

impl Proofs {
    /// Returns the links to these actors.
    #[must_use]
    pub fn of<P, E>(peers: &Addr<P>, engine: &Addr<E>) -> Self
    where
        P: Actor<Context = Context<P>> + Handler<FetchHeaders> + Handler<FetchData> + Handler<ReportPeer>,
        E: Actor<Context = Context<E>> + Handler<GetEngineHistory> + Handler<RequireTrial>,
    {
        Self {
            headers: peers.clone().recipient(),
            data: peers.clone().recipient(),
            report: peers.clone().recipient(),
            history: engine.clone().recipient(),
            require_trial: engine.clone().recipient(),
        }
    }

    /// Returns whether the engine's snapshots may hold records of blocks, which are outside the state root.
    pub(crate) async fn needs_trial(&self) -> bool {
        !matches!(self.history.send(GetEngineHistory).timeout(REPLY_TIMEOUT).await, Ok(None))
    }

    /// Returns whether a trial of this header's block leaves nothing in the snapshot below it unverified.
    pub(crate) async fn trial_proves_all(&self, header: &Header) -> bool {
        let history = self.history.send(GetEngineHistory).timeout(REPLY_TIMEOUT).await;
        history.is_ok_and(|history| history.is_none_or(|history| history.root_proves_records(header.time)))
    }

    pub(crate) async fn own_rules(&self) -> Option<Rules> {
        Some(self.history.send(GetEngineHistory).timeout(REPLY_TIMEOUT).await.ok()??.rules())
    }

    /// Fetches the block of a trusted header, and the state root that the same key has signed after it.
    pub(crate) async fn trial(&self, header: &Header) -> Option<RequireTrial> {
        let root = self.root_after(header).await?;
        Some(RequireTrial::new(Block::shared(header.clone(), self.data_of(header).await?), root))
    }

    /// Returns whether the sources reply that they lack a block's data. A failed request is no such reply.
    pub(crate) async fn denies(&self, height: Height) -> bool {
        match self.data.send(FetchData { from: height, count: 1 }).timeout(REPLY_TIMEOUT).await {
            Ok(Ok(items)) => items.is_empty(),
            Ok(Err(FetchError::NotFound { .. } | FetchError::NoPeers)) => true,
            Ok(Err(_)) | Err(_) => false,
        }
    }

    /// Fetches the blocks from `from` to `to`, in ascending order. Checks only that each one's data fits its header.
    async fn signed_blocks(&self, from: Height, to: Height) -> Option<Vec<SentBlock>> {
        let mut blocks = vec![];
        let mut next = from;
        while next <= to {
            let count = to.0 - next.0 + 1;
            let (headers, data) = futures::join!(
                self.headers.send(FetchHeaders { from: next, count }).timeout(REPLY_TIMEOUT),
                self.data.send(FetchData { from: next, count }).timeout(REPLY_TIMEOUT),
            );
            let first = next;
            for (header, data) in headers.ok()?.ok()?.into_iter().zip(data.ok()?.ok()?) {
                let signed = &header.item.signed;
                if signed.header.height != next || signed.header.validate_data(&data.item.data).is_err() {
                    self.demote_peer(data.peer);
                    return None;
                }
                blocks.push(SentBlock {
                    signed: signed.clone(),
                    header_peer: header.peer,
                    data: data.item.data.clone(),
                    data_peer: data.peer,
                });
                next = next.next();
            }
            if next == first {
                return None;
            }
        }
        Some(blocks)
    }

    /// Fetches and verifies the ancestors of `above`, newest first and down to `first`, with their signatures.
    ///
    /// A peer that sends a false block is demoted, or the fastest liar would answer every attempt.
    pub(crate) async fn blocks_below(
        &self,
        mut above: Arc<Block>,
        first: Height,
        completion: Completion,
    ) -> Option<Vec<(Arc<Block>, Bytes, Signer)>> {
        let sent = self.signed_blocks(first, above.height().previous()).await?;
        let count = sent.len();
        let verify = move || {
            let mut blocks = vec![];
            for SentBlock { signed, header_peer, data, data_peer } in sent.into_iter().rev() {
                let is_parent = above.header().last_header_hash == signed.header.hash().0[..];
                if !is_parent || signed.verify_signer().is_err() {
                    return Err(header_peer);
                }
                let block = Block::shared(signed.header, data);
                // A false link, even in an empty block, would make the true blocks below it look false.
                if !is_linked(&block, &above) {
                    return Err(data_peer);
                }
                above = Arc::clone(&block);
                blocks.push((block, signed.signature, signed.signer));
            }
            Ok(blocks)
        };
        // The peer may have earned credit for each header and each body.
        let demote = |peer: PeerId| (0..=count).for_each(|_| self.demote_peer(peer.clone()));
        blocking(completion, verify).await.map_err(demote).ok()
    }

    async fn root_after(&self, header: &Header) -> Option<StateRoot> {
        for _ in 0..MAX_FALSE_REPLIES {
            let request = self.headers.send(FetchHeaders { from: header.height.next(), count: 1 });
            let FromPeer { peer, item } = request.timeout(REPLY_TIMEOUT).await.ok()?.ok()?.pop()?;
            let child = &item.signed.header;
            if child.last_header_hash == header.hash().0[..]
                && child.proposer_address == header.proposer_address
                && item.signed.verify_signer().is_ok()
            {
                return Some(StateRoot(child.app_hash.clone()));
            }
            self.demote_peer(peer);
        }
        None
    }

    async fn data_of(&self, header: &Header) -> Option<Data> {
        if is_empty(&header.data_hash) {
            return Some(Data::default());
        }
        for _ in 0..MAX_FALSE_REPLIES {
            let request = self.data.send(FetchData { from: header.height, count: 1 });
            let FromPeer { peer, item } = request.timeout(REPLY_TIMEOUT).await.ok()?.ok()?.pop()?;
            if header.validate_data(&item.data).is_ok() {
                return Some(Arc::unwrap_or_clone(item).data);
            }
            self.demote_peer(peer);
        }
        None
    }

    /// Returns the chain's header at height `from`, proved by the parent hashes from a `descendant` downwards.
    pub(crate) async fn ancestor(&self, descendant: Header, from: Height) -> Option<Header> {
        let count = descendant.height.0 - from.0;
        let fetched =
            self.headers.send(FetchHeaders { from, count }).timeout(REPLY_TIMEOUT).await.ok()?.ok()?;
        if fetched.len() as u64 != count {
            return None;
        }
        fetched.into_iter().try_rfold(descendant, |child, FromPeer { peer, item }| {
            if child.last_header_hash != item.signed.header.hash().0[..] {
                self.demote_peer(peer);
                return None;
            }
            Some(item.signed.header.clone())
        })
    }

    /// Lowers a peer's rank. At a rotation or a fork the peer is honest, so it is not banned.
    fn demote_peer(&self, peer: PeerId) {
        let reason = "a block that does not belong to the snapshot".to_owned();
        let report = ReportPeer { peer, offence: Offence::Useless, reason };
        // The first report only cancels the credit for the reply.
        self.report.do_send(report.clone());
        self.report.do_send(report);
    }
}
