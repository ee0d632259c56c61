//! Runs HAProxy with the unchanged `contrib/haproxy.cfg` in front of an Ethereum cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::PATIENCE;
use super::child::{Child, free_ports};
use super::eth::Eth;

const CONFIG: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../contrib/haproxy.cfg");

/// The variables from which the configuration takes the members' addresses.
const MEMBERS: [&str; 5] =
    ["BATON_MEMBER1", "BATON_MEMBER2", "BATON_MEMBER3", "BATON_MEMBER4", "BATON_MEMBER5"];

/// An HAProxy process, which is killed on drop.
#[derive(Debug)]
pub struct Haproxy {
    /// A client of the load-balanced URL.
    pub eth: Eth,
    child: Child,
    directory: TempDir,
}

impl Haproxy {
    /// Returns the path of HAProxy, or `None` if it is not installed.
    #[must_use]
    pub fn program() -> Option<PathBuf> {
        let places = std::env::var_os("PATH").unwrap_or_default();
        // Debian installs it outside the `PATH` of ordinary users.
        let places = std::env::split_paths(&places).chain([PathBuf::from("/usr/sbin")]);
        places.map(|place| place.join("haproxy")).find(|path| path.is_file())
    }

    /// Starts HAProxy in front of three to five members, and waits until a request passes.
    ///
    /// # Panics
    ///
    /// Panics if HAProxy ends, or no request passes in time.
    pub async fn start(program: &Path, members: &[Eth]) -> Self {
        assert!((3..=MEMBERS.len()).contains(&members.len()), "the configuration has three to five members");
        let (directory, eth) = (tempfile::tempdir().expect("a temporary directory"), Eth::new(free_ports(1)));
        let addresses = MEMBERS.into_iter().zip(members).chain([("BATON_LISTEN", &eth)]);
        let env: Vec<_> = addresses.map(|(name, eth)| (name, eth.server().to_string())).collect();
        let args = ["-db", "-f", CONFIG].map(str::to_owned);
        let child = Child::of(program, "haproxy", &args, &env, &directory.path().join("log"));
        let (mut proxy, deadline) = (Self { eth, child, directory }, Instant::now() + PATIENCE);
        while let Err(error) = proxy.eth.ask("eth_chainId", json!([])).await {
            let may_start = proxy.child.has_ended().is_none() && Instant::now() < deadline;
            assert!(may_start, "no request passes HAProxy: {error}\n{}", proxy.log());
            sleep(Duration::from_millis(50)).await;
        }
        proxy
    }

    /// Returns how often HAProxy has marked a member as down or up for web sockets. An even number means up.
    #[must_use]
    pub fn socket_state_changes(&self, member: usize) -> usize {
        // In the foreground, HAProxy also prints each change as a warning, without syslog's priority.
        let log: String = self.log().lines().filter(|line| line.starts_with('<')).collect();
        let count = |state| log.matches(&format!("Server sockets/member{} is {state}", member + 1)).count();
        count("DOWN") + count("UP")
    }

    /// Returns HAProxy's log, which records the members that went up and down.
    #[must_use]
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }
}
