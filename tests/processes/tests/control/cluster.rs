//! Forwarding, tickets, preconditions and idempotency keys in a cluster of three.

use std::panic::{AssertUnwindSafe, resume_unwind};

use futures::FutureExt;
use serde_json::json;

use super::*;

impl Site {
    /// Waits until every running member follows `leader`, and the leader would hand off to each. Returns the term.
    async fn settled_on(&self, leader: usize) -> String {
        let (viewer, operator) = (self.client("viewer"), self.client("operator"));
        for number in (0..3).filter(|number| self.members.is_up(*number)) {
            let is_ready = || async {
                assert!(!self.was_disturbed(), "a stalled machine changed the leader");
                let prepare = json!({"target_id": self.members.name(number)});
                self.members.status(number).await.is_some()
                    && self.call(&viewer, number, (EVNODE, "Status"), json!({})).await["leaderHint"]
                        == self.members.name(leader)
                    && self.call(&operator, leader, (EVNODE, "PrepareHandoff"), prepare).await["code"]
                        .is_null()
            };
            self.members.until("a member that could take over", is_ready).await;
        }
        let status = self.call(&viewer, leader, (EVNODE, "Status"), json!({})).await;
        status["term"]["term"].as_str().expect("a term").to_owned()
    }

    /// Returns whether the machine stalled so long that the cluster changed its leader by itself.
    fn was_disturbed(&self) -> bool {
        let has_resigned = |number| {
            let log = fs::read_to_string(self.members.log(number)).unwrap_or_default();
            log.lines().any(|line| line.contains("handing leadership over") && line.contains("reasons="))
        };
        // Only the first member's events count, because the others also record its planned death.
        let is_unplanned = |event: &Value| event["cause"] == "silent" || event["cause"] == "lost";
        (0..3).any(has_resigned) || self.events(0, "leadership").iter().any(is_unplanned)
    }
}

