//! The one list of holds: who needs which blocks, receipts or snapshot (P15, ADR 89). This module does no I/O.
//!
//! `Facts -> Holds::of -> the lowest hold of one need`. Pruning, the backfill and a snapshot import each ask for their
//! own [`Need`]. The removal of snapshots and of members is decided here too.

#[cfg(test)]
mod tests;
mod transfers;
mod view;

use serde::{Deserialize, Serialize};

pub use self::transfers::{Receiver, Transfers};
pub use self::view::{ImportPhase, ImportView, ImportWatch, RetentionView};
use crate::mutation::{Mutation, planted};
use crate::types::Height;

/// The party that needs old data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Holder {
    /// `node.keep_blocks` and `node.prune_headers`.
    Retention,
    /// The engine has not executed the blocks.
    Execution,
    /// An external engine loses the blocks if it crashes.
    EngineDisk,
    /// DA does not have the blocks yet.
    Finality,
    /// DA has lost the blocks, and the leader posts them again.
    Repost,
    /// Only the blocks show whether a queued transaction is committed (P3).
    Queue,
    /// A node that imports the newest snapshot executes the blocks above it.
    Snapshot,
    /// The member has not read the blocks back from the archive.
    Archive,
    /// Another member needs the blocks to catch up.
    Member,
    /// The check of forced inclusion reads the blocks.
    ForcedCheck,
    /// The cluster has promised its members every block from the floor on.
    Floor,
    /// The Raft log refers to the blocks.
    Log,
    /// Another node is fetching a snapshot, and then executes the blocks above it.
    Transfer,
}

impl Holder {
    /// All holders.
    pub const ALL: &'static [Self] = &[
        Self::Retention,
        Self::Execution,
        Self::EngineDisk,
        Self::Finality,
        Self::Repost,
        Self::Queue,
        Self::Snapshot,
        Self::Archive,
        Self::Member,
        Self::ForcedCheck,
        Self::Floor,
        Self::Log,
        Self::Transfer,
    ];

    /// Returns the name in status output and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Retention => "retention",
            Self::Execution => "execution",
            Self::EngineDisk => "engine_disk",
            Self::Finality => "finality",
            Self::Repost => "repost",
            Self::Queue => "queue",
            Self::Snapshot => "snapshot",
            Self::Archive => "archive",
            Self::Member => "member",
            Self::ForcedCheck => "forced_check",
            Self::Floor => "floor",
            Self::Log => "log",
            Self::Transfer => "transfer",
        }
    }

    /// Returns whether the hold advances only after this node has released the blocks, or at a pace of its own. Such
    /// a hold delays a deletion, but counts neither in [`Holds::released`] nor as a standstill.
    #[must_use]
    pub const fn trails(self) -> bool {
        matches!(self, Self::ForcedCheck | Self::Floor | Self::Log)
    }
}

/// The data that a hold protects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Need {
    /// Bodies and receipts, against pruning and against the removal of their last copy.
    Blocks,
    /// Headers, against pruning.
    Headers,
    /// Blocks that the node lacks, against the end of their backfill.
    Missing,
    /// Bodies and receipts, against a snapshot import.
    History,
}

/// One party's need of all data of one kind from a height on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    pub holder: Holder,
    pub need: Need,
    /// The lowest height that must stay.
    pub from: Height,
}

/// The kind of node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// A member whose engine has snapshots.
    #[default]
    Member,
    /// A member whose engine catches up only by executing blocks.
    External,
    Witness,
    Full,
    /// A sequencer that follows its chain until it takes over.
    Restoring,
    Light,
}

/// A snapshot import that a node considers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Import {
    /// The highest block of the chain that the node knows.
    pub highest: Height,
    /// Whether the node has at least `snapshot.join_blocks` blocks. A new node has less.
    pub has_history: bool,
    /// Whether no source serves the engine's next block.
    pub is_stranded: bool,
    /// Whether the node has served its state, so that clients may rely on its blocks, however few they are.
    pub has_state: bool,
    /// Whether the engine keeps records of old blocks, such as receipts, which an import discards.
    pub keeps_records: bool,
}

