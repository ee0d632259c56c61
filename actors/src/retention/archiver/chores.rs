//! The leader's long tasks, which run beside its rounds: snapshots, and the removal of old objects.

use baton_messages::chain::Header;
use baton_messages::codec;
use baton_messages::snapshot::Offer;
use baton_messages::types::Height;
use baton_storage::Snapshots;
use baton_storage::snapshots::SnapshotError;
use futures::{StreamExt, TryStreamExt};
use tracing::info;

use super::cold::is_lost;
use super::{Done, Error, Task};
use crate::retention::archive::{
    CHUNKS_IN_FLIGHT, Head, Listed, MAX_RUN_BLOCKS, chunk_name, in_time, offer_names,
};

/// Number of objects that a removal passes over because it cannot delete them. More indicate an outage.
const MAX_FAILED_REMOVALS: u32 = 4;

impl Task {
    /// Uploads a snapshot if the archive has none, or none that is recent and has the current key's signature.
    pub(super) async fn upload_due_snapshot(
        &self,
        head: &Head,
        has_failed: bool,
    ) -> Result<Option<Done>, Error> {
        let Some(snapshots) = &self.snapshots else { return Ok(None) };
        let is_due = |header: &Header| {
            head.snapshots.last().is_none_or(|last| {
                self.reader.wrong_roots().contains(last.height)
                    || last.proposer != hex::encode(&header.proposer_address)
                    || last.time.plus(self.setup.snapshot_interval) <= header.time
            })
        };
        if !self.reader.header(head.last)?.is_some_and(|last| is_due(&last)) {
            return Ok(None);
        }
        // A reader verifies the state with the next two blocks, which the very newest snapshot may always lack.
        let usable =
            head.snapshots.last().map_or(head.first, |last| last.height.next())..head.point.height.previous();
        let offers = snapshots.offers(usable.start)?.into_iter();
        let heights = offers.map(|offer| offer.manifest.height).filter(|height| usable.contains(height));
        // The oldest one has the most blocks above it, which a restore needs. But it is also the next to go.
        let height = if head.snapshots.is_empty() && !has_failed { heights.min() } else { heights.max() };
        let Some(height) = height else { return Ok(None) };
        let Some(next) = self.reader.header(height.next())? else { return Ok(None) };
        let time = next.time;
        let proposer = hex::encode(&next.proposer_address);
        // Across a rotation, those two blocks prove nothing.
        let is_provable = self
            .reader
            .header(height.next().next())?
            .is_some_and(|header| header.proposer_address == next.proposer_address);
        if !is_due(&next) || !is_provable {
            return Ok(None);
        }
        let Some(offer) = snapshots.offer(height)? else { return Ok(None) };
        self.upload_snapshot(snapshots, &offer).await?;
        let listed = Listed { height, time, proposer, point: head.point.clone() };
        let mut planned = head.clone();
        self.setup.retention.add(&mut planned, listed.clone(), head.last);
        // Without the chain's first blocks, a restore depends on the oldest snapshot that stays.
        if planned.first > self.reader.initial_height()
            && (planned.first, planned.snapshots.first()) != (head.first, head.snapshots.first())
            && let Some(oldest) = planned.snapshots.first().map(|listed| listed.height)
            && is_lost(self.setup.archive.check_snapshot(oldest).await)?
            && !self.replace_snapshot(oldest).await?
        {
            return Ok(Some(Done::LostSnapshot(oldest)));
        }
        Ok(Some(Done::Snapshot(listed, head.last)))
    }

    pub(super) async fn upload_snapshot(
        &self,
        snapshots: &Snapshots,
        Offer { manifest, next }: &Offer,
    ) -> Result<(), Error> {
        let archive = &self.setup.archive;
        let height = manifest.height;
        let _hold = snapshots.hold_for_upload(height);
        let chunks = futures::stream::iter((0..).zip(manifest.chunks.iter().copied())).map(Ok);
        let upload = async |(index, hash)| {
            let chunk = snapshots.checked_chunk(height, index, hash).map_err(SnapshotError::from)?;
            let name = chunk_name(height, index);
            let chunk = chunk.ok_or(Error::SnapshotGone(height))?;
            // Among thousands of requests one fails, and the others should not be repeated for it.
            if archive.put(&name, chunk.clone()).await.is_err() {
                archive.put(&name, chunk).await?;
            }
            Ok::<(), Error>(())
        };
        chunks.try_for_each_concurrent(CHUNKS_IN_FLIGHT, upload).await?;
        for (name, content) in offer_names(height).iter().zip([codec::encode(manifest), codec::encode(next)])
        {
            archive.put(name, content.into()).await?;
        }
        info!(height = height.0, bytes = manifest.bytes, "uploaded a snapshot to the archive");
        Ok(())
    }

    /// Removes the objects that the head and an `earlier` one have given up, and the remains of interrupted uploads.
    ///
    /// The head alone removes nothing: the snapshots that stay must exist, and reach back as far as the retention.
    pub(super) async fn sweep(&self, head: &Head, earlier: &Head) -> Result<Option<Done>, Error> {
        let anchor = self.setup.retention.anchor(head, self.reader.tip().height);
        if anchor.is_none() && head.first > self.reader.initial_height() {
            return Ok(None);
        }
        for listed in &head.snapshots {
            if is_lost(self.setup.archive.offer(listed.height).await)?
                && !self.replace_snapshot(listed.height).await?
            {
                return Ok(Some(Done::LostSnapshot(listed.height)));
            }
        }
        self.remove("snapshots", 1, |height| has_given_up(head, height) && has_given_up(earlier, height))
            .await?;
        if self.setup.retention.blocks == 0 {
            return Ok(None);
        }
        let Some(anchor) = anchor else { return Ok(None) };
        // No run crosses such a multiple.
        let end = head.owed_from().min(earlier.owed_from()).min(anchor).0 / MAX_RUN_BLOCKS * MAX_RUN_BLOCKS;
        self.remove("blocks", 2, |first| first.0 < end).await.map(|()| None)
    }

    /// Removes the objects of a folder by the height in this segment of their names.
    async fn remove(
        &self,
        folder: &str,
        segment: usize,
        is_stale: impl Fn(Height) -> bool,
    ) -> Result<(), Error> {
        let mut names = self.setup.archive.0.list(folder);
        let mut failures = 0;
        let mut outcome = Ok(());
        while let Some(name) = in_time(folder, 0, names.try_next()).await? {
            if name
                .split('/')
                .nth(segment)
                .and_then(|text| text.parse().ok())
                .map(Height)
                .is_some_and(&is_stale)
                && let Err(error) = self.setup.archive.delete(&name).await
            {
                outcome = Err(error.into());
                failures += 1;
                if failures == MAX_FAILED_REMOVALS {
                    break;
                }
            }
        }
        outcome
    }
}

/// Returns whether a head has no use for the snapshot at `height`. One above its newest may still be on its way.
fn has_given_up(head: &Head, height: Height) -> bool {
    let hidden = head.check.gap.iter().flat_map(|gap| &gap.snapshots);
    let kept: Vec<_> = hidden.chain(&head.snapshots).map(|listed| listed.height).collect();
    Some(&height) < kept.iter().max() && !kept.contains(&height)
}
