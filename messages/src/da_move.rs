//! The log's record of the chain's last move on DA, and of the blocks that must be posted again (ADR 92).
//!
//! The leader compares the record with its own [`Situation`]. Another destination begins a new record, and any other
//! difference revises it. This module does no I/O.

use serde::{Deserialize, Serialize};

use crate::lane::Lane;
use crate::types::{DaHeight, Hash, Height};

/// Maximum number of ranges in one list. The record has six lists, and must fit into a fact.
const MAX_RANGES: usize = 24;
/// Number of blocks before a move that are posted again first, because a running full node may still lack them.
const RECENT_BLOCKS: u64 = 1_000;
const LANES: [Lane; 2] = [Lane::Header, Lane::Data];

/// An inclusive range of blocks.
pub type BlockRange = (Height, Height);

/// A value for each lane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PerLane<T> {
    pub header: T,
    pub data: T,
}

impl<T> PerLane<T> {
    /// Computes the value of each lane.
    pub fn from_fn(value: impl Fn(Lane) -> T) -> Self {
        Self { header: value(Lane::Header), data: value(Lane::Data) }
    }

    /// Returns the value of one lane.
    pub const fn get(&self, lane: Lane) -> &T {
        match lane {
            Lane::Header => &self.header,
            Lane::Data => &self.data,
        }
    }

    pub(crate) const fn get_mut(&mut self, lane: Lane) -> &mut T {
        match lane {
            Lane::Header => &mut self.header,
            Lane::Data => &mut self.data,
        }
    }
}

/// Ascending ranges of blocks in each lane.
pub type Blocks = PerLane<Vec<BlockRange>>;

/// The place to which a leader posts. An unknown part is `None`, and differs from no other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// The id of the DA network.
    pub network: Option<String>,
    /// The hashes of the namespaces' names.
    pub namespaces: Option<PerLane<Hash>>,
}

/// The namespaces that the chain has left on its present network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Former {
    pub namespaces: PerLane<Hash>,
    /// The blocks that a return must post. A member that is not moved yet may become leader, and so cause one.
    pub lacks: Blocks,
}

/// The record. A loss of blocks counts as a move to the same destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaMove {
    /// The number of recorded changes of the namespaces. An increase replaces each member's notes of lost blocks.
    pub namespace_moves: u64,
    pub to: Destination,
    /// The destination's head before the leader posted there.
    pub da_height: DaHeight,
    /// The same for the present network, unless that is the chain's first.
    pub network_arrival: Option<DaHeight>,
    /// The highest block that may be missing at the destination, although it was posted whole.
    pub last_moved: Height,
    /// The blocks that the destination lacks.
    pub pending: Blocks,
    /// The pending blocks that a leader could not sign. They do not hold pruning.
    pub unsigned: Blocks,
    pub former: Option<Former>,
}

/// The leader's state, with which it compares the record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Situation {
    pub to: Destination,
    /// The namespaces that `baton da move` has replaced on this member. They count only without a record.
    pub left: Option<PerLane<Hash>>,
    /// The chain's first block.
    pub first: Height,
    /// The highest posted blocks.
    pub posted: PerLane<Height>,
    /// The blocks that are noted as lost.
    pub lost: Blocks,
    /// The blocks that this leader could not sign.
    pub unsigned: Blocks,
}

impl Situation {
    /// Returns whether the log needs a new record before anything is posted.
    #[must_use]
    pub fn needs_record(&self, old: Option<&DaMove>) -> bool {
        self.namespace_change(old).is_some()
            || self.changes_network(old)
            || (old.is_none() && self.lost != Blocks::default())
    }

    /// Returns the former and the new namespaces, if they differ.
    fn namespace_change(&self, old: Option<&DaMove>) -> Option<(PerLane<Hash>, PerLane<Hash>)> {
        let from = old.map_or(self.left, |old| old.to.namespaces);
        from.zip(self.to.namespaces).filter(|(from, to)| from != to)
    }

    fn changes_network(&self, old: Option<&DaMove>) -> bool {
        let from = old.and_then(|old| old.to.network.as_ref());
        from.zip(self.to.network.as_ref()).is_some_and(|(from, to)| from != to)
    }

