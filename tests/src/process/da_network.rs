//! A Celestia network for one test: `baton da --strict`, or the real programs behind the same interface.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use baton_messages::da::Namespace;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::child::{Child, free_ports};
use super::{Apart, PATIENCE, da_scan};

const STRICT_ACCOUNTS: [&str; 4] = [
    "celestia1zzzzzzzzzzzzzzzzzzzzzzzzzzzzzzzz8m0p4r",
    "celestia1rrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrr3jqx37",
    "celestia1yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyygyyndl",
    "celestia1999999999999999999999999999999997dt5fz",
];
/// Gas and fee of the smallest submission.
const MIN_GAS: u64 = 79_796;
const MIN_FEE_UTIA: u64 = 320;

/// A network with one DA node. The node's default account has funds.
#[derive(Debug)]
pub struct DaNetwork {
    pub url: String,
    pub read_token: String,
    pub write_token: String,
    /// Four addresses that the DA node signs for. They have never been funded.
    pub accounts: Vec<String>,
    pub block_time: Duration,
    node: Option<Child>,
    /// Empty with `baton da`.
    validators: Vec<Child>,
    /// The lowest height that the node has, and the test chain's blobs below it.
    tail: u64,
    pruned: [Vec<Vec<u8>>; 2],
    http: reqwest::Client,
    directory: TempDir,
}

