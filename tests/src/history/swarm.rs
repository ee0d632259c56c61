//! Swarm testing: each seed switches half of the kinds of fault off, and pushes some settings to an extreme.
//!
//! With all kinds in every history, the grave faults would hide the subtle ones. With the usual settings, a history of
//! seconds would never reach a limit.
//!
//! Each choice is a hash of the seed and a name, so a new choice changes no other one.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::LazyLock;

use baton_messages::types::Hash;

use super::faults::variant_name;

/// The line of `tests/seeds.txt` below which seeds have a swarm.
const MARKER: &str = "# With a swarm";

/// The seeds above [`MARKER`]. A swarm would change the histories for which they are listed.
static WITHOUT_SWARM: LazyLock<BTreeSet<u64>> = LazyLock::new(|| {
    let lines = include_str!("../../seeds.txt").lines().take_while(|line| !line.starts_with(MARKER));
    lines.filter_map(|line| line.split_whitespace().nth(1)?.parse().ok()).collect()
});

/// Replay windows in blocks. A request outlasts them.
pub(crate) const SHORT_WINDOWS: [usize; 2] = [4, 8];
/// The entries between two Raft snapshots, and the entries that are kept. A brief absence then needs a snapshot.
pub(crate) const SHORT_LOGS: [(u64, u64); 1] = [(10, 3)];

/// The choices of one seed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Swarm {
    seed: u64,
}

impl Swarm {
    /// Returns the swarm of a seed, or `None` if the seed is listed without one.
    pub(crate) fn of(seed: u64) -> Option<Self> {
        (!WITHOUT_SWARM.contains(&seed)).then_some(Self { seed })
    }

    fn hash(self, name: &str) -> Hash {
        Hash::of(format!("swarm {} {name}", self.seed).as_bytes())
    }

    /// Returns `true` for half of the seeds.
    pub(crate) fn enables(self, name: &str) -> bool {
        self.hash(name).0[0].is_multiple_of(2)
    }

    /// Returns one of the values for half of the seeds.
    pub(crate) fn pick<T: Copy>(self, name: &str, values: &[T]) -> Option<T> {
        self.enables(name).then(|| values[usize::from(self.hash(name).0[1]) % values.len()])
    }

    /// Returns the kinds that the seed enables, by their variants' names, or all if it enables none.
    pub(crate) fn subset<T: Copy + Debug>(self, kinds: &[T]) -> Vec<T> {
        let enabled: Vec<T> =
            kinds.iter().copied().filter(|kind| self.enables(&variant_name(kind))).collect();
        if enabled.is_empty() { kinds.to_vec() } else { enabled }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_seeds_above_the_marker_lack_a_swarm() {
        assert!(Swarm::of(26).is_none() && Swarm::of(7_800_558).is_none());
        let (_, below) = include_str!("../../seeds.txt").split_once(MARKER).expect("the list has the marker");
        for seed in below.lines().filter_map(|line| line.split_whitespace().nth(1)?.parse().ok()) {
            assert!(Swarm::of(seed).is_some(), "seed {seed} is listed on both sides of the marker");
        }
    }

    #[test]
    fn two_choices_are_independent_and_each_is_made_by_half() {
        let mut counts = [[0; 2]; 2];
        for swarm in (0..1_000).map(|seed| Swarm { seed }) {
            counts[usize::from(swarm.enables("kill"))][usize::from(swarm.enables("partition"))] += 1;
        }
        assert!(counts.as_flattened().iter().all(|count| (200..300).contains(count)), "{counts:?}");
    }
}
