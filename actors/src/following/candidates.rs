//! Buffer for pieces (headers and block data) that are not in the chain yet. A piece waits for earlier
//! blocks, or for the other piece of its block.
//!
//! The buffer is bounded. A piece that is too far ahead or does not fit is dropped. If it came from DA, its
//! DA height is recorded so that it can be read again when it is needed.
//!
//! Headers are validated before they are buffered. Data cannot be fully validated without its header, so
//! several data items may wait at one height. The header's data hash then selects the right one. Invalid data
//! therefore cannot block a height.
//!
//! A header in ev-node's legacy format can have a *twin*: a second encoding with the same signature but a
//! different hash (hazard H21). The parent hash in the next header determines which encoding belongs to the
//! chain.

use std::collections::BTreeMap;
use std::sync::Arc;

use baton_messages::chain::{Data, Header, Metadata, SignedHeader};
use baton_messages::follow::{Candidate, Origin, Piece};
use baton_messages::types::{DaHeight, Hash, Height, Timestamp};
use bytes::Bytes;

use crate::support::rules::is_empty;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum distance above the tip, in blocks.
    pub ahead: u64,
    /// Maximum in-memory size of all pieces, in bytes. The next block is accepted even above this limit.
    pub bytes: usize,
    /// Maximum number of different data items per height while the header is unknown. Each peer may supply
    /// one.
    pub per_height: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { ahead: 4096, bytes: 64 << 20, per_height: 4 }
    }
}

#[derive(Clone, Debug)]
struct HeaderAt {
    signed: Arc<SignedHeader>,
    hash: Hash,
    bytes: usize,
    from: Origin,
    da: Option<DaHeight>,
    /// Whether the header is signed in the legacy encoding. If so, the chain may contain its twin instead.
    may_have_a_twin: bool,
    /// DA height at which the twin was seen.
    twin_da: Option<DaHeight>,
}

#[derive(Clone, Debug)]
struct DataAt {
    data: Arc<Data>,
    commitment: Hash,
    bytes: usize,
    from: Origin,
    da: Option<DaHeight>,
    /// Whether the proposer has signed the data, including its metadata.
    is_signed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum InsertOutcome {
    New,
    /// The piece was already buffered.
    Known,
    /// The buffer has no room for the piece.
    Dropped,
    /// The data does not match the buffered header at its height.
    Foreign,
    /// The header is the twin of the buffered header. Only one of the two belongs to the chain.
    Twin,
    /// A conflicting header is buffered at this height. Contains that header and its origin.
    Fork(Arc<SignedHeader>, Origin),
}

/// A block whose header and data are both available.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ready {
    pub signed: Arc<SignedHeader>,
    pub hash: Hash,
    pub data: Arc<Data>,
    /// Origin of the header.
    pub from: Origin,
    /// Origin of the data. For an empty block, this is the origin of the header.
    pub data_from: Origin,
    /// DA height of the header, if it was seen on DA.
    pub header_da: Option<DaHeight>,
    /// DA height of the data, if it was seen on DA.
    pub data_da: Option<DaHeight>,
}

/// Position of the pieces that were read from DA and dropped, so that they can be read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Dropped {
    /// The lowest block height.
    height: Height,
    /// The lowest DA height.
    da: DaHeight,
}

/// Position of the pieces that were read from DA while their timestamp was still in the future.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Early {
    /// The lowest block height.
    height: Height,
    /// The lowest DA height.
    da: DaHeight,
    /// The earliest timestamp.
    time: Timestamp,
}

#[derive(Debug)]
pub(crate) struct Candidates {
    limits: Limits,
    headers: BTreeMap<Height, HeaderAt>,
    data: BTreeMap<Height, Vec<DataAt>>,
    bytes: usize,
    /// Number of buffered pieces per DA height.
    places: BTreeMap<DaHeight, usize>,
    dropped: Option<Dropped>,
    early: Option<Early>,
}

impl Candidates {
    /// Returns the lowest DA height of a piece that was dropped for lack of room, and will be read again.
    pub(crate) fn dropped_da(&self) -> Option<DaHeight> {
        self.dropped.map(|dropped| dropped.da)
    }