/// Runs a scenario on a cluster whose first member leads and has `env`.
///
/// A scenario names the leader at each step. If it fails after an unplanned change of leader, it is repeated.
async fn on_a_cluster(env: &[(&str, String)], scenario: impl AsyncFn(&mut Site)) {
    for attempts_left in (0..4).rev() {
        let mut site = Site::local(3, &[]).await;
        for number in 0..3 {
            site.members.start(number, if number == 0 { env } else { &[] });
        }
        site.members.leader().await;
        site.members.reach_everywhere(1).await;
        let hand_off =
            || async { site.members.command(1, &["handoff", "--to", "n0", "--forward"]).await.0 == Some(0) };
        site.members.until("a hand-off to the first member", hand_off).await;
        match AssertUnwindSafe(scenario(&mut site)).catch_unwind().await {
            Ok(()) => return,
            Err(_) if attempts_left > 0 && site.was_disturbed() => {}
            Err(panic) => resume_unwind(panic),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ticket_works_once_and_a_term_admits_one_command() {
    on_a_cluster(&[], hand_off_with_tickets_and_terms).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_about_one_node_accept_a_list_of_members() {
    on_a_cluster(&[], with_all_members).await;
}

/// Runs the commands about one node with all members in `BATON_REMOTE`, as a plan's `env` file has them.
async fn with_all_members(site: &mut Site) {
    let site = &*site;
    site.settled_on(0).await;
    let all = async |words: &[&str]| site.remote("operator", &[1, 0, 2], words).await;
    let leader = site.url(0);
    // A busy member can miss the timeout of a status.
    let version = format!("\nversion  {}\n", env!("CARGO_PKG_VERSION"));
    for (words, wanted) in [
        (["queue", "list"], format!("reading the queue of {leader}")),
        (["snapshot", "create"], "taking the snapshot on https://".to_owned()),
        (["cluster", "status"], version),
    ] {
        let is_shown = || async {
            let (code, text) = all(&words).await;
            code == Some(0) && text.contains(&wanted)
        };
        site.members.until(&wanted, is_shown).await;
    }
    expect(all(&["cluster", "wait", "--caught-up"]).await, 0, "the 3 listed members have caught up");
    expect(all(&["cluster", "wait", "--can-stop"]).await, 64, &format!("`--remote {}`", site.url(1)));
    let (code, bundle) = all(&["bundle", "--output", "-"]).await;
    assert_eq!(code, Some(0), "{bundle}");
    for file in ["status.json", "metrics.txt", "settings.txt", "warnings.log"] {
        assert_eq!(bundle.matches(&format!("/{file}\0")).count(), 3, "{file}: {bundle}");
    }
    expect(site.remote("viewer", &[2], &["bundle", "--output", "-"]).await, 0, "requires operator");
    expect(site.members.command(1, &["bundle", "--output", "-"]).await, 0, "1-n1/warnings.log");
    let (code, peers) = all(&["net-info"]).await;
    assert_eq!((code, peers.matches("node id: ").count()), (Some(0), 3), "{peers}");
    let (code, levels) = all(&["log-level", "info,unused=debug", "--idempotency-key", "level"]).await;
    assert_eq!((code, levels.matches("unused=debug").count()), (Some(0), 3), "{levels}");
    expect(site.remote("viewer", &[2], &["log-level"]).await, 0, "unused=debug");
}

async fn hand_off_with_tickets_and_terms(site: &mut Site) {
    let site = &*site;
    let (operator, term) = (site.client("operator"), site.settled_on(0).await);
    expect(site.members.command(1, &["handoff"]).await, 75, "the leader is n0");
    expect(site.remote("admin", &[1], &["cluster", "demote", "n2", "--version", "999"]).await, 75, "not 999");

    let prepare = (EVNODE, "PrepareHandoff");
    assert_eq!(
        site.call(&operator, 2, prepare, json!({"targetId": "n9"})).await["code"],
        "failed_precondition"
    );
    let prepared = site.call(&operator, 2, prepare, json!({"targetId": "n1"})).await;
    let stale = site.call(&operator, 2, prepare, json!({"targetId": "n2"})).await;
    assert_eq!(prepared["term"], json!({"term": term, "leaderId": "n0"}));
    assert_eq!(prepared["unsafe"]["blockHash"].as_str().map(str::len), Some(44), "{prepared}");
    assert_eq!(site.settled_on(0).await, term, "preparing changes nothing");

    let complete = |number, prepared: &Value, key: &str| {
        let request = json!({"handoffTicket": prepared["handoffTicket"], "idempotencyKey": key});
        site.call(&operator, number, (EVNODE, "CompleteHandoff"), request)
    };
    let completed = complete(2, &prepared, "first").await;
    assert_eq!(completed["term"]["leaderId"], "n1", "{completed}");
    let forwarded = site.events(0, "command").pop().expect("an event");
    assert_eq!([&forwarded["certificate"], &forwarded["via"]], ["operator", "n2"]);

    // Back on the issuer, neither ticket works, but the key still gives the first result.
    site.settled_on(1).await;
    assert_eq!(
        site.call(&operator, 0, (EVNODE, "StartSequencer"), json!({})).await["term"]["leaderId"],
        "n0"
    );
    let term = site.settled_on(0).await;
    assert_eq!(complete(1, &prepared, "first").await["term"], completed["term"]);
    assert_eq!(complete(1, &prepared, "second").await["code"], "failed_precondition");
    assert_eq!(complete(1, &stale, "").await["code"], "failed_precondition");
    assert_eq!(complete(1, &stale, "first").await["code"], "invalid_argument");
    assert_eq!(site.settled_on(0).await, term);

    let hand_off = |to: usize| {
        site.call(&operator, to, (ADMIN, "HandOff"), json!({"to": format!("n{to}"), "term": term}))
    };
    let winner = loop {
        let (one, two) = tokio::join!(hand_off(1), hand_off(2));
        match (one["to"].as_str(), two["to"].as_str()) {
            (Some("n1"), None) => break 1,
            (None, Some("n2")) => break 2,
            // On a busy machine, the first can be aborted after it has excluded the second.
            (None, None) => assert_eq!(site.settled_on(0).await, term, "{one} {two}"),
            _ => panic!("{one} {two}"),
        }
    };
    site.settled_on(winner).await;
    expect(site.remote("operator", &[0, 1, 2], &["pause", "--term", &term]).await, 75, "the term is");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_survives_a_leader_that_dies_in_the_middle() {
    // The leader dies after the pause is committed, before it records the result and replies.
    on_a_cluster(&[("BATON_KILL_AT", "admin.before_settle:1".to_owned())], pause_with_a_key).await;
}

async fn pause_with_a_key(site: &mut Site) {
    site.settled_on(0).await;
    let pause = ["pause", "--reason", "once", "--idempotency-key", "k"];
    expect(site.remote("operator", &[1, 0, 2], &pause).await, 0, "paused");
    assert_eq!(site.members.ended(0, PATIENCE).await, None, "a signal ended it");

    expect(site.remote("admin", &[0, 1, 2], &["resume"]).await, 0, "resumed");
    expect(site.remote("operator", &[0, 2], &pause).await, 0, "paused");
    let height = site.height(1).await;
    site.members.reach_everywhere(height + 3).await;

    expect(site.remote("break-glass", &[1], &["stop", "--force", "--reason", "drill"]).await, 0, "stopping");
    site.members
        .until("the alert on the other member", || async { site.forced_commands(2).await == "1" })
        .await;
}
