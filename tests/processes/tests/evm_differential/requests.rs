//! Draws read-only requests from a seed: random calls, overrides and tracer options, in random spellings.
//!
//! An unset field is drawn as `null`. The spelling then omits some of them, and changes the letter case of names.

use alloy_eips::eip7702::Authorization;
use alloy_primitives::{Address, B256, Bytes, U64, U256, hex};
use baton_evm_engine::dev::Key;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Map, Value, json};
use sim::process::EthCluster;

/// A contract that calls `ABSENT`, and returns everything that a request can set or override.
pub const PROBE: Address = Address::repeat_byte(0xaa);

/// An account that exists only through overrides.
const ABSENT: Address = Address::with_last_byte(0xbb);

const IDENTITY_PRECOMPILE: Address = Address::with_last_byte(4);

/// The address to which overrides move the precompile. No contract calls it, because only geth counts it as cold.
const MOVED: Address = Address::with_last_byte(0xcc);

pub const PROBE_CODE: &[u8] = &hex!(
    // `5952` appends a word to the memory.
    "415952" "425952" "435952" "445952" "455952" "485952" "4a5952" // The block.
    "335952" "345952" "3a5952" "5f355952" "5a5952" // The call.
    "475952" "33315952" "5f545952" "6001545952" "60bb3f5952" // The state.
    "5f5f60045f5f60bb61fffff15952" "3d5952" // The outcome of the inner call.
    "595ff3"
);

/// Init code that returns 100 zeros.
pub const INIT_CODE: Bytes = Bytes::from_static(&hex!("60645ff3"));

pub struct Requests<'a> {
    random: StdRng,
    /// The chain's blocks from block 1 on.
    blocks: &'a [Value],
    txs: &'a [B256],
}

impl<'a> Requests<'a> {
    pub fn new(seed: u64, blocks: &'a [Value], txs: &'a [B256]) -> Self {
        Self { random: StdRng::seed_from_u64(seed), blocks, txs }
    }

    /// Returns a method and its parameters for each method that reads the chain and has parameters.
    pub fn round(&mut self) -> Vec<(&'static str, Value)> {
        let block = self.pick(json!(self.blocks));
        let (number, hash) = (&block["number"], &block["hash"]);
        let (tx, account) = (self.pick(json!(self.txs)), self.account());
        let (index, is_full) = (self.pick(json!(["0x0", "0x1"])), self.random.random_bool(0.5));
        let slot = self.pick(json!(["0x0", "0x01", B256::ZERO]));
        let mut trace = self.tracer();
        trace["stateOverrides"] = self.state_overrides();
        trace["blockOverrides"] = self.block_overrides();
        let all = [
            ("eth_getBalance", json!([account, self.block()])),
            ("eth_getTransactionCount", json!([account, self.block()])),
            ("eth_getCode", json!([account, self.block()])),
            ("eth_getStorageAt", json!([account, slot, self.block()])),
            ("eth_getStorageValues", json!([{ PROBE.to_string(): [B256::ZERO] }, self.block()])),
            ("eth_getProof", json!([PROBE, [slot], self.block()])),
            ("eth_getBlockByNumber", json!([number, is_full])),
            ("eth_getBlockByHash", json!([hash, is_full])),
            ("eth_getHeaderByNumber", json!([number])),
            ("eth_getHeaderByHash", json!([hash])),
            ("eth_getBlockTransactionCountByNumber", json!([number])),
            ("eth_getBlockTransactionCountByHash", json!([hash])),
            ("eth_getBlockReceipts", json!([self.block()])),
            ("eth_getTransactionByHash", json!([tx])),
            ("eth_getRawTransactionByHash", json!([tx])),
            ("eth_getTransactionByBlockNumberAndIndex", json!([number, index])),
            ("eth_getTransactionByBlockHashAndIndex", json!([hash, index])),
            ("eth_getTransactionReceipt", json!([tx])),
            ("eth_feeHistory", json!([self.pick(json!([1, "0x2", "2"])), number, []])),
            ("eth_getLogs", json!([self.log_query(hash)])),
            ("eth_call", json!([self.call(), self.block(), self.state_overrides(), self.block_overrides()])),
            (
                "eth_estimateGas",
                json!([self.call(), self.block(), self.account_overrides(), self.block_overrides()]),
            ),
            ("eth_createAccessList", json!([self.call(), self.block(), self.account_overrides()])),
            ("eth_simulateV1", json!([self.simulation(), self.block()])),
            ("eth_fillTransaction", json!([self.priced_call()])),
            ("debug_getRawHeader", json!([self.block()])),
            ("debug_getRawBlock", json!([self.block()])),
            ("debug_getRawReceipts", json!([self.block()])),
            ("debug_getRawTransaction", json!([tx])),
            ("debug_traceCall", json!([self.traced_call(&trace), self.block(), trace])),
            ("debug_traceTransaction", json!([tx, self.tracer()])),
            ("debug_traceBlockByNumber", json!([number, self.tracer()])),
            ("debug_traceBlockByHash", json!([hash, self.tracer()])),
        ];
        all.into_iter().map(|(method, params)| (method, self.respell(params))).collect()
    }

