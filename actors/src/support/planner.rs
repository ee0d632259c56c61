//! Chooses how a node catches up (P15, ADR 90). This module does no I/O.
//!
//! A [`Node`] and the [`Offers`] of its sources -> execute blocks, import a snapshot, or [`Missing`].
//!
//! Members, full nodes, restores and the commands on a stopped node all call [`plan`]. The caller decides which
//! snapshots it trusts, and verifies whatever it fetches.

use std::cmp::Reverse;
use std::time::Duration;

use baton_messages::types::Height;
use baton_storage::Reader;

/// Estimated time to import one record of a snapshot, and one mebibyte of it.
const RECORD_TIME: Duration = Duration::from_micros(20);
const MEBIBYTE_TIME: Duration = Duration::from_millis(20);
/// Estimated time to execute an empty block.
const EMPTY_BLOCK_TIME: Duration = Duration::from_micros(500);
/// Estimated time to fetch the history of one block again.
const HISTORY_TIME: Duration = Duration::from_micros(200);
/// An import that takes no longer is not compared with execution, because the estimates are too coarse.
const SHORT_IMPORT: Duration = Duration::from_secs(1);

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
    pub records: u64,
    pub bytes: u64,
    /// Whether the node can verify it, by its own chain or by a trusted key.
    pub is_trusted: bool,
    /// Whether a part of it is downloaded already.
    pub is_begun: bool,
}

impl Snapshot {
    /// Describes a trusted snapshot of unknown size.
    #[must_use]
    pub const fn at(source: Source, height: Height) -> Self {
        Self { source, height, records: 0, bytes: 0, is_trusted: true, is_begun: false }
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

/// The measurements with which an import is compared with execution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Costs {
    /// The recent time per executed block, or zero.
    pub block: Duration,
    /// The duration of the last import, or zero.
    pub last_import: Duration,
    /// The number of blocks whose history the node would fetch again after an import.
    pub refetched: u64,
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
    /// `None` on a new node, which has no state to lose and no measurement.
    pub costs: Option<Costs>,
}

/// The cheapest way to the goal.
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
}

/// Returns the cheapest way to the node's goal. A snapshot that costs history or trust is chosen only if no other way
/// exists.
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

    let Some(block) = lacking else {
        let cheaper = trusted.iter().filter(|(_, snapshot)| node.prefers(snapshot, min_gain));
        let best = cheaper.max_by_key(|(_, snapshot)| rank(snapshot));
        return Ok(best.map_or(Way::Execute, |(index, _)| Way::Import(*index)));
    };
    let best =
        trusted.iter().max_by_key(|(_, snapshot)| (Reverse(node.lost_blocks(snapshot)), rank(snapshot)));
    match best {
        Some(_) if node.history == History::Required => Err(Missing::WouldDiscard(block)),
        Some((index, _)) => Ok(Way::Import(*index)),
        None if untrusted.is_empty() => Err(Missing::Snapshot(block)),
        None => Err(Missing::Untrusted(block)),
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

/// Orders snapshots by the remaining download, and then by the blocks that they save.
fn rank(snapshot: &Snapshot) -> (bool, bool, Height) {
    (snapshot.source == Source::Local, snapshot.is_begun, snapshot.height)
}

fn times(each: Duration, count: u64) -> Duration {
    each.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
}

impl Node {
    /// Returns whether the snapshot is better than executing the blocks that it covers.
    fn prefers(&self, snapshot: &Snapshot, min_gain: u64) -> bool {
        let gain = snapshot.height.0 - self.executed.0;
        // Without an archive, a sequencer never gets back the history that it skips.
        let is_last_resort = matches!(self.role, Role::Restore { .. }) && snapshot.source == Source::Peers;
        if gain < min_gain
            || is_last_resort
            || self.history != History::Free
            || self.lost_blocks(snapshot) > 0
        {
            return false;
        }
        let Some(costs) = self.costs else { return true };
        let estimate = times(RECORD_TIME, snapshot.records) + times(MEBIBYTE_TIME, snapshot.bytes >> 20);
        let import = estimate.max(costs.last_import).saturating_add(times(HISTORY_TIME, costs.refetched));
        snapshot.is_begun || import <= times(costs.block.max(EMPTY_BLOCK_TIME), gain).max(SHORT_IMPORT)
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
