//! Tests consistent reads: their cost, and their behaviour without a leader. The readers check each result.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use baton_actors::consensus::raft::transport::{CallError, Caller, Class, Serve, Transport};
use baton_actors::consensus::raft::wire::{self, Call, RaftCall, Request};
use baton_messages::reads::{GetReadsView, ReadError, ReadsView, Stage};
use baton_messages::supervisor::Shutdown;
use baton_messages::types::{Height, Member};
use baton_storage::memory::Keep;
use baton_wiring::wiring::Wiring;
use bytes::Bytes;
use futures::future::BoxFuture;
use sim::{Cluster, ClusterPlan, Readers, Reading, Weather, cluster_run};

use super::highest_tip;

/// One-way latency between members.
const LATENCY: Duration = Duration::from_millis(10);

fn plan() -> ClusterPlan {
    ClusterPlan {
        weather: Weather { min_ms: 10, max_ms: 10, ..Weather::default() },
        readers: Some(Readers::every(Duration::ZERO)),
        observed: true,
        ..ClusterPlan::default()
    }
}

/// Starts a cluster, and returns it with its leader.
fn start(voters: usize, seed: u64) -> (Cluster, usize) {
    start_with(voters, seed, plan())
}

fn start_with(voters: usize, seed: u64, plan: ClusterPlan) -> (Cluster, usize) {
    let mut cluster = Cluster::start_with(voters, seed, plan);
    cluster.reach_everywhere(2);
    let leader = cluster.wait_for_leader();
    (cluster, leader)
}

/// Waits for the end of a read. Returns its result and the time of the wait.
fn finish(cluster: &mut Cluster, reading: &Reading) -> (Result<Height, ReadError>, Duration) {
    let since = cluster.elapsed();
    cluster.until("the end of a read", |_| reading.borrow().is_some());
    (reading.take().expect("it has ended"), cluster.elapsed() - since)
}

fn read(cluster: &mut Cluster, index: usize) -> (Result<Height, ReadError>, Duration) {
    let reading = cluster.begin_read(index, Stage::Executed);
    finish(cluster, &reading)
}

fn view(cluster: &mut Cluster, index: usize) -> ReadsView {
    let link = cluster.node(index).ports().reads_view.clone().expect("it has a barrier");
    cluster
        .ask(index, |_| async move { link.send(GetReadsView).await })
        .expect("it runs")
        .expect("it replies")
}

/// Waits until the leader commits its next block, and returns the height.
fn next_commit(cluster: &mut Cluster, leader: usize) -> Height {
    let next = cluster.heights()[leader].next();
    cluster.until("a commit", |cluster| cluster.heights()[leader] >= next);
    next
}

#[test]
fn a_read_takes_one_round_trip_on_every_member() {
    for voters in [3, 5] {
        cluster_run(1, move |seed| {
            let (mut cluster, leader) = start(voters, seed);
            for index in 0..voters {
                let committed = next_commit(&mut cluster, leader);
                let (height, took) = read(&mut cluster, index);
                assert!(height.expect("the cluster is healthy") >= committed);
                assert!((LATENCY * 2..LATENCY * 3).contains(&took), "n{index} of {voters}: {took:?}");
            }
        });
    }
}

#[test]
fn concurrent_reads_share_their_rounds() {
    cluster_run(2, |seed| {
        let (mut cluster, leader) = start(3, seed);
        let follower = (leader + 1) % 3;
        let readings: Vec<_> = (0..100).map(|_| cluster.begin_read(follower, Stage::Executed)).collect();
        let refused = cluster.begin_read(follower, Stage::Executed);
        assert_eq!(finish(&mut cluster, &refused).0, Err(ReadError::TooMany));
        assert!(readings.iter().all(|reading| finish(&mut cluster, reading).0.is_ok()));
        assert_eq!(
            cluster.metrics(follower).reads.rounds.get(),
            2,
            "one starts at once, and one serves the rest"
        );
    });
}

/// A transport that shows each request to a function, which may change it.
struct Intercepted<F>(Arc<dyn Transport>, F);

impl<F: Fn(&mut Request) + Send + Sync + 'static> Transport for Intercepted<F> {
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        let mut request = wire::request(&request).expect("a request");
        self.1(&mut request);
        self.0.call(to, class, wire::encode(&request), within)
    }

    fn serve(&self, serve: Option<Serve>) {
        self.0.serve(serve);
    }

    fn belongs_to(&self, cluster: uuid::Uuid) {
        self.0.belongs_to(cluster);
    }

    fn limit(&self, class: Class) -> usize {
        self.0.limit(class)
    }
}