/// The state of a node from which its holds follow. A field is `None` if the node lacks that part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    pub role: Role,
    pub tip: Height,
    /// The highest block that is removed already.
    pub pruned: Height,
    /// The number of recent blocks to keep. `None` keeps all.
    pub keep_blocks: Option<u64>,
    pub prunes_headers: bool,
    pub executed: Height,
    /// The highest final block that an external engine has on its disk.
    pub durable: Option<Height>,
    /// The last block that is on DA.
    pub included: Height,
    /// The first body and the first header that will be posted again.
    pub repost_data: Option<Height>,
    pub repost_headers: Option<Height>,
    /// The last block that was searched for the transactions in the local queue.
    pub queue_checked: Option<Height>,
    /// The newest complete snapshot. Zero while a member waits for one.
    pub snapshot: Option<Height>,
    /// The lowest snapshot that [`Transfers`] holds.
    pub transfer: Option<Height>,
    /// The highest block that the archive has released.
    pub archived: Option<Height>,
    /// On a witness, the result of [`executed_after_any_loss`].
    pub voter_executed: Option<Height>,
    /// Whether the disk is nearly full. That never ends a hold on a last copy, because only a halt can be undone.
    pub is_disk_short: bool,
    /// The first block that the check of forced inclusion still reads.
    pub unchecked_from: Option<Height>,
    /// The heights in the log's record of the floor.
    pub floor: Height,
    pub first_header: Height,
    /// The lowest block in the Raft log.
    pub logged_from: Option<Height>,
    /// The highest missing block, if the members have repeatedly failed to serve it.
    pub unfillable: Option<Height>,
    pub import: Option<Import>,
}

impl Facts {
    /// Returns whether this member prunes only below the floor, because no snapshot of its own replaces its blocks.
    #[must_use]
    pub fn waits_for_floor(&self) -> bool {
        self.role == Role::External || (self.role == Role::Witness && self.prunes_headers)
    }

    fn is_member(&self) -> bool {
        matches!(self.role, Role::Member | Role::External | Role::Witness)
    }

    /// Returns the first of the blocks to keep, if the chain ended at `last`.
    fn window_below(&self, last: Height) -> Height {
        window_below(last, self.keep_blocks)
    }

    fn blocks(&self) -> [(Holder, Option<Height>); 13] {
        let retention = match self.role {
            Role::Light => Height(0),
            // The floor may stay below a gap. A witness that keeps its blocks then closes the gap itself.
            Role::Witness if !self.prunes_headers => {
                self.unfillable.map_or(Height(0), |last| last.next().min(self.window_below(self.tip)))
            }
            _ => self.window_below(self.tip),
        };
        let has_engine = !matches!(self.role, Role::Witness | Role::Light);
        // A power loss can take a member back by a few blocks.
        let margin = self.keep_blocks.map(|keep| keep / 2);
        let voter = self.voter_executed.map(|executed| window_below(executed, margin));
        // A full disk takes no first snapshot. The member makes one as soon as pruning has made room.
        let snapshot = self.snapshot.filter(|height| *height > Height(0) || !self.is_disk_short);
        // The block at an engine's or a snapshot's height stays too, because its header checks the next block.
        [
            (Holder::Retention, Some(retention)),
            (Holder::Execution, has_engine.then_some(self.executed)),
            (Holder::EngineDisk, self.durable.map(|durable| self.window_below(durable))),
            (Holder::Finality, Some(if planted(Mutation::PruneUnposted) { self.tip } else { self.included })),
            (Holder::Repost, self.repost_data.filter(|_| !planted(Mutation::PruneBeforeRepost))),
            (Holder::Queue, self.queue_checked.map(Height::next)),
            (Holder::Snapshot, snapshot),
            (Holder::Archive, self.archived.map(Height::next)),
            (Holder::Member, voter),
            (Holder::ForcedCheck, self.unchecked_from),
            (Holder::Floor, self.waits_for_floor().then_some(self.floor)),
            (Holder::Log, self.logged_from),
            (Holder::Transfer, self.transfer.filter(|_| !self.is_disk_short)),
        ]
    }

