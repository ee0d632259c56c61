//! Compares the built-in EVM with geth: both must build the same blocks and return the same RPC responses.
//!
//! The tests are skipped unless `BATON_GETH` names geth, which `scripts/geth.sh` builds.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod witness;

use std::path::PathBuf;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use baton_actors::execution::engine::Execution;
use baton_evm_engine::dev::blocks::{Blocks, CHAIN_ID, funds};
use baton_evm_engine::dev::evnode;
use baton_evm_engine::rules::genesis;
use baton_evm_engine::state::records;
use baton_evm_engine::{Chain, Config, Evm, EvmHandle};
use baton_messages::chain::{Block, Data, Header};
use baton_messages::engine::InitChain;
use baton_messages::types::{Hash, Height, Timestamp, Tx};
use baton_storage::memory::Disk;
use serde_json::{Value, json};
use sim::process::{Child, free_ports};
use sim::skip;

/// Number of blocks to compare.
const BLOCKS: u64 = 120;

/// Chain height at which the test sends the requests in `ANSWERS` to geth. The crate `baton-eth-rpc` tests its
/// own JSON-RPC against the responses recorded in `ANSWERS`.
const REQUESTS_HEIGHT: u64 = 20;

/// Recorded requests and geth's responses. Validated simulations have the gas cap of geth 1.17.12.
const ANSWERS: &str = include_str!("../../../../node/eth-rpc/src/tests/geth-1.17.11.json");

/// The indices in `ANSWERS` of the responses that geth 1.17.12 has changed, and Baton has kept.
/// `docs/ethereum/differences.md` lists them: an error code, and a step's refund.
const CHANGED: [usize; 2] = [75, 141];

/// A geth process that builds blocks from given transactions.
struct Geth {
    eth: String,
    engine: String,
    secret: [u8; 32],
    client: reqwest::Client,
    child: Child,
}