#[test]
fn a_round_queries_only_a_quorum() {
    for voters in [3, 5, 7] {
        cluster_run(12, move |seed| {
            let queries = Arc::new(AtomicUsize::new(0));
            let counter = queries.clone();
            let adjust = move |_, wiring: &mut Wiring| {
                let counter = counter.clone();
                let count = move |request: &mut Request| {
                    counter.fetch_add(usize::from(matches!(request, Request::ReadIndex)), Ordering::Relaxed);
                };
                wiring.parts.transport = Arc::new(Intercepted(wiring.parts.transport.clone(), count));
            };
            let (mut cluster, _) =
                start_with(voters, seed, ClusterPlan { adjust: Some(Rc::new(adjust)), ..plan() });
            for index in 0..voters {
                let per_read = [(); 10].map(|()| {
                    queries.store(0, Ordering::Relaxed);
                    read(&mut cluster, index).0.expect("the cluster is healthy");
                    queries.load(Ordering::Relaxed)
                });
                // One round per second queries all voters.
                let of_a_quorum = per_read.iter().filter(|count| **count == voters / 2).count();
                assert!(of_a_quorum >= 9, "n{index} of {voters}: {per_read:?}");
            }
        });
    }
}

#[test]
fn a_silent_voter_delays_one_read() {
    cluster_run(13, |seed| {
        let (mut cluster, leader) = start(5, seed);
        let mut delayed = 0;
        for silent in (0..5).filter(|index| *index != leader) {
            read(&mut cluster, leader).0.expect("the cluster is healthy");
            cluster.freeze(silent, true);
            let times = [(); 10].map(|()| {
                let (height, took) = read(&mut cluster, leader);
                height.expect("a quorum replies");
                took
            });
            cluster.freeze(silent, false);
            assert!(times[0] < LATENCY * 8, "n{silent} is silent: {times:?}");
            assert!(times[1..].iter().all(|took| *took < LATENCY * 3), "n{silent} is silent: {times:?}");
            delayed += usize::from(times[0] >= LATENCY * 3);
        }
        assert!(delayed > 0, "no silent voter was among the quickest");
    });
}

#[test]
fn a_follower_learns_of_a_commit_from_its_own_round() {
    cluster_run(3, |seed| {
        let hides_commits = Arc::new(AtomicBool::new(false));
        let flag = hides_commits.clone();
        let adjust = move |_, wiring: &mut Wiring| {
            let flag = flag.clone();
            let hide_commit = move |request: &mut Request| {
                if let Request::Raft(RaftCall { call: Call::Append(append), .. }) = request {
                    append.committed.take_if(|_| flag.load(Ordering::Relaxed));
                }
            };
            wiring.parts.transport = Arc::new(Intercepted(wiring.parts.transport.clone(), hide_commit));
        };
        let (mut cluster, leader) =
            start_with(3, seed, ClusterPlan { adjust: Some(Rc::new(adjust)), ..plan() });
        let follower = (leader + 1) % 3;
        hides_commits.store(true, Ordering::Relaxed);
        next_commit(&mut cluster, leader);
        let committed = next_commit(&mut cluster, leader);
        cluster.pass(LATENCY * 5);
        assert!(cluster.heights()[follower] < committed);
        assert!(read(&mut cluster, follower).0.expect("it has the entries") >= committed);
    });
}

#[test]
fn a_slow_engine_delays_only_reads_of_its_state() {
    cluster_run(9, |seed| {
        let (mut cluster, leader) = start(3, seed);
        let follower = (leader + 1) % 3;
        cluster.script(follower).hang();
        next_commit(&mut cluster, leader);
        let committed = next_commit(&mut cluster, leader);
        let reading = cluster.begin_read(follower, Stage::Applied);
        assert!(finish(&mut cluster, &reading).0.expect("the store is current") >= committed);
        assert!(matches!(read(&mut cluster, follower).0, Err(ReadError::NotExecuted { .. })));
        cluster.script(follower).release();
        assert!(read(&mut cluster, follower).0.is_ok());
        assert_eq!(view(&mut cluster, follower).trouble, None);
    });
}

