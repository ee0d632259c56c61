//! A proxy that emulates ev-reth's dialect of the Engine API on top of geth.
//!
//! In this dialect, the payload attributes carry the transactions and the gas limit. Transactions that cannot
//! execute are omitted, and the payload ID does not depend on the transactions. The proxy is modelled on
//! ev-reth's source (`crates/node`). Tests that use it do not run ev-reth itself.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::HeaderMap;
use axum::routing::post;
use axum::{Json, Router};
use baton_messages::types::Hash;
use serde_json::{Value, json};

use super::geth::Geth;

/// A handle to the proxy, which runs until the test ends.
#[derive(Clone, Debug)]
pub struct EvReth {
    url: String,
}

#[derive(Clone)]
struct Proxy {
    http: reqwest::Client,
    eth: String,
    engine: String,
    payloads: Arc<Mutex<HashMap<String, Value>>>,
}

type Answer = Result<Value, Value>;

fn refused(code: i64, message: &str) -> Value {
    json!({ "code": code, "message": message })
}

impl EvReth {
    /// Starts a proxy in front of `geth`.
    ///
    /// # Panics
    ///
    /// Panics if no port is free.
    pub async fn before(geth: &Geth) -> Self {
        let proxy = Proxy {
            http: reqwest::Client::builder().no_proxy().build().expect("an HTTP client"),
            eth: geth.eth_url(),
            engine: geth.engine_url(),
            payloads: Arc::default(),
        };
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let router = Router::new().route("/", post(answer)).with_state(proxy);
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { url }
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

impl Proxy {
    async fn answer(&self, request: &Value, token: Option<&str>) -> Value {
        let (method, params) = (request["method"].as_str().unwrap_or_default(), &request["params"]);
        let answer = match method {
            "engine_forkchoiceUpdatedV3" if params[1].is_object() => self.build_payload(params, token).await,
            // The test chain runs the Osaka fork, so the caller must use `engine_getPayloadV5`.
            "engine_getPayloadV4" => Err(refused(-38005, "Unsupported fork")),
            "engine_getPayloadV5" => {
                let known =
                    self.payloads.lock().expect("nothing panics").get(&params[0].to_string()).cloned();
                known.ok_or_else(|| refused(-38001, "Unknown payload"))
            }
            "txpoolExt_getTxs" => self.pending_txs().await,
            "testing_buildBlockV1" => Err(refused(-32601, "Method not found")),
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
        if !self.payloads.lock().expect("nothing panics").contains_key(&id.to_string()) {
            let build = async |txs: &[Value]| {
                self.forward("testing_buildBlockV1", json!([head, attributes, txs, "0x"]), None).await
            };
            let (mut payload, mut kept) = (build(txs).await, vec![]);
            if payload.is_err() {
                payload = build(&[]).await;
                for tx in txs {
                    kept.push(tx.clone());
                    match build(&kept).await {
                        Ok(longer) => payload = Ok(longer),
                        Err(_) => drop(kept.pop()),
                    }
                }
            }
            self.payloads.lock().expect("nothing panics").insert(id.to_string(), payload?);
        }
        updated["payloadId"] = id;
        Ok(updated)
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
