//! The cluster's floor, and what a store gives up below it (ADR 81).

use std::ops::Bound;

use baton_messages::command::Lane;
use baton_messages::floor::{Floor, LostRange};
use baton_messages::types::Height;

use crate::backend::{Batch, Direction, Family, StoreError};
use crate::chain;
use crate::filler::Filler;
use crate::jobs::Kind;
use crate::reader::Reader;
use crate::records::{HeaderRecord, decode, key_number, meta, number_key, range_key};
use crate::rotations;
use crate::verdict::WINDOW;

/// Number of headers that one write deletes at most, and the number that justifies a write.
const MAX_HEADERS: usize = 1_024;
const MIN_HEADERS: u64 = 32;
/// Number of signatures among which a repost looks for its first header.
const SIGNATURES_PER_SEARCH: usize = 16;

impl Reader {
    /// Returns the log's record of the floor. Without a record, its heights are that of the chain's first block.
    #[must_use]
    pub fn floor_record(&self) -> Floor {
        let first = self.initial_height();
        let recorded = self.facts().floor.clone();
        recorded.unwrap_or_else(|| Floor { height: first, first_header: first, ..Floor::default() })
    }

    /// Returns whether the log records that the chain has an archive.
    #[must_use]
    pub fn has_archive(&self) -> bool {
        let chain = self.chain();
        chain.facts.has_archive.or(chain.displaced.has_archive) == Some(true)
    }

    /// Returns the height from which the cluster has every block. Outside a cluster, that is the initial height.
    #[must_use]
    pub fn floor(&self) -> Height {
        self.floor_record().height
    }

    /// Returns the height below which this store has deleted its headers, or the initial height.
    #[must_use]
    pub fn first_header(&self) -> Height {
        self.chain().first_header.max(self.initial_height())
    }

    /// Returns the lowest block that the Raft log refers to. Pruning stops below it.
    #[must_use]
    pub fn lowest_logged_block(&self) -> Option<Height> {
        self.inner.log.lock().lowest_block()
    }

    /// Returns the inclusive ranges of the stored blocks, in ascending order.
    #[must_use]
    pub fn stored_ranges(&self) -> Vec<(Height, Height)> {
        let chain = self.chain();
        let mut first = chain.pruned.next().max(self.initial_height());
        let mut ranges = vec![];
        for (from, to) in &chain.missing {
            ranges.push((first, from.previous()));
            first = to.next();
        }
        ranges.push((first, chain.tip().height));
        ranges.retain(|(first, last)| first <= last);
        ranges
    }

    /// Returns the ranges that DA has lost, except those that are pruned entirely, or that a leader could not sign.
    #[must_use]
    pub fn lost_ranges(&self) -> Vec<LostRange> {
        let mut ranges = vec![];
        for (lane, first) in [(Lane::Header, self.first_header()), (Lane::Data, self.pruned().next())] {
            let lost = self.signable_lost(lane).into_iter().filter(|(_, to)| *to >= first);
            ranges.extend(lost.map(|(from, to)| (lane, from, to)));
        }
        ranges
    }

    /// Returns the lowest blocks of a lane that DA has lost, and that this store can post again now.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn first_lost(&self, lane: Lane) -> Result<Option<(Height, Height)>, StoreError> {
        self.first_stored_of(lane, self.signable_lost(lane))
    }

    /// Returns the lowest of these blocks whose blobs this store can build now.
    pub(crate) fn first_stored_of(
        &self,
        lane: Lane,
        ranges: Vec<(Height, Height)>,
    ) -> Result<Option<(Height, Height)>, StoreError> {
        for (from, to) in ranges {
            let from = match lane {
                Lane::Header => self.first_signed_from(from)?,
                Lane::Data => from.max(self.pruned().next()),
            };
            if from <= to {
                // Blocks are posted in order, so a range waits for the backfill.
                return Ok((from >= self.complete_from()).then_some((from, to)));
            }
        }
        Ok(None)
    }

    /// Skips the pruned blocks whose signed headers this store has deleted, or never had.
    fn first_signed_from(&self, from: Height) -> Result<Height, StoreError> {
        let from = from.max(self.first_header());
        let end = self.pruned().next();
        if from >= end {
            return Ok(from);
        }
        let keys = [number_key(from.0), number_key(end.0)];
        let range = (Bound::Included(&keys[0][..]), Bound::Excluded(&keys[1][..]));
        let found =
            self.inner.backend.scan(Family::Signatures, range, Direction::Forward, SIGNATURES_PER_SEARCH);
        for (key, _) in self.inner.report_err(found)? {
            let height = Height(key_number("signature", &key)?);
            if self.signature(height)?.is_some() {
                return Ok(height);
            }
        }
        Ok(end)
    }

    /// Reads the first headers of the range, for one write.
    fn oldest_headers(&self, first: Height, last: Height) -> Result<Vec<HeaderRecord>, StoreError> {
        let keys = [number_key(first.0), number_key(last.0)];
        let range = (Bound::Included(&keys[0][..]), Bound::Included(&keys[1][..]));
        let found = self.inner.backend.scan(Family::Headers, range, Direction::Forward, MAX_HEADERS + 1)?;
        found.iter().map(|(_, record)| decode("header", record)).collect()
    }
}

