//! A node or a service is away for longer than the retention: `failures.md`. The status must report it.

use std::time::Duration;

use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::clients::{self, FILLER};
use crate::hosts::Host;
use crate::outage::{BLOCKED_AFTER, Outage};
use crate::progress::{KEPT_HEADERS, first_block};
use crate::script::{Feature, Slip};
use crate::settings::SNAPSHOT_INTERVAL_BLOCKS;
use crate::year::Year;

/// Number of blocks within which members must prune. With an archive they do so in runs of up to 256 blocks.
const MAX_PRUNING_DELAY_BLOCKS: u64 = 512;
/// Transactions that together exceed the 1 MiB of a run.
const LARGE_TXS: u64 = 9;
const LARGE_TX_BYTES: usize = 120_000;

/// A member and one of the full nodes are switched off, until the members have pruned their next blocks.
pub async fn node_away(year: &mut Year) {
    // After a move, the keeper can get its blocks only from the archive.
    let mut full_nodes = year.full_nodes.clone();
    full_nodes.retain(|host| *host != Host::KEEPER || year.script.has(Feature::Archive));
    full_nodes.retain(|host| !year.spared.contains(host));
    let mut hosts = vec![*full_nodes.choose(&mut year.rng).expect("a full node prunes")];
    if let Some(impaired) = year.outages.impaired_voter() {
        hosts.push(impaired);
    } else if !year.is_single() {
        let member = victim(year);
        year.wait(member, "can-stop").await;
        hosts.push(member);
    }
    year.kill(&hosts).await;
    year.outages.away.borrow_mut().extend(hosts);
    year.outages.has_missed_changes.set(false);
    outlast_pruning(year, tip(year).await).await;
    if !year.is_single() {
        let spare_voters = year.spare_voters();
        let is_weaker =
            |status: &Value| status["cluster"]["spare_voters"].as_u64().is_some_and(|now| now < spare_voters);
        expect_report(year, &year.members(), "the absent member", is_weaker).await;
    }
    finish(year, Outage::Nodes).await;
}

/// No node reaches DA, while that network continues.
pub async fn da_away(year: &mut Year) {
    year.sh.note("# DA is away");
    year.da.disconnect().await;
    outlast_retention(year, tip(year).await, false).await;
    // A transaction in flight fails only at its timeout. Until then, the pause for forced transactions names the cause.
    let cannot_reach = |status: &Value| {
        status["da"]["trouble"].is_string()
            || status["reasons"].to_string().contains("the DA layer is not available")
    };
    expect_report(year, &year.members(), "DA's absence", cannot_reach).await;
    let cannot_read = |status: &Value| status["follow"]["da_trouble"].is_string();
    expect_report(year, &[year.full()], "DA's absence", cannot_read).await;
    finish(year, Outage::Da).await;
}

pub async fn archive_away(year: &mut Year) {
    year.sh.note("# the archive is away");
    year.toggle_archive();
    outlast_retention(year, tip(year).await, false).await;
    let cannot_upload = |status: &Value| status["cluster"]["archive"]["trouble"].is_string();
    expect_report(year, &year.members(), "the archive's absence", cannot_upload).await;
    finish(year, Outage::Archive).await;
}

pub async fn account_empty(year: &mut Year) {
    year.sh.note("# the account is empty");
    year.da.set_funded(&year.sh, false).await;
    outlast_retention(year, tip(year).await, false).await;
    let cannot_pay = |status: &Value| status["da"]["trouble"].to_string().contains("insufficient funds");
    expect_report(year, &year.members(), "the empty account", cannot_pay).await;
    finish(year, Outage::Funds).await;
}

/// One member's free space is below `disk.min_free`. Another's is so low that it ends the holds of transfers.
///
/// Every threshold of a node is a multiple of that setting. So raising it stands for filling the shared file system.
pub async fn disk_full(year: &mut Year) {
    let system = rustix::fs::statvfs(year.sh.path(".")).expect("a file system");
    let free_bytes = system.f_bavail * system.f_frsize;
    let full = victim(year);
    let nearly_full = year.fit_members().into_iter().find(|host| *host != full).expect("a second member");
    year.outages.min_free.borrow_mut().insert(nearly_full, free_bytes / 3);
    year.restart(nearly_full).await;
    year.stop_safely(full).await;
    year.outages.min_free.borrow_mut().insert(full, free_bytes / 2 * 3);
    year.outages.full_disk.set(Some(full));
    year.start(&[full]);
    let lacks_space = |status: &Value| status["reasons"].to_string().contains("disk.min_free");
    expect_report(year, &[full], "the full disk", lacks_space).await;
    outlast_retention(year, tip(year).await, false).await;
    finish(year, Outage::Disks).await;
}

