//! Runs an Ethereum chain on a cluster of processes, and holds its blocks back on request.

use alloy_primitives::{Address, B256, Bytes, U256, hex};
use baton_evm_engine::rules::genesis::{self, Fund};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::child::free_ports;
use super::eth::Eth;
use super::members::{Members, Wish};

/// The code at [`EthCluster::EMITTER`].
const EMITTER_CODE: &[u8] = &hex!(
    "3354600101" "805f52" "3355" // Increments the caller's counter, and copies it to memory.
    "5f35" "80601357" "5f5ffd" // Reverts if the count is zero.
    "5b" "33" "602035" "60205f" "a2" // Emits one event.
    "60019003" "80601357" "00"
);

/// A cluster with the built-in EVM.
#[derive(Debug)]
pub struct EthCluster {
    pub members: Members,
    /// A client of each member, including the members that join later.
    pub eth: Vec<Eth>,
    directory: TempDir,
}

impl EthCluster {
    pub const CHAIN_ID: u64 = 4_545;

    /// The flag with which a node lists pending transactions.
    pub const PUBLIC_POOL: &str = "--eth.private_pool=false";

    /// A contract that emits events with two topics: a chosen one, and the caller. Their data is the number of
    /// that caller's calls, so results do not depend on other senders.
    pub const EMITTER: Address = Address::repeat_byte(0x11);

    /// Returns the calldata with which [`EthCluster::EMITTER`] emits `count` events. It reverts for zero.
    #[must_use]
    pub fn emit(count: u64, topic: u8) -> Bytes {
        [B256::from(U256::from(count)), B256::with_last_byte(topic)].concat().into()
    }

    /// Returns a genesis with [`EthCluster::EMITTER`], and a million ether for each of the accounts.
    ///
    /// # Panics
    ///
    /// Panics on any failure, as do the other methods of this type.
    #[must_use]
    pub fn genesis(accounts: impl IntoIterator<Item = Address>) -> Value {
        let balance = U256::from(10).pow(U256::from(24));
        let funds: Vec<Fund> = accounts.into_iter().map(|address| Fund { address, balance }).collect();
        let mut genesis: Value =
            serde_json::from_str(&genesis::new(Self::CHAIN_ID, &funds)).expect("it is JSON");
        genesis["alloc"][Self::EMITTER.to_string()] =
            json!({ "balance": "0x0", "nonce": "0x1", "code": hex::encode_prefixed(EMITTER_CODE) });
        genesis
    }

    /// Starts the initial members, and waits until each has executed a block.
    ///
    /// Only the initial members get `settings`, because a later member may run a release that lacks them.
    pub async fn start(wish: Wish, genesis: &Value, settings: &[&str]) -> Self {
        let mut cluster = Self::new(wish, genesis, settings).await;
        cluster.start_all().await;
        cluster
    }

    /// Like [`Self::start`], but only creates the homes.
    pub async fn new(mut wish: Wish, genesis: &Value, settings: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let file = directory.path().join("eth-genesis.json");
        std::fs::write(&file, genesis.to_string()).expect("a file is written");
        wish.flags.extend(["--engine.kind=evm".to_owned(), format!("--eth.genesis={}", file.display())]);
        // With an existing file, this flag only allows the development accounts in it.
        wish.genesis_flags.push("--fund-dev-accounts".to_owned());
        let first = wish.first;
        let mut members = Members::new(wish).await;
        let eth: Vec<Eth> = (0..members.count()).map(|_| Eth::new(free_ports(1))).collect();
        for (number, eth) in eth.iter().enumerate() {
            let settings = if number < first { settings } else { &[] };
            members.set_flags(number, &[&["--eth.address", &eth.server().to_string()], settings].concat());
        }
        Self { members, eth, directory }
    }

    /// Starts the initial members, and waits until each has executed a block.
    pub async fn start_all(&mut self) {
        self.members.start_all().await;
        for (_, eth) in self.eth.iter().enumerate().filter(|(number, _)| self.members.is_up(*number)) {
            let has_executed =
                || async { eth.ask("eth_blockNumber", json!([])).await.is_ok_and(|number| number != "0x0") };
            self.members.until("a first executed block", has_executed).await;
        }
    }

    /// Returns the flags for a full node of this chain, and a client of that node.
    #[must_use]
    pub fn full_node_flags(&self) -> ([String; 3], Eth) {
        let (file, eth) = (self.directory.path().join("eth-genesis.json"), Eth::new(free_ports(1)));
        let genesis = format!("--eth.genesis={}", file.display());
        (["--engine.kind=evm".to_owned(), genesis, format!("--eth.address={}", eth.server())], eth)
    }

    /// Waits until each of `nodes` lists its pool. They and the members need [`Self::PUBLIC_POOL`].
    pub async fn await_public_pool(&self, nodes: impl IntoIterator<Item = &Eth>) {
        for node in nodes {
            let is_public = || async { node.ask("txpool_contentFrom", json!([Address::ZERO])).await.is_ok() };
            self.members.until("a public pool", is_public).await;
        }
    }

    /// Returns the `/raft/node` of every running member, or null for one that does not respond.
    async fn nodes(&self) -> Vec<(usize, Value)> {
        let mut nodes = vec![];
        for number in (0..self.members.count()).filter(|number| self.members.is_up(*number)) {
            nodes.push((number, self.members.get(number, "/raft/node").await.unwrap_or_default()));
        }
        nodes
    }

    /// Waits for a leader, which may be paused. Returns its index and term.
    pub async fn leader(&self) -> (usize, u64) {
        let leader = std::cell::Cell::new(None);
        let is_found = || async {
            let leaders = self.nodes().await.into_iter().filter(|(_, node)| node["role"] == "leader");
            let terms = leaders.filter_map(|(number, node)| Some((number, node["term"].as_u64()?)));
            leader.set(terms.max_by_key(|(_, term)| *term));
            leader.get().is_some()
        };
        self.members.until("a leader", is_found).await;
        leader.get().expect("it was found")
    }

    async fn command(&self, command: &str) {
        // A new cluster refuses a pause until its members have activated the log version that has pauses.
        let succeeds =
            || async { self.members.command(self.leader().await.0, &[command]).await.0 == Some(0) };
        self.members.until(&format!("a successful `baton {command}`"), succeeds).await;
    }

    /// Stops block production, and waits until every member has executed the last block.
    pub async fn pause(&self) {
        self.command("pause").await;
        let is_at_rest = || async {
            let nodes = self.nodes().await;
            let tip = self.members.height().await;
            for (number, node) in nodes {
                let is_paused = !node["paused"].is_null() && node["producing"] == false;
                if !is_paused || node["applied"] != node["last_log"] || self.eth[number].height().await != tip
                {
                    return false;
                }
            }
            true
        };
        self.members.until("paused members at one height", is_at_rest).await;
    }

    /// Resumes block production.
    pub async fn resume(&self) {
        self.command("resume").await;
    }
}
