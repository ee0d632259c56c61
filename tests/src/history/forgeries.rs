//! Forged data for testing a full node: replies and gossip of hostile peers, and blobs that anyone could post
//! to DA.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::chain::{
    DaHeaderEnvelope, Header, P2pData, P2pSignedHeader, SignedData, SignedHeader, Signer,
};
use baton_messages::da::{Blob, Namespace};
use baton_messages::genesis::Genesis;
use baton_messages::types::{Height, Timestamp, Tx};
use baton_messages::wire::exchange::{HeaderRequest, HeaderResponse};
use baton_messages::wire::p2p::Service;
use baton_ports::key::{Key, data_key};
use baton_ports::p2p::network::AskFailure;
use baton_storage::Reader;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

use crate::key::Keys;
use crate::node::Machine;

/// The misbehaviour of a hostile peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lie {
    /// The peer reports its newest header truthfully. When it serves a range of headers, it alters the last
    /// one but keeps the original signature.
    Forged,
    /// The peer signs altered headers with another key, under the proposer's address.
    OtherKey,
    /// The peer sends real headers, but adds a transaction to the data.
    OtherData,
    /// The peer claims a much longer chain, and serves no ranges.
    Ahead,
    /// The peer sends bytes that cannot be decoded.
    Garbage,
    /// The peer serves the newest header, but no earlier headers.
    Withheld,
    /// The peer never replies.
    Silent,
    /// The peer sends far more items than requested.
    TooMuch,
    /// The peer has a retired key, and signs later headers as if that key were still the proposer.
    RetiredKey,
}

impl Lie {
    /// All kinds of misbehaviour that need no key of the chain.
    pub const ALL: [Self; 8] = [
        Self::Forged,
        Self::OtherKey,
        Self::OtherData,
        Self::Ahead,
        Self::Garbage,
        Self::Withheld,
        Self::Silent,
        Self::TooMuch,
    ];
}

/// Number of blocks by which `Lie::Ahead` overstates the chain.
const AHEAD: u64 = 1_000;
/// Reply delay of a hostile peer. It is shorter than the delay of an honest peer.
const REPLY_DELAY: Duration = Duration::from_millis(1);

/// Builds forgeries from a copy of the real chain. Clones share that copy.
#[derive(Clone)]
pub(super) struct Forger {
    known: Arc<Mutex<ChainCopy>>,
    /// An unrelated machine, whose key signs the forgeries.
    stranger: Machine,
    keys: Arc<Keys>,
}

struct ChainCopy {
    headers: BTreeMap<u64, SignedHeader>,
    data: BTreeMap<u64, P2pData>,
}

impl Forger {
    pub(super) fn new(seed: u64, keys: Arc<Keys>) -> Self {
        let known = ChainCopy { headers: BTreeMap::new(), data: BTreeMap::new() };
        Self { known: Arc::new(Mutex::new(known)), stranger: Machine::new(!seed), keys }
    }

