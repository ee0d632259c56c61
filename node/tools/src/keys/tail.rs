//! Signs the last blocks of a restored store. A signature reaches the log after its block, so a checkpoint often
//! lacks the last ones, and a node that follows the chain needs them all.

use baton_actors::signing::signer::audit::Event;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::command::HeaderSignature;
use baton_messages::types::{Hash, Height};
use baton_ports::key::Key;
use baton_runtime::keys::ring::sign_verified;
use baton_runtime::keys::{Committed, committed, guard_from_committed, record, show_guard};
use baton_storage::Reader;

/// Raises the guard to the tip, and returns the signatures of the blocks after the last signed one.
///
/// The blocks are committed, so no other header can be signed at their heights. The signatures are deterministic, and
/// therefore equal to any that the old leader has published (P2, P7).
pub(crate) fn sign_tail(
    home: &Home,
    keys: &[Box<dyn Key>],
    reader: &Reader,
) -> Result<Vec<HeaderSignature>, ExitError> {
    let Committed { tip, last_signed } = committed(reader)?;
    if tip.height == Height(0) {
        return Ok(vec![]);
    }
    if show_guard(home)?.height.is_none_or(|guarded| guarded < tip.height.0) {
        let signed = Committed { tip, last_signed: Some((tip.height, tip.hash)) };
        guard_from_committed(home, reader.genesis(), &signed, true)?;
    }
    let first = last_signed.map_or(reader.initial_height(), |(height, _)| height.next());
    let mut signatures = vec![];
    for height in (first.0..=tip.height.0).map(Height) {
        let Some(header) = reader.header(height)? else { continue };
        let (hash, [payload, _]) = (header.hash(), header.signature_payloads());
        let proposer = hex::encode(&header.proposer_address);
        let key = keys.iter().find(|key| Hash::of(&key.public()).to_bytes() == header.proposer_address);
        let key = key.ok_or_else(|| {
            ExitError::config(format!(
                "block {height} is unsigned, and its key {proposer} is missing: provide that key"
            ))
        })?;
        record(home, Event::SignedAgain { height, hash })?;
        let signature = sign_verified(&**key, &payload)?;
        signatures.push(HeaderSignature { height, hash, signature });
    }
    Ok(signatures)
}
