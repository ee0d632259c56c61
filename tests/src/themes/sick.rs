//! Random histories whose faults stay: the chain must recover although a minority of the members remains sick.

use std::time::Duration;

use baton_messages::types::Tip;
use baton_storage::memory::Keep;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::engine::SLOW_BLOCKS_MS;
use crate::history::SeededRng;
use crate::history::background;
use crate::history::faults::{Faults, variant_name};
use crate::{Cluster, ClusterPlan, KeyFault, KeyPlan, address, name};

/// The unit of time in a history, and the usual block time.
const TICK: Duration = Duration::from_millis(100);
/// Time over which the block rate is measured.
const WINDOW_TICKS: usize = 100;
/// Time after the last fault within which such a window must end.
const RECOVERY_TICKS: usize = 600;
/// Maximum time for which a block of a recovered chain is not final.
const FINAL_TICKS: usize = 30;

/// A lasting fault of one machine. Numbers are milliseconds.
#[derive(Clone, Copy, Debug)]
pub enum Ailment {
    SlowDisk(u64),
    HungDisk,
    SlowEngine(u64),
    SlowSigner(u64),
    /// The additional latency in each direction.
    SlowLink(u64),
    NoFunds,
    NoDa,
    WrongClock(i64),
}

impl Ailment {
    const KINDS: u64 = 8;

    /// Draws an ailment of one kind. Delays range from harmless to several times the election timeout.
    fn draw(kind: u64, rng: &mut StdRng) -> Self {
        let ms = rng.random_range(40..80_u64) << rng.random_range(0..4_u32);
        match kind % Self::KINDS {
            0 => Self::SlowDisk(ms),
            1 => Self::HungDisk,
            2 => Self::SlowEngine(ms),
            3 => Self::SlowSigner(2 * ms),
            4 => Self::SlowLink(ms / 4),
            5 => Self::NoFunds,
            6 => Self::NoDa,
            _ => Self::WrongClock(
                (if rng.random_bool(0.5) { 2_000 } else { -2_000 }) << rng.random_range(0..14_u32),
            ),
        }
    }
}

/// The progress of the chain at one tick.
#[derive(Clone, Copy, Debug)]
struct Sample {
    tip: Tip,
    final_height: u64,
}

/// A cluster under load, of which `n0` leads at first.
pub struct Ward {
    pub cluster: Cluster,
    witness: Option<usize>,
    ailments: Vec<(usize, Ailment)>,
    /// The last leader, and whether each machine had a vote.
    roles: (usize, Vec<bool>),
    block_ticks: u32,
    txs: usize,
}

impl Ward {
    /// Starts a healthy cluster with a roster.
    #[must_use]
    pub fn start(
        seed: u64,
        voters: usize,
        witness: Option<usize>,
        has_spare: bool,
        block_ticks: u32,
    ) -> Self {
        let plan = ClusterPlan {
            block_time: TICK * block_ticks,
            witness,
            observed: true,
            fsync: Duration::from_millis(3),
            keys: KeyPlan { external_ms: Some(2), ..KeyPlan::default() },
            ..ClusterPlan::recommended()
        };
        let mut cluster = Cluster::start_initialised(voters, seed, plan);
        cluster.reach_everywhere(3);
        cluster.elect(0);
        if has_spare {
            cluster.join();
        }
        cluster.reach_everywhere(cluster.highest_tip().0 + 4);
        let members = format!("members {}", Vec::from_iter(cluster.up().map(name)).join(" "));
        cluster.edit_roster(&[&members, "repair-after 2s", "prefer-after 2s"]).expect("a roster");
        let ward = Self { cluster, witness, ailments: vec![], roles: (0, vec![]), block_ticks, txs: 0 };
        ward.note(&format!("seed {seed}: {voters} voters, witness {witness:?}, spare {has_spare}, {block_ticks} ticks per block"));
        ward
    }

    fn note(&self, event: &str) {
        tracing::info!(at = ?self.cluster.elapsed(), height = self.cluster.highest_tip().0, "{event}");
    }