impl Filler {
    /// Gives up the missing blocks if all of them are below `floor`, and returns whether it did. They then count as
    /// pruned, and so do the stored blocks below them. Nothing is deleted, and the write is not synced.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn abandon_gaps(&self, floor: Height) -> Result<bool, StoreError> {
        let inner = &self.writer.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        let reader = Reader::new(inner.clone());
        let Some((_, last)) = reader.gaps().pop() else { return Ok(false) };
        if last >= floor.min(reader.tip().height) {
            return Ok(false);
        }
        let left = inner.report_err(chain::noted_height(&*inner.backend, meta::LEFT_BODIES))?;
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::LEFT_BODIES, number_key(left.unwrap_or_else(|| reader.pruned()).0));
        batch.put(Family::Meta, meta::PRUNED_BODIES, number_key(last.0));
        batch.delete(Family::Meta, meta::MISSING);
        inner.jobs.run(Kind::Other, batch, false).await?;
        let mut chain = self.writer.chain();
        chain.pruned = last;
        chain.missing.clear();
        Ok(true)
    }

    /// Adds the next rotations among the final blocks to [`Reader::rotations`], so that new members can copy them
    /// before this member leaves. The write is not synced.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub async fn note_rotations(&self) -> Result<(), StoreError> {
        let inner = &self.writer.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        let reader = Reader::new(inner.clone());
        let noted = inner.report_err(chain::noted_height(&*inner.backend, meta::ROTATIONS_NOTED))?;
        let first = noted.unwrap_or_default().max(reader.first_header());
        let last = reader.da_progress().included;
        if first >= last || reader.bodies_missing() > 0 {
            return Ok(());
        }
        let records = inner.report_err(reader.oldest_headers(first, last))?;
        let end = records.get(MAX_HEADERS).map_or(last, |record| record.header.height);
        let mut batch = Batch::default();
        rotations::keep_among(&reader, &records, &mut batch)?;
        batch.put(Family::Meta, meta::ROTATIONS_NOTED, number_key(end.0));
        inner.jobs.run(Kind::Other, batch, false).await
    }

    /// Deletes some of the headers up to a height, with their signatures, hashes and DA heights. Returns the highest
    /// deleted height, which stays the same once too few are left for a write. The write is not synced.
    ///
    /// The parent of the first stored block stays, and so does the verdict window. The headers on both sides of a key
    /// rotation move to [`Reader::rotations`].
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub async fn prune_headers(&self, up_to: Height) -> Result<Height, StoreError> {
        let inner = &self.writer.inner;
        let _maintenance = inner.maintenance_lock.lock().await;
        let reader = Reader::new(inner.clone());
        let first = reader.first_header();
        let below_window = Height(reader.tip().height.0.saturating_sub(WINDOW));
        let goal = up_to.min(reader.pruned().previous()).min(below_window).next();
        if goal.0 < first.0.saturating_add(MIN_HEADERS) {
            return Ok(first.previous());
        }
        let records = inner.report_err(reader.oldest_headers(first, goal))?;
        let end = records.get(MAX_HEADERS).map_or(goal, |record| record.header.height);

        let mut batch = Batch::default();
        rotations::keep_among(&reader, &records, &mut batch)?;
        for record in records.iter().filter(|record| record.header.height < end) {
            batch.delete(Family::Index, record.hash.to_bytes());
        }
        for family in [Family::Headers, Family::Signatures] {
            batch.delete_range(family, number_key(first.0), number_key(end.0));
        }
        // The key of a range is its last height, so a range that reaches `end` stays.
        for lane in [Lane::Header, Lane::Data] {
            batch.delete_range(Family::DaHeights, range_key(lane, first), range_key(lane, end));
        }
        batch.put(Family::Meta, meta::FIRST_HEADER, number_key(end.0));
        inner.jobs.run(Kind::Other, batch, false).await?;
        self.writer.chain().first_header = end;
        Ok(end.previous())
    }
}
