//! Tests the detection of a silent leader beside the election timeouts alone: the time of a failover, and false elections.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::leadership::supervisor::peers::Times;
use baton_messages::types::Member;
use baton_ports::transport::{CallError, Caller, Class, Gone, Names, Serve, Transport};
use baton_storage::memory::Keep;
use baton_wiring::wiring::Wiring;
use bytes::Bytes;
use futures::future::BoxFuture;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sim::{Cluster, ClusterPlan, Way, Weather, cluster_run};
use uuid::Uuid;

use super::highest_tip;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns the seeds of a comparison. `BATON_SEEDS` overrides their number.
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("BATON_SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(1)
}

/// Returns a plan with the times that `baton cluster timing` proposes for a round trip of 1 or 80 ms.
fn plan(round_trip_ms: u64) -> ClusterPlan {
    let heartbeat = if round_trip_ms == 1 { ms(50) } else { ms(200) };
    let times = Times { heartbeat, election_min: heartbeat * 3, election_max: heartbeat * 5 };
    let adjust = move |_, wiring: &mut Wiring| {
        let settings = &mut wiring.settings;
        settings.raft.heartbeat_interval = times.heartbeat;
        settings.raft.election_timeout_min = times.election_min;
        settings.raft.election_timeout_max = times.election_max;
        settings.supervisor.times = times;
        settings.supervisor.disk_limit = times.election_max * 3;
        settings.sequencer.max_bytes = 64 << 20;
        settings.sequencer.max_tx_bytes = 1 << 20;
        settings.executor.max_bytes = 4 << 20;
        settings.da_submitter.max_bytes = 5 << 20;
    };
    ClusterPlan {
        block_time: ms(200),
        weather: Weather {
            min_ms: round_trip_ms / 2,
            max_ms: round_trip_ms.div_ceil(2),
            ..Weather::default()
        },
        fsync: ms(3),
        adjust: Some(Rc::new(adjust)),
        ..ClusterPlan::default()
    }
}

/// A transport that neither sends nor observes beacons, like a member of 0.6.0 without `raft.detect_silence`.
struct WithoutBeacons(Arc<dyn Transport>);

impl Transport for WithoutBeacons {
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        self.0.call(to, class, request, within)
    }

    fn serve(&self, serve: Option<Serve>) {
        self.0.serve(serve);
    }

    fn know(&self, names: Option<Names>) {
        self.0.know(names);
    }

    fn watch(&self, gone: Option<Gone>) {
        self.0.watch(gone);
    }

    fn belongs_to(&self, cluster: Uuid) {
        self.0.belongs_to(cluster);
    }

    fn limit(&self, class: Class) -> usize {
        self.0.limit(class)
    }
}

/// Takes the beacons from the first `count` members of a plan.
fn without_beacons(count: usize, mut plan: ClusterPlan) -> ClusterPlan {
    let own_adjust = plan.adjust.take().expect("the plan sets the times");
    let adjust = move |index: usize, wiring: &mut Wiring| {
        own_adjust(index, wiring);
        if index < count {
            wiring.parts.transport = Arc::new(WithoutBeacons(wiring.parts.transport.clone()));
        }
    };
    ClusterPlan { adjust: Some(Rc::new(adjust)), ..plan }
}

fn start(voters: usize, seed: u64, plan: ClusterPlan, detects_silence: bool) -> Cluster {
    let plan = if detects_silence { plan } else { without_beacons(voters, plan) };
    let mut cluster = Cluster::of(voters, seed, plan);
    (0..voters).for_each(|index| cluster.restart(index));
    cluster.reach_everywhere(8);
    cluster
}

fn elections(cluster: &Cluster) -> u64 {
    cluster.up().map(|index| cluster.metrics(index).raft.elections.get()).sum()
}

fn silences(cluster: &Cluster) -> u64 {
    cluster.up().map(|index| cluster.metrics(index).raft.leader_silences.get()).sum()
}

