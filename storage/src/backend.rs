//! The interface to the underlying key-value store: column families, atomic batches and one write-ahead log
//! (WAL).

mod bulk;

use std::ops::{Bound, ControlFlow};
use std::path::Path;

use baton_messages::engine::EngineError;
use bytes::Bytes;

pub(crate) use self::bulk::Ingest;
pub use self::bulk::{Bulk, Table};
use crate::stats::Usage;

/// The column families.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// Identity, format version, vote, applied state and other single records.
    Meta,
    /// Raft log entries, without block bodies; key: big-endian index.
    Log,
    /// Block bodies; key: big-endian height, then header hash. Written once, when the log entry is appended.
    Bodies,
    /// Committed headers; key: big-endian height.
    Headers,
    /// Block positions (height, hash, time, term); key: header hash.
    Index,
    /// Header signatures; key: big-endian height.
    Signatures,
    /// DA heights of block ranges; key: lane (header or data), then the big-endian last height of the range.
    DaHeights,
    /// Accepted transactions, local and then shared ones; key: big-endian sequence number.
    Queue,
    /// The key-value engine's current state.
    KvState,
    /// The key-value engine's hash tree.
    KvTree,
    /// The key-value engine's undo log.
    KvUndo,
    /// The key-value engine's position in the chain.
    KvMeta,
}

impl Family {
    /// All column families.
    pub const ALL: [Self; 12] = [
        Self::Meta,
        Self::Log,
        Self::Bodies,
        Self::Headers,
        Self::Index,
        Self::Signatures,
        Self::DaHeights,
        Self::Queue,
        Self::KvState,
        Self::KvTree,
        Self::KvUndo,
        Self::KvMeta,
    ];

    /// The column families that hold the engine's state.
    pub(crate) const ENGINE: [Self; 4] = [Self::KvState, Self::KvTree, Self::KvUndo, Self::KvMeta];

    /// Returns the name of the column family on disk.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Meta => "meta",
            Self::Log => "log",
            Self::Bodies => "bodies",
            Self::Headers => "headers",
            Self::Index => "index",
            Self::Signatures => "signatures",
            Self::DaHeights => "da_heights",
            Self::Queue => "queue",
            Self::KvState => "kv_state",
            Self::KvTree => "kv_tree",
            Self::KvUndo => "kv_undo",
            Self::KvMeta => "kv_meta",
        }
    }
}

/// A set of changes that is written atomically.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// The changes, in order. A later change to a key overrides an earlier one.
    pub operations: Vec<Operation>,
    /// The generation that the backend must still be in, or `None` to skip this check (see
    /// `Backend::generation`).
    ///
    /// Each reopen starts a new generation, and the write then fails. The check is needed because a reopen
    /// may lose unsynced data that the batch was computed from.
    pub only_in: Option<u64>,
}

/// A single change in a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Sets a key.
    Put(Family, Bytes, Bytes),
    /// Removes a key.
    Delete(Family, Bytes),
    /// Removes all keys from the first (inclusive) to the second (exclusive).
    DeleteRange(Family, Bytes, Bytes),
}

impl Batch {
    /// Returns `true` if the batch has no operations.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Sets a key.
    pub fn put(&mut self, family: Family, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.operations.push(Operation::Put(family, key.into(), value.into()));
    }

    /// Removes a key.
    pub fn delete(&mut self, family: Family, key: impl Into<Bytes>) {
        self.operations.push(Operation::Delete(family, key.into()));
    }

    /// Removes the keys in `from..to`.
    pub fn delete_range(&mut self, family: Family, from: impl Into<Bytes>, to: impl Into<Bytes>) {
        self.operations.push(Operation::DeleteRange(family, from.into(), to.into()));
    }
}

/// A failure of the store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The device or file system failed. The caller should reopen the store with backoff (P8).
    #[error("storage i/o: {0}")]
    Io(String),
    /// The store serves no call at present, although its device may be healthy.
    #[error("storage i/o: {0}")]
    Down(Downtime),
    /// The disk is full. Block production must stop until space is available (P9).
    #[error("no space left for the store: {0}")]
    Full(String),
    /// The stored data is inconsistent. The node must exit with code 70 and must not be restarted.
    #[error("the store is damaged: {0}")]
    Corrupt(String),
    /// The log has entries that this version of baton cannot apply. The node must exit with code 70 and be
    /// upgraded.
    #[error("a newer version of baton is required: {0}")]
    Newer(String),
}

