//! Runs geth beside a cluster of three, on the same genesis. Both make blocks only on request.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, Eth, EthCluster, Follower, Geth, PATIENCE, Wish, quantity};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

/// The base fee of both chains, in wei. It is too small to fall, and no block is full enough to raise it. Fees are
/// therefore equal, although the chains have different numbers of empty blocks.
pub const BASE_FEE: u128 = 7;

/// The minimum tip of both pools, in wei.
pub const MIN_TIP: u128 = 2;

/// Repeats `read` until it returns two equal values.
pub async fn converge<T: PartialEq + Debug>(what: &str, mut read: impl AsyncFnMut() -> (T, T)) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let (actual, expected) = read().await;
        if actual == expected {
            return;
        }
        assert!(Instant::now() < deadline, "{what}:\n  actual: {actual:?}\nexpected: {expected:?}");
        sleep(Duration::from_millis(2)).await;
    }
}

pub fn hash(value: &Value) -> B256 {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("{value} is not a hash"))
}

/// A pending transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pooled {
    pub hash: B256,
    pub max_fee: u128,
    pub tip: u128,
    /// The most that the transaction can cost, in wei.
    pub cost: u128,
    /// Whether it is listed as `queued` instead of `pending`.
    pub is_gapped: bool,
}

/// An account as one node reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    pub nonce: u64,
    pub pending_nonce: u64,
    pub balance: u128,
    /// The pending transactions, by nonce.
    pub pool: BTreeMap<u64, Pooled>,
}

impl View {
    pub async fn of(node: &Eth, account: Address) -> Self {
        let content = node.get("txpool_contentFrom", json!([account])).await;
        let mut pool = BTreeMap::new();
        for (list, is_gapped) in [("pending", false), ("queued", true)] {
            for tx in content[list].as_object().expect("transactions by nonce").values() {
                let fee = |name: &str| quantity::<u128>(tx.get(name).unwrap_or(&tx["gasPrice"]));
                let (max_fee, tip) = (fee("maxFeePerGas"), fee("maxPriorityFeePerGas"));
                let cost = max_fee * quantity::<u128>(&tx["gas"]) + quantity::<u128>(&tx["value"]);
                let pooled = Pooled { hash: hash(&tx["hash"]), max_fee, tip, cost, is_gapped };
                pool.insert(quantity(&tx["nonce"]), pooled);
            }
        }
        let (nonce, pending_nonce, balance) = tokio::join!(
            node.nonce(account, "latest"),
            node.nonce(account, "pending"),
            node.get("eth_getBalance", json!([account, "latest"])),
        );
        Self { nonce, pending_nonce, balance: quantity(&balance), pool }
    }

    /// Returns whether the pool has removed used nonces, and has promoted every transaction without a gap.
    fn is_settled(&self) -> bool {
        let next = (self.nonce..).find(|nonce| !self.pool.contains_key(nonce)).expect("the pool is finite");
        let is_in_place =
            |(nonce, tx): (&u64, &Pooled)| *nonce >= self.nonce && tx.is_gapped == (*nonce > next);
        self.pending_nonce == next && self.pool.iter().all(is_in_place)
    }
}

/// Returns the transactions of the blocks after `after`, in the order of the chain.
pub async fn mined_after(node: &Eth, after: u64) -> Vec<B256> {
    let mut mined = vec![];
    for number in after + 1..=node.height().await {
        mined.extend(node.block(number).await["transactions"].as_array().expect("a list").iter().map(hash));
    }
    mined
}

/// The nodes that users talk to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Through {
    Members,
    FullNodes,
}

pub struct Pair {
    pub cluster: EthCluster,
    pub geth: Eth,
    /// The three nodes that users choose from. Of two full nodes, the first appears twice.
    pub entries: Vec<Eth>,
    full_nodes: Vec<Follower>,
    _process: (Geth, TempDir),
}

