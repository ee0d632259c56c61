//! Encoding of this node's blocks for gossip, including the recent blocks (the *tail*) that a new leader
//! gossips again.

use baton_messages::chain::{Block, P2pData, P2pSignedHeader, SignedHeader};
use baton_messages::p2p::NotPublished;
use baton_messages::types::{Grant, Height, Term};
use baton_messages::wire::p2p::{MAX_PUBSUB_RPC, Service};
use baton_storage::{Reader, StoreError};
use bytes::Bytes;

use super::library::ServedBlocks;

/// Upper bound on the bytes that a pubsub message adds to its payload.
pub(super) const ENVELOPE: usize = 1024;

/// Size in bytes at which no more blocks are added to the tail.
const MAX_TAIL: usize = 8 << 20;

/// Messages to publish in order. If a message was too large and had to be omitted, `too_large` holds its
/// size.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Messages {
    pub(super) messages: Vec<(Service, Bytes)>,
    pub(super) too_large: Option<usize>,
}

impl Messages {
    fn add(&mut self, service: Service, payload: Vec<u8>) {
        if payload.len() + ENVELOPE > MAX_PUBSUB_RPC {
            self.too_large = Some(payload.len() + ENVELOPE);
        } else {
            self.messages.push((service, payload.into()));
        }
    }
}

/// Selects and encodes the blocks to gossip.
#[derive(Debug)]
pub(super) struct Announcer {
    reader: Reader,
    /// Number of recent blocks to gossip again.
    tail: u64,
    /// The term in which the tail was last gossiped.
    announced_in: Option<Term>,
}

impl Announcer {
    pub(super) const fn new(reader: Reader, tail: u64) -> Self {
        Self { reader, tail, announced_in: None }
    }

    /// Checks that the grant is not from an earlier term.
    pub(super) fn check_grant(grant: Grant, term: Term) -> Result<(), NotPublished> {
        if grant.term < term {
            return Err(NotPublished::StaleGrant { grant, term });
        }
        Ok(())
    }

    /// Checks that the block is stored and that the signed header belongs to it.
    pub(super) fn check_block(&self, signed: &SignedHeader, block: &Block) -> Result<(), NotPublished> {
        let height = block.height();
        let hash = block.hash();
        let stored = self.reader.hash(height).map_err(|error| NotPublished::Network(error.to_string()))?;
        if stored != Some(hash) || signed.header.hash() != hash {
            return Err(NotPublished::NotCommitted { height, hash });
        }
        Ok(())
    }

    /// Encodes a block as a header message followed by a data message.
    pub(super) fn block(signed: &SignedHeader, block: &Block) -> Messages {
        let mut messages = Messages::default();
        // The block's DA height is not known yet.
        let header = P2pSignedHeader { signed: signed.clone(), da_height_hint: 0 };
        messages.add(Service::Headers, header.encode());
        messages.add(Service::Data, P2pData { data: block.data().clone(), da_height_hint: 0 }.encode());
        messages
    }

    /// Returns whether the tail still has to be gossiped under this grant, and marks it as gossiped.
    pub(super) fn is_tail_due(&mut self, grant: Grant) -> bool {
        self.announced_in.replace(grant.term) != Some(grant.term)
    }

    /// Encodes the tail: the newest blocks that this node can serve. If `below` is set, only blocks below
    /// that height count. Also returns the height of the tail's newest block.
    pub(super) fn tail(
        &self,
        library: &ServedBlocks,
        below: Option<Height>,
    ) -> Result<(Messages, Height), StoreError> {
        let mut messages = Messages::default();
        let Some(mut newest) = library.newest()? else { return Ok((messages, Height(0))) };
        newest = below.map_or(newest, |below| newest.min(below.previous()));
        let lowest = Height(newest.0.saturating_sub(self.tail - 1)).max(self.reader.initial_height());
        let mut blocks = vec![];
        let mut bytes = 0;
        let mut height = newest;
        while height >= lowest && bytes < MAX_TAIL {
            if let (Some(header), Some(data)) = (library.header(height)?, library.data(height)?) {
                let header = header.encode();
                let data = data.encode();
                bytes += header.len() + data.len();
                blocks.push((header, data));
            }
            height = height.previous();
        }
        for (header, data) in blocks.into_iter().rev() {
            messages.add(Service::Headers, header);
            messages.add(Service::Data, data);
        }
        Ok((messages, newest))
    }
}
