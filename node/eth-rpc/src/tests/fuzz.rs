//! Sends mutated requests for every method. No handler may panic, and every response must be well-formed.
//!
//! `BATON_RPC_FUZZ_SECONDS` sets the duration of a longer run, and `BATON_SEED` its first seed.

use std::time::Duration;

use alloy_primitives::{Address, B256, U256, keccak256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::limits::server;
use super::{BLOCKS, Node};
use crate::Config;
use crate::message::Incoming;
use crate::methods::METHODS;
use crate::socket::Subscriptions;

/// Number of messages in the default run.
const QUICK_SEEDS: u64 = 600;

/// Field names that are inserted into objects.
const FIELDS: &str = "from to gas gasPrice maxFeePerGas maxPriorityFeePerGas value nonce data input chainId type \
    accessList authorizationList blobVersionedHashes balance code state stateDiff movePrecompileToAddress number time \
    gasLimit baseFeePerGas blobBaseFee feeRecipient fromBlock toBlock blockHash address topics tracer tracerConfig \
    timeout limit txIndex enableMemory stateOverrides blockOverrides validation traceTransfers calls id method params";

/// A seeded generator of messages.
struct Fuzzer<'a> {
    state: B256,
    /// Valid requests, as objects with `method` and `params`.
    samples: &'a [Value],
    /// Boundary values and well-known strings.
    values: &'a [Value],
}

impl<'a> Fuzzer<'a> {
    fn below(&mut self, bound: usize) -> usize {
        self.state = keccak256(self.state);
        (U256::from_be_bytes(self.state.0) % U256::from(bound)).to()
    }

    fn pick<'b, T>(&mut self, all: &'b [T]) -> &'b T {
        &all[self.below(all.len())]
    }

    /// Returns a boundary value, or a parameter of any sample.
    fn value(&mut self) -> Value {
        match self.below(4) {
            0 => self.pick(self.samples)["params"][self.below(2)].clone(),
            _ => self.pick(self.values).clone(),
        }
    }

    /// Changes one place in `value`.
    fn mutate(&mut self, value: &mut Value) {
        match (value, self.below(8)) {
            (Value::Array(all), 0) => all.push(self.value()),
            (Value::Array(all), 1) if !all.is_empty() => drop(all.remove(self.below(all.len()))),
            (Value::Array(all), 2..) if !all.is_empty() => {
                let index = self.below(all.len());
                self.mutate(&mut all[index]);
            }
            (Value::Object(fields), 0..3) => {
                let name = *self.pick(&FIELDS.split_whitespace().collect::<Vec<_>>());
                fields.insert(name.to_owned(), self.value());
            }
            (Value::Object(fields), 3..7) if !fields.is_empty() => {
                let index = self.below(fields.len());
                self.mutate(fields.values_mut().nth(index).unwrap());
            }
            (Value::String(text), 0..3) if text.len() > 2 && text.is_ascii() => {
                let at = 2 + self.below(text.len() - 2);
                text.replace_range(at..=at, self.pick::<&str>(&["0", "1", "8", "f", "ff0", ""]));
            }
            (value, _) => *value = self.value(),
        }
    }

    fn request(&mut self, id: usize, method: &str) -> Value {
        let own: Vec<&'a Value> = self.samples.iter().filter(|sample| sample["method"] == method).collect();
        let mut params = if own.is_empty() {
            (0..self.below(4)).map(|_| self.value()).collect()
        } else {
            self.pick(&own)["params"].clone()
        };
        (0..self.below(4)).for_each(|_| self.mutate(&mut params));
        json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params })
    }

    /// Returns a message, and its number of requests unless its envelope was damaged.
    fn message(&mut self, method: &str) -> (Vec<u8>, Option<usize>) {
        let mut requests = vec![self.request(0, method)];
        if self.below(4) == 0 {
            for id in 1..self.below(6) {
                let method = self.pick(self.samples)["method"].as_str().unwrap();
                requests.push(self.request(id, method));
            }
        }
        let count = requests.len();
        let mut message = if count == 1 && self.below(4) > 0 { requests.remove(0) } else { json!(requests) };
        let damage = self.below(16);
        if damage == 0 {
            self.mutate(&mut message);
        }
        let mut bytes = message.to_string().into_bytes();
        let at = self.below(bytes.len());
        match damage {
            1 => bytes.truncate(at),
            2 => bytes[at] = *self.pick(b"\0\xff\"\\[]{},:-e9"),
            _ => {}
        }
        (bytes, (damage > 2).then_some(count))
    }
}