impl Pair {
    pub async fn start(program: &Path, through: Through, funded: impl IntoIterator<Item = Address>) -> Self {
        let mut genesis = EthCluster::genesis(funded);
        genesis["baseFeePerGas"] = json!(format!("{BASE_FEE:#x}"));
        let (home, min_tip) = (tempfile::tempdir().expect("a temporary directory"), MIN_TIP.to_string());
        let geth = async {
            let mut geth = Geth::new(program, home.path(), &genesis.to_string()).await;
            // Without `nolocals`, geth acknowledges transactions that its pool refuses, and retries them later.
            let flags = ["--txpool.nolocals", "--txpool.pricelimit", &min_tip, "--miner.gasprice=1"];
            let room =
                ["--txpool.accountqueue=1024", "--txpool.globalqueue=99999", "--txpool.globalslots=99999"];
            geth.start_with(&[&flags[..], &room].concat()).await;
            geth
        };
        let cluster = async {
            let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=50ms"]].concat());
            let pool =
                ["--eth.order=tip", "--eth.min_tip", &min_tip, "--eth.sender_txs=0", EthCluster::PUBLIC_POOL];
            let clients = ["--eth.client_rate=0", "--eth.client_concurrency=0", "--eth.client_filters=0"];
            let cluster = EthCluster::start(wish, &genesis, &[&pool[..], &clients].concat()).await;
            let (mut entries, mut full_nodes) = (cluster.eth.clone(), vec![]);
            if through == Through::FullNodes {
                let peer = cluster.members.peer_address(cluster.leader().await.0).await;
                for entry in &mut entries[..2] {
                    let ((own, eth), member) =
                        (cluster.full_node_flags(), format!("http://{}", entry.server()));
                    let flags = [&own.each_ref().map(String::as_str)[..], &pool, &clients].concat();
                    let place = [("--p2p.peers", &*peer), ("--eth.forward", &member)];
                    let mut node = Follower::of(&cluster.members.home(0).genesis(), &place, &flags).await;
                    node.start();
                    node.execute(1).await;
                    full_nodes.push(node);
                    *entry = eth;
                }
                entries[2] = entries[0].clone();
            }
            cluster.await_public_pool(cluster.eth.iter().chain(&entries)).await;
            (cluster, entries, full_nodes)
        };
        let (geth, (cluster, entries, full_nodes)) = tokio::join!(geth, cluster);
        let port = geth.eth_url().rsplit(':').next().and_then(|port| port.parse().ok());
        let eth = Eth::new(port.expect("the URL has a port"));
        let pair = Self { cluster, geth: eth, entries, full_nodes, _process: (geth, home) };
        pair.pause().await;
        pair
    }

    /// Stops block production, and waits until every node has executed the last block.
    async fn pause(&self) {
        self.cluster.pause().await;
        for node in &self.full_nodes {
            node.execute(self.cluster.eth[0].height().await).await;
        }
    }

    /// Returns geth's view of an account, once its pool has caught up. geth updates the pool in the background.
    pub async fn geth_view(&self, account: Address) -> View {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let view = View::of(&self.geth, account).await;
            if view.is_settled() {
                return view;
            }
            assert!(Instant::now() < deadline, "geth's pool does not settle: {view:?}");
            sleep(Duration::from_millis(2)).await;
        }
    }

    /// Lets geth build blocks from its pool until one is empty. Returns their transactions.
    pub async fn mine_geth(&self, accounts: &[Address]) -> Vec<B256> {
        let mut mined = vec![];
        loop {
            for account in accounts {
                self.geth_view(*account).await;
            }
            let parent = self.geth.height().await;
            let attributes = json!({
                "timestamp": format!("{:#x}", parent + 1),
                "prevRandao": B256::ZERO,
                "suggestedFeeRecipient": Address::ZERO,
                "withdrawals": [],
                "parentBeaconBlockRoot": B256::ZERO,
            });
            self.geth.get("testing_commitBlockV1", json!([attributes, null, "0x"])).await;
            let txs = mined_after(&self.geth, parent).await;
            if txs.is_empty() {
                return mined;
            }
            mined.extend(txs);
        }
    }

    /// Lets the cluster build blocks until it has mined `expected`, and one block more. Returns the transactions
    /// of these blocks. `senders` lists each account with the member that it uses.
    pub async fn mine_cluster(&self, senders: &[(Address, usize)], expected: &[B256]) -> Vec<B256> {
        let leader = &self.cluster.eth[self.cluster.leader().await.0];
        // A replacement that has not reached the leader could lose against the transaction that it replaces.
        for (account, member) in senders {
            let pool = async |node| View::of(node, *account).await.pool;
            let both = async || tokio::join!(pool(leader), pool(&self.entries[*member]));
            converge("the leader's copy of a member's transactions", both).await;
        }
        let before = leader.height().await;
        self.cluster.resume().await;
        let mut missing = expected.to_vec();
        converge("transactions that only geth has mined", async || {
            while let Some(last) = missing.last()
                && !leader.get("eth_getTransactionReceipt", json!([last])).await.is_null()
            {
                missing.pop();
            }
            (missing.clone(), vec![])
        })
        .await;
        self.cluster.members.reach(leader.height().await + 1).await;
        self.pause().await;
        mined_after(leader, before).await
    }
}
