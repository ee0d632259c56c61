//! Observes the running nodes of one system.

use std::fs;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use baton_benches::place;
use tempfile::TempDir;

use crate::client::{self, Connection};
use crate::genesis::Genesis;
use crate::options::{Options, System};
use crate::process::{self, Process, until};
use crate::rpc::Rpc;
use crate::site::Site;
use crate::threads::Threads;

pub const BLOCKS_OF_100_MS: &str = "--node.block_time 100ms";
/// Timeout for background work, such as compaction and indexing.
pub const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(3_600);

pub struct Node {
    /// `host:port` of Ethereum's JSON-RPC.
    pub eth: String,
    /// `host:port` of Baton's RPC.
    pub rpc: Option<String>,
    pub process: Process,
}

impl Node {
    pub fn pid(&self) -> u32 {
        self.process.0.id()
    }
}

/// The DA server of a Baton system.
pub struct Da {
    /// `host:port`.
    pub address: String,
    pub _process: Process,
}

/// CPU time per request to a network, in µs.
#[derive(Clone, Copy, Default)]
pub struct Cost {
    /// The sum of all nodes.
    pub total: f64,
    /// The busiest node, which limits a cluster with one machine per member.
    pub busiest: f64,
}

pub struct Network {
    /// The nodes. The first one was the leader when the network became ready.
    pub nodes: Vec<Node>,
    da: Option<Da>,
    log: PathBuf,
    directory: Option<TempDir>,
}

impl Network {
    /// Waits until every node serves JSON-RPC.
    pub fn new(nodes: Vec<Node>, da: Option<Da>, log: PathBuf) -> Self {
        let mut network = Self { nodes, da, log, directory: None };
        for node in &mut network.nodes {
            until("JSON-RPC", || {
                assert!(node.process.runs(), "a node ended during its start");
                Rpc::to(&node.eth).height().is_some()
            });
        }
        network
    }

    /// Starts a new chain in a temporary directory.
    pub fn temporary(options: &Options, system: &System, genesis: &Genesis, flags: &str) -> Self {
        let directory = place::directory();
        let site = Site { options, system, directory: directory.path() };
        site.init(&genesis.file(), flags);
        let mut network = site.start("");
        network.directory = Some(directory);
        network
    }

    /// Waits until every member is ready and DA has the first block, and moves the leader to the front.
    pub fn await_ready(&mut self) {
        for rpc in self.nodes.iter().flat_map(|node| &node.rpc) {
            until("readiness", || client::get(rpc, "/health/ready").starts_with("READY"));
        }
        if self.nodes.len() > 1 {
            // The leader activates quorum acknowledgements after the other members' status reports.
            sleep(Duration::from_secs(1));
            until("a leader", || self.leader().map(|leader| self.nodes.swap(0, leader)).is_some());
        }
        // A new leader posts at once. Waiting for later blocks would take a whole batching delay.
        self.await_included(self.height().min(1));
    }

    fn leader(&self) -> Option<usize> {
        self.nodes
            .iter()
            .flat_map(|node| &node.rpc)
            .position(|rpc| client::json(rpc, "/raft/node")["is_leader"] == true)
    }

    pub fn da_address(&self) -> &str {
        &self.da.as_ref().expect("the system has a DA server").address
    }

    /// Returns the id of the first node in the peer-to-peer network.
    pub fn peer_id(&self) -> String {
        let rpc = self.nodes[0].rpc.as_ref().expect("Baton has an RPC address");
        let reply =
            Connection::to(rpc).expect("the node listens").call_service("P2PService", "GetNetInfo", "{}");
        reply["netInfo"]["id"].as_str().expect("the node has a peer id").to_owned()
    }

    /// Waits until DA has included all current blocks, which takes up to one batching delay.
    pub fn await_da(&self) {
        self.await_included(self.height());
    }

    fn await_included(&self, height: u64) {
        if let Some(rpc) = &self.nodes[0].rpc {
            until("DA", || {
                sleep(Duration::from_millis(100));
                client::json(rpc, "/status")["da"]["included"].as_u64() >= Some(height)
            });
        }
    }

    /// Waits for a second in which the nodes use less than a tenth of a core.
    pub fn await_quiet(&self) {
        self.await_quiet_threads("");
    }

