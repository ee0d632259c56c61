//! The first step of admission, which needs no access to the pool's actor: decoding and signature checks.

use std::collections::BTreeSet;

use baton_messages::types::Tx;
use baton_storage::Backend;

use crate::execution::{self, EvmHandle};
use crate::pool::{Ledger, PendingTx, StoreLedger};
use crate::tx::{MAX_TX_BYTES, Refusal, Senders};

/// Decodes a client's transaction and recovers its sender.
///
/// # Errors
///
/// Returns an error if the transaction is too large, cannot be decoded or has an invalid signature.
pub fn read(senders: &Senders, raw: &Tx) -> Result<PendingTx, Refusal> {
    check_size(raw)?;
    Ok(PendingTx::new(raw.clone(), senders.read(&raw.0)?))
}

/// Decodes transactions of any size and recovers their senders, in parallel.
#[must_use]
pub fn read_all(senders: &Senders, txs: &[&Tx]) -> Vec<Result<PendingTx, Refusal>> {
    let read = senders.read_all(txs).into_iter().zip(txs);
    read.map(|(sent, raw)| Ok(PendingTx::new((*raw).clone(), sent?))).collect()
}

pub(crate) fn check_size(raw: &Tx) -> Result<(), Refusal> {
    match raw.0.len() {
        size if size > MAX_TX_BYTES => Err(Refusal::Oversized { size, limit: MAX_TX_BYTES }),
        _ => Ok(()),
    }
}

/// Checks a transaction for `POST /tx` on the server's threads, before the pool's actor receives it.
///
/// A transaction that is already pending or executed passes, so that the sequencer can report its status. So does
/// one for which the pool has no room, because that has an HTTP status of its own.
///
/// # Errors
///
/// Returns an error if the pool would refuse the transaction as invalid, or the state cannot be read.
pub fn precheck(
    shared: &EvmHandle,
    ledger: &StoreLedger,
    store: &dyn Backend,
    raw: &Tx,
) -> Result<(), Refusal> {
    let tx = read(&shared.senders, raw)?;
    let reading = ledger.read_now(&BTreeSet::from([tx.sender])).map_err(Refusal::Unavailable)?;
    ledger.check(&reading.header, &tx)?;
    match shared.pool.check(&tx, &reading.accounts[&tx.sender], reading.base_fee) {
        Ok(()) | Err(Refusal::Known | Refusal::Full | Refusal::SenderLimit(_)) => Ok(()),
        Err(_) if execution::place(store, &tx.hash).is_ok_and(|place| place.is_some()) => Ok(()),
        Err(refusal) => Err(refusal),
    }
}
