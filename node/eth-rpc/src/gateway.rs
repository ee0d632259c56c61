//! The gateway: the JSON-RPC server's back end for an external Ethereum client.
//!
//! Read-only methods are passed to the client, with limits on size, concurrency and time. A submitted
//! transaction is offered to the client's pool, which validates it, and then goes into the node's durable queue.
//! With a private pool, the node validates it, and the client learns at most its sender.

mod filters;
mod tips;

use std::sync::Arc;
use std::time::Duration;

use alloy_consensus::Transaction as _;
use alloy_primitives::{Bytes, U128};
use baton_evm_engine::remote::client::{CallError, Client, ServerText};
use baton_evm_engine::remote::{RemoteHandle, code_limit, deployers};
use baton_evm_engine::rules::admission;
use baton_evm_engine::rules::tx::{self, Refusal, Rules};
use baton_messages::types::Tx;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::value::RawValue;
use tracing::debug;

use super::capacity::{Capacity, Cost, Slots};
use super::contact::Contact;
use super::error::RpcError;
use super::front::Front;
use super::table::{Answer, Handler};
use super::watch::MAX_EXTERNAL_TERMS;
use super::{Config, SharedVisibility, Visibility, methods};

/// The server's back end for an external Ethereum client. Clones share their state.
#[derive(Clone)]
pub struct Gateway {
    pub(crate) config: Arc<Config>,
    pub(crate) capacity: Capacity,
    pub(crate) front: Front,
    pub(crate) contact: Contact,
    eth: Client,
    pub(crate) shared: RemoteHandle,
    pub(crate) visibility: SharedVisibility,
}

baton_ports::debug_with!(Gateway { eth, config });

/// The local methods of the method table that only the embedded EVM serves.
const EMBEDDED_ONLY: [&str; 5] = [
    "baton_getAddressIndex",
    "baton_getChainParameters",
    "debug_executionWitness",
    "debug_storageRangeAt",
    "hardhat_metadata",
];

/// Returns the cost class of a method that may be passed to the Ethereum client, and `None` for any other.
///
/// Only exact names count. Clients have methods that modify their chain or read their machine's files, under the
/// same prefixes as harmless ones.
pub(crate) fn cost(method: &str) -> Option<Cost> {
    if let Some(known) = methods::find(method) {
        let is_passed = matches!(known.handler, Handler::Local(_)) && !EMBEDDED_ONLY.contains(&method);
        return is_passed.then_some(known.cost);
    }
    // Reads of geth, reth or ev-reth that the embedded EVM lacks.
    match method {
        "txpoolExt_getTxs" => Some(Cost::Scan),
        "debug_getRawTransactions"
        | "debug_traceBlock"
        | "debug_traceCallMany"
        | "eth_callBundle"
        | "eth_callMany"
        | "eth_getAccount"
        | "eth_getAccountInfo"
        | "eth_hashrate"
        | "eth_mining"
        | "eth_pendingTransactions"
        | "eth_protocolVersion"
        | "trace_blockOpcodeGas"
        | "trace_transactionOpcodeGas" => Some(Cost::Execute),
        _ => None,
    }
}

impl From<CallError> for RpcError {
    fn from(error: CallError) -> Self {
        let is_gateways = error.is_gateways();
        match error {
            CallError::Rpc { code, message, data, .. } if !is_gateways => {
                Self { code, message: message.to_string(), data }
            }
            error => {
                debug!(%error, "no reply from the engine to a client's request");
                Self::unavailable("no reply from this node's engine: try again, or use another member")
            }
        }
    }
}

/// Returns whether an error from the client's pool can be ignored. That pool may be full or may already have
/// the transaction, but neither prevents the node from queueing it.
fn is_ignorable(message: &ServerText) -> bool {
    ["already known", "txpool is full", "AlreadyKnown", "already imported"]
        .iter()
        .any(|text| message.contains(text))
}

/// Refuses a transaction without a chain id, as geth does. The node's pool leaves this rule to the client.
fn check_protection(tx: &Tx) -> Result<(), RpcError> {
    match tx::decode(&tx.0) {
        Ok(decoded) if decoded.chain_id().is_none() => Err(Refusal::Unprotected.into()),
        // The node's pool judges all others.
        Ok(_) | Err(_) => Ok(()),
    }
}

impl Gateway {
    /// Timeout of each request to the Ethereum client.
    pub const TIMEOUT: Duration = Duration::from_secs(30);

    /// Creates a gateway that passes requests to `eth`.
    #[must_use]
    pub fn new(config: Config, eth: Client, shared: RemoteHandle) -> Self {
        let config = Arc::new(config);
        let capacity = Capacity::new(Arc::clone(&config), Slots::EXTERNAL);
        Self {
            config,
            capacity,
            front: Front::new(MAX_EXTERNAL_TERMS),
            contact: Contact::default(),
            eth,
            shared,
            visibility: Visibility::Public.into(),
        }
    }

