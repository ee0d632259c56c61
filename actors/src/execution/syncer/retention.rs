//! Collects the facts from which this node's holds follow. The rules are in [`baton_messages::holds`].

mod report;
mod transfers;

use std::sync::Arc;

use actix::{ActorFutureExt, AsyncContext, Context, Recipient, WrapFuture};
use baton_messages::cluster::{ClusterView, GetCluster};
use baton_messages::command::Lane;
use baton_messages::floor::GetDurableHeight;
use baton_messages::history::GetEngineHistory;
use baton_messages::holds::{self, Facts, Holds, Import, Need, RetentionView, Role};
use baton_messages::types::Height;
use baton_storage::StoreError;
use futures::future::OptionFuture;
use tokio::sync::watch;

pub use self::report::{HolderLabel, Metrics};
use super::Syncer;
use crate::support::planner::History;
use crate::support::snapshot_plan::SnapshotPlan;
use crate::world::World;

/// The sources of a node's holds beside its store, and the targets of their report.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Setup {
    pub metrics: Metrics,
    /// Receives the status at intervals.
    pub feed: watch::Sender<RetentionView>,
    /// Returns whether the disk has room for blocks beyond the retention. Without it, the disk always has.
    pub has_room: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
    /// Returns the free space above the disk's minimum, in bytes, if it is measured.
    pub free_bytes: Option<Arc<dyn Fn() -> Option<u64> + Send + Sync>>,
    /// Reports whether a member's engine keeps records of old blocks.
    pub history: Option<Recipient<GetEngineHistory>>,
    /// The lowest block that a restored sequencer needs for its search of forced transactions, if it is not stored.
    pub wanted: watch::Sender<Option<Height>>,
    /// Whether the node is a sequencer that follows its chain until it takes over.
    pub is_restoring: bool,
    /// The node's snapshots and their schedule.
    pub snapshots: Option<SnapshotPlan>,
    /// The clock for the age of a snapshot.
    pub world: Option<World>,
    /// Reports the voters' executed heights to a witness.
    pub cluster: Option<Recipient<GetCluster>>,
    /// A full node's engine, if its state is outside the store.
    pub durable_height: Option<Recipient<GetDurableHeight>>,
}

baton_ports::debug_with!(Setup { is_restoring });

#[derive(Debug)]
pub(super) struct State {
    setup: Setup,
    is_asking: bool,
    /// True until the engine has replied.
    keeps_records: bool,
    /// Whether the log has recorded an archive. It bridges the time for which newer keys displace that record.
    pub(super) chain_has_archive: bool,
    /// The last reply to `GetDurableHeight`, or zero if there was none.
    durable: Option<Height>,
    /// The last result of `executed_after_any_loss`, or zero.
    voter_executed: Height,
    report: report::State,
}

impl State {
    pub(super) fn new(setup: Setup) -> Self {
        Self {
            keeps_records: setup.history.is_some(),
            chain_has_archive: false,
            setup,
            is_asking: false,
            durable: Some(Height(0)),
            voter_executed: Height(0),
            report: report::State::default(),
        }
    }
}

fn voter_executed(view: &ClusterView) -> Height {
    let voters = || view.members.iter().filter(|member| member.voter);
    let engines = voters().filter(|voter| !voter.member.witness);
    let executed = engines.map(|voter| voter.condition.as_ref().map_or(Height(0), |report| report.executed));
    holds::executed_after_any_loss(executed.collect(), voters().count())
}

impl Syncer {
    fn role(&self) -> Role {
        match (&self.follow, self.config.executes) {
            (Some(_), false) => Role::Light,
            (Some(_), true) if self.retention.setup.is_restoring => Role::Restoring,
            (Some(_), true) => Role::Full,
            (None, false) => Role::Witness,
            (None, true) if self.floor.external().is_some() => Role::External,
            (None, true) => Role::Member,
        }
    }

    fn durable_link(&self) -> Option<&Recipient<GetDurableHeight>> {
        let of_member = self.floor.external().map(|engine| &engine.durable_height);
        of_member.or(self.retention.setup.durable_height.as_ref())
    }

    fn cluster_link(&self) -> Option<&Recipient<GetCluster>> {
        let is_pruning_witness = self.role() == Role::Witness && self.prunes_headers;
        self.retention.setup.cluster.as_ref().filter(|_| is_pruning_witness)
    }

    /// Asks whether the engine keeps records. The request has no timeout, because opening an engine may take long.
    pub(super) fn begin_asking_for_records(&self, ctx: &mut Context<Self>) {
        let Some(engine) = &self.retention.setup.history else { return };
        ctx.spawn(engine.send(GetEngineHistory).into_actor(self).map(|history, this, _| {
            this.retention.keeps_records = !matches!(history, Ok(None));
        }));
    }

    pub(super) fn free_bytes(&self) -> Option<u64> {
        self.retention.setup.free_bytes.as_ref().and_then(|free_bytes| free_bytes())
    }

    pub(super) fn wanted_block(&self) -> Option<Height> {
        *self.retention.setup.wanted.borrow()
    }

    /// Returns whether the chain has an archive that this member cannot read.
    fn lacks_archive(&self) -> bool {
        matches!(self.role(), Role::Member | Role::External)
            && self.archived_blocks.is_none()
            && self.reader.has_archive().unwrap_or(self.retention.chain_has_archive)
    }

