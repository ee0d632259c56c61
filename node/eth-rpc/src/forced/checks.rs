//! Refuses a transaction that the chain would skip. Its sender would pay nothing, but the port would pay for its blob.
//!
//! The port knows neither the chain's forks nor its extensions. It therefore has the upstream node simulate the
//! transaction in the next block, with validation.

use alloy_consensus::Transaction;
use alloy_primitives::{Address, B256, Bytes, U64, U128, U256};
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::rules::senders::Senders;
use baton_evm_engine::rules::tx::Refusal;
use baton_evm_engine::rules::{admission, sender_list};
use baton_messages::types::Tx;
use serde::Deserialize;
use serde_json::json;

use super::upstream::{Head, Upstream};
use crate::error::RpcError;

/// The gas that one call can burn under every fork.
const MAX_CALL_GAS: u64 = 1 << 24;

/// The rules of a chain that never change.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chain {
    pub(super) id: u64,
    /// The highest gas limit of a forced transaction, even if blocks are larger.
    pub(super) forced_gas_limit: u64,
}

/// A sender's state after one block.
#[derive(Clone, Copy, Debug)]
pub(super) struct Account {
    pub(super) nonce: u64,
    pub(super) balance: U256,
}

/// The field of a simulated block that the port needs.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Simulated {
    base_fee_per_gas: U256,
}

/// Decodes a transaction, and runs the checks that need no request.
pub(super) fn read(senders: &Senders, raw: Bytes, chain_id: u64, limit: usize) -> Result<PendingTx, Refusal> {
    if raw.len() > limit {
        return Err(Refusal::Oversized { size: raw.len(), limit });
    }
    let tx = admission::read(senders, &Tx(raw.0))?;
    let Some(sent) = &tx.decoded else { return Err(Refusal::Type(tx.raw.0[0])) };
    let have = sent.chain_id().ok_or(Refusal::Unprotected)?;
    if have != chain_id {
        return Err(Refusal::Sender(format!("invalid chain id for signer: have {have} want {chain_id}")));
    }
    if tx.tip > tx.max_fee {
        return Err(Refusal::TipAboveFee);
    }
    if sent.authorization_list().is_some_and(<[_]>::is_empty) {
        return Err(Refusal::NoAuthorizations);
    }
    Ok(tx)
}

/// Checks a transaction for a block with the timestamp `time` after `head`, and returns its sender's account.
pub(super) async fn check_on_chain(
    upstream: &Upstream,
    chain: Chain,
    head: &Head,
    time: u64,
    tx: &PendingTx,
) -> Result<Account, RpcError> {
    let Some(sent) = &tx.decoded else { return Err(Refusal::Type(tx.raw.0[0]).into()) };
    if tx.gas_limit > chain.forced_gas_limit.min(head.gas_limit.to()) {
        return Err(Refusal::BlockGas.into());
    }
    let (nonce, balance) = tokio::try_join!(
        upstream.read::<U64>("eth_getTransactionCount", (tx.sender, head.number)),
        upstream.read::<U256>("eth_getBalance", (tx.sender, head.number)),
    )?;
    let account = Account { nonce: nonce.to(), balance };
    if tx.nonce < account.nonce {
        return Err(Refusal::NonceTooLow { next: account.nonce, nonce: tx.nonce }.into());
    }
    if tx.cost > balance {
        return Err(Refusal::Funds { balance, cost: tx.cost, over: tx.cost - balance }.into());
    }
    check_signers(upstream, head, sent).await?;
    if simulate(upstream, head, time, sent).await?.base_fee_per_gas.is_zero() {
        check_stays_free(upstream, head, time, tx).await?;
    }
    Ok(account)
}

/// Applies the list of senders, which is no part of a simulation.
async fn check_signers(upstream: &Upstream, head: &Head, tx: &Sent) -> Result<(), RpcError> {
    for signer in sender_list::signers(tx) {
        let call = json!({ "to": sender_list::PRECOMPILE, "data": sender_list::may_send(signer) });
        let output = upstream.try_read::<Bytes>("eth_call", (call, head.number)).await?.unwrap_or_default();
        // On a chain without a list, the call returns no bytes.
        let Ok(may_send) = B256::try_from(&output[..]) else { return Ok(()) };
        if may_send.is_zero() {
            return Err(RpcError::server(format!("the chain's list of senders bars {signer}")));
        }
        sender_list::check_authorizations(tx)?;
    }
    Ok(())
}

/// Runs a transaction with its sender's next nonce. An invalid one fails the request. One that reverts is only a
/// result: it pays its fee, and may succeed after an earlier one.
async fn simulate(upstream: &Upstream, head: &Head, time: u64, tx: &Sent) -> Result<Simulated, RpcError> {
    let call = json!({
        "from": tx.signer(),
        "to": tx.to(),
        "gas": U64::from(tx.gas_limit()),
        "maxFeePerGas": U128::from(tx.max_fee_per_gas()),
        "maxPriorityFeePerGas": U128::from(tx.priority_fee_or_price()),
        "value": tx.value(),
        "data": tx.input(),
        "accessList": tx.access_list(),
        "authorizationList": tx.authorization_list(),
    });
    let block = json!({ "blockOverrides": { "time": U64::from(time) }, "calls": [call] });
    let request = json!({ "blockStateCalls": [block], "validation": true });
    let [block] = upstream.read::<[Simulated; 1]>("eth_simulateV1", (request, head.number)).await?;
    Ok(block)
}

/// Refuses a transaction that would raise a base fee of zero if it used its whole gas limit. That fee never falls back.
async fn check_stays_free(
    upstream: &Upstream,
    head: &Head,
    time: u64,
    tx: &PendingTx,
) -> Result<(), RpcError> {
    let (burner, count) = (Address::repeat_byte(0xfe), tx.gas_limit.div_ceil(MAX_CALL_GAS));
    let burn =
        |index| json!({ "from": tx.sender, "to": burner, "gas": U64::from((tx.gas_limit + index) / count) });
    let block = json!({
        "blockOverrides": { "time": U64::from(time) },
        "stateOverrides": { burner.to_string(): { "code": "0xfe" } },
        "calls": (0..count).map(burn).collect::<Vec<_>>(),
    });
    let request = json!({ "blockStateCalls": [block, {}], "validation": true });
    match upstream.try_read::<[Simulated; 2]>("eth_simulateV1", (request, head.number)).await? {
        Ok([_, next]) if !next.base_fee_per_gas.is_zero() => Err(RpcError::server(format!(
            "gas limit too high: {} is above the block's gas target, and could end this chain's base fee of zero",
            tx.gas_limit
        ))),
        // The transaction has run with this gas, so a refusal means that it is too little for a call.
        Ok(_) | Err(_) => Ok(()),
    }
}
