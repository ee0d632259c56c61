//! Tests nodes that execute their blocks in real geth processes over the Engine API.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use alloy_primitives::{Address, B256, U256, keccak256};
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::blocks::{Blocks, CHAIN_ID, funds};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::remote::token::Secret;
use baton_evm_engine::remote::{self, Dialect, Remote};
use baton_evm_engine::rules::genesis::{self, Fund};
use baton_evm_engine::state::records;
use baton_evm_engine::{Chain, Evm};
use baton_messages::chain::{Block, Data, Header};
use baton_messages::engine::{EngineError, InitChain, TxResult};
use baton_messages::types::{Height, Timestamp, Tx};
use baton_storage::memory::Disk;
use serde_json::{Value, json};
use sim::process::{EvNode, EvReth, FEES, Geth, Members, Scrape, Wish, free_ports, peer_address};
use sim::skip;
use tempfile::TempDir;
use tokio::time::sleep;

use super::evm_kill::{CHAIN, Eth, FEE, until};

/// Default number of times that the leader is killed with its geth. `BATON_FAILOVERS` overrides it.
const ROUNDS: usize = 3;
/// Number of accounts that generate load.
const ACCOUNTS: u64 = 40;
/// Default number of batches of 10 000 transfers. `BATON_BATCHES` overrides it.
const BATCHES: u64 = 1;
/// Number of accounts per batch. Each sends ten transfers.
const SENDERS: u64 = 1_000;
/// Minimum number of transfers in a block that counts as full.
const FULL: u64 = 2_000;
/// Number of blocks to wait for before a test continues.
const SETTLE_BLOCKS: u64 = 5;

/// An Ethereum client's program.
pub enum Client {
    Geth(PathBuf),
    EvReth(PathBuf),
}

impl Client {
    pub async fn started(&self, home: &Path, genesis: &str) -> Geth {
        let mut client = match self {
            Self::Geth(program) => Geth::new(program, home, genesis).await,
            Self::EvReth(program) => Geth::ev_reth(program, home, genesis).await,
        };
        client.start().await;
        client
    }

    pub const fn dialect(&self) -> &'static str {
        match self {
            Self::Geth(_) => "testing",
            Self::EvReth(_) => "evolve",
        }
    }
}

/// Returns the URLs of JSON-RPC and of the Engine API in ev-reth's dialect. For geth, they are those of a new proxy.
pub async fn evolve_urls(client: &Geth) -> (String, String) {
    if client.is_ev_reth() {
        return (client.eth_url(), client.engine_url());
    }
    let proxy = EvReth::before(client).await;
    (proxy.url(), proxy.url())
}

/// A cluster in which each member has its own geth.
struct Rig {
    members: Members,
    geths: Vec<Geth>,
    eth: Eth,
    _directory: TempDir,
}

impl Rig {
    async fn new(program: PathBuf, count: usize) -> Self {
        Self::with(&Client::Geth(program), count, vec![]).await
    }