    /// Renews the facts that come from other actors. A missing reply holds every block.
    pub(super) fn begin_asking_holders(&mut self, ctx: &mut Context<Self>) {
        if self.retention.is_asking || self.links.pruning.is_none() {
            return;
        }
        let within = self.config.reply_within;
        let engine = self.durable_link().filter(|_| !self.has_error);
        let durable = engine.map(|engine| engine.send(GetDurableHeight).timeout(within));
        let cluster = self.cluster_link().map(|raft| raft.send(GetCluster).timeout(within));
        if durable.is_none() && cluster.is_none() {
            self.retention.durable = Some(Height(0));
            return;
        }
        self.retention.is_asking = true;
        let replies = futures::future::join(OptionFuture::from(durable), OptionFuture::from(cluster));
        ctx.spawn(replies.into_actor(self).map(|(durable, cluster), this, _| {
            this.retention.is_asking = false;
            this.retention.durable = match durable {
                Some(Ok(Ok(durable))) => durable,
                _ => Some(Height(0)),
            };
            this.retention.voter_executed = match cluster {
                Some(Ok(view)) => voter_executed(&view),
                _ => Height(0),
            };
        }));
    }

    /// Returns the first block of a lane that will be posted to DA again.
    fn first_to_repost(&self, lane: Lane) -> Option<Height> {
        let mut lost = self.reader.lost_ranges().into_iter();
        lost.find(|range| range.0 == lane && !self.floor.settled.contains(range)).map(|(_, from, _)| from)
    }

    /// Returns the current facts. A node that keeps all blocks and lacks none reads nothing from its disk for them.
    pub(super) fn facts(&self) -> Result<Facts, StoreError> {
        let role = self.role();
        let pruning = self.links.pruning.as_ref();
        let record = self.reader.floor_record();
        let last_missing = self.reader.gaps().pop().map(|(_, last)| last);
        let queue = match pruning {
            Some(links) => Some(&links.queue),
            None if last_missing.is_some() => self.floor.queue(),
            None => None,
        };
        let snapshot = pruning.and_then(|links| {
            let newest = links.snapshots.as_ref()?.newest();
            newest.or(links.needs_snapshot.then_some(Height(0)))
        });
        let durable = match role {
            Role::External => Some(self.retention.durable.unwrap_or_default()),
            _ => self.durable_link().and(self.retention.durable),
        };
        let mut repost_headers = None;
        if pruning.is_some() && self.prunes_headers && self.first_to_repost(Lane::Header).is_some() {
            repost_headers = self.reader.first_lost(Lane::Header)?.map(|(from, _)| from);
        }
        let is_disk_short = self.retention.setup.has_room.as_ref().is_some_and(|has_room| !has_room());
        let unarchived = (self.lacks_archive() && !is_disk_short).then_some(Height(0));
        Ok(Facts {
            role,
            tip: self.reader.tip().height,
            pruned: self.reader.pruned(),
            keep_blocks: pruning.map(|links| links.keep),
            prunes_headers: self.prunes_headers,
            executed: self.position.as_ref().map_or(Height(0), |(height, _)| *height),
            durable,
            included: self.reader.da_progress().included,
            repost_data: self.first_to_repost(Lane::Data),
            repost_headers,
            queue_checked: queue.map(|queue| queue.needed()).transpose()?.flatten(),
            snapshot,
            transfer: self.lowest_transfer(),
            archived: self.prune_limit.or(unarchived),
            voter_executed: self.cluster_link().map(|_| self.retention.voter_executed),
            is_disk_short,
            unchecked_from: None,
            floor: record.height,
            first_header: record.first_header,
            logged_from: pruning.and_then(|_| self.reader.lowest_logged_block()),
            unfillable: last_missing.filter(|_| self.backfill.lacks_source()),
            import: None,
        })
    }

    /// Returns the holds on this node's data.
    pub(super) fn holds(&self) -> Result<Holds, StoreError> {
        let mut facts = self.facts()?;
        // Finding this hold reads one record per block, so only the blocks that nothing else holds are searched.
        let released = Holds::of(&facts).released();
        if released > facts.pruned {
            let checked = self.cap_pruning_for_forced_check(released)?;
            facts.unchecked_from = (checked < released).then(|| checked.next());
        }
        Ok(Holds::of(&facts))
    }

    /// Returns the hold on the history that an import at `at` would discard, or `None` if no import is possible.
    ///
    /// `highest` is the chain's highest known block. `history` is the stored tip, without the blocks of a new node's
    /// first minute. A node with fewer than `join_blocks` blocks counts as new.
    pub(super) fn held_history(
        &self,
        at: Height,
        highest: Height,
        history: Height,
        has_state: bool,
        join_blocks: u64,
    ) -> Option<History> {
        // The store reports its own failures.
        let facts = self.facts().ok()?;
        let last = if self.follow.is_some() { history } else { at };
        let is_new = history.0 < join_blocks;
        let import = Import {
            highest,
            has_history: last.0.saturating_sub(facts.pruned.0) >= join_blocks,
            checks_every_block: self.follow.as_ref().is_some_and(|follow| !follow.may_skip_blocks(is_new)),
            is_stranded: false,
            has_state,
            keeps_records: self.retention.keeps_records,
        };
        let is_held = |is_stranded| {
            let import = Some(Import { is_stranded, ..import });
            Holds::of(&Facts { import, ..facts }).against(Need::History, at).is_some()
        };
        match (is_held(false), is_held(true)) {
            _ if import.checks_every_block => None,
            (false, _) => Some(History::Free),
            (true, false) => Some(History::Kept),
            (true, true) => Some(History::Required),
        }
    }
}
