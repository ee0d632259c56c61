//! A repair reads every object that the head promises. It replaces a lost one, or else takes back the promise.

use baton_messages::types::Height;
use tracing::{error, info, warn};

use super::upload::unless_lost;
use super::{Error, Task};
use crate::archive::{Head, Run, run_name};

/// Number of runs after which a repair records its progress, and lets other chores run.
const RUNS_PER_STEP: usize = 256;

/// The result of one step of a repair.
#[derive(Clone, Debug, Default)]
pub(super) struct Repaired {
    from: Height,
    /// The height at which the next step begins.
    next: Option<Height>,
    /// The highest block and the snapshots that neither the archive nor this member has.
    lost_block: Option<Height>,
    lost_snapshots: Vec<Height>,
}

impl Repaired {
    pub(super) fn record(self, head: &mut Head) {
        if head.repair_from != Some(self.from) {
            return;
        }
        if let Some(lost) = self.lost_block {
            error!(
                block = lost.0,
                "cannot replace a lost block, which is pruned here: the archive now begins after it"
            );
            head.first = head.first.max(lost.next());
        }
        head.snapshots.retain(|it| it.height >= head.first && !self.lost_snapshots.contains(&it.height));
        head.repair_from = self.next;
        if self.next.is_none() {
            info!("checked the archive");
        }
    }
}

impl Task {
    pub(super) async fn repair(&self, head: &Head, from: Height) -> Result<Repaired, Error> {
        let (archive, mut step) = (&self.setup.archive, self.repair_runs(head, from).await?);
        for height in head.snapshots.iter().map(|it| it.height).filter(|_| step.next.is_none()) {
            if unless_lost(archive.check_snapshot(height).await)?.is_some() {
                continue;
            }
            let offer = self.snapshots.as_ref().map(|own| own.offer(height)).transpose()?.flatten();
            warn!(
                height = height.0,
                replaced = offer.is_some(),
                "a snapshot in the archive is incomplete or damaged"
            );
            match self.snapshots.as_ref().zip(offer) {
                Some((own, offer)) => self.upload_snapshot(own, &offer).await?,
                None => step.lost_snapshots.push(height),
            }
        }
        // A directory that is no longer mounted lacks every object.
        archive.head().await?;
        Ok(step)
    }

    async fn repair_runs(&self, head: &Head, from: Height) -> Result<Repaired, Error> {
        let (archive, mut open) = (&self.setup.archive, Run::new(from.max(head.first)));
        let (mut step, mut checked) = (Repaired { from, ..Repaired::default() }, 0);
        while open.first() <= head.sealed && checked < RUNS_PER_STEP {
            if !self.extend(&mut open)? {
                let end = unless_lost(archive.run_with(open.first(), head).await)?.map(|run| run.end());
                if end.is_none() {
                    step.lost_block = Some(open.first());
                }
                (open, checked) = (Run::new(end.unwrap_or(open.first().next())), checked + 1);
            }
            while let Some(run) = open.seal() {
                let name = run_name(run.first());
                if unless_lost(archive.run_in(&name).await)?.as_ref() != Some(&run) {
                    warn!(name, "replacing a missing or damaged object in the archive");
                    archive.put(&name, run.encode()).await?;
                }
                checked += 1;
            }
        }
        step.next = Some(open.first()).filter(|next| *next <= head.sealed);
        Ok(step)
    }
}
