//! A trial that kills the leader of five voters many times, and counts the terms that each failover takes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::Value;
use sim::process::{Members, TIMES, Wish};
use tokio::time::sleep;

const VOTERS: usize = 5;
/// Default number of kills. `BATON_ELECTIONS` overrides it.
const KILLS: usize = 100;

/// Threads that keep every core busy until they are dropped.
struct BusyCores(Arc<AtomicBool>);

impl BusyCores {
    fn start() -> Self {
        let is_running = Arc::new(AtomicBool::new(true));
        for _ in 0..std::thread::available_parallelism().map_or(2, usize::from) {
            let is_running = is_running.clone();
            std::thread::spawn(move || {
                while is_running.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        Self(is_running)
    }
}

impl Drop for BusyCores {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}

/// Waits until every member is ready.
async fn all_ready(members: &Members) {
    for member in 0..VOTERS {
        let is_ready =
            || async { members.status(member).await.is_some_and(|status| status["ready"] == true) };
        members.until("a ready member", is_ready).await;
    }
}

/// Kills the leader and starts it again. Returns the number of terms that the failover took, and the time
/// between the last leader's first block and the block before it, in milliseconds.
async fn failover(members: &mut Members) -> (u64, u64) {
    all_ready(members).await;
    sleep(Duration::from_millis(rand::random::<u64>() % 300)).await;
    let leader = members.leader().await;
    let before = members.status(leader).await.expect("it answers");
    members.kill(leader).await;
    // Watch one member, because polling all of them would keep the machine busy. Ten blocks leave time for a
    // late candidate to depose the winner.
    let (observer, height) = ((leader + 1) % VOTERS, number(&before["tip"]["height"]) + 10);
    let (after, gap_ms) = loop {
        members.until("ten blocks", || async { members.height_of(observer).await >= height }).await;
        let status = members.status(observer).await.unwrap_or_default();
        if let Some(gap_ms) = status["leadership"]["gap_ms"].as_u64() {
            break (number(&status["raft"]["term"]), gap_ms);
        }
        sleep(Duration::from_millis(20)).await;
    };
    members.start(leader, &[]);
    (after - number(&before["raft"]["term"]), gap_ms)
}

/// Runs the trial, and requires that at least `percent` of the failovers take one term.
async fn trial(machine: &str, percent: usize) {
    let kills = std::env::var("BATON_ELECTIONS").ok().and_then(|kills| kills.parse().ok()).unwrap_or(KILLS);
    let mut members = Members::new(Wish::of(VOTERS, &TIMES)).await;
    members.start_all().await;
    let (mut terms, mut gaps) = (vec![], vec![]);
    for _ in 0..kills {
        let (took, gap_ms) = failover(&mut members).await;
        terms.push(took);
        gaps.push(gap_ms);
    }
    let single = terms.iter().filter(|took| **took == 1).count();
    println!("{machine}: terms {terms:?}\n{machine}: gaps in ms {gaps:?}");
    gaps.sort_unstable();
    let at = |share: usize| gaps[(gaps.len() - 1) * share / 100];
    println!(
        "{machine}: {single} of {kills} kills took one term; ms between blocks (block time 100): p50 {} p95 {} max {}",
        at(50),
        at(95),
        at(100)
    );
    all_ready(&members).await;
    members.verify().await;
    assert!(single * 100 >= kills * percent, "fewer than {percent} % of the kills took one term");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes and needs an idle machine: scripts/nightly.sh elections"]
async fn every_kill_takes_one_term_on_an_idle_machine() {
    trial("idle", 100).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes and keeps every core busy: scripts/nightly.sh elections"]
async fn most_kills_take_one_term_on_a_busy_machine() {
    let _busy = BusyCores::start();
    trial("busy", 95).await;
}
