//! Draws additional *features* of a history: unusual workloads, late replies, faults that an event triggers,
//! and combinations of faults.
//!
//! Each feature appears in a fraction of the histories, independently of the other features.

use super::{CALM_MS, SPAN_MS, SeededRng, a_while, left};
use crate::history::{Among, Deed, DiskFault, EngineFault, Port, Shape, Strike, Trigger, What, Who};

/// Seeds that get none of these features. `tests/seeds.txt` and the table of planted bugs list these seeds,
/// so their histories must not change.
pub(super) const PINNED: [u64; 67] = [
    0, 1, 2, 3, 4, 5, 7, 8, 14, 18, 20, 24, 26, 29, 31, 33, 40, 47, 52, 55, 57, 74, 78, 100, 107, 150, 172,
    191, 197, 215, 306, 323, 346, 371, 372, 388, 404, 499, 530, 557, 603, 727, 739, 819, 896, 897, 943, 972,
    1007, 1079, 1083, 1644, 2343, 2477, 2676, 5404, 5842, 10972, 19052, 25751, 27128, 44259, 46612, 51097,
    57044, 65019, 74830,
];

/// The reduced size limit of an append request. The largest possible block still fits into one request, but
/// only a few such blocks fit together.
const SMALL_APPEND_BYTES: u64 = 16_000;

/// The size of a burst's transactions under that limit. All bursts of a history fit into one request together.
const SMALL_APPEND_TX_BYTES: u64 = 150;

/// Adds one feature to a history.
type Feature = fn(&mut Draw<'_>);

/// Each feature, with the percentage of histories that have it.
const FEATURES: [(u64, Feature); 13] = [
    (45, triggered_faults),
    (30, late_replies),
    (30, bursts),
    (25, broadcasts),
    (20, outlived_window),
    (15, interrupted_membership_changes),
    (12, cluster_changes_while_away),
    (12, failed_hand_off),
    (15, |draw| draw.shape.tuning.signs_ahead = true),
    (10, low_space),
    (10, torn_guards),
    (10, stale_tail),
    (40, posted_and_forced),
];

struct Draw<'a> {
    rng: SeededRng,
    shape: &'a mut Shape,
    deeds: Vec<Deed>,
}

impl Draw<'_> {
    /// Returns a time that leaves `needed_ms` before the faults end.
    fn time(&mut self, needed_ms: u64) -> u64 {
        self.rng.between(CALM_MS, SPAN_MS - needed_ms)
    }

    fn add(&mut self, at_ms: u64, what: What) {
        self.deeds.push(Deed { at_ms, what });
    }

    fn member(&mut self) -> Who {
        super::who(&mut self.rng, self.shape)
    }

    /// Schedules a random fault that is applied when the event `trigger` next occurs after `at_ms`.
    fn arm(&mut self, at_ms: u64, trigger: Trigger) {
        let rng = &mut self.rng;
        let strike = match rng.below(10) {
            0..=3 => Strike::Crash(left(rng)),
            4 | 5 => Strike::Isolate,
            6 => Strike::Freeze,
            7 => Strike::Disk(rng.pick(&[
                DiskFault::Sync,
                DiskFault::Write,
                DiskFault::Hang,
                DiskFault::Slow(80),
            ])),
            8 => Strike::Engine(rng.pick(&[EngineFault::Away, EngineFault::Lost, EngineFault::Slow(300)])),
            _ => Strike::Guard,
        };
        let (after_ms, for_ms) = (rng.pick(&[0, 0, 0, 1, 3, 10, 50]), rng.log_uniform(10, 1_500));
        self.add(at_ms, What::On { trigger, after_ms, strike, for_ms });
    }
}

/// Adds this seed's features to `shape`, and returns their deeds.
pub(super) fn deeds(seed: u64, shape: &mut Shape) -> Vec<Deed> {
    if PINNED.contains(&seed) {
        return vec![];
    }
    let mut deeds = vec![];
    for (number, (percent, feature)) in (0u64..).zip(FEATURES) {
        // Each feature has its own generator, so that a new one does not change the others.
        let mut rng = SeededRng::new(seed ^ 0x7374_7265_7373 ^ (number << 56));
        if rng.percent(percent) {
            let mut draw = Draw { rng, shape: &mut *shape, deeds: vec![] };
            feature(&mut draw);
            deeds.append(&mut draw.deeds);
        }
    }
    deeds
}

