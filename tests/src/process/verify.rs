//! Final checks of a process test. They compare the stores, the DA layer, the guards, the audit logs and the
//! clients' replies.

use std::collections::BTreeMap;
use std::sync::Arc;

use baton_actors::signing::signer::audit::{self, Event};
use baton_base::home::{Home, open_options};
use baton_messages::chain::{Block, DaHeaderEnvelope, SignedData};
use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height, Place, Timestamp};
use baton_ports::signer::FileGuard;
use baton_ports::signer::slot::{Verdict, judge};
use baton_storage::{Reader, Store};

use super::site::Site;
use crate::client::{Ack, Oracle};

/// The amount of data that was checked. Tests use it to confirm that the checks were not vacuous.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Number of blocks in the store.
    pub blocks: u64,
    /// Number of transactions in these blocks.
    pub txs: usize,
    /// Number of transactions acknowledged as at least *accepted*.
    pub acknowledged: usize,
    /// Number of signed heights in the audit logs.
    pub signed: usize,
    /// Number of blobs on DA, including duplicates.
    pub blobs: usize,
    /// The timestamp of every header, in order.
    pub times: Vec<Timestamp>,
}

/// Checks a single node that was stopped with an empty queue and with its blocks on DA:
///
/// - The chain has no gaps.
/// - Every acknowledged transaction is in the chain exactly once.
/// - DA matches the store.
/// - At most one header was signed per height.
/// - The guard is not behind the last signature.
///
/// # Panics
///
/// Panics if a promise is broken.
pub async fn verify(site: &Site) -> Found {
    let on_da = site.on_da().await;
    check_guard(&site.home);
    verify_all(std::slice::from_ref(&site.home), &site.genesis(), &site.oracle, &on_da)
}

/// Like [`verify`], but for all members of a stopped cluster. Does not check the guards.
///
/// The members must have the same block at every common height. Their audit logs together must contain only
/// one header hash per height.
///
/// # Panics
///
/// Panics if a promise is broken.
pub fn verify_all(homes: &[Home], genesis: &Genesis, oracle: &Oracle, on_da: &[Vec<Vec<u8>>; 2]) -> Found {
    let stores: Vec<Store> =
        homes.iter().map(|home| Store::open(open_options(home, genesis)).expect("the store opens")).collect();
    let mut longest: Option<(Reader, BTreeMap<Height, Arc<Block>>)> = None;
    for store in &stores {
        let reader = store.reader();
        let found = blocks(&reader);
        if let Some((_, known)) = &longest {
            for (height, block) in &found {
                let same = known.get(height).is_none_or(|other| other.hash() == block.hash());
                assert!(same, "P1: two blocks are committed at {height}");
            }
        }
        if longest.as_ref().is_none_or(|(_, known)| known.len() < found.len()) {
            longest = Some((reader, found));
        }
    }
    let (reader, blocks) = longest.expect("there is a home");
    let hashes: BTreeMap<Height, Hash> =
        blocks.iter().map(|(height, block)| (*height, block.hash())).collect();

    let mut places: BTreeMap<Hash, Vec<Place>> = BTreeMap::new();
    for (height, block) in &blocks {
        for (index, tx) in (0..).zip(block.txs()) {
            let place = Place { height: *height, index, header_hash: block.hash() };
            places.entry(tx.hash()).or_default().push(place);
        }
    }
    oracle.check(&places);
    let acknowledged = oracle.all().iter().filter(|(_, ack)| *ack != Ack::Unknown).count();

    check_refusals(homes);
    let signed = signed(homes);
    for (height, hash) in &signed {
        assert_eq!(
            hashes.get(height),
            Some(hash),
            "P2: a header was signed at {height} that is not committed"
        );
    }
    check_da(&reader, &blocks, on_da);
    let found = Found {
        blocks: blocks.len() as u64,
        txs: places.len(),
        acknowledged,
        signed: signed.len(),
        blobs: on_da.iter().map(Vec::len).sum(),
        times: blocks.values().map(|block| block.header().time).collect(),
    };
    for store in stores {
        store.close();
    }
    found
}

/// Reads all blocks up to the tip, and checks that each one extends its parent.
fn blocks(reader: &Reader) -> BTreeMap<Height, Arc<Block>> {
    let mut blocks: BTreeMap<Height, Arc<Block>> = BTreeMap::new();
    for height in 1..=reader.tip().height.0 {
        let height = Height(height);
        let block = reader.block(height).expect("readable").expect("P1: heights have no gap");
        assert_eq!(block.height(), height);
        if let Some(parent) = blocks.get(&height.previous()) {
            assert_eq!(block.header().last_header_hash, parent.hash().to_bytes(), "I6: the parent is linked");
            assert!(block.header().time > parent.header().time, "I6: time rises");
        }
        blocks.insert(height, block);
    }
    blocks
}

