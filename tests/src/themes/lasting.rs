//! Histories whose faults accumulate and stay: thin links, a half-broken DA node, age, and changed settings.
//!
//! The members run with the timeouts that the binary derives. The faults leave a majority that could produce, so the
//! oracle applies after every step:
//!
//! - **L1, P7.** A plain transfer is mined and final within a bound, and a full node follows.
//! - The lead moves only if the leader restarts, loses connections, or has a fault that other members lack.

mod service;
pub mod settings;

use std::time::Duration;

use self::service::Service;
use self::settings::{File, VARIED};
use crate::history::SeededRng;
use crate::history::faults::{Faults, variant_name};
use crate::{DaCall, DaState};

/// The settings that other steps interact with. A third of all changes are of these.
const DELICATE: [&str; 4] =
    ["da.forced_inclusion_namespace", "block.max_bytes", "sequencer.replay_window", "node.keep_blocks"];

#[derive(Clone, Copy, Debug)]
enum Step {
    /// All links carry this many bytes per second.
    ThinLinks(u64),
    /// One member's links do.
    ThinLink(u64),
    /// This many large transactions become ready at once.
    LargeTransactions(u64),
    /// One member's DA node fails this kind of call from now on.
    DaNodeFails(DaCall),
    /// All DA nodes do so for a while.
    AllDaNodesFail(DaCall),
    SlowDisk(u64),
    DeadConnections,
    DeadPeerConnections,
    /// Raft gives the lead to the member with the faults.
    Transfer,
    /// The leader is killed, and restarts.
    Kill,
    /// A rolling restart gives a setting its other value. With `large` transactions, these wait in a pause meanwhile.
    Change {
        key: &'static str,
        large: u64,
    },
}

fn draw_key(rng: &mut SeededRng) -> &'static str {
    if rng.percent(33) { rng.pick(&DELICATE) } else { rng.pick(VARIED).0 }
}

fn draw_step(rng: &mut SeededRng) -> Step {
    let call = if rng.percent(60) {
        rng.pick(&[DaCall::GetAll, DaCall::GetAll, DaCall::Submit, DaCall::Head])
    } else {
        rng.pick(&DaCall::ALL)
    };
    match rng.below(20) {
        0 | 1 => Step::ThinLinks(rng.log_uniform(250_000, 2_000_000)),
        2 => Step::ThinLink(rng.log_uniform(250_000, 2_000_000)),
        3..=5 => Step::LargeTransactions(rng.between(4, 24)),
        6..=8 => Step::DaNodeFails(call),
        9 => Step::AllDaNodesFail(call),
        10 => Step::SlowDisk(rng.log_uniform(20, 200)),
        11 => rng.pick(&[Step::DeadConnections, Step::DeadPeerConnections]),
        12 => Step::Transfer,
        13 => Step::Kill,
        _ => Step::Change { key: draw_key(rng), large: rng.pick(&[0, 0, 1, 4]) },
    }
}

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let rng = &mut SeededRng::new(seed ^ 0x006c_6173_7469_6e67);
    let steps: Vec<Step> = (0..rng.between(3, 7)).map(|_| draw_step(rng)).collect();
    // A setting that begins with its other value changes in the opposite direction.
    let mut changed = vec![];
    for (key, _) in VARIED {
        if rng.percent(30) && faults.inject(Duration::ZERO, "other initial setting", key) {
            changed.push(*key);
        }
    }
    let is_kept = |setting: &str| {
        !changed.contains(&setting)
            && !steps.iter().any(|step| matches!(step, Step::Change { key, .. } if *key == setting))
    };
    let shape = service::Shape {
        voters: rng.pick(&[3, 3, 3, 5]),
        is_ethereum: rng.percent(40),
        checks_reads: is_kept("rpc.reads"),
    };
    let mut service = Service::start(seed, shape, &File::with(&changed));
    if rng.percent(40) && faults.inject(Duration::ZERO, "old chain", format!("{shape:?}")) {
        service.age();
    }
    service.require_service();
    let victim =
        if rng.percent(70) { service.sim.cluster.wait_for_leader() } else { rng.index(shape.voters) };
    let mut history =
        Lasting { service, changed, victim, is_victim_worse: false, victims_da: DaState::Current };
    let has_lost_peers = steps.iter().any(|step| matches!(step, Step::DeadPeerConnections));
    for step in steps {
        let name = match step {
            Step::Change { key, .. } if history.changed.contains(&key) => format!("reset {key}"),
            Step::Change { key, .. } => format!("change {key}"),
            _ => variant_name(&step),
        };
        let cluster = &history.service.sim.cluster;
        let detail = format!("{step:?}; the victim is n{victim}, the leader {:?}", cluster.leader());
        if faults.inject(cluster.elapsed(), &name, detail) {
            history.take(step);
        }
    }
    history.service.finish(has_lost_peers);
}

