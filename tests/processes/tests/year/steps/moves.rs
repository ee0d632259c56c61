//! Moves the chain to other namespaces or another DA network, and posts blocks again: `celestia.md`, "Move the chain".

use serde_json::Value;

use super::keys;
use crate::clients::{self, FORCER};
use crate::da::Da;
use crate::progress::first_block;
use crate::year::Year;

pub async fn to_namespace(year: &mut Year) {
    year.scan_da().await;
    year.namespace_moves += 1;
    move_nodes(year).await;
}

pub async fn to_network(year: &mut Year) {
    year.scan_da().await;
    let next = Da::start(&year.sh, &year.network, year.da.number + 1, !year.da.is_strict).await;
    year.former_da = Some(std::mem::replace(&mut year.da, next));
    move_nodes(year).await;
    // Users must send the forced transactions again that were not in a block at the move.
    let eth = year.network.eth(year.full());
    let read = async || clients::nonce(&eth, FORCER, "latest").await;
    for nonce in year.wait_for("the forced transactions' nonce", read).await..year.forced_txs {
        year.force(nonce).await;
    }
}

async fn move_nodes(year: &mut Year) {
    year.headers.allow_repost(0..=u64::MAX);
    year.final_heights.clear();
    year.unmoved = year.planned_hosts().into_iter().collect();
    year.plan().await;
    let members = year.members();
    if !year.skips("adding the retired keys") {
        for source in keys::retired_sources(year) {
            for host in &members {
                year.change(&format!("baton keys add --home {host} {source}")).await;
            }
        }
    }
    year.first_moved_block = u64::MAX;
    for &host in &members {
        let read = async || first_block(&year.network.status(host).await);
        let first = year.wait_for(&format!("the first block of {host}"), read).await;
        year.first_moved_block = year.first_moved_block.min(first);
    }
    for host in year.hosts() {
        year.update(host).await;
    }
    year.finalize().await;
    for host in members {
        year.retire_old_keys(host).await;
    }
}

/// Posts three final blocks again, which must then be on DA exactly twice.
pub async fn repost(year: &mut Year) {
    // A repost begins with the whole submission that had its first block.
    let first = begin_submission(year).await;
    let last = first + 2;
    let leader = year.leader().await;
    year.expect(leader, "finalize new blocks", |status| status["da"]["included"].as_u64() >= Some(last))
        .await;
    year.scan_da().await;
    year.headers.allow_repost(first..=last);
    year.insist(&format!("baton da repost {first}..{last} --forward {}", year.at(leader))).await;
    let is_posted = async || {
        year.scan_da().await;
        (first..=last).all(|height| year.headers.is_posted(height))
    };
    year.until("the blocks to be on DA again", is_posted).await;
}

/// Pauses until DA has every block. Returns the next height, which then begins a submission in both lanes.
async fn begin_submission(year: &Year) -> u64 {
    let leader = year.leader().await;
    year.insist(&format!("baton pause --forward {}", year.at(leader))).await;
    let has_posted_all = |status: &Value| {
        status["tip"]["height"].is_u64() && status["da"]["included"] == status["tip"]["height"]
    };
    let status = year.expect(leader, "post every block", has_posted_all).await;
    year.insist(&format!("baton resume --forward {}", year.at(leader))).await;
    status["tip"]["height"].as_u64().expect("a height") + 1
}