impl From<StoreError> for EngineError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Io(_) | StoreError::Down(_) | StoreError::Full(_) => {
                Self::Unavailable(error.to_string())
            }
            StoreError::Corrupt(reason) | StoreError::Newer(reason) => Self::Corrupt(reason),
        }
    }
}

/// A state in which a healthy device serves no call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Downtime {
    /// The store was shut down.
    #[error("the store is closed")]
    Closed,
    /// The backend is being reopened.
    #[error("the store is being reopened after a failure")]
    Reopening,
    /// The batch is of an earlier generation.
    #[error("the store was reopened before this write: retry")]
    Reopened,
}

impl StoreError {
    /// Creates the error for a chain that has activated a command version newer than this binary supports.
    #[must_use]
    pub fn newer(version: u8, known: u8) -> Self {
        Self::Newer(format!(
            "the chain uses log entries of version {version}, this version of baton knows up to {known}: \
             install the newer version on this node"
        ))
    }

    /// Creates the error for a directory that disappeared while its store was open.
    #[must_use]
    pub fn missing(path: &Path) -> Self {
        Self::Io(format!("the files of the store are gone from {}: is its volume mounted?", path.display()))
    }

    /// Creates the error for a reopen that finds a different store or an older copy in the directory. A
    /// different store has another storage UUID, and an older copy has a lower boot counter.
    #[must_use]
    pub fn replaced() -> Self {
        Self::Io("the directory has another store, or an older copy of this one: restore the original".into())
    }

    /// Creates the error for calls made while the backend is being reopened.
    pub(crate) fn reopening() -> Self {
        Self::Down(Downtime::Reopening)
    }

    /// Creates the error for calls made after a clean shutdown.
    pub fn closed() -> Self {
        Self::Down(Downtime::Closed)
    }

    /// Returns `true` if the store was closed on purpose, which is not a device failure.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        *self == Self::Down(Downtime::Closed)
    }

    /// Creates the error for a batch from an earlier generation.
    pub(crate) fn reopened() -> Self {
        Self::Down(Downtime::Reopened)
    }

    /// Returns `true` if a reopen caused the error. The device may be healthy.
    pub(crate) fn is_reopening(&self) -> bool {
        matches!(self, Self::Down(Downtime::Reopening | Downtime::Reopened))
    }
}

/// A function that reads a key of [`Family::Meta`].
pub(crate) type ReadMeta<'a> = dyn Fn(&[u8]) -> Result<Option<Bytes>, StoreError> + 'a;

/// A callback that performs a sync that was delayed (see `Backend::wait_to_sync`).
pub type SyncContinuation = Box<dyn FnOnce() + Send>;

/// Direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Ascending keys.
    Forward,
    /// Descending keys.
    Reverse,
}

/// A callback for each key and value of a range. Returning `Break` ends the iteration.
pub(crate) type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// A point-in-time view of the store, unaffected by later writes.
pub trait View {
    /// Visits the keys of a range in ascending order.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails, the data is corrupt, or the store is closed or reopened during
    /// the iteration.
    fn each(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        visit: &mut Visit<'_>,
    ) -> Result<(), StoreError>;
}

/// A callback that reads from a [`View`].
pub type ReadView<'a> = dyn FnMut(&dyn View) -> Result<(), StoreError> + 'a;

/// A callback that writes a whole state into a staging area.
pub(crate) type FillState<'a> = dyn FnMut(&dyn Backend) -> Result<(), StoreError> + 'a;