/// Draws chains of faults: a first fault causes events, and each event triggers the next fault.
fn triggered_faults(draw: &mut Draw<'_>) {
    use Trigger::{
        Elected, GrantEnded, Granted, Signed, SnapshotInstalled, Started, StoreFailed, StoreReopened, Voted,
    };
    for _ in 0..draw.rng.between(2, 5) {
        let (at_ms, node, for_ms) = (draw.time(2_000), draw.member(), draw.rng.log_uniform(100, 1_500));
        let (first, triggers): (What, &[Trigger]) = match draw.rng.below(4) {
            0 => {
                let what = What::Crash { node: Who::Leader, left: left(&mut draw.rng), down_ms: for_ms };
                (what, &[Started, Voted, Elected, Granted, Signed])
            }
            1 => {
                let fault = draw.rng.pick(&[DiskFault::Sync, DiskFault::Write, DiskFault::Written]);
                (What::Disk { node, fault, for_ms: for_ms / 4 }, &[StoreFailed, StoreReopened, StoreReopened])
            }
            2 => (What::HandOff { to: Who::Follower(0) }, &[GrantEnded, Voted, Elected, Granted]),
            _ => (
                What::Partition { away: vec![node], for_ms: for_ms * 2 },
                &[SnapshotInstalled, Voted, Elected],
            ),
        };
        draw.add(at_ms, first);
        for _ in 0..draw.rng.between(1, 2) {
            let trigger = draw.rng.pick(triggers);
            draw.arm(at_ms, trigger);
        }
    }
}

/// Draws late replies to the executor. Some replies are so late that the executor's timeout of two seconds
/// expires first.
fn late_replies(draw: &mut Draw<'_>) {
    for _ in 0..draw.rng.between(1, 4) {
        let (at_ms, port) =
            (draw.time(1_000), draw.rng.pick(&[Port::Propose, Port::Record, Port::Sign, Port::Sign]));
        let (by_ms, for_ms) =
            (draw.rng.pick(&[30, 150, 450, 900, 2_100, 2_100]), draw.rng.log_uniform(100, 1_500));
        draw.add(at_ms, What::Delay { node: Who::Leader, port, by_ms, for_ms });
        if draw.rng.percent(50) {
            let later_ms = draw.rng.below(by_ms + 100);
            draw.arm(at_ms + later_ms, Trigger::Signed);
        }
    }
}

/// Draws bursts of transactions. A burst can exceed the capacity of a block, of a Raft append request or of
/// the engine.
fn bursts(draw: &mut Draw<'_>) {
    // A sole voter moves its whole queue into one entry when a member joins.
    let has_small_appends = draw.rng.percent(30) && draw.shape.voters > 1;
    if has_small_appends {
        draw.shape.tuning.append_bytes = Some(SMALL_APPEND_BYTES);
    }
    for _ in 0..draw.rng.between(1, 3) {
        let (at_ms, node) = (draw.time(2_000), draw.member());
        let (txs, bytes) = (draw.rng.log_uniform(4, 24), draw.rng.pick(&[20, 900, 2_500]));
        // A burst is one entry of the shared queue, which must fit into a request.
        let posted_bytes = if has_small_appends { bytes.min(SMALL_APPEND_TX_BYTES) } else { bytes };
        draw.add(at_ms, What::Burst { node, txs, bytes: posted_bytes });
        draw.add(at_ms, What::Rejected { node });
        if draw.shape.forced_ms > 0 {
            draw.add(at_ms, What::ForcedBurst { txs: txs.min(12), bytes: bytes.min(900) });
        }
        let for_ms = draw.rng.log_uniform(200, 2_000);
        match draw.rng.below(3) {
            0 => draw.add(at_ms, What::Engine { node: Who::Leader, fault: EngineFault::Picky, for_ms }),
            1 => draw.add(at_ms, What::Partition { away: vec![Who::Follower(0)], for_ms }),
            _ => {}
        }
    }
}

/// Draws transactions that clients send to every member, while one member's disk is slow.
fn broadcasts(draw: &mut Draw<'_>) {
    for _ in 0..draw.rng.between(1, 3) {
        let (at_ms, node) = (draw.time(2_000), draw.member());
        let fault = DiskFault::Slow(draw.rng.pick(&[5, 30, 80]));
        draw.add(at_ms, What::Disk { node, fault, for_ms: 1_500 });
        for _ in 0..12 {
            let (later_ms, apart_ms) = (draw.rng.below(1_200), draw.rng.log_uniform(1, 120));
            draw.add(at_ms + later_ms, What::Broadcast { apart_ms });
        }
    }
}

/// Draws an outage in which a follower with queued transactions receives nothing for longer than the replay
/// window.
fn outlived_window(draw: &mut Draw<'_>) {
    draw.shape.limits.replay_window = 20;
    if draw.rng.percent(60) {
        (draw.shape.snapshot_after, draw.shape.keep_entries) = (20, 5);
    }
    let (at_ms, for_ms) = (draw.time(6_000), draw.rng.between(2_300, 4_500));
    let follower = Who::Follower(draw.rng.index(2));
    draw.add(at_ms, What::Burst { node: follower, txs: 3, bytes: 20 });
    let cut = match draw.rng.below(3) {
        0 => What::CutOneWay { from: Who::Leader, to: follower, for_ms },
        1 => What::Hold { from: Who::Leader, to: follower, for_ms },
        _ => What::Partition { away: vec![follower], for_ms },
    };
    let later_ms = draw.rng.pick(&[0, 10, 20]);
    draw.add(at_ms + later_ms, cut);
    draw.arm(at_ms, Trigger::SnapshotInstalled);
}

