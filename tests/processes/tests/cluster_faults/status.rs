//! Tests a follower's status and log during a pause, a DA outage and a loss of the quorum.

use serde_json::Value;
use sim::process::CALM_FLAGS;

use super::*;

/// Returns the number of lines in a member's log that contain all `parts`.
fn lines_with(members: &Members, number: usize, parts: &[&str]) -> usize {
    let log = fs::read_to_string(members.log(number)).expect("it has a log");
    log.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count()
}

/// Waits until the status of each of the three members satisfies `holds`.
async fn everywhere(members: &Members, what: &str, holds: impl Fn(&Value) -> bool) {
    for number in 0..3 {
        members
            .until(what, || async { members.status(number).await.is_some_and(|status| holds(&status)) })
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_report_a_pause_da_trouble_and_a_lost_quorum() {
    let mut members = Members::new(Wish::of(3, &[&TIMES[..4], &CALM_FLAGS].concat())).await;
    members.start_all().await;
    members.reach_everywhere(1).await;
    let (code, output) = members.command(0, &["pause", "--reason", "maintenance"]).await;
    assert_eq!(code, Some(0), "right after the first start: {output}");
    everywhere(&members, "the pause", |status| status["supervisor"]["paused"] == "maintenance").await;
    assert_eq!(members.command(0, &["resume"]).await.0, Some(0));
    // A busy machine can cause this warning for other reasons.
    let warning = ["block production pauses", "operator"];
    assert!((0..3).all(|number| lines_with(&members, number, &warning) == 0));

    members.end_da().await;
    let names_trouble = |status: &Value| {
        status["da"]["trouble"].is_string() && status["da"]["trouble"] == status["cluster"]["da"]["trouble"]
    };
    everywhere(&members, "the DA trouble", names_trouble).await;
    members.start_da().await;

    let leader = members.leader().await;
    let (other, alone) = ((leader + 1) % 3, (leader + 2) % 3);
    let count = |text| lines_with(&members, alone, &[text]);
    // A stall of the machine can have caused an earlier loss.
    members.until("a quorum", || async { count("quorum lost") == count("quorum restored") }).await;
    let earlier = count("quorum lost");
    members.kill(other).await;
    members.kill(leader).await;
    members
        .until("the loss in the log", || async {
            let status = members.complete_status(alone).await;
            let is_lost = status["cluster"]["spare_voters"].is_null();
            assert!(!is_lost || status["ready"] != true, "{status}");
            lines_with(&members, alone, &["quorum lost"]) > earlier
        })
        .await;
    let status = members.complete_status(alone).await;
    let leaders = [&status["raft"]["leader"], &status["cluster"]["leader"], &status["leadership"]];
    assert!(leaders.iter().all(|leader| leader.is_null()) && lacks_quorum(&members, alone).await, "{status}");
    let rows = status["cluster"]["members"].as_array().expect("a list");
    assert!(rows.iter().all(|row| row["role"] == "voter" && row["producing"] == false), "{status}");

    members.start(other, &[]);
    members
        .until("readiness", || async { members.status(alone).await.unwrap_or_default()["ready"] == true })
        .await;
    members
        .until("the recovery in the log", || async {
            lines_with(&members, alone, &["quorum restored"]) > earlier
        })
        .await;
    assert_eq!(
        ["quorum lost", "quorum restored"].map(|text| lines_with(&members, alone, &[text]) - earlier),
        [1, 1]
    );
}
