//! Applied additions to the shared queue that are not written yet.
//!
//! They are visible in memory, and are written with the next apply that is not held. They include the applied index, so
//! the stored state is always the result of a prefix of the log. A crash loses them like any unsynced apply, and the
//! entries are applied again (P4).

use std::sync::PoisonError;

use crate::backend::{Backend, Batch, Operation, StoreError};
use crate::store::Inner;

/// Maximum size of the held keys and values in bytes. It limits the delay of the block that is written with them.
const MAX_HELD_BYTES: usize = 256 << 10;

/// The writes of the held applies, in order.
#[derive(Debug, Default)]
pub(crate) struct HeldWrites {
    batch: Batch,
    bytes: usize,
    /// Set when the store closes, so that later applies reach the backend and fail.
    pub(crate) is_closed: bool,
}

impl HeldWrites {
    /// Takes the operations out of `batch` and returns `true`, if there is room for them.
    pub(crate) fn try_hold(&mut self, batch: &mut Batch) -> bool {
        let size = |operation: &Operation| match operation {
            Operation::Put(_, one, other) | Operation::DeleteRange(_, one, other) => one.len() + other.len(),
            Operation::Delete(_, key) => key.len(),
        };
        let bytes = self.bytes + batch.operations.iter().map(size).sum::<usize>();
        if self.is_closed || bytes > MAX_HELD_BYTES {
            return false;
        }
        self.bytes = bytes;
        self.batch.operations.append(&mut batch.operations);
        true
    }

    /// Writes the held operations and then `batch`, atomically.
    ///
    /// An error loses the held operations. The caller must mark the store as failed before it releases the chain lock.
    pub(crate) fn write_with(&mut self, backend: &dyn Backend, mut batch: Batch) -> Result<(), StoreError> {
        self.bytes = 0;
        let mut operations = std::mem::take(&mut self.batch.operations);
        operations.append(&mut batch.operations);
        if operations.is_empty() { Ok(()) } else { backend.write(Batch { operations, ..batch }) }
    }

    /// Writes the held operations without a sync. On success, the stored state equals the state in memory.
    pub(crate) fn flush(&mut self, inner: &Inner) -> Result<(), StoreError> {
        // A failed store may have lost held operations, even if none are left.
        if let Some(trouble) = inner.jobs.trouble() {
            return Err(trouble);
        }
        self.write_with(&*inner.backend, Batch::default()).inspect_err(|error| inner.jobs.report(error))
    }
}

impl Inner {
    /// Takes the chain lock and calls [`HeldWrites::flush`].
    pub(crate) fn flush_held(&self) -> Result<(), StoreError> {
        self.chain_lock.lock().unwrap_or_else(PoisonError::into_inner).flush(self)
    }
}
