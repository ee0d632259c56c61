//! Chooses how a node catches up (P15, ADR 90). This module does no I/O.
//!
//! A [`Node`] and the [`Offers`] of its sources -> execute blocks, import a snapshot, or [`Missing`].
//!
//! Members, full nodes, restores and the commands on a stopped node all call [`plan`]. The caller decides which
//! snapshots it trusts, and verifies whatever it fetches.

use std::cmp::Reverse;

use baton_messages::holds::{Facts, Holds, Import, Need};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::Height;
use baton_storage::Reader;

/// A place from which a node gets blocks or snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The node's own disk, or a copy that the operator has provided.
    Local,
    Members,
    Peers,
    Archive,
    Da,
}

/// An inclusive range of blocks that a source has, or has not denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Blocks {
    pub source: Source,
    pub first: Height,
    pub last: Height,
}

/// A snapshot that a source offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Snapshot {
    pub source: Source,
    pub height: Height,
    pub bytes: u64,
    /// The number of times that the node has given it up.
    pub failures: u32,
    /// Whether the node can verify it, by its own chain or by a trusted key.
    pub is_trusted: bool,
    /// Whether a part of it is downloaded already.
    pub is_begun: bool,
}

impl Snapshot {
    /// Describes a trusted snapshot of unknown size.
    #[must_use]
    pub const fn at(source: Source, height: Height) -> Self {
        Self { source, height, bytes: 0, failures: 0, is_trusted: true, is_begun: false }
    }

    /// Returns the free space that an import needs: for the download, and for a second state beside the engine's.
    const fn needed_bytes(&self) -> u64 {
        let is_on_disk = matches!(self.source, Source::Local) || self.is_begun;
        self.bytes.saturating_mul(if is_on_disk { 1 } else { 2 })
    }
}

/// The blocks and snapshots of all sources.
#[derive(Clone, Debug, Default)]
pub struct Offers {
    pub blocks: Vec<Blocks>,
    /// Among equal snapshots, the last one is chosen.
    pub snapshots: Vec<Snapshot>,
}

impl Offers {
    /// Returns the blocks of a node's own store.
    #[must_use]
    pub fn stored_in(reader: &Reader) -> Self {
        let mut offers = Self::default();
        for (first, last) in reader.stored_ranges() {
            offers.add_blocks(Source::Local, first, last);
        }
        offers
    }

    pub fn add_blocks(&mut self, source: Source, first: Height, last: Height) {
        self.blocks.push(Blocks { source, first, last });
    }

    /// Returns the lowest block from `from` to `to` that no source has.
    #[must_use]
    pub fn first_lacking(&self, mut from: Height, to: Height) -> Option<Height> {
        while from <= to {
            let ranges = self.blocks.iter().filter(|blocks| (blocks.first..=blocks.last).contains(&from));
            match ranges.map(|blocks| blocks.last).max() {
                None => return Some(from),
                Some(last) if last >= to => break,
                Some(last) => from = last.next(),
            }
        }
        None
    }
}

/// The kind of node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Member,
    FullNode,
    /// A restored sequencer. Only its own execution brings back the history from `executes_from` on.
    Restore {
        executes_from: Option<Height>,
    },
}

/// The hold on the history that an import would discard (ADR 89).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    Free,
    /// It gives way only if no source has the next blocks.
    Kept,
    /// Only the operator can give it up.
    Required,
}

impl History {
    /// Returns the hold on the history of a node whose engine is at `executed`.
    #[must_use]
    pub fn of(facts: &Facts, import: Import, executed: Height) -> Self {
        let is_held = |is_stranded| {
            let import = Some(Import { is_stranded, ..import });
            Holds::of(&Facts { import, ..*facts }).against(Need::History, executed).is_some()
        };
        match (is_held(false), is_held(true)) {
            (false, _) => Self::Free,
            (true, false) => Self::Kept,
            (true, true) => Self::Required,
        }
    }
}

/// What a node has, and what it must reach and keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Node {
    pub role: Role,
    /// The engine's last block, or the height below the chain's first one.
    pub executed: Height,
    pub goal: Height,
    /// The lowest block that the node must store whichever way it takes, such as the start of the replay window.
    pub needs_from: Option<Height>,
    /// The number of blocks that a snapshot must save while execution is possible. `None` forbids snapshots.
    pub min_gain: Option<u64>,
    pub history: History,
    /// The free space for an import, in bytes. `None` if it is unknown.
    pub room: Option<u64>,
}

/// A way to the goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    Execute,
    /// Import the snapshot with this index in [`Offers::snapshots`], and execute the later blocks.
    Import(usize),
}

