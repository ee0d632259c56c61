//! Histories in which submissions are lost, evicted or refused, while the lead changes. Members sign their own
//! transactions, post through their DA nodes, or both.
//!
//! - No header and no data is paid for twice.
//! - Finality resumes after one wait, which is short if the submission had a timeout height.
//! - The leader stays unless the history replaces it.
//!
//! Every third seed has lasting hardships instead: a thin uplink, slow inclusion, lagging DA nodes or a size limit.
//! Finality must continue while they last, and nothing is paid for twice.

use std::rc::Rc;
use std::time::Duration;

use baton_messages::da_deadline::TIMEOUT_BLOCKS;
use baton_messages::types::DaHeight;
use baton_wiring::wiring::Wiring;

use crate::cluster::{ClusterPlan, DaCluster, DaState, Hardship, Mishap};
use crate::history::SeededRng;
use crate::history::faults::{Faults, variant_name};

const ROUNDS: usize = 4;
/// The wait for a submission without a timeout height, in DA blocks.
const MEMPOOL_BLOCKS: u64 = 39;
/// DA blocks for a request's timeout, an election, a lagging DA node, and the submissions after a wait.
const SLACK_BLOCKS: u64 = 16;
/// DA blocks for a backlog under two hardships, in which each member may take a turn as leader.
const HARDSHIP_BLOCKS: u64 = 800;

/// The leader's fate while its submission is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Stays,
    Replaced,
    Killed,
    Frozen,
}

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let rng = &mut SeededRng::new(seed ^ 0x0070_6f73_7469_6e67);
    if seed.is_multiple_of(3) {
        play_hardships(seed, rng, faults);
    } else {
        play_mishaps(seed, rng, faults);
    }
}

fn play_hardships(seed: u64, rng: &mut SeededRng, faults: &mut Faults) {
    let mut sim = DaCluster::start_for_hardships(&[true; 3], seed);
    for _ in 0..2 {
        let kinds = [
            Hardship::Uplink(rng.pick(&[16_000, 32_000])),
            Hardship::SlowInclusion(rng.pick(&[7, 14])),
            Hardship::Lag(rng.pick(&[6, 12])),
            Hardship::SizeLimit(rng.pick(&[24_000, 40_000])),
        ];
        let hardship = rng.pick(&kinds);
        let name = format!("hardship: {}", variant_name(&hardship));
        if faults.inject(sim.cluster.elapsed(), &name, format!("{hardship:?}")) {
            sim.impose(hardship);
        }
    }
    sim.pile_up(rng.between(4, 12));
    sim.pass(rng.below(30));
    let fate = rng.pick(&[Fate::Stays, Fate::Stays, Fate::Killed]);
    let mut killed = None;
    if fate == Fate::Killed
        && let Some(leader) = sim.cluster.leader()
        && faults.inject(sim.cluster.elapsed(), "leader: killed", format!("n{leader}"))
    {
        sim.cluster.kill(leader);
        killed = Some(leader);
    }
    let is_included = sim.is_included_within(HARDSHIP_BLOCKS);
    assert!(is_included, "P7: finality has stopped; {}", sim.cluster.describe());
    sim.relieve();
    if let Some(leader) = killed {
        sim.cluster.restart(leader);
    }
    sim.finalize();
    assert_paid_once(&sim);
}

fn assert_paid_once(sim: &DaCluster) {
    let twice = sim.cluster.ledger().paid_twice();
    assert!(twice.is_empty(), "D1: blobs were paid for twice, in the DA blocks {twice:?}");
}

fn play_mishaps(seed: u64, rng: &mut SeededRng, faults: &mut Faults) {
    let signs = rng.pick(&[[true; 3], [true; 3], [true, true, false], [true, false, false], [false; 3]]);
    // A long timeout lets a request outlast a freeze.
    let request_timeout = Duration::from_secs(rng.pick(&[2, 60]));
    let adjust = move |_, wiring: &mut Wiring| wiring.settings.da.request_timeout = request_timeout;
    let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
    let mut sim = DaCluster::start_posting(&signs, seed, plan);
    for round in 0..ROUNDS {
        let mishap =
            rng.pick(&[Mishap::LostRequest, Mishap::LostReply, Mishap::WrongSequence, Mishap::Delay]);
        let fate = rng.pick(&[Fate::Stays, Fate::Stays, Fate::Replaced, Fate::Killed, Fate::Frozen]);
        let congestion: u64 = rng.pick(&[0, 0, 3, 8]);
        let evicts = rng.percent(25);
        let lag: u64 = rng.pick(&[0, 0, 3]);
        let at = sim.cluster.elapsed();
        let detail = format!("{congestion} full DA blocks, signing members {signs:?}");
        if !faults.inject(at, &format!("submission: {}", variant_name(&mishap)), detail) {
            continue;
        }
        let entry = sim.cluster.wait_for_leader();
        sim.cluster.submit(entry, &format!("key{round}=value"));
        sim.pass(rng.below(3));
        let leader = sim.strike(mishap);
        let next = (leader + 1) % 3;
        // Only a timeout height protects against a leader that sends its submission after the wait.
        let is_possible = fate != Fate::Stays && (fate != Fate::Frozen || signs[leader]);
        let name = format!("leader: {}", variant_name(&fate));
        let is_hit = is_possible && faults.inject(at, &name, format!("n{leader}; n{next} lags by {lag}"));
        let fate = if is_hit { fate } else { Fate::Stays };
        if is_hit {
            sim.set(next, DaState::Lagging, DaHeight(sim.head().0.saturating_sub(lag)));
        }
        if evicts && faults.inject(at, "eviction", "the whole mempool") {
            sim.cluster.ledger().evict();
        }
        match fate {
            Fate::Stays => {}
            Fate::Replaced => sim.cluster.elect(next),
            Fate::Killed => sim.cluster.kill(leader),
            Fate::Frozen => sim.cluster.freeze(leader, true),
        }
        for _ in 0..congestion {
            sim.run_halted();
            sim.seal(true);
        }
        let took = sim.blocks_until_included();
        let wait = if signs[leader] { TIMEOUT_BLOCKS } else { MEMPOOL_BLOCKS };
        assert!(
            took <= wait + SLACK_BLOCKS,
            "P7: finality waited for {took} DA blocks; {}",
            sim.cluster.describe()
        );
        match fate {
            Fate::Stays => assert_eq!(sim.cluster.leader(), Some(leader), "S6: a hiccup has moved the lead"),
            Fate::Replaced => {}
            Fate::Killed => sim.cluster.restart(leader),
            Fate::Frozen => sim.cluster.freeze(leader, false),
        }
        sim.set(next, DaState::Current, sim.head());
        sim.pass(6);
        sim.finalize();
        assert_paid_once(&sim);
    }
}
