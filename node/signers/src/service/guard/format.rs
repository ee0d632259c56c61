//! The guard file: a prefix and a fixed number of slots, which are filled in order. Numbers are big-endian.
//!
//! ```text
//! prefix  magic (8) | version (1) | owner (32) | slots (4) | floor (8) | imported hash or zeros (32) | CRC-32
//! slot    zeros, or two copies of: height (8) | hash (32) | CRC-32
//! ```
//!
//! Only the last used slot can be torn, and its header was then never signed. The second copy keeps a flipped
//! bit in that slot from looking like a torn write.

use baton_messages::types::{Hash, Height};
use bytes::Buf;

use super::History;

const MAGIC: &[u8; 8] = b"BATONSVC";
const VERSION: u8 = 1;
const PREFIX_BYTES: usize = 89;
const RECORD_BYTES: usize = 44;
pub(super) const SLOT_BYTES: usize = 2 * RECORD_BYTES;

/// The reason why a guard file is unusable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Defect {
    #[error("is missing")]
    Missing,
    #[error("was removed or replaced while in use")]
    Replaced,
    #[error("has a damaged prefix")]
    Prefix,
    #[error("has the wrong size")]
    Size,
    #[error("is damaged in slot {0}")]
    Slot(usize),
    #[error("belongs to another key or chain")]
    OtherOwner,
    #[error("has format {0}, which needs a newer version of baton")]
    Newer(u8),
}

/// The decoded file.
#[derive(Debug)]
pub(super) struct Content {
    /// The hash of the key's address and the chain id.
    pub owner: Hash,
    pub history: History,
    pub slots: usize,
    /// Number of slots with a record.
    pub used: usize,
}

/// Returns the position of a slot in the file.
pub(super) const fn offset(slot: usize) -> u64 {
    (PREFIX_BYTES + slot * SLOT_BYTES) as u64
}

pub(super) fn encode_slot(height: Height, hash: Hash) -> Vec<u8> {
    seal(&[&height.0.to_be_bytes(), &hash.0]).repeat(2)
}

pub(super) fn encode(Content { owner, history, slots, .. }: &Content) -> Vec<u8> {
    assert!(history.signed.len() <= *slots, "the history was trimmed");
    let (floor, imported) = (history.floor.0.to_be_bytes(), history.imported.unwrap_or_default());
    let prefix = seal(&[MAGIC, &[VERSION], &owner.0, &(*slots as u32).to_be_bytes(), &floor, &imported.0]);
    let mut bytes = vec![0; offset(*slots) as usize];
    bytes[..PREFIX_BYTES].copy_from_slice(&prefix);
    for (slot, (height, hash)) in bytes[PREFIX_BYTES..].chunks_mut(SLOT_BYTES).zip(&history.signed) {
        slot.copy_from_slice(&encode_slot(*height, *hash));
    }
    bytes
}

pub(super) fn decode(bytes: &[u8], owner: Hash) -> Result<Content, Defect> {
    let (prefix, body) = bytes.split_at_checked(PREFIX_BYTES).ok_or(Defect::Size)?;
    let mut fields = unseal(prefix).and_then(|fields| fields.strip_prefix(MAGIC)).ok_or(Defect::Prefix)?;
    match fields.get_u8() {
        VERSION => {}
        version => return Err(Defect::Newer(version)),
    }
    if get_hash(&mut fields) != owner {
        return Err(Defect::OtherOwner);
    }
    let slots = fields.get_u32() as usize;
    if body.len() != slots * SLOT_BYTES {
        return Err(Defect::Size);
    }
    let mut history = History::above(Height(fields.get_u64()));
    history.imported = Some(get_hash(&mut fields)).filter(|hash| *hash != Hash::default());
    let mut used = 0;
    for mut record in body.chunks(SLOT_BYTES).map_while(|slot| slot.chunks(RECORD_BYTES).find_map(unseal)) {
        if history.signed.insert(Height(record.get_u64()), get_hash(&mut record)).is_some() {
            return Err(Defect::Slot(used));
        }
        used += 1;
    }
    if body.chunks(SLOT_BYTES).skip(used + 1).any(|slot| slot != [0; SLOT_BYTES]) {
        return Err(Defect::Slot(used));
    }
    Ok(Content { owner, history, slots, used })
}

fn get_hash(bytes: &mut &[u8]) -> Hash {
    let mut hash = Hash::default();
    bytes.copy_to_slice(&mut hash.0);
    hash
}

/// Joins fields, and appends their checksum.
fn seal(fields: &[&[u8]]) -> Vec<u8> {
    let mut bytes = fields.concat();
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    bytes
}

/// Returns the fields if their checksum matches.
fn unseal(bytes: &[u8]) -> Option<&[u8]> {
    let (fields, checksum) = bytes.split_last_chunk()?;
    (crc32fast::hash(fields) == u32::from_be_bytes(*checksum)).then_some(fields)
}
