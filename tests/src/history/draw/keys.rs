//! Draws a history's keys: an external key service with its faults, the data key, and rotations.

use super::stress::PINNED;
use super::{CALM_MS, SPAN_MS, SeededRng, a_while, full, left, who};
use crate::history::{Deed, FullDeed, FullNode, Lie, Shape, What, Who};
use crate::key::{KeyFault, Rotation};

/// Percentage of histories that draw their keys.
const PERCENT: u64 = 33;
/// Percentage of the rotating chains without a full node that get one.
const FULL_NODE_PERCENT: u64 = 33;
/// Listed seeds besides `PINNED` that keep one key in memory.
pub(super) const ALSO_PINNED: [u64; 10] =
    [9, 11, 100_153, 130_172, 131_354, 200_009, 900_018, 910_037, 910_582, 1_227_181];
/// Number of keys among which a chain rotates. It is small, so that earlier keys return.
const KEYS: usize = 3;
/// The size limit of AWS KMS.
const MAX_MESSAGE_BYTES: usize = 4_096;

/// Sets `shape.keys`, and returns the related deeds.
pub(super) fn deeds(seed: u64, shape: &mut Shape) -> Vec<Deed> {
    let mut rng = SeededRng::new(seed ^ 0x6b65_7973);
    if PINNED.contains(&seed) || ALSO_PINNED.contains(&seed) || !rng.percent(PERCENT) {
        return vec![];
    }
    let mut deeds = vec![];
    let later = rng.between(2, 100);
    shape.keys.data_key_from = rng.pick(&[None, Some(1), Some(later)]);
    // A light node stops at the first rotation.
    let rotates = rng.percent(75) && !shape.full.is_some_and(|full| full.light);
    if rotates {
        deeds.extend(rotations(&mut rng, shape));
    }
    if !rotates || rng.percent(70) {
        deeds.extend(service(&mut rng, shape));
    }
    if rotates && shape.full.is_none() && SeededRng::new(seed ^ 0x666f_6c6c_6f77).percent(FULL_NODE_PERCENT) {
        deeds.extend(full_node(&mut rng, shape));
    }
    deeds.extend(forgeries(&mut rng, shape));
    deeds.retain(|deed| deed.at_ms < SPAN_MS);
    deeds
}

/// Draws rotations, and crashes of the leader at about the time when an undisturbed chain reaches them.
fn rotations(rng: &mut SeededRng, shape: &mut Shape) -> Vec<Deed> {
    shape.keys.repeats_proposer = rng.percent(50);
    let (mut from, mut key, mut deeds) = (rng.log_uniform(2, 80), 0, vec![]);
    for _ in 0..rng.between(1, 5) {
        key = (key + 1 + rng.index(KEYS - 1)) % KEYS;
        shape.keys.rotations.push(Rotation { from, key });
        if rng.percent(30) {
            let at_ms = CALM_MS.max(from * shape.block_time_ms + rng.below(300));
            let what = What::Crash { node: Who::Leader, left: left(rng), down_ms: a_while(rng) };
            deeds.push(Deed { at_ms, what });
        }
        from += if rng.percent(35) { 1 } else { rng.between(2, 50) };
    }
    deeds
}

/// Draws an external key service and its faults.
fn service(rng: &mut SeededRng, shape: &mut Shape) -> Vec<Deed> {
    shape.keys.external_ms = Some(rng.pick(&[1, 5, 20]));
    shape.keys.max_message_bytes = (shape.keys.data_key_from == Some(1)).then_some(MAX_MESSAGE_BYTES);
    let count = rng.between(1, 6);
    let fault = |_| {
        let ms = rng.log_uniform(50, 3_000);
        let fault = rng.pick(&[
            KeyFault::Slow(ms),
            KeyFault::Slow(ms),
            KeyFault::SlowBackground(ms),
            KeyFault::Throttled(ms),
            KeyFault::Away,
            KeyFault::LosesReplies,
            KeyFault::BadSignature,
        ]);
        let node = rng.percent(60).then(|| who(rng, shape));
        let what = What::Key { node, fault, for_ms: rng.log_uniform(200, 6_000) };
        Deed { at_ms: rng.between(CALM_MS, SPAN_MS), what }
    };
    (0..count).map(fault).collect()
}

/// Adds the full node of a random other seed, and returns its faults.
fn full_node(rng: &mut SeededRng, shape: &mut Shape) -> Vec<Deed> {
    loop {
        if let Some((node, deeds)) = full::full(rng.below(u64::MAX), shape.forced_ms) {
            shape.full = Some(FullNode { light: false, ..node });
            return deeds;
        }
    }
}

/// Draws forgeries with a retired key or the data key, the first at the full node's start.
fn forgeries(rng: &mut SeededRng, shape: &Shape) -> Vec<Deed> {
    let Some(full) = shape.full else { return vec![] };
    let (start_ms, mut deeds) = (full.from_ms.max(CALM_MS), vec![]);
    for at_ms in [start_ms, rng.between(start_ms, SPAN_MS)] {
        if full.sources.da {
            deeds.push(Deed { at_ms, what: What::Full(FullDeed::Scribble) });
        }
        if full.sources.peers && !shape.keys.rotations.is_empty() {
            deeds.push(Deed {
                at_ms,
                what: What::Full(FullDeed::Lie { lie: Lie::RetiredKey, for_ms: 4_000 }),
            });
        }
    }
    deeds
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::History;
    use crate::key::KeyPlan;

    #[test]
    fn a_third_of_fresh_seeds_and_no_pinned_seed_draws_keys() {
        let plan = |seed| Some(History::of(seed).shape.keys).filter(|plan| *plan != KeyPlan::default());
        assert_eq!(PINNED.into_iter().chain(ALSO_PINNED).find_map(plan), None);
        let plans: Vec<KeyPlan> = (3_000..3_600).filter_map(plan).collect();
        assert!((160..240).contains(&plans.len()), "{} of 600", plans.len());
        let pairs = || plans.iter().flat_map(|plan| plan.rotations.windows(2));
        assert!(pairs().any(|pair| pair[1].from == pair[0].from + 1), "no consecutive rotations");
        assert!(pairs().any(|pair| pair[1].key == 0), "no return to the first key");
    }
}
