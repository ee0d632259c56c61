//! Validation rules for headers, block data and DA blobs.
//!
//! Baton is stricter than ev-node in two ways. The first block must have the initial height. A wrong parent
//! hash is always an error, whereas ev-node tolerates one wrong parent hash each time it runs.

use std::time::Duration;

use bytes::Bytes;

pub use super::invalid::Invalid;
use super::keys::KeyError;
pub use super::sequence::NotNext;
use crate::chain::{DaHeaderEnvelope, Data, Header, Metadata, SignedData, SignedHeader, Signer};
use crate::types::{Hash, Height, Timestamp};

/// Maximum time by which a header or block data may be ahead of the local clock.
pub const MAX_DRIFT: Duration = Duration::from_secs(60);
/// The stricter drift limit for headers and block data received from peers.
pub const MAX_P2P_DRIFT: Duration = Duration::from_secs(10);
/// The exclusive upper limit for timestamps. ev-node reads this and larger values as negative.
const TIME_LIMIT: u64 = 1 << 63;

/// Whether a header blob has an envelope signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EnvelopeKind {
    /// The blob has a valid envelope signature. Once a node has seen such a blob from the proposer, it
    /// rejects `Plain` blobs. This is called strict mode.
    Signed,
    /// The blob has no envelope signature, as posted by older versions of ev-node.
    Plain,
}

/// The payload that a header's signature covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    /// An application-defined payload.
    Custom,
    /// The header's canonical encoding.
    Wire,
    /// The encoding of chains older than ev-node 1.0. Two different headers can have the same legacy
    /// encoding, so the signature may be valid for both ([`Header::twin`]).
    Legacy,
}

fn check_time(time: Timestamp, now: Timestamp, limit: Duration) -> Result<(), Invalid> {
    if time.0 == 0 || time.0 >= TIME_LIMIT {
        return Err(Invalid::Time(time));
    }
    if time > now.plus(limit) {
        return Err(Invalid::FromTheFuture { time, now, limit });
    }
    Ok(())
}

impl Signer {
    /// Checks that the address matches the public key.
    fn check_address(&self) -> Result<(), Invalid> {
        let expected = Hash::of(&self.raw_key()?);
        if self.address != expected.0[..] {
            return Err(Invalid::Address { address: hex::encode(&self.address), expected });
        }
        Ok(())
    }
}

impl Header {
    /// Runs the stateless checks on a header.
    ///
    /// # Errors
    ///
    /// Returns an error if the proposer address is empty, or if the time is out of range or too far in the
    /// future.
    pub fn validate(&self, now: Timestamp) -> Result<(), Invalid> {
        if self.proposer_address.is_empty() {
            return Err(Invalid::NoProposer);
        }
        check_time(self.time, now, MAX_DRIFT)
    }

    /// Checks that `data` belongs to this header.
    ///
    /// # Errors
    ///
    /// Returns an error if the metadata or the commitment of `data` does not match the header.
    pub fn validate_data(&self, data: &Data) -> Result<(), Invalid> {
        if let Some(metadata) = &data.metadata {
            let fields = [
                ("chain id", metadata.chain_id == self.chain_id),
                ("height", metadata.height == self.height),
                ("time", metadata.time == self.time),
            ];
            for (field, equal) in fields {
                if !equal {
                    return Err(Invalid::Metadata { field });
                }
            }
        }
        let commitment = data.commitment();
        if self.data_hash != commitment.0[..] {
            return Err(Invalid::Commitment { header: hex::encode(&self.data_hash), data: commitment });
        }
        Ok(())
    }

    /// Checks a header from a peer against the newest known header. The parent hash is checked only if the
    /// heights are consecutive.
    ///
    /// # Errors
    ///
    /// Returns an error if the chain id differs, the height does not increase, the time decreases or is out
    /// of range, or the parent hash is wrong.
    pub fn verify_after(&self, known: &Self, now: Timestamp) -> Result<(), Invalid> {
        let (new, old) = ((self.height, self.time), (known.height, known.time));
        check_follows((&self.chain_id, &known.chain_id), new, old, now)?;
        if self.height == known.height.next() {
            check_link(&self.last_header_hash, known.hash())?;
        }
        Ok(())
    }
}

fn check_follows(
    (found, expected): (&str, &str),
    new: (Height, Timestamp),
    old: (Height, Timestamp),
    now: Timestamp,
) -> Result<(), Invalid> {
    // Chain ids are compared case-insensitively, as in go-header.
    if !found.eq_ignore_ascii_case(expected) {
        return Err(Invalid::Chain { found: found.to_owned(), expected: expected.to_owned() });
    }
    if new.0 <= old.0 {
        return Err(Invalid::Known { found: new.0, known: old.0 });
    }
    if new.1 < old.1 {
        return Err(Invalid::Backwards { found: new.1, known: old.1 });
    }
    check_time(new.1, now, MAX_P2P_DRIFT)
}

fn check_link(found: &Bytes, expected: Hash) -> Result<(), Invalid> {
    if found[..] != expected.0 {
        return Err(Invalid::Link { found: hex::encode(found), expected });
    }
    Ok(())
}

