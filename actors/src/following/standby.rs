//! Buffer for pieces that the node cannot authenticate yet: headers of other keys than the expected proposer's, and
//! data from DA that no buffered header commits to.
//!
//! Anyone can make such pieces. They therefore have their own limits, and the oldest piece is evicted first. Peers
//! send an evicted piece again on request. For pieces from DA, a *mark* records the DA height to read again.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::chain::{Data, Header};
use baton_messages::follow::{Candidate, DaRead, Piece};
use baton_messages::types::{DaHeight, Hash, Height, Timestamp};

use super::candidates::Limits;

/// Maximum number of marks. A further DA height shares the mark below it.
const MAX_MARKS: usize = 4096;
/// Maximum time by which a mark's expiry is ahead of the local clock. Without this limit, one blob with a distant
/// timestamp would hold the DA cursor for ever.
const MAX_MARK_LEAD: Duration = Duration::from_secs(600);

/// A piece's height, hash and DA height.
type Key = (Height, Hash, Option<DaHeight>);

#[derive(Debug)]
struct Item {
    candidate: Candidate,
    arrival: u64,
    bytes: usize,
    expiry: Timestamp,
}

/// A summary of the pieces from one DA height.
#[derive(Clone, Copy, Debug, Default)]
struct Mark {
    highest: Height,
    /// The latest timestamp. Block times never decrease, so no piece is needed once a later block is included.
    expiry: Timestamp,
    /// The expiry of pieces with distant timestamps. It is fixed, so that a reread does not extend it.
    limit: Option<Timestamp>,
    /// The height of the highest evicted header.
    evicted_headers: Height,
    /// The lowest and the highest height of evicted data.
    evicted_data: Option<(Height, Height)>,
}

#[derive(Debug)]
pub(crate) struct Standby {
    max_items: usize,
    max_bytes: usize,
    items: BTreeMap<Key, Item>,
    arrivals: BTreeMap<u64, Key>,
    bytes: usize,
    marks: BTreeMap<DaHeight, Mark>,
}

fn header_of(candidate: &Candidate) -> Option<&Header> {
    match &candidate.piece {
        Piece::Header(signed) | Piece::Checked(signed) => Some(&signed.header),
        Piece::Data(_) | Piece::Posted { .. } => None,
    }
}

