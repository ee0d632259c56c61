//! Generates a history (a cluster configuration and a schedule of faults) from a seed.
//!
//! This is swarm testing: each history has only a few kinds of faults, each with its own frequency. With all
//! kinds at once, the cluster would make no progress.
//!
//! Many features draw from their own random generator, so that adding a feature does not change the rest of
//! an existing seed's history.

mod clocks;
mod full;
mod keys;
mod limits;
mod record;
mod stress;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::swarm::{SHORT_LOGS, SHORT_WINDOWS, Swarm};
use super::{
    Among, DaFault, Deed, DiskFault, EngineFault, Form, History, Left, Limits, Shape, Storm, Tuning, What,
    Who,
};
use crate::key::KeyPlan;

/// Duration of the fault phase.
pub(super) const SPAN_MS: u64 = 20_000;
/// Initial period without faults, in which the cluster forms.
const CALM_MS: u64 = 400;
/// Maximum downtime of a node.
const LONGEST_MS: u64 = 1_000_000;

/// Seeds besides the pinned ones that get no aimed faults, because a regression or a planted bug relies on their runs.
const UNAIMED: [u64; 18] = [
    19, 36, 42, 205, 2_795_804, 2_795_805, 2_795_845, 2_795_873, 2_795_897, 3_100_022, 4_100_283, 4_100_301,
    4_200_346, 5_000_021, 5_000_034, 5_100_028, 5_200_008, 5_300_450,
];

/// A kind of deed that a history can enable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Crash,
    CrashAt,
    Partition,
    CutOneWay,
    Hold,
    Weather,
    Freeze,
    Clock,
    Disk,
    Hang,
    Damage,
    Engine,
    Da,
    Members,
    Transfer,
    HandOff,
    Pause,
    Upgrade,
    Mistake,
    Stale,
}

const KINDS: [Kind; 20] = [
    Kind::Crash,
    Kind::CrashAt,
    Kind::Partition,
    Kind::CutOneWay,
    Kind::Hold,
    Kind::Weather,
    Kind::Freeze,
    Kind::Clock,
    Kind::Disk,
    Kind::Hang,
    Kind::Damage,
    Kind::Engine,
    Kind::Da,
    Kind::Members,
    Kind::Transfer,
    Kind::HandOff,
    Kind::Pause,
    Kind::Upgrade,
    Kind::Mistake,
    Kind::Stale,
];

/// A seeded random generator.
pub(crate) struct SeededRng(StdRng);

impl SeededRng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(StdRng::seed_from_u64(seed))
    }

    /// Returns a number in `0..end`, or zero if `end` is zero.
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.0.next_u64() % end.max(1)
    }

    pub(crate) fn index(&mut self, end: usize) -> usize {
        usize::try_from(self.below(end as u64)).unwrap_or_default()
    }

    pub(crate) fn between(&mut self, from: u64, to: u64) -> u64 {
        from + self.below(to.saturating_sub(from) + 1)
    }

    /// Returns true with a probability of `percentage` percent.
    pub(crate) fn percent(&mut self, percentage: u64) -> bool {
        self.below(100) < percentage
    }

    pub(crate) fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.index(of.len())]
    }

    /// Returns a roughly log-uniform number in `from..=to`, so that every order of magnitude is equally
    /// likely.
    pub(crate) fn log_uniform(&mut self, from: u64, to: u64) -> u64 {
        let (mut low, mut steps) = (from.max(1), 0);
        while low < to {
            low *= 2;
            steps += 1;
        }
        let base = from.max(1) << self.below(steps + 1);
        (base + self.below(base)).min(to)
    }
}

