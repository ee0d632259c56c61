//! Random histories whose faults stay: the chain must recover although a minority of the members remains sick.

use std::time::Duration;

use baton_storage::memory::Keep;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sim::history::Tuning;
use sim::{Cluster, ClusterPlan, KeyFault, KeyPlan, address, cluster_run, listed_seeds, name};

use super::highest_tip;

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
enum Ailment {
    SlowDisk(u64),
    HungDisk,
    SlowEngine(u64),
    SlowSigner(u64),
    /// The additional latency in each direction.
    SlowLink(u64),
    NoFunds,
    WrongClock(i64),
}

impl Ailment {
    const KINDS: u64 = 7;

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
            _ => Self::WrongClock(
                (if rng.random_bool(0.5) { 2_000 } else { -2_000 }) << rng.random_range(0..14_u32),
            ),
        }
    }
}

/// A cluster under load, of which `n0` leads at first.
struct Ward {
    cluster: Cluster,
    witness: Option<usize>,
    ailments: Vec<(usize, Ailment)>,
    /// The last leader, and whether each machine had a vote.
    roles: (usize, Vec<bool>),
    block_ticks: u32,
    txs: usize,
}

impl Ward {
    fn start(seed: u64, voters: usize, witness: Option<usize>, has_spare: bool, block_ticks: u32) -> Self {
        let plan = ClusterPlan {
            block_time: TICK * block_ticks,
            witness,
            observed: true,
            fsync: Duration::from_millis(3),
            keys: KeyPlan { external_ms: Some(2), ..KeyPlan::default() },
            tuning: Tuning { quorum_nodes: Tuning::ALL_NODES, ..Tuning::default() },
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::start_with(voters, seed, plan);
        cluster.reach_everywhere(3);
        cluster.elect(0);
        if has_spare {
            cluster.join();
        }
        cluster.reach_everywhere(highest_tip(&cluster).0 + 4);
        let members = format!("members {}", Vec::from_iter(cluster.up().map(name)).join(" "));
        cluster.edit_roster(&[&members, "repair-after 2s", "prefer-after 2s"]).expect("a roster");
        let ward = Self { cluster, witness, ailments: vec![], roles: (0, vec![]), block_ticks, txs: 0 };
        ward.note(&format!("seed {seed}: {voters} voters, witness {witness:?}, spare {has_spare}, {block_ticks} ticks per block"));
        ward
    }

    /// Prints an event, which a failing test shows.
    fn note(&self, event: &str) {
        eprintln!(
            "{:>7} ms, block {}: {event}",
            self.cluster.elapsed().as_millis(),
            highest_tip(&self.cluster)
        );
    }

    fn infect(&mut self, index: usize, ailment: Ailment) {
        self.note(&format!("n{index}: {ailment:?}"));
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
            self.cluster.pass(TICK);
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

    /// Waits for a window in which one leader makes nine tenths of the due blocks, and finality follows.
    fn recover(&mut self, after: &str) {
        let (mut tips, mut made, mut last_final) = (vec![], 0, 0);
        for _ in 0..RECOVERY_TICKS {
            self.pass(1);
            let all = self.healthy().map(|index| self.cluster.reader(index).tip());
            let tip = all.max_by_key(|tip| tip.height).expect("a member is healthy");
            let finals = self.healthy().map(|index| self.cluster.metrics(index).syncer.final_height.get());
            last_final = finals.max().unwrap_or_default().unsigned_abs();
            tips.push(tip);
            let Some(first) = tips.iter().nth_back(WINDOW_TICKS) else { continue };
            made = tip.height.0 - first.height.0;
            let keeps_pace =
                first.term == tip.term && 10 * made * u64::from(self.block_ticks) >= 9 * WINDOW_TICKS as u64;
            if keeps_pace && last_final >= tips[tips.len() - FINAL_TICKS].height.0 {
                return self.note(&format!("recovered from {after} in {} ticks", tips.len() - WINDOW_TICKS));
            }
        }
        self.note_reasons();
        panic!(
            "L1: no recovery from {after}: {made} blocks in {WINDOW_TICKS} ticks, final {last_final}; {}",
            self.cluster.describe()
        );
    }

    fn note_reasons(&mut self) {
        for index in Vec::from_iter(self.cluster.up()) {
            let view = self.cluster.ask(index, |node| async move { node.supervisor().await });
            self.note(&format!(
                "n{index}: {:?}",
                view.map(|it| (it.eligibility.reasons, it.pause, it.da_trouble))
            ));
        }
    }

    /// Picks a healthy voter, mostly the leader.
    fn victim(&self, rng: &mut StdRng) -> usize {
        let voters = Vec::from_iter(self.healthy().filter(|index| self.cluster.votes(*index)));
        let leader = self.cluster.leader().filter(|leader| voters.contains(leader) && rng.random_bool(0.6));
        leader.unwrap_or_else(|| voters[rng.random_range(0..voters.len())])
    }
}

/// Runs one history. Seven consecutive seeds begin with the seven kinds of ailment.
fn history(seed: u64, has_spare: bool) {
    let rng = &mut StdRng::seed_from_u64(2 * seed + u64::from(has_spare));
    let (voters, witness) = match rng.random_range(0..6_u32) {
        0 => (5, None),
        1 => (3, Some(2)),
        _ => (3, None),
    };
    // With slow blocks, a member can keep the block time and yet be too slow for an election.
    let block_ticks = if rng.random_bool(0.3) { 5 } else { 1 };
    let mut ward = Ward::start(seed, voters, witness, has_spare, block_ticks);
    let first = if rng.random_bool(0.75) { 0 } else { rng.random_range(1..voters) };
    if rng.random_bool(0.3) {
        ward.note(&format!("n{first} is preferred"));
        ward.cluster.edit_roster(&[&format!("admit n{first}=1")]).expect("a priority");
    }
    ward.infect(first, Ailment::draw(seed, rng));
    let minority = Vec::from_iter((first..first + voters / 2).map(|index| index % voters));
    for _ in 0..rng.random_range(0..2 * voters) {
        ward.pass(rng.random_range(1..15));
        let sick = minority[rng.random_range(0..minority.len())];
        match (rng.random_range(0..5_u32), ward.cluster.leader()) {
            (0, Some(leader)) if leader != sick => {
                ward.note(&format!("transfer to n{sick}"));
                drop(ward.cluster.begin_transfer(leader, sick));
            }
            (1, _) => {
                let index = (first + rng.random_range(minority.len()..voters)) % voters;
                ward.note(&format!("n{index} restarts"));
                ward.cluster.kill(index);
                ward.pass(rng.random_range(1..10));
                ward.cluster.restart(index);
            }
            _ => ward.infect(sick, Ailment::draw(rng.random_range(0..Ailment::KINDS), rng)),
        }
    }
    ward.recover("the sickness");
    if has_spare {
        ward.cluster.until("a settled membership", |it| it.up().any(|index| it.votes(index)));
        let lost = ward.victim(rng);
        ward.note_reasons();
        ward.note(&format!("n{lost} is lost"));
        ward.cluster.crash(lost, if rng.random_bool(0.5) { Keep::All } else { Keep::None });
        ward.recover("the loss of another voter");
    }
    ward.discharge();
}

#[test]
fn the_chain_recovers_beside_a_sick_minority() {
    listed_seeds("sick", 4, |seed| cluster_run(seed, |seed| history(seed, false)));
}

#[test]
fn with_a_spare_the_chain_then_survives_another_loss() {
    listed_seeds("sick_with_spare", 3, |seed| cluster_run(seed, |seed| history(seed, true)));
}

/// In a random history, a grave ailment or a restart often moves the lead before a subtle ailment matters.
#[test]
fn each_ailment_alone_costs_the_lead() {
    use Ailment::{NoFunds, SlowDisk, SlowEngine, SlowLink, SlowSigner};
    for ailment in [SlowDisk(140), SlowEngine(60), SlowSigner(300), SlowLink(55), NoFunds] {
        cluster_run(1, move |seed| {
            let mut ward = Ward::start(seed, 3, None, false, 1);
            ward.infect(0, ailment);
            ward.recover("the sickness");
            assert_ne!(ward.cluster.leader(), Some(0), "{ailment:?}");
        });
    }
}

/// These voters keep the block time, but no stable leader could be elected with them.
#[test]
fn a_voter_too_slow_for_rafts_timeouts_is_replaced() {
    for ailment in [Ailment::SlowLink(21), Ailment::SlowDisk(300)] {
        cluster_run(1, move |seed| {
            let mut ward = Ward::start(seed, 3, None, true, 5);
            ward.infect(1, ailment);
            ward.recover("the sickness");
            assert!(ward.cluster.votes(3) && !ward.cluster.votes(1), "{ailment:?}");
            ward.cluster.kill(0);
            ward.recover("the loss of the leader");
        });
    }
}

/// All machines are too slow for the block time, and their speeds vary independently, as under a heavy load.
#[test]
fn an_overloaded_cluster_keeps_its_leader_and_its_voters() {
    listed_seeds("overloaded", 4, |seed| {
        cluster_run(seed, |seed| {
            let (mut ward, mut rng) = (Ward::start(seed, 3, None, true, 1), StdRng::seed_from_u64(seed));
            let state = |it: &Cluster| (it.node(0).vote(), *it.reader(0).membership().log_id());
            let (before, height) = (state(&ward.cluster), highest_tip(&ward.cluster).0);
            for _ in 0..10 {
                for index in 0..ward.cluster.len() {
                    let ms = rng.random_range(120..180);
                    let all = [Ailment::SlowDisk(ms), Ailment::SlowEngine(ms), Ailment::SlowSigner(2 * ms)];
                    for (_, ailment) in
                        (0_u64..).zip(all).filter(|(kind, _)| [*kind, 3].contains(&(seed % 4)))
                    {
                        ward.infect(index, ailment);
                    }
                }
                ward.pass(30);
                ward.note_reasons();
                assert_eq!(state(&ward.cluster), before, "the leader or the voters changed");
            }
            let made = highest_tip(&ward.cluster).0 - height;
            assert!((20..270).contains(&made), "{made} of 300 blocks are a halt, or no overload");
            ward.discharge();
        });
    });
}
