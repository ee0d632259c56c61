//! Tests that a real node loses nothing when it is killed at every fail point and at random times.
//!
//! A fail point is a named place between two side effects. A node *hits* it each time it passes that place.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use baton_messages::types::Tx;
use baton_storage::OpenError;
use bytes::Bytes;
use futures::FutureExt;
use rustix::process::Signal;
use sim::Ack;
use sim::process::{
    Child, Follower, Found, Load, PATIENCE, Site, check_guard, fail_points, hashes, is_logged, last_line,
    verify,
};
use tokio::time::{Instant, sleep};

/// Default number of kills per fail point. `BATON_KILLS` overrides it.
const KILLS: usize = 2;
/// A fail point kills the node at its n-th hit. This array gives n for each round. Low values kill the node
/// during startup, and high values during steady operation.
const COUNTS: [u64; 5] = [1, 9, 3, 20, 2];
/// Time within which a node must reach the fail point.
const WITHIN: Duration = Duration::from_secs(60);

/// Flags for 20 ms blocks, fast elections, and frequent snapshots and log purges.
const FAST: [&str; 14] = [
    "--evnode.node.block_time",
    "20ms",
    "--evnode.da.block_time",
    "400ms",
    "--raft.heartbeat_interval",
    "10ms",
    "--raft.election_timeout_min",
    "40ms",
    "--raft.election_timeout_max",
    "80ms",
    "--evnode.raft.snapshot_threshold",
    "12",
    "--evnode.raft.trailing_logs",
    "4",
];

/// Flags that make a full node poll DA at the chain's DA block time.
const FOLLOWING: [&str; 2] = ["--evnode.da.block_time", "400ms"];

/// The phase in which a node hits a fail point. The phase determines how the test triggers the fail point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pass {
    /// Continuously under load.
    Often,
    /// Once, at startup.
    AtStart,
    /// Once, at shutdown.
    AtStop,
    /// When the store is reopened after a disk failure.
    AtReopening,
    /// Continuously on a full node.
    Following,
}

fn pass_of(place: &str) -> Pass {
    match place {
        "node.store_opened" | "node.before_actors" | "storage.vote_after_sync" => Pass::AtStart,
        "node.before_close" | "node.after_close" => Pass::AtStop,
        "storage.reopening" => Pass::AtReopening,
        "storage.before_follow" | "storage.after_follow" => Pass::Following,
        _ => Pass::Often,
    }
}

/// Runs the node until it is killed at the fail point `place`. The kill happens at hit number `count`.
/// Returns `false` if the node is still running after `WITHIN`.
async fn die_at(site: &Site, place: &str, count: u64) -> bool {
    let pass = pass_of(place);
    let count = if pass == Pass::Often { count } else { 1 };
    let mut env = vec![("BATON_KILL_AT", format!("{place}:{count}"))];
    if pass == Pass::AtReopening {
        env.push(("FAILPOINTS", "storage.fsync_error=30*off->1*return->off".to_owned()));
    }
    let mut node = site.start(&env);
    if pass == Pass::AtStop {
        run_for(site, &mut node, Duration::from_millis(300)).await;
        node.signal(Signal::TERM);
    }
    match node.ended(WITHIN).await {
        Some(status) => {
            assert_eq!(status.signal(), Some(9), "{place}:{count} ended as {status}:\n{}", site.tail());
            true
        }
        None => {
            node.kill().await;
            false
        }
    }
}

/// Waits until the node responds, and then lets it run for `time`.
async fn run_for(site: &Site, node: &mut Child, time: Duration) {
    let began = Instant::now();
    while site.status().await.is_none() {
        assert_eq!(node.has_ended(), None, "{}", site.tail());
        assert!(began.elapsed() < WITHIN, "the node does not answer:\n{}", site.tail());
        sleep(Duration::from_millis(5)).await;
    }
    sleep(time).await;
}

