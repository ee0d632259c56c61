//! Executes the random blocks of `programs.rs` in the engine and in geth, around the start of Amsterdam.
//!
//! Both must refuse the same transactions, and have equal blocks, receipts and traces. The engine runs in the test's
//! process, so that the test chooses the time and the list of each block. `docs/ethereum/differences.md` lists the
//! details in which traces may differ.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256, Bytes, U64, U256};
use baton_actors::execution::engine::Execution;
use baton_eth_rpc::forward::Forward;
use baton_eth_rpc::{Api, CallLimits, Config, Submission};
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::genesis::add_amsterdam;
use baton_evm_engine::{Chain, Evm, EvmHandle, state};
use baton_messages::chain::{Block, Data, Header, Metadata};
use baton_messages::command::{BlockEntry, Command, ForcedPosition, Verdict};
use baton_messages::engine::{InitChain, TxResult};
use baton_messages::types::{Height, Term, Timestamp, Tip, Tx};
use baton_storage::Store;
use baton_storage::memory::{Disk, options};
use baton_storage::raft_types::{Entry, Payload, log_id};
use serde_json::{Value, json};
use sim::process::{Eth, Geth, quantity};

use super::Counts;
use super::answers::{comparable, differences, remove_older_differences};
use super::pair::{converge, hash};
use super::programs::{Load, Programs};

const BLOCKS: u64 = 16;

/// The first block of Amsterdam, on a chain that begins without it.
const FORK: u64 = 4;

const OUT_OF_GAS: &str = "out of gas";

const CHAIN_NAME: &str = "amsterdam";

const fn seconds(number: u64) -> u64 {
    1_700_000_000 + number
}

const fn time(number: u64) -> Timestamp {
    Timestamp(seconds(number) * 1_000_000_000)
}

/// An engine with its store and its JSON-RPC.
struct Node {
    store: Store,
    engine: Evm,
    api: Api,
}

impl Node {
    async fn new(genesis: &Value) -> Self {
        let mut options = options(CHAIN_NAME);
        options.genesis.start_time = time(1);
        let store =
            Store::create_in_memory(&Disk::new(), options, uuid::Uuid::from_u128(1)).expect("a store");
        let shared = EvmHandle::new(Arc::new(Chain::read(&genesis.to_string()).expect("a valid genesis")));
        let mut engine = Evm::open(store.backend(), shared.clone(), baton_evm_engine::Config::default())
            .expect("it opens");
        let init =
            InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: CHAIN_NAME.to_owned() };
        engine.init_chain(init).await.expect("block 0");
        let execution = CallLimits { timeout: Duration::from_secs(180), ..CallLimits::default() };
        let (config, submission) = (Config { execution, ..Config::default() }, Forward::new(vec![]));
        let api = Api::new(config, shared, store.backend(), store.reader(), Submission::Forward(submission));
        Self { store, engine, api }
    }

    fn nonce(&self, key: u64) -> u64 {
        let account = state::account(self.store.backend().as_ref(), Key::of(key).address());
        account.expect("it can be read").map_or(0, |account| account.nonce)
    }

    /// Commits and executes the next block.
    async fn execute(&mut self, txs: &[Bytes]) -> Vec<TxResult> {
        let tip = self.store.reader().tip();
        let (height, chain_id) = (tip.height.next(), CHAIN_NAME.to_owned());
        let time = time(height.0);
        let metadata = Metadata { chain_id: chain_id.clone(), height, time, ..Metadata::default() };
        let data = Data { metadata: Some(metadata), txs: txs.iter().map(|tx| Tx(tx.0.clone())).collect() };
        let last_header_hash = if tip == Tip::default() { bytes::Bytes::new() } else { tip.hash.to_bytes() };
        let data_hash = data.commitment().to_bytes();
        let header = Header { height, time, last_header_hash, data_hash, chain_id, ..Header::default() };
        let block = Block::shared(header, data);
        let entry = BlockEntry {
            term: Term(1),
            block: Arc::clone(&block),
            tail: None,
            forced: ForcedPosition::default(),
        };
        let entry = Entry { log_id: log_id(1, height.0), payload: Payload::Normal(Command::Block(entry)) };
        let verdicts = self.store.writer(Box::new(|_| {})).import(&[entry]).expect("it is stored");
        assert!(matches!(verdicts[..], [Verdict::Committed(_)]), "{verdicts:?}");
        self.engine.execute_block(block).await.expect("it is executed").results.to_vec()
    }

    async fn get(&self, method: &str, params: Value) -> Value {
        self.api.answer(method, params).await.unwrap_or_else(|error| panic!("{method}: {error:?}"))
    }
}

