//! Collects the facts from which this node's holds follow. The rules are in [`baton_messages::holds`].

use actix::{ActorFutureExt, AsyncContext, Context, Recipient, WrapFuture};
use baton_messages::cluster::{ClusterView, GetCluster};
use baton_messages::command::Lane;
use baton_messages::floor::GetDurableHeight;
use baton_messages::holds::{self, Facts, Holds, Role};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::Height;
use baton_storage::StoreError;
use futures::future::OptionFuture;

use super::Keeper;

/// The blocks that another party has released for pruning.
#[derive(Clone, Copy, Debug)]
pub(super) enum Released {
    /// The party has not replied, so every block stays.
    Nothing,
    UpTo(Height),
    /// The party sets no limit, or does not exist.
    NoLimit,
}

impl Released {
    /// Returns the highest released block, as [`Facts`] has it.
    const fn limit(self) -> Option<Height> {
        match self {
            Self::Nothing => Some(Height(0)),
            Self::UpTo(height) => Some(height),
            Self::NoLimit => None,
        }
    }
}

/// The facts that come from other actors.
#[derive(Debug)]
pub(super) struct State {
    is_asking: bool,
    pub(super) archived: Released,
    /// The last reply to `GetDurableHeight`.
    durable: Released,
    /// The last result of `executed_after_any_loss`, or zero.
    voter_executed: Height,
}

impl State {
    pub(super) fn new(has_archive: bool) -> Self {
        Self {
            is_asking: false,
            archived: if has_archive { Released::Nothing } else { Released::NoLimit },
            durable: Released::Nothing,
            voter_executed: Height(0),
        }
    }
}

fn voter_executed(view: &ClusterView) -> Height {
    let voters = || view.members.iter().filter(|member| member.voter);
    let engines = voters().filter(|voter| !voter.member.witness);
    let executed = engines.map(|voter| voter.condition.as_ref().map_or(Height(0), |report| report.executed));
    holds::executed_after_any_loss(executed.collect(), voters().count())
}

impl Keeper {
    fn cluster_link(&self) -> Option<&Recipient<GetCluster>> {
        let is_pruning_witness = self.setup.role == Role::Witness && self.setup.prunes_headers;
        self.setup.holds.cluster.as_ref().filter(|_| is_pruning_witness)
    }

    /// Returns whether the chain has an archive that this member cannot read.
    fn lacks_archive(&self) -> bool {
        matches!(self.setup.role, Role::Member | Role::External)
            && self.setup.archive.is_none()
            && self.setup.reader.has_archive()
    }

    /// Renews the facts that come from other actors. A missing reply holds every block.
    pub(super) fn begin_asking_holders(&mut self, ctx: &mut Context<Self>) {
        if self.holds.is_asking || self.setup.pruning.is_none() {
            return;
        }
        let within = self.setup.reply_within;
        let engine = self.setup.holds.durable_height.as_ref().filter(|_| !self.sync.has_error);
        let durable = engine.map(|engine| engine.send(GetDurableHeight).timeout(within));
        let cluster = self.cluster_link().map(|raft| raft.send(GetCluster).timeout(within));
        if durable.is_none() && cluster.is_none() {
            self.holds.durable = Released::Nothing;
            return;
        }
        self.holds.is_asking = true;
        let replies = futures::future::join(OptionFuture::from(durable), OptionFuture::from(cluster));
        ctx.spawn(replies.into_actor(self).map(|(durable, cluster), this, _| {
            this.holds.is_asking = false;
            this.holds.durable = match durable {
                Some(Ok(Ok(Some(height)))) => Released::UpTo(height),
                Some(Ok(Ok(None))) => Released::NoLimit,
                _ => Released::Nothing,
            };
            this.holds.voter_executed = match cluster {
                Some(Ok(view)) => voter_executed(&view),
                _ => Height(0),
            };
        }));
    }

    /// Returns the first block of a lane that will be posted to DA again.
    fn first_to_repost(&self, lane: Lane) -> Option<Height> {
        let mut lost = self.setup.reader.lost_ranges().into_iter();
        lost.find(|range| range.0 == lane && !self.floor.settled.contains(range)).map(|(_, from, _)| from)
    }

    /// Returns the current facts. A node that keeps all blocks and lacks none reads nothing from its disk for them.
    pub(super) fn facts(&self) -> Result<Facts, StoreError> {
        let role = self.setup.role;
        let pruning = self.setup.pruning.as_ref();
        let record = self.setup.reader.floor_record();
        let last_missing = self.setup.reader.gaps().pop().map(|(_, last)| last);
        let queue = match pruning {
            Some(links) => Some(&links.queue),
            None if last_missing.is_some() => self.setup.floor.as_ref().map(|links| &links.queue),
            None => None,
        };
        let snapshot = pruning.filter(|_| !planted(Mutation::PruneAboveSnapshot)).and_then(|links| {
            let newest = links.snapshots.as_ref()?.newest();
            newest.or(links.needs_snapshot.then_some(Height(0)))
        });
        let durable = match (role, self.holds.durable) {
            // Without snapshots, an engine that names no height can only be rebuilt from all blocks.
            (Role::External, Released::NoLimit) => Released::Nothing,
            (Role::External, released) => released,
            (_, released) if self.setup.holds.durable_height.is_some() => released,
            _ => Released::NoLimit,
        };
        let mut repost_headers = None;
        if pruning.is_some() && self.setup.prunes_headers && self.first_to_repost(Lane::Header).is_some() {
            repost_headers = self.setup.reader.first_lost(Lane::Header)?.map(|(from, _)| from);
        }
        let is_disk_short = self.setup.holds.has_room.as_ref().is_some_and(|has_room| !has_room());
        let archived = match self.holds.archived {
            _ if planted(Mutation::PruneUnarchived) => Released::NoLimit,
            Released::NoLimit if self.lacks_archive() => Released::Nothing,
            released => released,
        };
        Ok(Facts {
            role,
            tip: self.setup.reader.tip().height,
            pruned: self.setup.reader.pruned(),
            keep_blocks: pruning
                .map(|links| if planted(Mutation::KeepHalf) { links.keep / 2 } else { links.keep }),
            prunes_headers: self.setup.prunes_headers || planted(Mutation::PruneHeadersUnasked),
            executed: self.sync.executed.unwrap_or_default(),
            durable: durable.limit(),
            included: self.setup.reader.da_progress().included,
            repost_data: self.first_to_repost(Lane::Data),
            repost_headers,
            queue_checked: queue.map(|queue| queue.needed()).transpose()?.flatten(),
            snapshot,
            transfer: self.lowest_transfer(),
            archived: archived.limit(),
            voter_executed: self.cluster_link().map(|_| self.holds.voter_executed),
            is_disk_short,
            unchecked_from: None,
            floor: record.height,
            first_header: record.first_header,
            logged_from: pruning.and_then(|_| self.setup.reader.lowest_logged_block()),
            unfillable: last_missing.filter(|_| self.backfill.supply().lacks_source),
            import: None,
        })
    }

    /// Returns the holds on this node's data.
    pub(super) fn holds(&self) -> Result<Holds, StoreError> {
        let mut facts = self.facts()?;
        // Finding this hold reads one record per block, so only the blocks that nothing else holds are searched.
        let released = Holds::of(&facts).released();
        if let Some(released_by_check) =
            self.setup.released_by_forced_check.filter(|_| released > facts.pruned)
        {
            let checked = released_by_check(&self.setup.reader, released)?;
            facts.unchecked_from = (checked < released).then(|| checked.next());
        }
        Ok(Holds::of(&facts))
    }
}
