//! The loop that fetches wanted blocks: a member's gaps, and the last blocks of a restored sequencer.
//!
//! The missing blocks are derived from the store, so the loop resumes after a restart.

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::cluster::FetchBlocks;
use baton_messages::keeper::{BackfillEvent, Supply};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Hash, Height};
use baton_ports::transport::progress::LONGEST_TRANSFER;
use baton_storage::{Reader, StoreError};
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use super::Keeper;
use super::sources::{Batch, Error, Origin, Target};
use crate::retention::keeping::Cause;
use crate::retention::old_blocks::parent_hash;
use crate::support::log_throttle::LogThrottle;
use crate::support::planner::first_of_last;
use crate::support::progress::seconds_left;

/// Number of consecutive failures after which no source counts as having the next block. Fewer may have a harmless
/// cause, such as a member that is shutting down.
const FAILURES_UNTIL_LACKING: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct State {
    is_busy: bool,
    failures: u32,
    /// The source of the last batch.
    origin: Origin,
    /// Whether the last attempt got no answer from the archive, which may still have the block.
    awaits_archive: bool,
    /// The last value that the syncer has received.
    reported: Supply,
    progress: Option<Progress>,
    throttle: LogThrottle,
}

impl State {
    /// Returns whether the last attempt has failed, and the archive is not expected to supply the block.
    pub(super) const fn has_failed(&self) -> bool {
        self.failures > 0 && !self.awaits_archive
    }

    pub(super) fn supply(&self) -> Supply {
        Supply {
            members_have_failed: self.failures > 0 || self.origin != Origin::Members,
            lacks_source: self.failures >= FAILURES_UNTIL_LACKING,
        }
    }
}

/// Start time and initial size of a backfill, and the time of its last progress log.
#[derive(Clone, Copy, Debug)]
struct Progress {
    since: Instant,
    left: u64,
    logged: Instant,
}

/// The highest range of blocks that the node wants and lacks.
struct Wanted {
    target: Target,
    first: Height,
    last: Height,
    /// The number of all such blocks.
    left: u64,
}

/// Returns the hash that the block at `height` must have, if the store knows it.
fn expected_hash(reader: &Reader, target: &Target, height: Height) -> Result<Option<Hash>, StoreError> {
    Ok(match target {
        Target::Gap(_) => reader.missing()?.filter(|(missing, _)| *missing == height).map(|(_, hash)| hash),
        Target::Window(_) => reader.header(height.next())?.as_ref().and_then(parent_hash),
    })
}

impl Keeper {
    fn wanted(&self) -> Option<Wanted> {
        let reader = &self.setup.reader;
        if let Some(members) = &self.setup.members {
            let (first, last) = reader.gaps().pop()?;
            return Some(Wanted {
                target: Target::Gap(members.clone()),
                first,
                last,
                left: reader.bodies_missing(),
            });
        }
        let window = self.setup.window.as_ref()?;
        let end = self.sync.highest.max(reader.tip().height);
        let first = first_of_last(window.blocks, end, reader.initial_height());
        let first = self.setup.holds.wanted.borrow().map_or(first, |forced| forced.min(first));
        let last = reader.pruned();
        let is_importing = self.sync.importing.is_some() || reader.expected_base().is_some();
        let target = Target::Window(window.filler.clone());
        (first <= last && !is_importing).then(|| Wanted { target, first, last, left: last.0 - first.0 + 1 })
    }

    /// Returns the lowest block that is worth reading in the archive: the cluster owes it, this member's settings keep
    /// it, or the engine has yet to execute it.
    fn lowest_from_archive(&self) -> Height {
        let reader = &self.setup.reader;
        let keep = self.setup.pruning.as_ref().map_or(u64::MAX, |links| links.keep);
        let kept = first_of_last(keep, reader.tip().height, reader.initial_height());
        let executed = self.sync.importing.or(self.sync.executed);
        kept.min(reader.floor()).min(executed.unwrap_or_default().next())
    }

