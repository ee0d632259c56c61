//! The Engine API and JSON-RPC calls that make an Ethereum client build, validate and adopt a block.

use std::cell::Cell;

use alloy_primitives::{B256, Bytes, U64, keccak256};
use baton_messages::engine::EngineError;
use baton_ports::engine::BlockTimeout;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tracing::{debug, warn};

use super::client::{CallError, Client, code};
use super::payload::{BlockAttributes, ClientBlock, Payload};
use super::{Config, Dialect, refusal};

/// Versions of `engine_getPayload` for Prague and later forks. The last successful version is tried first.
const GET_PAYLOAD: [u8; 3] = [4, 5, 6];

/// Reason why an operation on the client failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The request failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The client is missing the block or its ancestors.
    #[error(
        "the engine is syncing instead of executing block {block}: it lacks earlier blocks or their state. If that lasts, stop \
         it cleanly and start it again; geth needs `--state.scheme hash --gcmode archive --syncmode full`"
    )]
    Syncing {
        /// The client's hash of the block.
        block: B256,
    },
    /// The client rejected the block as invalid.
    #[error("the engine rejects block {block} as invalid: {reason}")]
    Invalid {
        /// The client's hash of the block.
        block: B256,
        /// The validation error reported by the client.
        reason: String,
    },
    /// The client accepted a new head but did not switch to it.
    #[error(
        "the engine stays at block {at} instead of changing to {asked}: reth needs `--engine.allow-unwind-canonical-header` to go \
         back, and no engine goes below a final block"
    )]
    Stays {
        /// The requested head.
        asked: B256,
        /// The number of the client's actual head.
        at: u64,
    },
    /// The client did not start building a payload.
    #[error(
        "the engine returns no payload id for block {0}: reth needs `--engine.always-process-payload-attributes-on-canonical-head`"
    )]
    NoPayload(u64),
    /// Any other failure, such as a payload that does not match the request.
    #[error("{0}")]
    Other(String),
}

impl From<Fault> for EngineError {
    fn from(fault: Fault) -> Self {
        Self::Unavailable(fault.to_string())
    }
}

/// Reason why the client did not build a payload.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BuildError {
    /// The client refused the list of transactions, because one of them is invalid.
    #[error("{0}")]
    Refused(String),
    /// A failure that is unrelated to the transactions.
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl BuildError {
    /// Converts the error of a request that runs the transactions.
    fn of_builder(dialect: Dialect, error: CallError) -> Self {
        match refusal::reason(dialect, &error) {
            Some(message) => Self::Refused(message.to_string()),
            None => error.into(),
        }
    }
}