    /// Returns the record that follows `old` if [`Self::needs_record`] holds. `da_height` is the destination's head.
    #[must_use]
    pub fn begin(
        &self,
        old: Option<&DaMove>,
        da_height: DaHeight,
        network_arrival: Option<DaHeight>,
    ) -> DaMove {
        // Without a record, the network may have changed together with the namespaces.
        let is_same_network =
            if old.is_some() { !self.changes_network(old) } else { network_arrival.is_none() };
        let before = old.cloned().unwrap_or_default();
        let mut former = before.former.filter(|_| is_same_network);
        let mut namespace_moves = before.namespace_moves;
        let mut pending = self.lost.clone();
        if let Some((from, to)) = self.namespace_change(old) {
            let returns_to = former.filter(|former| former.namespaces == to);
            pending = PerLane::from_fn(|lane| {
                let unposted = [self.unposted(lane)];
                if from.get(lane) == to.get(lane) {
                    self.lost.get(lane).clone()
                } else if let Some(former) = &returns_to {
                    without(former.lacks.get(lane), &unposted)
                } else {
                    without(&[(self.first, Height(u64::MAX))], &unposted)
                }
            });
            let lacks = PerLane::from_fn(|lane| {
                bounded(before.pending.get(lane).iter().copied().chain([self.unposted(lane)]))
            });
            former = is_same_network.then_some(Former { namespaces: from, lacks });
            namespace_moves = namespace_moves.saturating_add(1);
        }
        let record = DaMove {
            namespace_moves,
            to: self.to.clone(),
            da_height,
            network_arrival,
            // An earlier move without a record may have left any posted block behind.
            last_moved: self.posted.header.min(self.posted.data),
            former,
            ..DaMove::default()
        };
        self.with_pending(record, &pending)
    }

    /// Returns the record with this leader's progress.
    #[must_use]
    pub fn revise(&self, mut record: DaMove) -> DaMove {
        record.to.network = record.to.network.or_else(|| self.to.network.clone());
        record.to.namespaces = record.to.namespaces.or(self.to.namespaces);
        self.with_pending(record, &self.lost)
    }

    fn with_pending(&self, mut record: DaMove, pending: &Blocks) -> DaMove {
        let highest = LANES.iter().flat_map(|lane| pending.get(*lane)).map(|(_, to)| *to).max();
        let whole = self.posted.header.min(self.posted.data);
        record.last_moved = record.last_moved.max(highest.unwrap_or_default().min(whole));
        record.pending = PerLane::from_fn(|lane| bounded(pending.get(lane).iter().copied()));
        record.unsigned = PerLane::from_fn(|lane| {
            let signable =
                without(&without(pending.get(lane), record.unsigned.get(lane)), self.unsigned.get(lane));
            let mut unsigned = merged(without(pending.get(lane), &signable));
            unsigned.truncate(MAX_RANGES);
            unsigned
        });
        record
    }

    /// Returns all blocks above the lane's posted ones.
    fn unposted(&self, lane: Lane) -> BlockRange {
        (self.posted.get(lane).next(), Height(u64::MAX))
    }
}

impl DaMove {
    /// Returns the first of the blocks that are posted again before the older ones.
    #[must_use]
    pub const fn first_recent(&self) -> Height {
        Height(self.last_moved.0.saturating_sub(RECENT_BLOCKS) + 1)
    }
}

/// Returns the blocks of `ranges` that are in none of `cuts`.
#[must_use]
pub fn without(ranges: &[BlockRange], cuts: &[BlockRange]) -> Vec<BlockRange> {
    let mut left = ranges.to_vec();
    for &(from, to) in cuts {
        let mut parts = Vec::new();
        for (first, last) in left {
            if first < from {
                parts.push((first, last.min(from.previous())));
            }
            if last > to {
                parts.push((first.max(to.next()), last));
            }
        }
        left = parts;
    }
    left
}

/// Sorts ranges, and joins those that touch.
fn merged(mut ranges: Vec<BlockRange>) -> Vec<BlockRange> {
    ranges.sort_unstable();
    let mut joined: Vec<BlockRange> = Vec::new();
    for (from, to) in ranges {
        match joined.last_mut() {
            Some((_, last)) if from <= last.next() => *last = to.max(*last),
            Some(_) | None => joined.push((from, to)),
        }
    }
    joined
}

