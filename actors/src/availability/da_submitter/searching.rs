//! The two steps in which a lane of the DA submitter reads from DA. `search` finds the blobs of a submission
//! with an unknown outcome. `verify` checks that DA still has the blobs that it accepted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use baton_messages::chain::{Header, SignedData};
use baton_messages::command::{Command, DaNote, Lane, NoteEntry, Submitted};
use baton_messages::da::DaError;
use baton_messages::types::{DaHeight, Height};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::loss_monitor::LossCheck;
use super::posting::{Error, Failed, Item, Posted, Posting};
use crate::availability::da_reader::{DaReader, Gap, Scan};

/// Number of DA blocks fetched concurrently in a search. The lane posts nothing until the search ends.
const IN_FLIGHT: usize = 16;
/// Maximum number of DA blocks in one search. The next search continues from there.
const MAX_SEARCH_BLOCKS: u64 = 10_000;
/// The same for a submission whose start is known. It expires long before, so the length of a downtime must not matter.
const MAX_SEARCH_BLOCKS_FROM_START: u64 = 1_000;
/// Pause between the reads of a DA block that the DA node refuses.
const REREAD_PAUSE: Duration = Duration::from_millis(500);

impl Posting {
    /// Searches DA for the blobs of a submission with an unknown outcome, and records the blobs that it
    /// finds. A blob that is not found may still appear later, because DA can include an accepted submission
    /// after a delay.
    ///
    /// # Errors
    ///
    /// Returns an error if DA cannot be read, the blobs cannot be rebuilt, or Raft refuses the record.
    pub(crate) async fn search(self, began: Option<DaHeight>, searched: DaHeight) -> Result<Posted, Failed> {
        // Request the head first, so that no blobs are read and signed while DA is unreachable.
        let head = self.head().await?.height;
        if head > searched
            && let Some(since) = began
            && let Some(found) = self.find_transaction(since).await?
        {
            return Ok(Posted::Searched { found, to: searched, head, missing: false });
        }
        let (items, _) = self.next_items().await?;
        if items.is_empty() {
            self.include().await?;
            return Ok(Posted::Searched { found: 0, to: searched, head, missing: false });
        }
        // Anyone can write to the namespace, so keep only the expected blobs.
        let wanted: BTreeSet<&Bytes> = items.iter().filter_map(|(_, blob)| blob.as_ref()).collect();
        let mut on_da: BTreeMap<Bytes, DaHeight> = BTreeMap::new();
        let from = self.search_from(began)?.max(searched);
        debug!(lane = %self.lane, from = from.0, to = head.0, "searching DA for unconfirmed blobs");
        let mut scan = Scan::new(self.da(), from, IN_FLIGHT);
        let mut start = from;
        let max_blocks = if began.is_some() { MAX_SEARCH_BLOCKS_FROM_START } else { MAX_SEARCH_BLOCKS };
        // A DA node may serve a block only a while after its header. All blocks up to `head` share this wait.
        let skip_from = Instant::now() + self.config.submit_within / 2;
        while let Some(block) = scan.read(start.0.saturating_add(max_blocks), head).await {
            match block {
                Ok((da_height, blobs)) => {
                    for blob in blobs.into_iter().filter(|blob| wanted.contains(&blob.data)) {
                        on_da.entry(blob.data).or_insert(da_height);
                    }
                }
                Err(Gap::Pruned(tail)) => {
                    debug!(%tail, "skipping pruned DA blocks: their blobs may be posted twice");
                    scan.seek(tail);
                    start = tail;
                }
                // A later search covers the remaining heights.
                Err(Gap::Lagging) => break,
                Err(Gap::Unreadable(error)) => {
                    match error {
                        DaError::NotCalled { .. } | DaError::Other(_) if Instant::now() < skip_from => {
                            tokio::time::sleep(REREAD_PAUSE).await;
                            continue;
                        }
                        DaError::NotCalled { .. } | DaError::Other(_) => {}
                        DaError::Unavailable(_) if scan.da.lacks(scan.position()).await => {}
                        _ => return Err(Error::Da(error).into()),
                    }
                    // One unreadable block must not stop all submissions. Full nodes ignore duplicates.
                    warn!(height = %scan.position(), %error, "cannot read a DA block: its blobs may be posted twice");
                    scan.seek(DaHeight(scan.position().0 + 1));
                }
            }
        }
        let to = DaHeight(scan.position().0 - 1).max(searched);
        // Checking the first blob is enough: a lane has one submission in flight, and submissions are atomic.
        let first = items.iter().find_map(|(_, blob)| blob.as_ref());
        let missing = first.is_some_and(|first| !on_da.contains_key(first));
        let mut found = 0;
        for range in found_ranges(self.lane, &items, &on_da) {
            found += range.to.0 - range.from.0 + 1;
            self.record(Command::Submitted(range)).await?;
        }
        self.include().await?;
        Ok(Posted::Searched { found, to, head, missing })
    }