impl From<CallError> for BuildError {
    fn from(error: CallError) -> Self {
        Self::Fault(error.into())
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    status: String,
    #[serde(default)]
    validation_error: Option<String>,
}

impl Status {
    /// Converts the client's payload status for `block` into a result.
    fn judge(self, block: B256) -> Result<(), Fault> {
        match self.status.as_str() {
            "VALID" => Ok(()),
            "SYNCING" | "ACCEPTED" => Err(Fault::Syncing { block }),
            other => {
                let reason = self.validation_error.unwrap_or_else(|| other.to_owned());
                Err(Fault::Invalid { block, reason })
            }
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Updated {
    payload_status: Status,
    #[serde(default)]
    payload_id: Option<String>,
}

/// A handle to a client's Ethereum JSON-RPC and Engine API endpoints.
pub struct Driver {
    pub(super) eth: Client,
    /// The endpoint `eth`, for building blocks.
    builder: Client,
    pub(super) engine: Client,
    pub(super) dialect: Dialect,
    /// Index in `GET_PAYLOAD` of the last successful version.
    get_payload: Cell<usize>,
}

baton_ports::debug_with!(Driver { eth, engine });

impl Driver {
    /// Creates the driver without sending any request.
    ///
    /// # Errors
    ///
    /// Returns an error if the HTTP client cannot be initialised.
    pub fn new(config: &Config) -> Result<Self, String> {
        let secret = (config.secret.clone(), config.clock.clone());
        let (eth, timeout) = (Client::new(&config.eth_url, None, config.within)?, BlockTimeout::default());
        Ok(Self {
            builder: eth.for_blocks(&timeout),
            eth,
            engine: Client::new(&config.engine_url, Some(secret), config.within)?.for_blocks(&timeout),
            dialect: config.dialect,
            get_payload: Cell::new(0),
        })
    }

    /// Returns the Ethereum JSON-RPC endpoint.
    #[must_use]
    pub const fn eth(&self) -> &Client {
        &self.eth
    }

    /// Fetches the client's head block.
    ///
    /// # Errors
    ///
    /// Returns an error if the request fails.
    pub async fn latest(&self) -> Result<ClientBlock, CallError> {
        self.read_block("latest").await
    }

    /// Fetches the canonical block with the given number. Returns `None` if the number is above the head.
    ///
    /// # Errors
    ///
    /// Returns an error if the request fails.
    pub async fn block(&self, number: u64) -> Result<Option<ClientBlock>, CallError> {
        self.read_block(&format!("{number:#x}")).await
    }

    /// Fetches a block, or else its header: ev-reth 0.5 cannot read a transaction of EIP-7702 from its database.
    async fn read_block<T: DeserializeOwned + From<ClientBlock>>(&self, block: &str) -> Result<T, CallError> {
        match self.eth.call("eth_getBlockByNumber", (block, false)).await {
            Err(error) if self.dialect == Dialect::Evolve && error.code() == Some(code::INTERNAL) => {
                let raw: Bytes = self.eth.call("debug_getRawHeader", [block]).await.map_err(|other| {
                    let reason = format!(
                        "{error}; with `debug` in `--http.api`, the node reads the header alone: {other}"
                    );
                    CallError::Unreadable {
                        url: self.eth.shown(),
                        method: "eth_getBlockByNumber".to_owned(),
                        reason,
                    }
                })?;
                let header = alloy_rlp::decode_exact(&raw).map_err(|_| error)?;
                Ok(ClientBlock { hash: keccak256(&raw), header, transactions: vec![] }.into())
            }
            reply => reply,
        }
    }

    /// Checks that the client accepts requests large enough to carry a full block.
    ///
    /// # Errors
    ///
    /// Returns an error if the request fails. If the client's size limit is too low, the error names the flag
    /// that raises it.
    pub(crate) async fn check_request_size(&self, block_bytes: usize) -> Result<(), CallError> {
        if self.dialect != Dialect::Testing {
            // No check is needed for ev-reth. It receives the transactions through the Engine API, which
            // accepts large requests.
            return Ok(());
        }
        // Pad the request to the size of a full block: two hex digits per byte, plus a margin for the JSON
        // around the transactions.
        self.eth.call_padded("eth_chainId", block_bytes.saturating_mul(2).saturating_add(64 << 10)).await
    }

    async fn forkchoice(
        &self,
        state: &Value,
        attributes: Option<(&Value, u64)>,
    ) -> Result<Updated, CallError> {
        let Some((attributes, number)) = attributes else {
            return self.engine.call("engine_forkchoiceUpdatedV3", (state, Value::Null)).await;
        };
        match self.engine.call("engine_forkchoiceUpdatedV3", (state, attributes)).await {
            Err(error) if error.code() == Some(code::UNSUPPORTED_FORK) => {
                let attributes = with_slot(attributes.clone(), number);
                self.engine.call("engine_forkchoiceUpdatedV4", (state, attributes)).await
            }
            answer => answer,
        }
    }

    /// Makes a block the head, and verifies that the client switched to it.
    ///
    /// # Errors
    ///
    /// Returns an error if a request fails, or the client does not know the block or keeps its old head.
    pub(crate) async fn set_head(&self, head: B256, finalized: B256) -> Result<ClientBlock, Fault> {
        let state = json!({ "headBlockHash": head, "safeBlockHash": head, "finalizedBlockHash": finalized });
        let mut at = 0;
        for attempt in 0..2 {
            match self.forkchoice(&state, None).await {
                Ok(updated) => updated.payload_status.judge(head)?,
                // The head may have changed despite this error, so continue with the check below.
                Err(error) if error.code() == Some(code::INVALID_FORKCHOICE) => debug!(%error, "forkchoice"),
                Err(error) => return Err(error.into()),
            }
            let latest = self.latest().await?;
            if latest.hash == head {
                return Ok(latest);
            }
            at = latest.header.number;
            if attempt == 0 {
                // A freshly started client does not switch to a new head until a fork choice update has named
                // its current head. Send that update, then try again.
                self.wake(latest.hash).await?;
            }
        }
        Err(Fault::Stays { asked: head, at })
    }

    /// Sends a fork choice update that names the client's current head. A freshly started client needs this
    /// update before it switches to a new head.
    ///
    /// # Errors
    ///
    /// Returns an error if the request fails or the client does not report `head` as valid.
    pub(crate) async fn wake(&self, head: B256) -> Result<(), Fault> {
        let unchanged = B256::ZERO;
        let state =
            json!({ "headBlockHash": head, "safeBlockHash": unchanged, "finalizedBlockHash": unchanged });
        self.forkchoice(&state, None).await?.payload_status.judge(head)
    }

    /// Rewinds the client to block `to` with geth's `debug_setHead`. This is the fallback when a fork choice
    /// update does not rewind.
    ///
    /// # Errors
    ///
    /// Returns an error if the client does not expose that method or ends up at a different head.
    pub async fn unwind(&self, to: u64, head: B256) -> Result<ClientBlock, Fault> {
        self.eth.call::<Value>("debug_setHead", [U64::from(to)]).await?;
        let latest = self.latest().await?;
        if latest.hash != head {
            return Err(Fault::Stays { asked: head, at: latest.header.number });
        }
        self.wake(latest.hash).await?;
        Ok(latest)
    }

    /// Requests a payload with the given transactions. The parent block must be the client's head.
    ///
    /// # Errors
    ///
    /// Returns `Refused` if the client rejects the whole list, as geth does when one transaction is invalid,
    /// and ev-reth when one is fatal to its builder.
    /// Returns `Fault` if a request fails or the payload does not match `wanted`.
    pub async fn build(
        &self,
        wanted: &BlockAttributes,
        txs: &[Bytes],
        finalized: B256,
    ) -> Result<Payload, BuildError> {
        let answer = match self.dialect {
            Dialect::Testing => self.build_testing(wanted, txs).await?,
            Dialect::Evolve => self.build_evolve(wanted, &wanted.evolve_attributes(txs), finalized).await?,
        };
        let payload = Payload::read(&answer)
            .map_err(|error| Fault::Other(format!("cannot read the engine's payload: {error}")))?;
        if payload.place != (wanted.parent, wanted.number, wanted.time) {
            let text = format!("the engine built {:?} instead of block {}", payload.place, wanted.number);
            return Err(Fault::Other(text).into());
        }
        if payload.gas_limit != wanted.gas_limit {
            return Err(Fault::Other(format!(
                "the engine builds with a gas limit of {}, and the chain has {limit}: start it with `--miner.gaslimit {limit}` \
                 (geth) or `--builder.gaslimit {limit}` (reth)",
                payload.gas_limit,
                limit = wanted.gas_limit
            ))
            .into());
        }
        Ok(payload)
    }

    async fn build_testing(
        &self,
        wanted: &BlockAttributes,
        txs: &[Bytes],
    ) -> Result<Box<RawValue>, BuildError> {
        let build = |attributes: Value| {
            self.builder.call("testing_buildBlockV1", (wanted.parent, attributes, txs, "0x"))
        };
        let mut built = build(wanted.attributes()).await;
        // geth has no error code for this.
        if matches!(&built, Err(CallError::Rpc { message, .. }) if message.contains("no slot number")) {
            built = build(with_slot(wanted.attributes(), wanted.number)).await;
        }
        match built {
            Ok(answer) => Ok(answer),
            Err(error) if error.code() == Some(code::NO_METHOD) => Err(Fault::Other(format!(
                "{error}: switch its namespace on (geth: `--http.api eth,net,web3,txpool,testing`) at an address that users do \
                 not reach, or set evm.dialect for the engine you run"
            ))
            .into()),
            // This is no verdict on the transactions. A member that skipped one would differ from a faster member.
            Err(error) if error.code() == Some(code::TIMED_OUT) => Err(Fault::Other(format!(
                "{error}: raise `WriteTimeout` under `[Node.HTTPTimeouts]` in the file of geth's `--config`"
            ))
            .into()),
            Err(error) => Err(BuildError::of_builder(Dialect::Testing, error)),
        }
    }

    /// Tests whether ev-reth can build a payload from `txs`. `label` must be different for different lists.
    ///
    /// ev-reth keeps a payload job under an id that depends on the attributes but not on the transactions.
    /// The label is sent as the beacon block root, which changes the id and which ev-reth's builder ignores.
    pub(super) async fn try_evolve(
        &self,
        wanted: &BlockAttributes,
        txs: &[Bytes],
        finalized: B256,
        label: B256,
    ) -> Result<(), BuildError> {
        let mut attributes = wanted.evolve_attributes(txs);
        attributes["parentBeaconBlockRoot"] = json!(label);
        self.build_evolve(wanted, &attributes, finalized).await.map(drop)
    }

    async fn build_evolve(
        &self,
        wanted: &BlockAttributes,
        attributes: &Value,
        finalized: B256,
    ) -> Result<Box<RawValue>, BuildError> {
        let head = wanted.parent;
        let state = json!({ "headBlockHash": head, "safeBlockHash": head, "finalizedBlockHash": finalized });
        let updated = self.forkchoice(&state, Some((attributes, wanted.number))).await?;
        updated.payload_status.judge(head)?;
        let id = updated.payload_id.ok_or(Fault::NoPayload(wanted.number))?;
        let first = self.get_payload.get();
        let mut last = None;
        for index in (0..GET_PAYLOAD.len()).map(|step| (first + step) % GET_PAYLOAD.len()) {
            let method = format!("engine_getPayloadV{}", GET_PAYLOAD[index]);
            match self.engine.call(&method, [&id]).await {
                Err(error) if matches!(error.code(), Some(code::UNSUPPORTED_FORK | code::NO_METHOD)) => {
                    last = Some(error);
                }
                answer => {
                    self.get_payload.set(index);
                    return answer.map_err(|error| BuildError::of_builder(Dialect::Evolve, error));
                }
            }
        }
        Err(last.expect("there is a version").into())
    }

    /// Makes the client execute and validate a payload, without changing its head.
    ///
    /// # Errors
    ///
    /// Returns an error if the request fails, the client rejects the payload as invalid, or the client is
    /// still syncing.
    pub(crate) async fn accept(&self, payload: &Payload) -> Result<(), Fault> {
        let (raw, none, root) = (&payload.raw, [(); 0], B256::ZERO);
        let method = if payload.is_amsterdam { "engine_newPayloadV5" } else { "engine_newPayloadV4" };
        let answer = self.engine.call::<Status>(method, (raw, none, root, &payload.requests)).await;
        let status = match answer {
            Err(error) if error.code() == Some(code::UNSUPPORTED_FORK) && !payload.is_amsterdam => {
                // The client rejects V4, so the chain is still at the Cancun fork, which uses V3.
                self.engine.call::<Status>("engine_newPayloadV3", (raw, none, root)).await?
            }
            answer => answer?,
        };
        let judged = status.judge(payload.hash);
        if let Err(fault) = &judged {
            warn!(%fault, block = payload.place.1, "the engine does not accept a block");
        }
        judged
    }
}

/// Adds the attribute that Amsterdam requires. As in ev-node, a block's slot is its number.
///
/// geth 1.17.12 also requires `targetGasLimit`, but only in `engine_forkchoiceUpdatedV4`. It builds through
/// `testing_buildBlockV1`, where that attribute is optional.
fn with_slot(mut attributes: Value, number: u64) -> Value {
    attributes["slotNumber"] = json!(U64::from(number));
    attributes
}
