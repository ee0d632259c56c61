//! A proxy that emulates ev-reth's dialect of the Engine API on top of geth.
//!
//! The proxy follows ev-reth 0.5.2. One test of the dialect runs against both.
//!
//! - The payload attributes carry the transactions and the gas limit. The beacon block root is ignored.
//! - Transactions that cannot be decoded or executed are omitted.
//! - A transaction without a sender, with a cost that overflows or with a malformed deposit event fails the
//!   whole payload. `engine_getPayload` then reports an unknown payload.
//! - The payload id does not depend on the transactions. A job keeps its first list until its payload is fetched.
//! - After a restart, a block with a transaction of EIP-7702 is unreadable.
//! - There is no `eth_config`, and `debug_setHead` does nothing.
//! - `evolve_getNextProposer` returns the proposer that the test has set.
//!
//! geth limits the emulation. It cannot execute type `0x76`, so those transactions are omitted. It also cannot
//! build a block with a blob transaction that has no blobs, so the payload fails, where ev-reth would reject it
//! in `engine_newPayload`.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use alloy_consensus::{Transaction, TxEnvelope};
use alloy_primitives::{B256, Bytes, U64, U256};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::routing::post;
use axum::{Json, Router};
use baton_evm_engine::rules::ev_tx::SignedEvTx;
use baton_evm_engine::rules::senders::Senders;
use baton_evm_engine::rules::tx;
use baton_messages::types::Hash;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};

use super::geth::Geth;

/// A handle to the proxy, which runs until the test ends.
#[derive(Clone, Debug)]
pub struct EvReth {
    url: String,
    memory: Arc<Mutex<Memory>>,
}

/// The state that ev-reth has and geth lacks.
#[derive(Debug, Default)]
struct Memory {
    /// The result of each payload job that has not been fetched yet. `None` if the job has failed.
    jobs: HashMap<String, Option<Value>>,
    /// The last payload that was fetched, with its id.
    cached: Option<(String, Value)>,
    /// The head at the last restart.
    restarted_at: u64,
    /// The next proposer, by the block that has set it.
    proposers: BTreeMap<u64, B256>,
}

#[derive(Clone)]
struct Proxy {
    http: reqwest::Client,
    eth: String,
    engine: String,
    memory: Arc<Mutex<Memory>>,
}

type Answer = Result<Value, Value>;

fn refused(code: i64, message: &str) -> Value {
    json!({ "code": code, "message": message })
}

fn read<T: serde::de::DeserializeOwned>(value: &Value) -> Result<T, Value> {
    serde_json::from_value(value.clone()).map_err(|error| refused(-32602, &error.to_string()))
}

impl EvReth {
    /// Starts a proxy in front of `geth`.
    ///
    /// # Panics
    ///
    /// Panics if no port is free.
    pub async fn before(geth: &Geth) -> Self {
        let memory = Arc::default();
        let proxy = Proxy {
            http: baton_ports::http::bare().no_proxy().build().expect("an HTTP client"),
            eth: geth.eth_url(),
            engine: geth.engine_url(),
            memory: Arc::clone(&memory),
        };
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let router = Router::new().route("/", post(answer)).with_state(proxy);
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { url, memory }
    }

    /// Makes `proposer` the next proposer from block `number` on, as a call of the proposer control does.
    ///
    /// # Panics
    ///
    /// Panics if the proxy has panicked.
    pub fn set_next_proposer(&self, number: u64, proposer: B256) {
        self.memory.lock().proposers.insert(number, proposer);
    }

    /// Behaves as after a restart at block `number`, up to which blocks are now read from the database.
    ///
    /// # Panics
    ///
    /// Panics if the proxy has panicked.
    pub fn restart_at(&self, number: u64) {
        self.memory.lock().restarted_at = number;
    }

    /// Returns the URL that serves both the Engine API and Ethereum's JSON-RPC.
    #[must_use]
    pub fn url(&self) -> String {
        self.url.clone()
    }
}

async fn answer(State(proxy): State<Proxy>, headers: HeaderMap, Json(request): Json<Value>) -> Json<Value> {
    let token = headers.get("authorization").and_then(|token| token.to_str().ok()).map(str::to_owned);
    if let Some(requests) = request.as_array() {
        let mut answers = vec![];
        for request in requests {
            answers.push(proxy.answer(request, token.as_deref()).await);
        }
        return Json(answers.into());
    }
    Json(proxy.answer(&request, token.as_deref()).await)
}

