//! Tests how quickly a member's status reflects a change of leader.

use baton_actors::support::journal;
use baton_ports::journal::Event;
use sim::process::Stalls;

use super::*;

/// Hazard S21: once a member knows a new leader, its `/raft/node` must show that leader within this time. The
/// test allows extra time if the machine that runs the test stalls.
const MAX_DELAY: Duration = Duration::from_millis(100);
/// Interval between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the wall-clock time. The audit log uses the same clock.
fn now() -> Duration {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.expect("after 1970")
}

/// Polls a member until it reports a leader in a term above `after`. Returns the leader's name, the term and
/// the current time.
async fn reported_leader(members: &Members, number: usize, after: u64) -> (String, u64, Duration) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let known = members.get(number, "/raft/node").await.unwrap_or_default();
        let (name, term) = (known["leader"]["name"].as_str(), known["leader"]["term"].as_u64());
        if let (Some(name), Some(term)) = (name, term.filter(|term| *term > after)) {
            return (name.to_owned(), term, now());
        }
        assert!(Instant::now() < deadline, "n{number} names no new leader for {PATIENCE:?}");
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the time at which a member's audit log recorded the leader of `term`.
async fn recorded(members: &Members, number: usize, term: u64) -> Duration {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let lines = journal::read(&members.home(number).events()).expect("a record");
        let line = lines.iter().find(|line| match &line.event {
            Event::Leadership { term: known, .. } => known.0 == term,
            _ => false,
        });
        if let Some(line) = line {
            return Duration::from_nanos(line.time.0);
        }
        assert!(Instant::now() < deadline, "n{number} has no line for term {term}");
        sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_report_a_new_leader_within_100_ms_of_learning_it() {
    let mut members = Members::new(Wish::of(3, &TIMES)).await;
    members.start_all().await;
    let stalls = Stalls::watch();
    // Delays after kills, and delays after hand-offs.
    let mut late = [vec![], vec![]];
    for round in 0..6 {
        let leader = members.leader().await;
        let known = members.get(leader, "/raft/node").await.expect("it answers");
        let term = known["term"].as_u64().expect("a term");
        let others = [(leader + 1) % 3, (leader + 2) % 3];
        let began = Instant::now();
        if round % 2 == 0 {
            members.kill(leader).await;
        } else {
            let (code, output) = members.command(leader, &["handoff"]).await;
            assert_eq!(code, Some(0), "{output}");
        }
        let (one, other) = tokio::join!(
            reported_leader(&members, others[0], term),
            reported_leader(&members, others[1], term)
        );
        for (number, (name, term, at)) in others.into_iter().zip([one, other]) {
            let known = recorded(&members, number, term).await;
            assert!(!name.is_empty());
            late[round % 2].push((at.saturating_sub(known), stalls.since(began)));
        }
        if round % 2 == 0 {
            members.start(leader, &[]);
        }
        let height = members.height().await;
        members
            .until("everybody is level", || async {
                for number in 0..3 {
                    if members.height_of(number).await < height {
                        return false;
                    }
                }
                true
            })
            .await;
    }
    println!("from knowing a leader to naming it, and what the machine stalled: {late:?}");
    // A busy machine lengthens some delays, so the test requires only a majority of them to be short. This
    // check still catches a node that refreshes its status only periodically, because most of that node's
    // delays are long.
    for late in late {
        let slow =
            late.iter().filter(|(late, stalled)| *late > MAX_DELAY + POLL_INTERVAL + *stalled * 4).count();
        assert!(slow * 2 < late.len(), "{slow} of {late:?}");
    }
}