/// A key-value store with a single write-ahead log.
///
/// Writes are visible immediately and become durable in WAL order. The writes that survive a crash are a
/// prefix of all writes. That prefix includes every write before the last `sync` (P4).
pub trait Backend: Send + Sync + 'static {
    /// Returns the value of a key.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// Like `get`, but never waits for the device. Returns `None` if the result is not known from memory, if the
    /// value exceeds `max_bytes`, or after an error. The default implementation always returns `None`.
    fn get_from_memory(&self, family: Family, key: &[u8], max_bytes: usize) -> Option<Option<Bytes>> {
        let _ = (family, key, max_bytes);
        None
    }

    /// Returns the first pair of a range, under the conditions of `get_from_memory`.
    fn first_from_memory(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        max_bytes: usize,
    ) -> Option<Option<(Bytes, Bytes)>> {
        let _ = (family, range, max_bytes);
        None
    }

    /// Returns a number that changes no later than a batch becomes visible. It is far cheaper than a read. The default
    /// implementation has none.
    fn version(&self) -> Option<u64> {
        None
    }

    /// Returns the values of several keys, in the order of `keys`. Cheaper than one `get` per key.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    fn get_many(&self, family: Family, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, StoreError> {
        keys.iter().map(|key| self.get(family, key)).collect()
    }

    /// Returns up to `limit` key-value pairs from a range.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError>;

    /// Writes a batch atomically. The batch is visible on return and durable after the next `sync`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails. No part of the batch is visible in that case.
    fn write(&self, batch: Batch) -> Result<(), StoreError>;

    /// Sets a key to a value of many megabytes, without delaying other writes for as long as that takes.
    ///
    /// The value may survive a crash that loses earlier writes. It must have no meaning until a later write refers
    /// to it.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    fn put_large(&self, family: Family, key: Bytes, value: Bytes) -> Result<(), StoreError> {
        self.write(Batch { operations: vec![Operation::Put(family, key, value)], only_in: None })
    }

    /// Returns the files of a staging area. Other backends, and staging areas in memory, have none.
    fn bulk(&self) -> Option<&dyn Bulk> {
        None
    }

    /// Returns the database, if it can adopt table files.
    fn table_files(&self) -> Option<&dyn Ingest> {
        None
    }

    /// Replaces the engine's state with the one that `fill` stages. Returns `false`, without calling `fill`, if this
    /// backend has no staging area with files.
    ///
    /// # Errors
    ///
    /// Returns an error if the device or `fill` fails.
    fn replace_state(&self, fill: &mut FillState<'_>) -> Result<bool, StoreError> {
        let _ = fill;
        Ok(false)
    }

    /// Makes all earlier writes durable with one fsync of the WAL.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails. Unsynced writes may or may not survive in that case.
    fn sync(&self) -> Result<(), StoreError>;

    /// Calls `read` with a point-in-time view of the store.
    ///
    /// Other threads can keep writing. Overwritten values stay on disk until `read` returns.
    ///
    /// # Errors
    ///
    /// Returns an error if the device or `read` fails. The default implementation does not support views and
    /// always fails.
    fn freeze(&self, read: &mut ReadView<'_>) -> Result<(), StoreError> {
        let _ = read;
        Err(StoreError::Io("this store has no views".into()))
    }

    /// Writes a consistent copy of the whole store into the new directory `to`. Other threads can keep writing.
    ///
    /// # Errors
    ///
    /// Returns an error if `to` exists or a device fails. The default implementation always fails.
    fn checkpoint(&self, to: &Path) -> Result<(), StoreError> {
        Err(StoreError::Io(format!("this store cannot be copied to {}", to.display())))
    }

    /// Lets a simulation delay a sync. Called before each sync if storage jobs run on the caller's thread
    /// (`Completion::Inline`).
    ///
    /// `go` performs the sync. To let the sync start now, the backend returns `Some(go)`. To delay the sync,
    /// it returns `None` and calls `go` itself later.
    fn wait_to_sync(&self, go: SyncContinuation) -> Option<SyncContinuation> {
        Some(go)
    }

    /// Returns the database's statistics, without waiting for the device. The default implementation returns zeros.
    fn usage(&self) -> Usage {
        Usage::default()
    }

    /// Closes the backend and waits until its lock is released. All later calls fail.
    fn close(&self) {}

    /// Closes and reopens the existing database after a failure. Never creates a new database.
    ///
    /// Blocks while the WAL is replayed. Meanwhile, other calls to the backend fail instead of waiting. The
    /// data stays inaccessible until `is_ours` has verified the store's identity.
    ///
    /// # Errors
    ///
    /// Returns an error if the device still fails or `is_ours` rejects the database. All calls then fail
    /// until a reopen succeeds.
    fn reopen(&self, is_ours: &dyn Fn(&ReadMeta<'_>) -> Result<(), StoreError>) -> Result<(), StoreError> {
        is_ours(&|key| self.get(Family::Meta, key))
    }

    /// Returns the generation: the number of times the backend has been reopened.
    ///
    /// A reopen may lose unsynced writes, so callers that cache data must check the generation before using
    /// their cache.
    fn generation(&self) -> u64 {
        0
    }
}
