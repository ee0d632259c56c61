//! The roster that a member enforces: the log's, or until then its own first one.

use baton_messages::codec::encode;
use baton_messages::roster::Roster;

use crate::backend::{Batch, Family, StoreError};
use crate::jobs::Kind;
use crate::reader::Reader;
use crate::records::{decode, meta};
use crate::store::Store;

impl Reader {
    /// Returns the roster in force on this member. Its revision is zero if it is not in the log.
    #[must_use]
    pub fn roster(&self) -> Option<Roster> {
        let facts = self.facts();
        if facts.roster.revision > 0 {
            Some(facts.roster.clone())
        } else {
            self.inner.first_roster.get().cloned()
        }
    }
}

impl Store {
    /// Durably records the roster with which a restored sequencer begins at its next start.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn restore_roster(&self, roster: &Roster) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::RESTORED_ROSTER, encode(roster));
        self.inner.jobs.run(Kind::Other, batch, true).await?;
        Ok(())
    }

    /// Sets the roster that is in force until the log has one: that of a restored backup, or else `configured`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the backup's record is damaged.
    pub fn begin_roster(&self, configured: Option<Roster>) -> Result<(), StoreError> {
        let restored = self.inner.backend.get(Family::Meta, meta::RESTORED_ROSTER)?;
        let restored = restored.map(|bytes| decode::<Roster>("restored roster", &bytes)).transpose()?;
        if let Some(mut roster) = restored.or(configured) {
            roster.revision = 0;
            self.inner.first_roster.get_or_init(|| roster);
        }
        Ok(())
    }
}
