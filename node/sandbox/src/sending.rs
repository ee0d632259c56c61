//! Turns a client's request into a transaction, with a signature or in the name of an account.

use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, Bytes, Signature, TxKind, U256};
use alloy_rpc_types_eth::TransactionRequest;
use baton_eth_rpc::Api;
use baton_eth_rpc::error::RpcError;
use baton_evm_engine::EvmHandle;
use baton_evm_engine::rules::admission;
use baton_evm_engine::rules::envelope::{Envelope, Sent};
use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::rules::tx::max_gas_limit;
use baton_evm_engine::rules::upcoming::Upcoming;
use baton_messages::types::Tx;

/// The JSON-RPC error of a call that reverts.
const REVERTED: i64 = 3;

pub(crate) fn signed(handle: &EvmHandle, raw: Bytes) -> Result<PendingTx, RpcError> {
    Ok(admission::read(&handle.senders, &Tx(raw.0))?)
}

/// Completes a request of `sender`. The signature is a placeholder, which gives each sender other hashes.
pub(crate) fn unsigned(
    api: &Api,
    handle: &EvmHandle,
    sender: Address,
    mut request: TransactionRequest,
) -> Result<PendingTx, RpcError> {
    request.from = Some(sender);
    let mut filled = api.complete(request.clone());
    // As in anvil, a transaction that reverts is mined.
    if filled.as_ref().is_err_and(|error| error.code == REVERTED) {
        request.gas = Some(highest_gas_limit(handle));
        filled = api.complete(request.clone());
    }
    let filled = filled?;
    if request.gas_price.is_none() {
        request.max_fee_per_gas = filled.max_fee_per_gas;
        request.max_priority_fee_per_gas = filled.max_priority_fee_per_gas;
    }
    request.nonce = filled.nonce;
    request.gas = filled.gas;
    request.chain_id = Some(handle.chain().id());
    request.to.get_or_insert(TxKind::Create);
    let tx =
        request.build_typed_tx().map_err(|_| RpcError::params("the fields fit no type of transaction"))?;
    let tx = tx.into_envelope(Signature::new(U256::from_be_slice(sender.as_slice()), U256::ONE, false));
    Ok(PendingTx::new(Tx(tx.encoded_2718().into()), Sent::new_unchecked(Envelope::Ethereum(tx), sender)))
}

fn highest_gas_limit(handle: &EvmHandle) -> u64 {
    let (chain, head) = (handle.chain(), handle.newest().expect("the chain has begun"));
    let env = Upcoming::expected(&chain, &head, &handle.clock).env;
    max_gas_limit(&env.cfg_env).min(chain.usable_gas(&env))
}