pub(super) fn history(seed: u64, form: Form) -> History {
    let mut rng = SeededRng::new(seed ^ 0x6869_7374_6f72_7900);
    let mut shape = shape(&mut rng, form);
    if form == Form::RECORD {
        // An older release has no record.
        shape.older.clear();
    }
    let near = limits::near(seed, form);
    // Disable forced inclusion if some voters run an older release. That release's log entries cannot record
    // the progress of forced inclusion.
    let forced_ms = if shape.older.is_empty() {
        near.as_ref().map_or(0, |near| near.forced_ms).max(forced_ms(seed))
    } else {
        0
    };
    let (full, mut deeds) =
        full::full(seed, forced_ms).map_or((None, vec![]), |(full, deeds)| (Some(full), deeds));
    let (rates_ppm, snapshots_every) = (rates_ppm(seed, form), snapshots_every(seed));
    let shape = Shape { read_ms: read_ms(seed), forced_ms, full, rates_ppm, snapshots_every, ..shape };
    // Select the kinds of faults. Most histories get a few. Some get none, which tests a cluster without
    // faults.
    let kinds: Vec<Kind> = {
        let often = rng.pick(&[5, 15, 25, 35]);
        KINDS.into_iter().filter(|_| rng.percent(often)).collect()
    };
    for kind in kinds {
        let every = rng.log_uniform(250, 8_000);
        let mut at_ms = CALM_MS + rng.below(every);
        while at_ms < SPAN_MS {
            let what = deed(kind, &mut rng, &shape);
            deeds.push(Deed { at_ms, what });
            at_ms += 1 + rng.below(2 * every);
        }
    }
    if !shape.older.is_empty() {
        for node in shape.older.clone() {
            let at_ms = rng.between(CALM_MS, SPAN_MS);
            deeds.push(Deed { at_ms, what: What::Upgrade { node: Who::Node(node), down_ms: 50 } });
        }
    }
    deeds.extend(rare_deeds(seed));
    if form == Form::RECORD {
        deeds.extend(record::deeds(seed));
    }
    let mut shape = match near {
        Some(near) => {
            deeds.extend(near.deeds);
            let (snapshot_after, keep_entries) =
                near.log.unwrap_or((shape.snapshot_after, shape.keep_entries));
            Shape { limits: near.limits, snapshot_after, keep_entries, ..shape }
        }
        None => shape,
    };
    deeds.extend(stress::deeds(seed, &mut shape));
    deeds.extend(keys::deeds(seed, &mut shape));
    deeds.extend(clocks::deeds(seed, &shape, &deeds));
    deeds.sort_by_key(|deed| deed.at_ms);
    push_to_extremes(seed, &mut shape);
    History { seed, form, shape, span_ms: SPAN_MS, deeds }
}

/// Pushes settings to an extreme, in half of the histories.
fn push_to_extremes(seed: u64, shape: &mut Shape) {
    let Some(swarm) = Swarm::of(seed) else { return };
    if !is_aimed(seed) || !swarm.enables("extremes") {
        return;
    }
    if let Some(blocks) = swarm.pick("short replay window", &SHORT_WINDOWS) {
        shape.limits.replay_window = blocks as u64;
    }
    if let Some((snapshot_after, keep_entries)) = swarm.pick("few log entries", &SHORT_LOGS) {
        shape.snapshot_after = snapshot_after;
        shape.keep_entries = keep_entries;
    }
}

fn is_aimed(seed: u64) -> bool {
    ![&stress::PINNED[..], &keys::ALSO_PINNED, &UNAIMED].iter().any(|seeds| seeds.contains(&seed))
}

/// Returns whether a history gets aimed faults: it has deeds, and the network and load that its seed draws.
pub(super) fn has_aims(given: &History) -> bool {
    let load = |shape: &Shape| (shape.weather, shape.fsync_ms, shape.clients, shape.client_ms);
    is_aimed(given.seed)
        && !given.deeds.is_empty()
        && load(&given.shape) == load(&history(given.seed, given.form).shape)
}

/// Gives some histories a full node that starts from a snapshot, and fetches the history below it.
#[cfg(feature = "evm")]
pub(crate) fn add_late_full_node(History { seed, shape, .. }: &mut History) {
    let mut rng = SeededRng::new(*seed ^ 0x6c61_7465);
    if is_aimed(*seed)
        && shape.full.is_none()
        && rng.percent(if shape.snapshots_every > 0 { 100 } else { 10 })
    {
        let (sources, from_ms) = (super::Sources { peers: true, da: true }, rng.between(11_000, 16_000));
        shape.full = Some(super::FullNode { sources, from_ms, light: false });
        shape.snapshots_every = rng.between(20, 30);
    }
}