    /// Returns the first DA height to search, which is the DA height at which the submission began. If that
    /// height is unknown, returns the lane's last recorded DA height.
    fn search_from(&self, began: Option<DaHeight>) -> Result<DaHeight, Error> {
        let known = match began {
            Some(began) => Some(began),
            None => self.reader.da_height(self.lane, self.posted_height())?,
        };
        Ok(known.unwrap_or(self.reader.first_da_height()?).max(DaHeight(1)))
    }

    fn da(&self) -> DaReader<'static> {
        DaReader::new(&self.links.get, &[self.namespace()], self.config.submit_within)
    }

    /// Checks that DA still has the lane's blobs up to block `up_to`. If blobs are lost, records their range
    /// in the log, so that they are posted again.
    ///
    /// A reset or rollback of the DA layer removes its newest blobs and keeps the older ones. A binary search
    /// can therefore find the first lost blob.
    ///
    /// A blob counts as lost only if two reads in a row return its DA block without the blob. A failed read
    /// proves nothing. If `after_rollback` is set, a blob also counts as lost if its recorded DA height is above
    /// the current DA head.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read or Raft refuses the record.
    pub(super) async fn verify(self, check: LossCheck) -> Result<Posted, Failed> {
        match self.find_lost(check).await {
            Ok(None) => Ok(Posted::Verified { lost: None }),
            Ok(Some(lost)) => {
                self.record(Command::Note(NoteEntry { lane: self.lane, blocks: lost, note: DaNote::Lost }))
                    .await?;
                Ok(Posted::Verified { lost: Some(lost) })
            }
            Err(error @ (Error::Da(_) | Error::NoReply { .. })) => Ok(Posted::Unverified(error)),
            Err(error) => Err(error.into()),
        }
    }

    async fn find_lost(&self, check: LossCheck) -> Result<Option<(Height, Height)>, Error> {
        let LossCheck { up_to, after_rollback } = check;
        let first = self.reader.initial_height();
        // The absence of a blob that waits for its repost shows no further loss.
        if self.newest_blob(up_to, first).await?.is_some_and(|height| self.reader.is_lost(self.lane, height))
        {
            return Ok(None);
        }
        for attempt in 0..2 {
            if up_to < first || self.is_on_da(up_to, first, after_rollback).await? != Some(false) {
                return Ok(None);
            }
            if attempt == 0 {
                tokio::time::sleep(self.config.da_block_time).await;
            }
        }
        let gaps = self.reader.gaps();
        let mut last_present = first.previous();
        let mut first_lost = up_to;
        let mut has_found_blob = false;
        while last_present.next() < first_lost {
            let middle = Height(last_present.0 + (first_lost.0 - last_present.0) / 2);
            match self.is_on_da(middle, last_present.next(), after_rollback).await? {
                Some(false) => first_lost = middle,
                found => {
                    has_found_blob |= found.is_some();
                    last_present = middle;
                }
            }
        }
        // The loss may extend into the blocks that this member still fetches.
        if !has_found_blob && let Some((missing, _)) = gaps.first() {
            first_lost = first_lost.min(*missing);
        }
        Ok(Some((self.reader.range_begins(self.lane, first_lost)?.unwrap_or(first_lost), up_to)))
    }

    /// Returns the highest block in `lowest..=height` that has a blob in this lane.
    async fn newest_blob(&self, height: Height, lowest: Height) -> Result<Option<Height>, Error> {
        if height < lowest {
            return Ok(None);
        }
        if self.lane == Lane::Header {
            return Ok(Some(height));
        }
        let lowest = lowest.max(self.reader.first_height_with_body());
        Ok(self.last_blob.within(&self.reader, lowest..=height).await?)
    }

    /// Returns whether DA still has one of the lane's blobs, at the DA height recorded in the log.
    ///
    /// Searches down from `height` for a block that has a blob, and checks that blob. Returns `None` if there
    /// is no such block, or if the check is inconclusive.
    async fn is_on_da(
        &self,
        height: Height,
        lowest: Height,
        after_rollback: bool,
    ) -> Result<Option<bool>, Error> {
        let Some(height) = self.newest_blob(height, lowest).await? else { return Ok(None) };
        let da_height = self.reader.da_height(self.lane, height)?.filter(|da_height| da_height.0 > 0);
        let (Some(da_height), Some(header)) = (da_height, self.reader.header(height)?) else {
            return Ok(None);
        };
        match self.da().without_retries().block(da_height).await {
            Ok(blobs) => Ok(Some(blobs.iter().any(|blob| matches_block(self.lane, &header, &blob.data)))),
            Err(DaError::FromTheFuture(_)) if after_rollback => Ok(Some(false)),
            // The next submission could land above that height, and hide a reset.
            Err(error @ DaError::FromTheFuture(_))
                if da_height.0 <= self.head().await?.height.0.saturating_add(self.config.pool_blocks) =>
            {
                Err(Error::Da(error))
            }
            Err(DaError::Unavailable(_)) if self.da().lacks(da_height).await => Ok(None),
            Err(error @ (DaError::Unavailable(_) | DaError::NotSent(_))) => Err(Error::Da(error)),
            Err(_) => Ok(None),
        }
    }
}

