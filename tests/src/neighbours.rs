//! Fake peers that replace the peer-to-peer actor of a full or light node.
//!
//! An honest peer serves the chain from a store. An optional malicious peer serves forged headers and data.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use actix::{Actor, Context, Handler, MessageResult};
use baton_messages::chain::{P2pData, P2pSignedHeader, Signer};
use baton_messages::p2p::{
    FetchData, FetchError, FetchHead, FetchHeaders, Fetched, FromPeer, PeerId, ReportPeer,
};
use baton_messages::types::{Height, Tx};
use baton_storage::Reader;
use baton_wiring::wiring::PeerPorts;
use bytes::Bytes;

/// An actor that plays the honest and the malicious peer.
#[derive(Clone)]
pub struct Neighbours {
    reader: Reader,
    signer: Signer,
    /// The malicious peer forges the items at heights that are multiples of this number. It stops once the
    /// node has reported any peer.
    forge_every: Option<u64>,
    reported: Rc<RefCell<Vec<ReportPeer>>>,
}

impl Neighbours {
    /// Creates peers that serve the chain in `reader`. Items are forged at heights that are multiples of
    /// `forge_every`.
    #[must_use]
    pub fn of(reader: Reader, signer: Signer, forge_every: Option<u64>) -> Self {
        Self { reader, signer, forge_every, reported: Rc::default() }
    }

    /// Starts the actor and returns its ports.
    #[must_use]
    pub fn start_here(&self) -> PeerPorts {
        PeerPorts::of(&self.clone().start())
    }

    /// Returns the peer reports that the node has sent.
    #[must_use]
    pub fn reported(&self) -> Vec<ReportPeer> {
        self.reported.borrow().clone()
    }

    /// Returns the header at `height` in its gossip format.
    ///
    /// # Panics
    ///
    /// Panics if the chain has no signed header at this height.
    #[must_use]
    pub fn header(&self, height: Height) -> P2pSignedHeader {
        let signed = self.reader.signed_header(height, &self.signer).expect("readable").expect("signed");
        P2pSignedHeader { signed, da_height_hint: 0 }
    }

    /// Returns the block data at `height` in its gossip format.
    ///
    /// # Panics
    ///
    /// Panics if the chain has no block at this height.
    #[must_use]
    pub fn data(&self, height: Height) -> P2pData {
        let block = self.reader.block(height).expect("readable").expect("there");
        P2pData { data: block.data().clone(), da_height_hint: 0 }
    }

    fn should_forge(&self, height: u64) -> bool {
        self.reported.borrow().is_empty()
            && self.forge_every.is_some_and(|every| height.is_multiple_of(every))
    }

    fn range<T>(
        &self,
        from: Height,
        count: u64,
        item: impl Fn(Height) -> T,
        forge: impl Fn(T) -> T,
    ) -> Result<Fetched<T>, FetchError> {
        // The last block may not be signed yet.
        let last = self.reader.tip().height.previous().0.min(from.0 + count - 1);
        let given = (from.0..=last).map(|height| {
            let honest = item(Height(height));
            if self.should_forge(height) {
                FromPeer { peer: PeerId::from("liar"), item: Arc::new(forge(honest)) }
            } else {
                FromPeer { peer: PeerId::from("honest"), item: Arc::new(honest) }
            }
        });
        let given: Fetched<T> = given.collect();
        if given.is_empty() { Err(FetchError::NotFound { asked: 2 }) } else { Ok(given) }
    }
}

impl Actor for Neighbours {
    type Context = Context<Self>;
}

impl Handler<FetchHead> for Neighbours {
    type Result = MessageResult<FetchHead>;

    fn handle(&mut self, _: FetchHead, _: &mut Context<Self>) -> Self::Result {
        let newest = self.reader.tip().height.previous();
        MessageResult(self.range(newest, 1, |height| self.header(height), |header| header))
    }
}

impl Handler<FetchHeaders> for Neighbours {
    type Result = MessageResult<FetchHeaders>;

    fn handle(&mut self, request: FetchHeaders, _: &mut Context<Self>) -> Self::Result {
        let forge = |mut header: P2pSignedHeader| {
            header.signed.header.app_hash = Bytes::from_static(b"a lie");
            header
        };
        MessageResult(self.range(request.from, request.count, |height| self.header(height), forge))
    }
}

impl Handler<FetchData> for Neighbours {
    type Result = MessageResult<FetchData>;

    fn handle(&mut self, request: FetchData, _: &mut Context<Self>) -> Self::Result {
        let forge = |mut data: P2pData| {
            data.data.txs.push(Tx(Bytes::from_static(b"evil=1")));
            data
        };
        MessageResult(self.range(request.from, request.count, |height| self.data(height), forge))
    }
}

impl Handler<ReportPeer> for Neighbours {
    type Result = ();

    fn handle(&mut self, report: ReportPeer, _: &mut Context<Self>) {
        self.reported.borrow_mut().push(report);
    }
}
