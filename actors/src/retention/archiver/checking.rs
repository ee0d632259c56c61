//! The leader rereads the archive at a bounded rate: profile -> blocks -> snapshots.
//!
//! A pass advances in *steps*, whose results a round writes to the head, so the next leader continues it. Between two
//! passes, a *spot check* reads the few objects that an expiry rule removes first.

use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Height, Timestamp};
use tokio::time::{Instant, sleep};
use tracing::{error, info, warn};

use super::cold::if_readable;
use super::repair::Found;
use super::upload::unless_lost;
use super::{Error, Task};
use crate::retention::archive::{self, HEAD_COPY, Head, Pass};

/// Duration of a step, in rounds.
const STEP_ROUNDS: u32 = 4;
/// The size that a smaller object counts as, which bounds the number of requests.
const MIN_PACED_BYTES: usize = 64 << 10;
/// Maximum size of an engine's file that a spot check reads.
const MAX_SPOT_BYTES: usize = 1 << 20;

/// The head before and after one step.
#[derive(Clone, Debug)]
pub(super) struct Step {
    before: Head,
    after: Head,
    /// Whether the head's copy or the newest blocks are lost, which only a round writes.
    pub(super) needs_rewrite: bool,
}

impl Step {
    /// Applies the step, unless retention or another member has changed the head's extent or progress meanwhile.
    pub(super) fn record(self, head: &mut Head) {
        let Self { before, mut after, .. } = self;
        if (&head.check, head.first, head.repair_from) != (&before.check, before.first, before.repair_from) {
            return;
        }
        if let Some((from, to)) = after.lost()
            && after.first > before.first
        {
            error!(from = from.0, to = to.0, "the archive has lost pruned blocks: it begins after them");
        }
        if after.check.completed != before.check.completed {
            info!(first = after.first.0, "checked the archive");
            if let Some(cold) = after.check.cold {
                warn!(
                    up_to = cold.0,
                    "the check skipped objects in cold storage: a restore may need them back"
                );
            }
        }
        // A chore may have listed or retired snapshots during the step.
        after
            .snapshots
            .retain(|snapshot| head.snapshots.contains(snapshot) || !before.snapshots.contains(snapshot));
        let added = head
            .snapshots
            .drain(..)
            .filter(|snapshot| !before.snapshots.contains(snapshot) && snapshot.height >= after.first);
        after.snapshots.extend(added);
        head.check = after.check;
        head.first = after.first;
        head.repair_from = after.repair_from;
        head.snapshots = after.snapshots;
    }
}

impl Task {
    /// Runs a spot check if `spots`, and one step if a pass is due. Returns `None` if the head needs no change.
    pub(super) async fn check(
        &self,
        before: Head,
        now: Timestamp,
        spots: bool,
    ) -> Result<Option<Step>, Error> {
        let archive = &self.setup.archive;
        let mut head = before.clone();
        let mut is_due = head.repair_from.is_some()
            || head.check.completed.is_none_or(|began| now.distance(began) >= self.setup.check_interval);
        let mut needs_rewrite = false;
        if spots || (is_due && head.check.pass.is_none()) {
            needs_rewrite = if_readable(archive.head_in(HEAD_COPY).await)?.is_none()
                || !self.has_block(head.last, &head).await?;
            is_due |= !self.repair_profile(&head, MAX_SPOT_BYTES).await?
                || !self.has_block(head.first, &head).await?;
            if let Some((from, _)) = head.lost() {
                is_due |= self.has_block(from, &head).await?;
            }
        }
        if is_due && head.check.pass.is_none() {
            self.repair_profile(&head, usize::MAX).await?;
            head.check.pass = Some(Pass { began: now, until: head.last, ..Pass::default() });
        }
        // Each step writes the head.
        let deadline = Instant::now() + (self.setup.interval * STEP_ROUNDS).max(head.idle_time());
        while let Some(pass) = head.check.pass.clone()
            && Instant::now() < deadline
        {
            match pass.snapshot {
                None => self.check_run(&mut head, pass).await?,
                Some(next) => self.check_snapshot(&mut head, pass, next, deadline).await?,
            }
        }
        if head == before && !needs_rewrite {
            return Ok(None);
        }
        // A directory that is no longer mounted lacks every object.
        archive.head().await?;
        Ok(Some(Step { before, after: head, needs_rewrite }))
    }

