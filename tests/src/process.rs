//! A harness for tests with real processes. It runs nodes, a DA server and clients, records the replies to
//! the clients, and finally checks the stored data.
//!
//! The simulation tests the possible orders of events. These tests instead cover the shipped binary with its
//! signals, files, ports and exit codes, on a real operating system.
#![allow(clippy::disallowed_methods, reason = "real processes live in real time")]

use std::time::Duration;

use tokio::time::{Instant, sleep};

mod browser;
mod child;
mod counter;
mod da_network;
mod da_scan;
mod devnet;
#[cfg(feature = "evm")]
mod eth;
#[cfg(feature = "evm")]
mod eth_cluster;
mod ethereum_metrics;
#[cfg(feature = "evm")]
mod ev_reth;
mod evnode;
mod follower;
mod footprint;
mod geth;
#[cfg(feature = "evm")]
mod haproxy;
mod http;
mod link;
mod load;
mod log;
mod members;
mod namespaces;
mod places;
mod record_store;
mod scrape;
mod site;
mod stacks;
mod stalls;
mod verify;

pub use browser::Browser;
pub use child::{Child, baton, free_ports};
pub use counter::Counter;
pub use da_network::DaNetwork;
pub use devnet::{Devnet, pid};
#[cfg(feature = "evm")]
pub use eth::{Eth, EthError, EthSocket, quantity};
#[cfg(feature = "evm")]
pub use eth_cluster::EthCluster;
pub use ethereum_metrics::scrape_ethereum_node;
#[cfg(feature = "evm")]
pub use ev_reth::EvReth;
pub use evnode::{EvNode, peer_address};
pub use follower::{Follower, hashes};
pub use footprint::Footprint;
pub use geth::{FEES, Geth};
#[cfg(feature = "evm")]
pub use haproxy::Haproxy;
pub use http::{http_client, http_get};
pub use link::{Link, Weather};
pub use load::Load;
pub use log::{is_logged, last_line};
pub use members::{Members, Wish};
pub use namespaces::{Apart, Namespaces};
pub use places::fail_points;
pub use record_store::{RecordStore, StoreKind};
pub use scrape::Scrape;
pub use site::Site;
pub use stalls::Stalls;
pub use verify::{Found, check_guard, verify, verify_all};

/// Flags with the block times and Raft timing for a cluster on a fast local network.
pub const TIMES: [&str; 10] = [
    "--evnode.node.block_time",
    "100ms",
    "--evnode.da.block_time",
    "1s",
    "--raft.heartbeat_interval",
    "50ms",
    "--raft.election_timeout_min",
    "150ms",
    "--raft.election_timeout_max",
    "250ms",
];

/// Timeout for events that must happen. It is generous enough for slow machines, and only failing tests wait
/// this long.
pub const PATIENCE: Duration = Duration::from_secs(180);

/// Sleeps between two polls of a wait that may last [`PATIENCE`] and ends at `deadline`.
///
/// The pause is a tenth of the wait so far, within bounds, because each poll takes CPU time from the nodes.
pub async fn poll_pause(deadline: Instant) {
    let waited = PATIENCE.saturating_sub(deadline.saturating_duration_since(Instant::now()));
    sleep((waited / 10).clamp(Duration::from_millis(10), Duration::from_millis(100))).await;
}

/// Environment variables with long Raft timeouts, which prevent spurious elections on a busy machine.
pub const CALM: [(&str, &str); 3] = [
    ("BATON_RAFT_HEARTBEAT_INTERVAL", "150ms"),
    ("BATON_RAFT_ELECTION_TIMEOUT_MIN", "700ms"),
    ("BATON_RAFT_ELECTION_TIMEOUT_MAX", "1400ms"),
];

/// The settings of `CALM` as command-line flags.
pub const CALM_FLAGS: [&str; 6] = [
    "--raft.heartbeat_interval",
    "150ms",
    "--raft.election_timeout_min",
    "700ms",
    "--raft.election_timeout_max",
    "1400ms",
];

/// Longest time that tests allow between two blocks. Time in which the whole machine stalls is not counted.
/// The typical time between blocks is far shorter, and the long-running tests report it.
pub const COARSE: Duration = Duration::from_secs(5);