    fn inject(&mut self, index: usize, ailment: Ailment, faults: &mut Faults) {
        if faults.inject(self.cluster.elapsed(), &variant_name(&ailment), format!("n{index}, {ailment:?}")) {
            self.infect(index, ailment);
        }
    }

    /// Gives a machine a lasting fault.
    pub fn infect(&mut self, index: usize, ailment: Ailment) {
        self.ailments.push((index, ailment));
        let (cluster, time) = (&mut self.cluster, Duration::from_millis);
        match ailment {
            Ailment::SlowDisk(ms) => cluster.slow_disk(index, Some(time(ms))),
            Ailment::HungDisk => cluster.hang_disk(index),
            Ailment::SlowEngine(ms) => cluster.script(index).slow(time(ms)),
            Ailment::SlowSigner(ms) => cluster.machine(index).key_service.set_fault(Some(KeyFault::Slow(ms))),
            Ailment::SlowLink(ms) => cluster.net().slow_down(&address(index), time(ms)),
            Ailment::NoFunds => {
                let poor = self.ailments.iter().filter(|(_, it)| matches!(it, Ailment::NoFunds));
                cluster.machine(0).ledger.set_poor(poor.map(|(index, _)| cluster.machine(*index).storage));
            }
            Ailment::NoDa => cluster.cut_da(index, true),
            Ailment::WrongClock(ms) => cluster.jump_clock(index, ms),
        }
    }

    /// Ends all faults, and checks that every acknowledged transaction is in the one chain.
    fn discharge(self) {
        let Self { mut cluster, ailments, .. } = self;
        for (index, ailment) in ailments {
            match ailment {
                Ailment::SlowDisk(_) => cluster.slow_disk(index, None),
                Ailment::HungDisk => cluster.release_disk(index),
                Ailment::SlowEngine(_) => cluster.script(index).slow(Duration::ZERO),
                Ailment::SlowSigner(_) => cluster.machine(index).key_service.set_fault(None),
                Ailment::SlowLink(_) => cluster.net().slow_down(&address(index), Duration::ZERO),
                Ailment::NoFunds => cluster.machine(0).ledger.set_poor([]),
                Ailment::NoDa => cluster.cut_da(index, false),
                Ailment::WrongClock(ms) => cluster.jump_clock(index, -ms),
            }
        }
        cluster.come_to_rest();
    }

