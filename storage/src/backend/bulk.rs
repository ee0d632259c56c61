//! Interfaces that load a large state as table files, past the write-ahead log (ADR 95).

use std::path::PathBuf;

use super::{Family, StoreError};

/// Records in ascending order of their keys.
#[derive(Clone, Debug, Default)]
pub struct Table {
    bytes: Vec<u8>,
    /// The length of each key and of its value.
    lengths: Vec<(usize, usize)>,
}

impl Table {
    /// Appends a record, whose key must be greater than all earlier ones.
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.lengths.push((key.len(), value.len()));
    }

    /// Returns the total size of the keys and values.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Returns `true` if the table has no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.lengths.is_empty()
    }

    /// Returns the keys with their values.
    pub fn records(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = &self.bytes[..];
        self.lengths.iter().map(move |(key, value)| {
            let (record, after) = rest.split_at(key + value);
            rest = after;
            record.split_at(*key)
        })
    }
}

/// The files of a staging area. Several threads may use them at once.
pub trait Bulk: Sync {
    /// Adds records to an engine's column family. They are readable on return, and cannot be changed while staged.
    ///
    /// The table must not be empty, and its key range must not overlap that of another table. A state with tables
    /// must be verified before it replaces the engine's, because a restart completes that replacement.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or is full, or if the keys do not ascend.
    fn add_table(&self, family: Family, table: &Table) -> Result<(), StoreError>;

    /// Appends to a temporary file that is removed with the staging area, and returns the offset of `bytes`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or is full.
    fn spill(&self, bytes: &[u8]) -> Result<u64, StoreError>;

    /// Fills `bytes` from the temporary file.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the file is too short.
    fn read_spilled(&self, offset: u64, bytes: &mut [u8]) -> Result<(), StoreError>;
}

/// A database that can adopt table files.
pub trait Ingest {
    /// Returns the directory for staged tables, which need not exist.
    fn staging_directory(&self) -> PathBuf;

    /// Compacts a column family whose keys were all deleted. Tables that overlap deleted data would enter the top
    /// level, where their number stalls all writes.
    ///
    /// # Errors
    ///
    /// Returns an error if the database is not open.
    fn drop_deleted(&self, family: Family) -> Result<(), StoreError>;

    /// Adds tables durably, and keeps their files.
    ///
    /// # Errors
    ///
    /// Returns an error if a file is missing, the device fails, or the database is no longer in `generation`.
    fn ingest(&self, family: Family, tables: &[PathBuf], generation: u64) -> Result<(), StoreError>;
}