impl Geth {
    async fn start(program: PathBuf, home: &std::path::Path, genesis: &str) -> Self {
        let text = |path: PathBuf| path.display().to_string();
        let (file, data, jwt) = (home.join("genesis.json"), text(home.join("data")), home.join("jwt"));
        std::fs::write(&file, genesis).unwrap();
        std::fs::write(&jwt, hex::encode([7_u8; 32])).unwrap();
        let scheme = ["--state.scheme", "hash", "--datadir", &data];
        let made = tokio::process::Command::new(&program)
            .arg("init")
            .args(scheme)
            .arg(&file)
            .output()
            .await
            .unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let port = free_ports(2);
        let (eth_port, engine_port, jwt) = (port.to_string(), (port + 1).to_string(), text(jwt));
        let flags = [
            &scheme[..],
            &[
                "--gcmode",
                "archive",
                "--syncmode",
                "full",
                "--networkid",
                "4242",
                "--nodiscover",
                "--maxpeers",
                "0",
            ],
            &["--nat", "none", "--port", "0", "--ipcdisable", "--miner.gaslimit", "60000000"],
            &["--rpc.gascap", "50000000"],
            &[
                "--http",
                "--http.addr",
                "127.0.0.1",
                "--http.port",
                &eth_port,
                "--http.api",
                "eth,net,web3,debug,testing",
                "--cache.preimages",
            ],
            &["--authrpc.addr", "127.0.0.1", "--authrpc.port", &engine_port, "--authrpc.jwtsecret", &jwt],
        ];
        let flags: Vec<String> = flags.concat().into_iter().map(str::to_owned).collect();
        let child = Child::of(&program, "geth", &flags, &[], &home.join("log"));
        let address = |port: u16| format!("http://127.0.0.1:{port}");
        let client = baton_ports::http::bare().no_proxy().build().unwrap();
        let geth = Self { eth: address(port), engine: address(port + 1), secret: [7; 32], client, child };
        while geth.ask(&geth.eth, "eth_chainId", json!([])).await.is_err() {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        geth
    }

    async fn ask(&self, url: &str, method: &str, params: Value) -> Result<Value, String> {
        let answer = self.answer(url, method, params).await.map_err(|error| error.to_string())?;
        match answer.get("result") {
            Some(result) => Ok(result.clone()),
            None => Err(answer["error"].to_string()),
        }
    }

    /// Returns only the `result` or `error` field of a response.
    async fn answer(&self, url: &str, method: &str, params: Value) -> reqwest::Result<Value> {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let answer = self.client.post(url).bearer_auth(self.token()).json(&request).send().await?;
        let mut answer: Value = answer.json().await?;
        if let Some(fields) = answer.as_object_mut() {
            fields.retain(|name, _| name == "result" || name == "error");
        }
        Ok(answer)
    }

    /// Sends the recorded requests to geth, and asserts that its responses equal the recorded ones. If
    /// `BATON_WRITE_ANSWERS` names a file, this function writes a new recording to that file instead of
    /// asserting.
    async fn check_answers(&self) {
        let mut all: Vec<Value> = serde_json::from_str(ANSWERS).unwrap();
        let mut different = vec![];
        for (index, request) in all.iter_mut().enumerate() {
            let (method, params) =
                (request["method"].as_str().unwrap().to_owned(), request["params"].clone());
            let answer = self.answer(&self.eth, &method, params).await.unwrap();
            if CHANGED.contains(&index) {
                assert_ne!(answer, request["answer"], "geth no longer differs in response {index}");
            } else if answer != request["answer"] {
                different.push(format!("{method} {}: {answer}", request["params"]));
                request["answer"] = answer;
            }
        }
        match std::env::var_os("BATON_WRITE_ANSWERS") {
            Some(path) => {
                let lines: Vec<String> = all.iter().map(Value::to_string).collect();
                std::fs::write(path, format!("[\n{}\n]\n", lines.join(",\n"))).unwrap();
            }
            None => assert!(different.is_empty(), "geth answers otherwise:\n{}", different.join("\n")),
        }
    }

    /// Returns an HS256 JWT for the Engine API.
    fn token(&self) -> String {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
        let encode = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let claims =
            format!("{}.{}", encode(json!({ "alg": "HS256", "typ": "JWT" })), encode(json!({ "iat": now })));
        let pad = |byte: u8| {
            (0..64).map(|at| byte ^ self.secret.get(at).copied().unwrap_or(0)).collect::<Vec<u8>>()
        };
        let inner = Hash::of(&[pad(0x36), claims.clone().into_bytes()].concat());
        let outer = Hash::of(&[pad(0x5c), inner.0.to_vec()].concat());
        format!("{claims}.{}", URL_SAFE_NO_PAD.encode(outer.0))
    }

    /// Builds a block on `parent`, makes it the head, and returns its hash.
    async fn block(&self, parent: &str, number: u64, time: u64, txs: &[Tx]) -> String {
        let zero = format!("0x{}", "0".repeat(64));
        let attributes = json!({
            "timestamp": format!("{time:#x}"),
            "prevRandao": format!("0x{number:064x}"),
            "suggestedFeeRecipient": "0x0000000000000000000000000000000000000000",
            "withdrawals": [],
            "parentBeaconBlockRoot": zero,
        });
        let raw: Vec<String> = txs.iter().map(|tx| format!("0x{}", hex::encode(&tx.0))).collect();
        let built = self.ask(&self.eth, "testing_buildBlockV1", json!([parent, attributes, raw, "0x"])).await;
        let built = built.unwrap_or_else(|error| panic!("block {number}: {error}"));
        let payload = &built["executionPayload"];
        let requests = built.get("executionRequests").filter(|requests| requests.is_array()).cloned();
        let sent = json!([payload, [], zero, requests.unwrap_or_else(|| json!([]))]);
        let status = self.ask(&self.engine, "engine_newPayloadV4", sent).await.unwrap();
        assert_eq!(status["status"], "VALID", "block {number}: {status}");
        let hash = payload["blockHash"].as_str().unwrap().to_owned();
        let state = json!({ "headBlockHash": hash, "safeBlockHash": zero, "finalizedBlockHash": zero });
        self.ask(&self.engine, "engine_forkchoiceUpdatedV3", json!([state, null])).await.unwrap();
        hash
    }
}

/// Returns the built-in engine at block 0, and its disk.
async fn begin(genesis: &str) -> (Disk, Evm) {
    let shared = EvmHandle::new(Arc::new(Chain::read(genesis).unwrap()));
    let disk = Disk::new();
    let mut engine = Evm::open(Arc::new(disk.attach()), shared, Config::default()).unwrap();
    let (time, initial_height) = (Timestamp(0), Height(1));
    engine.init_chain(InitChain { time, initial_height, chain_id: "geth".to_owned() }).await.unwrap();
    (disk, engine)
}

#[tokio::test(flavor = "multi_thread")]
async fn ev_nodes_genesis_makes_the_block_0_that_geth_makes() {
    let Some(program) = std::env::var_os("BATON_GETH").map(PathBuf::from) else {
        let check = "ev_nodes_genesis_makes_the_block_0_that_geth_makes";
        return skip(check, "geth", "BATON_GETH does not name geth");
    };
    let genesis = evnode::genesis();
    let (disk, _engine) = begin(&genesis).await;
    // geth refuses a genesis without a blob schedule. The schedule does not affect block 0.
    let mut with_blobs: Value = serde_json::from_str(&genesis).unwrap();
    with_blobs["config"]["blobSchedule"] = json!({
        "cancun": { "target": 3, "max": 6, "baseFeeUpdateFraction": 3_338_477 },
        "prague": { "target": 6, "max": 9, "baseFeeUpdateFraction": 5_007_716 }
    });
    let home = tempfile::tempdir().unwrap();
    let geth = Geth::start(program, home.path(), &with_blobs.to_string()).await;
    let theirs = geth.ask(&geth.eth, "eth_getBlockByNumber", json!(["0x0", false])).await.unwrap();
    let ours = records::block_record(&disk.attach(), 0).unwrap().unwrap();
    assert_eq!(theirs["stateRoot"], ours.header.state_root.to_string());
    assert_eq!(theirs["hash"], ours.hash.to_string());
    assert_eq!(theirs["hash"], evnode::GENESIS_HASH);
    drop(geth.child);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_evm_makes_the_blocks_that_geth_makes() {
    let Some(program) = std::env::var_os("BATON_GETH").map(PathBuf::from) else {
        return skip("the_evm_makes_the_blocks_that_geth_makes", "geth", "BATON_GETH does not name geth");
    };
    let genesis = genesis::new(CHAIN_ID, &funds());
    let home = tempfile::tempdir().unwrap();
    let geth = Geth::start(program, home.path(), &genesis).await;
    let (disk, mut engine) = begin(&genesis).await;
    let ours = |number| {
        let block = records::block_record(&disk.attach(), number).unwrap().unwrap();
        (block.hash.to_string(), block.included.len())
    };

    let first = geth.ask(&geth.eth, "eth_getBlockByNumber", json!(["0x0", false])).await.unwrap();
    let mut parent = first["hash"].as_str().unwrap().to_owned();
    let mut hashes = vec![parent.clone()];
    assert_eq!(ours(0).0, parent, "the genesis");
    for (number, txs) in (1..=BLOCKS).zip(Blocks::default()) {
        let txs: Vec<Tx> = txs.into_iter().map(|tx| Tx(tx.0)).collect();
        let seconds = 1_700_000_000 + number;
        let header =
            Header { height: Height(number), time: Timestamp(seconds * 1_000_000_000), ..Header::default() };
        engine.execute_block(Block::shared(header, Data { metadata: None, txs: txs.clone() })).await.unwrap();
        parent = geth.block(&parent, number, seconds, &txs).await;
        assert_eq!(ours(number), (parent.clone(), txs.len()), "block {number}");
        hashes.push(parent.clone());
        if number == REQUESTS_HEIGHT {
            geth.check_answers().await;
        }
    }
    if let Some(path) = std::env::var_os("BATON_WRITE_HASHES") {
        std::fs::write(path, hashes.join("\n") + "\n").unwrap();
    }
    drop(geth.child);
}
