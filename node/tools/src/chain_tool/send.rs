//! Signs a call of a precompile, sends it, and waits for its receipt.

use std::time::Duration;

use alloy_primitives::{Address, B256, Bytes, U64, U128, U256, keccak256};
use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_evm_engine::dev::Key;
use baton_evm_engine::remote::client::{CallError, Client};
use baton_evm_engine::rules::fees::abi;
use serde::Deserialize;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::show::{failed, is_temporary};

/// The pause between two requests for the transaction's status.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The fee cap as a multiple of the base fee. A change is most urgent under load, when the base fee rises quickly.
const FEE_CAP_FACTOR: u128 = 10;

/// The JSON-RPC error of a call that reverts.
const REVERTED: i64 = 3;

/// The result of `baton_getTransactionStatus`.
#[derive(Deserialize)]
struct Status {
    status: String,
    reason: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Receipt {
    status: U64,
    block_number: U64,
}

/// The recipient of a call, and its chain.
#[derive(Clone, Copy)]
pub(super) struct Target {
    pub(super) to: Address,
    pub(super) chain_id: u64,
    /// A recent base fee, in wei.
    pub(super) base_fee: u64,
    /// The command that shows the call's effect.
    pub(super) shown_by: &'static str,
}

/// Makes the call, and returns the number of the block in which it has succeeded.
pub(super) async fn call(
    node: &Client,
    target: Target,
    key: &Key,
    data: Bytes,
    within: Duration,
) -> Result<u64, ExitError> {
    let raw = sign(node, target, key, data).await?;
    let (hash, mut obstacle) = (keccak256(&raw), "no reply from the node".to_owned());
    note(&format!("sending transaction {hash} from {}", key.address()));
    let Ok(receipt) = timeout(within, deliver(node, &raw, hash, &mut obstacle)).await else {
        return Err(ExitError::retry_later(format!(
            "transaction {hash} has no receipt yet ({obstacle}); it may still be mined: run `{}`",
            target.shown_by
        )));
    };
    let Receipt { status, block_number } = receipt?;
    if status.is_zero() {
        return Err(ExitError::other(format!("transaction {hash} reverted in block {block_number}")));
    }
    note(&format!("mined in block {block_number}"));
    Ok(block_number.to())
}

async fn sign(node: &Client, target: Target, key: &Key, data: Bytes) -> Result<Bytes, ExitError> {
    let sender = key.address();
    let estimate = node.call("eth_estimateGas", [json!({ "from": sender, "to": target.to, "data": data })]);
    let gas: U64 = estimate.await.map_err(|error| match error {
        CallError::Rpc { code: REVERTED, message, .. } => ExitError::other(format!(
            "the chain refuses this call from {sender}: {}",
            message.to_string().escape_debug()
        )),
        error => failed(error),
    })?;
    let nonce: U64 = node.call("eth_getTransactionCount", (sender, "pending")).await.map_err(failed)?;
    let balance: U256 = node.call("eth_getBalance", (sender, "latest")).await.map_err(failed)?;
    let tip: U128 = node.call("eth_maxPriorityFeePerGas", [(); 0]).await.map_err(failed)?;
    let (base_fee, tip) = (u128::from(target.base_fee), tip.to::<u128>());
    let affordable: u128 = balance.checked_div(U256::from(gas)).unwrap_or_default().saturating_to();
    if affordable < base_fee {
        return Err(ExitError::other(format!(
            "{sender} has {balance} wei, which does not pay for {gas} gas at the base fee of {base_fee} wei: fund it"
        )));
    }
    let mut tx = abi::transaction(target.chain_id, data);
    (tx.to, tx.nonce, tx.gas_limit) = (target.to.into(), nonce.to(), gas.to());
    tx.max_fee_per_gas = (FEE_CAP_FACTOR * base_fee).saturating_add(tip).min(affordable);
    tx.max_priority_fee_per_gas = tip.min(tx.max_fee_per_gas);
    Ok(key.raw(tx))
}

/// Polls until the transaction has a receipt, and keeps the reason for the delay in `obstacle`.
async fn deliver(
    node: &Client,
    raw: &Bytes,
    hash: B256,
    obstacle: &mut String,
) -> Result<Receipt, ExitError> {
    loop {
        match advance(node, raw, hash).await {
            Ok(Progress::Mined(receipt)) => return Ok(receipt),
            Ok(Progress::Pending(reason)) => *obstacle = reason,
            Ok(Progress::Dropped(reason)) => {
                return Err(ExitError::other(format!("transaction {hash} was dropped: {reason}")));
            }
            Err(error @ CallError::Rpc { .. }) if !is_temporary(&error) => return Err(failed(error)),
            // Only the node can refuse. After a gateway's reply, the transaction may still be mined.
            Err(error) => *obstacle = error.to_string(),
        }
        sleep(POLL_INTERVAL).await;
    }
}

enum Progress {
    Mined(Receipt),
    Pending(String),
    Dropped(String),
}

/// Looks the transaction up, and sends it if the node does not know it. The same bytes are safe to send again after
/// a lost reply.
async fn advance(node: &Client, raw: &Bytes, hash: B256) -> Result<Progress, CallError> {
    let status = async || node.call::<Status>("baton_getTransactionStatus", [hash]).await;
    let mut known = status().await?;
    if known.status == "unknown" {
        let sent = node.call::<B256>("eth_sendRawTransaction", [raw]).await;
        known = status().await?;
        // A refusal does not count if an earlier attempt has arrived meanwhile.
        if known.status == "unknown" {
            sent?;
        }
    }
    let reason = known.reason.as_ref().unwrap_or(&known.status).escape_debug().to_string();
    Ok(match known.status.as_str() {
        "dropped" => Progress::Dropped(reason),
        "mined" => {
            let receipt: Option<Receipt> = node.call("eth_getTransactionReceipt", [hash]).await?;
            receipt.map_or(Progress::Pending(reason), Progress::Mined)
        }
        _ => Progress::Pending(reason),
    })
}

#[cfg(test)]
mod gateway_tests;
