//! The transposed header blooms of consecutive blocks, and their storage layout.
//!
//! All keys are in `Family::KvState` and begin with `l` and the section's number. The engine never reads them,
//! snapshots omit them, and the installation of a snapshot deletes them.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use alloy_consensus::{Header, Sealed};
use alloy_primitives::{B256, Bloom};
use alloy_rlp::{RlpDecodable, RlpEncodable};
use baton_evm_engine::state::tables::{self, damaged};
use baton_storage::{Backend, Batch, Direction, Family, StoreError};

/// Number of blocks in a section. It is part of the stored format. Unit tests use short chains.
pub(crate) const SECTION_BLOCKS: u64 = if cfg!(test) { 32 } else { 8_192 };

pub(super) const ROW_BYTES: usize = SECTION_BLOCKS as usize / 8;

/// The row of the blocks that have logs. Each lower row belongs to one bit of the bloom.
pub(super) const ANY_LOG: u16 = 2_048;

/// One bit for each block of a section.
pub(super) type Row = [u8; ROW_BYTES];
pub(super) type Rows = BTreeMap<u16, Row>;

/// The identity of a section, and the set of its rows.
#[derive(Clone, Debug, Default, RlpEncodable, RlpDecodable)]
pub(super) struct Summary {
    pub(super) number: u64,
    /// The hash of the last indexed block, which determines all rows.
    pub(super) last_hash: B256,
    /// The union of the blooms.
    bloom: Bloom,
}

impl Summary {
    pub(super) fn read(backend: &dyn Backend, number: u64) -> Result<Option<Self>, StoreError> {
        let bytes = backend.get(Family::KvState, &key(number))?;
        bytes.map(|bytes| tables::decode("a bloom section", &bytes)).transpose()
    }

    /// Returns whether any block is set in a row.
    pub(super) fn has_row(&self, bit: u16) -> bool {
        match bit {
            ANY_LOG => self.bloom != Bloom::ZERO,
            _ => self.bloom[usize::from(bit / 8)] & (1 << (bit % 8)) != 0,
        }
    }

    pub(super) fn row(&self, backend: &dyn Backend, bit: u16) -> Result<Option<Row>, StoreError> {
        let bytes = backend.get(Family::KvState, &self.row_key(bit))?;
        bytes
            .map(|bytes| Row::try_from(&bytes[..]).map_err(|error| damaged("a bloom row", &error)))
            .transpose()
    }

    /// The key contains the hash, so a reader never combines the rows of two chains.
    fn row_key(&self, bit: u16) -> Vec<u8> {
        [&key(self.number), self.last_hash.as_slice(), &bit.to_be_bytes()].concat()
    }
}

/// A section that is being built.
#[derive(Clone, Debug, Default)]
pub(crate) struct Section {
    pub(super) summary: Summary,
    /// Number of indexed blocks.
    pub(super) blocks: u64,
    /// The rows that are not zero.
    pub(super) rows: Rows,
}

impl Section {
    pub(super) fn new(number: u64) -> Self {
        Self { summary: Summary { number, ..Summary::default() }, ..Self::default() }
    }

    /// Returns the blocks that are not indexed yet.
    pub(super) const fn missing(&self) -> Range<u64> {
        let first = self.summary.number * SECTION_BLOCKS;
        first + self.blocks..first + SECTION_BLOCKS
    }

    /// Adds the first missing block.
    pub(super) fn push(&mut self, header: &Sealed<Header>) {
        if header.logs_bloom != Bloom::ZERO {
            for bit in set_bits(&header.logs_bloom).chain([ANY_LOG]) {
                set(self.rows.entry(bit).or_insert_with(|| [0; ROW_BYTES]), self.blocks);
            }
            self.summary.bloom |= header.logs_bloom;
        }
        self.summary.last_hash = header.hash();
        self.blocks += 1;
    }

    /// Stores a full section in place of any other with its number.
    pub(super) fn store(&self, backend: &dyn Backend, batch: &mut Batch) -> Result<(), StoreError> {
        let number = self.summary.number;
        delete(backend, batch, number..number + 1)?;
        batch.put(Family::KvState, key(number), tables::encode(&self.summary));
        for (bit, row) in &self.rows {
            batch.put(Family::KvState, self.summary.row_key(*bit), row.to_vec());
        }
        Ok(())
    }
}

/// Deletes stored sections. Adds nothing to `batch` if there are none, because range tombstones slow down reads.
pub(super) fn delete(
    backend: &dyn Backend,
    batch: &mut Batch,
    numbers: Range<u64>,
) -> Result<(), StoreError> {
    let (from, to) = (key(numbers.start), key(numbers.end));
    let range = (Bound::Included(&from[..]), Bound::Excluded(&to[..]));
    if !backend.scan(Family::KvState, range, Direction::Forward, 1)?.is_empty() {
        batch.delete_range(Family::KvState, from, to);
    }
    Ok(())
}

fn key(number: u64) -> Vec<u8> {
    [&b"l"[..], &number.to_be_bytes()].concat()
}

/// Lists the bits that are set in a bloom.
pub(super) fn set_bits(bloom: &Bloom) -> impl Iterator<Item = u16> {
    let bytes = (0..).zip(bloom.iter()).filter(|(_, byte)| **byte != 0);
    bytes.flat_map(|(index, byte)| {
        (0..8).filter(move |bit| byte & (1 << bit) != 0).map(move |bit| index * 8 + bit)
    })
}

pub(super) const fn set(row: &mut Row, offset: u64) {
    row[offset as usize / 8] |= 1 << (offset % 8);
}

/// Returns the first set bit from `offset` on, or `SECTION_BLOCKS` if there is none.
pub(super) fn next_set(row: &Row, mut offset: u64) -> u64 {
    while let Some(byte) = row.get(offset as usize / 8) {
        match byte >> (offset % 8) {
            0 => offset = (offset | 7) + 1,
            rest => return offset + u64::from(rest.trailing_zeros()),
        }
    }
    SECTION_BLOCKS
}