/// The two chains of one seed.
struct Run<'a> {
    seed: u64,
    node: Node,
    geth: Eth,
    /// Whether the current block has the fork.
    is_amsterdam: bool,
    counts: &'a mut Counts,
    /// The answers that differ.
    failures: &'a mut Vec<String>,
}

impl Run<'_> {
    fn count(&mut self, outcome: &str) {
        *self.counts.entry(outcome.to_owned()).or_default() += 1;
    }

    /// Executes a list on both sides. geth must refuse each transaction that the engine skips, at the same place.
    async fn execute(&mut self, number: u64, load: Load, txs: Vec<Bytes>) {
        let context = format!("seed {}, block {number}", self.seed);
        let parent = self.geth.block(number - 1).await["hash"].take();
        let attributes = json!({
            "timestamp": U64::from(seconds(number)),
            "prevRandao": B256::from(U256::from(number)),
            "suggestedFeeRecipient": Address::ZERO,
            "withdrawals": [],
            "parentBeaconBlockRoot": B256::ZERO,
            "slotNumber": self.is_amsterdam.then_some(U64::from(number)),
        });
        let (results, mut included) = (self.node.execute(&txs).await, vec![]);
        for (tx, result) in txs.into_iter().zip(results) {
            included.push(tx);
            let TxResult::Skipped(reason) = result else { continue };
            let built =
                self.geth.ask("testing_buildBlockV1", json!([parent, attributes, included, "0x"])).await;
            let tx = included.pop();
            assert!(built.is_err(), "{context}: only geth runs {tx:?}: {reason}");
            if self.is_amsterdam && reason.contains("available gas") {
                self.count(&format!("no room: {load:?}"));
            } else {
                self.count("skipped");
            }
        }
        let committed = self.geth.ask("testing_commitBlockV1", json!([attributes, included, "0x"])).await;
        committed.unwrap_or_else(|error| panic!("{context}: geth refuses the block: {error}"));
    }

    /// Compares one answer, after `ignore` has removed listed differences from both.
    async fn compare(&mut self, method: &str, params: Value, ignore: fn(&mut Value)) {
        let mut ours = self.node.get(method, params.clone()).await;
        let mut theirs = self.geth.get(method, params.clone()).await;
        for answer in [&mut ours, &mut theirs] {
            ignore(answer);
            remove_details(answer);
            if !self.is_amsterdam {
                remove_older_differences(answer);
            }
        }
        let found = differences("", &comparable(Ok(ours)), &comparable(Ok(theirs)));
        if let Some(first) = found.first() {
            self.failures.push(format!("seed {}: {method} {params}\n{first:.1500}", self.seed));
        }
    }

    async fn compare_block(&mut self, number: u64) {
        let tag = U64::from(number);
        if let Some(last) =
            self.geth.block(number).await["transactions"].as_array().and_then(|txs| txs.last())
        {
            // geth indexes transactions in the background.
            let find = async || self.geth.ask("eth_getTransactionReceipt", json!([hash(last)])).await;
            converge("geth's index", async || (find().await.is_ok_and(|found| found.is_object()), true))
                .await;
        }
        if self.is_amsterdam && number > 0 {
            self.compare("eth_getBlockAccessList", json!([tag]), |_| {}).await;
        }
        self.compare("eth_getBlockReceipts", json!([tag]), |_| {}).await;
        self.compare("eth_getBlockByNumber", json!([tag, true]), |_| {}).await;
        let block = self.node.get("eth_getBlockByNumber", json!([tag, true])).await;
        let context = format!("seed {}, block {number}", self.seed);
        assert_eq!(
            block["hash"],
            self.geth.block(number).await["hash"],
            "{context}\n{}",
            self.failures.concat()
        );
        let receipts = self.node.get("eth_getBlockReceipts", json!([tag])).await;
        let txs = block["transactions"].as_array().expect("a list");
        for (tx, receipt) in txs.iter().zip(receipts.as_array().expect("a list")) {
            self.count(if receipt["status"] == "0x1" { "succeeded" } else { "failed" });
            if quantity::<u64>(&tx["gas"]) > 1 << 24 {
                self.count("above Osaka's cap");
            }
            self.compare_traces(tx).await;
        }
    }

    async fn compare_traces(&mut self, tx: &Value) {
        let calls = json!({ "tracer": "callTracer", "tracerConfig": { "withLog": true }, "timeout": "3m" });
        let frames = self.geth.get("debug_traceTransaction", json!([tx["hash"], calls])).await.to_string();
        let mut tracers = vec![json!({}), calls, json!({ "tracer": "flatCallTracer" })];
        // The prestate has listed differences after these three events.
        let delegates = tx["authorizationList"].is_array();
        if !frames.contains(OUT_OF_GAS) && !delegates {
            tracers.push(json!({ "tracer": "prestateTracer" }));
        }
        if !frames.contains(OUT_OF_GAS) && !frames.contains("SELFDESTRUCT") {
            tracers.push(json!({ "tracer": "prestateTracer", "tracerConfig": { "diffMode": true } }));
        }
        let ignore: fn(&mut Value) = if delegates { remove_refunds } else { |_| {} };
        for mut tracer in tracers {
            tracer["timeout"] = json!("3m");
            self.compare("debug_traceTransaction", json!([tx["hash"], tracer]), ignore).await;
        }
    }
}

