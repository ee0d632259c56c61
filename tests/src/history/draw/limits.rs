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

use super::{CALM_MS, Chance, SPAN_MS};
use crate::history::{Deed, DiskFault, EngineFault, Form, Left, Limits, What, Who};

/// Percentage of histories that reach limits.
const OFTEN: u64 = 16;
/// The salt of the generator. Its value leaves two groups of seeds unchanged: the older seeds in
/// `tests/seeds.txt`, and the seeds that find rarely reached planted bugs.
const CHANCE: u64 = 0x006c_696d_6975_46a9;

/// The settings and deeds that make a history reach limits.
pub(super) struct Near {
    pub(super) limits: Limits,
    /// Time between two forced transactions. Zero keeps the seed's own value.
    pub(super) forced_ms: u64,
    /// Overrides for `Shape::snapshot_after` and `Shape::keep_entries`.
    pub(super) log: Option<(u64, u64)>,
    pub(super) deeds: Vec<Deed>,
}

pub(super) fn near(seed: u64, form: Form) -> Option<Near> {
    let mut chance = Chance::new(seed ^ CHANCE);
    if !chance.percent(OFTEN) {
        return None;
    }
    let usual = Limits::default();
    let limits = Limits {
        replay_window: if chance.percent(70) { chance.between(20, 50) } else { usual.replay_window },
        queue_txs: if chance.percent(50) { chance.between(12, 50) } else { usual.queue_txs },
        epoch: chance.pick(&[6, 10, usual.epoch]),
    };
    let forced_ms = if chance.percent(40) { chance.spread(100, 1_500) } else { 0 };
    let log = chance.percent(70).then_some((20, 5));
    let mut deeds = vec![];
    for _ in 0..chance.below(3) {
        deeds.extend(away_for_longer(&mut chance, &limits));
    }
    if chance.percent(40) {
        deeds.extend(paused_while_away(&mut chance));
    }
    if chance.percent(40) {
        deeds.extend(slow_disks(&mut chance, form));
    }
    if chance.percent(50) {
        deeds.extend(slow_successors(&mut chance, form));
    }
    Some(Near { limits, forced_ms, log, deeds })
}

/// Draws an absence of a member that lasts longer than the replay window.
fn away_for_longer(chance: &mut Chance, limits: &Limits) -> Vec<Deed> {
    let window_ms = limits.replay_window.min(50) * 100;
    let for_ms = chance.between(window_ms, window_ms + 3_000);
    let node = Who::Follower(chance.index(2));
    let what = match chance.below(3) {
        0 => What::Partition { away: vec![node], for_ms },
        1 => What::Freeze { node, for_ms },
        _ => What::Crash { node, left: chance.pick(&[Left::All, Left::Nothing]), down_ms: for_ms },
    };
    let at_ms = chance.between(CALM_MS, SPAN_MS / 2);
    // The returning member finds a new leader, and therefore forwards its queue at once.
    let hand_off = What::HandOff { to: Who::Follower(chance.index(2)) };
    vec![Deed { at_ms, what }, Deed { at_ms: at_ms + window_ms / 2, what: hand_off }]
}

/// Draws a pause that ends while a member is cut off. The member may learn of the end only from a snapshot.
fn paused_while_away(chance: &mut Chance) -> Vec<Deed> {
    let (at_ms, paused_ms) = (chance.between(1_000, SPAN_MS / 2), chance.between(300, 900));
    let cut = What::Partition { away: vec![Who::Follower(chance.index(2))], for_ms: 5_000 };
    vec![
        Deed { at_ms, what: What::Pause { for_ms: paused_ms } },
        Deed { at_ms: at_ms + paused_ms / 2, what: cut },
    ]
}

/// Draws a period in which all disks are slow. A sync takes between a fifth of the block time and more than
/// an election timeout.
fn slow_disks(chance: &mut Chance, form: Form) -> Vec<Deed> {
    let (at_ms, for_ms) = (chance.between(CALM_MS, SPAN_MS / 2), chance.between(2_000, 8_000));
    let each = chance.pick(&[20, 30, 50, 80, 200]);
    let slow = |node| {
        let what = What::Disk { node: Who::Node(node), fault: DiskFault::Slow(each), for_ms };
        Deed { at_ms: at_ms + node as u64, what }
    };
    (0..form.voters()).map(slow).collect()
}

/// Draws hand-offs to members whose engines need from half a block time to more than a block time per call.
fn slow_successors(chance: &mut Chance, form: Form) -> Vec<Deed> {
    let mut deeds = vec![];
    for _ in 0..chance.between(2, 5) {
        let (at_ms, node) =
            (chance.between(CALM_MS, SPAN_MS - 2_000), Who::Node(chance.index(form.voters())));
        let fault = EngineFault::Slow(chance.pick(&[50, 80, 95, 120]));
        deeds.push(Deed { at_ms, what: What::Engine { node, fault, for_ms: 1_500 } });
        let later_ms = chance.between(100, 600);
        deeds.push(Deed { at_ms: at_ms + later_ms, what: What::HandOff { to: node } });
    }
    deeds
}

#[cfg(test)]
mod tests {
    use super::super::stress::PINNED;
    use super::*;

    #[test]
    fn listed_seeds_keep_the_histories_they_were_listed_for() {
        let with_limits: Vec<u64> =
            PINNED.into_iter().filter(|seed| near(*seed, Form::USUAL).is_some()).collect();
        assert_eq!(with_limits, [150, 972], "only these were listed with limits");
        let near = (0..1_000).filter(|seed| near(*seed, Form::USUAL).is_some()).count();
        assert!((120..200).contains(&near), "{near} of a thousand reach limits");
    }
}