/// Kills the node several times at every fail point, and at random times in between. Afterwards the store,
/// DA, guard, audit log and client acknowledgements must agree.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_killed_at_fail_points_or_random_moments_loses_nothing() {
    let mut places = fail_points();
    places.retain(|place| pass_of(place) != Pass::Following);
    assert!(places.contains("node.after_close"), "the scan misses the fail points of the node: {places:?}");
    assert!(places.len() >= 20, "only {} fail points", places.len());
    let kills = std::env::var("BATON_KILLS").ok().and_then(|kills| kills.parse().ok()).unwrap_or(KILLS);
    let began = Instant::now();
    let site = Site::new(&FAST).await;
    let load = Load::start(&site.kv_url(), &site.oracle, 3, Duration::from_millis(8));
    let mut died: BTreeMap<&str, usize> = BTreeMap::new();
    let mut random = 0;
    for round in 0..kills {
        for (number, place) in places.iter().enumerate() {
            let count = COUNTS[round % COUNTS.len()];
            if die_at(&site, place, count).await || die_at(&site, place, 1).await {
                *died.entry(place).or_default() += 1;
            }
            check_guard(&site.home);
            if (number + round) % 4 == 0 {
                let mut node = site.start(&[]);
                let time = Duration::from_millis(rand::random::<u64>() % 400);
                if rand::random() {
                    run_for(&site, &mut node, time).await;
                } else {
                    sleep(time).await;
                }
                node.kill().await;
                random += 1;
                check_guard(&site.home);
            }
        }
    }
    let missed: BTreeSet<_> =
        places.iter().filter(|place| died.get(place.as_str()).copied().unwrap_or(0) < kills).collect();
    assert!(missed.is_empty(), "places that were not passed {kills} times: {missed:?}\n{}", site.tail());

    let node = site.started().await;
    load.stop().await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    let found = verify(&site).await;
    let took = began.elapsed().as_secs();
    println!(
        "{} fail points, {} kills there, {random} elsewhere, {took} s; {found:?}",
        places.len(),
        died.values().sum::<usize>()
    );
    assert!(
        found.acknowledged > kills * 100 && found.blocks > kills as u64 * 100,
        "hardly anything was tested: {found:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_killed_at_any_write_has_the_chain_without_gaps() {
    let mut places = fail_points();
    places.retain(|place| pass_of(place) == Pass::Following);
    assert!(!places.is_empty(), "nobody writes what it follows");
    let site = Site::new(&FAST).await;
    let node = site.started().await;
    let load = Load::start(&site.kv_url(), &site.oracle, 2, Duration::from_millis(20));
    let mut follower = Follower::new(&site.home.genesis(), &site.da_url(), &FOLLOWING).await;
    for count in COUNTS {
        for place in &places {
            follower.start_with(&[("BATON_KILL_AT", format!("{place}:{count}"))]);
            assert_eq!(follower.ended().await, None, "{place}:{count} did not kill it:\n{}", follower.tail());
        }
    }
    load.stop().await;
    site.drain().await;
    let height = site.height().await;
    follower.start();
    follower.reach(height).await;
    follower.terminate().await;
    assert_eq!(node.terminate().await, Some(0));
    let (followed, chain) = (follower.hashes(), hashes(&site.home, &site.genesis()));
    assert!(followed.len() as u64 >= height, "{} of {height} blocks", followed.len());
    assert_eq!(followed, chain[..followed.len()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sigterm_under_load_exits_with_0_and_loses_nothing() {
    let site = Site::new(&["--evnode.node.block_time", "50ms", "--evnode.da.block_time", "400ms"]).await;
    let load = Load::start(&site.kv_url(), &site.oracle, 8, Duration::ZERO);
    for _ in 0..3 {
        let before = load.acknowledged();
        let node = site.started().await;
        site.until("transactions", || async { load.acknowledged() > before + 100 }).await;
        assert_eq!(node.terminate().await, Some(0), "{}", site.tail());
        assert!(!site.tail().contains(" ERROR "), "a clean stop is no error:\n{}", site.tail());
        check_guard(&site.home);
    }
    let node = site.started().await;
    load.stop().await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    let Found { acknowledged, .. } = verify(&site).await;
    assert!(acknowledged > 300);
}

#[tokio::test]
async fn sigterm_at_any_moment_exits_with_0() {
    let site = Site::new(&FAST).await;
    for _ in 0..15 {
        let mut node = site.start(&[]);
        run_for(&site, &mut node, Duration::from_millis(rand::random::<u64>() % 200)).await;
        assert_eq!(node.terminate().await, Some(0), "{}", site.tail());
        let is_warned = is_logged(&site.log(), "WARN", "baton_actors::following::p2p", &[]);
        assert!(!is_warned, "leaving the network is no fault:\n{}", site.tail());
        check_guard(&site.home);
    }
}

#[tokio::test]
async fn sighup_does_not_stop_the_node() {
    let site = Site::new(&FAST).await;
    let node = site.started().await;
    let height = site.height().await;
    node.signal(Signal::HUP);
    site.until("further blocks", || async { site.height().await > height + 20 }).await;
    assert_eq!(node.terminate().await, Some(0), "{}", site.tail());
}

/// The node logs to a pipe that nobody reads, as with a stalled log collector. Neither production nor
/// shutdown may wait for the pipe.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blocked_log_pipe_stalls_neither_production_nor_shutdown() {
    let site = Site::new(&FAST).await;
    let (unread, log) = std::io::pipe().expect("a pipe");
    let mut node = site.start_into(log.into(), &[("BATON_LOG_LEVEL", "trace".to_owned())]);
    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    let dropped = || async { site.scrape().await.value("process_log_lines_dropped_total") > Some(0.0) };
    site.until("lines that nobody took", dropped).await;
    let height = site.height().await;
    site.until("further blocks", || async { site.height().await > height + 20 }).await;
    node.signal(Signal::TERM);
    let ended = node.ended(Duration::from_secs(25)).await.expect("it ends");
    assert_eq!(ended.code(), Some(0));
    drop(unread);
}

#[tokio::test]
async fn sigint_exits_with_0() {
    let site = Site::new(&FAST).await;
    let mut node = site.started().await;
    node.signal(Signal::INT);
    let ended = node.ended(PATIENCE).await;
    assert_eq!(ended.and_then(|status| status.code()), Some(0), "{}", site.tail());
    check_guard(&site.home);
}

#[tokio::test]
async fn a_guard_that_contradicts_the_chain_stops_the_node_with_70() {
    use baton_actors::signing::signer::guard::Guard;
    use baton_messages::types::Hash;
    use baton_ports::signer::FileGuard;
    use baton_ports::signer::guard::GuardStore;
    use baton_ports::signer::slot::{ChainId, Verdict, judge};

    let site = Site::new(&["--evnode.node.block_time", "50ms"]).await;
    let node = site.started().await;
    site.until("a few blocks", || async {
        site.status().await.is_some_and(|status| status["tip"]["height"].as_u64() > Some(5))
    })
    .await;
    assert_eq!(node.terminate().await, Some(0));
    let Verdict::Rules { record, .. } = judge(&FileGuard::peek(&site.home.guard()).expect("readable")) else {
        panic!("there is a guard")
    };
    let whole = std::fs::read(site.home.guard()).expect("readable");
    let other_chain = ChainId { name: "other".to_owned(), ..record.chain.clone() };
    let cases = [
        (&record.chain, Hash::of(b"another header"), Hash::of(b"another header").to_string()),
        (&other_chain, record.hash, "\"other\"".to_owned()),
    ];
    for (chain, hash, named) in cases {
        let contradicting = Guard::at(chain, record.height, hash, record.term).expect("short names");
        FileGuard::open(&site.home.guard())
            .and_then(|mut file| file.create(&contradicting.record().encode()))
            .expect("the node has stopped");
        let ended = site.start(&[]).ended(PATIENCE).await;
        assert_eq!(ended.and_then(|status| status.code()), Some(70), "{}", site.tail());
        let last = last_line(&site.log());
        assert!(last.starts_with("baton: ") && last.contains(&named), "{}", site.tail());
    }
    std::fs::write(site.home.guard(), whole).expect("writable");
    let node = site.started().await;
    assert_eq!(node.terminate().await, Some(0));
}

#[tokio::test]
async fn a_locked_store_or_a_taken_port_exits_with_retry_code_75() {
    let site = Site::new(&["--evnode.node.block_time", "50ms"]).await;
    let node = site.started().await;
    let second = site.start(&[]).ended(PATIENCE).await;
    assert_eq!(second.and_then(|status| status.code()), Some(75), "{}", site.tail());
    // The first node writes to the same log, so the message may not be the last line.
    assert!(site.tail().contains(&OpenError::InUse(site.home.store()).to_string()), "{}", site.tail());
    assert_eq!(node.terminate().await, Some(0));

    for url in [site.rpc_url(), site.kv_url()] {
        let address = url.trim_start_matches("http://").to_owned();
        let holder = std::net::TcpListener::bind(&address).expect("the node has left it");
        let refused = site.start(&[]).ended(PATIENCE).await;
        assert_eq!(refused.and_then(|status| status.code()), Some(75), "{}", site.tail());
        assert!(site.tail().contains(&address), "the taken port is named:\n{}", site.tail());
        drop(holder);
    }
    let node = site.started().await;
    assert_eq!(node.terminate().await, Some(0), "the port is free again");
}

/// Returns whether `verify` finds an inconsistency in the site's data.
async fn is_refused(site: &Site) -> bool {
    std::panic::AssertUnwindSafe(verify(site)).catch_unwind().await.is_err()
}

#[tokio::test]
async fn verification_detects_double_signing_old_guards_and_lost_txs() {
    let site = Site::new(&["--evnode.node.block_time", "50ms", "--evnode.da.block_time", "400ms"]).await;
    let load = Load::start(&site.kv_url(), &site.oracle, 1, Duration::from_millis(5));
    let node = site.started().await;
    let young_guard = std::fs::read(site.home.guard()).expect("readable");
    site.until("transactions", || async { load.acknowledged() > 50 }).await;
    load.stop().await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    let found = verify(&site).await;
    assert!(found.blocks > 2 && found.acknowledged > 50 && found.signed > 2 && found.blobs > 2, "{found:?}");

    let audit = std::fs::read_to_string(site.home.audit()).expect("readable");
    let last = audit.lines().last().expect("something was signed");
    let hash = last.split("\"hash\":\"").nth(1).and_then(|rest| rest.get(..64)).expect("the line has a hash");
    let sibling = last.replace(hash, &"ab".repeat(32));
    std::fs::write(site.home.audit(), format!("{audit}{sibling}\n")).expect("writable");
    assert!(is_refused(&site).await, "two headers of one height were signed");
    std::fs::write(site.home.audit(), audit).expect("writable");

    let guard = std::fs::read(site.home.guard()).expect("readable");
    std::fs::write(site.home.guard(), young_guard).expect("writable");
    assert!(is_refused(&site).await, "the guard is behind");
    std::fs::write(site.home.guard(), guard).expect("writable");

    verify(&site).await;
    site.oracle.told(&Tx(Bytes::from_static(b"lost=1")), Ack::Accepted);
    assert!(is_refused(&site).await, "an acknowledged transaction is lost");
}