    #[must_use]
    pub(crate) const fn new(limits: Limits) -> Self {
        Self {
            limits,
            headers: BTreeMap::new(),
            data: BTreeMap::new(),
            bytes: 0,
            places: BTreeMap::new(),
            dropped: None,
            early: None,
        }
    }

    /// Returns whether the header with this height and hash is buffered.
    #[must_use]
    pub(crate) fn knows(&self, height: Height, hash: Hash) -> bool {
        self.headers.get(&height).is_some_and(|known| known.hash == hash)
    }

    /// Returns whether any header is buffered at this height.
    #[must_use]
    pub(crate) fn has_header(&self, height: Height) -> bool {
        self.headers.contains_key(&height)
    }

    /// Returns the buffered header at this height, with its hash and origin.
    #[must_use]
    pub(crate) fn header_of(&self, height: Height) -> Option<(Arc<SignedHeader>, Hash, Origin)> {
        let header = self.headers.get(&height)?;
        Some((header.signed.clone(), header.hash, header.from.clone()))
    }

    /// Returns the DA heights at which the buffered header and data of a block were seen.
    pub(crate) fn da_heights(&self, height: Height) -> (Option<DaHeight>, Option<DaHeight>) {
        let header = self.headers.get(&height).and_then(|header| header.da);
        (header, self.data.get(&height).into_iter().flatten().find_map(|data| data.da))
    }

    /// Returns the DA height of a buffered header or a dropped piece above `height`, if it is below `unread`.
    pub(crate) fn header_above(&self, height: Height, unread: DaHeight) -> Option<DaHeight> {
        let buffered = self.headers.range(height.next()..).filter_map(|(_, header)| header.da);
        let dropped = self.dropped.filter(|dropped| dropped.height > height).map(|dropped| dropped.da);
        buffered.chain(dropped).find(|place| *place < unread)
    }