/// Draws repeated promotions and demotions of a member, each interrupted by a fault.
fn interrupted_membership_changes(draw: &mut Draw<'_>) {
    let node = Who::Node(draw.shape.voters + draw.shape.learners);
    draw.add(CALM_MS, What::Join);
    for round in 0..draw.rng.between(2, 6) {
        let at_ms = 2_000 + 3_000 * round + draw.rng.below(500);
        draw.add(at_ms, if round % 2 == 0 { What::Promote { node } } else { What::Demote { node } });
        draw.arm(at_ms, Trigger::MembershipApplied);
    }
}

/// Draws a period in which one member is down. During that period, a new node joins, becomes a voter and
/// takes over leadership.
fn cluster_changes_while_away(draw: &mut Draw<'_>) {
    let (at_ms, newcomer) = (SPAN_MS - 5_000, Who::Node(draw.shape.voters + draw.shape.learners));
    let away = What::Crash { node: Who::Follower(0), left: left(&mut draw.rng), down_ms: 4_500 };
    draw.add(at_ms, away);
    draw.add(at_ms + 100, What::Join);
    for attempt in 1..=3 {
        draw.add(at_ms + 1_000 * attempt, What::Promote { node: newcomer });
        draw.add(at_ms + 1_000 * attempt + 500, What::HandOff { to: newcomer });
    }
}

/// Draws a leadership transfer whose request is lost, while the leader has unsynced entries.
fn failed_hand_off(draw: &mut Draw<'_>) {
    let (at_ms, for_ms) = (draw.time(3_000), 600 + a_while(&mut draw.rng) / 2);
    let fault = draw.rng.pick(&[DiskFault::Hang, DiskFault::Slow(500)]);
    draw.add(at_ms, What::Disk { node: Who::Leader, fault, for_ms });
    let at_ms = at_ms + draw.rng.between(110, 190);
    draw.add(at_ms, What::Transfer { to: Who::Follower(0) });
    draw.add(at_ms, What::Partition { away: vec![Who::Leader], for_ms: 400 });
}

/// Draws overlapping periods in which some members are low on free space.
fn low_space(draw: &mut Draw<'_>) {
    let at_ms = draw.time(3_000);
    for node in (0..draw.shape.voters).map(Who::Node) {
        if draw.rng.percent(75) {
            let (later_ms, for_ms) = (draw.rng.pick(&[0, 0, 200]), draw.rng.pick(&[800, 800, 2_500]));
            draw.add(at_ms + later_ms, What::LowSpace { node, for_ms });
        }
    }
}

/// Draws power failures that occur while a member writes its guard.
fn torn_guards(draw: &mut Draw<'_>) {
    for _ in 0..draw.rng.between(2, 5) {
        let (at_ms, node, left) = (draw.time(1_000), draw.member(), left(&mut draw.rng));
        // A guard write consists of several effects. A power failure at the second effect tears the write.
        draw.add(at_ms, What::CrashAt { node, among: Among::Guard, after: 2, left, down_ms: 50 });
    }
}

/// Draws restarts of a deposed leader whose log still ends in uncommitted entries.
///
/// The other members already receive the deposed leader's messages again. Their messages to it are held back
/// until after the restart.
fn stale_tail(draw: &mut Draw<'_>) {
    let deposed = draw.rng.index(draw.shape.voters);
    let node = Who::Node(deposed);
    for round in 0..4 {
        let at_ms = 2_000 + 4_000 * round + draw.rng.below(1_000);
        draw.add(at_ms - 800, What::HandOff { to: node });
        let for_ms = draw.rng.between(150, 300);
        draw.add(at_ms, What::Partition { away: vec![node], for_ms });
        for other in (0..draw.shape.voters).filter(|other| *other != deposed) {
            draw.add(at_ms, What::Hold { from: Who::Node(other), to: node, for_ms: 1_200 });
        }
        let left = left(&mut draw.rng);
        draw.add(at_ms + 700, What::Crash { node, left, down_ms: 10 });
    }
}

/// Draws a pause of block production in which clients post transactions and also force them through DA. Both
/// copies of a transaction are then due for the same block.
fn posted_and_forced(draw: &mut Draw<'_>) {
    if draw.shape.forced_ms == 0 {
        return;
    }
    let at_ms = draw.time(4_000);
    draw.add(at_ms, What::Pause { for_ms: 3_000 });
    for later_ms in [50, 150, 400] {
        let node = draw.member();
        draw.add(at_ms + later_ms, What::PostedAndForced { node });
    }
    // Complete the epoch, so that the forced copies become due. Nothing else is posted to DA during the
    // pause, so force more transactions: each one adds a DA block.
    for block in 0..draw.shape.limits.epoch {
        draw.add(at_ms + 500 + 20 * block, What::ForcedBurst { txs: 1, bytes: 0 });
    }
}
