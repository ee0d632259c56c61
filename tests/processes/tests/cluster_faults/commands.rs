//! Tests operator actions: pauses, stops, address changes and settings changes.

use baton_actors::support::journal;
use baton_messages::cluster::StopRefused;
use baton_messages::command::SHARED_VERSION;
use baton_ports::journal::Event;

use super::*;

/// Asks one member how many voters can stop without halting the chain. Returns `None` if that member sees no
/// quorum.
async fn spare_voters(members: &Members, number: usize) -> Option<u64> {
    members.status(number).await?["cluster"]["spare_voters"].as_u64()
}

/// Returns a member's output of `baton cluster status`.
async fn page(members: &Members, number: usize) -> String {
    let (code, output) = members.command(number, &["cluster", "status"]).await;
    assert_eq!(code, Some(0), "{output}");
    output
}

/// Waits until the active command version supports pauses, and then pauses the chain.
async fn pause(members: &Members, number: usize) {
    members
        .until("entries that can say it", || async {
            let known = members.get(number, "/raft/node").await.unwrap_or_default();
            known["command_version"].as_u64() >= Some(SHARED_VERSION.into())
        })
        .await;
    insist(members, number, &["pause", "--reason", "a look"]).await;
}

/// Repeats a command while the cluster has no leader, or its leader no quorum. Any other refusal is a failure.
async fn insist(members: &Members, number: usize, command: &[&str]) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let (code, output) = members.command(number, command).await;
        if code == Some(0) {
            return;
        }
        let is_passing = code == Some(75) || (code == Some(1) && output.contains("no quorum acknowledges"));
        assert!(is_passing && Instant::now() < deadline, "{code:?} {output}");
        sleep(Duration::from_millis(100)).await;
    }
}

async fn assert_paused(members: &Members) {
    sleep(Duration::from_millis(500)).await;
    let height = members.height().await;
    sleep(SEVERAL_ELECTIONS).await;
    assert_eq!(members.height().await, height, "a block was made although an operator said no");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_survives_kills_of_all_members_until_it_is_lifted() {
    let (mut members, load) = under_load(Wish::of(3, &TIMES)).await;
    let leader = members.leader().await;
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    // The follower forwards the command to the leader.
    pause(&members, one).await;
    assert_paused(&members).await;
    for number in 0..3 {
        let known = members.get(number, "/raft/node").await.expect("it answers");
        assert_eq!(known["paused"], "a look", "n{number}: {known}");
        let (_, metrics) = members.answer(number, "/metrics").await.expect("it answers");
        let shown = |line: &str| line.starts_with("evnode_failover_paused{") && line.ends_with(" 1");
        assert!(metrics.lines().any(shown), "n{number} does not export it");
        let page = page(&members, number).await;
        assert!(page.contains("a look") && page.contains("`baton resume`"), "{page}");
    }
    members.kill(leader).await;
    assert_paused(&members).await;
    for number in [one, other] {
        members.kill(number).await;
    }
    for number in 0..3 {
        members.start(number, &[]);
    }
    members.until("everybody answers", || async { members.status(other).await.is_some() }).await;
    assert_paused(&members).await;
    insist(&members, other, &["resume"]).await;
    // A running chain accepts the command too.
    insist(&members, members.leader().await, &["resume"]).await;
    verify_recovery(members, load).await;
}

/// Hazard F8: a rolling restart tries to stop the next member before the previous member has caught up. The
/// cluster needs the next member for its quorum, so that member must refuse `baton stop`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_needed_node_refuses_a_stop_command_but_obeys_a_signal() {
    let (mut members, load) = under_load(Wish::of(3, &TIMES)).await;
    let leader = members.leader().await;
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let (code, output) = members.command(one, &["stop"]).await;
    assert_eq!(code, Some(0), "{output}");
    assert_eq!(members.ended(one, PATIENCE).await, Some(0), "it said that it has stopped");
    members
        .until("the others see that they are a bare quorum", || async {
            spare_voters(&members, other).await == Some(0)
        })
        .await;
    let needed = StopRefused::NoQuorum { left: 1, voters: 3, quorum: 2 }.to_string();
    for number in [leader, other] {
        let (code, output) = members.command(number, &["stop"]).await;
        assert_eq!(code, Some(64), "{output}");
        assert!(output.contains(&needed) && output.contains("--force"), "{output}");
    }
    let height = members.height().await;
    members.reach(height + 5).await;
    // The node obeys a signal, and logs that the quorum will be lost.
    members.terminate(other).await;
    let log = members.log(other);
    let is_said = is_logged(&log, "INFO", "baton_actors::leadership::supervisor::handlers", &[&needed]);
    assert!(is_said, "{}", members.tail(other));
    assert!(spare_voters(&members, leader).await.is_none_or(|spare| spare == 0));
    members.start(one, &[]);
    let leader = members.leader().await;
    let (code, output) = members.command(leader, &["stop", "--force"]).await;
    assert_eq!(code, Some(0), "{output}");
    assert_eq!(members.ended(leader, PATIENCE).await, Some(0));
    for number in [leader, other] {
        members.start(number, &[]);
    }
    verify_recovery(members, load).await;
}

/// Hazard S17: each member in turn moves to a new address while the rest keep running.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_members_find_members_that_moved_to_new_addresses() {
    let (mut members, load) = under_load(Wish::of(3, &TIMES)).await;
    for number in 0..3 {
        members.terminate(number).await;
        let before = members.cluster_address(number);
        members.move_to_another_port(number);
        let now = members.cluster_address(number);
        assert_ne!(before, now);
        members.start(number, &[]);
        members
            .until("everybody has its new address and it is level", || async {
                for seen_by in 0..3 {
                    let known = members.get(seen_by, "/raft/node").await.unwrap_or_default();
                    let voters = known["voters"].to_string();
                    if !voters.contains(&now) || voters.contains(&before) {
                        return false;
                    }
                }
                members.is_caught_up(number).await
            })
            .await;
    }
    let leader = members.leader().await;
    members.kill(leader).await;
    successor(&members, leader).await;
    members.start(leader, &[]);
    verify_recovery(members, load).await;
}

/// Hazard D11: a rolling restart changes settings that all members must share. The leader restarts last.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_settings_change_of_all_members_loses_nothing() {
    let (mut members, load) = under_load(Wish::of(3, &TIMES)).await;
    let leader = members.leader().await;
    for number in [(leader + 1) % 3, (leader + 2) % 3, leader] {
        members.terminate(number).await;
        members.set_flags(number, &["--sequencer.replay_window", "500"]);
        members.start(number, &[]);
        members
            .until("the member to catch up", || async {
                members.is_caught_up(number).await && members.granted().await.is_some()
            })
            .await;
        members
            .until(
                "the difference is shown until the last one has it, and keeps nobody from being ready",
                || async {
                    let Some(known) = members.get(number, "/raft/node").await else { return false };
                    let page = page(&members, number).await;
                    page.contains("sequencer.replay_window") == (number != leader)
                        && known["eligible"] == true
                        && known["reasons"].as_array().is_some_and(Vec::is_empty)
                },
            )
            .await;
    }
    let lines = journal::read(&members.home((leader + 1) % 3).events()).expect("a record");
    let is_handed_over =
        |event: &Event| matches!(event, Event::Leadership { cause, .. } if cause == "hand-off");
    assert!(lines.iter().any(|line| is_handed_over(&line.event)), "it stopped without a successor");
    verify_recovery(members, load).await;
}