/// Disconnects the leader, and returns the time until another member has committed a block of its own.
fn failover(cluster: &mut Cluster) -> Duration {
    let lost = cluster.wait_for_leader();
    let began = cluster.elapsed();
    cluster.partition(&[lost]);
    cluster.crash(lost, Keep::None);
    // Entries that are in transit still arrive, and their blocks do not count.
    cluster.pass(ms(100));
    let inherited = cluster.up().map(|index| cluster.metrics(index).raft.last_log.get()).max();
    cluster.until("the new term's first entry is applied", |cluster| {
        cluster.up().map(|index| cluster.metrics(index).raft.applied.get()).max() > inherited
    });
    cluster.reach(highest_tip(cluster).0 + 1);
    cluster.elapsed() - began
}

fn median_failover(voters: usize, round_trip_ms: u64, detects_silence: bool) -> Duration {
    let once = move |seed| {
        let mut cluster = start(voters, seed, plan(round_trip_ms), detects_silence);
        cluster.pass(ms(seed * 67 % 200));
        let took = failover(&mut cluster);
        cluster.check();
        took
    };
    let mut times: Vec<_> = (0..seeds().end * 5).map(|seed| cluster_run(seed, once)).collect();
    times.sort_unstable();
    let median = times[times.len() / 2];
    println!(
        "{voters} voters, {round_trip_ms} ms, detection {detects_silence}: median {median:?}, {:?} to {:?}",
        times[0],
        times[times.len() - 1]
    );
    median
}

#[test]
fn a_vanished_leader_is_replaced_sooner() {
    let ratios =
        [(3, 1, 0.7), (5, 1, 0.7), (3, 80, 0.5), (5, 80, 0.5)].map(|(voters, round_trip_ms, aim)| {
            let [without, with] =
                [false, true].map(|detects| median_failover(voters, round_trip_ms, detects));
            (with.div_duration_f64(without), aim)
        });
    assert!(ratios.iter().all(|(ratio, aim)| ratio <= aim), "{ratios:?}");
}

#[test]
fn the_real_transport_reports_a_silent_leader() {
    cluster_run(1, |seed| {
        let mut cluster =
            start(3, seed, ClusterPlan { way: Way::Tcp, fsync: Duration::ZERO, ..plan(1) }, true);
        let leader = cluster.wait_for_leader();
        let before = elections(&cluster);
        cluster.partition(&[leader]);
        cluster.pass(ms(300));
        assert_eq!((silences(&cluster), elections(&cluster)), (2, before + 1));
        cluster.come_to_rest();
    });
}

#[test]
fn followers_connect_to_each_other_before_the_election() {
    cluster_run(6, |seed| {
        let mut cluster = start(3, seed, plan(80), true);
        let leader = cluster.wait_for_leader();
        cluster.crash(leader, Keep::None);
        let before = cluster.net().calls()["append"];
        cluster.until("a silence", |cluster| silences(cluster) > 0);
        assert_eq!(cluster.net().calls()["append"], before + 2);
    });
}

#[test]
fn a_minority_that_loses_the_leader_starts_no_election() {
    for voters in [3, 5] {
        cluster_run(2, move |seed| {
            let mut cluster = start(voters, seed, plan(1), true);
            let leader = cluster.wait_for_leader();
            let before = elections(&cluster);
            (1..=voters / 2).for_each(|offset| cluster.cut_one_way(leader, (leader + offset) % voters));
            cluster.pass(ms(2_000));
            assert_eq!((silences(&cluster), elections(&cluster)), (voters as u64 / 2, before));
            cluster.come_to_rest();
        });
    }
}

/// Freezes the leader for longer than the silence limit and less than its lease, with the times for 80 ms. Returns the
/// number of elections.
fn elections_in_a_pause(cluster: &mut Cluster) -> u64 {
    let leader = cluster.wait_for_leader();
    let before = elections(cluster);
    cluster.freeze(leader, true);
    cluster.pass(ms(650));
    cluster.freeze(leader, false);
    cluster.pass(ms(2_000));
    elections(cluster) - before
}