    /// Returns the number of buffered pieces.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.headers.len() + self.data.values().map(Vec::len).sum::<usize>()
    }

    #[must_use]
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.headers.is_empty() && self.data.is_empty()
    }

    /// Returns the size of the buffered pieces, in bytes.
    #[must_use]
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether the buffer is at least half full. If so, a busy follower delays its replies to the
    /// actors that send pieces, which slows them down.
    #[must_use]
    pub(crate) fn is_half_full(&self) -> bool {
        self.bytes >= self.limits.bytes / 2 || self.headers.len() as u64 >= self.limits.ahead / 2
    }

    /// Adds a validated header above the tip.
    pub(crate) fn header(
        &mut self,
        tip: Height,
        signed: Arc<SignedHeader>,
        hash: Hash,
        from: Origin,
    ) -> InsertOutcome {
        let height = signed.header.height;
        if let Some(known) = self.headers.get_mut(&height) {
            let twin = known.hash != hash;
            if twin && known.signed.signature != signed.signature {
                return InsertOutcome::Fork(known.signed.clone(), known.from.clone());
            }
            let place = if twin { &mut known.twin_da } else { &mut known.da };
            if place.is_none() {
                *place = from.da();
                self.place(from.da());
            }
            return if twin { InsertOutcome::Twin } else { InsertOutcome::Known };
        }
        if height.0 > tip.0.saturating_add(self.limits.ahead) {
            return self.drop_it(height, &from);
        }
        let bytes = signed.weight();
        // Always accept the two headers after the tip. If the first header has a twin, the second header's
        // parent hash selects the right encoding.
        if height > tip.next().next() && !self.has_room(tip, height, bytes) {
            return self.drop_it(height, &from);
        }
        let da = from.da();
        self.place(da);
        self.bytes += bytes;
        // Drop data that arrived earlier and does not match this header.
        self.remove_data(height, |data| !belongs(&signed.header, &data.data, data.commitment));
        self.headers.insert(
            height,
            HeaderAt { signed, hash, bytes, from, da, may_have_a_twin: false, twin_da: None },
        );
        InsertOutcome::New
    }

    /// Marks the buffered header at this height as signed in the legacy encoding.
    pub(crate) fn may_have_a_twin(&mut self, height: Height) {
        if let Some(header) = self.headers.get_mut(&height) {
            header.may_have_a_twin = header.signed.header.twin().is_some();
        }
    }

    /// Resolves the encoding of the header at this height (hazard H21).
    ///
    /// If the child header references the twin, the twin replaces the buffered header. Returns `false` if the
    /// header may have a twin and its child is not buffered yet.
    pub(crate) fn settle(&mut self, height: Height) -> bool {
        let above =
            self.headers.get(&height.next()).map(|above| above.signed.header.last_header_hash.clone());
        let Some(header) = self.headers.get_mut(&height).filter(|header| header.may_have_a_twin) else {
            return true;
        };
        let Some(parent) = above else { return false };
        if let Some(twin) = header.signed.header.twin()
            && parent[..] == twin.hash().0
        {
            header.hash = twin.hash();
            let SignedHeader { signature, signer, .. } = SignedHeader::clone(&header.signed);
            header.signed = Arc::new(SignedHeader { header: twin, signature, signer });
            let bytes = header.signed.weight();
            self.bytes = self.bytes - header.bytes + bytes;
            header.bytes = bytes;
            std::mem::swap(&mut header.da, &mut header.twin_da);
        }
        header.may_have_a_twin = false;
        // The blob in the other encoding is not part of the chain, so forget its DA height.
        let discarded_da = header.twin_da.take();
        self.displace(discarded_da);
        true
    }

    /// Adds block data above the tip. Data from DA must have the proposer's signature.
    pub(crate) fn data(
        &mut self,
        tip: Height,
        height: Height,
        data: Arc<Data>,
        commitment: Hash,
        from: Origin,
    ) -> InsertOutcome {
        let is_signed = from.da().is_some();
        self.insert_data(tip, height, data, commitment, from, is_signed)
    }

    /// Adds block data above the tip. Data from DA that the proposer has not signed needs a buffered header.
    pub(crate) fn insert_data(
        &mut self,
        tip: Height,
        height: Height,
        data: Arc<Data>,
        commitment: Hash,
        from: Origin,
        is_signed: bool,
    ) -> InsertOutcome {
        if let Some(header) = self.headers.get(&height)
            && !belongs(&header.signed.header, &data, commitment)
        {
            return InsertOutcome::Foreign;
        }
        let same =
            |known: &&mut DataAt| known.commitment == commitment && known.data.metadata == data.metadata;
        if let Some(known) = self.data.get_mut(&height).and_then(|waiting| waiting.iter_mut().find(same)) {
            known.is_signed |= is_signed;
            if known.da.is_none() {
                known.da = from.da();
                self.place(from.da());
            }
            return InsertOutcome::Known;
        }
        if height.0 > tip.0.saturating_add(self.limits.ahead) {
            return self.drop_it(height, &from);
        }
        let bytes = data.weight();
        if !self.has_room(tip, height, bytes) {
            return self.drop_it(height, &from);
        }
        if !self.evict_to_fit(height, &from, is_signed) {
            // Unsigned data from DA lacks a place only beside other copies from DA with the same transactions.
            let is_copy = !is_signed && from.da().is_some();
            return if is_copy { InsertOutcome::Known } else { self.drop_it(height, &from) };
        }
        let da = from.da();
        self.data.entry(height).or_default().push(DataAt { data, commitment, bytes, from, da, is_signed });
        self.bytes += bytes;
        self.place(da);
        InsertOutcome::New
    }

    /// Makes room for another data item at this height, and returns whether that succeeded. Signed data may evict
    /// unsigned data, and any data from DA may evict a peer's.
    fn evict_to_fit(&mut self, height: Height, from: &Origin, is_signed: bool) -> bool {
        let Some(waiting) = self.data.get_mut(&height) else { return true };
        if from.da().is_none() && waiting.iter().any(|known| known.from == *from) {
            return false;
        }
        if waiting.len() < self.limits.per_height {
            return true;
        }
        if from.da().is_none() {
            return false;
        }
        let unsigned = waiting.iter().position(|known| known.da.is_none() || (is_signed && !known.is_signed));
        let Some(place) = unsigned else { return false };
        let evicted = waiting.swap_remove(place);
        self.forget(&evicted);
        true
    }

    /// Drops the data that peers supplied for `height` if it does not reference `last_data_hash`, the hash of
    /// the tip's data. Such data can never be stored, and it occupies space that valid data needs.
    ///
    /// Returns the origins of the dropped data, so that the caller can report them. Origins of empty data are
    /// omitted, because an honest node may have derived that data from the header.
    pub(crate) fn drop_unlinked(&mut self, height: Height, last_data_hash: &Bytes) -> Vec<Origin> {
        let unlinked =
            self.remove_data(height, |data| data.da.is_none() && !links(&data.data, last_data_hash));
        unlinked.into_iter().filter(|data| !data.data.txs.is_empty()).map(|data| data.from).collect()
    }

    /// Returns the block at this height if both its header and its data are available.
    ///
    /// `last_data_hash` is the hash of the previous block's data. Data that references this hash is
    /// preferred. Other data is accepted only if the proposer has signed it.
    #[must_use]
    pub(crate) fn ready(&self, height: Height, last_data_hash: &Bytes) -> Option<Ready> {
        let header = self.headers.get(&height)?;
        let HeaderAt { signed, hash, from, da, .. } = header;
        let ready = |data: Arc<Data>, data_from: &Origin, data_da| Ready {
            signed: signed.clone(),
            hash: *hash,
            data,
            from: from.clone(),
            data_from: data_from.clone(),
            header_da: *da,
            data_da,
        };
        if is_empty(&signed.header.data_hash) {
            let header = &signed.header;
            let metadata = Metadata {
                chain_id: header.chain_id.clone(),
                height,
                time: header.time,
                last_data_hash: last_data_hash.clone(),
            };
            let data = Arc::new(Data { metadata: Some(metadata), txs: vec![] });
            return Some(ready(data, from, *da));
        }
        let waiting = self.data.get(&height)?;
        let linked = waiting.iter().find(|data| links(&data.data, last_data_hash));
        let chosen = linked.or_else(|| waiting.iter().find(|data| data.is_signed))?;
        let data_da = waiting.iter().find_map(|data| data.da);
        Some(ready(chosen.data.clone(), &chosen.from, data_da))
    }

    /// Like [`Self::ready`], but for use when the previous data hash is unknown. Accepts any data that
    /// matches the header's commitment.
    #[must_use]
    pub(crate) fn ready_unlinked(&self, height: Height) -> Option<Ready> {
        let waiting = self.data.get(&height)?;
        // Prefer data that the proposer has signed, then other data from DA.
        let waiting = waiting.iter().min_by_key(|data| (!data.is_signed, data.da.is_none()))?;
        let last_data_hash = waiting.data.metadata.as_ref().map(|metadata| metadata.last_data_hash.clone());
        self.ready(height, &last_data_hash?)
    }

    /// Like [`Self::ready`], but takes the transactions of any data from DA, and sets the link to `last_data_hash`.
    /// Copies with false links then cannot displace the real data.
    #[must_use]
    pub(crate) fn ready_relinked(&self, height: Height, last_data_hash: &Bytes) -> Option<Ready> {
        let mut ready = self.ready_unlinked(height).filter(|ready| ready.data_da.is_some())?;
        Arc::make_mut(&mut ready.data).metadata.as_mut()?.last_data_hash = last_data_hash.clone();
        Some(ready)
    }

    /// Returns the link in the data that the proposer has signed for this height, if its header is buffered.
    pub(crate) fn signed_link(&self, height: Height) -> Option<Bytes> {
        self.headers.get(&height)?;
        let signed = self.data.get(&height)?.iter().find(|data| data.is_signed)?;
        Some(signed.data.metadata.as_ref()?.last_data_hash.clone())
    }

    /// Returns the block at this height with the given link, whichever link its buffered data has.
    pub(crate) fn ready_with_link(&self, height: Height, last_data_hash: &Bytes) -> Option<Ready> {
        let mut ready = self.ready(height, last_data_hash).or_else(|| self.ready_unlinked(height))?;
        Arc::make_mut(&mut ready.data).metadata.as_mut()?.last_data_hash = last_data_hash.clone();
        Some(ready)
    }

    /// Returns the buffered headers that peers have sent.
    pub(crate) fn headers_of_peers(&self) -> Vec<Candidate> {
        let headers = self.headers.values().filter(|header| header.from.da().is_none());
        headers
            .map(|header| Candidate {
                piece: Piece::Header(header.signed.clone()),
                origin: header.from.clone(),
            })
            .collect()
    }

    /// Removes all pieces but the peers' data, which relies on no key. Returns the lowest DA height of the pieces that
    /// were removed or dropped.
    pub(crate) fn retire(&mut self) -> Option<DaHeight> {
        let lowest = self.lowest_da();
        let mut data = std::mem::take(&mut self.data);
        data.retain(|_, waiting| {
            waiting.retain(|data| data.da.is_none());
            !waiting.is_empty()
        });
        let bytes = data.values().flatten().map(|data| data.bytes).sum();
        *self = Self { data, bytes, ..Self::new(self.limits) };
        lowest
    }

    /// Removes all pieces up to and including the new tip.
    pub(crate) fn passed(&mut self, tip: Height) {
        while self.headers.first_key_value().is_some_and(|(height, _)| *height <= tip) {
            if let Some((_, header)) = self.headers.pop_first() {
                self.forget_header(&header);
            }
        }
        while self.data.first_key_value().is_some_and(|(height, _)| *height <= tip) {
            if let Some((_, waiting)) = self.data.pop_first() {
                for data in &waiting {
                    self.forget(data);
                }
            }
        }
    }

    /// Removes an invalid header, which makes room for the valid header at this height.
    pub(crate) fn reject(&mut self, height: Height) {
        if let Some(header) = self.headers.remove(&height) {
            self.forget_header(&header);
        }
    }

    /// Removes the data from this origin, because it does not match the header.
    pub(crate) fn reject_data(&mut self, height: Height, from: &Origin) {
        self.remove_data(height, |data| data.from == *from);
    }

    /// Removes and returns the data at this height that `is_unwanted` selects.
    fn remove_data(&mut self, height: Height, is_unwanted: impl Fn(&DataAt) -> bool) -> Vec<DataAt> {
        let Some(waiting) = self.data.remove(&height) else { return vec![] };
        let (removed, kept): (Vec<_>, Vec<_>) = waiting.into_iter().partition(is_unwanted);
        for data in &removed {
            self.forget(data);
        }
        if !kept.is_empty() {
            self.data.insert(height, kept);
        }
        removed
    }

    /// Records that a piece did not fit. A piece from DA is read again later.
    pub(crate) fn drop_it(&mut self, height: Height, from: &Origin) -> InsertOutcome {
        if let Some(da) = from.da() {
            let now = self.dropped.get_or_insert(Dropped { height, da });
            now.height = now.height.min(height);
            now.da = now.da.min(da);
        }
        InsertOutcome::Dropped
    }

    /// Records that a piece above the tip has a timestamp ahead of the local clock.
    pub(crate) fn not_yet(&mut self, height: Height, time: Timestamp, from: &Origin) {
        let Some(da) = from.da() else { return };
        let early = self.early.get_or_insert(Early { height, da, time });
        early.height = early.height.min(height);
        early.da = early.da.min(da);
        early.time = early.time.min(time);
    }

    /// Returns the DA height from which to reread early pieces, if a reread is due. A piece is *early* if its
    /// timestamp was still in the future when it was read.
    ///
    /// A reread is due in two cases:
    ///
    /// - The clock has reached the earliest timestamp of these pieces.
    /// - The next block needs one of these pieces, and `nothing_above` is true.
    ///
    /// `nothing_above` means that no stored block is still waiting for one of its pieces to appear at a later
    /// DA height.
    pub(crate) fn reread_early(
        &mut self,
        tip: Height,
        nothing_above: bool,
        now: Timestamp,
    ) -> Option<DaHeight> {
        let is_due = |early: &mut Early| early.time <= now || (nothing_above && early.height <= tip.next());
        self.early.take_if(is_due).map(|early| early.da)
    }

    /// Returns the DA height from which to reread dropped pieces, once the next block needs one of them.
    pub(crate) fn reread(&mut self, tip: Height) -> Option<DaHeight> {
        let next = tip.next();
        let header = self.headers.get(&next);
        // If the next header may have a twin, its child is needed too. The child's parent hash selects the
        // encoding.
        let unsettled = header.is_some_and(|header| header.may_have_a_twin);
        let lacks_above = unsettled && !self.headers.contains_key(&next.next());
        let lacks = header.is_none() || self.lacks_data(next);
        let is_due = |dropped: &mut Dropped| {
            (lacks && dropped.height <= next) || (lacks_above && dropped.height <= next.next())
        };
        self.dropped.take_if(is_due).map(|dropped| dropped.da)
    }

    /// Returns the lowest DA height of any piece that is buffered, was dropped, or arrived too early.
    #[must_use]
    pub(crate) fn lowest_da(&self) -> Option<DaHeight> {
        let waiting = self.places.first_key_value().map(|(da, _)| *da);
        let dropped = self.dropped.map(|dropped| dropped.da);
        waiting.into_iter().chain(dropped).chain(self.early.map(|early| early.da)).min()
    }

    /// Returns whether the header at this height is buffered without the data that it needs.
    pub(crate) fn lacks_data(&self, height: Height) -> bool {
        let header = self.headers.get(&height);
        header.is_some_and(|header| !is_empty(&header.signed.header.data_hash))
            && !self.data.contains_key(&height)
    }

    fn has_room(&mut self, tip: Height, height: Height, bytes: usize) -> bool {
        self.bytes + bytes <= self.limits.bytes || height == tip.next() || self.make_room(height, bytes)
    }

    /// Makes room for `bytes` more bytes by evicting data at heights greater than `below`, highest first.
    /// Returns `false` if that does not free enough room.
    fn make_room(&mut self, below: Height, bytes: usize) -> bool {
        while self.bytes + bytes > self.limits.bytes {
            let Some((height, waiting)) = self.data.pop_last() else { return false };
            if height <= below {
                self.data.insert(height, waiting);
                return false;
            }
            for data in &waiting {
                self.forget(data);
                self.drop_it(height, &data.da.map_or_else(|| data.from.clone(), Origin::Da));
            }
        }
        true
    }

    fn place(&mut self, da: Option<DaHeight>) {
        if let Some(da) = da {
            *self.places.entry(da).or_default() += 1;
        }
    }

    fn displace(&mut self, da: Option<DaHeight>) {
        let Some(da) = da else { return };
        if let Some(count) = self.places.get_mut(&da) {
            *count -= 1;
            if *count == 0 {
                self.places.remove(&da);
            }
        }
    }

    fn forget_header(&mut self, header: &HeaderAt) {
        self.bytes -= header.bytes;
        self.displace(header.da);
        self.displace(header.twin_da);
    }

    fn forget(&mut self, data: &DataAt) {
        self.bytes -= data.bytes;
        self.displace(data.da);
    }
}

/// Returns whether the data matches the header's commitment, chain ID, height and time.
pub(crate) fn belongs(header: &Header, data: &Data, commitment: Hash) -> bool {
    let matches_header = |metadata: &Metadata| {
        metadata.chain_id == header.chain_id
            && metadata.height == header.height
            && metadata.time == header.time
    };
    header.data_hash == commitment.0[..] && data.metadata.as_ref().is_none_or(matches_header)
}

/// Returns whether the data references `last_data_hash` as the hash of the previous data.
#[must_use]
pub fn links(data: &Data, last_data_hash: &Bytes) -> bool {
    data.metadata.as_ref().is_some_and(|metadata| metadata.last_data_hash == *last_data_hash)
}

#[cfg(test)]
mod tests;
