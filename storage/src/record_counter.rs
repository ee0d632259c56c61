//! The highest counter that this member has seen in the cluster's vote record.

use baton_messages::codec::{decode, encode};
use uuid::Uuid;

use crate::backend::{Batch, Family, StoreError};
use crate::jobs::Kind;
use crate::records::meta;
use crate::store::Store;

impl Store {
    /// Returns the saved counter of the record with this identity, or zero if there is none.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the value is damaged.
    pub fn record_counter(&self, identity: Uuid) -> Result<u64, StoreError> {
        let saved = self.inner.backend.get(Family::Meta, meta::RECORD_COUNTER).and_then(|bytes| {
            let saved = bytes.map(|bytes| decode::<(Uuid, u64)>(&bytes)).transpose();
            saved.map_err(|error| {
                StoreError::Corrupt(format!("the vote record's counter is damaged: {error}"))
            })
        });
        Ok(self.inner.report_err(saved)?.filter(|(of, _)| *of == identity).map_or(0, |(_, counter)| counter))
    }

    /// Saves a record's counter in place of any earlier one. The change is durable on return.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn save_record_counter(&self, identity: Uuid, counter: u64) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::RECORD_COUNTER, encode(&(identity, counter)));
        self.inner.jobs.run(Kind::Other, batch, true).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_the_counter_is_stable() {
        let expected = [&[1, 16][..], &[0; 15], &[7, 9]].concat();
        assert_eq!(encode(&(Uuid::from_u128(7), 9_u64)), expected);
    }
}
