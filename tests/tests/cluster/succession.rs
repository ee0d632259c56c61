//! Tests that one election replaces a lost leader, with 3, 5 and 7 voters and with seeded delays.

use std::time::Duration;

use baton_storage::memory::Keep;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sim::{Cluster, ClusterPlan, HEARTBEAT, cluster_run};

use super::highest_tip;

/// Number of leaders that are lost per seed.
const LOSSES: usize = 6;
/// Default number of seeds per cluster size. `BATON_SEEDS` overrides it.
const SEEDS: u64 = 2;

/// The circumstances of a leader's loss.
#[derive(Clone, Copy, Debug)]
struct Loss {
    /// `Keep::All` kills the process, which closes its connections. `Keep::None` cuts the power.
    keep: Keep,
    /// Maximum time until a member notices the closed connections.
    notice_ms: u64,
    /// Maximum time for which a member's threads get no processor.
    stall_ms: u64,
}

const KILL: Loss = Loss { keep: Keep::All, notice_ms: 0, stall_ms: 0 };

/// The number of terms that a failover took, and the time to the next block.
type Failover = (u64, Duration);

fn term(cluster: &mut Cluster) -> u64 {
    let leader = cluster.wait_for_leader();
    cluster.view(leader).leader.map_or(0, |leader| leader.term.0)
}

/// Suspends the running members at random until `height` is committed.
fn reach_with_stalls(cluster: &mut Cluster, height: u64, stall_ms: u64, rng: &mut StdRng) {
    let up: Vec<usize> = cluster.up().collect();
    let mut resumes_in = vec![0; cluster.len()];
    let began = cluster.elapsed();
    while highest_tip(cluster).0 < height {
        assert!(cluster.elapsed() - began < Duration::from_secs(30), "no block: {}", cluster.describe());
        for index in up.iter().copied() {
            resumes_in[index] = match resumes_in[index] {
                0 if rng.random_range(0..8) == 0 => rng.random_range(0..=stall_ms),
                left => u64::saturating_sub(left, 1),
            };
            cluster.freeze(index, resumes_in[index] > 0);
        }
        cluster.step();
    }
    up.into_iter().for_each(|index| cluster.freeze(index, false));
}

fn failovers(voters: usize, seed: u64, loss: Loss) -> Vec<Failover> {
    cluster_run(seed, move |seed| {
        let mut rng = StdRng::seed_from_u64(seed);
        let plan = ClusterPlan { fsync: Duration::from_millis(4), ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(voters, seed, plan);
        cluster.net().delay_notices(loss.notice_ms);
        cluster.reach_everywhere(3);
        let mut all = vec![];
        for _ in 0..LOSSES {
            cluster.pass(Duration::from_millis(rng.random_range(0..100)));
            let (before, leader) = (term(&mut cluster), cluster.wait_for_leader());
            // A block that the old leader has proposed may still be committed, so wait for the second.
            let (height, began) = (highest_tip(&cluster).0 + 2, cluster.elapsed());
            cluster.crash(leader, loss.keep);
            reach_with_stalls(&mut cluster, height, loss.stall_ms, &mut rng);
            let took = cluster.elapsed() - began;
            // A late candidate would still depose the winner.
            cluster.pass(HEARTBEAT * 5);
            all.push((term(&mut cluster) - before, took));
            cluster.restart(leader);
            // After a power loss, the guard can be ahead of the store. Until the next check of the signer, that
            // member would hand off as soon as it is elected.
            let blocks = if loss.keep == Keep::All { 2 } else { 12 };
            cluster.reach_everywhere(highest_tip(&cluster).0 + blocks);
        }
        cluster.check();
        all
    })
}

/// Returns the share of failovers that took several terms, in percent, for 3, 5 and 7 voters.
fn repeated_elections(loss: Loss) -> [usize; 3] {
    let seeds = std::env::var("BATON_SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(SEEDS);
    [3, 5, 7].map(|voters| {
        let mut all: Vec<Failover> = (0..seeds).flat_map(|seed| failovers(voters, seed, loss)).collect();
        all.sort_by_key(|(_, took)| *took);
        let several = all.iter().filter(|(terms, _)| *terms != 1).count();
        let (count, median, max) = (all.len(), all[all.len() / 2].1, all[all.len() - 1].1);
        println!(
            "{voters} voters, {loss:?}: {several} of {count} failovers took several terms; \
             to the second block: median {median:?}, max {max:?}"
        );
        (several * 100).div_ceil(count)
    })
}

#[test]
fn one_election_replaces_a_killed_leader() {
    assert_eq!(repeated_elections(KILL), [0; 3]);
}

#[test]
fn one_election_suffices_if_members_notice_late() {
    assert_eq!(repeated_elections(Loss { notice_ms: 60, ..KILL }), [0; 3]);
}

#[test]
fn one_election_suffices_if_threads_are_delayed() {
    assert_eq!(repeated_elections(Loss { notice_ms: 20, stall_ms: 25, ..KILL }), [0; 3]);
}

/// After a timeout, a candidate can yield just as it wins its pre-vote, so a split vote is possible.
#[test]
fn elections_after_a_timeout_rarely_split_the_vote() {
    let percent = repeated_elections(Loss { keep: Keep::None, ..KILL });
    assert!(percent.iter().all(|percent| *percent <= 12), "{percent:?}");
}
