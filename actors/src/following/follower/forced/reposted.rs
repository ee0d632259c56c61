//! Judges a block that has reached DA after its descendants, because it was posted again (ADR 92).
//!
//! The DA height of such a block is no deadline, so a missing transaction may be in a later block. That block must be
//! stored, and must have been on DA within the grace. No block thus becomes final before the chain has the transaction.
//!
//! An epoch that ended before the chain reached its present namespaces has no deadline that the node can verify. Its
//! transactions may be in any stored block.

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::chain::{Data, SignedData};
use baton_messages::da::Namespace;
use baton_messages::epoch::Epoch;
use baton_messages::types::{DaHeight, Hash, Height, Timestamp, Tip, Tx};
use baton_storage::StoreError;
use futures::StreamExt;

use super::super::Follower;
use super::{EpochCheck, Error, IN_FLIGHT, YIELD_INTERVAL};
use crate::availability::da_network::decode_header;
use crate::availability::da_reader::DaReader;
use crate::following::candidates::belongs;
use crate::following::inclusion::UNKNOWN;

/// The check's knowledge about blocks that were posted out of order.
#[derive(Clone, Copy, Debug)]
pub(super) struct State {
    /// The namespaces of headers and data.
    namespaces: [Namespace; 2],
    /// The lowest DA height at which this run has read a header above the chain's first, under any key.
    later_header: Option<DaHeight>,
    /// The highest header that this run has read on DA, under any key.
    highest_header: Height,
    /// The block that completed the last such epoch. Epochs are included in order, so the next search begins there.
    last_match: Height,
    undecided: Option<Undecided>,
}

/// An epoch whose transactions may be in blocks that are not stored yet.
///
/// Anyone can forge that sign. The wait therefore ends with the first block that was made after it began.
#[derive(Clone, Copy, Debug)]
struct Undecided {
    epoch: Epoch,
    since: Timestamp,
    /// The block after which the epoch is checked again.
    height: Height,
}

/// The result of a search in later blocks.
#[derive(Clone, Copy, Debug)]
pub(super) enum Later {
    /// The chain has all transactions, up to this block.
    Found(Height),
    /// The blocks up to this height may have them, but are not stored yet.
    Unstored(Height),
    Absent,
}

/// The node's state when a check began.
#[derive(Clone, Copy, Debug)]
pub(super) struct View {
    pub(super) state: State,
    pub(super) tip: Tip,
    /// Whether DA has blocks that the node has not read.
    pub(super) is_reading: bool,
    /// The DA height of the chain's first header, until its inclusion is recorded.
    pub(super) initial_header: Option<DaHeight>,
}

impl State {
    pub(super) const fn new(namespaces: [Namespace; 2]) -> Self {
        Self {
            namespaces,
            later_header: None,
            highest_header: Height(0),
            last_match: Height(0),
            undecided: None,
        }
    }

    /// Records an outcome that is no omission.
    pub(super) fn record(&mut self, epoch: Epoch, later: Later, now: Timestamp) {
        match later {
            Later::Found(height) => self.last_match = height,
            Later::Unstored(height) => {
                let since = self.undecided_for(epoch).map_or(now, |undecided| undecided.since);
                self.undecided = Some(Undecided { epoch, since, height });
            }
            Later::Absent => {}
        }
    }

    fn undecided_for(&self, epoch: Epoch) -> Option<Undecided> {
        self.undecided.filter(|undecided| undecided.epoch == epoch)
    }
}

impl View {
    /// Returns whether another check of this epoch must wait for more blocks.
    pub(super) fn is_waiting(&self, epoch: Epoch) -> bool {
        let Some(undecided) = self.state.undecided_for(epoch) else { return false };
        self.may_wait(epoch) && (self.tip.height < undecided.height || self.is_reading)
    }

    fn may_wait(&self, epoch: Epoch) -> bool {
        self.state.undecided_for(epoch).is_none_or(|undecided| self.tip.time < undecided.since)
    }
}

impl Follower {
    /// Notes a header on DA, which need not be the proposer's.
    pub(in crate::following::follower) fn note_posted_header(&mut self, height: Height, place: DaHeight) {
        let Some(check) = &mut self.check else { return };
        let state = &mut check.reposted;
        state.highest_header = state.highest_header.max(height);
        if height > self.store.reader().initial_height() {
            state.later_header = Some(state.later_header.map_or(place, |known| known.min(place)));
        }
    }
}

impl EpochCheck {
    /// Looks for the missing transactions above the block that waits. `until` is the last DA height of the grace.
    pub(super) async fn search_later(
        &self,
        missing: &BTreeSet<Hash>,
        until: DaHeight,
    ) -> Result<Later, Error> {
        let later = if self.precedes_arrival()? {
            self.search_stored(missing.clone()).await?
        } else {
            self.search_on_time(missing, until).await?
        };
        Ok(match later {
            Later::Unstored(_) if !self.view.may_wait(self.wanted.epoch) => Later::Absent,
            later => later,
        })
    }