    fn pick(&mut self, choices: Value) -> Value {
        choices.as_array().and_then(|all| all.choose(&mut self.random)).expect("a list of choices").clone()
    }

    /// Turns an object with a list of choices per field into one with a choice or `null` per field.
    fn some_of(&mut self, mut fields: Value) -> Value {
        for field in fields.as_object_mut().expect("an object").values_mut() {
            *field = if self.random.random_bool(0.4) { self.pick(field.take()) } else { Value::Null };
        }
        fields
    }

    fn switches(&mut self, names: &str) -> Value {
        names.split(' ').map(|name| (name, self.pick(json!([true, false, null])))).collect()
    }

    fn account(&mut self) -> Value {
        self.pick(json!([PROBE, PROBE, PROBE, ABSENT, MOVED, EthCluster::EMITTER, Key::of(1).address()]))
    }

    fn block(&mut self) -> Value {
        let block = self.pick(json!(self.blocks));
        let is_canonical = self.pick(json!([true, false, null]));
        self.pick(json!([
            "latest",
            block["number"],
            block["hash"],
            { "blockNumber": block["number"], "blockHash": null, "requireCanonical": is_canonical },
            { "blockNumber": null, "blockHash": block["hash"], "requireCanonical": is_canonical },
        ]))
    }

    fn log_query(&mut self, block_hash: &Value) -> Value {
        let topic = B256::with_last_byte(1);
        let mut query = self.some_of(json!({
            "fromBlock": ["0x1", "earliest"],
            "toBlock": ["latest"],
            "address": [EthCluster::EMITTER, [PROBE], []],
            "topics": [[topic], [null, null], [[topic, B256::ZERO]], [[topic, null]], [[]]],
        }));
        if query["fromBlock"].is_null() && query["toBlock"].is_null() {
            query["blockHash"] = block_hash.clone();
        }
        query
    }

    /// Draws a call with complete fees. The two nodes would suggest different ones.
    fn priced_call(&mut self) -> Value {
        let mut call = self.some_of(json!({
            "gas": ["0x30000", "0x100000", "0x1000001"],
            // A used nonce, the next one, and a later one.
            "nonce": ["0x0", "0x5", "0x5", "0x9"],
            "value": ["0x0", "0xa"],
            "chainId": [U64::from(EthCluster::CHAIN_ID)],
            "accessList": [[], [{ "address": PROBE, "storageKeys": [B256::ZERO] }]],
        }));
        call["from"] = json!(Key::of(0).address());
        call["to"] = self.account();
        let name = if self.random.random_bool(0.5) { "input" } else { "data" };
        call[name] = self.pick(json!([null, EthCluster::emit(1, 1), EthCluster::emit(2, 0)]));
        if self.random.random_bool(0.2) {
            call["to"] = Value::Null;
            call[name] = json!(INIT_CODE);
        }
        if self.random.random_bool(0.3) {
            call["gasPrice"] = json!("0xb2d05e00");
            return call;
        }
        call["maxFeePerGas"] = json!("0xb2d05e00");
        call["maxPriorityFeePerGas"] = json!("0xf");
        if !call["to"].is_null() && self.random.random_bool(0.2) {
            let delegation = Authorization { chain_id: U256::ZERO, address: PROBE, nonce: 0 };
            let signature = Key::of(1).sign_hash(delegation.signature_hash());
            call["authorizationList"] = json!([delegation.into_signed(signature)]);
        }
        call
    }

    fn call(&mut self) -> Value {
        let mut call = self.priced_call();
        let unset: &[&str] = match self.random.random_range(0..12) {
            0 => &["maxFeePerGas"],
            1 => &["maxPriorityFeePerGas"],
            2 => &["from", "gasPrice", "maxFeePerGas", "maxPriorityFeePerGas"],
            3..7 => &["gasPrice", "maxFeePerGas", "maxPriorityFeePerGas"],
            _ => &[],
        };
        for name in unset {
            call[*name] = Value::Null;
        }
        call
    }

    /// Avoids two listed differences: the selector of a moved precompile, and the prestate of a new delegate.
    fn traced_call(&mut self, options: &Value) -> Value {
        let mut call = self.call();
        if (options["tracer"] == "muxTracer" && call["to"] == json!(MOVED))
            || (options["tracer"] == "prestateTracer" && call["to"] == json!(Key::of(1).address()))
        {
            call["to"] = json!(PROBE);
        }
        call
    }

