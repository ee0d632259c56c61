//! First-stage validation of gossip: the checks that need no chain state.
//!
//! A message passes if it decodes, belongs to this chain, is new, and has no future timestamp. A header must
//! also be signed by the key that it names. A duplicate gets its result from a cache and is not validated
//! again.
//!
//! Two peers are involved in a message. The *publisher* created it, and the *forwarder* delivered it to this
//! node.

use std::num::NonZeroUsize;
use std::sync::Arc;

use baton_messages::chain::{P2pData, P2pSignedHeader};
use baton_messages::p2p::{Item, Verdict};
use baton_messages::types::{Hash, Height, Timestamp};
use baton_messages::wire::WireError;
use baton_messages::wire::lenient::LenientFields;
use baton_messages::wire::p2p::Service;
use baton_messages::wire::validate::{Invalid, MAX_P2P_DRIFT};
use lru::LruCache;

use super::answers::Carried;

/// Identifies a gossiped item by its content, ignoring its DA height hint.
pub(crate) type Key = (Service, Hash);

/// The cached state of a previously received item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Seen {
    BeingJudged,
    Settled(Verdict),
    /// The item failed a basic check that every node runs before forwarding.
    Refused,
}

/// The reason why a message is not processed further.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stopped {
    /// The message is a duplicate of an item that was accepted or is being validated. No peer is penalized.
    Copy,
    /// The timestamp is in the future. No peer is penalized, because this node's clock may be wrong.
    Early,
    /// The message failed a basic check that every node runs before forwarding, so the forwarder is
    /// penalized.
    Refused(String),
    /// The message failed a check that ev-node peers skip before forwarding, such as signature verification.
    /// Only the publisher is penalized.
    Forged(String),
}

impl Stopped {
    /// Returns the verdict for the message.
    #[must_use]
    pub(crate) const fn verdict(&self) -> Verdict {
        match self {
            Self::Copy | Self::Early => Verdict::Ignore,
            Self::Refused(_) | Self::Forged(_) => Verdict::Reject,
        }
    }
}

/// The first-stage gossip validator, with its cache of received items.
#[derive(Debug)]
pub struct Intake {
    chain_id: String,
    initial: Height,
    seen: LruCache<Key, Seen>,
}

impl Intake {
    /// Creates a validator for a chain that starts at `initial`, with a cache of `remember` items.
    #[must_use]
    pub fn new(chain_id: &str, initial: Height, remember: NonZeroUsize) -> Self {
        Self { chain_id: chain_id.to_owned(), initial, seen: LruCache::new(remember) }
    }

    /// Decodes and validates a message. An item that passes stays pending until `settled` is called.
    ///
    /// # Errors
    ///
    /// Returns an error if the message is a duplicate, has a future timestamp, or is invalid.
    pub(crate) fn look(
        &mut self,
        service: Service,
        bytes: &[u8],
        now: Timestamp,
    ) -> Result<(Item, Key), Stopped> {
        match service {
            Service::Headers => {
                let item: P2pSignedHeader = self.decode(bytes)?;
                let key = (service, Hash::of(&item.signed.encode()));
                self.is_new(key)?;
                let valid = item.signed.validate(now).map(|_| ());
                self.check(key, valid, item.signed.header.time, now)?;
                Ok((Item::Header(Arc::new(item)), key))
            }
            Service::Data => {
                let item: P2pData = self.decode(bytes)?;
                let key = (service, item.data.hash());
                self.is_new(key)?;
                let time = item.data.metadata.as_ref().map_or(Timestamp(0), |metadata| metadata.time);
                self.check(key, item.data.validate(now), time, now)?;
                Ok((Item::Data(Arc::new(item)), key))
            }
        }
    }

    fn decode<T: Carried>(&self, bytes: &[u8]) -> Result<T, Stopped> {
        let item = T::decode_item(bytes).map_err(|error| match error {
            WireError::Malformed { .. } if !self.is_forwarded(T::glance(bytes)) => {
                Stopped::Refused(error.to_string())
            }
            error => Stopped::Forged(error.to_string()),
        })?;
        // Chain IDs are case-insensitive, as in go-header, the library that ev-node uses.
        if !item.chain_id().eq_ignore_ascii_case(&self.chain_id) {
            let shown: String = item.chain_id().chars().take(64).collect();
            return Err(Stopped::Refused(format!("it belongs to chain {shown:?}")));
        }
        if item.height() < self.initial {
            let height = item.height();
            let initial = self.initial;
            return Err(Stopped::Refused(format!(
                "height {height} is below the chain's initial height {initial}"
            )));
        }
        Ok(item)
    }