/// Draws rare faults and operator actions. These are independent of the kinds of faults that the history has
/// selected, and use their own random generators.
///
/// One example is a fault that affects all nodes at once. Another is a leader whose engine takes 400 to 1 000
/// ms per call, which is about as long as a signature needs to reach the log.
fn rare_deeds(seed: u64) -> Vec<Deed> {
    let mut rng = SeededRng::new(seed ^ 0x6576_6572_7977_6865);
    let mut deeds = vec![];
    if rng.percent(8) {
        let (left, down_ms, apart_ms) = (left(&mut rng), down(&mut rng).min(4_000), rng.log_uniform(1, 500));
        let what = What::Blackout { left, down_ms, apart_ms };
        deeds.push(Deed { at_ms: rng.between(CALM_MS, SPAN_MS), what });
    }
    if rng.percent(8) {
        let what = What::Apart { for_ms: rng.log_uniform(100, 6_000) };
        deeds.push(Deed { at_ms: rng.between(CALM_MS, SPAN_MS), what });
    }
    if rng.percent(8) {
        let (fault, for_ms) =
            (EngineFault::Slow(rng.pick(&[400, 700, 1_000])), rng.log_uniform(1_000, 6_000));
        let what = What::Engine { node: Who::Leader, fault, for_ms };
        deeds.push(Deed { at_ms: rng.between(CALM_MS, SPAN_MS), what });
    }
    deeds.extend(da_of_one(seed));
    deeds.extend(replaced(seed));
    deeds.extend(guard_fails(seed));
    deeds
}

/// Draws the replacement of a voter by a new machine during a partition.
fn replaced(seed: u64) -> Vec<Deed> {
    let mut rng = SeededRng::new(seed ^ 0x7265_706c_6163_6564);
    if !rng.percent(6) {
        return vec![];
    }
    let at_ms = rng.between(4_000, SPAN_MS);
    let node = |rng: &mut SeededRng| rng.pick(&[Who::Leader, Who::Node(0), Who::Node(1), Who::Node(2)]);
    let mut deeds = vec![Deed { at_ms: CALM_MS, what: What::Join }];
    for later in 0..rng.between(1, 4) {
        let what = What::Replace { node: node(&mut rng) };
        deeds.push(Deed { at_ms: at_ms + 300 * later, what });
    }
    let away = vec![node(&mut rng)];
    let what = What::Partition { away, for_ms: rng.log_uniform(20, 3_000) };
    deeds.push(Deed { at_ms: at_ms + rng.below(40), what });
    deeds
}

/// Draws a temporary write failure of the leader's guard.
fn guard_fails(seed: u64) -> Vec<Deed> {
    let mut rng = SeededRng::new(seed ^ 0x6775_6172_6400);
    if !rng.percent(6) {
        return vec![];
    }
    let what = What::Guard { node: Who::Leader, for_ms: rng.log_uniform(20, 6_000) };
    vec![Deed { at_ms: rng.between(CALM_MS, SPAN_MS), what }]
}

/// Draws up to four outages, each of a single member's connection to DA.
fn da_of_one(seed: u64) -> Vec<Deed> {
    let mut rng = SeededRng::new(seed ^ 0x6461_6f66_6f6e_6500);
    if !rng.percent(10) {
        return vec![];
    }
    let times = rng.between(1, 4);
    let cut = |_| {
        let node = rng.pick(&[Who::Leader, Who::Leader, Who::Node(0), Who::Node(1), Who::Node(2)]);
        let what = What::DaOf { node, for_ms: rng.log_uniform(100, 12_000) };
        Deed { at_ms: rng.between(CALM_MS, SPAN_MS), what }
    };
    (0..times).map(cut).collect()
}