impl DaNetwork {
    /// Starts `baton da --strict`.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    pub async fn strict() -> Self {
        let port = free_ports(1);
        let mut network = Self::at(port, Duration::from_millis(150));
        let args = format!(
            "da --strict --listen 127.0.0.1:{port} --block-time {:?} --balance 0 --read-token {} --write-token {}",
            network.block_time, network.read_token, network.write_token
        );
        let args: Vec<String> = args.split(' ').map(str::to_owned).collect();
        network.node = Some(Child::start("da", &args, &[], &network.root().join("da.log")));
        network.reach(1).await;
        let default = network.get("state.AccountAddress", json!([])).await;
        network.fund(default.as_str().expect("an address"), 1 << 40).await;
        network
    }

    /// Starts the programs that `BATON_CELESTIA_APPD` and `BATON_CELESTIA` name.
    ///
    /// The test with this full name runs again in a network namespace that has only loopback, and gets the network
    /// there. `None` means that it has passed or was skipped.
    pub async fn real(test: &str) -> Option<Self> {
        if Apart::offline(test, &[("BATON_CELESTIA_APPD", "celestia"), ("BATON_CELESTIA", "celestia")])
            == Apart::Done
        {
            return None;
        }
        let mut network = Self::at(26_758, Duration::from_secs(1));
        let made = network.run(&["init"]).ended(PATIENCE).await;
        assert!(made.is_some_and(|status| status.success()), "see init.log");
        let read =
            |name| fs::read_to_string(network.root().join(name)).expect("init wrote it").trim().to_owned();
        let accounts;
        [accounts, network.read_token, network.write_token] =
            ["accounts", "read-token", "write-token"].map(read);
        network.accounts = accounts.lines().map(str::to_owned).collect();
        network.validators = ["0", "1"].map(|number| network.run(&["validator", number])).into();
        network.node = Some(network.run(&["bridge"]));
        // A balance has no proof in the first blocks.
        network.reach(4).await;
        Some(network)
    }

    fn at(port: u16, block_time: Duration) -> Self {
        Self {
            url: format!("http://127.0.0.1:{port}"),
            read_token: "token-to-read".to_owned(),
            write_token: "token-to-write".to_owned(),
            accounts: STRICT_ACCOUNTS.map(str::to_owned).into(),
            block_time,
            node: None,
            validators: vec![],
            tail: 1,
            pruned: Default::default(),
            http: baton_ports::http::bare().no_proxy().timeout(PATIENCE).build().expect("an HTTP client"),
            directory: tempfile::tempdir().expect("a temporary directory"),
        }
    }

    fn run(&self, words: &[&str]) -> Child {
        let script = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("celestia/network.sh");
        let mut args = vec![self.root().display().to_string()];
        args.extend(words.iter().map(|&word| word.to_owned()));
        Child::of(&script, words[0], &args, &[], &self.root().join(words.concat() + ".log"))
    }

    /// Returns the directory of the network's homes and logs.
    #[must_use]
    pub fn root(&self) -> &Path {
        self.directory.path()
    }

    /// Calls a method of the DA node with this token.
    ///
    /// # Errors
    ///
    /// Returns the reply's error message, or the HTTP status if the reply is not JSON.
    pub async fn ask_with(&self, token: Option<&str>, method: &str, params: Value) -> Result<Value, String> {
        da_scan::ask(&self.http, &self.url, token, method, &params).await
    }

    /// Calls a method with the write token.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Self::ask_with`].
    pub async fn ask(&self, method: &str, params: Value) -> Result<Value, String> {
        self.ask_with(Some(&self.write_token), method, params).await
    }

    /// Calls a method that must succeed.
    pub async fn get(&self, method: &str, params: Value) -> Value {
        self.ask(method, params).await.unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    /// Posts one blob, and returns its height.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Self::ask_with`].
    pub async fn submit(&self, namespace: &str, data: &[u8], options: Value) -> Result<u64, String> {
        let blob = json!({ "namespace": Namespace::of(namespace).to_base64(), "data": BASE64_STANDARD.encode(data) });
        Ok(self.ask("blob.Submit", json!([[blob], options])).await?.as_u64().expect("a height"))
    }

    /// Returns the DA node's height, or zero if it does not respond.
    pub async fn height(&self) -> u64 {
        da_scan::height(&self.ask("header.LocalHead", json!([])).await.unwrap_or_default())
    }

    pub async fn reach(&self, height: u64) {
        self.until("a DA height", async || self.height().await >= height).await;
    }

    /// Returns a balance in utia, after all submissions that have been included.
    pub async fn balance(&self, address: &str) -> u64 {
        // celestia-node reports the state below its head, and its head may lag by a block.
        self.reach(self.height().await + 2).await;
        let coin = self.get("state.BalanceForAddress", json!([address])).await;
        coin["amount"].as_str().and_then(|amount| amount.parse().ok()).expect("an amount")
    }

    pub async fn fund(&self, address: &str, utia: u64) {
        if self.validators.is_empty() {
            self.get("dev.Fund", json!([address, utia])).await;
        } else {
            self.get("state.Transfer", json!([address, utia.to_string(), {}])).await;
        };
    }

    /// Gives a fee grant from one of [`Self::accounts`], with a limit in utia. `None` revokes it.
    pub async fn grant(&self, granter: &str, grantee: &str, limit: Option<u64>) {
        // celestia-node panics if it has to estimate gas or price for an account that it has not used yet.
        let options = json!({ "signer_address": granter, "gas": 200_000, "gas_price": 0.004, "is_gas_price_set": true });
        if self.validators.is_empty() {
            self.get("dev.SetGrant", json!([granter, grantee, limit])).await;
        } else if let Some(utia) = limit {
            self.get("state.GrantFee", json!([grantee, utia.to_string(), options])).await;
        } else {
            self.get("state.RevokeGrantFee", json!([grantee, options])).await;
        }
    }

    /// Returns the gRPC address of a consensus node, which has neither TLS nor a token.
    #[must_use]
    pub fn grpc_address(&self) -> SocketAddr {
        let address = if self.validators.is_empty() {
            self.url.trim_start_matches("http://")
        } else {
            "127.0.0.1:26702"
        };
        address.parse().expect("an address")
    }

    /// Spends an account's balance as fees, until it cannot pay for any submission. The account may be in use.
    pub async fn empty(&self, address: &str) {
        const MARGIN_UTIA: u64 = 5_000;
        let is_empty = async || {
            let balance = self.balance(address).await;
            let fee = if balance > 2 * MARGIN_UTIA { balance - MARGIN_UTIA } else { balance };
            let price = (fee.max(MIN_FEE_UTIA) as f64 - 0.5) / MIN_GAS as f64;
            let options = json!({ "signer_address": address, "gas_price": price, "is_gas_price_set": true });
            self.submit("spent", b"x", options).await.is_err() && balance < MIN_FEE_UTIA
        };
        self.until("an empty account", is_empty).await;
    }

    /// Stops the making of blocks, after at most one more. The mempool still admits submissions.
    pub async fn halt(&self) {
        match self.validators.last() {
            Some(validator) => validator.signal(Signal::STOP),
            None => drop(self.get("dev.Halt", json!([true])).await),
        }
    }

    pub async fn resume(&self) {
        match self.validators.last() {
            Some(validator) => validator.signal(Signal::CONT),
            None => drop(self.get("dev.Halt", json!([false])).await),
        }
    }

    /// Deletes the DA node's blocks below `tail`. The real node restarts for that.
    pub async fn prune(&mut self, tail: u64) {
        self.reach(tail).await;
        (self.pruned, self.tail) = (self.blobs_through(tail - 1).await, tail);
        if self.validators.is_empty() {
            self.get("dev.Prune", json!([tail])).await;
        } else {
            self.node.take().expect("it runs").terminate().await;
            self.node = Some(self.run(&["bridge", &tail.to_string()]));
        }
        let is_pruned = async || {
            self.ask("header.Tail", json!([])).await.is_ok_and(|header| da_scan::height(&header) == tail)
        };
        self.until("a pruned node", is_pruned).await;
    }

    /// Returns all header blobs and all data blobs that a test chain has paid for, including pruned ones.
    pub async fn blobs(&self) -> [Vec<Vec<u8>>; 2] {
        self.blobs_through(self.height().await).await
    }

    async fn blobs_through(&self, last: u64) -> [Vec<Vec<u8>>; 2] {
        let mut found = self.pruned.clone();
        da_scan::scan(&self.http, &self.url, Some(&self.read_token), self.tail..=last, &mut found).await;
        found
    }

    async fn until(&self, what: &str, holds: impl AsyncFn() -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !holds().await {
            assert!(Instant::now() < deadline, "waited {PATIENCE:?} for {what}");
            sleep(self.block_time / 5).await;
        }
    }
}

impl Drop for DaNetwork {
    /// Keeps the files of a failed test for inspection.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("kept {}", self.root().display());
        }
    }
}