/// The reason why no way leads to the goal, with its remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Missing {
    #[error(
        "no source has block {0}, which this node must store: connect a node that has it, or set archive.url"
    )]
    Block(Height),
    #[error(
        "no source has block {0} or a usable snapshot above it: run `baton snapshot create` on a node that has the state, \
         and connect that node or load its copy with `baton snapshot restore`"
    )]
    Snapshot(Height),
    #[error(
        "no source has block {0}, and this node takes no snapshots: set snapshot.join_blocks above 0 without node.archive, \
         or connect a node that has old blocks"
    )]
    TakesNoSnapshot(Height),
    #[error(
        "no source has block {0}, and the snapshots above it have an untrusted key: get the proposer's address from the \
         chain's operator, and set snapshot.trusted_proposer"
    )]
    Untrusted(Height),
    #[error(
        "no source has block {0}, and a snapshot would discard this node's blocks: connect a node that has it, or set \
         archive.url; to give the blocks up, set node.keep_blocks"
    )]
    WouldDiscard(Height),
    #[error(
        "no source has block {block}, and a snapshot needs {mebibytes} MiB of free space above disk.min_free: free \
         that space, or connect a node that has the block"
    )]
    NoRoom { block: Height, mebibytes: u64 },
}

/// Returns a way to the node's goal. A snapshot that costs history or trust is chosen only if no other way exists.
///
/// # Errors
///
/// Returns what is missing if no way exists.
pub fn plan(node: &Node, offers: &Offers) -> Result<Way, Missing> {
    if let Some(block) = node.needs_from.and_then(|from| offers.first_lacking(from, node.goal)) {
        return Err(Missing::Block(block));
    }
    let lacking = offers.first_lacking(node.executed.next(), node.goal);
    let Some(min_gain) = node.min_gain else {
        return lacking.map_or(Ok(Way::Execute), |block| Err(Missing::TakesNoSnapshot(block)));
    };
    let leads_to_goal = |snapshot: &Snapshot| {
        snapshot.height > node.executed && offers.first_lacking(snapshot.height.next(), node.goal).is_none()
    };
    let (trusted, untrusted): (Vec<_>, Vec<_>) = offers
        .snapshots
        .iter()
        .copied()
        .enumerate()
        .filter(|(_, snapshot)| leads_to_goal(snapshot))
        .partition(|(_, snapshot)| snapshot.is_trusted);

    let fitting = trusted.iter().filter(|(_, snapshot)| node.has_room_for(snapshot));
    let Some(block) = lacking else {
        let harmless = fitting.filter(|(_, snapshot)| node.prefers(snapshot, min_gain));
        let best = harmless.max_by_key(|(_, snapshot)| rank(snapshot));
        return Ok(best.map_or(Way::Execute, |(index, _)| Way::Import(*index)));
    };
    let Some(least_bytes) = trusted.iter().map(|(_, snapshot)| snapshot.needed_bytes()).min() else {
        return Err(if untrusted.is_empty() { Missing::Snapshot(block) } else { Missing::Untrusted(block) });
    };
    if node.history == History::Required && !planted(Mutation::ImportOverHistory) {
        return Err(Missing::WouldDiscard(block));
    }
    match fitting.max_by_key(|(_, snapshot)| (Reverse(node.lost_blocks(snapshot)), rank(snapshot))) {
        Some((index, _)) => Ok(Way::Import(*index)),
        None => Err(Missing::NoRoom { block, mebibytes: least_bytes.div_ceil(1 << 20) }),
    }
}

/// Returns the lowest block whose history can be rebuilt from blocks that begin at `first`, or `None` if no snapshot
/// provides a state to execute them on.
#[must_use]
pub fn rebuildable_from(
    initial: Height,
    first: Height,
    snapshots: impl Iterator<Item = Height>,
) -> Option<Height> {
    if first <= initial {
        return Some(initial);
    }
    snapshots.map(|height| height.next()).filter(|next| *next >= first).min()
}

/// Returns the first of the last `count` blocks up to `tip`.
#[must_use]
pub fn first_of_last(count: u64, tip: Height, initial: Height) -> Height {
    Height(tip.0.saturating_sub(count)).next().max(initial)
}

/// Orders snapshots by their failures, by the remaining download, and then by the blocks that they save.
fn rank(snapshot: &Snapshot) -> (Reverse<u32>, bool, bool, Height) {
    (Reverse(snapshot.failures), snapshot.source == Source::Local, snapshot.is_begun, snapshot.height)
}

impl Node {
    fn has_room_for(&self, snapshot: &Snapshot) -> bool {
        self.room.is_none_or(|room| snapshot.needed_bytes() <= room)
    }

    /// Returns whether the snapshot saves enough blocks, and loses nothing that their execution would keep.
    fn prefers(&self, snapshot: &Snapshot, min_gain: u64) -> bool {
        let gain = snapshot.height.0 - self.executed.0;
        // Without an archive, a sequencer never gets back the history that it skips.
        let is_last_resort = matches!(self.role, Role::Restore { .. }) && snapshot.source == Source::Peers;
        gain >= min_gain
            && !is_last_resort
            && self.history == History::Free
            && self.lost_blocks(snapshot) == 0
    }

    /// Returns the number of blocks below the snapshot whose history a restored sequencer should have, and never gets.
    fn lost_blocks(&self, snapshot: &Snapshot) -> u64 {
        match self.role {
            Role::Restore { executes_from: Some(from) } => snapshot.height.next().0.saturating_sub(from.0),
            Role::Member | Role::FullNode | Role::Restore { executes_from: None } => 0,
        }
    }
}

#[cfg(test)]
mod tests;
