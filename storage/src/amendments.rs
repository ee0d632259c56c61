//! The chain's amendments. A member has them from the log, and a full node from its operator.

use std::sync::Arc;

use baton_messages::amendment::{Amendments, Source};

use crate::backend::{Batch, StoreError};
use crate::reader::Reader;
use crate::store::Store;
use crate::writer::put_amendments;

impl Reader {
    /// Returns the chain's amendments.
    #[must_use]
    pub fn amendments(&self) -> Arc<Amendments> {
        self.inner.chain.read().amendments.clone()
    }

    /// Returns [`Reader::amendments`] as a function, for an engine.
    #[must_use]
    pub fn amendment_source(&self) -> Source {
        let reader = self.clone();
        Arc::new(move || reader.amendments())
    }
}

impl Store {
    /// Replaces the amendments of a node without a log by a later revision. Returns whether it was later.
    ///
    /// The write is not synced, but precedes the results of every block that is executed with the amendments.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn adopt_amendments(&self, amendments: Amendments) -> Result<bool, StoreError> {
        let inner = &*self.inner;
        let _lock = inner.chain_lock.lock();
        let (has_log, revision) = {
            let chain = inner.chain.read();
            (chain.applied.log.is_some(), chain.amendments.revision)
        };
        let is_taken_over = inner.taken_over.load(std::sync::atomic::Ordering::Relaxed);
        if has_log || is_taken_over || amendments.revision <= revision {
            return Ok(false);
        }
        if let Some(trouble) = inner.jobs.trouble() {
            return Err(trouble);
        }
        let mut batch = Batch::default();
        put_amendments(&mut batch, &amendments);
        inner.backend.write(batch).inspect_err(|error| inner.jobs.report(error))?;
        inner.chain.write().amendments = Arc::new(amendments);
        Ok(true)
    }
}