    fn healthy(&self) -> impl Iterator<Item = usize> + '_ {
        self.cluster.up().filter(|index| self.ailments.iter().all(|(sick, _)| sick != index))
    }

    /// Lets time pass, in which DA makes blocks and clients post to the members in turn.
    fn pass(&mut self, ticks: usize) {
        let ledger = self.cluster.machine(0).ledger;
        for _ in 0..ticks {
            self.cluster.advance(TICK);
            ledger.make_block();
            self.txs += 1;
            let index = self.txs % (2 * self.cluster.len());
            if self.witness != Some(index) && self.cluster.up().any(|up| up == index) {
                self.cluster.submit(index, &format!("key{index}={}", self.txs));
            }
            let Some(leader) = self.cluster.leader() else { continue };
            let roles = (leader, (0..self.cluster.len()).map(|index| self.cluster.votes(index)).collect());
            if self.roles != roles {
                self.note(&format!("leader and votes: {roles:?}"));
                self.roles = roles;
            }
        }
    }

    /// Passes one tick, and returns the highest tip and final height of the healthy members.
    fn sample(&mut self) -> Sample {
        self.pass(1);
        let tips = self.healthy().map(|index| self.cluster.reader(index).tip());
        let finals = self.healthy().map(|index| self.cluster.metrics(index).syncer.final_height.get());
        Sample {
            tip: tips.max_by_key(|tip| tip.height).expect("a member is healthy"),
            final_height: finals.max().unwrap_or_default().unsigned_abs(),
        }
    }

    /// Returns whether the samples have nine tenths of the due blocks, and end with little that is not final.
    fn keeps_pace(&self, samples: &[Sample]) -> bool {
        let (first, last) = (samples[0], samples[samples.len() - 1]);
        let made = last.tip.height.0 - first.tip.height.0;
        10 * made * u64::from(self.block_ticks) >= 9 * (samples.len() as u64 - 1)
            && last.final_height >= samples[samples.len() - FINAL_TICKS].tip.height.0
    }

    /// Waits for a window in which one leader makes nine tenths of the due blocks, and finality follows.
    ///
    /// # Panics
    ///
    /// Panics after a minute.
    pub fn recover(&mut self, after: &str) {
        let mut samples: Vec<Sample> = (0..WINDOW_TICKS).map(|_| self.sample()).collect();
        for first in 0..RECOVERY_TICKS - WINDOW_TICKS {
            samples.push(self.sample());
            let window = &samples[first..];
            if window[0].tip.term == window[WINDOW_TICKS].tip.term && self.keeps_pace(window) {
                return self.note(&format!("recovered from {after} in {first} ticks"));
            }
        }
        self.fail(&format!("no recovery from {after}"), &samples);
    }

    /// Requires the recovery to last for another minute.
    fn stay_well(&mut self) {
        let samples: Vec<Sample> = (0..=RECOVERY_TICKS).map(|_| self.sample()).collect();
        if !self.keeps_pace(&samples) {
            self.fail("a relapse", &samples);
        }
    }

    fn fail(&mut self, problem: &str, samples: &[Sample]) {
        let summary = |sample: &Sample| (sample.tip.term.0, sample.tip.height.0, sample.final_height);
        let course: Vec<_> = samples.iter().step_by(WINDOW_TICKS / 2).map(summary).collect();
        let state = self.cluster.describe();
        panic!(
            "L1: {problem}; term, tip and final height: {course:?}; {state}; {}",
            self.cluster.obstacles()
        );
    }

    /// Gives all voters one ailment, and then loses one of them. Only the spare can restore the service, and only a
    /// sick leader can give it the vote.
    fn lose_one_of_sick_voters(&mut self, ailment: Ailment, rng: &mut StdRng) {
        let voters = Vec::from_iter(self.cluster.up().filter(|index| self.cluster.votes(*index)));
        for index in &voters {
            self.infect(*index, ailment);
        }
        self.pass(rng.random_range(1..WINDOW_TICKS));
        let lost = voters[rng.random_range(0..voters.len())];
        self.note(&format!("n{lost} is lost"));
        self.cluster.kill(lost);
        self.recover("the loss of one of the sick voters");
    }

    /// Picks a healthy voter, mostly the leader.
    fn victim(&self, rng: &mut StdRng) -> usize {
        let voters = Vec::from_iter(self.healthy().filter(|index| self.cluster.votes(*index)));
        let leader = self.cluster.leader().filter(|leader| voters.contains(leader) && rng.random_bool(0.6));
        leader.unwrap_or_else(|| voters[rng.random_range(0..voters.len())])
    }
}

