//! Draws whether a seed's history has a full node, and which faults affect that node. These draws use a
//! separate random generator, so they do not change the rest of the history.

use super::{CALM_MS, SPAN_MS, SeededRng, left};
use crate::cluster::Sources;
use crate::history::forgeries::Lie;
use crate::history::full::{FullDeed, FullNode};
use crate::history::{Deed, DiskFault, Left, What};

/// Percentage of histories with a full node.
const PERCENT: u64 = 15;
/// Maximum duration of a fault of the full node.
const LONGEST_MS: u64 = 4_000;

pub(super) fn full(seed: u64, forced_ms: u64) -> Option<(FullNode, Vec<Deed>)> {
    let mut rng = SeededRng::new(seed ^ 0x6675_6c6c_6e6f_6465);
    if !rng.percent(PERCENT) {
        return None;
    }
    let both = Sources { peers: true, da: true };
    let sources =
        rng.pick(&[both, both, Sources { peers: true, da: false }, Sources { peers: false, da: true }]);
    let from_ms = if rng.percent(30) { 0 } else { rng.log_uniform(1_000, 14_000) };
    let every = rng.log_uniform(600, 4_000);
    let mut deeds = vec![];
    if sources.peers && rng.percent(60) {
        // Add a hostile peer at the node's first start. The node is catching up then, which gives the peer
        // the most opportunities to mislead it.
        let what = What::Full(FullDeed::Lie { lie: rng.pick(&Lie::ALL), for_ms: LONGEST_MS });
        deeds.push(Deed { at_ms: from_ms.max(CALM_MS), what });
    }
    let mut at_ms = from_ms.max(CALM_MS) + rng.below(every / 2);
    while at_ms < SPAN_MS {
        let what = What::Full(deed(&mut rng, sources));
        deeds.push(Deed { at_ms, what });
        at_ms += 1 + rng.below(2 * every);
    }
    let (light, failures) = light_and_disk_faults(seed);
    deeds.extend(failures.into_iter().filter(|deed| deed.at_ms > from_ms));
    // A light node cannot verify forced inclusion.
    Some((FullNode { sources, from_ms, light: light && forced_ms == 0 }, deeds))
}

/// Draws whether the node is a light node, and which disk faults it has. Both draws use a second generator,
/// so that they do not change the other draws.
fn light_and_disk_faults(seed: u64) -> (bool, Vec<Deed>) {
    let mut rng = SeededRng::new(seed ^ 0x6265_7369_6465);
    let light = rng.percent(25);
    let mut deeds = vec![];
    if rng.percent(30) {
        for _ in 0..=rng.below(3) {
            // Fsync failures are left out, because a full node does not fsync its blocks. If it loses blocks,
            // it fetches them again.
            let fault = rng.pick(&[DiskFault::Full, DiskFault::Write, DiskFault::Written]);
            let left = rng.pick(&[Left::All, Left::Nothing, Left::Nothing, Left::Prefix(2)]);
            let what = What::Full(FullDeed::Disk { fault, left, for_ms: rng.log_uniform(10, LONGEST_MS) });
            deeds.push(Deed { at_ms: rng.between(CALM_MS, SPAN_MS), what });
        }
    }
    (light, deeds)
}

fn deed(rng: &mut SeededRng, sources: Sources) -> FullDeed {
    let for_ms = rng.log_uniform(10, LONGEST_MS);
    match rng.below(10) {
        0 | 1 => FullDeed::Crash { left: left(rng), down_ms: for_ms },
        2 | 3 => FullDeed::CrashAt { after: rng.between(1, 40), left: left(rng), down_ms: for_ms },
        4 => FullDeed::Cut { ways: ways(rng, sources), for_ms },
        5 => FullDeed::Freeze { for_ms },
        6 if sources.da => FullDeed::Scribble,
        _ if sources.peers => FullDeed::Lie { lie: rng.pick(&Lie::ALL), for_ms: for_ms.max(500) },
        _ => FullDeed::Scribble,
    }
}

/// Draws one or all of the node's sources.
fn ways(rng: &mut SeededRng, sources: Sources) -> Sources {
    match sources {
        Sources { peers: true, da: true } => {
            let all = [sources, Sources { peers: true, da: false }, Sources { peers: false, da: true }];
            rng.pick(&all)
        }
        one => one,
    }
}
