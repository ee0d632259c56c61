//! Slow tests with real processes: catching up on a long chain, and a rolling upgrade, its undoing and its finalization.

use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_messages::command::COMMAND_VERSION;
use sim::process::{CALM_FLAGS, Load, Members, TIMES, Wish};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::former_defaults;

/// Default number of blocks that a new member lacks. `BATON_BEHIND` overrides it.
const BEHIND: u64 = 3_000;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_node_catches_up_under_load_before_it_can_produce() {
    let behind = number("BATON_BEHIND").unwrap_or(BEHIND);
    let mut members = Members::new(Wish { later: 2, ..Wish::of(1, &TIMES) }).await;
    let history = ["store", "generate", "--txs", "0", "--blocks", &behind.to_string()];
    let (code, output) = members.command(0, &history).await;
    assert_eq!(code, Some(0), "{output}");
    members.start_all().await;
    let load = Load::over(&[members.kv_url(0)], &members.oracle, 2, Duration::from_millis(20));
    members.start(1, &[]);
    members.start(2, &[]);
    let (began, mut checked, mut lacked) = (Instant::now(), 0, false);
    while !is_caught_up(&members).await {
        let status = members.status(1).await.unwrap_or_default();
        let height = status["tip"]["height"].as_u64().unwrap_or(0);
        if height > 0 && height + 100 < behind {
            assert_ne!(status["raft"]["role"], "leader", "it leads and lacks blocks");
        }
        // A lagging node can briefly report itself as eligible, for two reasons. First, an empty node does
        // not know yet that it is behind. Second, the supervisor learns of new blocks only after they are
        // stored. So check eligibility only if two consecutive polls show a lag.
        let lacks = status["supervisor"]["executed"].as_u64().is_some_and(|executed| executed + 100 < height);
        if std::mem::replace(&mut lacked, lacks) && lacks {
            assert_ne!(status["supervisor"]["eligible"], true, "it may produce and lacks blocks: {status}");
            checked += 1;
        }
        assert!(began.elapsed() < Duration::from_secs(600), "it does not catch up:\n{}", members.tail(1));
        sleep(Duration::from_millis(20)).await;
    }
    let took = began.elapsed();
    println!("{behind} blocks and what was made meanwhile in {took:?}, looked at {checked} times");
    assert!(checked > 0, "it was never seen behind");
    let (code, output) = members.command(0, &["cluster", "promote", "n1", "n2"]).await;
    assert_eq!(code, Some(0), "{output}");
    members.kill(0).await;
    let next = members.leader().await;
    assert_ne!(next, 0);
    members.start(0, &[]);
    members.until("the old leader follows", || async { members.height_of(0).await > behind + 5 }).await;
    load.stop().await;
    let found = members.verify().await;
    assert!(found.blocks > behind && found.acknowledged > 5);
}

/// Returns whether both new members have caught up.
async fn is_caught_up(members: &Members) -> bool {
    let height = members.height_of(0).await;
    for number in [1, 2] {
        let status = members.status(number).await.unwrap_or_default();
        let executed = status["supervisor"]["executed"].as_u64().unwrap_or(0);
        if height == 0 || executed + 3 < height {
            return false;
        }
    }
    true
}

/// The members have the values that the old `baton init` writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_rolls_through_and_back_under_load() {
    let check = "an_upgrade_rolls_through_and_back_under_load";
    let Some(old) = std::env::var_os("BATON_OLD").map(PathBuf::from) else {
        return sim::skip(
            check,
            "by-hand",
            "an older program is needed: scripts/upgrade.sh builds one and runs this",
        );
    };
    // Create the home directories with the old binary. The new binary might write settings that the old
    // binary does not know.
    let mut members = Members::new(Wish { program: Some(old.clone()), ..Wish::of(3, &TIMES) }).await;
    members.start_all().await;
    former_defaults::await_modes(&members, 0, "quorum", "consistent").await;
    roll_through_and_back(&mut members, &old).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the last release; scripts/upgrade.sh builds one and runs this"]
async fn former_defaults_upgrade_and_return_under_load() {
    let old =
        PathBuf::from(std::env::var_os("BATON_OLD").expect("BATON_OLD names the last release's binary"));
    let mut members = Members::new(Wish { program: Some(old.clone()), ..Wish::of(3, &TIMES) }).await;
    former_defaults::restore(&members);
    members.start_all().await;
    former_defaults::await_modes(&members, 0, "local", "local").await;
    roll_through_and_back(&mut members, &old).await;
}