    /// Returns whether ev-node peers forward a message that this node cannot decode. `glance` holds the
    /// fields that ev-node's more lenient decoder reads from the message.
    fn is_forwarded(&self, glance: Option<LenientFields>) -> bool {
        glance.is_some_and(|glance| {
            glance.chain_id.eq_ignore_ascii_case(&self.chain_id)
                && glance.height >= self.initial.0
                && glance.time != 0
                && glance.claimed
        })
    }

    fn is_new(&mut self, key: Key) -> Result<(), Stopped> {
        match self.seen.get(&key) {
            None => Ok(()),
            Some(Seen::Refused) => Err(Stopped::Refused("it was rejected before".to_owned())),
            Some(Seen::Settled(Verdict::Reject)) => Err(Stopped::Forged("it was rejected before".to_owned())),
            Some(Seen::BeingJudged | Seen::Settled(_)) => Err(Stopped::Copy),
        }
    }

    fn check(
        &mut self,
        key: Key,
        valid: Result<(), Invalid>,
        time: Timestamp,
        now: Timestamp,
    ) -> Result<(), Stopped> {
        match valid {
            Err(Invalid::FromTheFuture { .. }) => return Err(Stopped::Early),
            Err(error) if is_basic(&error) => {
                self.seen.put(key, Seen::Refused);
                return Err(Stopped::Refused(error.to_string()));
            }
            Err(error) => {
                self.seen.put(key, Seen::Settled(Verdict::Reject));
                return Err(Stopped::Forged(error.to_string()));
            }
            Ok(()) if time > now.plus(MAX_P2P_DRIFT) => return Err(Stopped::Early),
            Ok(()) => {}
        }
        self.seen.put(key, Seen::BeingJudged);
        Ok(())
    }

    /// Records the verdict on an item. An ignored item is removed from the cache, so it is validated again if
    /// it arrives again.
    pub(crate) fn settled(&mut self, key: Key, verdict: Verdict) {
        match verdict {
            Verdict::Accept | Verdict::Reject => self.seen.put(key, Seen::Settled(verdict)),
            Verdict::Ignore => self.seen.pop(&key),
        };
    }
}

