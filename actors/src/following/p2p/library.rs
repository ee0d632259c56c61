//! Serves stored headers and block data to peers.
//!
//! Only signed and executed blocks are served (P10). Every block below the tip counts as executed, because
//! the proposer executed it before building the tip. A member serves the tip itself once the member has
//! executed it. Full and light nodes serve all their blocks, because the proposer has already published them.
//!
//! Replies are contiguous and bounded in size. If a reply is cut short, the peer requests the rest.

use std::collections::HashMap;

use baton_messages::chain::{P2pData, P2pSignedHeader, SignedHeader, Signer};
use baton_messages::command::Lane;
use baton_messages::signer::MAX_UNSIGNED_TAIL;
use baton_messages::types::{Hash, Height};
use baton_messages::wire::exchange::{HeaderRequest, HeaderResponse, MAX_AMOUNT, MAX_MESSAGE};
use baton_messages::wire::p2p::Service;
use baton_storage::{MAX_SIGNERS, Reader, StoreError};
use bytes::Bytes;

/// Maximum size of a reply, in bytes. A single larger item is still served if it fits in a message.
const MAX_ANSWER: usize = 4 << 20;
/// Framing overhead of one response, in bytes.
const RESPONSE_FRAME: usize = 16;
/// Number of recent blocks whose data can be requested by hash.
const HASH_INDEX_DEPTH: u64 = 512;
/// Maximum number of block bodies read for one request by hash.
const MAX_READS_PER_HASH: usize = 4;

/// The blocks that this node can serve.
#[derive(Debug)]
pub struct ServedBlocks {
    reader: Reader,
    /// The configured key and those learned from headers, in addition to the store's table of keys.
    signers: Vec<Signer>,
    /// The highest block that this node has executed.
    executed: Height,
    hashes: Hashes,
}

/// Index from data hash to height for a range of recent blocks.
///
/// The index is built lazily: each request by hash reads a few more block bodies, and no body is read twice.
/// This per-request limit also bounds the cost of a request for an unknown hash.
#[derive(Debug, Default)]
struct Hashes {
    heights: HashMap<Hash, Height>,
    /// The inclusive range of indexed blocks.
    read: Option<(Height, Height)>,
}

impl Hashes {
    /// Returns the next block to index: new blocks first, then older ones in descending order.
    fn next(&self, newest: Height, lowest: Height) -> Option<Height> {
        match self.read {
            Some((_, last)) if last < newest && newest.0 - last.0 <= HASH_INDEX_DEPTH => Some(last.next()),
            Some((first, last)) if last >= newest => (first > lowest).then(|| first.previous()),
            _ => Some(newest),
        }
    }

    /// Records the data hash of a block.
    fn insert_hash(&mut self, hash: Hash, height: Height) {
        self.heights.insert(hash, height);
    }

    /// Extends the indexed range to include this block.
    fn was_read(&mut self, height: Height) {
        self.read = match self.read {
            Some((first, last)) if height == last.next() => Some((first, height)),
            Some((first, last)) if height.next() == first => Some((height, last)),
            // The chain has advanced far beyond the indexed range, so start a new range.
            _ => Some((height, height)),
        };
        if self.heights.len() as u64 > 2 * HASH_INDEX_DEPTH {
            let lowest = Height(height.0.saturating_sub(HASH_INDEX_DEPTH));
            self.heights.retain(|_, known| *known >= lowest);
            self.read = self.read.map(|(first, last)| (first.max(lowest), last));
        }
    }
}

impl ServedBlocks {
    /// Creates the set of servable blocks for a store. The signer's public key may still be unknown.
    #[must_use]
    pub fn new(reader: Reader, signer: Signer) -> Self {
        Self { reader, signers: vec![signer], executed: Height(0), hashes: Hashes::default() }
    }

    /// Records that this node has executed up to `height`.
    pub fn executed(&mut self, height: Height) {
        // Never lower this height, even after an engine rollback, because the blocks may already have been
        // served.
        self.executed = self.executed.max(height);
    }

    /// Takes the public key of the tip's proposer from a valid header, if the key is still unknown.
    pub fn learn(&mut self, signed: &SignedHeader) {
        let address = &signed.signer.address;
        if self.signer_of(address).is_none()
            && signed.header.proposer_address == *address
            && self.reader.tip_proposer().is_ok_and(|proposer| proposer == *address)
            && self.signers.len() < MAX_SIGNERS
        {
            self.signers.push(signed.signer.clone());
        }
    }

