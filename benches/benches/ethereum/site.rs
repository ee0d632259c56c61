//! Creates the homes of a system's nodes in a directory, and starts the nodes.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::Value;

use crate::genesis::GAS_LIMIT;
use crate::network::{Da, Network, Node};
use crate::options::{Kind, Options, System};
use crate::process::{self, Process};

/// Number of ports, from `FIRST_PORT` on.
const PORTS: u64 = 1_000;
/// Celestia's block time. With it, `baton init` writes the batching of a production chain.
const DA_BLOCK_TIME: &str = "2600ms";

/// The files of a system under test.
pub struct Site<'a> {
    pub options: &'a Options,
    pub system: &'a System,
    pub directory: &'a Path,
}

impl Site<'_> {
    pub fn home(&self, node: usize) -> PathBuf {
        self.directory.join(format!("node{node}"))
    }

    pub fn log(&self) -> PathBuf {
        self.directory.join("log")
    }

    fn free_port(&self) -> u16 {
        static TRIED: AtomicU64 = AtomicU64::new(0);
        // Concurrent benchmarks begin at different ports.
        let offset =
            |_| (u64::from(std::process::id()) * 101 + TRIED.fetch_add(1, Ordering::Relaxed)) % PORTS;
        let mut ports =
            (0..PORTS).map(offset).filter_map(|offset| u16::try_from(self.options.first_port + offset).ok());
        ports.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).expect("a port is free")
    }

    pub fn free_address(&self) -> String {
        format!("127.0.0.1:{}", self.free_port())
    }

    pub fn free_multiaddr(&self) -> String {
        format!("/ip4/127.0.0.1/tcp/{}", self.free_port())
    }

    /// Splits a command line into words, and replaces a leading `./` with the site's directory.
    fn words(&self, line: &str) -> Vec<String> {
        let resolve = |word: &str| match word.strip_prefix("./") {
            Some(path) => self.directory.join(path).display().to_string(),
            None => word.to_owned(),
        };
        line.split_whitespace().map(resolve).collect()
    }

    /// Runs the system's program to completion.
    pub fn run(&self, line: &str) {
        let words = self.words(line);
        process::run(
            &self.system.program,
            &self.log(),
            &words.iter().map(String::as_str).collect::<Vec<_>>(),
        );
    }

    fn spawn(&self, line: &str) -> Process {
        let words = self.words(line);
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        Process::start(&self.system.program, &self.log(), Stdio::null(), &words)
    }

    /// Creates the homes of a new chain, and returns the members' Raft addresses. `flags` apply to Baton only.
    pub fn init(&self, genesis: &Value, flags: &str) -> Vec<String> {
        for node in 0..self.system.nodes {
            let config = self.home(node).join("config");
            fs::create_dir_all(&config).expect("the directory is writable");
            fs::write(config.join("eth-genesis.json"), genesis.to_string()).expect("the disk has room");
        }
        let acknowledge = match self.system.kind {
            Kind::Geth => {
                self.run("init --datadir ./node0 ./node0/config/eth-genesis.json");
                return vec![];
            }
            // A baseline of 0.6.0 has another default.
            Kind::Quorum => "--sequencer.acknowledge quorum",
            Kind::One => "",
        };
        process::passphrase(self.directory);
        let addresses: Vec<String> = (0..self.system.nodes).map(|_| self.free_address()).collect();
        let peers: Vec<String> =
            addresses.iter().enumerate().map(|(node, address)| format!("node{node}@{address}")).collect();
        for (node, address) in addresses.iter().enumerate() {
            let role = match node {
                0 => "--chain_id bench",
                _ => "--member --genesis ./node0/config/genesis.json --signer-from ./node0/config",
            };
            let raft = format!(
                "--raft.enable --raft.tls.insecure_loopback --raft.node_id node{node} \
                 --raft.raft_addr {address} --raft.peers {}",
                peers.join(",")
            );
            self.run(&format!(
                "init --home ./node{node} {role} {} {acknowledge} --engine.kind evm --eth.min_tip 1 --insecure-fast-kdf \
                 --signer.passphrase_file ./passphrase --da.address http://{} --da.namespace bench \
                 --da.block_time {DA_BLOCK_TIME} --da.mempool_ttl 1 --p2p.listen_address= --kv.listen= \
                 {flags} {}",
                if peers.len() > 1 { &raft } else { "" },
                self.free_address(),
                self.options.init_flags
            ));
        }
        addresses
    }

    /// Creates and starts a full node beside a single node. It does not wait for the start.
    pub fn start_full_node(&self, flags: &str) -> Node {
        let config = self.home(1).join("config");
        fs::create_dir_all(&config).expect("the directory is writable");
        fs::copy(self.home(0).join("config/eth-genesis.json"), config.join("eth-genesis.json"))
            .expect("the disk has room");
        self.run(&format!(
            "init --home ./node1 --genesis ./node0/config/genesis.json --node.aggregator=false \
             --engine.kind evm --da.address http://{} --da.namespace bench --kv.listen=",
            self.free_address()
        ));
        let (eth, rpc) = (self.free_address(), self.free_address());
        let process = self.spawn(&format!(
            "start --home ./node1 --eth.address {eth} --rpc.address {rpc} \
             --p2p.listen_address {} {flags} {}",
            self.free_multiaddr(),
            self.options.start_flags
        ));
        Node { eth, rpc: Some(rpc), process }
    }

    /// Starts the system, and waits until it accepts transactions. `flags` apply to Baton only.
    pub fn start(&self, flags: &str) -> Network {
        if self.system.kind == Kind::Geth {
            // One second is geth's shortest period.
            let network = self.start_geth("--dev.period 1 --verbosity 2");
            // geth stays busy for seconds after its start, which must not count as work on transactions.
            network.await_quiet();
            return network;
        }
        self.start_each(&|_| flags.to_owned())
    }

    /// Like `start` for Baton, with the flags of each node by its number.
    pub fn start_each(&self, flags: &dyn Fn(usize) -> String) -> Network {
        let mut network = self.start_baton(flags, &[]);
        network.await_ready();
        network
    }

    /// Starts the system for reads of a stored chain. DA fails all requests, so Baton does not spend the
    /// measurement on posting the chain.
    pub fn start_for_reads(&self) -> Network {
        if self.system.kind == Kind::Geth {
            return self.start_geth("--dev.period 0 --history.logs 0");
        }
        // The stored settings lack this value, which `baton init` writes.
        let reads = if self.system.has_flag("start", "--rpc.reads") { "--rpc.reads consistent" } else { "" };
        let flags = format!(
            "{reads} --node.lazy_mode --node.lazy_block_interval 24h --eth.log_blocks {}",
            self.options.blocks
        );
        self.start_baton(&|_| flags.clone(), &["--error-rate", "1"])
    }

    fn start_baton(&self, flags: &dyn Fn(usize) -> String, da_flags: &[&str]) -> Network {
        let da = self.free_address();
        let server = Process::da(self.directory, &da, DA_BLOCK_TIME, da_flags);
        let start = |node: usize| {
            let flags = flags(node);
            let (eth, rpc) = (self.free_address(), self.free_address());
            let process = self.spawn(&format!(
                "start --home ./node{node} --signer.passphrase_file ./passphrase --da.address http://{da} \
                 --eth.address {eth} --rpc.address {rpc} {flags} {}",
                self.options.start_flags
            ));
            Node { eth, rpc: Some(rpc), process }
        };
        let nodes = (0..self.system.nodes).map(start).collect();
        Network::new(nodes, Some(Da { address: da, _process: server }), self.log())
    }

    pub fn start_geth(&self, flags: &str) -> Network {
        let eth = self.free_address();
        let (host, port) = eth.split_once(':').expect("an address has a port");
        let process = self.spawn(&format!(
            "--dev --datadir ./node0 --miner.gaslimit {GAS_LIMIT} --ipcdisable --nodiscover --maxpeers 0 \
             --nat none --http --http.addr {host} --http.port {port} --rpc.txfeecap 0 \
             --ws --ws.addr {host} --ws.port {port} \
             --txpool.accountslots 1000 --txpool.globalslots 100000 \
             --txpool.accountqueue 1000 --txpool.globalqueue 100000 {flags}"
        ));
        Network::new(vec![Node { eth, rpc: None, process }], None, self.log())
    }
}
