//! The log's record of a move, and the order in which blocks are posted again (ADR 92).

use baton_messages::codec::encode;
use baton_messages::command::Lane;
use baton_messages::da_move::{BlockRange, DaMove, PerLane, without};
use baton_messages::types::{Hash, Height};
use serde::de::DeserializeOwned;

use crate::backend::{Batch, Family, StoreError};
use crate::jobs::Kind;
use crate::namespaces::Namespaces;
use crate::reader::Reader;
use crate::records::{decode, meta};
use crate::store::Store;

impl Reader {
    /// Returns the log's record of the last move.
    #[must_use]
    pub fn da_move(&self) -> Option<DaMove> {
        let chain = self.chain();
        chain.facts.da_move.clone().or_else(|| chain.displaced.da_move.clone())
    }

    /// Returns this node's namespaces, in the form of the record.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    pub fn own_namespaces(&self) -> Result<Option<PerLane<Hash>>, StoreError> {
        Ok(self.noted::<Namespaces>(meta::NAMESPACES)?.map(|namespaces| namespaces.hashes()))
    }

    /// Returns the namespaces that this member has left, until the log has a record of a move.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    pub fn left_namespaces(&self) -> Result<Option<PerLane<Hash>>, StoreError> {
        Ok(self.noted::<Namespaces>(meta::LEFT_NAMESPACES)?.map(|namespaces| namespaces.hashes()))
    }

    /// Returns the last block that this full node has found in its former namespaces.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    pub fn left_namespaces_after(&self) -> Result<Option<Height>, StoreError> {
        self.noted(meta::LEFT_NAMESPACES_AFTER)
    }

    /// Returns the highest block that may be only at a former destination, if the archive or a peer has named it.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    pub fn last_moved(&self) -> Result<Option<Height>, StoreError> {
        self.noted(meta::LAST_MOVED)
    }

    /// Returns a lane's lost blocks, except those that a leader could not sign.
    pub(crate) fn signable_lost(&self, lane: Lane) -> Vec<BlockRange> {
        let lost = self.da_notes(lane).lost;
        match self.da_move() {
            Some(record) => without(&lost, record.unsigned.get(lane)),
            None => lost,
        }
    }

    /// Returns whether a block's blob is noted as lost.
    #[must_use]
    pub fn is_lost(&self, lane: Lane, height: Height) -> bool {
        self.da_notes(lane).lost.iter().any(|(from, to)| (*from..=*to).contains(&height))
    }

    /// Returns the lost blocks to post next, except those in `skipped`. All of them have the same proposer.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn next_repost(&self, lane: Lane, skipped: &[BlockRange]) -> Result<Option<BlockRange>, StoreError> {
        let lost = without(&self.da_notes(lane).lost, skipped);
        if lost.is_empty() {
            return Ok(None);
        }
        if let Some(record) = self.da_move() {
            // A repost from the middle of a recorded range would erase the DA height of the blocks below it.
            let first = record.first_recent();
            let first = self.range_begins(lane, first)?.unwrap_or(first);
            let recent = self.first_repost_of(lane, without(&lost, &[(Height(0), first.previous())]))?;
            if recent.is_some() {
                return Ok(recent);
            }
        }
        self.first_repost_of(lane, lost)
    }

    /// Returns the lowest of these blocks that this store can post again. All of them have the same proposer.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn first_repost_of(
        &self,
        lane: Lane,
        ranges: Vec<BlockRange>,
    ) -> Result<Option<BlockRange>, StoreError> {
        let Some((from, to)) = self.first_stored_of(lane, ranges)? else { return Ok(None) };
        Ok(Some((from, self.last_of_proposer(from, to)?)))
    }

    /// Returns the highest block, at most `to`, that has the proposer of block `from`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn last_of_proposer(&self, from: Height, to: Height) -> Result<Height, StoreError> {
        let proposer =
            |height: Height| self.header(height).map(|header| header.map(|header| header.proposer_address));
        let key = proposer(from)?;
        if proposer(to)? == key {
            return Ok(to);
        }
        // A key signs consecutive blocks, so a binary search finds its last one.
        let mut last = from;
        let mut beyond = to;
        while last.next() < beyond {
            let middle = Height(last.0.midpoint(beyond.0));
            if proposer(middle)? == key {
                last = middle;
            } else {
                beyond = middle;
            }
        }
        Ok(last)
    }

    fn noted<T: DeserializeOwned>(&self, key: &[u8]) -> Result<Option<T>, StoreError> {
        let bytes = self.inner.backend.get(Family::Meta, key);
        self.inner
            .report_err(bytes.and_then(|bytes| bytes.map(|bytes| decode("DA move", &bytes)).transpose()))
    }
}

impl Store {
    /// Durably sets [`Reader::last_moved`].
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    pub async fn note_last_moved(&self, height: Option<Height>) -> Result<(), StoreError> {
        if self.reader().last_moved()? == height {
            return Ok(());
        }
        let mut batch = Batch::default();
        match height {
            Some(height) => batch.put(Family::Meta, meta::LAST_MOVED, encode(&height)),
            None => batch.delete(Family::Meta, meta::LAST_MOVED),
        }
        self.inner.jobs.run(Kind::Other, batch, true).await
    }
}