#[test]
fn a_single_node_reads_without_the_barrier() {
    cluster_run(4, |seed| {
        let (mut cluster, _) = start(1, seed);
        for _ in 0..2 {
            assert!(cluster.node(0).ports().reads.must_wait(), "it has not caught up since its start");
            let shown = read(&mut cluster, 0).0.expect("it leads");
            assert!(!cluster.node(0).ports().reads.must_wait());
            cluster.reach(shown.0 + 2);
            assert!(read(&mut cluster, 0).0.is_ok());
            assert_eq!(cluster.net().calls().values().sum::<u64>(), 0);
            cluster.crash(0, Keep::None);
            cluster.restart(0);
            cluster.pass(LATENCY);
        }
        assert!(read(&mut cluster, 0).0.is_ok());
        let learner = cluster.join();
        cluster.reach_everywhere(highest_tip(&cluster).0 + 1);
        assert!(cluster.node(0).ports().reads.must_wait(), "the learner may execute a block first");
        assert!(read(&mut cluster, learner).0.is_ok());
        assert!(read(&mut cluster, 0).1 < LATENCY, "a sole voter needs no round trip");
    });
}

#[test]
fn reads_wait_for_the_election_instead_of_failing() {
    for keep in [Keep::All, Keep::None] {
        cluster_run(5, move |seed| {
            let (mut cluster, leader) = start(3, seed);
            let committed = next_commit(&mut cluster, leader);
            cluster.crash(leader, keep);
            let readings = [1, 2].map(|offset| cluster.begin_read((leader + offset) % 3, Stage::Executed));
            for reading in readings {
                assert!(finish(&mut cluster, &reading).0.expect("a new leader is elected") >= committed);
            }
        });
    }
}

#[test]
fn a_deposed_leader_refuses_reads_until_it_has_caught_up() {
    cluster_run(6, |seed| {
        let (mut cluster, leader) = start(5, seed);
        let minority = [leader, (leader + 1) % 5];
        cluster.partition(&minority);
        cluster.reach(highest_tip(&cluster).0 + 3);
        for index in minority {
            assert_eq!(read(&mut cluster, index).0, Err(ReadError::NoQuorum));
            assert_eq!(view(&mut cluster, index).trouble, Some(ReadError::NoQuorum));
            assert_eq!(cluster.metrics(index).reads.failures(&ReadError::NoQuorum).get(), 1);
        }
        cluster.heal();
        cluster.reach_everywhere(highest_tip(&cluster).0 + 3);
        for index in minority {
            assert_eq!(view(&mut cluster, index).trouble, None, "it recovers without a client's read");
        }
    });
}

#[test]
fn reads_do_not_keep_a_leader_with_a_hung_disk_in_office() {
    cluster_run(7, |seed| {
        let readers = Some(Readers::every(Duration::from_millis(5)));
        let (mut cluster, leader) = start_with(3, seed, ClusterPlan { readers, ..plan() });
        cluster.hang_disk(leader);
        cluster.until("another leader", |cluster| cluster.leader().is_some_and(|new| new != leader));
        cluster.reach(highest_tip(&cluster).0 + 2);
    });
}

#[test]
fn a_stopping_member_answers_or_refuses_its_waiting_reads() {
    for is_cut_off in [false, true] {
        cluster_run(10, move |seed| {
            let (mut cluster, leader) = start(3, seed);
            let follower = (leader + 1) % 3;
            if is_cut_off {
                cluster.partition(&[follower]);
            }
            let reading = cluster.begin_read(follower, Stage::Executed);
            cluster.step();
            cluster.ask(follower, |node| async move {
                for actor in &node.ports().shutdown {
                    actor.send(Shutdown).await.expect("it runs");
                }
            });
            assert_eq!(finish(&mut cluster, &reading).0.err(), is_cut_off.then_some(ReadError::RaftStopped));
            assert_eq!(read(&mut cluster, follower).0, Err(ReadError::RaftStopped));
        });
    }
}

#[test]
fn blocks_are_settled_only_on_a_confirmed_member() {
    cluster_run(12, |seed| {
        let (mut cluster, leader) = start(3, seed);
        let follower = (leader + 1) % 3;
        let is_confirmed = |cluster: &mut Cluster| {
            let settled = cluster.ask(follower, |node| async move { node.ports().reads.settled(Height(1)) });
            settled.expect("it runs").is_some()
        };
        assert!(!is_confirmed(&mut cluster), "no read has passed since the start");
        assert!(read(&mut cluster, follower).0.is_ok() && is_confirmed(&mut cluster));

        cluster.partition(&[follower]);
        assert!(read(&mut cluster, follower).0.is_err() && !is_confirmed(&mut cluster));
        cluster.heal();
        cluster.reach_everywhere(highest_tip(&cluster).0 + 3);
        assert!(read(&mut cluster, follower).0.is_ok() && is_confirmed(&mut cluster));

        let leader = cluster.wait_for_leader();
        cluster.kill(leader);
        cluster.reach(highest_tip(&cluster).0 + 3);
        assert!(!is_confirmed(&mut cluster), "the leader has changed");
    });
}
