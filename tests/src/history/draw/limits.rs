//! Draws histories that reach limits. The default limits are too high to be reached in twenty seconds.
//!
//! Such a history can have:
//!
//! - a short replay window, and members that are away for longer than the window
//! - small queues and short epochs
//! - disk syncs that take longer than an election
//! - hand-offs to members with slow engines
//! - a pause that ends while a member is away
//!
//! One draw from a separate generator decides whether a seed gets any of these.

use super::{CALM_MS, SPAN_MS, SeededRng};
use crate::history::{Deed, DiskFault, EngineFault, Form, Left, Limits, What, Who};

/// Percentage of histories that reach limits.
const PERCENT: u64 = 16;
/// The value that is mixed into the seed of this module's generator. It determines which seeds get a history
/// that reaches limits.
///
/// The value was chosen so that this module leaves the histories of two groups of seeds unchanged. The first
/// group was already listed in `tests/seeds.txt`. The second group finds planted bugs (mutations) that only a
/// few histories detect.
const SALT: u64 = 0x006c_696d_6975_46a9;

/// The settings and deeds that make a history reach limits.
pub(super) struct LimitPlan {
    pub(super) limits: Limits,
    /// Time between two forced transactions. If this is zero, the history keeps the interval that it has
    /// drawn elsewhere.
    pub(super) forced_ms: u64,
    /// Overrides for `Shape::snapshot_after` and `Shape::keep_entries`.
    pub(super) log: Option<(u64, u64)>,
    pub(super) deeds: Vec<Deed>,
}

pub(super) fn near(seed: u64, form: Form) -> Option<LimitPlan> {
    let mut rng = SeededRng::new(seed ^ SALT);
    if !rng.percent(PERCENT) {
        return None;
    }
    let usual = Limits::default();
    let limits = Limits {
        replay_window: if rng.percent(70) { rng.between(20, 50) } else { usual.replay_window },
        queue_txs: if rng.percent(50) { rng.between(12, 50) } else { usual.queue_txs },
        epoch: rng.pick(&[6, 10, usual.epoch]),
    };
    let forced_ms = if rng.percent(40) { rng.log_uniform(100, 1_500) } else { 0 };
    let log = rng.percent(70).then_some((20, 5));
    let mut deeds = vec![];
    for _ in 0..rng.below(3) {
        deeds.extend(away_for_longer(&mut rng, &limits));
    }
    if rng.percent(40) {
        deeds.extend(paused_while_away(&mut rng));
    }
    if rng.percent(40) {
        deeds.extend(slow_disks(&mut rng, form));
    }
    if rng.percent(50) {
        deeds.extend(slow_successors(&mut rng, form));
    }
    Some(LimitPlan { limits, forced_ms, log, deeds })
}

/// Draws an absence of a member that lasts longer than the replay window.
fn away_for_longer(rng: &mut SeededRng, limits: &Limits) -> Vec<Deed> {
    let window_ms = limits.replay_window.min(50) * 100;
    let for_ms = rng.between(window_ms, window_ms + 3_000);
    let node = Who::Follower(rng.index(2));
    let what = match rng.below(3) {
        0 => What::Partition { away: vec![node], for_ms },
        1 => What::Freeze { node, for_ms },
        _ => What::Crash { node, left: rng.pick(&[Left::All, Left::Nothing]), down_ms: for_ms },
    };
    let at_ms = rng.between(CALM_MS, SPAN_MS / 2);
    // Change the leader during the absence. The returning member then forwards its whole queue at once.
    let hand_off = What::HandOff { to: Who::Follower(rng.index(2)) };
    vec![Deed { at_ms, what }, Deed { at_ms: at_ms + window_ms / 2, what: hand_off }]
}

/// Draws a pause of block production that ends while a member is cut off. The member misses the log entry
/// that ends the pause, so it may have to learn from a snapshot that the pause is over.
fn paused_while_away(rng: &mut SeededRng) -> Vec<Deed> {
    let (at_ms, paused_ms) = (rng.between(1_000, SPAN_MS / 2), rng.between(300, 900));
    let cut = What::Partition { away: vec![Who::Follower(rng.index(2))], for_ms: 5_000 };
    vec![
        Deed { at_ms, what: What::Pause { for_ms: paused_ms } },
        Deed { at_ms: at_ms + paused_ms / 2, what: cut },
    ]
}

/// Draws a period in which all disks are slow. The duration of a sync ranges from a fifth of the block time
/// to more than an election timeout.
fn slow_disks(rng: &mut SeededRng, form: Form) -> Vec<Deed> {
    let (at_ms, for_ms) = (rng.between(CALM_MS, SPAN_MS / 2), rng.between(2_000, 8_000));
    let each = rng.pick(&[20, 30, 50, 80, 200]);
    let slow = |node| {
        let what = What::Disk { node: Who::Node(node), fault: DiskFault::Slow(each), for_ms };
        Deed { at_ms: at_ms + node as u64, what }
    };
    (0..form.voters()).map(slow).collect()
}

/// Draws hand-offs to members with slow engines. Each engine call takes at least half a block time, and may
/// take more than a whole block time.
fn slow_successors(rng: &mut SeededRng, form: Form) -> Vec<Deed> {
    let mut deeds = vec![];
    for _ in 0..rng.between(2, 5) {
        let (at_ms, node) = (rng.between(CALM_MS, SPAN_MS - 2_000), Who::Node(rng.index(form.voters())));
        let fault = EngineFault::Slow(rng.pick(&[50, 80, 95, 120]));
        deeds.push(Deed { at_ms, what: What::Engine { node, fault, for_ms: 1_500 } });
        let later_ms = rng.between(100, 600);
        deeds.push(Deed { at_ms: at_ms + later_ms, what: What::HandOff { to: node } });
    }
    deeds
}

#[cfg(test)]
mod tests {
    use super::super::stress::PINNED;
    use super::*;

    #[test]
    fn pinned_seeds_keep_their_original_limits() {
        let with_limits: Vec<u64> =
            PINNED.into_iter().filter(|seed| near(*seed, Form::USUAL).is_some()).collect();
        assert_eq!(with_limits, [972], "only this seed was listed with limits");
        let near = (0..1_000).filter(|seed| near(*seed, Form::USUAL).is_some()).count();
        assert!((120..200).contains(&near), "{near} of a thousand reach limits");
    }
}