impl SignedHeader {
    /// Runs the stateless checks on header, signer and signature. Returns the payload that the signature
    /// covers.
    ///
    /// # Errors
    ///
    /// Returns an error for the first violated rule. `FromTheFuture` is returned only if the header is
    /// otherwise valid, so the caller can retry it later.
    pub fn validate(&self, now: Timestamp) -> Result<Payload, Invalid> {
        let timely = self.header.validate(now);
        if let Err(Invalid::FromTheFuture { .. }) | Ok(()) = timely {
            let payload = self.verify_signer()?;
            return timely.map(|()| payload);
        }
        timely.map(|()| Payload::Wire)
    }

    /// Checks that the header's proposer signed it. Returns the payload that the signature covers.
    ///
    /// # Errors
    ///
    /// Returns an error if the signer's address does not match its key, the signer is not the proposer, or
    /// the signature is empty or invalid.
    pub fn verify_signer(&self) -> Result<Payload, Invalid> {
        if self.signature.is_empty() {
            return Err(Invalid::NoSignature);
        }
        self.signer.check_address()?;
        if self.header.proposer_address != self.signer.address {
            return Err(Invalid::Proposer {
                proposer: hex::encode(&self.header.proposer_address),
                signer: hex::encode(&self.signer.address),
            });
        }
        self.verify_signature()
    }

    /// Verifies the signature against the canonical encoding, then against the legacy payload. Returns the
    /// payload that matches.
    ///
    /// # Errors
    ///
    /// Returns `Invalid::Key` if the key is unusable or no payload matches.
    pub fn verify_signature(&self) -> Result<Payload, Invalid> {
        self.verify_signature_with(None)
    }

    /// Works like `verify_signature`, but first tries the application-defined payload `custom`.
    ///
    /// # Errors
    ///
    /// Returns `Invalid::Key` if the key is unusable or no payload matches.
    pub fn verify_signature_with(&self, custom: Option<&[u8]>) -> Result<Payload, Invalid> {
        let key = self.signer.public_key()?;
        let [wire, legacy] = self.header.signature_payloads();
        let custom = custom.map(|custom| (Payload::Custom, custom));
        let own = [(Payload::Wire, wire.as_slice()), (Payload::Legacy, legacy.as_slice())];
        for (payload, bytes) in custom.into_iter().chain(own).filter(|(_, bytes)| !bytes.is_empty()) {
            match key.verify(bytes, &self.signature) {
                Ok(()) => return Ok(payload),
                Err(KeyError::Mismatch) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(KeyError::Mismatch.into())
    }
}

impl DaHeaderEnvelope {
    /// Verifies the envelope signature, which covers the canonical encoding of the signed header.
    ///
    /// The caller must validate the header separately. The caller should set `strict` once it has seen a
    /// `Signed` envelope from the proposer.
    ///
    /// # Errors
    ///
    /// Returns an error if the signer or the envelope signature is invalid. With `strict`, a missing envelope
    /// signature is an error too.
    pub fn verify(&self, strict: bool) -> Result<EnvelopeKind, Invalid> {
        if self.envelope_signature.is_empty() {
            return if strict { Err(Invalid::NoEnvelope) } else { Ok(EnvelopeKind::Plain) };
        }
        self.signed.signer.check_address()?;
        self.signed.signer.public_key()?.verify(&self.signed.encode(), &self.envelope_signature)?;
        Ok(EnvelopeKind::Signed)
    }
}

impl Data {
    /// Runs the stateless checks on block data.
    ///
    /// # Errors
    ///
    /// Returns an error if the metadata is missing, its chain id is empty, its height is zero, or its time is
    /// out of range or too far in the future.
    pub fn validate(&self, now: Timestamp) -> Result<(), Invalid> {
        let metadata = self.metadata()?;
        if metadata.chain_id.is_empty() {
            return Err(Invalid::NoChain);
        }
        if metadata.height == Height(0) {
            return Err(Invalid::NoHeight);
        }
        check_time(metadata.time, now, MAX_DRIFT)
    }

    /// Checks block data from a peer against the newest known data. The link to the previous data is checked
    /// only if the heights are consecutive.
    ///
    /// # Errors
    ///
    /// Returns an error if metadata is missing, the chain id differs, the height does not increase, the time
    /// decreases or is out of range, or the link is wrong.
    pub fn verify_after(&self, known: &Self, now: Timestamp) -> Result<(), Invalid> {
        let (new, old) = (self.metadata()?, known.metadata()?);
        check_follows((&new.chain_id, &old.chain_id), (new.height, new.time), (old.height, old.time), now)?;
        if new.height == old.height.next() {
            check_link(&new.last_data_hash, known.hash())?;
        }
        Ok(())
    }

    fn metadata(&self) -> Result<&Metadata, Invalid> {
        self.metadata.as_ref().ok_or(Invalid::NoMetadata)
    }
}

impl SignedData {
    /// Runs the stateless checks on a data blob.
    ///
    /// The signature is verified against the key in the blob. Anyone could have made that key, so a valid
    /// signature does not show that the data belongs to the chain. Use `Header::validate_data` to check that.
    ///
    /// # Errors
    ///
    /// Returns an error if the blob has no metadata or no transactions, or if its signature is empty or
    /// invalid.
    pub fn verify(&self) -> Result<(), Invalid> {
        self.data.metadata()?;
        if self.data.txs.is_empty() {
            return Err(Invalid::NoTransactions);
        }
        if self.signature.is_empty() {
            return Err(Invalid::NoSignature);
        }
        Ok(self.signer.public_key()?.verify(&self.data.encode(), &self.signature)?)
    }
}
