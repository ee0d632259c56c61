//! Histories in which DA forgets blobs: it returns from an outage without its last ones, prunes its old ones while a
//! full node is away, or goes back to an earlier height.
//!
//! - **P7.** Every lost header and all lost data are posted again.
//! - **P15.** After each step, the full node finalizes a new block.

use std::time::Duration;

use baton_messages::types::{Height, Timestamp};
use baton_storage::memory::Keep;

use crate::history::faults::{Faults, variant_name};
use crate::history::{SeededRng, Sources, background};
use crate::{Cluster, ClusterPlan, Ledger, P2pNet};

const STEPS: usize = 3;
const TICK: Duration = Duration::from_millis(250);
const WITHIN: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
enum Step {
    /// DA loses its last blobs in an outage, and returns above its old height.
    DaLosesBlobs { has_load: bool, leader_restarts: bool },
    /// DA prunes all that the absent full node has read.
    DaPrunes(Keep),
}

/// DA's head goes back, and new blocks reuse the heights of the lost ones.
#[derive(Clone, Copy, Debug)]
struct Rollback {
    outage_ticks: u64,
    /// The time without transactions afterwards, in which only headers are posted. DA then has its old height again.
    idle_ticks: u64,
    leader_restarts: bool,
}

/// The blocks whose headers and data DA has had.
struct Posted {
    headers: Vec<Height>,
    data: Vec<Height>,
}

impl Posted {
    fn on(ledger: &Ledger) -> Self {
        Self {
            headers: ledger.header_places().into_keys().collect(),
            data: ledger.data_places().into_keys().collect(),
        }
    }

    fn require_again(&self, cluster: &mut Cluster) {
        let ledger = cluster.ledger();
        until(cluster, "P7: lost headers are not posted again", |_| {
            let present = ledger.header_places();
            self.headers.iter().all(|height| present.contains_key(height))
        });
        until(cluster, "P7: lost data are not posted again", |_| {
            let present = ledger.data_places();
            self.data.iter().all(|height| present.contains_key(height))
        });
    }
}

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let mut rng = SeededRng::new(seed ^ 0x666f_7267_6574);
    let plan = ClusterPlan { p2p: Some(P2pNet::new(seed)), readers: None, ..ClusterPlan::recommended() };
    let plan = background::with_extremes(plan, faults);
    let is_brief = faults.vary(Duration::ZERO, "brief outages", &[true]).unwrap_or(false);
    let cluster = &mut Cluster::start_initialised(rng.pick(&[1, 3]), seed, plan);
    cluster.add_full(Sources { peers: true, da: true }, false);
    cluster.start_full();
    require_finality(cluster);
    for _ in 0..STEPS {
        let loss = Step::DaLosesBlobs { has_load: rng.percent(50), leader_restarts: rng.percent(30) };
        let pruning = Step::DaPrunes(rng.pick(&[Keep::All, Keep::None]));
        let step = rng.pick(&[loss, pruning]);
        let ticks = rng.between(6, 16);
        if !faults.inject(cluster.elapsed(), &variant_name(&step), format!("{step:?}, {ticks} ticks")) {
            continue;
        }
        match step {
            Step::DaLosesBlobs { has_load, leader_restarts } => {
                lose_blobs(cluster, if is_brief { 0 } else { ticks }, has_load, leader_restarts)
            }
            Step::DaPrunes(keep) => {
                cluster.crash_full(keep);
                pass(cluster, ticks, true);
                cluster.ledger().prune(cluster.ledger().head(), Timestamp(0));
                cluster.start_full();
            }
        }
        require_finality(cluster);
    }
    let rollback = Rollback {
        outage_ticks: rng.pick(&[0, 0, 0, 2]),
        idle_ticks: rng.pick(&[0, 8, 12]),
        // A sole voter that starts above DA's head waits for `node.trust_tip`, as it must.
        leader_restarts: rng.percent(20) && cluster.len() > 1,
    };
    if faults.inject(cluster.elapsed(), "da goes back", format!("{rollback:?}")) {
        roll_back(cluster, rollback);
        require_finality(cluster);
    }
}

fn roll_back(cluster: &mut Cluster, Rollback { outage_ticks, idle_ticks, leader_restarts }: Rollback) {
    let ledger = cluster.ledger();
    let last_kept = ledger.head();
    pass(cluster, 6, true);
    let is_idle = idle_ticks > 0;
    if is_idle {
        // Data that still waits would land below the old height, and reveal the rollback to its lane.
        pass(cluster, 4, false);
    }
    let old_head = ledger.head();
    let posted = Posted::on(&ledger);
    ledger.roll_back_to(last_kept);
    if leader_restarts {
        restart_leader(cluster);
    }
    ledger.set_away(true);
    pass(cluster, outage_ticks, false);
    ledger.set_away(false);
    pass(cluster, idle_ticks, false);
    while is_idle && ledger.head() < old_head {
        ledger.make_block();
    }
    posted.require_again(cluster);
}

fn restart_leader(cluster: &mut Cluster) {
    let leader = cluster.wait_for_leader();
    cluster.crash(leader, Keep::None);
    cluster.restart(leader);
}

/// The outage lasts for `ticks`, or with zero until a submitter has noticed it. No node can suspect a silent loss.
fn lose_blobs(cluster: &mut Cluster, ticks: u64, has_load: bool, leader_restarts: bool) {
    let ledger = cluster.ledger();
    let last_kept = ledger.head();
    pass(cluster, 4, true);
    pass(cluster, 4, has_load);
    let posted = Posted::on(&ledger);
    ledger.set_away(true);
    ledger.lose_blobs_above(last_kept);
    if leader_restarts {
        restart_leader(cluster);
    }
    let failures_before = failures(cluster);
    pass(cluster, ticks, has_load);
    let deadline = cluster.elapsed() + WITHIN;
    // A restarted leader waits for DA, and its submitter begins with a check.
    while ticks == 0 && !leader_restarts && failures(cluster) == failures_before {
        assert!(cluster.elapsed() < deadline, "P7: no submission fails while DA is away");
        cluster.advance(TICK / 10);
    }
    ledger.make_block();
    ledger.set_away(false);
    posted.require_again(cluster);
}

/// Returns the number of failed submissions. A member that is still starting has none.
fn failures(cluster: &Cluster) -> u64 {
    let metrics = cluster.up().filter_map(|index| cluster.host(index).metrics());
    metrics.map(|metrics| metrics.da_submitter.resends.get()).sum()
}

pub(super) fn require_finality(cluster: &mut Cluster) {
    let goal = cluster.heights().into_iter().max().unwrap_or(Height(0)).next();
    until(cluster, "P15: the full node finalizes no new block", |cluster| cluster.full_is_level(goal));
}

pub(super) fn pass(cluster: &mut Cluster, ticks: u64, has_load: bool) {
    for _ in 0..ticks {
        if has_load && let Some(leader) = cluster.leader() {
            cluster.submit(leader, &format!("key={:?}", cluster.elapsed()));
        }
        cluster.advance(TICK);
    }
}

/// Passes time under load until a condition holds.
pub(super) fn until(cluster: &mut Cluster, problem: &str, holds: impl Fn(&Cluster) -> bool) {
    let deadline = cluster.elapsed() + WITHIN;
    while !holds(cluster) {
        assert!(cluster.elapsed() < deadline, "{problem}; {}", cluster.describe());
        pass(cluster, 4, true);
    }
}
