//! Runs `baton` on the homes of one chain in a directory, for the parts `age` and `follow`.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::client;
use crate::process::{self, Process};

const FIRST_PORT: u16 = 25_600;
/// Timeout of a wait that may take longer on a longer chain.
const LONG_WAIT: Duration = Duration::from_secs(600);

/// A node. Its home is `./nodeN`.
#[derive(Clone, Copy)]
pub struct Node(pub u16);

impl Node {
    /// Returns the port for members or peers.
    pub fn port(self) -> u16 {
        FIRST_PORT + 2 * self.0
    }

    pub fn rpc(self) -> String {
        format!("127.0.0.1:{}", self.port() + 1)
    }

    /// Returns the flags that every node needs.
    pub fn flags(self) -> String {
        format!("--home ./node{} --rpc.address {} --kv.listen= --eth.address=", self.0, self.rpc())
    }

    /// Returns a field of `/status`, or `Null`.
    pub fn status(self, pointer: &str) -> Value {
        client::json(&self.rpc(), "/status").pointer(pointer).cloned().unwrap_or_default()
    }

    pub fn number(self, pointer: &str) -> u64 {
        self.status(pointer).as_u64().unwrap_or_default()
    }
}

pub fn da_address() -> String {
    format!("127.0.0.1:{FIRST_PORT}")
}

/// Returns the flags of a node that signs.
pub fn sequencer_flags() -> String {
    format!("--signer.passphrase_file ./passphrase --da.address http://{} --da.mempool_ttl 1", da_address())
}

pub struct Homes<'a> {
    pub program: &'a Path,
    pub directory: &'a Path,
}

impl Homes<'_> {
    /// Starts a command line. A word that begins with `./` is a path in the directory.
    pub fn start(&self, line: &str) -> Process {
        let resolve = |word: &str| match word.strip_prefix("./") {
            Some(path) => self.directory.join(path).display().to_string(),
            None => word.to_owned(),
        };
        let words: Vec<String> = line.split_whitespace().map(resolve).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        Process::start(self.program, &self.directory.join("log"), Stdio::null(), &words)
    }

    /// Runs a command line to completion.
    pub fn run(&self, line: &str) {
        assert!(self.start(line).0.wait().expect("it was started").success(), "{line}:\n{}", self.log_tail());
    }

    /// Creates the first home of a new chain.
    pub fn init(&self, node: Node, flags: &str) {
        process::passphrase(self.directory);
        self.run(&format!(
            "init {} {} --chain_id bench --insecure-fast-kdf --da.namespace bench --da.block_time 1s \
             --node.block_time 100ms --p2p.listen_address= {flags}",
            node.flags(),
            sequencer_flags()
        ));
    }

    /// Waits for a state of a running node. The pauses grow with the wait, and add at most 2 % to a long one.
    pub fn until(&self, node: &mut Process, what: &str, mut holds: impl FnMut() -> bool) {
        let since = Instant::now();
        while !holds() {
            assert!(
                node.runs() && since.elapsed() < LONG_WAIT,
                "waited in vain for {what}:\n{}",
                self.log_tail()
            );
            std::thread::sleep((since.elapsed() / 50).max(Duration::from_millis(5)));
        }
        eprintln!("{what}: {:.2?}", since.elapsed());
    }

    fn log_tail(&self) -> String {
        let log = fs::read_to_string(self.directory.join("log")).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }
}