/// Returns whether ev-node detects this error before it forwards a message. At that stage, ev-node checks
/// neither the signer nor the signature.
const fn is_basic(invalid: &Invalid) -> bool {
    matches!(
        invalid,
        Invalid::NoProposer
            | Invalid::Time(_)
            | Invalid::NoMetadata
            | Invalid::NoChain
            | Invalid::NoHeight
            | Invalid::Chain { .. }
    )
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Data, Header, Metadata, SignedHeader, Signer};
    use bytes::Bytes;
    use ed25519_dalek::{Signer as _, SigningKey};

    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000_000_000);

    fn header(chain_id: &str, time: Timestamp, hint: u64) -> P2pSignedHeader {
        let key = SigningKey::from_bytes(&[3; 32]);
        let signer = Signer::ed25519(&key.verifying_key().to_bytes());
        let header = Header {
            height: Height(7),
            time,
            chain_id: chain_id.to_owned(),
            proposer_address: signer.address.clone(),
            ..Header::default()
        };
        let signature = key.sign(&header.encode()).to_bytes();
        let signed = SignedHeader { header, signature: Bytes::copy_from_slice(&signature), signer };
        P2pSignedHeader { signed, da_height_hint: hint }
    }

    fn intake() -> Intake {
        Intake::new("chain", Height(3), NonZeroUsize::new(10).expect("not zero"))
    }

    fn look(intake: &mut Intake, header: &P2pSignedHeader) -> Result<Key, Stopped> {
        intake.look(Service::Headers, &header.encode(), NOW).map(|(_, key)| key)
    }

    #[test]
    fn a_duplicate_is_stopped_regardless_of_its_da_height_hint() {
        let mut intake = intake();
        let key = look(&mut intake, &header("chain", NOW, 0)).expect("it is new");
        assert_eq!(look(&mut intake, &header("chain", NOW, 5)), Err(Stopped::Copy));
        intake.settled(key, Verdict::Accept);
        assert_eq!(look(&mut intake, &header("chain", NOW, 5)), Err(Stopped::Copy));
        intake.settled(key, Verdict::Ignore);
        assert_eq!(look(&mut intake, &header("chain", NOW, 5)), Ok(key), "it is looked at again");
        intake.settled(key, Verdict::Reject);
        assert!(matches!(look(&mut intake, &header("chain", NOW, 0)), Err(Stopped::Forged(_))));
    }

    #[test]
    fn garbage_foreign_chains_and_forged_signatures_are_refused() {
        let mut intake = intake();
        let garbage = intake.look(Service::Headers, b"garbage", NOW);
        assert!(matches!(garbage, Err(Stopped::Refused(_))));
        assert!(matches!(look(&mut intake, &header("other", NOW, 0)), Err(Stopped::Refused(_))));
        let mut forged = header("chain", NOW, 0);
        forged.signed.header.validator_hash = Bytes::from_static(b"forged");
        assert!(matches!(look(&mut intake, &forged), Err(Stopped::Forged(_))));
        let mut stolen = header("chain", NOW, 0);
        stolen.signed.signer.address = Bytes::from_static(&[9; 32]);
        assert!(matches!(look(&mut intake, &stolen), Err(Stopped::Forged(_))));
        let mut nobodys = header("chain", NOW, 0);
        nobodys.signed.header.proposer_address = Bytes::new();
        for _ in 0..2 {
            assert!(matches!(look(&mut intake, &nobodys), Err(Stopped::Refused(_))), "ev-node sees it too");
        }
        let mut padded = header("chain", NOW, 0);
        padded.signed.signer.pub_key = [&padded.signed.signer.pub_key[..], &[0x1a, 0]].concat().into();
        assert!(matches!(look(&mut intake, &padded), Err(Stopped::Forged(_))));
    }

    #[test]
    fn messages_that_go_nodes_accept_are_not_blamed_on_forwarders() {
        let mut intake = intake();
        let whole = header("chain", NOW, 0).encode();
        // Append the DA height hint field with the wrong wire type (bytes). Go's decoder skips such a field.
        let odd = [&whole[..], &[0x22, 2, 1, 1]].concat();
        let refused = intake.look(Service::Headers, &odd, NOW);
        assert!(matches!(refused, Err(Stopped::Forged(_))), "{refused:?}");
        // ev-node would also reject a message that belongs to another chain or is truncated.
        let foreign = [&header("other", NOW, 0).encode()[..], &[0x22, 2, 1, 1]].concat();
        for garbage in [&foreign[..], &odd[..odd.len() - 1]] {
            let refused = intake.look(Service::Headers, garbage, NOW);
            assert!(matches!(refused, Err(Stopped::Refused(_))), "{refused:?}");
        }
    }

    #[test]
    fn a_header_below_the_initial_height_is_refused() {
        let mut intake = intake();
        let mut before = header("chain", NOW, 0);
        before.signed.header.height = Height(2);
        assert!(matches!(look(&mut intake, &before), Err(Stopped::Refused(_))));
    }

    #[test]
    fn a_message_from_the_future_is_ignored_and_may_come_again() {
        let mut intake = intake();
        let early = header("chain", NOW.plus(MAX_P2P_DRIFT).next(), 0);
        assert_eq!(look(&mut intake, &early), Err(Stopped::Early));
        let later = intake.look(Service::Headers, &early.encode(), NOW.next());
        assert!(later.is_ok());
        assert_eq!(look(&mut intake, &header("chain", NOW.plus(MAX_P2P_DRIFT * 10), 0)), Err(Stopped::Early));
    }

    #[test]
    fn data_without_metadata_is_refused() {
        let mut intake = intake();
        let mut data = P2pData::default();
        assert!(matches!(intake.look(Service::Data, &data.encode(), NOW), Err(Stopped::Refused(_))));
        let metadata = Metadata {
            chain_id: "chain".to_owned(),
            height: Height(7),
            time: NOW,
            last_data_hash: Bytes::new(),
        };
        data.data = Data { metadata: Some(metadata), txs: vec![] };
        assert!(intake.look(Service::Data, &data.encode(), NOW).is_ok());
        assert_eq!(intake.look(Service::Data, &data.encode(), NOW).map(|_| ()), Err(Stopped::Copy));
    }
}
