//! The checks that bind a node to a chain that it has taken over: the import record, and the guard.

pub mod record;

use baton_actors::signing::signer::guard::Guard;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::command::ForcedPosition;
use baton_messages::genesis::Genesis;
use baton_messages::types::{Height, Term};
use baton_ports::signer::FileGuard;
use baton_ports::signer::slot::ChainId;
use baton_storage::Reader;

use self::record::{Finished, Record};
use crate::keys::{self, KeysError, committed};

/// Returns the old sequencer's last block, or `None` if the home has no import record. Called before a node
/// starts to produce.
///
/// # Errors
///
/// Returns an error with exit code 70 if the store has a different block at that height. Returns an error
/// with exit code 78 if the import is not finished.
pub(crate) fn begins_at(
    files: &Home,
    reader: &baton_storage::Reader,
    forces: bool,
) -> Result<Option<record::Finished>, ExitError> {
    let Some(record) = Record::read(files)? else { return Ok(None) };
    let Some(finished) = record.finished else {
        return Err(ExitError::config(format!(
            "this home follows the chain of {}: to produce, run `baton import --finish --at HEIGHT` first",
            record.from.display()
        )));
    };
    // The record of a restored sequencer names no old key. Its takeover has derived the position.
    let is_imported = !record.old_key.as_os_str().is_empty();
    match reader.hash(finished.height)? {
        _ if forces && is_imported && reader.forced() == ForcedPosition::default() => Err(forced()),
        Some(hash) if hash != finished.hash => Err(ExitError::integrity(format!(
            "the chain was taken over at height {} with block {}, but this store has {hash} there, so it belongs to another \
             chain: stop every node with this key and find out which chain is right",
            finished.height, finished.hash
        ))),
        _ => Ok(Some(finished)),
    }
}

/// Returns the error that refuses forced inclusion on an imported chain.
///
/// ev-node keeps the progress of forced inclusion in its own database, which is not imported. Without that
/// progress, every forced transaction would be included a second time (hazard E7).
pub fn forced() -> ExitError {
    ExitError::config(
        "da.forced_inclusion_namespace is set, but Baton cannot import the progress of forced inclusion from ev-node: unset \
         it on every member",
    )
}

/// Checks that the guard can be set to the last block, before anything is written.
pub fn check_guard(
    files: &Home,
    genesis: &Genesis,
    reader: &Reader,
    finished: Finished,
) -> Result<keys::Committed, ExitError> {
    let committed = committed(reader)?;
    if committed.last_signed != Some((finished.height, finished.hash)) {
        return Err(ExitError::config(format!(
            "this store has no signature of the last block, {}",
            finished.height
        )));
    }
    refuse_other(files, genesis, reader, finished.height)?;
    Ok(committed)
}

/// Sets the guard to the last imported block, so that the key signs only later blocks.
///
/// Returns the term recorded in the guard. A restored sequencer may still have the guard that it used before
/// it lost its store. The returned term is then the term of that guard's last signature.
pub fn guard(
    files: &Home,
    genesis: &Genesis,
    reader: &Reader,
    finished: Finished,
) -> Result<Term, ExitError> {
    let committed = check_guard(files, genesis, reader, finished)?;
    match keys::guard_from_committed(files, genesis, &committed, true) {
        Ok(_) => {}
        // The guard already records this block. Either an interrupted takeover set it, or the sequencer
        // signed the block before it lost its store.
        Err(KeysError::GuardInOrder { height, .. }) if height == finished.height => {}
        Err(error) => return Err(error.into()),
    }
    Ok(read_guard(files, genesis)?.map_or(Term(0), |guard| guard.record().term))
}

/// Reads the double-sign guard next to the key, or returns `None` if there is none.
pub fn read_guard(files: &Home, genesis: &Genesis) -> Result<Option<Guard>, ExitError> {
    let slots = FileGuard::peek(&files.guard()).map_err(ExitError::retry_later)?;
    let chain = ChainId { name: genesis.chain_id.clone(), genesis: genesis.hash() };
    Guard::open(&slots, &chain).map_err(ExitError::config)
}

/// Refuses the takeover if the guard records a block above `height`, or a block that differs from the store's
/// block at the same height. In both cases, a takeover would make the key sign a height twice (P2).
///
/// A damaged guard is also refused, because only an operator can determine what it recorded.
fn refuse_other(files: &Home, genesis: &Genesis, reader: &Reader, height: Height) -> Result<(), ExitError> {
    let Some(guard) = read_guard(files, genesis)? else { return Ok(()) };
    let place = files.guard();
    let signed = guard.record().height;
    if signed > height {
        return Err(ExitError::config(format!(
            "the double-sign guard {} shows that block {signed} was signed, but this store ends at {height}: connect a peer \
             or a DA node that has that block, and start the node again",
            place.display()
        )));
    }
    let Some((signed, hash)) = guard.guarded() else { return Ok(()) };
    match reader.hash(signed)? {
        Some(here) if here != hash => Err(ExitError::integrity(format!(
            "the double-sign guard {} has header {hash} at height {signed}, but this store has {here}: the key signed two \
             chains; stop every node with this key and find out which chain is right",
            place.display()
        ))),
        Some(_) | None => Ok(()),
    }
}
