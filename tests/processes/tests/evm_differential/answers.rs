//! Sends the requests of `requests.rs` to a node and to geth, which have the same blocks, and compares the answers.

use std::collections::{BTreeMap, BTreeSet};

use alloy_consensus::TxEip1559;
use alloy_primitives::{B256, TxKind, hex, keccak256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::rules::genesis::add_amsterdam;
use serde_json::{Value, json};
use sim::process::{Eth, EthCluster, EthError, Geth, Wish, quantity};

use super::requests::{INIT_CODE, PROBE, PROBE_CODE, Requests};

const ROUNDS_PER_SEED: usize = 25;

/// A paused node, with its blocks from block 1 on and their transactions.
struct Chain {
    node: EthCluster,
    blocks: Vec<Value>,
    txs: Vec<B256>,
}

impl Chain {
    async fn mine(genesis: &Value) -> Self {
        let node = EthCluster::start(
            Wish::of(1, &["--node.block_time=1100ms"]),
            genesis,
            &["--eth.call_timeout=3m"],
        )
        .await;
        let eth = &node.eth[0];
        let mut txs = vec![];
        // The sender's history begins with a deployment, and its last call reverts.
        let emitter = TxKind::Call(EthCluster::EMITTER);
        for (nonce, to) in (0..).zip([TxKind::Create, PROBE.into(), emitter, emitter, emitter]) {
            let raw = Key::of(0).raw(TxEip1559 {
                chain_id: EthCluster::CHAIN_ID,
                nonce,
                gas_limit: 500_000,
                max_fee_per_gas: 2_000_000_000,
                max_priority_fee_per_gas: 1_000_000,
                to,
                input: if to.is_create() {
                    INIT_CODE
                } else {
                    EthCluster::emit(4 - nonce, u8::from(nonce == 2))
                },
                ..TxEip1559::default()
            });
            eth.get("eth_sendRawTransaction", json!([raw])).await;
            txs.push(keccak256(raw));
        }
        node.members
            .until("five transactions", || async { eth.nonce(Key::of(0).address(), "latest").await == 5 })
            .await;
        node.pause().await;
        let mut blocks = vec![];
        for number in 1..=eth.height().await {
            blocks.push(eth.block(number).await);
        }
        Self { node, blocks, txs }
    }

    /// geth refuses two blocks within a second, which can follow a stall.
    fn has_rising_times(&self) -> bool {
        self.blocks
            .iter()
            .map(|block| quantity::<u64>(&block["timestamp"]))
            .is_sorted_by(|one, next| one < next)
    }

    async fn copy_to(&self, geth: &Eth) {
        for block in &self.blocks {
            let mut txs = vec![];
            for hash in block["transactions"].as_array().expect("a list") {
                txs.push(self.node.eth[0].get("eth_getRawTransactionByHash", json!([hash])).await);
            }
            let attributes = json!({
                "timestamp": block["timestamp"],
                "prevRandao": block["mixHash"],
                "suggestedFeeRecipient": block["miner"],
                "withdrawals": [],
                "parentBeaconBlockRoot": B256::ZERO,
                "slotNumber": block["slotNumber"],
            });
            assert_eq!(
                geth.get("testing_commitBlockV1", json!([attributes, txs, "0x"])).await,
                block["hash"]
            );
        }
        // geth indexes transactions in the background.
        let is_indexed = || async {
            geth.ask("eth_getTransactionReceipt", json!([self.txs.last()]))
                .await
                .is_ok_and(|receipt| receipt.is_object())
        };
        self.node.members.until("geth's index", is_indexed).await;
    }
}

/// Removes the differences that `docs/ethereum/differences.md` lists.
fn remove_known_differences(value: &mut Value) {
    // geth's state diff has an entry for each absent account that was read.
    if let Some(Value::Object(accounts)) = value.get_mut("post") {
        accounts.retain(|_, account| *account != json!({ "codeHash": B256::ZERO }));
    }
    // Baton repeats the output of a simulated call that reverts.
    if value["returnData"].is_string() && value["returnData"] == value["error"]["data"] {
        value["returnData"] = json!("0x");
    }
    match value {
        Value::Object(fields) => fields.values_mut().for_each(remove_known_differences),
        Value::Array(items) => items.iter_mut().for_each(remove_known_differences),
        _ => {}
    }
}

/// Removes the listed differences of a step that exist only before Amsterdam.
pub fn remove_older_differences(value: &mut Value) {
    match value["op"].as_str() {
        Some("SSTORE") => drop(value.as_object_mut().and_then(|step| step.remove("refund"))),
        Some("DIFFICULTY") => value["op"] = json!("PREVRANDAO"),
        Some("SLOTNUM") => value["op"] = json!("opcode 0x4b not defined"),
        Some("EXCHANGE") => value["op"] = json!("opcode 0xe8 not defined"),
        _ => {}
    }
    match value {
        Value::Object(fields) => fields.values_mut().for_each(remove_older_differences),
        Value::Array(items) => items.iter_mut().for_each(remove_older_differences),
        _ => {}
    }
}

pub fn comparable(answer: Result<Value, EthError>) -> Value {
    match answer {
        Ok(mut result) => {
            remove_known_differences(&mut result);
            json!({ "result": result })
        }
        Err(error) => json!({ "error": format!("{error}") }),
    }
}

/// Returns the paths at which two values differ, with both sides.
pub fn differences(path: &str, ours: &Value, theirs: &Value) -> Vec<String> {
    match (ours, theirs) {
        _ if ours == theirs => vec![],
        // Go writes 0.0 as 0.
        _ if ours.is_f64() && ours.as_f64() == theirs.as_f64() => vec![],
        (Value::Object(own), Value::Object(other)) if own.keys().eq(other.keys()) => own
            .iter()
            .flat_map(|(name, value)| differences(&format!("{path}/{name}"), value, &other[name]))
            .collect(),
        (Value::Array(own), Value::Array(other)) if own.len() == other.len() => (0..own.len())
            .flat_map(|index| differences(&format!("{path}/{index}"), &own[index], &other[index]))
            .collect(),
        _ => vec![format!("  at {path}\n    ours {ours}\n    geth {theirs}\n")],
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_requests_get_the_same_answers_as_from_geth() {
    let genesis = EthCluster::genesis([Key::of(0).address()]);
    compare("random_requests_get_the_same_answers_as_from_geth", genesis).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_requests_get_geths_answers_in_amsterdam() {
    let mut genesis = EthCluster::genesis([Key::of(0).address()]);
    add_amsterdam(&mut genesis, 0);
    compare("random_requests_get_geths_answers_in_amsterdam", genesis).await;
}

async fn compare(test: &str, mut genesis: Value) {
    let Some(program) = Geth::program() else {
        return sim::skip(test, "geth", "BATON_GETH does not name geth");
    };
    let storage: BTreeMap<_, _> =
        [0, 1].map(|slot| (B256::with_last_byte(slot), B256::with_last_byte(5))).into();
    genesis["alloc"][PROBE.to_string()] = json!({ "balance": "0x1", "nonce": "0x1", "code": hex::encode_prefixed(PROBE_CODE), "storage": storage });
    let home = tempfile::tempdir().expect("a temporary directory");
    let mut process = Geth::new(&program, home.path(), &genesis.to_string()).await;
    let ((), mut chain) = tokio::join!(
        process.start_with(&["--rpc.evmtimeout=3m", "--rpc.gascap=50000000"]),
        Chain::mine(&genesis)
    );
    for _ in 0..10 {
        if !chain.has_rising_times() {
            chain = Chain::mine(&genesis).await;
        }
    }
    let geth = Eth::at(process.eth_url().trim_start_matches("http://").parse().expect("an address"));
    chain.copy_to(&geth).await;

    let (mut failures, mut sent, mut answered) = (vec![], BTreeSet::new(), BTreeSet::new());
    for seed in super::seeds() {
        let mut requests = Requests::new(seed, &chain.blocks, &chain.txs);
        for (method, params) in (0..ROUNDS_PER_SEED).flat_map(|_| requests.round()) {
            let (ours, theirs) =
                tokio::join!(chain.node.eth[0].ask(method, params.clone()), geth.ask(method, params.clone()));
            sent.insert(method);
            if theirs.is_ok() {
                answered.insert(method);
            }
            let mut answers = [ours, theirs].map(comparable);
            if genesis["config"]["amsterdamTime"].is_null() {
                answers.iter_mut().for_each(remove_older_differences);
            }
            let found = differences("", &answers[0], &answers[1]);
            if !found.is_empty() {
                failures.push(format!("seed {seed}: {method} {params}\n{}", found.concat()));
            }
        }
    }
    assert!(failures.is_empty(), "{} answers differ:\n{}", failures.len(), failures.concat());
    assert_eq!(answered, sent, "geth refuses every request for a method");
}
