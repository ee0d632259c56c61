//! Tests against Celestia's rules. Most run twice: with `baton da --strict`, and with the real programs.

mod contract;
mod granted;
mod lossy;
mod nginx;
mod own_account;
mod posting;
mod survival;

use std::path::Path;

use sim::process::{CALM_FLAGS, DaNetwork, Members, Wish, baton};

const FUNDS_UTIA: u64 = 100_000_000;

/// Returns the options of a cluster with a block for every other DA block.
fn wish(network: &DaNetwork, size: usize, flags: &[&str]) -> Wish {
    let block_time = format!("--node.block_time={:?}", 2 * network.block_time);
    Wish::of(size, &[&CALM_FLAGS[..], &[block_time.as_str()], flags].concat())
}

/// Starts a cluster in which member `n` pays from account `n`.
async fn started(network: &DaNetwork, wish: Wish) -> Members {
    let mut members = Members::on(network, wish).await;
    for (number, account) in network.accounts.iter().enumerate().take(members.count()) {
        network.fund(account, FUNDS_UTIA).await;
        members.set_flags(number, &["--da.signing_addresses", account]);
    }
    members.start_all().await;
    members
}

/// Waits until a new block is final on every member, and returns its height.
async fn finalize(members: &Members) -> u64 {
    let goal = members.height().await + 2;
    for number in 0..members.count() {
        let is_final = || async {
            members.status(number).await.unwrap_or_default()["da"]["included"].as_u64() >= Some(goal)
        };
        members.until("finality", is_final).await;
    }
    goal
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_guide_sets_up_the_real_celestia() {
    let Some(network) = DaNetwork::real("celestia::the_guide_sets_up_the_real_celestia").await else {
        return;
    };
    let mut guide =
        tokio::process::Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../celestia/guide.sh"));
    assert!(
        guide.arg(network.root()).env("BATON_BIN", baton()).status().await.expect("bash is there").success()
    );
}
