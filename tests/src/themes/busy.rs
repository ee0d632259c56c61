//! Short histories of deeds in which requests overlap: many reads and posts by quorum, on links with a latency.
//!
//! Every deed strikes the leader or one of its links, so it meets requests in flight.

use std::time::Duration;

use crate::evm::EvmChain;
use crate::history::faults::Faults;
use crate::history::swarm::SHORT_WINDOWS;
use crate::history::{Deed, History, Left, SeededRng, What, Who};

const FIRST_DEED_MS: u64 = 2_000;
const SPAN_MS: u64 = 8_000;

#[derive(Clone, Copy, Debug)]
enum Kind {
    Partition,
    CutOneWay,
    Hold,
    Transfer,
    Crash,
}

const KINDS: [Kind; 5] = [Kind::Partition, Kind::CutOneWay, Kind::Hold, Kind::Transfer, Kind::Crash];

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let mut rng = SeededRng::new(seed ^ 0x6275_7379);
    let mut history = History { span_ms: SPAN_MS, ..History::calm(seed) };
    let shape = &mut history.shape;
    shape.weather.min_ms = rng.pick(&[2, 10]);
    shape.weather.max_ms = 20;
    shape.fsync_ms = 3;
    shape.clients = 4;
    shape.client_ms = 40;
    shape.read_ms = 20;
    // A follower then catches up by appends, and not by a snapshot.
    shape.snapshot_after = 1_000;
    shape.keep_entries = 1_000;
    if let Some(per_mille) = faults.vary(Duration::ZERO, "lost messages", &[10, 30]) {
        shape.weather.lost = per_mille;
    }
    if let Some(blocks) = faults.vary(Duration::ZERO, "short replay window", &SHORT_WINDOWS) {
        shape.limits.replay_window = blocks as u64;
    }
    let kinds = faults.subset(&KINDS);

    let mut at_ms = FIRST_DEED_MS;
    while at_ms < SPAN_MS {
        let what = draw_deed(&kinds, &mut rng);
        if faults.inject(Duration::from_millis(at_ms), "deed", format!("{what:?}")) {
            history.deeds.push(Deed { at_ms, what });
        }
        at_ms += rng.between(400, 1_200);
    }
    let outcome = if seed.is_multiple_of(3) { history.run_app(EvmChain) } else { history.run() };
    faults.adopt(outcome);
}

fn draw_deed(kinds: &[Kind], rng: &mut SeededRng) -> What {
    let follower = Who::Follower(rng.index(2));
    let for_ms = rng.pick(&[300, 800, 2_500]);
    match rng.pick(kinds) {
        Kind::Partition => What::Partition { away: vec![Who::Leader], for_ms },
        Kind::CutOneWay => What::CutOneWay { from: Who::Leader, to: follower, for_ms },
        Kind::Hold => What::Hold { from: follower, to: Who::Leader, for_ms },
        Kind::Transfer => What::Transfer { to: follower },
        Kind::Crash => What::Crash { node: Who::Leader, left: Left::Nothing, down_ms: for_ms },
    }
}
