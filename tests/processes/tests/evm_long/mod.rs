//! Long trials in which an Ethereum cluster must behave like one node, while its members are replaced or upgraded.
//!
//! Clients send transactions, index events and read, and record every broken promise. A trial continues after a
//! violation, and reports all checks with their counts at its end. `docs/internals/testing.md` lists the environment variables.

mod checks;
mod readers;
mod replace;
mod upgrade;
mod users;

use std::time::Duration;

use baton_messages::command::SHARED_VERSION;
use sim::process::{Members, PATIENCE};
use tokio::time::{Instant, sleep};

/// Block times that give a few blocks per step of a trial.
const BLOCK_TIMES: [&str; 2] = ["--node.block_time=250ms", "--da.block_time=1s"];

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Repeats `attempt` until it succeeds. Returns its last error after `PATIENCE`.
async fn eventually<T>(attempt: impl AsyncFn() -> Result<T, String>) -> Result<T, String> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}

/// Runs a `baton` command on a member once. Returns its output as the error.
async fn command(members: &Members, number: usize, words: &[&str]) -> Result<(), String> {
    match members.command(number, words).await {
        (Some(0), _) => Ok(()),
        (code, output) => {
            Err(format!("`{}` on {} exits with {code:?}: {output}", words.join(" "), members.name(number)))
        }
    }
}

/// Waits until a condition of `baton cluster wait` holds for a member, which may still be starting.
async fn wait_for(members: &Members, number: usize, condition: &str) -> Result<(), String> {
    eventually(async || command(members, number, &["cluster", "wait", condition, "--timeout=10s"]).await)
        .await
}

/// Returns the active command version that a member reports.
async fn command_version(members: &Members, number: usize) -> Option<u64> {
    members.get(number, "/raft/node").await?["command_version"].as_u64()
}

/// Waits until every member has applied the version with the replicated queue and consistent reads.
async fn shared_version(members: &Members) -> Result<(), String> {
    for number in (0..members.count()).filter(|number| members.is_up(*number)) {
        eventually(async || match command_version(members, number).await {
            Some(version) if version >= SHARED_VERSION.into() => Ok(()),
            version => Err(format!("{} has the command version {version:?}", members.name(number))),
        })
        .await?;
    }
    Ok(())
}
