//! Tests for three faults of openraft before version 0.10.2.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use baton_actors::consensus::members::wire::{self, Answer, Call, RaftCall, Request};
use baton_messages::types::Member;
use baton_ports::transport::{CallError, Caller, Class, Serve, Transport};
use baton_storage::VoteRecord;
use bytes::Bytes;
use futures::future::BoxFuture;
use sim::{Cluster, ClusterPlan, HEARTBEAT, cluster_run, name};
use uuid::Uuid;

use super::{highest_tip, running_cluster};

#[derive(Default)]
struct Script {
    is_active: AtomicBool,
    /// Members 1 and 2, from their first replies.
    voters: [OnceLock<Caller>; 2],
    refusal: OnceLock<VoteRecord>,
    has_requested_votes: AtomicBool,
}

/// Member 0's transport. While the script is active, member 1 refuses each pre-vote as the leader of a newer term,
/// and member 2 grants it a little later. Nothing else arrives.
struct Scripted(Arc<dyn Transport>, Arc<Script>);

impl Transport for Scripted {
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        let (script, granted) = (self.1.clone(), to.address == sim::address(2));
        let reply = self.0.call(to, class, request.clone(), within);
        Box::pin(async move {
            let voter = &script.voters[usize::from(granted)];
            match wire::request(&request).ok().filter(|_| script.is_active.load(Ordering::Relaxed)) {
                Some(Request::Raft(RaftCall { call: Call::PreVote(ballot), .. })) => {
                    let voted_for = script.voters[0].get().expect("it has replied").id;
                    let vote = *script.refusal.get_or_init(|| VoteRecord {
                        term: ballot.vote.term,
                        voted_for,
                        committed: true,
                    });
                    tokio::time::sleep(Duration::from_millis(if granted { 10 } else { 1 })).await;
                    let answer = Answer::Vote { vote, granted, last: ballot.last };
                    return Ok((voter.get().expect("it has replied").clone(), wire::encode(&answer)));
                }
                Some(Request::Raft(RaftCall { call: Call::Vote(_), .. })) => {
                    script.has_requested_votes.store(true, Ordering::Relaxed)
                }
                _ => {}
            }
            let (caller, answer) = reply.await?;
            if *caller.name != *name(0) {
                voter.get_or_init(|| caller.clone());
            }
            Ok((caller, answer))
        })
    }

    fn serve(&self, serve: Option<Serve>) {
        self.0.serve(serve);
    }

    fn belongs_to(&self, cluster: Uuid) {
        self.0.belongs_to(cluster);
    }

    fn limit(&self, class: Class) -> usize {
        self.0.limit(class)
    }
}

/// A refusal that names a leader whom the candidate knows only as a candidate ended the round, and reset the timer.
#[test]
fn a_refused_pre_vote_does_not_cancel_the_round() {
    cluster_run(1, |seed| {
        let script = Arc::new(Script::default());
        let shared = script.clone();
        let mut cluster = Cluster::swapped(3, seed, move |index, wiring| {
            if index == 0 {
                wiring.parts.transport = Arc::new(Scripted(wiring.parts.transport.clone(), shared.clone()));
            }
        });
        cluster.reach_everywhere(5);
        cluster.elect(1);
        cluster.pass(HEARTBEAT * 10);
        cluster.partition(&[0]);
        script.is_active.store(true, Ordering::Relaxed);
        cluster.pass(HEARTBEAT * 100);
        assert!(script.refusal.get().is_some(), "no pre-vote was sent");
        assert!(script.has_requested_votes.load(Ordering::Relaxed), "a quorum granted the pre-vote in vain");
    });
}

/// While a snapshot waits behind a write, openraft may apply entries that it has already discarded.
#[test]
fn snapshots_behind_a_hung_write_are_installed_in_order() {
    for seed in 0..6 {
        cluster_run(seed, |seed| {
            let plan = ClusterPlan { snapshot_after: 4, keep_entries: 1, ..ClusterPlan::default() };
            let mut cluster = Cluster::start_with(3, seed, plan);
            cluster.reach_everywhere(5);
            cluster.elect(0);
            cluster.pass(Duration::from_millis(7 * seed));
            cluster.hang_disk(2);
            for leader in [1, 0] {
                cluster.reach(highest_tip(&cluster).0 + 1 + 4 * seed);
                cluster.elect(leader);
            }
            cluster.reach(highest_tip(&cluster).0 + 30);
            cluster.slow_disk(2, Some(HEARTBEAT * 2));
            cluster.release_disk(2);
            cluster.reach_everywhere(highest_tip(&cluster).0 + 10);
            cluster.slow_disk(2, None);
            assert!(cluster.metrics(2).raft.snapshots_installed.get() > 0, "seed {seed}");
            cluster.come_to_rest();
        });
    }
}

/// Commits ten blocks while each sync of the followers takes this long, and returns the number of new terms.
fn terms_with_slow_followers(sync: Duration) -> u64 {
    cluster_run(3, move |seed| {
        let mut cluster = running_cluster(seed);
        cluster.elect(0);
        cluster.reach_everywhere(highest_tip(&cluster).0 + 2);
        let before = cluster.reader(0).tip();
        (1..3).for_each(|index| cluster.slow_disk(index, Some(sync)));
        cluster.reach_everywhere(before.height.0 + 10);
        let terms = cluster.reader(0).tip().term.0 - before.term.0;
        (1..3).for_each(|index| cluster.slow_disk(index, None));
        cluster.come_to_rest();
        terms
    })
}

#[test]
fn syncs_longer_than_a_heartbeat_keep_the_leader() {
    assert_eq!(terms_with_slow_followers(HEARTBEAT * 2), 0);
}

#[test]
fn syncs_of_six_heartbeats_keep_the_leader() {
    assert_eq!(terms_with_slow_followers(HEARTBEAT * 6), 0);
}