/// Runs one history. Consecutive seeds begin with different kinds of ailment.
pub(super) fn play(seed: u64, has_spare: bool, faults: &mut Faults) {
    let rng = &mut StdRng::seed_from_u64(2 * seed + u64::from(has_spare));
    let (voters, witness) = match rng.random_range(0..6_u32) {
        0 => (5, None),
        1 => (3, Some(2)),
        _ => (3, None),
    };
    // With slow blocks, a member can keep the block time and yet be too slow for an election.
    let block_ticks = if rng.random_bool(0.3) { 5 } else { 1 };
    let mut ward = Ward::start(seed, voters, witness, has_spare, block_ticks);
    background::worsen_network(&mut ward.cluster, seed, faults);
    if has_spare
        && seed.is_multiple_of(2)
        && let Some(ailment) =
            faults.vary(ward.cluster.elapsed(), "all voters sick", &[Ailment::NoDa, Ailment::NoFunds])
    {
        ward.lose_one_of_sick_voters(ailment, rng);
        return ward.discharge();
    }
    let first = if rng.random_bool(0.75) { 0 } else { rng.random_range(1..voters) };
    if rng.random_bool(0.3) && faults.inject(ward.cluster.elapsed(), "preferred leader", name(first)) {
        ward.cluster.edit_roster(&[&format!("admit n{first}=1")]).expect("a priority");
    }
    ward.inject(first, Ailment::draw(seed, rng), faults);
    let minority = Vec::from_iter((first..first + voters / 2).map(|index| index % voters));
    for _ in 0..rng.random_range(0..2 * voters) {
        ward.pass(rng.random_range(1..15));
        let sick = minority[rng.random_range(0..minority.len())];
        match (rng.random_range(0..5_u32), ward.cluster.leader()) {
            (0, Some(leader)) if leader != sick => {
                if faults.inject_optional(ward.cluster.elapsed(), "transfer", name(sick)) {
                    drop(ward.cluster.begin_transfer(leader, sick));
                }
            }
            (1, _) => {
                let index = (first + rng.random_range(minority.len()..voters)) % voters;
                let ticks = rng.random_range(1..10);
                if faults.inject_optional(ward.cluster.elapsed(), "kill", name(index)) {
                    ward.cluster.kill(index);
                    ward.pass(ticks);
                    ward.cluster.restart(index);
                }
            }
            _ => ward.inject(sick, Ailment::draw(rng.random_range(0..Ailment::KINDS), rng), faults),
        }
    }
    background::silence_link(&mut ward.cluster, &mut SeededRng::new(seed), faults);
    ward.recover("the sickness");
    if has_spare {
        ward.cluster.until("a settled membership", |it| it.up().any(|index| it.votes(index)));
        let lost = ward.victim(rng);
        if faults.inject(ward.cluster.elapsed(), "lost voter", name(lost)) {
            ward.cluster.crash(lost, if rng.random_bool(0.5) { Keep::All } else { Keep::None });
            ward.recover("the loss of another voter");
        }
    }
    ward.stay_well();
    ward.discharge();
}

/// All machines are too slow for the block time, and their speeds vary independently, as under a heavy load.
pub(super) fn play_overload(seed: u64, faults: &mut Faults) {
    let mut ward = Ward::start(seed, 3, None, true, 1);
    let mut rng = StdRng::seed_from_u64(seed);
    background::worsen_network(&mut ward.cluster, seed, faults);
    let state = |cluster: &Cluster| (cluster.node(0).vote(), *cluster.reader(0).membership().log_id());
    let before = state(&ward.cluster);
    let height = ward.cluster.highest_tip().0;
    for round in 0..10 {
        if round == seed % 10
            && let Some(ms) = faults.vary(ward.cluster.elapsed(), "slow block", &SLOW_BLOCKS_MS)
        {
            ward.cluster.slow_down_next_block(Duration::from_millis(ms));
        }
        let delays: Vec<u64> = (0..ward.cluster.len()).map(|_| rng.random_range(120..180)).collect();
        if faults.inject(ward.cluster.elapsed(), "overload", format!("{delays:?} ms")) {
            for (index, ms) in delays.into_iter().enumerate() {
                let all = [Ailment::SlowDisk(ms), Ailment::SlowEngine(ms), Ailment::SlowSigner(2 * ms)];
                for (kind, ailment) in (0..).zip(all) {
                    if seed % 4 == kind || seed % 4 == 3 {
                        ward.infect(index, ailment);
                    }
                }
            }
        }
        ward.pass(30);
        assert!(state(&ward.cluster) == before, "needless failover: the leader or the voters changed");
    }
    let made = ward.cluster.highest_tip().0 - height;
    assert!(made >= 20, "L1: only {made} of 300 blocks");
    assert!(made < 270, "no overload: {made} of 300 blocks");
    ward.discharge();
}
