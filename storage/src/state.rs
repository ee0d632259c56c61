//! The format of state snapshots: records from the engine's four column families, packed into chunks.

use std::ops::Bound;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::backend::{Family, StoreError};

/// The chunk format version, stored as the first byte of each chunk.
const FORMAT: u8 = 1;

/// Size of a record's prefix in bytes: family tag, key length and value length.
const FRAME: usize = 9;

/// A key-value pair of the engine's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// One of `Family::ENGINE`.
    pub family: Family,
    pub key: Bytes,
    pub value: Bytes,
}

/// A range of keys in one column family.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// One of `Family::ENGINE`.
    pub family: Family,
    /// The inclusive start of the range.
    pub from: Bytes,
    /// The exclusive end of the range; `None` if unbounded.
    pub to: Option<Bytes>,
}

impl KeyRange {
    /// Returns the range of all keys in a column family.
    #[must_use]
    pub const fn all(family: Family) -> Self {
        Self { family, from: Bytes::new(), to: None }
    }

    /// Returns the bounds in the form that `Backend::scan` takes.
    #[must_use]
    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let to = self.to.as_ref().map_or(Bound::Unbounded, |to| Bound::Excluded(&to[..]));
        (Bound::Included(&self.from), to)
    }
}

/// The data that an engine exports into a state snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateExport {
    /// Key ranges that are copied from the store unchanged, in this order.
    pub ranges: Vec<KeyRange>,
    /// The engine's metadata, written after the ranges.
    ///
    /// These records must be identical on all nodes at the same height. The nodes then produce identical
    /// snapshots, so the chunks of one snapshot can be fetched from different peers.
    pub records: Vec<Record>,
}

impl StateExport {
    /// Returns an export of all of the engine's column families.
    #[must_use]
    pub fn everything() -> Self {
        Self { ranges: Family::ENGINE.map(KeyRange::all).to_vec(), records: vec![] }
    }
}

/// Encodes records into a chunk.
#[derive(Debug)]
pub(crate) struct ChunkWriter {
    bytes: BytesMut,
}

impl ChunkWriter {
    pub(crate) fn new() -> Self {
        Self { bytes: BytesMut::from(&[FORMAT][..]) }
    }

    /// Returns the current size of the chunk in bytes.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.len() <= 1
    }

    pub(crate) fn push(&mut self, family: Family, key: &[u8], value: &[u8]) {
        let length = |bytes: &[u8]| u32::try_from(bytes.len()).expect("no key or value has four gigabytes");
        self.bytes.reserve(FRAME + key.len() + value.len());
        self.bytes.put_u8(tag(family));
        self.bytes.put_u32(length(key));
        self.bytes.put_u32(length(value));
        self.bytes.put_slice(key);
        self.bytes.put_slice(value);
    }

    /// Returns the finished chunk and starts a new one.
    pub(crate) fn take(&mut self) -> Bytes {
        std::mem::replace(self, Self::new()).bytes.freeze()
    }
}

/// Decodes a chunk. The returned keys and values share the chunk's memory.
///
/// # Errors
///
/// Returns `Corrupt` if the chunk is malformed.
pub fn records_in(chunk: &Bytes) -> Result<Vec<Record>, StoreError> {
    let malformed = || StoreError::Corrupt("a chunk of a snapshot is malformed".into());
    let mut rest = chunk.clone();
    if rest.is_empty() || rest.get_u8() != FORMAT {
        return Err(malformed());
    }
    let mut records = vec![];
    while !rest.is_empty() {
        if rest.len() < FRAME {
            return Err(malformed());
        }
        let family = *Family::ENGINE.get(usize::from(rest.get_u8())).ok_or_else(malformed)?;
        let (key, value) = (rest.get_u32() as usize, rest.get_u32() as usize);
        if key.checked_add(value).is_none_or(|both| both > rest.len()) {
            return Err(malformed());
        }
        records.push(Record { family, key: rest.split_to(key), value: rest.split_to(value) });
    }
    Ok(records)
}

/// Returns the byte that identifies an engine column family in chunks and in staging keys.
pub(crate) fn tag(family: Family) -> u8 {
    let place = Family::ENGINE.iter().position(|other| *other == family);
    place.and_then(|place| u8::try_from(place).ok()).expect("a snapshot holds families of the engine only")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk() -> Bytes {
        let mut writer = ChunkWriter::new();
        assert!(writer.is_empty());
        writer.push(Family::KvState, b"k", b"value");
        writer.push(Family::KvMeta, b"", b"");
        writer.take()
    }

    #[test]
    fn a_chunk_has_a_stable_encoding_and_decodes_to_its_records() {
        let chunk = chunk();
        assert_eq!(&chunk[..], b"\x01\0\0\0\0\x01\0\0\0\x05kvalue\x03\0\0\0\0\0\0\0\0");
        let records = records_in(&chunk).expect("it was just written");
        let record = |family, key: &'static [u8], value: &'static [u8]| Record {
            family,
            key: Bytes::from_static(key),
            value: Bytes::from_static(value),
        };
        assert_eq!(records, [record(Family::KvState, b"k", b"value"), record(Family::KvMeta, b"", b"")]);
    }

    #[test]
    fn a_cut_or_altered_chunk_is_an_error_and_no_panic() {
        let chunk = chunk();
        for end in (0..chunk.len()).filter(|end| ![1, 16].contains(end)) {
            assert!(records_in(&chunk.slice(..end)).is_err(), "{end} bytes");
        }
        for at in 0..chunk.len() {
            let mut other = chunk.to_vec();
            other[at] ^= 0xff;
            let _ = records_in(&other.into());
        }
    }
}