    /// Fetches the next missing blocks, unless a request is already in flight.
    pub(super) fn begin_backfill(&mut self, ctx: &mut Context<Self>) {
        if self.backfill.is_busy {
            return;
        }
        let Some(Wanted { target, first, last, left }) = self.wanted() else { return self.finish_backfill() };
        let reader = self.setup.reader.clone();
        let hash = match expected_hash(&reader, &target, last) {
            Ok(Some(hash)) => hash,
            Ok(None) => return,
            Err(error) => return self.retry_backfill(&error.into(), ctx),
        };
        self.show_backfill(left);
        let state = &self.backfill;
        // A member asks peers last, and only for blocks that its cluster owes.
        let lowest_from_peers = match target {
            Target::Window(_) => Some(first),
            Target::Gap(_) => (state.supply().lacks_source || state.origin == Origin::Peers)
                .then(|| first.max(reader.floor())),
        };
        let config = &self.setup.config;
        let reads_archive = last >= self.lowest_from_archive();
        let max_bytes = config.max_bytes;
        let batch = Batch {
            reader,
            target,
            archive: self.setup.archive.clone().filter(|_| reads_archive),
            peers: self.setup.peers.clone().zip(lowest_from_peers.filter(|lowest| *lowest <= last)),
            request: FetchBlocks { from: last, hash, max_bytes, down_to: first, attempt: state.failures },
            within: config.reply_within + LONGEST_TRANSFER,
        };
        self.backfill.is_busy = true;
        ctx.spawn(batch.fill().into_actor(self).map(|filled, this, ctx| this.end_backfill(filled, ctx)));
    }

    fn end_backfill(&mut self, filled: Result<(usize, Origin), Error>, ctx: &mut Context<Self>) {
        self.backfill.is_busy = false;
        match filled {
            Ok((count, origin)) => {
                self.backfill.origin = origin;
                self.backfill.failures = 0;
                self.setup.metrics.blocks.inc_by(count as u64);
                self.report_supply();
                self.begin_backfill(ctx);
            }
            Err(error) => self.retry_backfill(&error, ctx),
        }
        if self.is_member() && self.setup.reader.bodies_missing() == 0 {
            self.end_gaps(ctx);
        }
    }

    fn retry_backfill(&mut self, error: &Error, ctx: &mut Context<Self>) {
        self.backfill.awaits_archive = matches!(error, Error::ArchiveAway(_));
        self.backfill.failures += 1;
        self.setup.metrics.failures.get_or_create(&Cause { cause: error.cause() }).inc();
        self.report_supply();
        if error.is_integrity() {
            error!(%error, "the store is damaged: cannot add old blocks; manual intervention required");
            return self.send_event(BackfillEvent::Corrupt(error.to_string()));
        }
        self.begin_abandoning(ctx);
        let (failures, lacks_source) = (self.backfill.failures, self.backfill.supply().lacks_source);
        if lacks_source && !self.has_engine() {
            self.begin_pruning(ctx);
        }
        let config = &self.setup.config;
        let pause = (config.first_pause * 2u32.pow(failures.min(16) - 1)).min(config.longest_pause);
        if lacks_source && self.backfill.throttle.should_log(&error.to_string()) {
            warn!(%error, failures, "failed to fetch old blocks: retrying");
        } else {
            debug!(%error, failures, ?pause, "failed to fetch old blocks: retrying");
        }
        self.backfill.is_busy = true;
        ctx.run_later(pause, |this, ctx| {
            this.backfill.is_busy = false;
            this.begin_backfill(ctx);
        });
    }

    /// Notifies a member's syncer, which turns to snapshots if its next blocks have no source.
    fn report_supply(&mut self) {
        let supply = self.backfill.supply();
        if self.is_member() && std::mem::replace(&mut self.backfill.reported, supply) != supply {
            self.send_event(BackfillEvent::Supply(supply));
        }
    }

    /// Continues the work that has waited for the last missing block.
    pub(super) fn end_gaps(&mut self, ctx: &mut Context<Self>) {
        self.signature_repair.restart_scan();
        self.begin_signature_repair(ctx);
        self.send_event(BackfillEvent::Complete);
    }

    fn show_backfill(&mut self, left: u64) {
        self.setup.metrics.left.set(i64::try_from(left).unwrap_or(i64::MAX));
        let now = Instant::now();
        let progress = self.backfill.progress.get_or_insert_with(|| {
            info!(left, "fetching old blocks");
            Progress { since: now, left, logged: now }
        });
        if self.backfill.failures == 0 && now.duration_since(progress.logged) >= self.setup.config.log_every {
            progress.logged = now;
            let seconds_left = seconds_left(progress.since, progress.left.saturating_sub(left), left);
            info!(left, seconds_left, "fetching old blocks");
        }
    }

    fn finish_backfill(&mut self) {
        self.backfill.is_busy = planted(Mutation::BackfillEndsForGood);
        self.backfill.origin = Origin::Members;
        self.backfill.failures = 0;
        self.report_supply();
        self.setup.metrics.left.set(0);
        if let Some(progress) = self.backfill.progress.take() {
            info!(blocks = progress.left, took = ?progress.since.elapsed(), "fetched the bodies of all old blocks");
        }
    }
}
