//! Runs a single node and its DA server as real processes.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io::Write};

use baton_base::home::Home;
use baton_messages::da::Namespace;
use baton_messages::genesis::Genesis;
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::Instant;

use super::child::{Child, baton, free_ports, init_env};
use super::da_scan::{self, NAMESPACES};
use super::scrape::Scrape;
use super::{PATIENCE, poll_pause};
use crate::client::Oracle;

/// A single-node test setup: the home directory, a DA server with its own storage, and the clients' records.
#[derive(Debug)]
pub struct Site {
    directory: Option<TempDir>,
    /// The node's home directory.
    pub home: Home,
    /// The replies that clients have received.
    pub oracle: Oracle,
    da: Option<Child>,
    is_da_strict: bool,
    port: u16,
    flags: Vec<String>,
    http: reqwest::Client,
}

impl Site {
    /// Initialises a home directory with `baton init` and starts the DA server. `flags` apply to every start
    /// of the node.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    pub async fn new(flags: &[&str]) -> Self {
        Self::made_with(flags, &[]).await
    }

    /// Like `new`, with additional flags that apply only to `baton init`.
    pub async fn made_with(flags: &[&str], of_init: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let root = directory.path();
        let passphrase = root.join("passphrase");
        let mut file = fs::OpenOptions::new();
        let file = file.write(true).create_new(true).mode(0o600).open(&passphrase);
        writeln!(file.expect("a new file"), "a passphrase for tests").expect("a line is written");
        let mut site = Self {
            home: Home::new(root.join("node")),
            oracle: Oracle::default(),
            da: None,
            is_da_strict: true,
            port: free_ports(3),
            flags: flags.iter().map(|flag| (*flag).to_owned()).collect(),
            http: baton_ports::http::bare().build().expect("an HTTP client"),
            directory: Some(directory),
        };
        let mut init = site.args("init");
        init.extend(["--insecure-fast-kdf", "--chain_id", "chaos"].map(str::to_owned));
        init.extend(of_init.iter().map(|&flag| flag.to_owned()));
        let init = Child::start("init", &init, &init_env(), &site.log()).ended(PATIENCE).await;
        assert!(init.is_some_and(|status| status.success()), "{}", site.tail());
        site.start_da(&[]).await;
        site
    }

    fn root(&self) -> &Path {
        self.directory.as_ref().expect("there is one until the end").path()
    }

    /// Returns the path of the node's log file. Every run appends to it.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.root().join("log")
    }

    /// Returns the last lines of the node's log.
    #[must_use]
    pub fn tail(&self) -> String {
        let log = fs::read(self.log()).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    fn args(&self, command: &str) -> Vec<String> {
        let root = self.root();
        let address = |offset| SocketAddr::from((Ipv4Addr::LOCALHOST, self.port + offset)).to_string();
        let flags = [
            ("--home", self.home.root().display().to_string()),
            ("--evnode.signer.passphrase_file", root.join("passphrase").display().to_string()),
            ("--evnode.da.address", self.da_url()),
            ("--evnode.da.namespace", NAMESPACES[0].to_owned()),
            ("--evnode.da.data_namespace", NAMESPACES[1].to_owned()),
            ("--evnode.da.mempool_ttl", "1".to_owned()),
            ("--evnode.p2p.listen_address", "/ip4/127.0.0.1/tcp/0".to_owned()),
            ("--evnode.rpc.address", address(1)),
            ("--kv-endpoint", address(2)),
        ];
        let flags = flags.into_iter().flat_map(|(name, value)| [name.to_owned(), value]);
        command.split(' ').map(str::to_owned).chain(flags).chain(self.flags.iter().cloned()).collect()
    }

    /// Simulates restoring a lost machine of which only the key survives. Deletes the store and the guard,
    /// then runs `baton init`. The node must be stopped.
    pub async fn restore(&self) {
        fs::remove_file(self.home.guard()).expect("there was a guard");
        self.lose_store().await;
    }

    /// Deletes the store and creates an empty one with `baton init`. The key and the guard remain. The node
    /// must be stopped.
    pub async fn lose_store(&self) {
        fs::remove_dir_all(self.home.data()).expect("there was a store");
        let catch_up = ["--node.catchup_timeout", "10s"];
        assert_eq!(self.command("init", &catch_up).await, Some(0), "{}", self.tail());
    }

    /// Runs a `baton` command on the stopped node's home directory, and returns the exit code. The output
    /// goes to the log.
    pub async fn command(&self, command: &str, words: &[&str]) -> Option<i32> {
        let mut args = self.args(command);
        args.extend(words.iter().map(|word| (*word).to_owned()));
        let ended = Child::start(command, &args, &[], &self.log()).ended(PATIENCE).await;
        ended.and_then(|status| status.code())
    }

    /// Fills the store with `blocks` generated blocks. Must be called before the node's first start.
    pub async fn generate(&self, blocks: u64, txs: u32, tx_bytes: u32) {
        let mut args = self.args("store generate");
        let numbers = [("--blocks", blocks), ("--txs", txs.into()), ("--tx-bytes", tx_bytes.into())];
        args.extend(numbers.into_iter().flat_map(|(name, value)| [name.to_owned(), value.to_string()]));
        let within = Duration::from_secs(600);
        let made = Child::start("store generate", &args, &[], &self.log()).ended(within).await;
        assert!(made.is_some_and(|status| status.success()), "{}", self.tail());
    }

    /// Returns the peer-to-peer multiaddress of the running node.
    pub async fn peer_address(&self) -> String {
        let url = format!("{}/evnode.v1.P2PService/GetNetInfo", self.rpc_url());
        let answer = self.http.post(url).json(&serde_json::json!({})).send().await.expect("it answers");
        let info: Value = answer.json().await.expect("the answer is JSON");
        info["netInfo"]["listenAddresses"][0].as_str().expect("it listens").to_owned()
    }

    /// Starts the DA server on its existing data, with additional flags.
    pub async fn start_da(&mut self, flags: &[&str]) {
        let home = self.root().join("da");
        let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, self.port)).to_string();
        let home = home.display().to_string();
        let args =
            [&["da", "--listen", &listen, "--home", &home], da_scan::mode(self.is_da_strict), flags].concat();
        let args: Vec<String> = args.into_iter().map(str::to_owned).collect();
        let da = Child::start("da", &args, &[], &self.root().join("da-log"));
        self.da = Some(da);
        let url = self.da_url();
        self.until("the DA server", || async { self.http.get(&url).send().await.is_ok() }).await;
    }

    /// Restarts the DA server without its strict mode: it makes a block for each submission, and one each second.
    ///
    /// The modes are different DA networks, so a node that has already started may refuse the new server.
    pub async fn with_lenient_da(mut self) -> Self {
        self.take_da().kill().await;
        self.is_da_strict = false;
        self.start_da(&[]).await;
        self
    }

    /// Takes the DA server's process, so that the caller can stop it.
    pub fn take_da(&mut self) -> Child {
        self.da.take().expect("it runs")
    }

    /// Returns the DA server's process.
    #[must_use]
    pub fn da(&self) -> &Child {
        self.da.as_ref().expect("it runs")
    }

    /// Fetches and parses the node's `/metrics`.
    pub async fn scrape(&self) -> Scrape {
        let answer =
            self.http.get(format!("{}/metrics", self.rpc_url())).send().await.expect("the node answers");
        let text = answer.text().await.expect("metrics are text");
        Scrape::parse(&text).unwrap_or_else(|wrong| panic!("/metrics is not valid: {wrong}"))
    }

    /// Returns the reason why the node is not ready, or an empty string if it is ready.
    pub async fn unready(&self) -> String {
        let ready = self.http.get(format!("{}/health/ready", self.rpc_url())).send().await;
        match ready {
            Ok(ready) if ready.status().is_success() => String::new(),
            Ok(ready) => ready.text().await.unwrap_or_default(),
            Err(error) => error.to_string(),
        }
    }

    /// Returns the height of the node's tip.
    pub async fn height(&self) -> u64 {
        let status = self.status().await.unwrap_or_default();
        status["tip"]["height"].as_u64().unwrap_or_default()
    }

    /// Posts a transaction. Returns the status code and body.
    pub async fn post(&self, tx: &str, wait: &str) -> (u16, String) {
        let url = format!("{}/tx?wait={wait}&timeout=5s", self.kv_url());
        let answer = self.http.post(url).body(tx.to_owned()).send().await.expect("the node answers");
        (answer.status().as_u16(), answer.text().await.unwrap_or_default())
    }

    /// Starts the node without waiting for it to become ready.
    #[must_use]
    pub fn start(&self, env: &[(&str, String)]) -> Child {
        Child::start("node", &self.args("start"), env, &self.log())
    }

    /// Starts the node with another `da.address`, without waiting for it to become ready.
    #[must_use]
    pub fn start_with_da(&self, url: &str) -> Child {
        let replace = |arg: String| if arg == self.da_url() { url.to_owned() } else { arg };
        let args: Vec<String> = self.args("start").into_iter().map(replace).collect();
        Child::start("node", &args, &[], &self.log())
    }

    /// Starts the node with its output redirected to `log`, which may be a pipe.
    #[must_use]
    pub fn start_into(&self, log: OwnedFd, env: &[(&str, String)]) -> Child {
        Child::writing_to(log, &baton(), "node", &self.args("start"), env)
    }

    /// Starts the node and waits until it is ready.
    pub async fn started(&self) -> Child {
        let node = self.start(&[]);
        self.until("readiness", || async { self.is_ready().await }).await;
        node
    }

    async fn is_ready(&self) -> bool {
        let ready = self.http.get(format!("{}/health/ready", self.rpc_url())).send().await;
        ready.is_ok_and(|ready| ready.status().is_success())
    }

    /// Returns the URL of the key-value app.
    #[must_use]
    pub fn kv_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port + 2)
    }

    /// Returns the base URL for RPC, health, status and metrics.
    #[must_use]
    pub fn rpc_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port + 1)
    }

    /// Returns the URL of the DA server.
    #[must_use]
    pub fn da_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Calls a method of the DA server.
    pub async fn da_call(&self, method: &str, params: Value) -> Value {
        let request = serde_json::json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let answer = self.http.post(self.da_url()).json(&request).send().await.expect("it answers");
        let answer: Value = answer.json().await.expect("the answer is JSON");
        assert!(answer["error"].is_null(), "{method}: {answer}");
        answer["result"].clone()
    }

    /// Posts `data` to the chain's header namespace on DA, as any third party can.
    pub async fn write_on_da(&self, data: &[u8]) {
        let namespace = Namespace::of(NAMESPACES[0]).to_base64();
        let data = base64::Engine::encode(&base64::prelude::BASE64_STANDARD, data);
        let blob = serde_json::json!({"namespace": namespace, "data": data, "share_version": 0});
        self.da_call("blob.Submit", serde_json::json!([[blob], {}])).await;
    }

    /// Lets the DA layer grow by a block.
    pub async fn empty_da_block(&self) {
        if self.is_da_strict {
            self.da_call("header.GetByHeight", serde_json::json!([self.da_height().await + 1])).await;
        } else {
            self.da_call("blob.Submit", serde_json::json!([[], {}])).await;
        };
    }

    /// Returns the latest height of the DA layer.
    pub async fn da_height(&self) -> u64 {
        let head = self.da_call("header.NetworkHead", serde_json::json!([])).await;
        da_scan::height(&head)
    }

    /// Posts forced transactions to DA with `baton force`.
    pub async fn force(&self, namespace: &str, txs: &[&str]) {
        let mut command = tokio::process::Command::new(super::baton());
        command.arg("force").args(txs).args(["--da.address", &self.da_url()]);
        command.args(["--da.forced_inclusion_namespace", namespace]);
        let output = command.output().await.expect("the program runs");
        let printed = String::from_utf8_lossy(&output.stdout);
        let at = (output.status.code(), printed.matches(" at DA height ").count());
        assert_eq!(at, (Some(0), txs.len()), "{printed}");
    }

    /// Returns whether the key-value app has a value for `key`.
    pub async fn kv_has(&self, key: &str) -> bool {
        let url = format!("{}/kv?key={key}", self.kv_url());
        self.http.get(url).send().await.is_ok_and(|answer| answer.status().is_success())
    }

    #[must_use]
    pub fn genesis(&self) -> Genesis {
        baton_base::genesis::load(&self.home.genesis()).expect("init made one")
    }

    /// Returns the node's `/status`, or `None` if the node does not respond.
    pub async fn status(&self) -> Option<Value> {
        self.http.get(format!("{}/status", self.rpc_url())).send().await.ok()?.json().await.ok()
    }

    /// Calls a `StoreService` method with Connect JSON.
    pub async fn store_service(&self, method: &str, request: &Value) -> Value {
        let url = format!("{}/evnode.v1.StoreService/{method}", self.rpc_url());
        let answer = self.http.post(url).json(request).send().await.expect("the node answers");
        answer.json().await.expect("the answer is JSON")
    }

    /// Waits until the queue is empty and all current blocks are recorded as included.
    pub async fn drain(&self) {
        let goal = self.status().await.and_then(|status| status["tip"]["height"].as_u64());
        let goal = goal.expect("the node runs") + 1;
        self.until("an empty queue and everything on DA", || async {
            let status = self.status().await.unwrap_or_default();
            status["queue"]["txs"] == 0
                && status["da"]["included"].as_u64().is_some_and(|height| height >= goal)
        })
        .await;
    }

    /// Waits until `holds` returns `true`.
    ///
    /// # Panics
    ///
    /// Panics after [`PATIENCE`], showing the end of the log.
    pub async fn until<F: Future<Output = bool>>(&self, what: &str, holds: impl Fn() -> F) {
        let deadline = Instant::now() + PATIENCE;
        while !holds().await {
            assert!(Instant::now() < deadline, "waited {PATIENCE:?} for {what}:\n{}", self.tail());
            poll_pause(deadline).await;
        }
    }

    /// Returns all header blobs and all data blobs, each in DA order.
    pub async fn on_da(&self) -> [Vec<Vec<u8>>; 2] {
        da_scan::on_da(&self.http, &self.da_url()).await
    }
}

impl Drop for Site {
    /// Keeps the files of a failed test for inspection.
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Some(directory) = self.directory.take()
        {
            eprintln!("kept {}", directory.keep().display());
        }
    }
}