    /// Like `new`, with additional funded accounts.
    async fn with(client: &Client, count: usize, mut funds: Vec<Fund>) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        funds.extend(genesis::dev_accounts());
        let genesis = genesis::new(CHAIN, &funds);
        let mut geths = vec![];
        for number in 0..count {
            geths.push(client.started(&directory.path().join(format!("geth{number}")), &genesis).await);
        }
        let (first, secret) = (geths[0].hash(0).await.expect("block 0"), geths[0].secret());
        let flags = [
            "--engine.kind",
            "engine-api",
            "--evm.dialect",
            client.dialect(),
            "--evm.jwt-secret-file",
            &secret,
            "--evm.genesis-hash",
            &first,
            "--evm.fee-recipient",
            FEES,
            "--eth.min_tip=1",
            // The clients' pools then get the transactions too.
            sim::process::EthCluster::PUBLIC_POOL,
            // An unoptimised ev-reth needs longer.
            if geths[0].is_ev_reth() { "--node.block_time=3s" } else { "--node.block_time=1s" },
            // Use long timeouts. On a machine with few cores, the load of three members and three geths
            // delays heartbeats.
            "--raft.heartbeat_interval",
            "300ms",
            "--raft.election_timeout_min",
            "1500ms",
            "--raft.election_timeout_max",
            "3s",
        ];
        let mut members = Members::new(Wish::of(count, &flags)).await;
        let port = free_ports(u16::try_from(count).expect("few"));
        let mut urls = vec![];
        for (number, geth) in geths.iter().enumerate() {
            let address = format!("127.0.0.1:{}", usize::from(port) + number);
            let (eth, engine) = (geth.eth_url(), geth.engine_url());
            let flags = ["--evm.eth-url", &eth, "--evm.engine-url", &engine, "--eth.address", &address];
            members.set_flags(number, &flags);
            urls.push(format!("http://{address}"));
        }
        members.start_all().await;
        let http = baton_ports::http::bare().timeout(Duration::from_secs(10)).build().expect("a client");
        Self { members, geths, eth: Eth { http, urls }, _directory: directory }
    }

    /// Waits until every geth has reached the current tip, and asserts that all block hashes match. Returns
    /// that height.
    async fn compare(&self) -> u64 {
        let height = self.members.height().await;
        until("every geth is at the tip", || async {
            for geth in &self.geths {
                if geth.height().await < height {
                    return false;
                }
            }
            true
        })
        .await;
        for number in 0..=height {
            let hash = self.geths[0].hash(number).await.expect("it was executed");
            for geth in &self.geths[1..] {
                assert_eq!(geth.hash(number).await.as_ref(), Some(&hash), "block {number}");
            }
        }
        height
    }

    async fn scrape(&self, member: usize) -> Scrape {
        let (_, text) = self.members.answer(member, "/metrics").await.expect("the member answers");
        Scrape::parse(&text).expect("the metrics are valid")
    }

    /// Returns the number of blocks that a member has executed since its start, and the total seconds spent.
    async fn executed(&self, member: usize) -> (f64, f64) {
        let scrape = self.scrape(member).await;
        let value = |name: &str| scrape.value(name).expect("it is exported");
        (value("evnode_engine_execute_seconds_count"), value("evnode_engine_execute_seconds_sum"))
    }

    /// Counts the blocks that a member has executed as a follower since its start. Returns the number
    /// verified from a hint, and the number built without a hint. A hint is the block that the leader's geth
    /// has built.
    async fn hints(&self, member: usize) -> (u64, u64) {
        let scrape = self.scrape(member).await;
        let value = |name: &str| scrape.value(name).expect("it is exported") as u64;
        let built = value("evnode_engine_hints_missing_total") + value("evnode_engine_hints_refused_total");
        (value("evnode_engine_hints_used_total"), built)
    }

    async fn receipt(&self, member: usize, raw: &alloy_primitives::Bytes) -> Value {
        let hash = keccak256(raw);
        until("a receipt", || async {
            let receipt = self.eth.ask(member, "eth_getTransactionReceipt", json!([hash])).await;
            receipt.is_some_and(|receipt| receipt.is_ok_and(|receipt| receipt.is_object()))
        })
        .await;
        self.eth.get(member, "eth_getTransactionReceipt", json!([hash])).await
    }
}

/// Returns the configuration of an engine that drives `geth`. The optional `proxy` makes geth look like
/// ev-reth to the engine.
pub fn config(geth: &Geth, proxy: Option<&EvReth>, first: &str) -> remote::Config {
    let secret = std::fs::read_to_string(geth.secret()).expect("it was written");
    let now =
        || std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970").as_secs();
    remote::Config {
        eth_url: proxy.map_or_else(|| geth.eth_url(), EvReth::url),
        engine_url: proxy.map_or_else(|| geth.engine_url(), EvReth::url),
        secret: Secret::read(&secret).expect("it is a secret"),
        genesis: first.parse().expect("it is a hash"),
        fee_recipient: Address::ZERO,
        dialect: if proxy.is_some() || geth.is_ev_reth() { Dialect::Evolve } else { Dialect::Testing },
        within: Duration::from_secs(30),
        block_bytes: 5 << 20,
        follows: false,
        clock: Arc::new(now),
    }
}

/// Returns an engine with an in-memory store.
pub fn engine(config: remote::Config, disk: &Disk) -> Remote {
    Remote::new(config, Arc::new(disk.attach()), remote::RemoteHandle::default()).expect("there is a client")
}

pub fn block(number: u64, txs: &[Tx]) -> Arc<Block> {
    let time = Timestamp((1_700_000_000 + number) * 1_000_000_000);
    let header = Header { height: Height(number), time, ..Header::default() };
    Block::shared(header, Data { metadata: None, txs: txs.to_vec() })
}

pub fn init() -> InitChain {
    InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "geth".to_owned() }
}

