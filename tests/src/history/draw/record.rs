//! Draws the faults of a history with a vote record.

use super::{CALM_MS, SPAN_MS, SeededRng, a_while, left};
use crate::history::{Deed, RecordDeed, What, Who};
use crate::vote_store::RecordFault;

/// Draws faults of the store, and faults of the machines that make the cluster depend on the store.
pub(super) fn deeds(seed: u64) -> Vec<Deed> {
    let mut rng = SeededRng::new(seed ^ 0x7265_636f_7264);
    let mut deeds = vec![];
    let mut at_ms = CALM_MS + rng.below(2_000);
    while at_ms < SPAN_MS {
        let node = rng.pick(&[Who::Leader, Who::Follower(0)]);
        let what = match rng.below(3) {
            0 => What::Partition { away: vec![node], for_ms: a_while(&mut rng) },
            _ => What::Crash { node, left: left(&mut rng), down_ms: a_while(&mut rng) },
        };
        deeds.push(Deed { at_ms, what });
        if rng.percent(50) {
            let (slow, late) = (rng.log_uniform(10, 1_500), rng.log_uniform(10, 3_000));
            let faults = [
                RecordFault::Away,
                RecordFault::Slow(slow),
                RecordFault::Late(late),
                RecordFault::LosesReplies,
            ];
            let node = rng.pick(&[None, Some(Who::Leader), Some(Who::Follower(0))]);
            let what =
                What::Record(RecordDeed::Fault { node, fault: rng.pick(&faults), for_ms: a_while(&mut rng) });
            deeds.push(Deed { at_ms: at_ms - 200 + rng.below(600), what });
        }
        at_ms += rng.log_uniform(300, 6_000);
    }
    if rng.percent(30) {
        let what = What::Record(rng.pick(&[RecordDeed::Restore, RecordDeed::Restore, RecordDeed::Delete]));
        deeds.push(Deed { at_ms: rng.between(SPAN_MS / 4, SPAN_MS), what });
    }
    deeds
}