#[test]
fn repeated_pauses_cost_only_one_election() {
    cluster_run(3, |seed| {
        let mut cluster = start(3, seed, ClusterPlan { weather: Weather::default(), ..plan(80) }, true);
        assert_eq!([(); 4].map(|()| elections_in_a_pause(&mut cluster)), [1, 0, 0, 0]);
        cluster.come_to_rest();
    });
}

#[test]
fn a_member_without_beacons_keeps_its_times() {
    cluster_run(4, |seed| {
        let plan = without_beacons(1, ClusterPlan { weather: Weather::default(), ..plan(80) });
        let mut cluster = start(3, seed, plan, true);
        cluster.elect(0);
        cluster.pass(ms(1_000));
        assert_eq!(elections_in_a_pause(&mut cluster), 0, "it sends no beacons");
        cluster.elect(1);
        cluster.pass(ms(1_000));
        failover(&mut cluster);
        assert_eq!([0, 2].map(|index| cluster.metrics(index).raft.leader_silences.get()), [0, 1]);
        cluster.come_to_rest();
    });
}

/// Runs three healthy members for 20 s per seed, and calls `disturb` every 10 ms with the number of the call.
fn assert_no_more_elections(condition: &str, disturb: fn(&mut Cluster, &mut StdRng, u64)) {
    let [(without, _), (with, suspicions)] = [false, true].map(|detects_silence| {
        let count = move |seed| {
            let mut rng = StdRng::seed_from_u64(seed);
            let mut cluster = start(3, seed, plan(1), detects_silence);
            let before = elections(&cluster);
            for step in 0..2_000 {
                disturb(&mut cluster, &mut rng, step);
                cluster.pass(ms(10));
            }
            (elections(&cluster) - before, silences(&cluster))
        };
        seeds()
            .map(|seed| cluster_run(seed, count))
            .fold((0_u64, 0_u64), |sum, run| (sum.0 + run.0, sum.1 + run.1))
    });
    println!(
        "{condition}, {} s: {without} elections without detection, {with} with it; {suspicions} silences",
        seeds().end * 20
    );
    // If the timeouts cause elections, the two runs diverge, and their counts differ by chance.
    assert!(with <= without + 2 * without.isqrt());
    assert!(suspicions <= without.min(3 * seeds().end), "a voter raises its limit after one mistake");
}

/// Each member stalls for half of the time, on average for 80 ms. Unlike a real overload, that stops its beacons too.
#[test]
fn overload_causes_no_more_elections() {
    assert_no_more_elections("overload", |cluster, rng, _| {
        for index in 0..3 {
            if rng.random_ratio(1, 4) {
                cluster.freeze(index, rng.random());
            }
        }
    });
}

#[test]
fn slow_disks_cause_no_more_elections() {
    assert_no_more_elections("slow disks", |cluster, rng, step| {
        if step.is_multiple_of(50) {
            (0..3).for_each(|index| cluster.slow_disk(index, Some(ms(rng.random_range(5..400)))));
        }
    });
}

#[test]
fn large_blocks_on_thin_links_cause_no_more_elections() {
    assert_no_more_elections("thin links", |cluster, _, step| {
        if step.is_multiple_of(400) {
            (0..3).for_each(|index| cluster.limit_bandwidth(index, Some(250_000)));
            let leader = cluster.wait_for_leader();
            cluster.submit(leader, &format!("k{step}={}", "v".repeat(800_000)));
        }
    });
}

#[test]
fn lost_messages_cause_no_more_elections() {
    assert_no_more_elections("1 % loss", |cluster, _, _| {
        cluster.net().set_weather(Weather { lost: 10, late: 10, ..Weather::default() });
    });
}