    fn headers(&self) -> [(Holder, Option<Height>); 3] {
        let retention = if self.prunes_headers { self.window_below(self.tip).previous() } else { Height(0) };
        [
            (Holder::Retention, Some(retention)),
            (Holder::Repost, self.repost_headers),
            (Holder::Floor, self.is_member().then_some(self.first_header)),
        ]
    }

    fn missing(&self) -> [(Holder, Option<Height>); 2] {
        [(Holder::Floor, Some(self.floor)), (Holder::Queue, self.queue_checked.map(Height::next))]
    }

    fn history(&self, import: Import) -> [(Holder, Option<Height>); 1] {
        let keeps_all = self.keep_blocks.is_none();
        let is_established = (import.has_state || import.has_history) && !planted(Mutation::ImportForSpeed);
        let is_retained = match self.role {
            // Only a node that keeps all blocks, and has many, waits for a source.
            Role::Full if import.is_stranded => keeps_all && import.has_history,
            Role::Full => is_established,
            // A member's blocks stay in an import.
            Role::Member => is_established && import.keeps_records && !import.is_stranded,
            // The chain waits for this node, so only a complete history counts.
            Role::Restoring => keeps_all && import.has_history && self.pruned == Height(0),
            Role::External | Role::Witness | Role::Light => false,
        };
        [(Holder::Retention, is_retained.then(|| self.window_below(import.highest)))]
    }
}

/// Returns the first of the `count` blocks that end with `last`. Without a count, returns zero.
#[must_use]
pub fn window_below(last: Height, count: Option<u64>) -> Height {
    count.map_or(Height(0), |count| Height(last.0.saturating_sub(count)).next())
}

/// All holds on one node's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holds {
    list: Vec<Hold>,
    pruned: Height,
    /// The lowest height up to which pruning justifies a write.
    batch_end: Height,
}

impl Holds {
    /// Lists the holds of a node.
    #[must_use]
    pub fn of(facts: &Facts) -> Self {
        let mut list = vec![];
        let mut add = |need: Need, holds: &[(Holder, Option<Height>)]| {
            list.extend(holds.iter().filter_map(|&(holder, from)| Some(Hold { holder, need, from: from? })));
        };
        add(Need::Blocks, &facts.blocks());
        add(Need::Headers, &facts.headers());
        add(Need::Missing, &facts.missing());
        if let Some(import) = facts.import {
            add(Need::History, &facts.history(import));
        }
        let closes_gap = facts.role == Role::Witness && !facts.prunes_headers;
        let batch_start = if closes_gap { 0 } else { facts.pruned.0 };
        let batch = (facts.keep_blocks.unwrap_or(0) / 16).max(1);
        let batch_end = Height(batch_start.saturating_add(batch)).max(facts.pruned);
        Self { list, pruned: facts.pruned, batch_end }
    }

    fn lowest(&self, counts: impl Fn(&Hold) -> bool) -> Option<Hold> {
        self.list.iter().copied().filter(counts).min_by_key(|hold| hold.from)
    }

    /// Returns the lowest height that must stay for one need, or `None` if nothing holds such data.
    #[must_use]
    pub fn first(&self, need: Need) -> Option<Height> {
        self.lowest(|hold| hold.need == need).map(|hold| hold.from)
    }

    /// Returns the hold that forbids giving up the data up to `last`, if there is one.
    #[must_use]
    pub fn against(&self, need: Need, last: Height) -> Option<Hold> {
        self.lowest(|hold| hold.need == need && hold.from <= last)
    }