/// Returns whether a blob is this block's header or data. Compares hashes, so the blob's poster and encoding
/// version do not matter.
fn matches_block(lane: Lane, header: &Header, blob: &[u8]) -> bool {
    match lane {
        Lane::Header => crate::availability::da_network::is_header(blob, header),
        Lane::Data => SignedData::decode(blob)
            .is_ok_and(|signed| signed.data.commitment().0[..] == header.data_hash[..]),
    }
}

/// Groups the found items into ranges by DA height, stopping at the first missing blob.
///
/// A block without a blob joins the preceding range. Leading blocks without a blob join the first range.
fn found_ranges(lane: Lane, items: &[Item], on_da: &BTreeMap<Bytes, DaHeight>) -> Vec<Submitted> {
    let mut ranges: Vec<Submitted> = Vec::new();
    let first = items.first().map(|(height, _)| *height);
    for (height, blob) in items {
        let da_height = match blob {
            Some(blob) => match on_da.get(blob) {
                Some(da_height) => *da_height,
                None => break,
            },
            None => match ranges.last() {
                Some(last) => last.da_height,
                None => continue,
            },
        };
        match ranges.last_mut() {
            Some(last) if last.da_height == da_height => last.to = *height,
            Some(_) => ranges.push(Submitted { lane, from: *height, to: *height, da_height }),
            None => ranges.push(Submitted { lane, from: first.unwrap_or(*height), to: *height, da_height }),
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(height: u64, blob: Option<&'static str>) -> Item {
        (Height(height), blob.map(|blob| Bytes::from_static(blob.as_bytes())))
    }

    #[test]
    fn found_blobs_are_recorded_up_to_the_first_missing_one() {
        let items =
            [item(4, Some("a")), item(5, None), item(6, Some("b")), item(7, Some("c")), item(8, Some("d"))];
        let on_da = [("a", 10), ("b", 10), ("d", 11)];
        let on_da = on_da.into_iter().map(|(blob, at)| (Bytes::from_static(blob.as_bytes()), DaHeight(at)));
        let ranges = found_ranges(Lane::Data, &items, &on_da.collect());
        let expected =
            Submitted { lane: Lane::Data, from: Height(4), to: Height(6), da_height: DaHeight(10) };
        assert_eq!(ranges, [expected]);
    }

    #[test]
    fn leading_blocks_without_a_blob_join_the_first_found_range() {
        let items = [item(4, None), item(5, None), item(6, Some("a")), item(7, None), item(8, Some("b"))];
        let on_da: BTreeMap<_, _> = [(Bytes::from_static(b"a"), DaHeight(10))].into();
        let ranges = found_ranges(Lane::Data, &items, &on_da);
        let expected =
            Submitted { lane: Lane::Data, from: Height(4), to: Height(7), da_height: DaHeight(10) };
        assert_eq!(ranges, [expected]);
        assert_eq!(
            found_ranges(Lane::Data, &items, &BTreeMap::new()),
            [],
            "nothing is known of the empty ones"
        );
    }

    #[test]
    fn blobs_at_two_da_heights_are_two_ranges() {
        let items = [item(1, Some("a")), item(2, Some("b"))];
        let on_da = [("a", 10), ("b", 12)];
        let on_da = on_da.into_iter().map(|(blob, at)| (Bytes::from_static(blob.as_bytes()), DaHeight(at)));
        let ranges = found_ranges(Lane::Header, &items, &on_da.collect());
        assert_eq!(ranges.len(), 2);
        assert_eq!(ranges[1].from, Height(2));
        assert_eq!(ranges[1].da_height, DaHeight(12));
    }
}
