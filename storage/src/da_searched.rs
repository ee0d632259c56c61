//! The DA height below which this member has found no header that its chain lacks.

use baton_messages::codec::{decode, encode};
use baton_messages::types::{DaHeight, Hash};

use crate::backend::{Batch, Family, StoreError};
use crate::jobs::Kind;
use crate::records::meta;
use crate::store::Store;

impl Store {
    /// Returns the saved progress of the search with this id. Progress that cannot be read counts as none.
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
    pub async fn save_da_searched(&self, search: Hash, next: DaHeight) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::DA_SEARCHED, encode(&(search, next)));
        self.inner.jobs.run(Kind::Other, batch, false).await
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use uuid::Uuid;

    use super::*;
    use crate::memory::{Disk, options};

    #[test]
    fn the_key_and_the_encoding_are_stable() {
        let store = Store::create_in_memory(&Disk::new(), options("searched"), Uuid::nil()).unwrap();
        block_on(store.save_da_searched(Hash([7; 32]), DaHeight(300))).unwrap();
        let bytes = store.inner.backend.get(Family::Meta, b"da_searched").unwrap().unwrap();
        assert_eq!(bytes[..], [&[1][..], &[7; 32], &[0xfb, 0x2c, 1]].concat()[..]);
        assert_eq!(store.da_searched(Hash([7; 32])), Some(DaHeight(300)));
        assert_eq!(store.da_searched(Hash([8; 32])), None);
    }
}
