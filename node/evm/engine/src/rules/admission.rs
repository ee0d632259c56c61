//! The first step of admission, which needs no access to the pool's actor: decoding and signature checks.

use baton_messages::types::Tx;

use super::envelope::Batch;
use super::ev_tx::{self, SignedEvTx};
use super::pending::PendingTx;
use super::senders::Senders;
use super::tx::{MAX_TX_BYTES, Refusal, Rules};

/// The lowest EIP-2718 type that Ethereum does not define.
const UNKNOWN_TYPES_FROM: u8 = 5;

/// Decodes a client's transaction and recovers its sender.
///
/// A transaction of type `0x76` is returned in its canonical encoding. The queue identifies transactions by their
/// bytes, and ev-reth's pool offers the same transaction in that encoding.
///
/// # Errors
///
/// Returns an error if the transaction is too large, cannot be decoded or has an invalid signature.
pub fn read(senders: &Senders, raw: &Tx) -> Result<PendingTx, Refusal> {
    check_size(raw)?;
    if is_ev_tx(senders, raw) {
        check_low_s(raw)?;
        let signed = SignedEvTx::decode(&raw.0)?;
        return read_ev_tx(senders, Tx(signed.encoded().0), signed);
    }
    match raw.0.first() {
        Some(&kind @ UNKNOWN_TYPES_FROM..=0x7f) => Err(Refusal::Type(kind)),
        Some(_) | None => Ok(PendingTx::new(raw.clone(), senders.read(&raw.0)?)),
    }
}

/// Decodes transactions of any size and recovers their senders, in parallel.
#[must_use]
pub fn read_all(senders: &Senders, txs: &[&Tx]) -> Vec<Result<PendingTx, Refusal>> {
    let read = senders.read_all(txs).into_iter().zip(txs);
    read.map(|(sent, raw)| {
        if is_ev_tx(senders, raw) {
            read_ev_tx(senders, (*raw).clone(), SignedEvTx::decode(&raw.0)?)
        } else {
            Ok(PendingTx::new((*raw).clone(), sent?))
        }
    })
    .collect()
}

/// Returns whether `raw` has type `0x76` and the chain has that type.
fn is_ev_tx(senders: &Senders, raw: &Tx) -> bool {
    senders.rules() != Rules::Ethereum && ev_tx::is_ev_tx(&raw.0)
}

/// Verifies both signatures. The decoded transaction is kept only if this node executes it.
fn read_ev_tx(senders: &Senders, raw: Tx, signed: SignedEvTx) -> Result<PendingTx, Refusal> {
    let sender = signed.sender()?;
    let tx = PendingTx::of_batch(raw, Batch::new(signed, sender))?;
    Ok(if senders.rules() == Rules::Extended { tx } else { PendingTx { decoded: None, ..tx } })
}

/// Refuses a high `s` in type `0x76`. Blocks allow it, so anyone could give a pending transaction a second hash.
pub(crate) fn check_low_s(raw: &Tx) -> Result<(), Refusal> {
    let Ok(signed) = SignedEvTx::decode(&raw.0) else { return Ok(()) };
    if signed.signature.normalize_s().is_some() {
        return Err(Refusal::bad_signature());
    }
    match signed.sponsor_signature.and_then(|signature| signature.normalize_s()) {
        Some(_) => Err(Refusal::Sponsor),
        None => Ok(()),
    }
}

pub(crate) fn check_size(raw: &Tx) -> Result<(), Refusal> {
    match raw.0.len() {
        size if size > MAX_TX_BYTES => Err(Refusal::Oversized { size, limit: MAX_TX_BYTES }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_type_is_refused_as_such() {
        let read = |raw: &'static [u8]| read(&Senders::default(), &Tx(raw.into())).unwrap_err();
        assert_eq!(read(&[0x76, 0xc0]), Refusal::Type(0x76));
        assert!(matches!(read(&[0x02, 0xc0]), Refusal::Malformed(_)));
    }
}