    /// Returns whether the public key of the tip's proposer is known. Headers contain their key and cannot be served
    /// without it.
    #[must_use]
    pub(crate) fn knows_signer(&self) -> bool {
        self.reader.tip_proposer().is_ok_and(|proposer| self.signer_of(&proposer).is_some())
    }

    fn signer_of(&self, address: &[u8]) -> Option<Signer> {
        let own = self.signers.iter().find(|signer| signer.address == address && !signer.pub_key.is_empty());
        own.cloned().or_else(|| self.reader.signer_of(address))
    }

    /// Returns the signed header at a height, if its signature and its public key are known.
    fn signed(&self, height: Height) -> Result<Option<SignedHeader>, StoreError> {
        let Some(signed) = self.reader.signed_header(height, &Signer::default())? else { return Ok(None) };
        Ok(self.signer_of(&signed.header.proposer_address).map(|signer| SignedHeader { signer, ..signed }))
    }

    /// Returns the highest block that can be served, if any.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn newest(&self) -> Result<Option<Height>, StoreError> {
        let tip = self.reader.tip().height;
        let headers_only = self.reader.is_headers_only();
        // A full or light node serves its tip even before executing it, because the proposer has already
        // published that block (P10). The node must not withhold the tip. The requester may be a sequencer
        // that checks the chain's height before it signs the next block.
        let given = if self.reader.follow().is_some() { tip } else { self.executed };
        let mut height = given.max(tip.previous()).min(tip);
        let lowest = Height(height.0.saturating_sub(MAX_UNSIGNED_TAIL)).max(self.reader.initial_height());
        while height >= lowest {
            if self.signed(height)?.is_some() && (headers_only || self.reader.block(height)?.is_some()) {
                return Ok(Some(height));
            }
            height = height.previous();
        }
        Ok(None)
    }

    /// Returns the signed header at a height, with its DA height hint.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn header(&self, height: Height) -> Result<Option<P2pSignedHeader>, StoreError> {
        let Some(signed) = self.signed(height)? else { return Ok(None) };
        Ok(Some(P2pSignedHeader { signed, da_height_hint: self.hint(Lane::Header, height)? }))
    }

    /// Returns the block data at a height, with its DA height hint.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn data(&self, height: Height) -> Result<Option<P2pData>, StoreError> {
        let Some(block) = self.reader.block(height)? else { return Ok(None) };
        let data = block.data().clone();
        Ok(Some(P2pData { data, da_height_hint: self.hint(Lane::Data, height)? }))
    }

    fn hint(&self, lane: Lane, height: Height) -> Result<u64, StoreError> {
        Ok(self.reader.da_height(lane, height)?.map_or(0, |height| height.0))
    }

    /// Returns the reply to a request. `None` means that the request is refused by resetting its stream, as
    /// in ev-node.
    pub fn answer(
        &mut self,
        service: Service,
        request: &HeaderRequest,
    ) -> Result<Option<Vec<HeaderResponse>>, StoreError> {
        let Some(newest) = self.newest()? else { return Ok(None) };
        match request {
            HeaderRequest::Head => self.range(service, newest, newest).map(Some),
            HeaderRequest::Range { from, amount } => {
                let last = from.0.checked_add(*amount).and_then(|end| end.checked_sub(1));
                match last {
                    Some(last) if (1..=MAX_AMOUNT).contains(amount) => {
                        self.range(service, *from, newest.min(Height(last))).map(Some)
                    }
                    _ => Ok(None),
                }
            }
            HeaderRequest::ByHash(hash) => {
                let found = match <[u8; 32]>::try_from(&hash[..]) {
                    Ok(hash) => self.height_of(service, Hash(hash), newest)?,
                    Err(_) => None,
                };
                match found {
                    Some(height) if height <= newest => self.range(service, height, height).map(Some),
                    None if service == Service::Headers => Ok(Some(vec![self.of_retired_key(hash)?])),
                    _ => Ok(Some(vec![HeaderResponse::not_found()])),
                }
            }
        }
    }

    /// Returns a header of a retired key that is at least as high as that key's deleted headers (P13).
    fn of_retired_key(&self, address: &[u8]) -> Result<HeaderResponse, StoreError> {
        if self.reader.pruned() == Height(0) || self.reader.tip_proposer()? == address {
            return Ok(HeaderResponse::not_found());
        }
        let mut kept = self.reader.rotations()?;
        kept.extend(self.signed(self.reader.first_header())?);
        kept.extend(self.signed(self.reader.first_height_with_body())?);
        kept.retain(|signed| signed.header.proposer_address == address && !signed.signer.pub_key.is_empty());
        Ok(match kept.into_iter().max_by_key(|signed| signed.header.height) {
            Some(signed) => {
                HeaderResponse::item(Bytes::from(P2pSignedHeader { signed, da_height_hint: 0 }.encode()))
            }
            None => HeaderResponse::not_found(),
        })
    }

    fn range(&self, service: Service, from: Height, last: Height) -> Result<Vec<HeaderResponse>, StoreError> {
        let mut responses = vec![];
        let mut bytes = 0;
        let mut height = from;
        // Each block's data contains the hash of the previous block's data. On a full node that started from
        // a snapshot, this hash may be wrong. If a block has a wrong hash, omit that block and all later ones
        // from the reply.
        let checks_links = self.reader.follow().is_some() && self.reader.has_lacked_blocks()?;
        let mut before = None;
        while height <= last {
            let item = match service {
                Service::Headers => self.header(height)?.map(|header| header.encode()),
                Service::Data => {
                    let data = self.data(height)?;
                    if checks_links && let Some(P2pData { data, .. }) = &data {
                        let link = data.metadata.as_ref().map(|metadata| &metadata.last_data_hash[..]);
                        if before.is_some_and(|before: Hash| link != Some(&before.0[..])) {
                            break;
                        }
                        before = Some(data.hash());
                    }
                    data.map(|data| data.encode())
                }
            };
            let Some(item) = item.filter(|item| item.len() + RESPONSE_FRAME <= MAX_MESSAGE) else { break };
            if bytes > 0 && bytes + item.len() > MAX_ANSWER {
                break;
            }
            bytes += item.len();
            responses.push(HeaderResponse::item(Bytes::from(item)));
            height = height.next();
        }
        if responses.is_empty() {
            responses.push(HeaderResponse::not_found());
        }
        Ok(responses)
    }

    fn height_of(
        &mut self,
        service: Service,
        hash: Hash,
        newest: Height,
    ) -> Result<Option<Height>, StoreError> {
        if service == Service::Headers {
            return self.reader.height_of(&hash);
        }
        let lowest = Height(newest.0.saturating_sub(HASH_INDEX_DEPTH)).max(self.reader.initial_height());
        let mut left = MAX_READS_PER_HASH;
        loop {
            if let Some(height) = self.hashes.heights.get(&hash) {
                return Ok(Some(*height));
            }
            let Some(next) = self.hashes.next(newest, lowest) else { return Ok(None) };
            if left == 0 {
                return Ok(None);
            }
            left -= 1;
            let Some(block) = self.reader.block(next)? else { return Ok(None) };
            self.hashes.insert_hash(block.data().hash(), next);
            // The data also contains the previous block's data hash, so index that too.
            if let Some(metadata) = &block.data().metadata
                && let Ok(before) = <[u8; 32]>::try_from(&metadata.last_data_hash[..])
            {
                self.hashes.insert_hash(Hash(before), next.previous());
            }
            self.hashes.was_read(next);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_index_reads_each_body_once_and_new_blocks_first() {
        let mut hashes = Hashes::default();
        let read = |hashes: &mut Hashes, newest, times| {
            let read = |_| {
                let next = hashes.next(Height(newest), Height(1))?;
                hashes.insert_hash(Hash::of(&next.0.to_be_bytes()), next);
                hashes.was_read(next);
                Some(next.0)
            };
            (0..times).filter_map(read).collect::<Vec<u64>>()
        };
        assert_eq!(read(&mut hashes, 10, 3), [10, 9, 8]);
        assert_eq!(read(&mut hashes, 12, 4), [11, 12, 7, 6]);
        assert_eq!(read(&mut hashes, 12, 9), [5, 4, 3, 2, 1]);
        assert_eq!(read(&mut hashes, 12, 9), [] as [u64; 0]);
        assert_eq!(read(&mut hashes, 10_000, 2), [10_000, 9_999], "what lies between is of no interest");
        for newest in 10_001..20_000 {
            read(&mut hashes, newest, 1);
        }
        assert!(hashes.heights.len() as u64 <= 2 * HASH_INDEX_DEPTH + 1, "{}", hashes.heights.len());
    }
}