/// Removes the listed differences in the details of errors.
fn remove_details(value: &mut Value) {
    match value["error"].as_str() {
        Some("invalid input length") => value["error"] = json!("precompile failed"),
        Some(error) if error.starts_with(OUT_OF_GAS) => value["error"] = json!(OUT_OF_GAS),
        _ => {}
    }
    match value {
        Value::Object(fields) => {
            fields.values_mut().for_each(remove_details);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_details),
        _ => {}
    }
}

/// Only geth's steps show the refunds of authorisations.
fn remove_refunds(trace: &mut Value) {
    for step in trace.get_mut("structLogs").and_then(Value::as_array_mut).into_iter().flatten() {
        step.as_object_mut().expect("an object").remove("refund");
    }
}

/// Compares the chains of one seed, with Amsterdam from block `fork` on.
async fn compare_seed(program: &Path, seed: u64, fork: u64, counts: &mut Counts, failures: &mut Vec<String>) {
    let mut programs = Programs::new(seed << 8 | fork);
    let mut genesis = programs.genesis();
    add_amsterdam(&mut genesis, if fork == 0 { 0 } else { seconds(fork) });
    let home = tempfile::tempdir().expect("a temporary directory");
    let mut process = Geth::new(program, home.path(), &genesis.to_string()).await;
    process.start().await;
    let geth = Eth::at(process.eth_url().trim_start_matches("http://").parse().expect("an address"));
    let mut run =
        Run { seed, node: Node::new(&genesis).await, geth, is_amsterdam: fork == 0, counts, failures };
    run.compare_block(0).await;
    for number in 1..=BLOCKS {
        let load = match number % 8 {
            2 => Load::Execution,
            6 => Load::State,
            _ => Load::Random,
        };
        let txs = programs.block(load, |key| run.node.nonce(key));
        run.is_amsterdam = number >= fork;
        run.execute(number, load, txs).await;
        run.compare_block(number).await;
    }
}

async fn compare(test: &str, fork: u64) {
    let Some(program) = Geth::program() else {
        return sim::skip(test, "geth", "BATON_GETH does not name geth");
    };
    let (mut counts, mut failures) = (Counts::new(), vec![]);
    for seed in super::seeds() {
        compare_seed(&program, seed, fork, &mut counts, &mut failures).await;
    }
    println!("all block hashes are equal: {counts:#?}");
    assert!(failures.is_empty(), "{} answers differ:\n{}", failures.len(), failures.join("\n"));
    for outcome in
        ["succeeded", "failed", "skipped", "above Osaka's cap", "no room: Execution", "no room: State"]
    {
        assert!(counts.contains_key(outcome), "no transaction has the outcome `{outcome}`");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_blocks_equal_geths_across_amsterdam() {
    compare("random_blocks_equal_geths_across_amsterdam", FORK).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_blocks_equal_geths_with_amsterdam_in_block_0() {
    compare("random_blocks_equal_geths_with_amsterdam_in_block_0", 0).await;
}
