//! Warns if all members read DA from one provider. They would all miss the final blocks that it withholds (P13).

use baton_runtime::config::Config;
use baton_runtime::profile::fetch::Route;
use baton_runtime::profile::{Role, provider};
use futures::future::join_all;

use super::finding::Finding;

const CHECK: &str = "da provider";

/// Compares this member's provider with those of the members in `raft.peers` or `raft.join`.
pub(super) async fn check(config: &Config) -> Option<Finding> {
    if config.raft.cluster.is_none() || Role::of(config) != Role::Member {
        return None;
    }
    let name = provider::name(&config.settings)?;
    let (route, sources) = Route::of(config).ok()?;
    let replies = join_all(sources.iter().map(|source| inquire(&route, &source.address))).await;
    let others: Vec<_> = replies.into_iter().flatten().collect();
    if others.is_empty() {
        return Some(Finding::skipped(CHECK, "needs another running member in raft.peers or raft.join"));
    }
    let own = provider::digest(&config.settings);
    if others.iter().any(|other| *other != own) {
        return Some(Finding::ok(CHECK, format!("not all members read DA from {name}")));
    }
    Some(Finding::warning(
        CHECK,
        format!(
            "all {} members that reply read DA from {name}: if it withholds blobs, restored members can replace \
             final blocks",
            others.len() + 1
        ),
        "set da.address of at least one member to another provider, or to a DA node of its own",
    ))
}

/// Returns `None` for a witness, and for a member that is down.
async fn inquire(route: &Route, address: &str) -> Option<String> {
    route.connect(address).await.ok()?.da_provider().await.ok()
}