/// Checks that no signer refused a request. A correct node never causes a refusal.
fn check_refusals(homes: &[Home]) {
    for path in homes.iter().map(Home::audit).filter(|path| path.exists()) {
        for line in audit::read(&path).expect("the record can be read").0 {
            if let Event::Refused { reason, .. } = line.event {
                panic!("the signer refused an honest node: {reason}");
            }
        }
    }
}

/// Returns the signed header hash for each height, from the audit logs of all `homes`.
fn signed(homes: &[Home]) -> BTreeMap<Height, Hash> {
    let records = homes.iter().map(Home::audit).filter(|path| path.exists());
    let lines = records.flat_map(|path| audit::read(&path).expect("the record can be read").0);
    let mut signed = BTreeMap::new();
    for line in lines {
        match line.event {
            Event::Signed { height, hash, .. } | Event::SignedAgain { height, hash } => {
                let before = signed.insert(height, hash);
                assert!(
                    before.is_none_or(|before| before == hash),
                    "I1: two headers of height {height} signed"
                );
            }
            Event::Refused { .. }
            | Event::Noted { .. }
            | Event::GuardCreated { .. }
            | Event::GuardSet { .. }
            | Event::KeyImported { .. }
            | Event::KeyAdded { .. }
            | Event::KeyRetired { .. }
            | Event::KeyExported { .. } => {}
        }
    }
    signed
}

/// Checks that the guard is at or above the highest signed height. This must hold at any time, even directly
/// after a crash.
///
/// # Panics
///
/// Panics if the guard is behind, or if the guard file holds no valid record.
pub fn check_guard(home: &Home) {
    let slots = FileGuard::peek(&home.guard()).expect("the guard can be read");
    let Verdict::Rules { record, .. } = judge(&slots) else {
        panic!("no slot of the guard rules: {slots:?}")
    };
    if let Some((height, hash)) = signed(std::slice::from_ref(home)).last_key_value() {
        assert!(record.height >= *height, "P2: {height} is signed, the guard is at {}", record.height);
        assert!(
            record.height > *height || record.hash == *hash,
            "P2: the guard holds another header of {height}"
        );
    }
}

/// Checks the blobs on DA. Each blob must belong to a block of the chain, and duplicate blobs must be
/// identical. Every block that the store records as included must be on DA.
fn check_da(reader: &Reader, blocks: &BTreeMap<Height, Arc<Block>>, on_da: &[Vec<Vec<u8>>; 2]) {
    let [headers, data] = on_da;
    let mut header_blobs: BTreeMap<Height, &[u8]> = BTreeMap::new();
    for blob in headers {
        let envelope = DaHeaderEnvelope::decode(blob).expect("only envelopes are in the headers' namespace");
        envelope.verify(true).and_then(|_| envelope.signed.verify_signer()).expect("the proposer has signed");
        let header = &envelope.signed.header;
        let block = blocks.get(&header.height).expect("P10: DA holds no height that is not committed");
        assert_eq!(header.hash(), block.hash(), "P7: DA holds another header of {}", header.height);
        let before = header_blobs.insert(header.height, blob);
        assert!(before.is_none_or(|before| before == blob), "P7: two blobs of header {}", header.height);
    }
    let mut data_blobs: BTreeMap<Height, &[u8]> = BTreeMap::new();
    for blob in data {
        let signed = SignedData::decode(blob).expect("only signed data is in the data's namespace");
        let height = signed.data.metadata.as_ref().expect("data names its height").height;
        let block = blocks.get(&height).expect("P10: DA holds no height that is not committed");
        assert_eq!(signed.data, *block.data(), "P7: DA holds other data of {height}");
        let before = data_blobs.insert(height, blob);
        assert!(before.is_none_or(|before| before == blob), "P7: two blobs of data {height}");
    }
    let included = reader.da_progress().included;
    assert!(included > Height(0), "nothing was included");
    for (height, block) in blocks.range(..=included) {
        assert!(header_blobs.contains_key(height), "P7: header {height} is not on DA");
        assert_eq!(data_blobs.contains_key(height), !block.txs().is_empty(), "P7: data of {height} on DA");
    }
}
