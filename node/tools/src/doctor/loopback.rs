//! Checks for a listener whose host name leads to a loopback address, as a machine's own name does on Debian.

use std::net::SocketAddr;
use std::time::Duration;

use baton_ports::dial::look_up;
use baton_ports::listen::{LOOPBACK_REMEDY, hidden_loopback};
use baton_runtime::config::{BootstrapMode, Config, table};
use tokio::time::timeout;

use super::finding::Finding;
use super::ports;

const CHECK: &str = "loopback";
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn check(config: &Config) -> Vec<Finding> {
    let mut findings = vec![];
    for (key, address) in ports::addresses(config) {
        let Some(found) = resolve(&address).await.and_then(|bound| hidden_loopback(&address, bound)) else {
            continue;
        };
        let found = format!("{key} {found}");
        // Any other server may be meant for this machine only.
        findings.push(if key == table::RAFT_RAFT_ADDR.name && has_remote_peer(config).await {
            Finding::warning(CHECK, found, LOOPBACK_REMEDY)
        } else {
            Finding::note(CHECK, found, LOOPBACK_REMEDY)
        });
    }
    findings
}

/// Returns the address that a listener would bind.
async fn resolve(address: &str) -> Option<SocketAddr> {
    timeout(LOOKUP_TIMEOUT, look_up(address)).await.ok()?.ok()?.first().copied()
}

async fn has_remote_peer(config: &Config) -> bool {
    let addresses: Vec<&String> = match config.raft.cluster.as_ref().map(|cluster| &cluster.first) {
        Some(BootstrapMode::Peers(peers)) => peers.iter().map(|peer| &peer.address).collect(),
        Some(BootstrapMode::Join(addresses)) => addresses.iter().collect(),
        _ => vec![],
    };
    for address in addresses {
        if resolve(address).await.is_some_and(|address| !address.ip().is_loopback()) {
            return true;
        }
    }
    false
}