    /// Sends a request to the Ethereum client in a slot of its cost class, and returns the result as text.
    ///
    /// The request is serialised anew from the checked method name. The client might parse the user's original
    /// bytes differently, and so run a method that is not allowed.
    ///
    /// # Errors
    ///
    /// Returns the client's error, or an error if it does not reply or a limit is exceeded.
    pub(crate) async fn call(&self, cost: Cost, method: &str, params: impl Serialize) -> Answer {
        let result: Option<Box<RawValue>> = self.read(cost, method, params).await?;
        let result = result.unwrap_or_else(|| RawValue::NULL.to_owned());
        let result = self.with_min_tip(cost, method, result).await?;
        let fee = || serde_json::from_str::<U128>(result.get()).unwrap_or_default().to::<u128>();
        match method {
            "eth_maxPriorityFeePerGas" => self.shared.pool.record_suggested_tip(fee()),
            "eth_gasPrice" => self.shared.pool.record_suggested_price(fee()),
            _ => {}
        }
        Ok(result)
    }

    /// Like `call`, but parses the result.
    ///
    /// # Errors
    ///
    /// Returns an error if `call` would, or if the result has another type.
    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        cost: Cost,
        method: &str,
        params: impl Serialize,
    ) -> Result<T, RpcError> {
        let _slot = self.capacity.enter(cost).await?;
        let (mut reservation, mut room) = (self.capacity.answer_memory(), Ok(()));
        let has_room = |bytes| {
            room = if bytes > self.config.result_bytes {
                Err(RpcError::too_large())
            } else {
                reservation.grow_to(bytes)
            };
            room.is_ok()
        };
        let result = self.eth.call_within(method, params, has_room).await;
        room.and_then(|()| Ok(result?))
    }

    /// Offers a transaction to the client's pool, which validates it by the client's own rules. A private
    /// pool keeps it from the client.
    ///
    /// # Errors
    ///
    /// Returns the client's refusal, whose wording wallets expect.
    pub(crate) async fn offer(&self, tx: &Tx) -> Result<(), RpcError> {
        if !self.shares_pool() {
            check_protection(tx)?;
            return self.check_deployer(tx).await;
        }
        let _slot = self.capacity.enter(Cost::Submit).await?;
        match self.eth.call::<IgnoredAny>("eth_sendRawTransaction", [Bytes(tx.0.clone())]).await {
            Err(error) if error.is_gateways() => Ok(()),
            // ev-reth's pool keeps Ethereum's limit for init code, even where the chain allows more.
            Err(CallError::Rpc { message, .. })
                if code_limit::is_only_pools_limit(&self.eth, tx, &message).await =>
            {
                Ok(())
            }
            Err(CallError::Rpc { code, message, data, .. }) if !is_ignorable(&message) => {
                Err(RpcError { code, message: message.to_string(), data })
            }
            // The queue works without the client. The leader's engine then checks the state.
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Refuses a creation that ev-reth's list of deployers forbids.
    async fn check_deployer(&self, tx: &Tx) -> Result<(), RpcError> {
        let senders = &self.shared.senders;
        if senders.rules() != Rules::EvReth {
            return Ok(());
        }
        let (senders, tx) = (senders.clone(), tx.clone());
        let creator = move || {
            let tx = admission::read(&senders, &tx)?;
            Ok(tx.init_code_size().map(|_| tx.sender))
        };
        let Some(sender) = self.capacity.run(Cost::Submit, creator).await? else { return Ok(()) };
        let _slot = self.capacity.enter(Cost::Submit).await?;
        match deployers::allows(&self.eth, sender).await {
            Ok(false) => Err(Refusal::Deployer(sender).into()),
            // The queue works without the client. The leader checks again when it fills a block.
            Ok(true) | Err(_) => Ok(()),
        }
    }

    /// Sends the transactions that were queued before this node restarted to the client's pool.
    pub async fn refill(self, queued: Vec<Tx>) {
        for tx in queued {
            // A rejection by the client does not affect the queue, so only log it.
            if let Err(error) = self.offer(&tx).await {
                debug!(%error, "the engine's pool does not accept a queued transaction");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_read_only_methods_are_proxied_to_the_client() {
        for open in ["eth_call", "eth_getLogs", "debug_traceBlockByNumber", "txpoolExt_getTxs", "web3_sha3"] {
            assert!(cost(open).is_some(), "{open}");
        }
        for closed in [
            "debug_setHead",
            "debug_chaindbCompact",
            "testing_buildBlockV1",
            "testing_commitBlockV1",
            "admin_addPeer",
            "miner_setGasLimit",
            "personal_sign",
            "engine_forkchoiceUpdatedV3",
            "eth_sendRawTransactionConditional",
            "eth_sendBundle",
            "eth_sendRawTransaction",
            "eth_sign",
            "eth_subscribe",
            "eth",
            "",
        ] {
            assert!(cost(closed).is_none(), "{closed}");
        }
    }

    #[test]
    fn a_harmless_prefix_opens_no_method() {
        let unknown =
            ["debug_traceBlockFromFile", "debug_traceChain", "debug_getRawX", "eth_x", "trace_x", "net_x"];
        for closed in unknown.into_iter().chain(EMBEDDED_ONLY) {
            assert!(cost(closed).is_none(), "{closed}");
        }
    }
}