    /// Like `await_quiet`, but counts only RocksDB's threads, for nodes that keep producing blocks.
    pub fn await_compaction(&self) {
        self.await_quiet_threads("rocksdb");
    }

    fn await_quiet_threads(&self, prefix: &str) {
        let since = Instant::now();
        loop {
            let before = self.threads();
            sleep(Duration::from_secs(1));
            if self.threads_since(&before).iter().map(|node| node.total_of(prefix)).sum::<f64>() < 100_000.0 {
                return;
            }
            assert!(since.elapsed() < BACKGROUND_TIMEOUT, "the nodes stay busy without load");
        }
    }

    /// Waits until every node has executed a block.
    pub fn await_executed(&self, height: u64) {
        for mut rpc in self.nodes.iter().map(|node| Rpc::to(&node.eth)) {
            until("execution on every node", || rpc.height() >= Some(height));
        }
    }

    pub fn check_agreement(&self, height: u64) {
        for node in &self.nodes[1..] {
            assert_eq!(Rpc::to(&node.eth).block_hash(height), self.client(0).block_hash(height));
        }
    }

    /// Returns a client of a node. `number` wraps around, which spreads connections evenly.
    pub fn client(&self, number: usize) -> Rpc {
        Rpc::to(&self.nodes[number % self.nodes.len()].eth)
    }

    pub fn height(&self) -> u64 {
        let mut height = 0;
        until("the height", || self.client(0).height().map(|reported| height = reported).is_some());
        height
    }

    /// Returns the total CPU time of the nodes, excluding the DA server.
    pub fn cpu(&self) -> Duration {
        self.cpu_of_each().into_iter().sum()
    }

    pub fn cpu_of_each(&self) -> Vec<Duration> {
        self.nodes.iter().map(|node| process::cpu(node.pid())).collect()
    }

    /// Returns the CPU time since an earlier [`Self::cpu_of_each`], divided by the number of `requests`.
    pub fn cost_since(&self, earlier: &[Duration], requests: f64) -> Cost {
        let mut cost = Cost::default();
        for (now, earlier) in self.cpu_of_each().into_iter().zip(earlier) {
            let micros = (now - *earlier).as_secs_f64() * 1e6 / requests;
            cost.total += micros;
            cost.busiest = cost.busiest.max(micros);
        }
        cost
    }

    pub fn threads(&self) -> Vec<Threads> {
        self.nodes.iter().map(|node| Threads::of(node.pid())).collect()
    }

    pub fn threads_since(&self, earlier: &[Threads]) -> Vec<Threads> {
        self.threads().into_iter().zip(earlier).map(|(now, earlier)| now.since(earlier)).collect()
    }

    /// Returns the time from each block to its successor in ms, from Baton's headers. Returns `None` for
    /// geth, whose headers have whole seconds.
    pub fn intervals(&self, blocks: &RangeInclusive<u64>) -> Option<Vec<f64>> {
        let mut store = Connection::to(self.nodes[0].rpc.as_ref()?).expect("the node listens");
        let mut nanos: Vec<u64> = vec![];
        for height in *blocks.start()..=blocks.end() + 1 {
            until("a signed block", || {
                let reply = store.call("GetBlock", &format!(r#"{{"height":{height}}}"#));
                let time = reply["block"]["header"]["header"]["time"].as_str();
                time.map(|time| nanos.push(time.parse().expect("a time is a number"))).is_some()
            });
        }
        Some(nanos.windows(2).map(|pair| (pair[1] - pair[0]) as f64 / 1e6).collect())
    }

    /// Stops the nodes cleanly, so that their stores can be kept.
    pub fn stop(mut self) {
        self.nodes.clear();
    }
}

/// Kills the nodes. After a failed measurement, it prints the end of their log.
impl Drop for Network {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = fs::read_to_string(&self.log).unwrap_or_default();
            log.lines().skip(log.lines().count().saturating_sub(20)).for_each(|line| eprintln!("{line}"));
        } else if self.nodes.len() > 1 && self.leader() != Some(0) {
            println!("The leader changed during a run.\n");
        }
        // An instrumented program writes its profile only at a clean stop.
        if std::env::var_os("LLVM_PROFILE_FILE").is_none() {
            for node in &mut self.nodes {
                node.process.kill();
            }
        }
    }
}