    fn account_overrides(&mut self) -> Value {
        let mut accounts = json!({});
        for address in [PROBE, ABSENT] {
            if self.random.random_bool(0.5) {
                continue;
            }
            let storage = if self.random.random_bool(0.5) { "state" } else { "stateDiff" };
            accounts[address.to_string()] = self.some_of(json!({
                "balance": ["0x0", "0xabc"],
                "nonce": ["0x0", "0x7"],
                // Nothing, four halts, a revert, a log, and a counter.
                "code": ["0x", "0x0c", "0x5f01", "0x5f81", "0x5f56", "0x60015ffd", "0x5f5fa0", "0x5f54600101805f555f52595ff3"],
                storage: [{}, { B256::ZERO.to_string(): B256::with_last_byte(9) }],
            }));
        }
        accounts
    }

    fn state_overrides(&mut self) -> Value {
        let moved = json!({ IDENTITY_PRECOMPILE.to_string(): { "movePrecompileToAddress": MOVED, "code": Bytes::new() } });
        let accounts = self.account_overrides();
        self.pick(json!([null, moved, accounts, accounts, accounts, accounts]))
    }

    fn block_overrides(&mut self) -> Value {
        let number = U64::from(self.blocks.len() + self.random.random_range(1..4));
        let time = U64::from(self.random.random_range(1_u64 << 32..1 << 33));
        let overrides = self.some_of(json!({
            "number": [number],
            "time": [time],
            "gasLimit": ["0xf00000", "0x4000000"],
            "feeRecipient": [PROBE, Address::repeat_byte(0xfe)],
            "prevRandao": [B256::repeat_byte(0xcd)],
            "baseFeePerGas": ["0x0", "0x9"],
            "blobBaseFee": ["0x0", "0x5"],
        }));
        self.pick(json!([null, overrides, overrides]))
    }

    fn simulation(&mut self) -> Value {
        let mut blocks = vec![];
        for _ in 0..self.random.random_range(1..3) {
            let calls = json!([null, [self.call()], [self.priced_call(), self.call()]]);
            let mut overrides = self.block_overrides();
            let withdrawal =
                json!({ "index": "0x1", "validatorIndex": "0x2", "address": PROBE, "amount": "0x3" });
            overrides["withdrawals"] = self.pick(json!([null, null, [withdrawal]]));
            overrides["beaconRoot"] = self.pick(json!([null, null, B256::repeat_byte(1)]));
            let mut state = self.state_overrides();
            for account in state.as_object_mut().into_iter().flat_map(Map::values_mut) {
                // geth's state root would include an account that an override leaves empty.
                if account["balance"] != "0xabc" && account["code"].as_str().is_none_or(|code| code == "0x") {
                    account["nonce"] = json!("0x7");
                }
            }
            blocks.push(
                json!({ "calls": self.pick(calls), "stateOverrides": state, "blockOverrides": overrides }),
            );
        }
        let mut simulation = self.switches("traceTransfers validation returnFullTransactions");
        simulation["blockStateCalls"] = blocks.into();
        simulation
    }

    fn tracer(&mut self) -> Value {
        let calls = self.switches("onlyTopCall withLog");
        let prestate = if self.random.random_bool(0.5) { "diffMode" } else { "includeEmpty" };
        let tracers = json!([
            self.switches("enableMemory disableStack disableStorage enableReturnData"),
            { "tracer": "callTracer", "tracerConfig": calls },
            { "tracer": "flatCallTracer", "tracerConfig": self.switches("includePrecompiles convertParityErrors") },
            { "tracer": "prestateTracer", "tracerConfig": self.switches(&format!("{prestate} disableCode disableStorage")) },
            { "tracer": "muxTracer", "tracerConfig": { "callTracer": calls, "4byteTracer": null } },
        ]);
        let mut options = self.pick(tracers);
        options["timeout"] = json!("3m");
        options
    }

    fn respell(&mut self, value: Value) -> Value {
        match value {
            Value::Array(items) => items.into_iter().map(|item| self.respell(item)).collect(),
            Value::String(text) if text.starts_with("0x") => self.recase(&text).into(),
            Value::Object(fields) => {
                let mut respelled = Map::new();
                for (name, value) in fields {
                    if !value.is_null() || self.random.random_bool(0.5) {
                        let name = if name.ends_with("Tracer") { name } else { self.recase(&name) };
                        respelled.insert(name, self.respell(value));
                    }
                }
                respelled.into()
            }
            other => other,
        }
    }

    fn recase(&mut self, text: &str) -> String {
        match self.random.random_range(0..4) {
            0 => text.to_uppercase(),
            1 => text.to_lowercase(),
            2 => text[..1].to_uppercase() + &text[1..],
            _ => text.to_owned(),
        }
    }
}