    fn known(&self) -> MutexGuard<'_, ChainCopy> {
        self.known.lock()
    }

    /// Copies the new signed blocks from a member's store.
    pub(super) fn learn(&self, reader: &Reader) {
        let mut known = self.known();
        let next = known.headers.last_key_value().map_or(1, |(height, _)| height + 1);
        for height in (next..=reader.tip().height.0).map(Height) {
            let signed = reader.signed_header(height, &self.keys.proposer_at(height)).ok().flatten();
            let (Some(signed), Ok(Some(block))) = (signed, reader.block(height)) else { continue };
            known.headers.insert(height.0, signed);
            known.data.insert(height.0, P2pData { data: block.data().clone(), da_height_hint: 0 });
        }
    }

    /// Signs a header with the unrelated key, under the proposer's address.
    fn sign(&self, header: Header, signer: &Signer) -> SignedHeader {
        let [payload, _] = header.signature_payloads();
        let signer = Signer { address: signer.address.clone(), ..self.stranger.signer() };
        SignedHeader { header, signature: self.stranger.sign(&payload), signer }
    }

    /// Signs a header as the proposer that was retired before its height, if there is one.
    fn sign_as_retired(&self, header: &Header) -> Option<DaHeaderEnvelope> {
        let key = self.keys.retired_at(header.height)?;
        let signer = Signer::ed25519(&key.public());
        let header = Header { proposer_address: signer.address.clone(), ..header.clone() };
        let signed = SignedHeader { signature: key.sign(&header.encode()).ok()?, header, signer };
        Some(DaHeaderEnvelope { envelope_signature: key.sign(&signed.encode()).ok()?, signed })
    }

    /// Forges headers with retired keys: the next one, the newest one, and the first one of each later key.
    fn retired_headers(&self) -> Vec<DaHeaderEnvelope> {
        let (next, known) = (self.next(Lie::Forged), self.known());
        let first =
            self.keys.plan().rotations.iter().filter_map(|rotation| known.headers.get(&rotation.from));
        let models = next.iter().chain(known.headers.values().next_back()).chain(first);
        models.filter_map(|signed| self.sign_as_retired(&signed.header)).collect()
    }

    /// Forges the next block's data with the data key, which anyone can derive.
    fn data_key_blob(&self, genesis: &Genesis) -> Option<SignedData> {
        let key = self.keys.plan().data_key_from.map(|_| data_key(genesis))?;
        let newest = self.known().data.values().next_back()?.clone();
        let mut data = other_data(Lie::OtherData, &newest).data;
        let metadata = data.metadata.as_mut()?;
        (metadata.height, metadata.last_data_hash) = (metadata.height.next(), newest.data.hash().to_bytes());
        let address = self.keys.proposer_at(metadata.height).address;
        let signer = Signer { address, ..Signer::ed25519(&key.public()) };
        Some(SignedData { signature: key.sign(&data.encode()).ok()?, data, signer })
    }

    /// Returns forged blobs with valid signatures of keys that have no authority.
    pub(super) fn validly_signed_blobs(&self, genesis: &Genesis) -> Vec<Blob> {
        let headers = self.retired_headers().into_iter().map(|envelope| blob("headers", envelope.encode()));
        headers.chain(self.data_key_blob(genesis).map(|signed| blob("data", signed.encode()))).collect()
    }

    /// Returns the header that a hostile peer sends in place of `signed`.
    fn other(&self, lie: Lie, signed: &SignedHeader) -> SignedHeader {
        let later = Timestamp(signed.header.time.0 + 1);
        let header = Header { time: later, ..signed.header.clone() };
        match lie {
            Lie::Forged => SignedHeader { header, ..signed.clone() },
            Lie::OtherKey => self.sign(header, &signed.signer),
            Lie::Ahead => {
                let height = Height(signed.header.height.0 + AHEAD);
                SignedHeader { header: Header { height, ..header }, ..signed.clone() }
            }
            Lie::RetiredKey => {
                self.sign_as_retired(&signed.header).map_or_else(|| signed.clone(), |forged| forged.signed)
            }
            _ => signed.clone(),
        }
    }

    /// Forges a header that extends the newest block.
    fn next(&self, lie: Lie) -> Option<SignedHeader> {
        let known = self.known();
        let (_, newest) = known.headers.last_key_value()?;
        let header = Header {
            height: newest.header.height.next(),
            time: newest.header.time.plus(Duration::from_millis(100)),
            last_header_hash: newest.header.hash().to_bytes(),
            ..newest.header.clone()
        };
        Some(match lie {
            Lie::OtherKey => self.sign(header, &newest.signer),
            _ => SignedHeader { header, ..newest.clone() },
        })
    }

    /// Returns a hostile peer's reply and its delay, or `None` if the peer does not reply.
    pub(super) fn answer(
        &self,
        lie: Lie,
        service: Service,
        request: &HeaderRequest,
    ) -> Option<(Duration, Result<Vec<HeaderResponse>, AskFailure>)> {
        if lie == Lie::Silent {
            return None;
        }
        let known = self.known();
        let newest = known.headers.last_key_value().map_or(0, |(height, _)| *height);
        let (from, amount) = match request {
            // Reply with the real newest header, so that the full node keeps sending requests to this peer. A
            // forged newest header ends those requests.
            HeaderRequest::Head if lie == Lie::Forged => return answer_true(&known, service, newest),
            HeaderRequest::Head => (newest, 1),
            HeaderRequest::Range { .. } if matches!(lie, Lie::Withheld | Lie::Ahead) => {
                return Some((REPLY_DELAY, Ok(vec![HeaderResponse::not_found()])));
            }
            HeaderRequest::Range { from, amount } => (from.0, *amount),
            HeaderRequest::ByHash(_) => return Some((REPLY_DELAY, Ok(vec![HeaderResponse::not_found()]))),
        };
        let amount = if lie == Lie::TooMuch { amount.saturating_mul(3).saturating_add(3) } else { amount };
        let heights = from..from.saturating_add(amount.min(2_000));
        // Only the last header is forged, so that each header in the range still names the hash of the header
        // before it.
        let last = newest.min(heights.end.saturating_sub(1));
        let items: Vec<HeaderResponse> = heights
            .filter_map(|height| {
                let item = match service {
                    _ if lie == Lie::Garbage => vec![0xff; 40],
                    Service::Headers => {
                        let lie = if height == last { lie } else { Lie::Withheld };
                        let signed = self.other(lie, known.headers.get(&height)?);
                        P2pSignedHeader { signed, da_height_hint: 0 }.encode()
                    }
                    Service::Data => other_data(lie, known.data.get(&height)?).encode(),
                };
                Some(HeaderResponse::item(item.into()))
            })
            .collect();
        let items = if items.is_empty() { vec![HeaderResponse::not_found()] } else { items };
        Some((REPLY_DELAY, Ok(items)))
    }

    /// Returns the messages that a hostile peer gossips.
    pub(super) fn gossip(&self, lie: Lie) -> Vec<(Service, Bytes)> {
        let header = |signed| P2pSignedHeader { signed, da_height_hint: 0 }.encode();
        let mut gossip = vec![];
        match lie {
            Lie::OtherKey => {
                let next = self.next(lie);
                gossip.extend(next.map(|signed| (Service::Headers, header(signed))));
                let known = self.known();
                let newest = known.headers.last_key_value();
                gossip.extend(newest.map(|(_, signed)| (Service::Headers, header(self.other(lie, signed)))));
            }
            Lie::Ahead => {
                let known = self.known();
                let newest = known.headers.last_key_value();
                gossip.extend(newest.map(|(_, signed)| (Service::Headers, header(self.other(lie, signed)))));
            }
            Lie::OtherData => {
                let known = self.known();
                let newest = known.data.last_key_value();
                gossip.extend(newest.map(|(_, data)| (Service::Data, other_data(lie, data).encode())));
            }
            Lie::RetiredKey => {
                let forged = self.retired_headers().into_iter();
                gossip.extend(forged.map(|envelope| (Service::Headers, header(envelope.signed))));
            }
            Lie::Garbage => {
                gossip.push((Service::Headers, vec![0xff; 40]));
                gossip.push((Service::Data, vec![0xff; 40]));
            }
            Lie::Forged | Lie::Withheld | Lie::Silent | Lie::TooMuch => {}
        }
        gossip.into_iter().map(|(service, bytes)| (service, bytes.into())).collect()
    }

    /// Returns forged and invalid blobs for the chain's DA namespaces.
    pub(super) fn forged_blobs(&self) -> Vec<Blob> {
        let mut blobs = vec![blob("headers", vec![0xff; 60]), blob("data", vec![0xff; 60])];
        let next = [Lie::Forged, Lie::OtherKey].map(|lie| self.next(lie));
        let known = self.known();
        let newest = known.headers.last_key_value().map(|(_, signed)| self.other(Lie::Forged, signed));
        for signed in next.into_iter().chain([newest]).flatten() {
            let envelope_signature = self.stranger.sign(&signed.encode());
            blobs.push(blob("headers", signed.encode()));
            blobs.push(blob("headers", DaHeaderEnvelope { signed, envelope_signature }.encode()));
        }
        blobs
    }
}

fn blob(namespace: &str, data: Vec<u8>) -> Blob {
    Blob { namespace: Namespace::of(namespace), data: data.into() }
}

/// Returns an honest reply with the newest header or data.
fn answer_true(
    known: &ChainCopy,
    service: Service,
    newest: u64,
) -> Option<(Duration, Result<Vec<HeaderResponse>, AskFailure>)> {
    let item = match service {
        Service::Headers => known
            .headers
            .get(&newest)
            .map(|signed| P2pSignedHeader { signed: signed.clone(), da_height_hint: 0 }.encode()),
        Service::Data => known.data.get(&newest).map(P2pData::encode),
    };
    let answer = item.map_or_else(HeaderResponse::not_found, |item| HeaderResponse::item(item.into()));
    Some((REPLY_DELAY, Ok(vec![answer])))
}

/// Returns the data that a hostile peer sends in place of `data`.
fn other_data(lie: Lie, data: &P2pData) -> P2pData {
    let mut data = data.clone();
    if lie == Lie::OtherData {
        data.data.txs.push(Tx(Bytes::from_static(b"evil=1")));
    }
    data
}
