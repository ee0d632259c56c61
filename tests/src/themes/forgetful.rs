//! Histories in which DA forgets blobs: it returns from an outage without its last ones, or prunes its old ones while a
//! full node is away.
//!
//! - **P7.** Every lost header and all lost data are posted again.
//! - **P15.** After each step, the full node finalizes a new block.

use std::time::Duration;

use baton_messages::types::{Height, Timestamp};
use baton_storage::memory::Keep;

use crate::history::faults::{Faults, variant_name};
use crate::history::{SeededRng, Sources, background};
use crate::{Cluster, ClusterPlan, P2pNet};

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
}

/// The outage lasts for `ticks`, or with zero until a submitter has noticed it. No node can suspect a silent loss.
fn lose_blobs(cluster: &mut Cluster, ticks: u64, has_load: bool, leader_restarts: bool) {
    let ledger = cluster.ledger();
    let last_kept = ledger.head();
    pass(cluster, 4, true);
    pass(cluster, 4, has_load);
    let headers = ledger.header_places();
    let data = ledger.data_places();
    ledger.set_away(true);
    ledger.lose_blobs_above(last_kept);
    if leader_restarts {
        let leader = cluster.wait_for_leader();
        cluster.crash(leader, Keep::None);
        cluster.restart(leader);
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
    until(cluster, "P7: lost headers are not posted again", |_| {
        let present = ledger.header_places();
        headers.keys().all(|height| present.contains_key(height))
    });
    until(cluster, "P7: lost data are not posted again", |_| {
        let present = ledger.data_places();
        data.keys().all(|height| present.contains_key(height))
    });
}

/// Returns the number of failed submissions. A member that is still starting has none.
fn failures(cluster: &Cluster) -> u64 {
    let metrics = cluster.up().filter_map(|index| cluster.host(index).metrics());
    metrics.map(|metrics| metrics.da_submitter.resends.get()).sum()
}

fn require_finality(cluster: &mut Cluster) {
    let goal = cluster.heights().into_iter().max().unwrap_or(Height(0)).next();
    until(cluster, "P15: the full node finalizes no new block", |cluster| cluster.full_is_level(goal));
}

fn pass(cluster: &mut Cluster, ticks: u64, has_load: bool) {
    for _ in 0..ticks {
        if has_load && let Some(leader) = cluster.leader() {
            cluster.submit(leader, &format!("key={:?}", cluster.elapsed()));
        }
        cluster.advance(TICK);
    }
}

/// Passes time under load until a condition holds.
fn until(cluster: &mut Cluster, problem: &str, holds: impl Fn(&Cluster) -> bool) {
    let deadline = cluster.elapsed() + WITHIN;
    while !holds(cluster) {
        assert!(cluster.elapsed() < deadline, "{problem}; {}", cluster.describe());
        pass(cluster, 4, true);
    }
}