impl Standby {
    /// Creates a buffer with half the bytes of the main buffer, whose limits are `limits`.
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            max_items: usize::try_from(limits.ahead.saturating_mul(2)).unwrap_or(usize::MAX),
            max_bytes: limits.bytes / 2,
            items: BTreeMap::new(),
            arrivals: BTreeMap::new(),
            bytes: 0,
            marks: BTreeMap::new(),
        }
    }

    /// Returns the size of the buffered pieces, in bytes.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a piece, and evicts the oldest pieces beyond the limits.
    pub(crate) fn insert(&mut self, candidate: Candidate, now: Timestamp) {
        let (height, time, hash, bytes) = match &candidate.piece {
            Piece::Header(signed) | Piece::Checked(signed) => {
                (signed.header.height, signed.header.time, signed.header.hash(), signed.weight())
            }
            Piece::Data(data) | Piece::Posted { data, .. } => {
                let Some(metadata) = &data.metadata else { return };
                (metadata.height, metadata.time, data.hash(), data.weight())
            }
        };
        let da = candidate.origin.da();
        let limit = now.plus(MAX_MARK_LEAD);
        let mut expiry = time;
        if let Some(da) = da {
            if time > limit {
                expiry = *self.mark(da, height, Timestamp(0)).limit.get_or_insert(limit);
            }
            self.mark(da, height, expiry);
        }
        let key = (height, hash, da);
        self.remove(&key);
        let arrival = self.arrivals.last_key_value().map_or(0, |(last, _)| last + 1);
        self.arrivals.insert(arrival, key);
        self.items.insert(key, Item { candidate, arrival, bytes, expiry });
        self.bytes += bytes;
        while (self.bytes > self.max_bytes || self.items.len() > self.max_items)
            && let Some((_, oldest)) = self.arrivals.pop_first()
        {
            self.evict(oldest);
        }
    }

    fn remove(&mut self, key: &Key) -> Option<Item> {
        let item = self.items.remove(key)?;
        self.arrivals.remove(&item.arrival);
        self.bytes -= item.bytes;
        Some(item)
    }

    fn evict(&mut self, key: Key) {
        let (Some(item), (height, _, Some(da))) = (self.remove(&key), key) else { return };
        let mark = self.mark(da, height, item.expiry);
        if header_of(&item.candidate).is_some() {
            mark.evicted_headers = mark.evicted_headers.max(height);
        } else {
            let (lowest, highest) = mark.evicted_data.unwrap_or((height, height));
            mark.evicted_data = Some((lowest.min(height), highest.max(height)));
        }
    }

    /// Returns a mark at or below `da`, extended to cover a piece with this height and expiry.
    fn mark(&mut self, mut da: DaHeight, height: Height, expiry: Timestamp) -> &mut Mark {
        let mut moved = None;
        if self.marks.len() >= MAX_MARKS {
            match self.marks.range(..=da).next_back() {
                Some((below, _)) => da = *below,
                None => moved = self.marks.pop_first().map(|(_, first)| first),
            }
        }
        let mark = self.marks.entry(da).or_insert(moved.unwrap_or_default());
        mark.highest = mark.highest.max(height);
        mark.expiry = mark.expiry.max(expiry);
        mark
    }

    fn at(&self, height: Height) -> impl Iterator<Item = (&Key, &Item)> {
        self.items.range((height, Hash::default(), None)..).take_while(move |(key, _)| key.0 == height)
    }

    /// Returns the buffered headers at a height.
    pub(crate) fn headers_at(&self, height: Height) -> impl Iterator<Item = &Header> {
        self.at(height).filter_map(|(_, item)| header_of(&item.candidate))
    }

    /// Returns the DA height of a buffered header above `height`, if it is below `unread`.
    pub(crate) fn header_above(&self, height: Height, unread: DaHeight) -> Option<DaHeight> {
        let above = self.items.range((height.next(), Hash::default(), None)..);
        let headers = above.filter(|(_, item)| header_of(&item.candidate).is_some());
        headers.filter_map(|(key, _)| key.2).find(|place| *place < unread)
    }

    /// Removes and returns the headers of a proposer, lowest first.
    pub(crate) fn take_headers(&mut self, proposer: &[u8]) -> Vec<Candidate> {
        let is_wanted = |item: &Item| {
            header_of(&item.candidate).is_some_and(|header| header.proposer_address == proposer)
        };
        let keys = self.items.iter().filter(|(_, item)| is_wanted(item)).map(|(key, _)| *key).collect();
        self.take(keys)
    }

    /// Removes and returns the data at a height that `is_wanted` selects.
    pub(crate) fn take_data(&mut self, height: Height, is_wanted: impl Fn(&Data) -> bool) -> Vec<Candidate> {
        let is_wanted =
            |item: &Item| matches!(&item.candidate.piece, Piece::Posted { data, .. } if is_wanted(data));
        let keys = self.at(height).filter(|(_, item)| is_wanted(item)).map(|(key, _)| *key).collect();
        self.take(keys)
    }

    fn take(&mut self, keys: Vec<Key>) -> Vec<Candidate> {
        keys.into_iter().filter_map(|key| self.remove(&key)).map(|item| item.candidate).collect()
    }

    /// Removes all pieces up to and including the tip.
    pub(crate) fn passed(&mut self, tip: Height) {
        while let Some(key) = self.items.keys().next().copied().filter(|key| key.0 <= tip) {
            self.remove(&key);
        }
    }

    /// Removes the lowest marks that no block needs after the one with this height and time.
    pub(crate) fn expire(&mut self, height: Height, time: Timestamp) {
        while self.marks.values().next().is_some_and(|mark| mark.highest <= height || mark.expiry < time) {
            self.marks.pop_first();
        }
    }

    /// Returns the lowest DA height of a piece that may still be needed.
    pub(crate) fn lowest_da(&self) -> Option<DaHeight> {
        self.marks.keys().next().copied()
    }

    /// Returns the lowest DA height of an evicted header above the tip.
    pub(crate) fn evicted_headers(&self, tip: Height) -> Option<DaHeight> {
        self.marks.iter().find(|(_, mark)| mark.evicted_headers > tip).map(|(da, _)| *da)
    }

    /// Returns the lowest DA height that may hold evicted data of a block.
    fn evicted_data(&self, height: Height) -> Option<DaHeight> {
        let covers = |mark: &Mark| mark.evicted_data.is_some_and(|(from, to)| (from..=to).contains(&height));
        self.marks.iter().find(|(_, mark)| covers(mark)).map(|(da, _)| *da)
    }

    /// Returns whether data that may still be needed was evicted.
    pub(crate) fn has_evicted_data(&self) -> bool {
        self.marks.values().any(|mark| mark.evicted_data.is_some())
    }
}

/// A search on DA for the data of one block whose header is known.
///
/// The data was either evicted or is not read yet. The search therefore alternates between both directions, and
/// doubles its radius each time. Its cost depends on the distance to the data, not on the length of a flood.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DataSearch {
    wanted: Option<Height>,
    /// The read position at which the search began.
    centre: DaHeight,
    /// The radius of the next reread, in DA heights. `None` once all earlier DA heights were read again.
    radius: Option<u64>,
}

impl DataSearch {
    const FIRST_RADIUS: u64 = 4;

    /// Returns the DA height from which to read again for the data of block `wanted`, if a reread is due.
    pub(crate) fn reread(
        &mut self,
        wanted: Option<Height>,
        read: DaRead,
        standby: &Standby,
    ) -> Option<DaHeight> {
        if wanted != self.wanted {
            *self = Self { wanted, centre: read.next, radius: Some(Self::FIRST_RADIUS) };
        }
        let (wanted, radius) = wanted.zip(self.radius)?;
        if read.next.0 <= self.centre.0.saturating_add(radius).min(read.head.0) {
            return None;
        }
        let lowest = standby.evicted_data(wanted).filter(|lowest| *lowest < self.centre)?;
        let from = DaHeight(self.centre.0.saturating_sub(radius)).max(lowest);
        self.radius = (from > lowest).then(|| radius.saturating_mul(2));
        Some(from)
    }
}

#[cfg(test)]
mod tests;