fn shape(rng: &mut SeededRng, form: Form) -> Shape {
    let voters = form.voters();
    let older = if rng.percent(15) { (0..voters).filter(|_| rng.percent(50)).collect() } else { vec![] };
    let max_ms = rng.pick(&[0, 1, 2, 2, 4, 8]);
    let weather = Storm {
        min_ms: 0,
        max_ms,
        lost: rng.pick(&[0, 0, 0, 1, 5]),
        twice: rng.pick(&[0, 0, 2, 10]),
        late: rng.pick(&[0, 0, 2, 5]),
    };
    let (snapshot_after, keep_entries) = rng.pick(&[(20, 5), (50, 20), (50, 20), (1_000, 1_000)]);
    Shape {
        voters,
        learners: usize::from(rng.percent(10)),
        witness: form.witness(rng.percent(15)),
        older,
        block_time_ms: 100,
        snapshot_after,
        keep_entries,
        weather,
        fsync_ms: rng.pick(&[0, 0, 0, 1, 3]),
        clients: rng.index(4) + 1,
        client_ms: rng.log_uniform(20, 300),
        read_ms: 0,
        forced_ms: 0,
        full: None,
        rates_ppm: vec![],
        snapshots_every: 0,
        limits: Limits::default(),
        tuning: Tuning::default(),
        keys: KeyPlan::default(),
    }
}

/// Draws the number of blocks between two snapshots of the engine state. Zero disables these snapshots. About
/// one history in six has them, so that a member that is far behind can catch up from a snapshot.
fn snapshots_every(seed: u64) -> u64 {
    let mut rng = SeededRng::new(seed ^ 0x736e_6170_7368_6f74);
    if rng.percent(16) { rng.log_uniform(10, 40) } else { 0 }
}

/// Draws the time between two reads. Zero disables consistent reads. One history in three reads often. Another
/// one reads mostly around aimed faults.
fn read_ms(seed: u64) -> u64 {
    let mut rng = SeededRng::new(seed ^ 0x7265_6164_6572);
    if rng.percent(33) {
        rng.log_uniform(30, 240)
    } else if is_aimed(seed) && rng.percent(50) {
        970
    } else {
        0
    }
}

/// Draws the time between two forced transactions. Zero disables forced inclusion. One history in five has
/// forced inclusion.
fn forced_ms(seed: u64) -> u64 {
    let mut rng = SeededRng::new(seed ^ 0x666f_7263_6564);
    if rng.percent(20) { rng.log_uniform(100, 1_500) } else { 0 }
}

/// Draws the clock drift of each voter, between 0.01 % and 10 % in either direction. About one history in
/// eight has drifting clocks.
fn rates_ppm(seed: u64, form: Form) -> Vec<i64> {
    let mut rng = SeededRng::new(seed ^ 0x7261_7465_7300);
    if !rng.percent(12) {
        return vec![];
    }
    let rate = |_| {
        let off = i64::try_from(rng.log_uniform(100, 100_000)).unwrap_or_default();
        rng.pick(&[0, off, off, -off, -off])
    };
    (0..form.voters()).map(rate).collect()
}

/// Draws a node, with a bias towards the leader.
fn who(rng: &mut SeededRng, shape: &Shape) -> Who {
    match rng.below(5) {
        0 | 1 => Who::Leader,
        2 => Who::Follower(rng.index(shape.voters)),
        _ => Who::Node(rng.index(shape.voters + shape.learners)),
    }
}

/// Draws the duration of a fault, from barely noticeable to much longer than an election.
fn a_while(rng: &mut SeededRng) -> u64 {
    rng.log_uniform(10, 4_000)
}

/// Draws a downtime. It is usually at most four seconds, and rarely up to a quarter of an hour.
fn down(rng: &mut SeededRng) -> u64 {
    match rng.below(200) {
        0 => rng.log_uniform(10_000, LONGEST_MS),
        1..=20 => 0,
        _ => rng.log_uniform(10, 4_000),
    }
}

pub(super) fn left(rng: &mut SeededRng) -> Left {
    match rng.below(4) {
        0 => Left::All,
        1 => Left::Nothing,
        2 => Left::Prefix(rng.index(6)),
        _ => Left::Torn(rng.index(6)),
    }
}

fn storm(rng: &mut SeededRng) -> Storm {
    Storm {
        min_ms: rng.pick(&[0, 0, 1, 5]),
        max_ms: rng.log_uniform(2, 60),
        lost: rng.pick(&[0, 10, 50, 200]),
        twice: rng.pick(&[0, 10, 50]),
        late: rng.pick(&[0, 10, 50]),
    }
}