/// Chooses the member that fails. If the next step puts an old disk into a member, it is that one.
fn victim(year: &mut Year) -> Host {
    let next = year.old_disks.get(&(year.step + 1)).map(|disk| disk.host);
    match next {
        Some(host) if is_lasting(year) && year.fit_members().contains(&host) => host,
        _ => year.any_unreserved(&year.fit_members()),
    }
}

fn is_lasting(year: &Year) -> bool {
    matches!(year.slip, Some((Slip::Lasting, _)))
}

async fn finish(year: &mut Year, outage: Outage) {
    if is_lasting(year) {
        year.slip = Some((Slip::Lasting, true));
        year.outages.lasting.set(Some(outage));
    } else {
        year.end(outage).await;
    }
}

async fn tip(year: &Year) -> u64 {
    year.height(year.leader().await).await
}

/// Reports a fault unless the status of one of `hosts` shows the outage.
async fn expect_report(year: &Year, hosts: &[Host], outage: &str, shows: impl Fn(&Value) -> bool) {
    let is_reported = async || {
        for &host in hosts {
            if shows(&year.network.status(host).await) {
                return Some(());
            }
        }
        None
    };
    if year.poll(BLOCKED_AFTER, &is_reported).await.is_none() {
        // An earlier outage may hide this one.
        year.repair().await;
        if year.poll(2 * BLOCKED_AFTER, &is_reported).await.is_none() {
            year.report(format!("P14: no status reports {outage}{}", year.describe().await));
        }
    }
}

/// Waits until the leader has pruned the block after `height`, unless a lasting outage holds it.
pub async fn outlast_pruning(year: &Year, height: u64) {
    let is_held = matches!(year.outages.lasting.get(), Some(Outage::Da | Outage::Funds | Outage::Archive));
    let awaits_pruning = year.script.has(Feature::Pruning) && !is_held;
    if awaits_pruning && year.archive_head()["sealed"].as_u64().is_some_and(|sealed| sealed <= height) {
        fill_run(year).await;
    }
    outlast_retention(year, height, awaits_pruning).await;
}

/// Makes the archive seal its open run by size, so that the members need not wait a minute before they prune it.
async fn fill_run(year: &Year) {
    year.sh.note("# fill the archive's open run");
    let eth = year.network.eth(year.leader().await);
    let Some(first) = clients::nonce(&eth, FILLER, "pending").await else { return };
    for nonce in first..first + LARGE_TXS {
        let tx = clients::transfer_with_data(FILLER, nonce, LARGE_TX_BYTES);
        // After a refusal, the run ends with its last block as usual.
        if let Err(error) = eth.ask("eth_sendRawTransaction", json!([tx])).await {
            return year.sh.note(&format!("# refused: {error}"));
        }
    }
}

/// Waits until the block at `height` has left the retention, or production has paused for DA.
async fn outlast_retention(year: &Year, height: u64, awaits_pruning: bool) {
    let headers =
        if year.script.has(Feature::Long) { KEPT_HEADERS + 2 * SNAPSHOT_INTERVAL_BLOCKS } else { 0 };
    let goal = height + year.keep_blocks + SNAPSHOT_INTERVAL_BLOCKS + headers;
    let is_paused =
        |status: &Value| status["supervisor"]["pause"].is_string() && status["da"]["trouble"].is_string();
    let mut seen = 0;
    loop {
        // Each wait is for one block, so that only a stopped chain ends a lasting outage.
        let has_changed = async || {
            let leader = year.leader().await;
            let status = year.network.status(leader).await;
            (is_paused(&status) || status["tip"]["height"].as_u64() > Some(seen)).then_some((leader, status))
        };
        let (leader, status) = year.wait_for("a new block", has_changed).await;
        seen = status["tip"]["height"].as_u64().expect("a height");
        let has_pruned = first_block(&status) > Some(height + 1);
        if is_paused(&status) || (seen >= goal && (has_pruned || !awaits_pruning)) {
            return;
        }
        if seen > goal + MAX_PRUNING_DELAY_BLOCKS {
            year.fail(leader, "prune").await;
        }
        sleep(Duration::from_secs(1)).await;
    }
}
