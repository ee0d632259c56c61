//! The DA height below which this member has found no header that its chain lacks.

use baton_messages::codec::{decode, encode};
use baton_messages::types::{DaHeight, Hash};

use crate::backend::{Batch, Family, StoreError};
use crate::jobs::Kind;
use crate::records::meta;
use crate::store::Store;

impl Store {
    /// Returns the saved progress of the search with this id. Progress that cannot be read counts as none.
    #[doc(hidden)]
    #[must_use]
    pub fn da_searched(&self, search: Hash) -> Option<DaHeight> {
        let bytes = self.inner.backend.get(Family::Meta, meta::DA_SEARCHED).ok()??;
        let (saved, next): (Hash, DaHeight) = decode(&bytes).ok()?;
        (saved == search).then_some(next)
    }

    /// Saves a search's progress in place of any earlier one, without a sync.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    #[doc(hidden)]
    pub async fn save_da_searched(&self, search: Hash, next: DaHeight) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::DA_SEARCHED, encode(&(search, next)));
        self.inner.jobs.run(Kind::Other, batch, false).await
    }
}
