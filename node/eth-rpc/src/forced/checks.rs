//! Refuses a transaction that the chain would skip. Its sender would pay nothing, but the port would pay for its blob.

use alloy_consensus::Transaction;
use alloy_eips::eip7825::MAX_TX_GAS_LIMIT_OSAKA;
use alloy_primitives::{Address, B256, Bytes, U64, U256};
use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::rules::senders::Senders;
use baton_evm_engine::rules::tx::Refusal;
use baton_evm_engine::rules::{admission, sender_list};
use baton_messages::types::Tx;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::upstream::{Head, Upstream};
use crate::error::RpcError;

/// The errors of `eth_call` that no earlier transaction of the sender can cure, in geth's words.
const LASTING_ERRORS: [&str; 3] = ["intrinsic gas too low", "floor data gas", "max initcode size exceeded"];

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

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FeeHistory {
    /// The last entry belongs to the next block.
    base_fee_per_gas: Vec<U64>,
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

/// Checks a transaction against the block `head`, and returns its sender's account.
pub(super) async fn check_on_chain(
    upstream: &Upstream,
    chain: Chain,
    head: &Head,
    tx: &PendingTx,
) -> Result<Account, RpcError> {
    if tx.gas_limit > chain.forced_gas_limit.min(head.gas_limit.to()) {
        return Err(Refusal::BlockGas.into());
    }
    let (nonce, balance, fees) = tokio::try_join!(
        upstream.read::<U64>("eth_getTransactionCount", (tx.sender, head.number)),
        upstream.read::<U256>("eth_getBalance", (tx.sender, head.number)),
        upstream.read::<FeeHistory>("eth_feeHistory", ("0x1", head.number, [(); 0])),
    )?;
    let account = Account { nonce: nonce.to(), balance };
    if tx.nonce < account.nonce {
        return Err(Refusal::NonceTooLow { next: account.nonce, nonce: tx.nonce }.into());
    }
    if tx.cost > balance {
        return Err(Refusal::Funds { balance, cost: tx.cost, over: tx.cost - balance }.into());
    }
    let base: u64 = fees.base_fee_per_gas.last().map_or(0, |fee| fee.to());
    if tx.max_fee < u128::from(base) {
        return Err(Refusal::FeeTooLow { sender: tx.sender, fee: tx.max_fee, base }.into());
    }
    check_gas_cap(upstream, head, tx.gas_limit).await?;
    check_sender(upstream, head, tx.sender).await?;
    check_start(upstream, head, tx).await?;
    Ok(account)
}

/// Applies the cap per transaction that begins with Osaka, and ends with Amsterdam.
async fn check_gas_cap(upstream: &Upstream, head: &Head, gas: u64) -> Result<(), RpcError> {
    if gas <= MAX_TX_GAS_LIMIT_OSAKA || head.slot_number.is_some() {
        return Ok(());
    }
    let config: Value = upstream.try_read("eth_config", [(); 0]).await?.unwrap_or_default();
    // `eth_config` names no fork, but Osaka has added this precompile.
    if config["current"]["precompiles"]["P256VERIFY"].is_null() {
        return Ok(());
    }
    Err(Refusal::GasCap { cap: MAX_TX_GAS_LIMIT_OSAKA, gas }.into())
}

/// Applies the list of senders. On a chain without one, the call returns no bytes.
async fn check_sender(upstream: &Upstream, head: &Head, sender: Address) -> Result<(), RpcError> {
    let call = json!({ "to": sender_list::PRECOMPILE, "data": sender_list::may_send(sender) });
    let may_send = upstream.try_read::<Bytes>("eth_call", (call, head.number)).await?;
    if may_send.is_ok_and(|output| output[..] == B256::ZERO[..]) {
        return Err(RpcError::server(format!("the chain's list of senders bars {sender}")));
    }
    Ok(())
}

/// Lets the upstream judge the gas limit and the code size, because their rules depend on the fork and the chain.
/// A transaction that reverts is accepted: it pays its fee, and may succeed after an earlier one.
async fn check_start(upstream: &Upstream, head: &Head, tx: &PendingTx) -> Result<(), RpcError> {
    let Some(sent) = &tx.decoded else { return Ok(()) };
    let call = json!({
        "from": tx.sender,
        "to": sent.to(),
        "gas": U64::from(tx.gas_limit),
        "value": sent.value(),
        "data": sent.input(),
        "accessList": sent.access_list(),
        "authorizationList": sent.authorization_list(),
    });
    let Err(error) = upstream.try_read::<IgnoredAny>("eth_call", (call, head.number)).await? else {
        return Ok(());
    };
    let is_revert = error.code == 3;
    if !is_revert && LASTING_ERRORS.iter().any(|text| error.message.contains(text)) {
        return Err(error);
    }
    Ok(())
}