/// Returns the requests that were recorded from geth, and samples of methods that they lack.
fn samples() -> Vec<Value> {
    let mut all: Vec<Value> = serde_json::from_str(include_str!("geth-1.17.11.json")).unwrap();
    let raw = |nonce| Key::of(0).transfer(CHAIN_ID, nonce, Address::ZERO, U256::ONE, 2_000_000_000);
    let of_stored = |account| json!({ "stateOverrides": { Key::of(0).address().to_string(): account } });
    let slots = json!({ B256::ZERO.to_string(): B256::with_last_byte(1) });
    let overrides = [
        json!({ "balance": "0x1" }),
        json!({ "balance": "0x0", "nonce": "0x0", "code": "0x", "stateDiff": slots }),
        json!({ "code": "0x00", "state": slots }),
    ];
    let more = [
        ("eth_simulateV1", json!([{ "blockStateCalls": overrides.map(of_stored) }])),
        ("eth_sendRawTransaction", json!([raw(0)])),
        ("eth_sendRawTransaction", json!([raw(500)])),
        ("eth_sendRawTransactionSync", json!([raw(501), 1])),
        (
            "trace_filter",
            json!([{ "fromBlock": "0x1", "toBlock": "0x3", "toAddress": [Address::ZERO], "count": 2 }]),
        ),
        ("trace_replayBlockTransactions", json!(["0x2", ["trace", "vmTrace", "stateDiff"]])),
        ("trace_callMany", json!([[[{ "input": "0x5f5ff3" }, ["trace", "vmTrace"]]], "latest"])),
        ("ots_getBlockTransactions", json!([10, 1, 5])),
        ("eth_getTransactionBySenderAndNonce", json!([Key::of(0).address(), "0x1"])),
        ("eth_feeHistory", json!(["0x5", "latest", [10, 90]])),
        ("eth_newFilter", json!([{ "fromBlock": "0x1", "topics": [null] }])),
        ("eth_subscribe", json!(["logs", { "address": Address::ZERO }])),
        ("eth_subscribe", json!(["newPendingTransactions", true])),
        ("eth_getTransactionByBlockNumberAndIndex", json!(["0xa", "0x3"])),
        ("eth_getRawTransactionByBlockNumberAndIndex", json!(["0xa", "0x3"])),
    ];
    all.extend(more.map(|(method, params)| json!({ "method": method, "params": params })));
    all
}

fn values() -> Vec<Value> {
    let quantities = [7, 16, 32, 40, 64, 65].map(|digits| format!("0x{}", "f".repeat(digits)));
    let words = "0x 0x0 0x1 0xa 0x14 0x15 0x7fffffffffffffff 0x5b5f56 latest pending earliest finalized safe \
        callTracer flatCallTracer prestateTracer 4byteTracer muxTracer noopTracer erc7562Tracer newHeads 1ns é";
    let others = json!([null, true, false, 0, 1, -1, 1.5, 1e300, u64::MAX, "", [], {}, [[]], [null], [{}]]);
    let texts = words.split_whitespace().map(Value::from).chain(quantities.map(Value::from));
    let ids = [json!(Address::ZERO), json!(Address::with_last_byte(5)), json!(B256::ZERO)];
    texts.chain(ids).chain(others.as_array().unwrap().iter().cloned()).collect()
}

/// Returns the number of results in a response, or `None` if it is malformed or reports an internal error.
fn results(response: &[u8], requests: Option<usize>) -> Option<usize> {
    let responses = match serde_json::from_slice(response).ok()? {
        Value::Array(responses) => responses,
        single => vec![single],
    };
    let is_valid = |(index, response): (usize, &Value)| {
        let error = &response["error"];
        let is_error =
            error["code"].as_i64().is_some_and(|code| code != -32603) && error["message"].is_string();
        response["jsonrpc"] == "2.0"
            && response.as_object().is_some_and(|fields| fields.len() == 3)
            && response.get("id").is_some_and(|id| requests.is_none() || *id == index)
            && response.get("result").is_some() != is_error
    };
    let is_complete = requests.map_or(!responses.is_empty(), |count| responses.len() == count);
    (is_complete && responses.iter().enumerate().all(is_valid))
        .then(|| responses.iter().filter(|response| response.get("result").is_some()).count())
}

#[actix::test]
async fn mutated_requests_get_well_formed_answers() {
    let number = |name| std::env::var(name).map_or(0, |text| text.parse::<u64>().expect(name));
    let (first, duration) = (number("BATON_SEED"), Duration::from_secs(number("BATON_RPC_FUZZ_SECONDS")));
    let node = Node::at(BLOCKS);
    let _queue = node.member(1_000).await;
    let server = server(&node, Config { call_gas: 200_000, ..Config::default() });
    let (samples, values, since) = (samples(), values(), Instant::now());
    let (mut seed, mut served, mut failures) = (first, 0, vec![]);
    while (seed < first + QUICK_SEEDS || since.elapsed() < duration) && failures.len() < 20 {
        let mut fuzzer = Fuzzer { state: U256::from(seed).into(), samples: &samples, values: &values };
        // Every other message goes through the table in order. The rest favours methods with many samples.
        let method = match seed % 2 {
            0 => METHODS[usize::try_from(seed / 2).unwrap() % METHODS.len()].name,
            _ => fuzzer.pick(&samples)["method"].as_str().unwrap(),
        };
        let (message, requests) = fuzzer.message(method);
        let text = String::from_utf8_lossy(&message);
        let mut subscriptions = (fuzzer.below(2) == 0).then(Subscriptions::default);
        let response = server.respond(Incoming::parse(&message, 1_000), subscriptions.as_mut());
        // No block follows, so a valid request for a receipt would wait in vain.
        let response = if text.contains("TransactionSync") {
            timeout(Duration::from_millis(20), response).await.ok()
        } else {
            Some(response.await)
        };
        match response.map(|response| (response.as_ref().map(|bytes| results(bytes, requests)), response)) {
            Some((Some(Some(count)), _)) => served += count,
            Some((None, _)) if requests.is_none() => {}
            Some((_, response)) => failures.push(format!("seed {seed}: {text}\n  {response:?}")),
            None => {}
        }
        seed += 1;
    }
    println!("{} messages, {served} results", seed - first);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(served > 100, "only {served} requests were valid");
}
