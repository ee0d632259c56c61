//! Tests two members whose third vote is a record in a real etcd or a real Kubernetes API server.

mod recovery;
mod stores;
mod trial;

use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use sim::process::{CALM_FLAGS, Load, Members, RecordStore, StoreKind, Wish};

/// Starts two members with a record in `store`, and their clients. Returns once the record is a voter.
async fn under_load(store: &RecordStore, mut wish: Wish) -> (Members, Load) {
    wish.flags.extend(store.flags());
    let mut members = Members::new(wish).await;
    members.start_all().await;
    until_either_may_fail(&members).await;
    let load = Load::over(&members.kv_urls(), &members.oracle, 4, Duration::from_millis(10));
    (members, load)
}

/// Waits until both members report three usable voters, and the follower has caught up.
async fn until_either_may_fail(members: &Members) {
    let is_well = |status: Value| {
        let cluster = &status["cluster"];
        let is_fit = |line: &Value| {
            line["role"] == "record"
                || (line["eligible"] == true && line["lag"].as_u64().is_some_and(|lag| lag <= 2))
        };
        let all_fit = cluster["members"].as_array().is_some_and(|lines| lines.iter().all(is_fit));
        let is_idle = cluster["record_trouble"].is_null() && cluster["record_asked"] != true;
        all_fit
            && is_idle
            && cluster["spare_voters"] == 1
            && cluster["joint"] == false
            && !cluster["leader"].is_null()
    };
    let both = || async {
        members.status(0).await.is_some_and(is_well) && members.status(1).await.is_some_and(is_well)
    };
    members.until("two members and a record that are well", both).await;
}

/// Waits until a member has `count` blocks more than the highest member has now.
async fn advance(members: &Members, number: usize, count: u64) {
    let goal = members.height().await + count;
    members.until("more blocks", || async { members.height_of(number).await >= goal }).await;
}

/// Waits until `baton cluster status` on the leader prints `text`.
async fn until_status_shows(members: &Members, text: &str) {
    let shows =
        || async { members.command(members.leader().await, &["cluster", "status"]).await.1.contains(text) };
    members.until(text, shows).await;
}

/// Kills the leader, requires blocks from the other member, and restarts the killed one.
async fn lose_the_leader(members: &mut Members) {
    let leader = members.leader().await;
    members.kill(leader).await;
    advance(members, 1 - leader, 5).await;
    until_status_shows(members, "one disk").await;
    members.start(leader, &[]);
    until_either_may_fail(members).await;
}

/// Follows the guide: both machines fail in turn, the store hangs, and the record is deleted and replaced.
async fn survives_each_single_failure(kind: StoreKind, test: &str) {
    let Some(programs) = RecordStore::programs(test) else { return };
    let store = RecordStore::start(kind, programs, None).await;
    let times = [&CALM_FLAGS[..], &["--node.block_time", "100ms", "--da.block_time", "1s"]].concat();
    let (mut members, load) = under_load(&store, Wish::of(2, &times)).await;
    let check =
        || async { members.command(0, &["config", "check"]).await.1.contains("can be read and written") };
    members.until("a successful check", check).await;
    let doctor = || async { members.command(1, &["doctor"]).await.1.contains("can be read and written") };
    members.until("a healthy record in the doctor's report", doctor).await;
    let is_listed = || async {
        members
            .answer(0, "/metrics")
            .await
            .is_some_and(|(_, text)| text.contains(r#""certificate",subject="record""#))
    };
    members.until("the deadline of the store's certificate", is_listed).await;
    lose_the_leader(&mut members).await;

    store.signal(Signal::STOP);
    until_status_shows(&members, "did not reply").await;
    advance(&members, members.leader().await, 10).await;
    store.signal(Signal::CONT);
    until_either_may_fail(&members).await;

    store.delete_record().await;
    store.provide_record().await;
    until_status_shows(&members, "baton cluster remove record").await;
    let remove = ["cluster", "remove", "record"];
    let removed = || async { members.command(members.leader().await, &remove).await.0 == Some(0) };
    members.until("the removal of the record", removed).await;
    until_either_may_fail(&members).await;
    lose_the_leader(&mut members).await;

    load.stop().await;
    assert!(members.verify().await.acknowledged > 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_members_and_etcd_survive_each_single_failure() {
    survives_each_single_failure(StoreKind::Etcd, "two_members_and_etcd_survive_each_single_failure").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_members_and_a_lease_survive_each_single_failure() {
    survives_each_single_failure(
        StoreKind::Kubernetes,
        "two_members_and_a_lease_survive_each_single_failure",
    )
    .await;
}
