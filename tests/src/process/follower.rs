//! Runs a full or light node as a real process.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_base::home::{Home, open_options};
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use baton_ports::key::FileKey;
use baton_ports::signer::files::{self, Overwrite};
use baton_storage::Store;
use baton_transport::p2p::node_key;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::Instant;

use super::child::{Child, baton, free_ports};
use super::da_scan::NAMESPACES;
use super::footprint::Footprint;
use super::scrape::Scrape;
use super::{PATIENCE, poll_pause};

/// A full or light node: its home directory and, while it runs, its process.
#[derive(Debug)]
pub struct Follower {
    directory: Option<TempDir>,
    pub home: Home,
    child: Option<Child>,
    program: PathBuf,
    port: u16,
    flags: Vec<String>,
    http: reqwest::Client,
}

impl Follower {
    /// Initialises a home directory with `baton init`, using `genesis` and the DA namespaces of test chains.
    /// `flags` apply to every start.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    pub async fn new(genesis: &Path, da_url: &str, flags: &[&str]) -> Self {
        Self::run_by(&baton(), genesis, da_url, flags).await
    }

    /// Like [`Follower::new`], but `program` initialises and runs the node instead of the binary under test.
    pub async fn run_by(program: &Path, genesis: &Path, da_url: &str, flags: &[&str]) -> Self {
        Self::init(
            program,
            genesis,
            &[
                ("--da.address", da_url),
                ("--da.namespace", NAMESPACES[0]),
                ("--da.data_namespace", NAMESPACES[1]),
            ],
            flags,
        )
        .await
    }

    /// Like [`Follower::new`], but `place` supplies the flags that locate the chain, such as DA namespaces or
    /// peers.
    pub async fn of(genesis: &Path, place: &[(&str, &str)], flags: &[&str]) -> Self {
        Self::init(&baton(), genesis, place, flags).await
    }

    /// Like [`Follower::of`], but `program` initialises and runs the node.
    pub async fn init(program: &Path, genesis: &Path, place: &[(&str, &str)], flags: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let place = place.iter().flat_map(|(name, value)| [(*name).to_owned(), (*value).to_owned()]);
        let follower = Self {
            home: Home::new(directory.path().join("node")),
            child: None,
            program: program.to_owned(),
            port: free_ports(3),
            flags: place.chain(flags.iter().map(|flag| (*flag).to_owned())).collect(),
            http: baton_ports::http::bare().timeout(Duration::from_secs(5)).build().expect("a client"),
            directory: Some(directory),
        };
        let mut init = follower.args("init");
        init.extend(["--genesis".to_owned(), genesis.display().to_string()]);
        let init = Child::of(program, "init", &init, &[], &follower.log()).ended(PATIENCE).await;
        assert!(init.is_some_and(|status| status.success()), "{}", follower.tail());
        assert!(!follower.home.signer().exists(), "a node that follows has no key");
        follower
    }

    fn args(&self, command: &str) -> Vec<String> {
        let address = |offset| SocketAddr::from((Ipv4Addr::LOCALHOST, self.port + offset)).to_string();
        let flags = [
            ("--home", self.home.root().display().to_string()),
            ("--evnode.p2p.listen_address", self.listens()),
            ("--evnode.rpc.address", address(0)),
            ("--kv-endpoint", address(1)),
        ];
        let flags = flags.into_iter().flat_map(|(name, value)| [name.to_owned(), value]);
        let flags = flags.chain(["--node.aggregator=false".to_owned()]);
        std::iter::once(command.to_owned()).chain(flags).chain(self.flags.iter().cloned()).collect()
    }

    fn listens(&self) -> String {
        format!("/ip4/127.0.0.1/tcp/{}", self.port + 2)
    }

    /// Returns the node's peer-to-peer multiaddress. The node need not be running.
    #[must_use]
    pub fn peer_address(&self) -> String {
        let path = self.home.node_key();
        if !path.exists() {
            let json = node_key::encode(&FileKey::from_seed(&rand::random()));
            files::write_private(&path, &json, Overwrite::Refuse).expect("the home can be written");
        }
        let key = node_key::decode(&std::fs::read(path).expect("the key exists")).expect("the key is valid");
        format!("{}/p2p/{}", self.listens(), baton_transport::p2p::peer_id(&key))
    }

    /// Returns the path of the log file. Every run appends to it.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.directory.as_ref().expect("there is one until the end").path().join("log")
    }

    /// Returns the last lines of the log.
    #[must_use]
    pub fn tail(&self) -> String {
        let log = fs::read(self.log()).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    /// Starts the node without waiting for it to become ready.
    pub fn start(&mut self) {
        self.start_with(&[]);
    }

    /// Like [`Follower::start`], with additional environment variables.
    pub fn start_with(&mut self, env: &[(&str, String)]) {
        assert!(self.child.is_none(), "it runs");
        self.child = Some(Child::of(&self.program, "follower", &self.args("start"), env, &self.log()));
    }

    /// Starts the node, and expects it to refuse its configuration with exit code 78. `flags` override the
    /// node's usual flags. Returns the last lines of the log.
    ///
    /// Each flag must be a single argument, such as `--name=value`.
    pub async fn refused(&self, flags: &[&str]) -> String {
        assert!(self.child.is_none(), "it runs");
        let name = |flag: &str| flag.split('=').next().map(str::to_owned);
        let mut args = self.args("start");
        args.retain(|arg| !flags.iter().any(|flag| name(flag) == name(arg)));
        args.extend(flags.iter().map(|flag| (*flag).to_owned()));
        let ended = Child::of(&self.program, "follower", &args, &[], &self.log()).ended(PATIENCE).await;
        assert_eq!(ended.and_then(|status| status.code()), Some(78), "{}", self.tail());
        self.tail()
    }

    /// Returns the resource usage of the node's process.
    #[must_use]
    pub fn footprint(&self) -> Footprint {
        Footprint::of(self.child.as_ref().expect("it runs").pid())
    }

    /// Kills the node with SIGKILL.
    pub async fn kill(&mut self) {
        self.child.take().expect("it runs").kill().await;
    }

    /// Sends SIGTERM and expects exit code 0.
    pub async fn terminate(&mut self) {
        let code = self.child.take().expect("it runs").terminate().await;
        assert_eq!(code, Some(0), "{}", self.tail());
    }

    /// Waits for the node to exit. Returns its exit code, or `None` if a signal killed it.
    pub async fn ended(&mut self) -> Option<i32> {
        let ended = self.child.as_mut().expect("it runs").ended(PATIENCE).await;
        let ended = ended.unwrap_or_else(|| panic!("it does not end:\n{}", self.tail()));
        self.child = None;
        ended.code()
    }

    /// Returns the base URL for RPC, health, status, metrics and the web page.
    #[must_use]
    pub fn rpc_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Fetches `path` from the RPC port as JSON.
    pub async fn get(&self, path: &str) -> Option<Value> {
        let url = format!("http://127.0.0.1:{}{path}", self.port);
        self.http.get(url).send().await.ok()?.json().await.ok()
    }

    /// Returns the node's `/status`, or null if the node does not respond.
    pub async fn status(&self) -> Value {
        self.get("/status").await.unwrap_or_default()
    }

    /// Calls a `StoreService` method with Connect JSON.
    pub async fn store_service(&self, method: &str, request: &Value) -> Value {
        let url = format!("http://127.0.0.1:{}/evnode.v1.StoreService/{method}", self.port);
        let answer = self.http.post(url).json(request).send().await.expect("it answers");
        answer.json().await.expect("the answer is JSON")
    }

    /// Fetches `path` from the key-value app. Returns the status code and body.
    pub async fn kv(&self, path: &str) -> (u16, String) {
        let url = format!("http://127.0.0.1:{}{path}", self.port + 1);
        let answer = self.http.get(url).send().await.expect("it answers");
        (answer.status().as_u16(), answer.text().await.unwrap_or_default())
    }

    /// Posts a transaction. Returns the status code and body.
    pub async fn post(&self, tx: &str) -> (u16, String) {
        let url = format!("http://127.0.0.1:{}/tx", self.port + 1);
        let answer = self.http.post(url).body(tx.to_owned()).send().await.expect("it answers");
        (answer.status().as_u16(), answer.text().await.unwrap_or_default())
    }

    /// Returns the reason why the node is not ready, or an empty string if it is ready.
    pub async fn unready(&self) -> String {
        let ready = self.http.get(format!("http://127.0.0.1:{}/health/ready", self.port)).send().await;
        match ready {
            Ok(ready) if ready.status().is_success() => String::new(),
            Ok(ready) => ready.text().await.unwrap_or_default(),
            Err(error) => error.to_string(),
        }
    }

    /// Returns the body of `/metrics`.
    pub async fn metrics(&self) -> String {
        let answer = self.http.get(format!("http://127.0.0.1:{}/metrics", self.port)).send().await;
        answer.expect("it answers").text().await.expect("metrics are text")
    }

    /// Returns the number of forced transactions that are missing from the chain according to the node.
    pub async fn left_out(&self) -> Option<f64> {
        let scrape = Scrape::parse(&self.metrics().await);
        let scrape = scrape.unwrap_or_else(|wrong| panic!("/metrics is not valid: {wrong}"));
        scrape.value("evnode_sequencer_forced_inclusion_txs_malicious_total")
    }

    /// Waits until the block at `height` is executed and included.
    pub async fn reach(&self, height: u64) {
        self.until("a height, executed and included", || async {
            let status = self.status().await;
            status["follow"]["executed"].as_u64().is_some_and(|executed| executed >= height)
                && status["da"]["included"].as_u64().is_some_and(|included| included >= height)
        })
        .await;
    }

    /// Waits until the block at `height` is executed. The block need not be included.
    pub async fn execute(&self, height: u64) {
        self.until("a height, executed", || async {
            self.status().await["follow"]["executed"].as_u64().is_some_and(|executed| executed >= height)
        })
        .await;
    }

    /// Waits until `holds` returns `true`.
    pub async fn until<F: Future<Output = bool>>(&self, what: &str, holds: impl Fn() -> F) {
        let deadline = Instant::now() + PATIENCE;
        while !holds().await {
            assert!(Instant::now() < deadline, "waited {PATIENCE:?} for {what}:\n{}", self.tail());
            poll_pause(deadline).await;
        }
    }

    /// Returns the height and hash of every stored header. The node must be stopped.
    #[must_use]
    pub fn hashes(&self) -> Vec<(Height, Hash)> {
        assert!(self.child.is_none(), "it runs");
        let genesis = baton_base::genesis::load(&self.home.genesis()).expect("init took it over");
        hashes(&self.home, &genesis)
    }
}

/// Returns the height and hash of every header in a stopped node's store.
///
/// # Panics
///
/// Panics if the store cannot be opened, or lacks a header or body.
#[must_use]
pub fn hashes(home: &Home, genesis: &Genesis) -> Vec<(Height, Hash)> {
    let store = Store::open(open_options(home, genesis)).expect("the store opens");
    let reader = store.reader();
    let all = (genesis.initial_height.0..=reader.tip().height.0).map(Height).map(|height| {
        let block = reader.block(height).expect("readable").expect("no gap");
        (height, block.hash())
    });
    let all = all.collect();
    store.close();
    all
}

impl Drop for Follower {
    /// Keeps the files of a failed test for inspection.
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Some(directory) = self.directory.take()
        {
            eprintln!("kept {}", directory.keep().display());
        }
    }
}
