//! A fake of ev-reth's payload builder, modelled on its source at version 0.5.2. It executes nothing: the state
//! root is a hash of all transactions so far.
//!
//! The fake does not decode transactions, so that it shares no rule with the code under test. A test declares
//! which bytes are fatal, dropped or encoded anew.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes as Raw, U64, U256, keccak256};
use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use baton_messages::sync::{Mutex, MutexGuard};
use serde_json::{Value, json};

pub(crate) const CHAIN_ID: u64 = 714;
pub(crate) const GAS_LIMIT: u64 = 30_000_000;

type Answer = Result<Value, (i64, &'static str)>;

/// The fake's chain and its scripted behaviour.
#[derive(Default)]
pub(crate) struct Chain {
    /// Transactions that fail a whole payload.
    pub fatal: HashSet<Raw>,
    /// Transactions that the builder omits.
    pub dropped: HashSet<Raw>,
    /// The canonical encoding of transactions that have another one.
    pub canonical: HashMap<Raw, Raw>,
    /// The next proposer after each block, with the last entry for all later blocks. If this is empty, the
    /// method does not exist.
    pub proposers: Vec<B256>,
    /// `config.evolve.proposerControlAdmin`.
    pub proposer_admin: Address,
    /// Balances. Other accounts have none.
    pub balances: HashMap<Address, U256>,
    /// `config.evolve.contractSizeLimit`.
    pub contract_size_limit: Option<usize>,
    /// `config.evolve.deployAllowlist`.
    pub deployers: Option<Vec<Address>>,
    /// The numbers of the payload requests whose job is lost, as in a restart.
    pub lost: HashSet<usize>,
    /// Transactions whose payloads a gateway fails with its own error.
    pub blocked: HashSet<Raw>,
    /// The number of payload requests so far.
    pub builds: usize,
    /// The headers and transactions of the canonical blocks.
    pub blocks: Vec<(Header, Vec<Raw>)>,
    /// Blocks that `engine_newPayload` has accepted.
    accepted: HashMap<B256, (Header, Vec<Raw>)>,
    /// Attributes by payload id.
    jobs: HashMap<String, Value>,
    /// The last payload that was built, with its id.
    cached: Option<(String, Value)>,
}

/// A handle to a running fake.
#[derive(Clone, Default)]
pub(crate) struct EvReth(Arc<Mutex<Chain>>);

impl EvReth {
    /// Starts a fake and returns it with its URL.
    pub(crate) async fn start() -> (Self, String) {
        let fake = Self::default();
        let first =
            Header { gas_limit: GAS_LIMIT, timestamp: 100, base_fee_per_gas: Some(7), ..Header::default() };
        fake.chain().blocks.push((first, vec![]));
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().route("/", post(answer)).with_state(fake.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        (fake, url)
    }

    pub(crate) fn chain(&self) -> MutexGuard<'_, Chain> {
        self.0.lock()
    }
}

async fn answer(State(fake): State<EvReth>, Json(request): Json<Value>) -> Json<Value> {
    let one = |request: &Value| match fake
        .chain()
        .answer(request["method"].as_str().unwrap(), &request["params"])
    {
        Ok(result) => json!({ "jsonrpc": "2.0", "id": request["id"], "result": result }),
        Err((code, message)) => {
            json!({ "jsonrpc": "2.0", "id": request["id"], "error": { "code": code, "message": message } })
        }
    };
    Json(request.as_array().map_or_else(|| one(&request), |batch| batch.iter().map(one).collect()))
}

fn read<T: serde::de::DeserializeOwned>(value: &Value) -> T {
    serde_json::from_value(value.clone()).unwrap_or_else(|error| panic!("{value}: {error}"))
}

impl Chain {
    /// Returns the hash and the transactions of the head block.
    pub(crate) fn head(&self) -> (B256, Vec<Raw>) {
        let (header, txs) = self.blocks.last().unwrap();
        (header.hash_slow(), txs.clone())
    }

    fn answer(&mut self, method: &str, params: &Value) -> Answer {
        let number = || match params[0].as_str() {
            Some("latest") => self.blocks.len() - 1,
            _ => read::<U64>(&params[0]).to(),
        };
        match method {
            "eth_chainId" => Ok(json!(U64::from(CHAIN_ID))),
            "eth_feeHistory" => Ok(json!({ "baseFeePerGas": ["0x7"] })),
            "eth_getTransactionCount" => Ok(json!("0x0")),
            "eth_getCode" => Ok(json!("0x")),
            "eth_getBalance" => {
                Ok(json!(self.balances.get(&read::<Address>(&params[0])).unwrap_or(&U256::ZERO)))
            }
            "eth_call" if params[0]["to"] == "0x000000000000000000000000000000000000f101" => {
                Ok(json!(self.proposer_admin.into_word()))
            }
            // Only the test for Osaka overrides the state, and this chain runs Prague.
            "eth_call" if params[2].is_object() => Err((-32003, "EVM error: NotActivated")),
            "eth_call" => match read::<Raw>(&params[0]["data"]).len() {
                size if size > 2 * self.contract_size_limit.unwrap_or(24_576) => {
                    Err((-32000, "max initcode size exceeded"))
                }
                _ if !self.may_deploy(&params[0]["from"]) => Err((-32603, "contract deployment not allowed")),
                _ => Ok(json!("0x")),
            },
            "eth_getBlockByNumber" => Ok(self.blocks.get(number()).map_or(Value::Null, |(header, txs)| {
                let mut block = json!(header);
                block["hash"] = json!(header.hash_slow());
                block["transactions"] = txs.iter().map(|tx| json!(keccak256(tx))).collect();
                block
            })),
            "evolve_getNextProposer" if !self.proposers.is_empty() => {
                if number() < self.blocks.len() {
                    Ok(json!(self.proposers[number().min(self.proposers.len() - 1)]))
                } else {
                    Err((-32603, "failed to load state"))
                }
            }
            "engine_forkchoiceUpdatedV3" => {
                Ok(self.forkchoice(read(&params[0]["headBlockHash"]), &params[1]))
            }
            "engine_getPayloadV4" => self.payload(&read::<String>(&params[0])),
            "engine_newPayloadV4" => {
                let txs: Vec<Raw> = read(&params[0]["transactions"]);
                let header = self.child(&params[0], &txs);
                let is_valid = json!(header.state_root) == params[0]["stateRoot"]
                    && !txs.iter().any(|tx| self.fatal.contains(tx) || tx[0] == 3);
                self.accepted.insert(header.hash_slow(), (header, txs));
                Ok(json!({ "status": if is_valid { "VALID" } else { "INVALID" } }))
            }
            _ => Err((-32601, "Method not found")),
        }
    }

    fn may_deploy(&self, sender: &Value) -> bool {
        let sender = read::<Option<Address>>(sender).unwrap_or_default();
        self.deployers.as_ref().is_none_or(|listed| listed.contains(&sender))
    }

    fn forkchoice(&mut self, head: B256, attributes: &Value) -> Value {
        if head != self.head().0 {
            self.blocks.push(self.accepted.remove(&head).expect("a child of the head"));
        }
        let id = attributes.as_object().cloned().map(|mut standard| {
            standard.retain(|name, _| name != "transactions" && name != "gasLimit");
            let id = keccak256(format!("{head}{standard:?}")).to_string()[..18].to_owned();
            self.builds += 1;
            if !self.lost.contains(&self.builds) {
                self.jobs.entry(id.clone()).or_insert_with(|| attributes.clone());
            }
            id
        });
        json!({ "payloadStatus": { "status": "VALID" }, "payloadId": id })
    }

    fn payload(&mut self, id: &str) -> Answer {
        if let Some((_, payload)) = self.cached.as_ref().filter(|(cached, _)| cached == id) {
            return Ok(payload.clone());
        }
        let unknown = (-38001, "Unknown payload");
        let attributes = self.jobs.remove(id).ok_or(unknown)?;
        let mut txs: Vec<Raw> = read(&attributes["transactions"]);
        if txs.iter().any(|tx| self.blocked.contains(tx)) {
            return Err((-32603, "internal error"));
        }
        if txs.iter().any(|tx| self.fatal.contains(tx)) {
            return Err(unknown);
        }
        txs.retain(|tx| !self.dropped.contains(tx));
        let txs: Vec<Raw> = txs.iter().map(|tx| self.canonical.get(tx).unwrap_or(tx).clone()).collect();
        let header = self.child(&attributes, &txs);
        let payload = json!({ "executionPayload": {
            "parentHash": header.parent_hash,
            "feeRecipient": header.beneficiary,
            "stateRoot": header.state_root,
            "prevRandao": header.mix_hash,
            "blockNumber": U64::from(header.number),
            "gasLimit": U64::from(header.gas_limit),
            "timestamp": U64::from(header.timestamp),
            "extraData": "0x",
            "withdrawals": [],
            "blockHash": header.hash_slow(),
            "transactions": txs,
        }});
        self.cached = Some((id.to_owned(), payload.clone()));
        Ok(payload)
    }

    /// Returns the header of the head's child. `fields` holds payload attributes or a payload.
    fn child(&self, fields: &Value, txs: &[Raw]) -> Header {
        let parent = &self.blocks.last().unwrap().0;
        Header {
            parent_hash: parent.hash_slow(),
            number: parent.number + 1,
            state_root: txs
                .iter()
                .fold(parent.state_root, |root, tx| keccak256([root.as_slice(), tx].concat())),
            timestamp: read::<U64>(&fields["timestamp"]).to(),
            mix_hash: read(&fields["prevRandao"]),
            ..parent.clone()
        }
    }
}
