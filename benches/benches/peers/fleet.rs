//! Runs the nodes of a Baton or ev-node chain as local processes.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use baton_benches::place;
use jiff::Timestamp;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::client::{self, Connection, Stats};
use crate::ev_node::EvNode;
use crate::process::{self, Process, WAIT_TIMEOUT, baton, signal, until};

/// The base ports of Baton's devnet and of the ev-node cluster.
const PORTS: (u16, u16) = (28_300, 28_400);
/// Maximum number of start attempts. ev-node's testapp sometimes exits while its cluster is forming.
const MAX_STARTS: usize = 5;

/// The implementation under test.
pub enum Kind {
    Baton,
    /// ev-node's testapp, with `baton da` as its DA layer.
    EvNode(PathBuf),
}

pub struct Node {
    /// `host:port` of the key-value app.
    pub intake: String,
    pub rpc: String,
    pub pid: u32,
}

/// A chain's nodes and its DA layer.
pub struct Fleet {
    pub nodes: Vec<Node>,
    /// The child processes. For Baton: `baton devnet`, which stops its own nodes. For ev-node: the nodes and
    /// the DA server.
    started: Vec<Process>,
    home: TempDir,
}

impl Fleet {
    /// Starts a new chain and waits until it produces blocks.
    pub fn start(kind: &Kind, count: u16, block_time: &str) -> Self {
        for _ in 0..MAX_STARTS {
            let mut fleet = Self { nodes: vec![], started: vec![], home: place::directory() };
            match kind {
                Kind::Baton => fleet.start_baton(count, block_time),
                Kind::EvNode(program) => fleet.start_ev_node(program, count, block_time),
            }
            until("blocks", || fleet.stats().blocks > 3 || !fleet.is_whole());
            std::thread::sleep(Duration::from_secs(1));
            if fleet.is_whole() {
                return fleet;
            }
            assert!(matches!(kind, Kind::EvNode(_)), "a node of Baton ended during its start");
            eprintln!("a node of ev-node ended during its start: starting a new cluster");
        }
        panic!("ev-node failed to start {MAX_STARTS} times");
    }

    /// Returns whether all nodes are still running.
    pub fn is_whole(&self) -> bool {
        self.nodes.iter().all(|node| Path::new(&format!("/proc/{}/exe", node.pid)).exists())
    }

    fn start_baton(&mut self, count: u16, block_time: &str) {
        let (port, nodes) = (PORTS.0.to_string(), count.to_string());
        let place = self.home.path().join("net").display().to_string();
        let mut args = vec!["devnet", "--json", "--nodes", &nodes, "--block-time", block_time];
        args.extend(["--base-port", &port, "--home", &place, "--", "--log.level", "warn"]);
        let mut devnet = Process::start(&baton(), &self.home.path().join("log"), Stdio::piped(), &args);
        let mut lines = BufReader::new(devnet.0.stdout.take().expect("it is a pipe")).lines();
        while self.nodes.len() < usize::from(count) {
            let line = lines.next().expect("the devnet runs").expect("text");
            let line: Value = serde_json::from_str(&line).expect("the devnet prints JSON");
            if line["role"] == "node" {
                let pid = line["pid"].as_u64().and_then(|pid| pid.try_into().ok()).expect("a process id");
                let address = |name: &str| line[name].as_str().expect("a URL").replace("http://", "");
                self.nodes.push(Node { intake: address("kv"), rpc: address("rpc"), pid });
            }
        }
        // Drain the pipe: a full one would block the devnet.
        std::thread::spawn(move || lines.for_each(drop));
        self.started.push(devnet);
    }

    /// Starts ev-node's testapp as a Raft cluster, or as a single sequencer if `count` is 1.
    fn start_ev_node(&mut self, program: &Path, count: u16, block_time: &str) {
        let home = self.home.path();
        let (passphrase, da) = (process::passphrase(home), format!("127.0.0.1:{}", PORTS.1));
        let server = Process::da(home, &da, "1s", &[]);
        let place =
            |number: u16| EvNode { home: home.join(format!("node{number}")), port: PORTS.1 + 10 * number };
        let places: Vec<EvNode> = (1..=count).map(place).collect();
        for place in &places {
            place.init(program, &passphrase, &places[0]);
        }
        for place in &places {
            let process = place.start(program, &passphrase, &da, block_time, &places);
            self.nodes.push(Node { intake: place.address(1), rpc: place.address(2), pid: process.0.id() });
            self.started.push(process);
        }
        self.started.push(server);
    }

    /// Waits for a leader and returns its index in `nodes`.
    pub fn leader(&self) -> usize {
        let leads =
            |node: &Node| self.nodes.len() == 1 || client::json(&node.rpc, "/raft/node")["is_leader"] == true;
        let mut leader = None;
        until("a leader", || {
            leader = self.nodes.iter().position(leads);
            leader.is_some()
        });
        leader.expect("it was waited for")
    }

    /// Returns the counters of the most advanced node.
    pub fn stats(&self) -> Stats {
        let all = self.nodes.iter().map(|node| client::stats(&node.intake));
        all.max_by_key(|stats| (stats.executed, stats.blocks)).unwrap_or_default()
    }

    /// Returns the total CPU time of the nodes, excluding the DA server.
    pub fn cpu(&self) -> Duration {
        self.nodes.iter().map(|node| process::cpu(node.pid)).sum()
    }

    /// Kills a node and measures the failover. The measurement ends when another node has executed a block
    /// that was built after the kill. Blocks built by the killed leader do not count, even if they are
    /// executed later.
    pub fn kill(&self, victim: usize) -> Duration {
        let others = self.nodes.iter().filter(|node| node.pid != self.nodes[victim].pid);
        let mut others: Vec<Connection> =
            others.map(|node| Connection::to(&node.rpc).expect("the node listens")).collect();
        let since = Instant::now();
        signal(self.nodes[victim].pid, Signal::KILL);
        let killed_at = Timestamp::now();
        let has_new_block = |node: &mut Connection| {
            let state = node.call("GetState", "{}");
            state["state"]["lastBlockTime"].as_str().and_then(|time| time.parse().ok()) > Some(killed_at)
        };
        while !others.iter_mut().any(has_new_block) {
            assert!(since.elapsed() < WAIT_TIMEOUT, "no member takes over");
            std::thread::sleep(Duration::from_millis(1));
        }
        since.elapsed()
    }

    /// Like `kill`, but targets Baton's leader and then restarts it. Returns once every member is ready.
    pub fn kill_and_restart(&mut self) -> Duration {
        let leader = self.leader();
        let command = fs::read_to_string(format!("/proc/{}/cmdline", self.nodes[leader].pid));
        let command = command.expect("the leader runs");
        let took = self.kill(leader);
        let args: Vec<&str> = command.split_terminator('\0').skip(1).collect();
        let again = Process::start(&baton(), &self.home.path().join("restarted"), Stdio::null(), &args);
        self.nodes[leader].pid = again.0.id();
        self.started.insert(0, again);
        let is_ready = |node: &Node| client::get(&node.rpc, "/health/ready").starts_with("READY");
        until("every member to be ready", || self.nodes.iter().all(is_ready));
        took
    }
}

/// Kills the nodes. The chain is discarded, so a clean stop would only waste time.
impl Drop for Fleet {
    fn drop(&mut self) {
        for process in &mut self.started {
            if self.nodes.iter().any(|node| node.pid == process.0.id()) {
                process.kill();
            }
        }
    }
}