/// Like `merged`, but the last range also covers those beyond [`MAX_RANGES`].
fn bounded(ranges: impl Iterator<Item = BlockRange>) -> Vec<BlockRange> {
    let mut ranges = merged(ranges.collect());
    if let Some(&(_, end)) = ranges.get(MAX_RANGES..).and_then(<[BlockRange]>::last) {
        ranges.truncate(MAX_RANGES);
        ranges[MAX_RANGES - 1].1 = end;
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use crate::control::MAX_KEY_VALUE_BYTES;
    use crate::da_network::MAX_NETWORK_ID_BYTES;

    fn both(ranges: &[(u64, u64)]) -> Blocks {
        PerLane::from_fn(|_| ranges.iter().map(|(from, to)| (Height(*from), Height(*to))).collect())
    }

    fn names(name: &str) -> Option<PerLane<Hash>> {
        Some(PerLane::from_fn(|_| Hash::of(name.as_bytes())))
    }

    fn leader(name: &str, posted: u64) -> Situation {
        Situation {
            to: Destination { network: Some("mocha-4".to_owned()), namespaces: names(name) },
            first: Height(1),
            posted: PerLane::from_fn(|_| Height(posted)),
            ..Situation::default()
        }
    }

    fn first_move() -> DaMove {
        // The member has noted the move at block 80, and the former leader has posted up to block 100.
        let moved = Situation { left: names("a"), lost: both(&[(1, 80)]), ..leader("b", 100) };
        assert!(moved.needs_record(None));
        moved.begin(None, DaHeight(7), None)
    }

    #[test]
    fn the_encoding_of_a_move_is_stable() {
        let record = DaMove {
            namespace_moves: 2,
            to: Destination { network: Some("n".to_owned()), namespaces: None },
            da_height: DaHeight(7),
            network_arrival: Some(DaHeight(6)),
            last_moved: Height(9),
            pending: both(&[(1, 9)]),
            unsigned: both(&[(1, 3)]),
            former: None,
        };
        assert_eq!(hex::encode(codec::encode(&record)), "010201016e000701060901010901010901010301010300");
        let former = Former { namespaces: PerLane::from_fn(|_| Hash([7; 32])), lacks: both(&[(4, 5)]) };
        assert_eq!(hex::encode(codec::encode(&former)), format!("01{}010405010405", "07".repeat(64)));
    }

    #[test]
    fn a_move_is_recorded_once() {
        assert!(!leader("a", 100).needs_record(None));
        let record = first_move();
        assert_eq!((&record.pending, record.last_moved), (&both(&[(1, 100)]), Height(100)));
        assert!(!Situation { left: names("a"), ..leader("b", 150) }.needs_record(Some(&record)));
    }

    #[test]
    fn a_return_posts_only_what_the_namespace_lacks() {
        let moved = Situation { lost: both(&[(31, 100)]), ..leader("b", 110) }.revise(first_move());
        let returned = leader("a", 110).begin(Some(&moved), DaHeight(8), None);
        assert_eq!(returned.pending, both(&[(101, 110)]));
        let again = leader("b", 120).begin(Some(&returned), DaHeight(9), None);
        assert_eq!((again.pending, again.namespace_moves), (both(&[(31, 100), (111, 120)]), 3));
        assert_eq!(leader("c", 120).begin(Some(&returned), DaHeight(9), None).pending, both(&[(1, 120)]));
    }

    #[test]
    fn another_network_has_no_former_namespace() {
        let mut moved = Situation { lost: both(&[(1, 200)]), ..leader("b", 200) };
        moved.to.network = Some("mocha-5".to_owned());
        assert!(moved.needs_record(Some(&first_move())));
        let record = moved.begin(Some(&first_move()), DaHeight(3), Some(DaHeight(3)));
        assert_eq!(
            (record.pending, record.former, record.last_moved),
            (both(&[(1, 200)]), None, Height(200))
        );
    }

    #[test]
    fn blocks_stay_unsigned_until_they_are_posted() {
        let with_lost = |ranges| Situation { lost: both(ranges), ..leader("b", 100) };
        let record = Situation { unsigned: both(&[(11, 40)]), ..with_lost(&[(1, 100)]) }.revise(first_move());
        let record = with_lost(&[(21, 40)]).revise(record);
        assert_eq!(record.unsigned, both(&[(21, 40)]));
        assert_eq!(with_lost(&[(21, 40)]).revise(record.clone()), record);
    }

    #[test]
    fn the_largest_record_fits_into_a_key() {
        let ranges: Vec<_> = (1..100).map(|index| (index << 40, (index << 40) + 1)).collect();
        let mut moved = Situation { lost: both(&ranges), unsigned: both(&ranges), ..leader("b", 1 << 50) };
        moved.to.network = Some("n".repeat(MAX_NETWORK_ID_BYTES));
        let mut record = moved.begin(None, DaHeight(u64::MAX), Some(DaHeight(u64::MAX)));
        assert!(without(&moved.lost.data, &record.pending.data).is_empty(), "no block is forgotten");
        record.former = Some(Former { namespaces: PerLane::default(), lacks: record.pending.clone() });
        assert!(codec::encode(&record).len() <= MAX_KEY_VALUE_BYTES);
    }
}
