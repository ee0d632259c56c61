//! Draws one machine whose clock is hours off.

use super::{CALM_MS, SPAN_MS, SeededRng, a_while};
use crate::history::{Deed, Left, Shape, What, Who};

/// Draws the error of the clock, often a restart with it, and an attempt to make the machine the leader.
pub(super) fn deeds(seed: u64, shape: &Shape, others: &[Deed]) -> Vec<Deed> {
    let mut rng = SeededRng::new(seed ^ 0x0068_6f75_7273);
    if !rng.percent(10) || others.iter().any(|deed| matches!(deed.what, What::Clock { .. })) {
        return vec![];
    }
    let (node, at_ms) = (Who::Node(rng.index(shape.voters)), rng.between(CALM_MS, SPAN_MS / 2));
    let by_ms = rng.pick(&[-24, -8, -2, 2, 8, 24]) * 3_600_000;
    let mut deeds = vec![Deed { at_ms, what: What::Clock { node, by_ms } }];
    let (left, down_ms) = (Left::All, a_while(&mut rng));
    match rng.below(3) {
        0 => deeds.push(Deed { at_ms, what: What::Crash { node, left, down_ms } }),
        1 => deeds.push(Deed { at_ms, what: What::Blackout { left, down_ms, apart_ms: 10 } }),
        _ => {}
    }
    deeds.push(Deed { at_ms: at_ms + down_ms + a_while(&mut rng), what: What::Transfer { to: node } });
    deeds
}