struct Lasting {
    service: Service,
    /// The settings that have their other value.
    changed: Vec<&'static str>,
    /// The member that gets all faults of single machines.
    victim: usize,
    is_victim_worse: bool,
    victims_da: DaState,
}

impl Lasting {
    /// Applies a step, and judges its effect.
    fn take(&mut self, step: Step) {
        let leader = self.service.leader();
        let term = self.service.sim.cluster.node(leader).vote().map_or(0, |vote| vote.leader_id.term);
        self.apply(step, leader);
        self.service.require_service();
        // Some faults show only when an epoch or a timeout ends.
        self.service.sim.pass(32);
        self.service.require_service();
        let may_move =
            matches!(step, Step::DeadConnections | Step::Transfer | Step::Kill | Step::Change { .. })
                || (leader == self.victim && self.is_victim_worse);
        let cluster = &self.service.sim.cluster;
        // Only a submission tests a member's account and token, so each other member gets one turn (ADR 67).
        let turns = if matches!(step, Step::AllDaNodesFail(DaCall::Submit)) { cluster.len() - 1 } else { 0 };
        let moves = cluster.node(leader).vote().map_or(0, |vote| vote.leader_id.term) - term;
        if !may_move && moves > turns as u64 {
            self.service.fail(&format!("needless failover: no member could do better than n{leader}"));
        }
    }

    fn apply(&mut self, step: Step, leader: usize) {
        let Self { service, victim, .. } = self;
        let members = 0..service.sim.cluster.len();
        self.is_victim_worse |= matches!(step, Step::ThinLink(_) | Step::DaNodeFails(_) | Step::SlowDisk(_));
        match step {
            Step::ThinLinks(rate) => {
                members.for_each(|index| service.sim.cluster.limit_bandwidth(index, Some(rate)))
            }
            Step::ThinLink(rate) => service.sim.cluster.limit_bandwidth(*victim, Some(rate)),
            Step::LargeTransactions(count) => {
                service.hold_large_transactions(count);
                service.resume();
            }
            Step::DaNodeFails(call) => {
                self.victims_da = DaState::Fails(call);
                service.sim.set(*victim, self.victims_da, service.sim.head());
            }
            Step::AllDaNodesFail(call) => {
                for index in members.clone() {
                    service.sim.set(index, DaState::Fails(call), service.sim.head());
                }
                service.sim.pass(60);
                for index in members {
                    let state = if index == *victim { self.victims_da } else { DaState::Current };
                    service.sim.set(index, state, service.sim.head());
                }
            }
            Step::SlowDisk(ms) => service.sim.cluster.slow_disk(*victim, Some(Duration::from_millis(ms))),
            Step::DeadConnections => {
                for other in members.filter(|other| other != victim) {
                    service.sim.cluster.silence(*victim, other);
                }
            }
            Step::DeadPeerConnections => service.peers.silence_connections(),
            Step::Transfer => drop(service.sim.cluster.begin_transfer(leader, *victim)),
            Step::Kill => service.restart(leader),
            Step::Change { key, large } => {
                if self.changed.contains(&key) {
                    self.changed.retain(|changed| *changed != key);
                } else {
                    self.changed.push(key);
                }
                if large > 0 {
                    service.hold_large_transactions(large);
                }
                service.roll_out(&File::with(&self.changed));
                service.resume();
            }
        }
    }
}
