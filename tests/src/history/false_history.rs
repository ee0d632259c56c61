//! Peers that serve false chunks, old blocks and receipts to a full node that starts from a snapshot.

use baton_messages::history::HistoryItem;
use baton_messages::snapshot::SnapshotAnswer;
use bytes::Bytes;

use super::History;
use super::draw::SeededRng;
use super::drive::Driver;
use crate::cluster::{forge_body, name};
use crate::moments::{self, Moment, Reply};

/// The end of an Ethereum record without receipts.
const NO_RECEIPTS: [u8; 2] = [0x81, 0xc0];

impl Driver {
    /// Lets aims spoil the members' replies to the full node.
    pub(super) fn let_peers_lie(&self, history: &History) {
        // The node bans a liar, and the other members may be removed. It then needs DA.
        let has_da = history.shape.full.is_some_and(|full| full.sources.da);
        let Some(net) = self.full_faults.net.as_ref().filter(|_| has_da) else { return };
        for index in 0..self.voters {
            let mut rng = SeededRng::new(history.seed ^ 0x6661_6c73_6500 ^ ((index as u64) << 56));
            net.meddle(&name(index), move |_, answer| spoil(answer, &mut rng));
        }
    }
}

fn spoil(mut answer: SnapshotAnswer, rng: &mut SeededRng) -> Option<SnapshotAnswer> {
    let moment = match &answer {
        SnapshotAnswer::Chunk(Some(_)) => Moment::PeerChunkServed,
        SnapshotAnswer::History(items) if !items.is_empty() => Moment::PeerHistoryServed,
        _ => return Some(answer),
    };
    match (moments::reach(moment, None), &mut answer) {
        (Reply::Lost, _) => return None,
        (Reply::Forged, SnapshotAnswer::Chunk(Some(chunk))) => flip(chunk, 0),
        (Reply::Forged, SnapshotAnswer::History(items)) => forge(items, rng),
        _ => {}
    }
    Some(answer)
}

/// Falsifies one part of one item, so that a single check stands between it and the store.
fn forge(items: &mut [HistoryItem], rng: &mut SeededRng) {
    let mut filled = Vec::from_iter(items.iter_mut().filter(|item| !item.record.ends_with(&NO_RECEIPTS)));
    let at = rng.index(filled.len());
    let Some(HistoryItem { record, block }) = filled.get_mut(at).map(|item| &mut **item) else { return };
    match (rng.below(4), block) {
        (0, Some(fetched)) => forge_body(fetched),
        (1, Some(fetched)) => fetched.signature.iter_mut().for_each(|signature| flip(signature, 40)),
        _ => fail_last_receipt(record),
    }
}

/// Marks the last transaction as failed. The receipt of a transfer ends in its status, its gas and no logs.
fn fail_last_receipt(record: &mut Bytes) {
    let mut bytes = record.to_vec();
    match &mut bytes[..] {
        [.., status @ 1, 0x82, _, _, 0xc0] | [.., status @ 1, 0x83, _, _, _, 0xc0] => *status = 0x80,
        _ => return flip(record, 1),
    }
    *record = bytes.into();
}

/// Flips a bit of the byte at this distance from the end.
fn flip(bytes: &mut Bytes, from_end: usize) {
    let mut changed = bytes.to_vec();
    if let Some(byte) = changed.iter_mut().nth_back(from_end) {
        *byte ^= 1;
    }
    *bytes = changed.into();
}