/// Upgrades two of three members that run the `old` binary, and downgrades them. Then upgrades all three, downgrades
/// them, upgrades them again, and finalizes.
async fn roll_through_and_back(members: &mut Members, old: &Path) {
    let load = Load::over(&members.kv_urls(), &members.oracle, 3, Duration::from_millis(20));
    let mut revoked = vec![];
    for (program, changed) in [(None, 0..2), (Some(old), 0..2), (None, 0..3), (Some(old), 0..3), (None, 0..3)]
    {
        for number in changed.clone() {
            restart(members, number, program).await;
        }
        revoked.push(format!("label{}", revoked.len()));
        succeed(members, 0, &["cluster", "roster", "revoke", &revoked[revoked.len() - 1]]).await;
        succeed(members, 0, &["pause", "--reason", "an upgrade"]).await;
        // A backup of either release stays readable by the old one.
        verify_backup(members, old, revoked.len()).await;
        restart(members, 0, program).await;
        shows(members, 0, &["cluster", "status"], "production is paused: an upgrade").await;
        succeed(members, 0, &["resume"]).await;
        members.reach(members.height().await + 5).await;
        if program.is_none() && changed.end < 3 {
            shows(members, 0, &["cluster", "status"], "is not finalized before this release runs on n2")
                .await;
            let (code, output) = members.command(0, &["cluster", "finalize"]).await;
            assert!(code == Some(64) && output.contains("upgrade n2 first"), "{output}");
        } else if program.is_none() {
            shows(members, 1, &["cluster", "status"], "can be undone for 23 h 5").await;
        }
    }

    let follower = (members.leader().await + 1) % 3;
    succeed(members, follower, &["pause", "--reason", "a finalization"]).await;
    succeed(members, follower, &["cluster", "finalize"]).await;
    for number in 0..3 {
        let version = || async {
            members.get(number, "/raft/node").await.unwrap_or_default()["command_version"].as_u64()
        };
        members.until("the activation", || async { version().await == Some(COMMAND_VERSION.into()) }).await;
        restart(members, number, None).await;
        let (_, status) = members.command(number, &["cluster", "status"]).await;
        assert!(
            status.contains("production is paused: a finalization") && !status.contains("upgrade  "),
            "{status}"
        );
        let (_, roster) = members.command(number, &["cluster", "roster"]).await;
        assert!(revoked.iter().all(|label| roster.contains(&format!("revoke {label}"))), "{roster}");
    }
    succeed(members, follower, &["resume"]).await;
    members.reach(members.height().await + 5).await;

    // The old release now names the remedy, and leaves the store intact.
    members.terminate(follower).await;
    members.set_program(follower, Some(old));
    members.start(follower, &[]);
    assert_eq!(members.ended(follower, Duration::from_secs(60)).await, Some(70));
    assert!(members.tail(follower).contains("install the newer version on this node"));
    members.set_program(follower, None);
    members.start(follower, &[]);
    members.reach_everywhere(members.height().await + 5).await;
    load.stop().await;
    let found = members.verify().await;
    assert!(found.acknowledged > 20, "{found:?}");
}

async fn restart(members: &mut Members, number: usize, program: Option<&Path>) {
    members.terminate(number).await;
    members.set_program(number, program);
    members.start(number, &[]);
    succeed(members, number, &["cluster", "wait", "--caught-up", "--timeout=10s"]).await;
}

/// Repeats a command, which an election may interrupt, until it succeeds.
async fn succeed(members: &Members, number: usize, words: &[&str]) {
    members.until(&words.join(" "), || async { members.command(number, words).await.0 == Some(0) }).await;
}

async fn shows(members: &Members, number: usize, words: &[&str], text: &str) {
    members.until(text, || async { members.command(number, words).await.1.contains(text) }).await;
}

/// Takes a backup of the first member, and verifies it with the `old` binary.
async fn verify_backup(members: &Members, old: &Path, number: usize) {
    let path = members.log(0).with_file_name(format!("backup{number}"));
    succeed(members, 0, &["backup", "create", path.to_str().expect("a plain path")]).await;
    let output = Command::new(old).args(["backup", "verify"]).arg(&path).output().await.expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Members 0 and 1 run the release that `BATON_OLD` names.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_releases_hand_over_in_both_directions() {
    let Some(old) = std::env::var_os("BATON_OLD").map(PathBuf::from) else {
        return sim::skip(
            "two_releases_hand_over_in_both_directions",
            "by-hand",
            "scripts/upgrade.sh runs this",
        );
    };
    let flags = [&CALM_FLAGS[..], &["--node.block_time=500ms"]].concat();
    let mut members = Members::new(Wish { program: Some(old), ..Wish::of(3, &flags) }).await;
    members.set_program(2, None);
    members.start_all().await;
    let hand_off = async |members: &Members, to: usize| {
        let words = ["handoff", "--to", members.name(to)];
        let is_done = || async { members.command(members.leader().await, &words).await.0 == Some(0) };
        members.until("a hand-off", is_done).await;
        members.reach_everywhere(members.height().await + 2).await;
    };
    let shows = async |members: &Members, number, text: &str| {
        shows(members, number, &["cluster", "status"], text).await
    };
    for to in [0, 2, 1, 2] {
        hand_off(&members, to).await;
    }

    // Both releases show the new member's reason.
    members.terminate(2).await;
    members.start(2, &[("BATON_CLOCK_OFFSET_MS", "28800000".to_owned())]);
    shows(&members, 2, "clock: this node's clock").await;
    shows(&members, 0, "n2 is not preferred as leader: clock: this node's clock").await;

    // A stopping leader takes the new member as a last resort, which hands over once an old one is better.
    hand_off(&members, 0).await;
    members.terminate(1).await;
    members.set_flags(1, &["--disk.min_free=1000000000000000"]);
    members.start(1, &[]);
    shows(&members, 0, "n1 cannot take over: disk: ").await;
    shows(&members, 2, "n1 cannot take over: disk: ").await;
    members.terminate(0).await;
    shows(&members, 2, "leader   n2").await;
    members.start(0, &[]);
    shows(&members, 2, "leader   n0").await;
    members.reach(members.height().await + 2).await;
    let log = std::fs::read_to_string(members.log(2)).expect("a log");
    assert!(
        log.lines().any(|line| line.contains("handing leadership over") && line.contains("clock: ")),
        "{log}"
    );
}
