//! Tests growing, shrinking, rolling restarts and witnesses with real processes.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_processes_grows_to_five_and_shrinks_under_load() {
    let (mut members, load) = under_load(Wish { later: 4, ..Wish::of(1, &TIMES) }).await;
    for (new, names) in [([1, 2], ["n1", "n2"]), ([3, 4], ["n3", "n4"])] {
        for number in new {
            members.start(number, &[]);
        }
        for number in new {
            joined(&members, number).await;
        }
        let leader = members.leader().await;
        let promote = [&["cluster", "promote"], &names[..]].concat();
        let (code, output) = members.command(leader, &promote).await;
        assert_eq!(code, Some(0), "{output}");
    }
    members
        .until("the first of them knows of five voters", || async {
            let node = members.get(0, "/raft/node").await.unwrap_or_default();
            node["voters"].as_array().is_some_and(|voters| voters.len() == 5)
        })
        .await;
    let leader = members.leader().await;
    members.kill(leader).await;
    successor(&members, leader).await;
    members.start(leader, &[]);
    for gone in [3, 4] {
        let leader = match members.leader().await {
            leader if leader == gone => {
                let (code, output) = members.command(leader, &["handoff", "--to", "n1"]).await;
                assert_eq!(code, Some(0), "{output}");
                successor(&members, leader).await
            }
            leader => leader,
        };
        let name = members.name(gone).to_owned();
        let (code, output) = members.command(leader, &["cluster", "remove", &name]).await;
        assert_eq!(code, Some(0), "{output}");
        members.terminate(gone).await;
    }
    let height = members.height().await;
    members.reach(height + 5).await;
    stop_and_verify(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_machine_joins_again_only_once_it_is_admitted() {
    remove_and_admit(Members::new(Wish { later: 1, tls: true, ..Wish::of(3, &TIMES) }).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shared_certificate_does_not_readmit_a_removed_pod() {
    let members = Members::new(Wish { later: 1, tls: true, ..Wish::of(3, &TIMES) }).await;
    members.share_certificate().await;
    remove_and_admit(members).await;
}

async fn remove_and_admit(mut members: Members) {
    members.start_all().await;
    members.start(3, &[]);
    joined(&members, 3).await;
    members.kill(3).await;
    let remove = || async {
        let (_, text) = members.command(members.leader().await, &["cluster", "remove", "n3"]).await;
        // An earlier attempt may have succeeded without a confirmation.
        text.contains("n3 is removed") || text.contains("n3 is not a member")
    };
    members.until("the removal", remove).await;

    members.replace_disk(3).await;
    members.start(3, &[]);
    let is_refused = || async {
        let node = members.get(3, "/raft/node").await.unwrap_or_default();
        node["waits_for"].as_str().is_some_and(|reason| reason.contains("roster admit n3"))
    };
    members.until("the refusal", is_refused).await;
    assert_eq!(members.height_of(3).await, 0);

    let admit = || async { members.command(0, &["cluster", "roster", "admit", "n3"]).await.0 == Some(0) };
    members.until("the admission", admit).await;
    joined(&members, 3).await;
}

/// Stops the clients, and verifies that no acknowledged transaction is missing from the chain.
///
/// Removing members must not lose a transaction either. The removed members had empty queues when they left,
/// and clients retry at the remaining members.
async fn stop_and_verify(mut members: Members, load: Load) {
    load.stop().await;
    let found = members.verify().await;
    assert!(found.acknowledged > 5, "{found:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_under_load_loses_no_transactions() {
    let (mut members, load) = under_load(Wish::of(3, &TIMES)).await;
    for _ in 0..2 {
        for number in 0..3 {
            members.terminate(number).await;
            members.start(number, &[]);
            members.until("the member to catch up", || members.is_caught_up(number)).await;
        }
    }
    verify_recovery(members, load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_witness_and_two_machines_survive_the_loss_of_either() {
    let (mut members, load) = under_load(Wish { witnesses: vec![2], ..Wish::of(3, &TIMES) }).await;
    for _ in 0..2 {
        let leader = members.leader().await;
        assert_ne!(leader, 2, "a witness produces");
        members.kill(leader).await;
        let next = successor(&members, leader).await;
        assert_ne!(next, 2, "a witness produces");
        members.start(leader, &[]);
        members.until("the member to catch up", || members.is_caught_up(leader)).await;
    }
    verify_recovery(members, load).await;
}

/// After the leader dies, only the witness has the last log entries. The witness must become leader briefly,
/// to replicate these entries to the other surviving member. The witness must not produce blocks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_witness_with_the_last_entry_passes_it_on_without_producing() {
    let (mut members, load) =
        under_load(Wish { witnesses: vec![2], links: true, ..Wish::of(3, &TIMES) }).await;
    for _ in 0..2 {
        let leader = members.leader().await;
        let other = 1 - leader;
        // Isolate the other member, so that only the leader and the witness store the next blocks.
        let before = members.height_of(other).await;
        members.isolate(other, Weather { cut: true, ..Weather::default() });
        members.reach(before + 10).await;
        let witnessed = members.height_of(2).await;
        assert!(witnessed > before + 3, "the witness has {witnessed}, the other {before}");
        members.kill(leader).await;
        members.isolate(other, Weather::default());
        members
            .until("the other machine has everything and produces", || async {
                does_lead(&members, other).await && members.height_of(other).await > witnessed + 5
            })
            .await;
        let known = members.get(2, "/raft/node").await.expect("the witness answers");
        assert_eq!((&known["producing"], &known["eligible"]), (&false.into(), &false.into()), "{known}");
        members.start(leader, &[]);
        members.until("the member to catch up", || members.is_caught_up(leader)).await;
    }
    verify_recovery(members, load).await;
}

/// Every engine is behind the tip. A leader must execute all committed blocks before it produces.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn if_all_engines_lag_one_catches_up_before_any_block_is_made() {
    let (mut members, load) = under_load(Wish::of(3, &TIMES)).await;
    // The test rolls the engines back below, which is possible only for blocks that are not final. Stop DA,
    // so that no more blocks become final.
    members.end_da().await;
    let height = members.height().await;
    members.reach(height + 40).await;
    for number in 0..3 {
        members.kill(number).await;
    }
    for number in 0..3 {
        let (code, output) =
            members.command(number, &["rollback", "--height", &(height + 10).to_string()]).await;
        assert_eq!(code, Some(0), "{output}");
    }
    let tip = height + 40;
    members.start_da().await;
    for number in 0..3 {
        members.start(number, &[]);
    }
    let leader = members.leader().await;
    let status = members.status(leader).await.expect("it leads");
    let executed = status["supervisor"]["executed"].as_u64().unwrap_or(0);
    assert!(executed >= tip, "it leads and has executed {executed} of {tip}");
    verify_recovery(members, load).await;
}
