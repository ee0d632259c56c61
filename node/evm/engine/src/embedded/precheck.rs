//! Checks a transaction outside the pool's actor.

use std::collections::BTreeSet;

use baton_messages::types::Tx;
use baton_storage::Backend;

use super::EvmHandle;
use crate::pool::{Ledger, StoreLedger};
use crate::rules::admission::read;
use crate::rules::tx::Refusal;
use crate::state::records;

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
    if shared.pool.get(&tx.hash).is_none() {
        ledger.check_new(&reading.header, &tx)?;
    }
    match shared.pool.check(&tx, &reading.accounts[&tx.sender], reading.base_fee) {
        Ok(()) | Err(Refusal::Known | Refusal::Full | Refusal::SenderLimit(_)) => Ok(()),
        Err(_) if records::place(store, &tx.hash).is_ok_and(|place| place.is_some()) => Ok(()),
        Err(refusal) => Err(refusal),
    }
}
