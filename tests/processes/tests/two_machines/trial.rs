//! A trial that kills either machine many times under load, and then partitions every pair of voters.
//!
//! The two members and the store each have a network namespace. The trial prints the failover times.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::types::Tx;
use sim::Ack;
use sim::process::{Apart, Members, Namespaces, RecordStore, StoreKind, TIMES, Wish};
use tokio::time::{Instant, timeout};

use super::{advance, under_load, until_either_may_fail};

/// Default number of kills. `BATON_KILLS` overrides it.
const KILLS: usize = 50;
/// Time after which a failover counts as stalled.
const STALL: Duration = Duration::from_secs(15);
/// The store's namespace. Those of the members are 0 and 1.
const STORE: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Victim {
    Leader,
    Follower,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    /// The process is killed, and its kernel closes the connections.
    Killed,
    /// The machine sends no more packets.
    Vanished,
}

/// Returns the pairs to disconnect, given the leader and the follower.
type Partition = fn(usize, usize) -> Vec<(usize, usize)>;

const FAULTS: [(Victim, End); 4] = [
    (Victim::Leader, End::Killed),
    (Victim::Leader, End::Vanished),
    (Victim::Follower, End::Killed),
    (Victim::Follower, End::Vanished),
];

/// Posts a new transaction to a member until it is committed.
async fn commit(members: &Members, http: &reqwest::Client, number: usize) {
    let tx = Tx(format!("after/{:x}=1", rand::random::<u64>()).into());
    let url = format!("{}/tx?wait=committed&timeout=5s", members.kv_url(number));
    members.oracle.attempt(&tx);
    let is_committed = || async {
        let Ok(reply) = http.post(&url).body(tx.0.clone()).send().await else { return false };
        let reply: serde_json::Value = reply.json().await.unwrap_or_default();
        reply["status"] == "committed" || reply["status"] == "executed"
    };
    members.until("a commit", is_committed).await;
    members.oracle.told(&tx, Ack::Accepted);
}

/// Ends a machine and restarts it. Returns the time until the other one committed a new transaction.
///
/// Returns `None` if the chain waited for the restart. It must do so if the leader ends while it uses the record in
/// place of a slow follower, which happens on a busy machine.
async fn kill(
    members: &mut Members,
    nets: &Namespaces,
    http: &reqwest::Client,
    fault: (Victim, End),
) -> Option<Duration> {
    let leader = members.leader().await;
    let victim = if fault.0 == Victim::Leader { leader } else { 1 - leader };
    let unreached = if fault.1 == End::Vanished { vec![STORE, 1 - victim] } else { vec![] };
    unreached.iter().for_each(|other| nets.silence(victim, *other));
    let began = Instant::now();
    members.kill(victim).await;
    let took = timeout(STALL, commit(members, http, 1 - victim)).await.ok().map(|()| began.elapsed());
    if took.is_some() {
        // These blocks are on one disk only, so the restarted member must not win an election without them.
        advance(members, 1 - victim, 2).await;
    }
    unreached.iter().for_each(|other| nets.hear(victim, *other));
    members.start(victim, &[]);
    until_either_may_fail(members).await;
    took
}

/// Drops all packets within one pair after the other, requires 30 blocks after each, and heals the network.
async fn partition(members: &Members, nets: &Namespaces, pairs: &[(usize, usize)]) {
    for &(one, other) in pairs {
        nets.silence(one, other);
        nets.silence(other, one);
        members.reach(members.height().await + 30).await;
    }
    for &(one, other) in pairs {
        nets.hear(one, other);
        nets.hear(other, one);
    }
    until_either_may_fail(members).await;
}

async fn trial(kind: StoreKind, test: &str) {
    let Some(programs) = RecordStore::programs(test) else { return };
    if Apart::of(&format!("two_machines::trial::{test}")) == Apart::Done {
        return;
    }
    let kills = std::env::var("BATON_KILLS").ok().and_then(|kills| kills.parse().ok()).unwrap_or(KILLS);
    let nets = Arc::new(Namespaces::new(3));
    let store = RecordStore::start(kind, programs, Some((nets.clone(), STORE))).await;
    let wish = Wish { tls: true, apart: Some(nets.clone()), ..Wish::of(2, &TIMES) };
    let (mut members, load) = under_load(&store, wish).await;
    let http = baton_ports::http::bare().timeout(Duration::from_secs(8)).build().expect("an HTTP client");

    let mut times: BTreeMap<_, Vec<u128>> = BTreeMap::new();
    for fault in FAULTS.into_iter().cycle().take(kills) {
        let took = kill(&mut members, &nets, &http, fault).await;
        assert!(took.is_some() || fault.0 == Victim::Leader, "the chain stopped without its follower");
        if let Some(took) = took {
            times.entry(fault).or_default().push(took.as_millis());
        }
    }
    let stalls = kills - times.values().map(Vec::len).sum::<usize>();
    println!("{kind:?}: the chain waited for the killed leader {stalls} times");
    for ((victim, end), times) in &mut times {
        times.sort_unstable();
        let (count, median) = (times.len(), times[times.len() / 2]);
        let (least, most) = (times[0], times[count - 1]);
        println!(
            "{kind:?}: {victim:?} {end:?} {count} times, ms to the next commit: {median} ({least} to {most})"
        );
    }

    // A member loses the store first. In the other order, the leader would commit with the record, and the
    // follower could not take over.
    let partitions: [Partition; 4] = [
        |leader, follower| vec![(leader, follower)],
        |leader, follower| vec![(leader, STORE), (follower, STORE)],
        |leader, follower| vec![(leader, STORE), (leader, follower)],
        |leader, follower| vec![(follower, STORE), (leader, follower)],
    ];
    for pairs in partitions {
        let leader = members.leader().await;
        partition(&members, &nets, &pairs(leader, 1 - leader)).await;
    }

    load.stop().await;
    let found = members.verify().await;
    assert!(found.acknowledged > kills * 10, "{found:?}");
    assert!(stalls <= kills / 10, "{stalls} of {kills} kills stopped the chain");
    println!(
        "{kind:?}: {kills} kills, {} partitions; {} blocks with one hash each, all {} acknowledged transactions in them",
        partitions.len(),
        found.blocks,
        found.acknowledged
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: scripts/nightly.sh lease"]
async fn kills_and_partitions_lose_nothing_with_a_lease() {
    trial(StoreKind::Kubernetes, "kills_and_partitions_lose_nothing_with_a_lease").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: scripts/nightly.sh lease"]
async fn kills_and_partitions_lose_nothing_with_etcd() {
    trial(StoreKind::Etcd, "kills_and_partitions_lose_nothing_with_etcd").await;
}
