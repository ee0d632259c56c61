//! Runs ev-node's own binaries for interoperability tests.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::child::{Child, free_ports};

/// Environment variable with the path of ev-node's `testapp`.
pub const EVNODE: &str = "BATON_EVNODE";

/// An ev-node instance: its home directory and, while it runs, its process.
#[derive(Debug)]
pub struct EvNode {
    directory: Option<TempDir>,
    program: PathBuf,
    child: Option<Child>,
    port: u16,
    aggregator: bool,
    flags: Vec<String>,
    http: reqwest::Client,
}

impl EvNode {
    /// Returns the path of ev-node's `testapp`, or `None` if it is not available.
    #[must_use]
    pub fn program() -> Option<PathBuf> {
        std::env::var_os(EVNODE).map(PathBuf::from).filter(|path| path.exists())
    }

    /// Returns the path of ev-node's EVM binary (`apps/evm`) from `BATON_EVNODE_EVM`.
    #[must_use]
    pub fn evm_program() -> Option<PathBuf> {
        std::env::var_os("BATON_EVNODE_EVM").map(PathBuf::from).filter(|path| path.exists())
    }

    /// Initialises the home directory of an aggregator for a new chain. An aggregator is ev-node's sequencer.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    pub async fn aggregator(program: &Path, flags: &[&str]) -> Self {
        Self::make(program, None, flags).await
    }

    /// Initialises the home directory of a full node for the chain with this genesis.
    pub async fn full(program: &Path, genesis: &Path, flags: &[&str]) -> Self {
        Self::make(program, Some(genesis), flags).await
    }

    async fn make(program: &Path, genesis: Option<&Path>, flags: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let passphrase = directory.path().join("passphrase");
        fs::write(&passphrase, "a passphrase for tests\n").expect("it can be written");
        // Make the file private. Baton also reads it, and refuses a secret that other users can read.
        fs::set_permissions(&passphrase, fs::Permissions::from_mode(0o600)).expect("it is ours");
        let node = Self {
            program: program.to_owned(),
            child: None,
            port: free_ports(3),
            aggregator: genesis.is_none(),
            flags: flags.iter().map(|flag| (*flag).to_owned()).collect(),
            http: baton_ports::http::bare().timeout(Duration::from_secs(5)).build().expect("a client"),
            directory: Some(directory),
        };
        let mut init = vec!["init".to_owned(), "--home".to_owned(), node.home().display().to_string()];
        if node.aggregator {
            init.extend(node.key_flags());
        }
        let made =
            Child::of(program, "testapp init", &init, &[], &node.log()).ended(Duration::from_secs(30)).await;
        assert!(made.is_some_and(|status| status.success()), "{}", node.tail());
        if let Some(genesis) = genesis {
            let text = fs::read_to_string(genesis).expect("the chain has a genesis");
            // A home that was made without a DA node has this value. ev-node would request DA height 0 forever,
            // which Celestia refuses.
            let text = text.replace(r#""da_start_height": 0"#, r#""da_start_height": 1"#);
            fs::write(node.genesis(), text).expect("a full node takes the chain's genesis over");
        }
        node
    }

    fn key_flags(&self) -> [String; 3] {
        let passphrase = self.passphrase().display().to_string();
        ["--evnode.node.aggregator".to_owned(), "--evnode.signer.passphrase_file".to_owned(), passphrase]
    }

    fn root(&self) -> &Path {
        self.directory.as_ref().expect("there is one until the end").path()
    }

    #[must_use]
    pub fn home(&self) -> PathBuf {
        self.root().join("node")
    }

    /// Returns the path of the key's passphrase file.
    #[must_use]
    pub fn passphrase(&self) -> PathBuf {
        self.root().join("passphrase")
    }

    #[must_use]
    pub fn genesis(&self) -> PathBuf {
        self.home().join("config/genesis.json")
    }

    /// Returns the path of the log file. Every run appends to it.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.root().join("log")
    }

    /// Returns the last lines of the log.
    #[must_use]
    pub fn tail(&self) -> String {
        let lines = self.lines();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    /// Starts the node and waits until its RPC server responds.
    pub async fn start(&mut self) {
        self.start_with(&[]).await;
    }

    /// Like [`EvNode::start`], with additional flags for this run.
    pub async fn start_with(&mut self, flags: &[&str]) {
        let address = |offset| SocketAddr::from((Ipv4Addr::LOCALHOST, self.port + offset)).to_string();
        let mut args = vec![
            "start".to_owned(),
            "--home".to_owned(),
            self.home().display().to_string(),
            "--evnode.rpc.address".to_owned(),
            address(0),
            "--evnode.p2p.listen_address".to_owned(),
            format!("/ip4/127.0.0.1/tcp/{}", self.port + 2),
        ];
        if self.aggregator {
            args.extend(self.key_flags());
            // The EVM app has no key-value endpoint. It takes transactions from the Ethereum client.
            if !self.flags.iter().any(|flag| flag == "--evm.eth-url") {
                args.extend(["--kv-endpoint".to_owned(), address(1)]);
            }
        }
        args.extend(self.flags.iter().cloned());
        args.extend(flags.iter().map(|flag| (*flag).to_owned()));
        self.child = Some(Child::of(&self.program, "testapp", &args, &[], &self.log()));
        let live = format!("http://{}/health/live", address(0));
        self.until("its RPC", || async { self.http.get(&live).send().await.is_ok() }).await;
    }

    /// Sends SIGTERM and waits for the node to exit.
    ///
    /// The exit code is ignored, because a full node exits with an error if it is stopped while waiting for
    /// peers.
    pub async fn stop(&mut self) {
        let _ = self.child.take().expect("it runs").terminate().await;
    }

    /// Kills the node with SIGKILL.
    pub async fn kill(&mut self) {
        self.child.take().expect("it runs").kill().await;
    }

    /// Posts a transaction.
    pub async fn post(&self, tx: &str) {
        let url = format!("http://127.0.0.1:{}/tx", self.port + 1);
        let answer = self.http.post(url).body(tx.to_owned()).send().await.expect("it answers");
        assert_eq!(answer.status().as_u16(), 202, "{tx}");
    }

    /// Calls a `StoreService` method with Connect JSON. Returns null if the node does not respond.
    pub async fn store_service(&self, method: &str, request: &Value) -> Value {
        let url = format!("http://127.0.0.1:{}/evnode.v1.StoreService/{method}", self.port);
        match self.http.post(url).json(request).send().await {
            Ok(answer) => answer.json().await.unwrap_or_default(),
            Err(_) => Value::Null,
        }
    }

    /// Returns the node's peer-to-peer multiaddress.
    pub async fn peer_address(&self) -> String {
        let rpc = SocketAddr::from((Ipv4Addr::LOCALHOST, self.port));
        peer_address(&self.http, &format!("http://{rpc}")).await
    }

    /// Returns the error lines of the log.
    #[must_use]
    pub fn errors(&self) -> Vec<String> {
        self.lines().into_iter().filter(|line| line.contains(" ERR ")).collect()
    }

    /// Returns the log lines without colour codes, which ev-node writes even to files.
    fn lines(&self) -> Vec<String> {
        let log = fs::read(self.log()).unwrap_or_default();
        String::from_utf8_lossy(&log).lines().map(without_colours).collect()
    }

    /// Returns the height of the node's latest block.
    pub async fn height(&self) -> u64 {
        let newest = self.store_service("GetBlock", &json!({"height": "0"})).await;
        let height = newest["block"]["header"]["header"]["height"].as_str();
        height.and_then(|height| height.parse().ok()).unwrap_or(0)
    }

    /// Fetches the block at `height` as JSON.
    pub async fn block(&self, height: u64) -> Value {
        self.store_service("GetBlock", &json!({"height": height.to_string()})).await["block"].clone()
    }

    /// Waits up to two minutes until `holds` returns `true`.
    pub async fn until<F: Future<Output = bool>>(&self, what: &str, holds: impl Fn() -> F) {
        let deadline = Instant::now() + Duration::from_secs(120);
        while !holds().await {
            assert!(Instant::now() < deadline, "waited two minutes for {what}:\n{}", self.tail());
            sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Removes ANSI colour codes from a line.
fn without_colours(line: &str) -> String {
    let mut parts = line.split("\u{1b}[");
    let first = parts.next().unwrap_or_default().to_owned();
    // Each escape sequence ends with `m`.
    let rest = parts.map(|part| part.split_once('m').map_or(part, |(_, text)| text));
    std::iter::once(first.as_str()).chain(rest).collect()
}

/// Fetches a node's multiaddress, including the peer ID, from its `P2PService`. Works for both Baton and
/// ev-node.
///
/// # Panics
///
/// Panics if the node does not respond or has no listen address.
pub async fn peer_address(http: &reqwest::Client, rpc: &str) -> String {
    let url = format!("{rpc}/evnode.v1.P2PService/GetNetInfo");
    let answer = http.post(url).json(&json!({})).send().await.expect("it answers");
    let info: Value = answer.json().await.expect("the answer is JSON");
    let address = info["netInfo"]["listenAddresses"][0].as_str().expect("it listens");
    if address.contains("/p2p/") {
        address.to_owned()
    } else {
        format!("{address}/p2p/{}", info["netInfo"]["id"].as_str().expect("it has an id"))
    }
}

impl Drop for EvNode {
    /// Keeps the files of a failed test for inspection.
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Some(directory) = self.directory.take()
        {
            eprintln!("kept {}", directory.keep().display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ansi_colour_codes_are_removed_from_a_log_line() {
        let line = "\u{1b}[90m8:36PM\u{1b}[0m \u{1b}[31mERR\u{1b}[0m no \u{1b}[36mcomponent=\u{1b}[0mmain";
        assert_eq!(without_colours(line), "8:36PM ERR no component=main");
    }
}
