//! Tests that the members of a new cluster detect a silent leader.

use sim::process::{CALM_FLAGS, Scrape};

use super::*;

async fn metric(members: &Members, number: usize, name: &str) -> f64 {
    let Some((_, page)) = members.answer(number, "/metrics").await else { return 0.0 };
    Scrape::parse(&page).expect("the page is valid").value(name).unwrap_or_default()
}

/// The members dial through proxies, so the beacons must follow `raft.dial` too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_leader_is_replaced_by_an_early_election() {
    let (members, load) = under_load(Wish { links: true, tls: true, ..Wish::of(3, &CALM_FLAGS) }).await;
    // After a stall of this machine, the election timeouts decide for up to two minutes.
    let is_replaced_early = || async {
        let leader = members.leader().await;
        for follower in [(leader + 1) % 3, (leader + 2) % 3] {
            let limit = metric(&members, follower, "evnode_raft_silence_limit_seconds").await;
            if !(0.7..2.0).contains(&limit) {
                return false;
            }
        }
        members.isolate(leader, Weather { deaf: true, mute: true, ..Weather::default() });
        let next = successor(&members, leader).await;
        members.isolate(leader, Weather::default());
        fs::read_to_string(members.log(next)).is_ok_and(|log| log.contains("the leader is silent"))
    };
    members.until("an early election", is_replaced_early).await;
    verify_recovery(members, load).await;
}