    /// Returns whether the epoch ended before the chain was moved into this node's namespaces.
    fn precedes_arrival(&self) -> Result<bool, StoreError> {
        let initial = self.reader.initial_height();
        let first = match self.reader.left_namespaces_after()? {
            Some(last) => last.next().max(initial),
            // A new node knows of no move, but a moved chain does not begin with its first block.
            None if self.begins_with_later_header()? => initial,
            None => return Ok(false),
        };
        let place = match self.recent.get(&first) {
            _ if first == self.wanted.height => self.wanted.da,
            Some(place) => *place,
            None => self.reader.present_place(first)?.unwrap_or(UNKNOWN),
        };
        Ok(self.wanted.epoch.end < place)
    }

    /// Returns whether a later header is in an earlier DA block than the chain's first header. The order in which
    /// this run has read them proves nothing, because it may have begun anywhere.
    fn begins_with_later_header(&self) -> Result<bool, StoreError> {
        let recorded = self.reader.present_header_place(self.reader.initial_height())?;
        let initial = recorded.or(self.view.initial_header);
        Ok(self.view.state.later_header.zip(initial).is_some_and(|(later, initial)| later < initial))
    }

    async fn search_stored(&self, mut missing: BTreeSet<Hash>) -> Result<Later, Error> {
        let View { state, tip, is_reading, .. } = self.view;
        let lowest = self.wanted.height.next().0;
        let start = state.last_match.min(tip.height).0.max(lowest);
        for height in (start..=tip.height.0).chain(lowest..start).map(Height) {
            let block = self.reader.block(height)?.ok_or(Error::NoBlock(height))?;
            for tx in block.txs() {
                missing.remove(&tx.hash());
            }
            if missing.is_empty() {
                return Ok(Later::Found(height));
            }
            if height.0.is_multiple_of(u64::from(YIELD_INTERVAL)) {
                tokio::task::yield_now().await;
            }
        }
        let is_behind = is_reading || state.highest_header > tip.height;
        Ok(if is_behind { Later::Unstored(state.highest_header) } else { Later::Absent })
    }

    /// Reads the chain's blobs from the epoch's start to the end of its grace.
    async fn search_on_time(&self, missing: &BTreeSet<Hash>, until: DaHeight) -> Result<Later, Error> {
        let namespaces = self.view.state.namespaces;
        let da = DaReader::new(&self.links.get, &namespaces, self.config.reply_within);
        let mut blocks = da.blocks(self.wanted.epoch.start.0.max(1)..=until.0, IN_FLIGHT);
        let mut on_time = OnTime::default();
        while let Some((_, blobs)) = blocks.next().await {
            for blob in blobs? {
                self.note_header(&blob.data, &mut on_time)?;
                if let Ok(signed) = SignedData::decode(&blob.data) {
                    self.note_data(&signed.data, missing, &mut on_time)?;
                }
            }
        }
        let last = on_time.txs.values().max().filter(|_| on_time.txs.len() == missing.len());
        Ok(match (last, on_time.unstored) {
            // A header commits to its ancestors, so none of them was made after the deadline.
            (Some(last), _) if *last <= on_time.header => Later::Found(*last),
            (_, Some(height)) => Later::Unstored(height),
            (_, None) => Later::Absent,
        })
    }

    fn note_header(&self, blob: &[u8], on_time: &mut OnTime) -> Result<(), StoreError> {
        let Some(header) = decode_header(blob) else { return Ok(()) };
        let is_higher = header.height > on_time.header && header.height <= self.view.tip.height;
        if is_higher && self.reader.hash(header.height)? == Some(header.hash()) {
            on_time.header = header.height;
        }
        Ok(())
    }

    fn note_data(
        &self,
        data: &Data,
        missing: &BTreeSet<Hash>,
        on_time: &mut OnTime,
    ) -> Result<(), StoreError> {
        let height = data.metadata.as_ref().map(|metadata| metadata.height);
        let Some(height) = height.filter(|height| *height > self.wanted.height) else { return Ok(()) };
        let owed: Vec<Hash> = data.txs.iter().map(Tx::hash).filter(|hash| missing.contains(hash)).collect();
        if owed.is_empty() {
            return Ok(());
        }
        if height > self.view.tip.height {
            on_time.unstored = on_time.unstored.max(Some(height));
        } else if self.reader.header(height)?.is_some_and(|header| belongs(&header, data, data.commitment()))
        {
            for hash in owed {
                let lowest = on_time.txs.entry(hash).or_insert(height);
                *lowest = height.min(*lowest);
            }
        }
        Ok(())
    }
}

/// The blobs that were on DA within an epoch's grace.
#[derive(Debug, Default)]
struct OnTime {
    /// The highest stored header.
    header: Height,
    /// For each missing transaction, the lowest stored block whose data has it.
    txs: BTreeMap<Hash, Height>,
    /// The highest block above the tip whose alleged data has a missing transaction.
    unstored: Option<Height>,
}