    /// Waits for the time that the rate allows for an object of this size.
    pub(super) async fn pace(&self, bytes: usize) {
        let micros = bytes.max(MIN_PACED_BYTES) as u64 * 1_000_000 / self.setup.check_rate.max(1);
        sleep(Duration::from_micros(micros)).await;
    }

    async fn has_block(&self, height: Height, head: &Head) -> Result<bool, Error> {
        let found = self.read_run(height, head).await?;
        self.pace(if let Found::Run(run) = &found { run.bytes() } else { 0 }).await;
        Ok(!matches!(found, Found::Lost))
    }

    async fn check_run(&self, head: &mut Head, pass: Pass) -> Result<(), Error> {
        let height = pass.block.max(head.owed_from()).max(self.reader.initial_height());
        if height > pass.until.min(head.sealed) {
            head.narrow_gap(pass.lost);
            head.check.pass = Some(Pass { snapshot: Some((Height(0), 0)), ..pass });
            return Ok(());
        }
        let run = match self.read_run(height, head).await? {
            Found::Run(run) => Some(run),
            Found::Lost => self.replace_run(height).await?,
            Found::Cold { end } => {
                self.pace(0).await;
                head.check.pass = Some(Pass { block: end, parent: None, cold: Some(end.previous()), ..pass });
                return Ok(());
            }
        };
        self.pace(run.as_ref().map_or(0, |run| run.bytes())).await;
        let header = |height| Some(run.as_ref()?.header(height)?.signed.header);
        let block = run.as_ref().map_or_else(|| self.after_lost(height), |run| run.end());
        let expected_parent = if pass.block == height { pass.parent.as_ref() } else { None };
        let lost = match (header(height), expected_parent) {
            (None, _) if planted(Mutation::LossUnreported) => None,
            (None, _) => Some((height, block.previous().min(head.sealed))),
            // Only the hashes from the members' own blocks downwards show that a pruned run is of this chain.
            (Some(first), Some(parent)) if hex::encode(&first.last_header_hash) != *parent => {
                Some((height.previous(), height.previous()))
            }
            (Some(_), _) => None,
        };
        let parent = header(block.previous()).map(|last| last.hash().to_string());
        head.check.pass = Some(Pass { block, parent, ..pass });
        if let Some((from, to)) = lost {
            head.lose(from, to);
        }
        Ok(())
    }

    async fn check_snapshot(
        &self,
        head: &mut Head,
        mut pass: Pass,
        (from, chunk): (Height, u32),
        deadline: Instant,
    ) -> Result<(), Error> {
        let heights = head.snapshots.iter().map(|listed| listed.height);
        let Some(height) = heights.filter(|height| (from..=pass.until).contains(height)).min() else {
            head.check.completed = Some(pass.began);
            head.check.pass = None;
            head.check.cold = pass.cold;
            if head.repair_from.take().is_some() {
                head.check.gap = None;
            }
            return Ok(());
        };
        let archive = &self.setup.archive;
        let skipped = if height == from { chunk as usize } else { 0 };
        let read = async {
            for (index, hash) in (0..).zip(archive.offer(height).await?.manifest.chunks).skip(skipped) {
                self.pace(archive.chunk(height, index, hash).await?.len()).await;
                if Instant::now() >= deadline {
                    if planted(Mutation::SnapshotPartlyChecked) {
                        break;
                    }
                    return Ok((height, index + 1));
                }
            }
            Ok((height.next(), 0))
        };
        let next = match read.await {
            Err(archive::Error::Cold(_)) => {
                pass.cold = pass.cold.max(Some(height));
                Some((height.next(), 0))
            }
            read => unless_lost(read)?,
        };
        if next.is_none() && !self.replace_snapshot(height).await? {
            head.snapshots.retain(|listed| listed.height != height);
        }
        head.check.pass = Some(Pass { snapshot: next.or(Some((height.next(), 0))), ..pass });
        Ok(())
    }
}