/// Returns the indices of the skipped transactions.
pub fn skipped(results: &[TxResult]) -> Vec<usize> {
    let skipped = results.iter().enumerate().filter(|(_, result)| matches!(result, TxResult::Skipped(_)));
    skipped.map(|(place, _)| place).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn geth_and_the_built_in_evm_agree_even_on_invalid_transactions() {
    let Some(program) = Geth::program() else {
        let check = "geth_and_the_built_in_evm_agree_even_on_invalid_transactions";
        return skip(check, "geth", "BATON_GETH does not name geth");
    };
    makes_the_blocks_of_the_built_in_evm(&Client::Geth(program), Dialect::Testing).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn geth_behind_ev_reths_dialect_makes_the_same_blocks() {
    let Some(program) = Geth::program() else {
        let check = "geth_behind_ev_reths_dialect_makes_the_same_blocks";
        return skip(check, "geth", "BATON_GETH does not name geth");
    };
    makes_the_blocks_of_the_built_in_evm(&Client::Geth(program), Dialect::Evolve).await;
}

pub async fn makes_the_blocks_of_the_built_in_evm(client: &Client, dialect: Dialect) {
    let genesis = genesis::new(CHAIN_ID, &funds());
    let directory = tempfile::tempdir().expect("a temporary directory");
    let geth = client.started(directory.path(), &genesis).await;
    let first = geth.hash(0).await.expect("block 0");
    let proxy = match dialect {
        Dialect::Evolve if !geth.is_ev_reth() => Some(EvReth::before(&geth).await),
        Dialect::Evolve | Dialect::Testing => None,
    };
    let config = |first: &str| config(&geth, proxy.as_ref(), first);
    let (disk, own) = (Disk::new(), Disk::new());
    let mut theirs = engine(config(&first), &disk);
    let shared = baton_evm_engine::EvmHandle::new(Arc::new(Chain::read(&genesis).expect("a genesis")));
    let mut ours =
        Evm::open(Arc::new(own.attach()), shared, baton_evm_engine::Config::default()).expect("a new store");
    assert_eq!(theirs.init_chain(init()).await, ours.init_chain(init()).await);

    let poor = |nonce: u64| Tx(Key::of(900).transfer(CHAIN_ID, nonce, Address::ZERO, U256::from(1), FEE).0);
    let mut lists = vec![];
    for (number, txs) in (1..=40).zip(Blocks::default()) {
        let mut txs: Vec<Tx> = txs.into_iter().map(|tx| Tx(tx.0)).collect();
        if geth.is_ev_reth() && number >= 20 {
            // ev-reth crashes if a roll-back meets a block that it cannot read.
            txs.iter_mut().for_each(super::ev_reth::unreadable::make_readable);
        }
        if number % 3 == 0 {
            // Add invalid transactions. A real block can contain them too, because forced transactions can be
            // arbitrary bytes.
            txs.insert(0, Tx(vec![0xc0, 1, 2].into()));
            txs.insert(txs.len() / 2, poor(0));
            txs.push(txs[txs.len() - 1].clone());
            txs.push(poor(1));
            // These two make ev-reth fail a whole payload: one has no sender, and the other's cost overflows.
            let mut without_sender = poor(0).0.to_vec();
            without_sender.iter_mut().rev().take(32).for_each(|byte| *byte = 0xff);
            txs.insert(1, Tx(without_sender.into()));
            txs.insert(1, Tx(Key::of(901).transfer(CHAIN_ID, 0, Address::ZERO, U256::MAX, FEE).0));
        }
        let block = block(number, &txs);
        let (theirs, ours) =
            (theirs.execute_block(block.clone()).await, ours.execute_block(block.clone()).await);
        let (theirs, ours) = (theirs.expect("geth executes it"), ours.expect("the EVM executes it"));
        assert_eq!(theirs.root, ours.root, "block {number}");
        assert_eq!(skipped(&theirs.results), skipped(&ours.results), "block {number}: {:?}", theirs.results);
        let record = records::block_record(&own.attach(), number).expect("a store").expect("it was executed");
        assert_eq!(geth.hash(number).await, Some(record.hash.to_string()), "block {number}");
        lists.push(txs);
    }

    // Roll back ten blocks and execute them again.
    let (last, before) = (geth.hash(40).await, geth.hash(30).await);
    let position = theirs.rollback(Height(30)).await.expect("nothing is final");
    assert_eq!((position.height, geth.height().await), (Height(30), 30));
    let refused = theirs.execute_block(block(32, &lists[31])).await;
    assert_eq!(refused, Err(EngineError::NotNext { asked: Height(32), at: Height(30) }));
    for number in 31..=40 {
        theirs
            .execute_block(block(number, &lists[number as usize - 1]))
            .await
            .expect("it was executed before");
    }
    assert_eq!(geth.hash(40).await, last);
    // A fork-choice update cannot move geth's head below the finalised block. The rollback below goes further
    // back, so the engine has to use `debug_setHead`.
    theirs.set_final(Height(30)).await.expect("it was executed");
    let finalized =
        geth.ask("eth_getBlockByNumber", json!(["finalized", false])).await.expect("there is one");
    assert_eq!(finalized["hash"].as_str().map(str::to_owned), before);
    let position = theirs.rollback(Height(20)).await.expect("geth has its debug namespace");
    assert_eq!((position.height, position.final_height, geth.height().await), (Height(20), Height(20), 20));
    for number in 21..=40 {
        theirs
            .execute_block(block(number, &lists[number as usize - 1]))
            .await
            .expect("it was executed before");
    }
    assert_eq!(geth.hash(40).await, last);

    // A node with a truncated or new store adopts the blocks that geth already has.
    let mut again = engine(config(&first), &Disk::new());
    again.init_chain(init()).await.expect("the same chain");
    for number in 1..=40 {
        let executed = again.execute_block(block(number, &lists[number as usize - 1])).await;
        assert_eq!(executed.expect("geth has it").hash, block(number, &lists[number as usize - 1]).hash());
    }
    assert_eq!((geth.hash(40).await, again.position().await.map(|at| at.height)), (last, Ok(Height(40))));
    // A different block at the same height is refused.
    let header = Header { app_hash: vec![1].into(), ..block(40, &[]).header().clone() };
    let other = Block::shared(header, Data::default());
    let refused = again.execute_block(other.clone()).await;
    let (executed, asked) = (block(40, &lists[39]).hash(), other.hash());
    assert_eq!(refused, Err(EngineError::OtherBlock { height: Height(40), executed, asked }));
    // With `follows`, another sequencer is in control of geth. The node only checks that geth's blocks match
    // the chain's blocks, and never modifies geth.
    let mut follower = engine(remote::Config { follows: true, ..config(&first) }, &Disk::new());
    follower.init_chain(init()).await.expect("the same chain");
    for number in 1..=40 {
        let executed = follower.execute_block(block(number, &lists[number as usize - 1])).await;
        assert_eq!(executed.expect("geth has it").height, Height(number));
    }
    let waits = follower.execute_block(block(41, &[])).await;
    assert!(matches!(waits, Err(EngineError::Unavailable(_))), "{waits:?}");
    assert_eq!(geth.hash(41).await, None);
    // A different genesis is refused, and the error names the setting.
    let mut wrong = engine(config(&B256::repeat_byte(1).to_string()), &Disk::new());
    let refused = wrong.init_chain(init()).await.expect_err("another genesis").to_string();
    assert!(refused.contains("evm.genesis_hash") && refused.contains(&first), "{refused}");
    // Only the block that changes the proposer names it, also after a rollback.
    if let Some(proxy) = &proxy {
        proxy.set_next_proposer(41, B256::repeat_byte(2));
        again.execute_block(block(41, &[])).await.expect("the old proposer signs it");
        let named = Ok(Some(baton_messages::types::Hash([2; 32])));
        assert_eq!(again.next_proposer(Height(41)).await, named);
        again.execute_block(block(42, &[])).await.expect("the new proposer signs it");
        assert_eq!(again.next_proposer(Height(42)).await, Ok(None));
        again.rollback(Height(41)).await.expect("it is not final");
        assert_eq!(again.next_proposer(Height(41)).await, named);
    }
}

fn rich() -> Key {
    Key::new(FIRST_KEY).expect("a constant is a key")
}

fn transfer(nonce: u64, to: Address) -> alloy_primitives::Bytes {
    rich().transfer(CHAIN, nonce, to, U256::from(1_000_000_000_000_000_000_u64), FEE)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_executes_its_blocks_with_geth() {
    let Some(program) = Geth::program() else {
        return skip("a_node_executes_its_blocks_with_geth", "geth", "BATON_GETH does not name geth");
    };
    let mut rig = Rig::new(program, 1).await;
    let to = Key::of(1).address();
    // A wallet gets the hash at once, and the receipt later.
    let first = transfer(0, to);
    let hash = rig.eth.get(0, "eth_sendRawTransaction", json!([first])).await;
    assert_eq!(hash, json!(keccak256(&first)));
    assert_eq!(rig.receipt(0, &first).await["status"], "0x1");
    let head = rig.eth.get(0, "eth_getBlockByNumber", json!(["latest", false])).await;
    assert_eq!(head["miner"], FEES);
    let refused = rig.eth.ask(0, "eth_sendRawTransaction", json!([first])).await.expect("it answers");
    assert!(refused.as_ref().is_err_and(|error| error.contains("nonce too low")), "{refused:?}");
    let closed = rig.eth.ask(0, "debug_setHead", json!(["0x0"])).await.expect("it answers");
    assert!(closed.as_ref().is_err_and(|error| error.contains("does not exist")), "{closed:?}");

    // Transactions that are posted to `/tx` instead of the JSON-RPC endpoint are validated too.
    let post = async |raw: &[u8], status: u16| {
        let url = format!("{}/tx?wait=accepted", rig.members.kv_url(0));
        let sent = sim::process::http_client().post(url).body(raw.to_vec()).send().await.expect("it answers");
        assert_eq!(sent.status().as_u16(), status, "{}", sent.text().await.unwrap_or_default());
    };
    let poor = Key::of(77).transfer(CHAIN, 0, to, U256::from(1), FEE);
    for (raw, status) in
        [(&b"no transaction"[..], 400), (&poor, 400), (&transfer(1, to), 202), (&transfer(2, to), 202)]
    {
        post(raw, status).await;
    }
    rig.receipt(0, &transfer(2, to)).await;

    // A killed geth loses blocks, and the node replays them.
    let height = rig.members.height().await;
    rig.members.reach(height + SETTLE_BLOCKS).await;
    let before = rig.geths[0].hash(height).await;
    rig.geths[0].kill().await;
    let waits = transfer(3, to);
    // The node accepts transactions while its engine is down.
    rig.eth.send(0, &waits).await;
    rig.geths[0].start().await;
    rig.receipt(0, &waits).await;
    assert_eq!(rig.geths[0].hash(height).await, before, "a replay gives the same blocks");

    // Now geth loses all its data, and the node is killed too. After the restart, the node must replay the
    // whole chain.
    rig.geths[0].terminate().await;
    rig.geths[0].empty().await;
    rig.members.kill(0).await;
    rig.geths[0].start().await;
    rig.members.start(0, &[]);
    rig.eth.send(0, &transfer(4, to)).await;
    rig.receipt(0, &transfer(4, to)).await;
    assert_eq!(rig.geths[0].hash(height).await, before, "a replay from the beginning gives the same blocks");
    let balance = rig.eth.get(0, "eth_getBalance", json!([to, "latest"])).await;
    assert_eq!(balance, json!(U256::from(5_000_000_000_000_000_000_u64)), "five transfers of one ether");
    rig.members.terminate(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaders_are_killed_with_their_geth_and_no_transfer_is_lost() {
    let Some(program) = Geth::program() else {
        let check = "leaders_are_killed_with_their_geth_and_no_transfer_is_lost";
        return skip(check, "geth", "BATON_GETH does not name geth");
    };
    kill_leaders(&Client::Geth(program), ACCOUNTS).await;
}

/// Kills leaders with their clients, while `senders` accounts send transfers.
pub async fn kill_leaders(client: &Client, senders: u64) {
    let rounds: usize =
        std::env::var("BATON_FAILOVERS").ok().and_then(|text| text.parse().ok()).unwrap_or(ROUNDS);
    let mut rig = Rig::with(client, 3, vec![]).await;
    let accounts: Vec<Key> = (0..senders).map(Key::of).collect();
    for (nonce, account) in (0..).zip(&accounts) {
        rig.eth.send(0, &transfer(nonce, account.address())).await;
    }
    until("every account has money", || rig.eth.has_sent(0, rich().address(), senders)).await;

    let stop = Arc::new(AtomicBool::new(false));
    let send = |(index, key): (usize, &Key)| {
        let (eth, key, stop) = (rig.eth.clone(), key.clone(), Arc::clone(&stop));
        let to = accounts[(index + 1) % accounts.len()].address();
        tokio::spawn(async move {
            let mut hashes = vec![];
            while !stop.load(Ordering::Relaxed) {
                let nonce = hashes.len() as u64;
                let raw = key.transfer(CHAIN, nonce, to, U256::from(nonce + 1), FEE);
                eth.send(index, &raw).await;
                hashes.push(keccak256(&raw));
                sleep(Duration::from_millis(500)).await;
            }
            hashes
        })
    };
    let clients: Vec<_> = accounts.iter().enumerate().map(send).collect();
    for round in 0..rounds {
        let leader = rig.members.leader().await;
        rig.members.kill(leader).await;
        rig.geths[leader].kill().await;
        let height = rig.members.height().await;
        rig.members.reach(height + 3).await;
        if round == 0 {
            // The first killed member returns with an empty geth.
            rig.geths[leader].empty().await;
        }
        rig.geths[leader].start().await;
        rig.members.start(leader, &[]);
        until("the member has executed what the others have", || async {
            rig.geths[leader].height().await + 2 >= rig.members.height().await
        })
        .await;
    }
    stop.store(true, Ordering::Relaxed);
    let mut sent = vec![];
    for client in clients {
        sent.push(client.await.expect("it ends"));
    }
    let all: usize = sent.iter().map(Vec::len).sum();
    for (account, hashes) in accounts.iter().zip(&sent) {
        for member in 0..3 {
            until("every acknowledged transfer is mined, and none twice", || {
                rig.eth.has_sent(member, account.address(), hashes.len() as u64)
            })
            .await;
        }
        for hash in hashes {
            let receipt = rig.eth.get(0, "eth_getTransactionReceipt", json!([hash])).await;
            assert_eq!(receipt["status"], "0x1", "{hash}: {receipt}");
        }
    }
    let height = rig.compare().await;
    println!("{rounds} leaders killed with their client, {all} transfers in {height} blocks");
    for member in 0..3 {
        let (verified, built) = rig.hints(member).await;
        println!(
            "member {member} verified {verified} blocks of other leaders and built {built} since its last start"
        );
    }
    for number in 0..3 {
        rig.members.terminate(number).await;
    }
}

/// ev-node's EVM full node has its own geth, which builds each block from the block's transaction list. That
/// geth must arrive at the same block hashes as the cluster. This proves that the cluster's blocks depend on
/// no input that a full node lacks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_nodes_evm_full_node_follows_a_cluster_through_a_failover() {
    let check = "ev_nodes_evm_full_node_follows_a_cluster_through_a_failover";
    let Some(evm) = EvNode::evm_program() else {
        return skip(check, "ev-node-evm", "BATON_EVNODE_EVM does not name ev-node's evm app");
    };
    let Some(program) = Geth::program() else {
        return skip(check, "geth", "BATON_GETH does not name geth");
    };
    let mut rig = Rig::new(program.clone(), 3).await;
    let home = tempfile::tempdir().expect("a temporary directory");
    let mut geth = Geth::new(&program, home.path(), &genesis::new(CHAIN, &genesis::dev_accounts())).await;
    geth.start().await;
    let ev_reth = EvReth::before(&geth).await;
    let (client, secret, first) = (ev_reth.url(), geth.secret(), geth.hash(0).await.expect("block 0"));
    let mut peers = vec![];
    for number in 0..3 {
        peers.push(peer_address(&rig.eth.http, &rig.members.rpc_url(number)).await);
    }
    let (da, peers) = (rig.members.da_url(), peers.join(","));
    let flags = [
        ["--evnode.da.address", &da],
        ["--evnode.da.block_time", "1s"],
        ["--evnode.da.namespace", "chaos-headers"],
        ["--evnode.da.data_namespace", "chaos-data"],
        ["--evnode.p2p.peers", &peers],
        ["--evm.eth-url", &client],
        ["--evm.engine-url", &client],
        ["--evm.jwt-secret-file", &secret],
        ["--evm.genesis-hash", &first],
        ["--evm.fee-recipient", FEES],
    ];
    let mut full = EvNode::full(&evm, &rig.members.home(0).genesis(), flags.as_flattened()).await;
    full.start().await;
    rig.eth.send(0, &transfer(0, Key::of(1).address())).await;
    full.until("blocks", || async { geth.height().await >= 3 }).await;
    let leader = rig.members.leader().await;
    rig.members.kill(leader).await;
    let height = rig.members.height().await;
    rig.members.reach(height + 3).await;
    rig.eth.send((leader + 1) % 3, &transfer(1, Key::of(1).address())).await;
    rig.members.start(leader, &[]);
    rig.members.reach(height + 8).await;
    let height = rig.compare().await;
    full.until("the chain", || async { geth.height().await >= height }).await;
    for number in 0..=height {
        assert_eq!(geth.hash(number).await, rig.geths[0].hash(number).await, "block {number}");
    }
    assert_eq!(
        geth.ask("eth_getTransactionCount", json!([rich().address(), "latest"])).await,
        Ok(json!("0x2"))
    );
    full.stop().await;
    for number in 0..3 {
        rig.members.terminate(number).await;
    }
}

/// Returns ten transfers from one account. `/tx/batch` separates transactions by line breaks, so each
/// transfer's value is chosen such that its encoding contains no line-break byte.
fn ten(key: &Key) -> Vec<alloy_primitives::Bytes> {
    let is_line = |raw: &alloy_primitives::Bytes| !raw.iter().any(|byte| b"\n\r".contains(byte));
    let transfer = |nonce| {
        let mut all =
            (1_u64..).map(|value| key.transfer(CHAIN, nonce, Address::ZERO, U256::from(value), FEE));
        all.find(is_line).expect("some value has none")
    };
    (0..10).map(transfer).collect()
}

/// Three geths execute 2 000 transfers per second. `make nightly` runs this test on an otherwise idle
/// machine.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run with --ignored"]
async fn followers_execute_full_blocks_once() {
    let Some(program) = Geth::program() else {
        return skip("followers_execute_full_blocks_once", "geth", "BATON_GETH does not name geth");
    };
    let batches: u64 =
        std::env::var("BATON_BATCHES").ok().and_then(|text| text.parse().ok()).unwrap_or(BATCHES);
    let senders: Vec<Key> = (0..batches * SENDERS).map(|number| Key::of(1_000 + number)).collect();
    let ether = U256::from(1_000_000_000_000_000_000_u64);
    let funds = senders.iter().map(|key| Fund { address: key.address(), balance: ether }).collect();
    let mut rig = Rig::with(&Client::Geth(program), 3, funds).await;
    rig.members.reach(SETTLE_BLOCKS).await;
    let (leader, first) = (rig.members.leader().await, rig.members.height().await);
    let mut before = vec![];
    for member in 0..3 {
        before.push((rig.hints(member).await, rig.executed(member).await));
    }
    for senders in senders.chunks(SENDERS as usize) {
        let lines: Vec<_> = senders.iter().flat_map(ten).collect();
        let url = format!("{}/tx/batch", rig.members.kv_url(leader));
        let sent = rig.eth.http.post(url).timeout(Duration::from_secs(60)).body(lines.join(&b'\n')).send();
        let sent = sent.await.expect("it answers");
        assert!(sent.status().is_success(), "{}", sent.text().await.unwrap_or_default());
        let last = senders[senders.len() - 1].address();
        until("the batch is mined", || rig.eth.has_sent(leader, last, 10)).await;
    }
    let height = rig.compare().await;
    let mut counts = vec![];
    for number in first + 1..=height {
        let number = json!([format!("{number:#x}")]);
        let count = rig.geths[0].ask("eth_getBlockTransactionCountByNumber", number).await;
        let count = count.expect("it was executed").as_str().expect("a number")[2..].to_owned();
        counts.push(u64::from_str_radix(&count, 16).expect("a number"));
    }
    println!("transfers in each block: {counts:?}");
    assert_eq!(counts.iter().sum::<u64>(), batches * SENDERS * 10, "each transfer is mined once");
    assert!(counts.iter().filter(|count| **count >= FULL).count() as u64 >= 3 * batches, "blocks are full");
    for (member, ((verified_before, built_before), (count_before, seconds_before))) in
        before.iter().enumerate()
    {
        let ((verified, built), (count, seconds)) = (rig.hints(member).await, rig.executed(member).await);
        let (verified, built) = (verified - verified_before, built - built_before);
        let each = 1_000.0 * (seconds - seconds_before) / (count - count_before);
        let role = if member == leader { "leader" } else { "follower" };
        println!(
            "{role} {member}: {verified} blocks verified, {built} built for want of a hint, {each:.0} ms each"
        );
        assert!(member == leader || verified > 3 * built, "hints are late only where a machine is too slow");
    }
    for number in 0..3 {
        rig.members.terminate(number).await;
    }
}
