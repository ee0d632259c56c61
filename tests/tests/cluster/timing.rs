//! Tests that members measure the simulated network and disks.

use std::time::Duration;

use baton_messages::timing::{MeasureTiming, Measurement, Outcome, Probe, TimingError};
use sim::{Cluster, ClusterPlan, FakeVoteStore, Weather, cluster_run, name};

use super::running_cluster;

const SECOND: Duration = Duration::from_secs(1);

fn measure(cluster: &mut Cluster, at: usize, duration: Duration) -> Result<Vec<Outcome>, TimingError> {
    let result = cluster
        .ask(at, move |node| async move { node.ports().timing.send(MeasureTiming { duration }).await });
    let members = result.expect("the node runs").expect("raft answers")?;
    assert!(members.iter().take(cluster.len()).enumerate().all(|(index, member)| member.name == name(index)));
    Ok(members.into_iter().map(|member| member.outcome).collect())
}

fn measured(outcome: &Outcome) -> &Measurement {
    let Outcome::Measured(measurement) = outcome else { panic!("{outcome:?}") };
    measurement
}

fn median_ms(probe: &Probe) -> u64 {
    probe.latency().expect("an attempt succeeded").median_us / 1000
}

#[test]
fn a_follower_collects_every_round_trip_and_sync_time() {
    cluster_run(1, |seed| {
        let weather = Weather { min_ms: 5, max_ms: 5, ..Weather::default() };
        let mut cluster = Cluster::start_with(3, seed, ClusterPlan { weather, ..ClusterPlan::default() });
        cluster.reach_everywhere(5);
        let leader = cluster.wait_for_leader();
        let (asked, slow) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.slow_disk(slow, Some(Duration::from_millis(20)));
        for (index, outcome) in measure(&mut cluster, asked, SECOND).unwrap().iter().enumerate() {
            let Measurement { sync, round_trips, .. } = measured(outcome);
            assert_eq!(median_ms(sync) >= 20, index == slow, "{outcome:?}");
            assert_eq!(round_trips.len(), 2);
            assert!(round_trips.values().all(|probe| (10..15).contains(&median_ms(probe))), "{outcome:?}");
        }
        assert_eq!(cluster.leader(), Some(leader));
        cluster.slow_disk(slow, None);
        cluster.come_to_rest();
    });
}

#[test]
fn a_dead_member_and_a_hung_disk_delay_no_other_result() {
    cluster_run(2, |seed| {
        let mut cluster = running_cluster(seed);
        cluster.kill(2);
        cluster.hang_disk(1);
        let outcomes = measure(&mut cluster, 0, SECOND).unwrap();
        assert!(measured(&outcomes[0]).round_trips[&name(1)].latency().is_some());
        assert_eq!(measured(&outcomes[0]).round_trips[&name(2)].latency(), None);
        assert_eq!(measured(&outcomes[1]).sync.latency(), None);
        assert!(matches!(outcomes[2], Outcome::Failed(_)), "{outcomes:?}");
    });
}

#[test]
fn measurements_are_bounded_in_number_and_duration() {
    cluster_run(4, |seed| {
        let mut cluster = running_cluster(seed);
        assert_eq!(measure(&mut cluster, 0, Duration::MAX), Err(TimingError::Duration));
        let first = cluster.begin(0, |node| async move {
            node.ports().timing.send(MeasureTiming { duration: SECOND }).await
        });
        cluster.pass(SECOND / 4);
        assert_eq!(measure(&mut cluster, 1, SECOND), Err(TimingError::InProgress));
        cluster.until("the first result", |_| first.borrow().is_some());
        assert!(measure(&mut cluster, 1, SECOND).is_ok());
    });
}

#[test]
fn a_vote_record_is_listed_but_not_measured() {
    cluster_run(5, |seed| {
        let plan = ClusterPlan { vote_store: Some(FakeVoteStore::default()), ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(2, seed, plan);
        cluster.reach_everywhere(5);
        cluster.until("the record", |cluster| {
            (0..2).all(|at| cluster.reader(at).membership().nodes().count() == 3)
        });
        let outcomes = measure(&mut cluster, 0, SECOND).unwrap();
        assert_eq!(outcomes[2], Outcome::Record);
        assert!(outcomes[..2].iter().all(|outcome| measured(outcome).round_trips.len() == 1), "{outcomes:?}");
    });
}
