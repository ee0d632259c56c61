//! Tests clusters of real processes under network, disk and clock faults, and under operator commands.
//!
//! The tests need no privileges to inject faults. They use fail points, signals, clock offsets, and a proxy
//! on each connection. Only the `namespaces` module needs kernel support.

mod commands;
mod disks;
mod foreign_nodes;
mod forks;
mod membership;
mod namespaces;
mod networks;
mod planned_restarts;
mod recovery;
mod silence;
mod status;
mod status_latency;

use std::fs;
use std::path::Path;
use std::time::Duration;

use baton_ports::health::Part;
use baton_transport::cluster::hello::Cause;
use baton_web::rpc::NO_QUORUM;
use rustix::process::Signal;
use sim::process::{Load, Members, PATIENCE, TIMES, Weather, Wish, is_logged};
use tokio::time::{Instant, sleep};

/// A duration long enough for several elections.
const SEVERAL_ELECTIONS: Duration = Duration::from_secs(3);

/// Starts the cluster that `wish` describes, and starts clients that post to all its members.
async fn under_load(wish: Wish) -> (Members, Load) {
    let mut members = Members::new(wish).await;
    members.start_all().await;
    let load = clients(&members);
    (members, load)
}

/// Starts three members that connect through fault-injecting proxies, and their clients.
async fn linked() -> (Members, Load) {
    under_load(Wish { links: true, ..Wish::of(3, &TIMES) }).await
}

fn clients(members: &Members) -> Load {
    Load::over(&members.kv_urls(), &members.oracle, 3, Duration::from_millis(20))
}

/// Waits until every running member makes progress, then stops the clients and verifies that nothing was
/// lost.
async fn verify_recovery(mut members: Members, load: Load) {
    let height = members.height().await;
    members
        .until("every member goes on", || async {
            for number in 0..members.count() {
                if members.is_up(number) && members.height_of(number).await < height + 5 {
                    return false;
                }
            }
            true
        })
        .await;
    load.stop().await;
    let found = members.verify().await;
    assert!(found.acknowledged > 5 && found.blocks > 10, "{found:?}");
}

/// Waits until a member other than `of` leads, and returns that member.
async fn successor(members: &Members, of: usize) -> usize {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let leader = members.leader().await;
        if leader != of {
            return leader;
        }
        assert!(Instant::now() < deadline, "n{of} still leads:\n{}", members.tail(of));
        sleep(Duration::from_millis(20)).await;
    }
}

async fn does_lead(members: &Members, number: usize) -> bool {
    let status = members.status(number).await.unwrap_or_default();
    status["raft"]["role"] == "leader"
        && status["supervisor"]["grant"].is_u64()
        && status["supervisor"]["pause"].is_null()
}

/// Returns whether a member is not ready because it has no quorum.
async fn lacks_quorum(members: &Members, number: usize) -> bool {
    let (code, reason) = members.answer(number, "/health/ready").await.unwrap_or_default();
    code == 503 && reason.contains(NO_QUORUM)
}

/// Returns whether a member is not ready because of its disk.
async fn lacks_disk(members: &Members, number: usize) -> bool {
    let status = members.status(number).await.unwrap_or_default();
    let reasons = status["reasons"].as_array().into_iter().flatten();
    let mut parts = reasons.filter_map(|reason| reason.as_str()?.split(':').next());
    status["storage"]["trouble"].is_string()
        || parts.any(|part| [Part::Disk.name(), Part::Storage.name()].contains(&part))
}

/// Returns whether a member has logged a refused handshake with this cause.
fn is_refused(members: &Members, number: usize, cause: Cause) -> bool {
    let cause = format!("cause=\"{}\"", cause.name());
    is_logged(&members.log(number), "WARN", "baton_transport::cluster::refusals", &[&cause])
}

/// Waits until a new member has joined and caught up.
async fn joined(members: &Members, number: usize) {
    members
        .until("the learner is level", || async {
            let known = members.get(number, "/raft/node").await.unwrap_or_default();
            let executed = known["executed"].as_u64().unwrap_or_default();
            let is_caught_up = executed + 3 >= members.height().await;
            known["voters"].as_array().is_some_and(|voters| !voters.is_empty()) && is_caught_up
        })
        .await;
}

fn copy(from: &Path, to: &Path) {
    let copied = std::process::Command::new("cp").arg("-a").args([from, to]).status().expect("cp runs");
    assert!(copied.success());
}
