//! Gossip validation on a cluster member.
//!
//! A member takes blocks only from the Raft log, and validates gossip only to forward it. Items up to the tip
//! are compared with the store. Headers above the tip must be signed with the key of the tip's proposer. A header of
//! another key waits until the log shows whether the key has changed.
//!
//! Two different headers at one height, both signed with that key, are a fork. The cluster never signs such a
//! pair, so the operator must be alerted.

use std::collections::BTreeMap;

use baton_messages::chain::{P2pData, P2pSignedHeader};
use baton_messages::p2p::{Item, Verdict};
use baton_messages::types::{Hash, Height};
use baton_storage::{Reader, StoreError};
use bytes::Bytes;
use tracing::warn;

use crate::support::log_throttle::LogThrottle;

/// The result of validating an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Judgement {
    /// The verdict on the item.
    Verdict(Verdict),
    /// The item is data whose header has not arrived yet, or may belong to a proposer that is not in the log yet.
    TooEarly,
    /// The sequencer's key signed two different headers at one height.
    Fork {
        height: Height,
        /// The hash of the header that is stored or arrived first.
        one: Hash,
        other: Hash,
    },
}

/// Maximum distance below the tip at which items are still forwarded, in blocks.
const MAX_BELOW_TIP: u64 = 64;
/// Maximum distance above the tip at which items are accepted, in blocks. The value is large because this
/// member may be far behind the leader.
const MAX_ABOVE_TIP: u64 = 100_000;
/// Maximum number of entries in each of the maps `ahead` and `forwarded`.
const MAX_REMEMBERED: usize = 4096;
/// Maximum number of data items forwarded per height. A header does not cover all of the data's metadata, so
/// several different data items can match the same header.
const DATA_VARIANTS: u8 = 4;

/// The items forwarded at one height.
#[derive(Clone, Copy, Debug, Default)]
struct Forwarded {
    header: bool,
    data: u8,
}

/// The gossip validator of a member.
#[derive(Debug)]
pub struct Judge {
    reader: Reader,
    /// The address of the tip's proposer.
    proposer: Bytes,
    /// The height of the highest header of another key.
    claimed: Height,
    retired_throttle: LogThrottle,
    /// Hash and data commitment of each signed header above the tip.
    ahead: BTreeMap<Height, (Hash, Bytes)>,
    /// The items already forwarded, by height. With this record, a re-encoded copy of an item is not
    /// forwarded again. Forwarding is costly, because each message goes to every peer.
    forwarded: BTreeMap<Height, Forwarded>,
}

impl Judge {
    /// Creates a validator for a store and its chain's proposer.
    #[must_use]
    pub fn new(reader: Reader, proposer: Bytes) -> Self {
        Self {
            reader,
            proposer,
            claimed: Height(0),
            retired_throttle: LogThrottle::default(),
            ahead: BTreeMap::new(),
            forwarded: BTreeMap::new(),
        }
    }

    /// Validates an item that has already passed the checks in `Intake`.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read. The item's validity is then unknown.
    pub fn judge(&mut self, item: &Item) -> Result<Judgement, StoreError> {
        let height = item.height();
        let tip = self.reader.tip().height;
        if height < self.reader.initial_height() {
            return Ok(Judgement::Verdict(Verdict::Reject));
        }
        if height.0.saturating_add(MAX_BELOW_TIP) < tip.0 || height.0 > tip.0.saturating_add(MAX_ABOVE_TIP) {
            return Ok(Judgement::Verdict(Verdict::Ignore));
        }
        let proposer = self.reader.tip_proposer()?;
        if proposer != self.proposer {
            self.proposer = proposer;
            // These headers are signed with the retired key. They must not suppress the new key's.
            for height in std::mem::take(&mut self.ahead).keys() {
                self.forwarded.remove(height);
            }
        }
        match item {
            Item::Header(header) => self.header(header, height),
            Item::Data(data) => self.data(data, height),
        }
    }

    fn header(&mut self, item: &P2pSignedHeader, height: Height) -> Result<Judgement, StoreError> {
        let header = &item.signed.header;
        let is_current = header.proposer_address == self.proposer;
        let stored = self.reader.header(height)?;
        if stored.as_ref().is_some_and(|stored| stored.proposer_address != header.proposer_address) {
            return Ok(Judgement::Verdict(Verdict::Reject));
        }
        if stored.is_none() && !is_current {
            self.claimed = self.claimed.max(height);
            return Ok(Judgement::TooEarly);
        }
        let other = header.hash();
        let known = match stored {
            Some(stored) => Some(stored.hash()),
            None => self.ahead.get(&height).map(|(hash, _)| *hash),
        };
        match known {
            Some(one) if one != other && !is_current => {
                let key = hex::encode(&header.proposer_address);
                if self.retired_throttle.should_log(&key) {
                    warn!(%height, key, "a retired key signed a second header for an old height: ignoring it; never use that key again");
                }
                return Ok(Judgement::Verdict(Verdict::Ignore));
            }
            Some(one) if one != other => return Ok(Judgement::Fork { height, one, other }),
            Some(_) => {}
            None => {
                self.ahead.insert(height, (other, header.data_hash.clone()));
                self.forget();
            }
        }
        let forwarded = self.forwarded(height);
        let verdict = if forwarded.header { Verdict::Ignore } else { Verdict::Accept };
        forwarded.header = true;
        Ok(Judgement::Verdict(verdict))
    }

    /// Returns the forwarding record for a height near the tip, and evicts old and excess records.
    fn forwarded(&mut self, height: Height) -> &mut Forwarded {
        let oldest = Height(self.reader.tip().height.0.saturating_sub(MAX_BELOW_TIP));
        self.forwarded = self.forwarded.split_off(&oldest);
        while self.forwarded.len() >= MAX_REMEMBERED && !self.forwarded.contains_key(&height) {
            self.forwarded.pop_last();
        }
        self.forwarded.entry(height).or_default()
    }

    /// Removes the headers at or below the tip from `ahead`. If too many headers remain, keeps the lowest
    /// ones, because they are needed first.
    fn forget(&mut self) {
        let tip = self.reader.tip().height;
        self.ahead = self.ahead.split_off(&tip.next());
        while self.ahead.len() > MAX_REMEMBERED {
            self.ahead.pop_last();
        }
    }

    fn data(&mut self, item: &P2pData, height: Height) -> Result<Judgement, StoreError> {
        let fits = match (self.reader.block(height)?, self.ahead.get(&height)) {
            (Some(block), _) => block.data().hash() == item.data.hash(),
            (None, Some((_, commitment))) => item.data.commitment().0 == commitment[..],
            (None, None) => return Ok(Judgement::TooEarly),
        };
        if !fits {
            // If a rotation is ahead, the header at this height may be the work of the retired key.
            let is_contested = height.min(self.claimed) > self.reader.tip().height;
            return Ok(if is_contested { Judgement::TooEarly } else { Judgement::Verdict(Verdict::Reject) });
        }
        let forwarded = self.forwarded(height);
        let verdict = if forwarded.data < DATA_VARIANTS { Verdict::Accept } else { Verdict::Ignore };
        forwarded.data = forwarded.data.saturating_add(1);
        Ok(Judgement::Verdict(verdict))
    }
}