/// Returns whether a transaction fails ev-reth's builder before it is executed.
fn is_fatal(raw: &[u8], base_fee: u64) -> bool {
    let overflows = |gas: u64, price: u128, value: U256| {
        price.checked_mul(gas.into()).and_then(|cost| value.checked_add(U256::from(cost))).is_none()
    };
    if let Ok(signed) = SignedEvTx::decode(raw) {
        let tx = &signed.tx;
        let price = tx.max_fee_per_gas.min(tx.max_priority_fee_per_gas.saturating_add(base_fee.into()));
        let pays_itself = signed.sponsor_signature.is_none();
        return signed.sender().is_err() || pays_itself && overflows(tx.gas_limit, price, tx.value());
    }
    let fails = |tx: TxEnvelope| {
        Senders::default().of(&tx).is_err()
            || overflows(tx.gas_limit(), tx.effective_gas_price(Some(base_fee)), tx.value())
    };
    tx::decode(raw).map_or_else(|refusal| refusal == tx::Refusal::Type(3), fails)
}

impl Proxy {
    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock()
    }

    async fn answer(&self, request: &Value, token: Option<&str>) -> Value {
        let (method, params) = (request["method"].as_str().unwrap_or_default(), &request["params"]);
        let answer = match method {
            "engine_forkchoiceUpdatedV3" if params[1].is_object() => self.build_payload(params, token).await,
            "engine_forkchoiceUpdatedV3" => self.set_head(params, token).await,
            // The test chain runs the Osaka fork, so the caller must use `engine_getPayloadV5`.
            "engine_getPayloadV4" => Err(refused(-38005, "Unsupported fork")),
            "engine_getPayloadV5" => self.payload(&params[0].to_string()),
            "evolve_getNextProposer" => self.next_proposer(&params[0]).await,
            "eth_getBlockByNumber" if self.is_unreadable(&params[0]).await => {
                Err(refused(-32603, "cache service task stopped"))
            }
            "txpoolExt_getTxs" => self.pending_txs().await,
            "debug_setHead" => Ok(Value::Null),
            "testing_buildBlockV1" | "eth_config" => Err(refused(-32601, "Method not found")),
            _ => self.forward(method, params.clone(), token).await,
        };
        match answer {
            Ok(result) => json!({ "jsonrpc": "2.0", "id": request["id"], "result": result }),
            Err(error) => json!({ "jsonrpc": "2.0", "id": request["id"], "error": error }),
        }
    }

    async fn forward(&self, method: &str, params: Value, token: Option<&str>) -> Answer {
        let url = if method.starts_with("engine_") { &self.engine } else { &self.eth };
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let mut sent = self.http.post(url).json(&request);
        if let Some(token) = token {
            sent = sent.header("authorization", token);
        }
        let transport_error = |error: reqwest::Error| refused(-32000, &error.to_string());
        let mut answer: Value =
            sent.send().await.map_err(transport_error)?.json().await.map_err(transport_error)?;
        match answer.get_mut("result") {
            Some(result) => Ok(result.take()),
            None => Err(answer["error"].take()),
        }
    }

    /// Sets the head. Unlike geth, ev-reth also goes back below its final block.
    async fn set_head(&self, params: &Value, token: Option<&str>) -> Answer {
        let number = async |method, block: &Value| {
            read::<U64>(&self.forward(method, json!([block, false]), None).await?["number"])
        };
        if let Ok(head) = number("eth_getBlockByHash", &params[0]["headBlockHash"]).await
            && number("eth_getBlockByNumber", &json!("finalized")).await.is_ok_and(|last| head < last)
        {
            self.forward("debug_setHead", json!([head]), None).await?;
        }
        self.forward("engine_forkchoiceUpdatedV3", params.clone(), token).await
    }

    /// Builds a payload from the transactions in the payload attributes.
    async fn build_payload(&self, params: &Value, token: Option<&str>) -> Answer {
        let mut attributes = params[1].clone();
        // ev-node sends the timestamp as a JSON number. ev-reth accepts that, but geth requires a hex string.
        if let Some(time) = attributes["timestamp"].as_u64() {
            attributes["timestamp"] = json!(format!("{time:#x}"));
        }
        let txs = attributes["transactions"].take();
        let Some(txs) = txs.as_array() else { return Err(refused(-32602, "missing transactions")) };
        if !attributes["gasLimit"].is_u64() {
            return Err(refused(-32602, "invalid type: expected u64"));
        }
        let mut updated = self.forward("engine_forkchoiceUpdatedV3", json!([params[0], null]), token).await?;
        let fields = attributes.as_object_mut().expect("it is an object");
        fields.remove("transactions");
        fields.remove("gasLimit");
        let head = &params[0]["headBlockHash"];
        let id =
            json!(format!("0x{}", &Hash::of(format!("{head}{attributes}").as_bytes()).to_string()[..16]));
        let key = id.to_string();
        if !self.memory().jobs.contains_key(&key) {
            attributes["parentBeaconBlockRoot"] = json!(B256::ZERO);
            let payload = self.run_job(head, &attributes, txs).await?;
            self.memory().cached.take_if(|(cached, _)| *cached == key);
            self.memory().jobs.insert(key, payload);
        }
        updated["payloadId"] = id;
        Ok(updated)
    }

    /// Builds a payload from the transactions that can run. Returns `None` if the whole payload fails.
    async fn run_job(&self, head: &Value, attributes: &Value, txs: &[Value]) -> Result<Option<Value>, Value> {
        let build = async |txs: &[Value]| {
            self.forward("testing_buildBlockV1", json!([head, attributes, txs, "0x"]), None).await
        };
        let mut payload = build(&[]).await?;
        let base_fee: U64 = read(&payload["executionPayload"]["baseFeePerGas"])?;
        for tx in txs {
            if is_fatal(&read::<Bytes>(tx)?, base_fee.to()) {
                return Ok(None);
            }
        }
        if let Ok(complete) = build(txs).await {
            return Ok(Some(complete));
        }
        let mut kept = vec![];
        for tx in txs {
            kept.push(tx.clone());
            match build(&kept).await {
                Ok(longer) => payload = longer,
                Err(error) if error.to_string().contains("failed to parse deposit logs") => return Ok(None),
                Err(_) => drop(kept.pop()),
            }
        }
        Ok(Some(payload))
    }

    /// Ends a payload job and returns its payload.
    fn payload(&self, id: &str) -> Answer {
        let mut memory = self.memory();
        if let Some((_, payload)) = memory.cached.as_ref().filter(|(cached, _)| cached == id) {
            return Ok(payload.clone());
        }
        let payload = memory.jobs.remove(id).flatten().ok_or_else(|| refused(-38001, "Unknown payload"))?;
        memory.cached = Some((id.to_owned(), payload.clone()));
        Ok(payload)
    }

    async fn is_unreadable(&self, block: &Value) -> bool {
        let stored = self.memory().restarted_at;
        stored > 0
            && self.forward("eth_getBlockByNumber", json!([block, true]), None).await.is_ok_and(|block| {
                read::<U64>(&block["number"]).is_ok_and(|number| number.to::<u64>() <= stored)
                    && block["transactions"].as_array().into_iter().flatten().any(|tx| tx["type"] == "0x4")
            })
    }

    async fn next_proposer(&self, block: &Value) -> Answer {
        let block = self.forward("eth_getBlockByNumber", json!([block, false]), None).await?;
        let number: U64 = read(&block["number"]).map_err(|_| refused(-32603, "failed to load state"))?;
        let proposer = self.memory().proposers.range(..=number.to::<u64>()).next_back().map(|(_, set)| *set);
        Ok(json!(proposer.unwrap_or_default()))
    }

    async fn pending_txs(&self) -> Answer {
        let content = self.forward("txpool_content", json!([]), None).await?;
        let mut txs = vec![];
        for (_, sender) in content["pending"].as_object().into_iter().flatten() {
            for (_, tx) in sender.as_object().into_iter().flatten() {
                txs.push(self.forward("eth_getRawTransactionByHash", json!([tx["hash"]]), None).await?);
            }
        }
        Ok(txs.into())
    }
}
