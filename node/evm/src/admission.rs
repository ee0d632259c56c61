//! Admission checks for transactions submitted by users, following the rules of geth's pool.

use alloy_consensus::Transaction;
use alloy_primitives::hex;
use baton_messages::types::Tx;
use baton_storage::Backend;

use crate::execution::{self, EvmHandle};
use crate::pool::PendingTx;
use crate::rpc::error::RpcError;
use crate::state;
use crate::tables::Account;
use crate::tx::{self, Refusal, Sent};

/// Decodes a transaction and recovers its sender.
///
/// # Errors
///
/// Returns an error if the transaction is too large, cannot be decoded or has an invalid signature.
pub fn signed(shared: &EvmHandle, raw: &Tx) -> Result<Sent, Refusal> {
    match raw.0.len() > tx::MAX_TX_BYTES {
        true => Err(Refusal::Oversized { size: raw.0.len(), limit: tx::MAX_TX_BYTES }),
        false => shared.senders.read(&raw.0),
    }
}

/// Validates a transaction against the latest block and the pool, and adds it to the pool.
///
/// # Errors
///
/// Returns an error if geth would reject the transaction, the chain is not initialised, or the store cannot
/// be read.
pub fn admit(shared: &EvmHandle, backend: &dyn Backend, raw: &Tx) -> Result<PendingTx, RpcError> {
    let sent = signed(shared, raw)?;
    if sent.chain_id().is_none() {
        return Err(Refusal::Unprotected.into());
    }
    let missing = || RpcError::unavailable("the chain has not begun: this node waits for its cluster");
    let newest = shared.newest().ok_or_else(missing)?;
    tx::check(&shared.chain, &newest, &sent)?;
    let account = state::account(backend, sent.signer())?.unwrap_or(Account::EMPTY);
    if account.code_hash != Account::EMPTY.code_hash {
        let code = state::code(backend, account.code_hash)?.unwrap_or_default();
        // An account with code may send transactions only if that code is an EIP-7702 delegation.
        if !code.starts_with(&hex!("ef0100")) {
            return Err(Refusal::Contract { sender: sent.signer(), code: account.code_hash }.into());
        }
    }
    let waiting = PendingTx { tx: sent.into(), id: raw.hash(), since: newest.timestamp };
    shared.pool.admit(waiting.clone(), &account)?;
    Ok(waiting)
}

/// Like `admit`, but also succeeds if the transaction is already pending or executed.
///
/// A repeated request therefore passes this check and reaches the sequencer. The sequencer then reports the
/// transaction's status to the client.
///
/// # Errors
///
/// Returns an error if `admit` rejects the transaction and it is neither pending nor executed.
pub fn admit_again(shared: &EvmHandle, backend: &dyn Backend, raw: &Tx) -> Result<(), RpcError> {
    let is_known = |hash| Ok::<_, RpcError>(execution::place(backend, hash)?.is_some());
    match admit(shared, backend, raw) {
        Ok(_) => Ok(()),
        Err(refused) => match tx::decode(&raw.0) {
            Ok(tx) if shared.pool.get(tx.tx_hash()).is_some() || is_known(tx.tx_hash())? => Ok(()),
            Ok(_) | Err(_) => Err(refused),
        },
    }
}