fn deed(kind: Kind, rng: &mut SeededRng, shape: &Shape) -> What {
    let node = who(rng, shape);
    let for_ms = a_while(rng);
    match kind {
        Kind::Crash => What::Crash { node, left: left(rng), down_ms: down(rng) },
        Kind::CrashAt => {
            let among = rng.pick(&[Among::All, Among::Disk, Among::Guard, Among::Da]);
            let after = rng.between(1, if among == Among::All { 60 } else { 12 });
            What::CrashAt { node, among, after, left: left(rng), down_ms: down(rng) }
        }
        Kind::Partition => {
            let mut away = vec![node];
            if rng.percent(20) {
                away.push(who(rng, shape));
            }
            What::Partition { away, for_ms }
        }
        Kind::CutOneWay => What::CutOneWay { from: node, to: who(rng, shape), for_ms },
        Kind::Hold => What::Hold { from: node, to: who(rng, shape), for_ms },
        Kind::Weather => What::Weather { storm: storm(rng), for_ms },
        Kind::Freeze => What::Freeze { node, for_ms },
        Kind::Clock => {
            let by = i64::try_from(rng.log_uniform(1, 3_600_000)).unwrap_or_default();
            What::Clock { node, by_ms: if rng.percent(50) { by } else { -by } }
        }
        Kind::Disk => {
            let faults =
                [DiskFault::Full, DiskFault::Write, DiskFault::Sync, DiskFault::Synced, DiskFault::Slow(20)];
            What::Disk { node, fault: rng.pick(&faults), for_ms }
        }
        Kind::Hang => What::Disk { node, fault: DiskFault::Hang, for_ms },
        Kind::Damage => {
            let down_ms = down(rng).min(4_000);
            match rng.below(3) {
                0 => What::Flip { node, pick: rng.below(1 << 32), down_ms },
                1 => What::Wipe { node, down_ms },
                _ => What::Restore { node, age_ms: a_while(rng), down_ms },
            }
        }
        Kind::Engine => {
            let faults = [EngineFault::Slow(30), EngineFault::Hang, EngineFault::Away, EngineFault::Lost];
            What::Engine { node, fault: rng.pick(&faults), for_ms }
        }
        Kind::Da => {
            let faults = [DaFault::Away, DaFault::Slow(500), DaFault::FalseError, DaFault::Late(700)];
            What::Da { fault: rng.pick(&faults), for_ms }
        }
        Kind::Members => match rng.below(5) {
            0 => What::Join,
            1 | 2 => What::Promote { node },
            3 => What::Demote { node },
            _ => What::Remove { node },
        },
        Kind::Transfer => What::Transfer { to: node },
        Kind::HandOff => What::HandOff { to: node },
        Kind::Pause => What::Pause { for_ms },
        Kind::Upgrade => What::Upgrade { node, down_ms: down(rng).min(4_000) },
        Kind::Stale => What::Stale,
        Kind::Mistake => match rng.below(3) {
            0 => What::Twin { node, for_ms },
            1 => What::Stray { for_ms },
            _ => What::WrongCluster { for_ms },
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(seed: u64) -> History {
        history(seed, Form::USUAL)
    }

    #[test]
    fn a_history_depends_only_on_its_seed() {
        for seed in 0..50 {
            assert_eq!(of(seed), of(seed));
        }
        assert_ne!(of(1).deeds, of(2).deeds);
    }

    #[test]
    fn every_kind_of_deed_occurs_within_a_few_hundred_seeds() {
        let mut names = std::collections::BTreeSet::new();
        for seed in 0..400 {
            for deed in of(seed).deeds {
                let value = serde_json::to_value(&deed.what).expect("plain data");
                names.insert(
                    value.as_object().map_or_else(|| value.to_string(), |map| map.keys().cloned().collect()),
                );
            }
        }
        assert_eq!(names.len(), 41, "{names:?}");
    }

    #[test]
    fn a_history_survives_a_json_round_trip() {
        let before = of(3);
        let text = serde_json::to_string(&before).expect("plain data");
        assert_eq!(serde_json::from_str::<History>(&text).expect("the same"), before);
    }
}
