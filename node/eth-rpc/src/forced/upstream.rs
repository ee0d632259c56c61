//! The node from which the port reads the chain.

use std::time::Duration;

use alloy_primitives::{B256, U64};
use baton_evm_engine::remote::client::{CallError, Client};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use super::MAX_ANSWER_BYTES;
use super::checks::Chain;
use crate::error::RpcError;
use crate::memory::Reservation;
use crate::table::Answer;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum size of the response to one of the port's own requests. The largest has the logs of a simulated transaction.
const MAX_OWN_BYTES: usize = 8 << 20;

/// The fields of a block that the port needs.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Head {
    pub(super) number: U64,
    pub(super) timestamp: U64,
    pub(super) gas_limit: U64,
}

#[derive(Clone, Debug)]
pub(super) struct Upstream(Client);

impl Upstream {
    pub(super) fn new(url: &str) -> Result<Self, String> {
        Client::new(url, None, REQUEST_TIMEOUT).map(Self)
    }

    /// Reads the rules that never change.
    pub(super) async fn chain(&self) -> Result<Chain, String> {
        let id: U64 = self.call("eth_chainId", [(); 0]).await.map_err(describe)?;
        let has_fee_rules = match self.call::<Value>("baton_getChainParameters", [(); 0]).await {
            Ok(parameters) => !parameters["feeRulesFrom"].is_null(),
            Err(error) if is_verdict(&error) => false,
            Err(error) => return Err(describe(error)),
        };
        let mut forced_gas_limit = u64::MAX;
        if has_fee_rules {
            match self.call::<Option<Head>>("eth_getBlockByNumber", ("0x0", false)).await {
                Ok(Some(genesis)) => forced_gas_limit = genesis.gas_limit.to(),
                Err(error) if !is_verdict(&error) => return Err(describe(error)),
                // A node that has pruned block 0 still serves every usual transaction.
                Ok(None) | Err(_) => {}
            }
        }
        Ok(Chain { id: id.to(), forced_gas_limit })
    }

    async fn call<T: DeserializeOwned>(&self, method: &str, params: impl Serialize) -> Result<T, CallError> {
        self.0.call_within(method, params, |bytes| bytes <= MAX_OWN_BYTES).await
    }

    /// Sends a request of the port itself.
    pub(super) async fn read<T: DeserializeOwned>(
        &self,
        method: &str,
        params: impl Serialize,
    ) -> Result<T, RpcError> {
        self.call(method, params).await.map_err(for_client)
    }

    /// Like `read`, but returns the node's own refusal as a value.
    pub(super) async fn try_read<T: DeserializeOwned>(
        &self,
        method: &str,
        params: impl Serialize,
    ) -> Result<Result<T, RpcError>, RpcError> {
        match self.call(method, params).await {
            Err(error) if !is_verdict(&error) => Err(for_client(error)),
            result => Ok(result.map_err(for_client)),
        }
    }

    /// Returns whether a posted transaction is mined. Its nonce was unused, so it is in no block that the node lacks.
    pub(super) async fn has_receipt(&self, hash: B256) -> Result<bool, RpcError> {
        match self.read::<Option<Box<RawValue>>>("eth_getTransactionReceipt", [hash]).await {
            Err(error) if error.code == RpcError::PRUNED => Ok(false),
            receipt => Ok(receipt?.is_some()),
        }
    }

    /// Passes a client's request on. It is serialised anew, so the upstream reads no other method than the checked one.
    pub(super) async fn pass(
        &self,
        method: &str,
        params: Option<&RawValue>,
        mut memory: Reservation,
    ) -> Answer {
        let mut room = Ok(());
        let has_room = |bytes| {
            room = if bytes > MAX_ANSWER_BYTES { Err(RpcError::too_large()) } else { memory.grow_to(bytes) };
            room.is_ok()
        };
        let result = match params {
            Some(params) => self.0.call_within(method, params, has_room).await,
            None => self.0.call_within(method, [(); 0], has_room).await,
        };
        room?;
        let result: Option<Box<RawValue>> = result.map_err(for_client)?;
        Ok(result.unwrap_or_else(|| RawValue::NULL.to_owned()))
    }
}

/// Returns whether the node has judged a request. A timeout, a rate limit or a gateway's error judges nothing.
fn is_verdict(error: &CallError) -> bool {
    !error.is_gateways() && error.code().is_some_and(|code| code != RpcError::UNAVAILABLE && code != -32005)
}

fn for_client(error: CallError) -> RpcError {
    if error.code().is_some() && !error.is_gateways() {
        return error.into();
    }
    tracing::debug!(error = describe(error), "no reply from the upstream");
    RpcError::unavailable("no reply from the node behind this port, try again")
}

fn describe(error: CallError) -> String {
    match error {
        // The error's own advice is for an engine.
        CallError::Http { url, status, .. } => format!("{url} replies with HTTP status {status}"),
        error => error.to_string(),
    }
}