    fn own_limit(&self) -> Option<Hold> {
        self.lowest(|hold| hold.need == Need::Blocks && !hold.holder.trails())
    }

    fn trailing_limit(&self) -> Option<Hold> {
        let released = self.released();
        self.lowest(|hold| hold.need == Need::Blocks && hold.holder.trails() && hold.from <= released)
    }

    /// Returns the block before a hold, or the pruned height if too few blocks are in between.
    fn batch_below(&self, hold: Option<Hold>) -> Height {
        let last = hold.map_or(self.pruned, |hold| hold.from.previous());
        if last >= self.batch_end { last } else { self.pruned }
    }

    /// Returns the height up to which this node itself needs no block. The floor follows from these heights.
    #[must_use]
    pub fn released(&self) -> Height {
        self.batch_below(self.own_limit())
    }

    /// Returns the height up to which blocks may be deleted now.
    #[must_use]
    pub fn prunable(&self) -> Height {
        self.trailing_limit().map_or_else(|| self.released(), |hold| hold.from.previous())
    }

    /// Returns the hold that limits pruning. A node that has released no further block names its own cause, and not
    /// the floor that follows from it.
    #[must_use]
    pub fn limit(&self) -> Option<Hold> {
        let trailing = if self.released() > self.pruned { self.trailing_limit() } else { None };
        trailing.or_else(|| self.own_limit())
    }

    /// Returns the number of blocks that the settings would remove now, and that other holds keep.
    #[must_use]
    pub fn held_blocks(&self) -> u64 {
        let retention = self.lowest(|hold| hold.need == Need::Blocks && hold.holder == Holder::Retention);
        self.batch_below(retention).0.saturating_sub(self.prunable().max(self.pruned).0)
    }
}

/// Returns the block from which the best engine continues after the worst loss of a minority of the `voters`.
///
/// `engines` has the executed height of each voter with an engine, or zero if it is unknown. A witness has no snapshot,
/// so it must keep the later blocks for that engine.
#[must_use]
pub fn executed_after_any_loss(mut engines: Vec<Height>, voters: usize) -> Height {
    engines.sort_unstable_by(|one, other| other.cmp(one));
    let voters = if planted(Mutation::WitnessIsNoVoter) { engines.len() } else { voters };
    let lost = voters.saturating_sub(1) / 2;
    engines.get(lost).or(engines.last()).copied().unwrap_or_default()
}

/// Returns the hold that forbids the removal of a member that has the last copy of the block `last_copy`.
///
/// `archived` is the archive's last block, if the chain has an archive. `fetched_from` is the lowest block that a
/// remaining member is still fetching.
#[must_use]
pub fn against_removal(
    last_copy: Height,
    archived: Option<Height>,
    fetched_from: Option<Height>,
) -> Option<Hold> {
    let holds = [(Holder::Archive, archived.map(Height::next)), (Holder::Member, fetched_from)];
    holds
        .into_iter()
        .filter_map(|(holder, from)| Some(Hold { holder, need: Need::Blocks, from: from? }))
        .find(|hold| hold.from <= last_copy)
}

/// Returns the snapshot to remove for space, among the `stored` ones, of which the least needed is first.
///
/// The `newest` complete one goes last, and never while it `is_held`: new nodes may have no other way to the chain.
#[must_use]
pub fn expendable_snapshot(stored: &[Height], newest: Option<Height>, is_held: bool) -> Option<Height> {
    let other = stored.iter().copied().find(|height| Some(*height) != newest);
    other.or_else(|| stored.first().copied().filter(|_| !is_held))
}

/// Returns whether a node has removed blocks that no snapshot of its own replaces, so that no new member can join.
#[must_use]
pub fn lacks_snapshot(newest: Option<Height>, pruned: Height) -> bool {
    newest.unwrap_or_default() < pruned
}
