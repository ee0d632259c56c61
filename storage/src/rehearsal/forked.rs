//! The store of a sandbox, which continues another store's chain in memory, and can go back.

use std::path::Path;
use std::sync::Arc;

use baton_messages::amendment::Amendments;

use super::overlay::{Mark, Overlay};
use crate::backend::{Backend, Family};
use crate::chain::Recent;
use crate::jobs::Completion;
use crate::records::{Applied, IdentityRecord, decode, meta};
use crate::rocks::Rocks;
use crate::store::{OpenError, OpenOptions, Store};

/// A store whose writes stay in memory.
pub struct ForkedStore {
    store: Store,
    overlay: Arc<Overlay>,
}

impl std::fmt::Debug for ForkedStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ForkedStore").finish_non_exhaustive()
    }
}

/// A state of a [`ForkedStore`]: its records, blocks and amendments.
#[derive(Clone, Debug)]
pub struct Savepoint {
    mark: Mark,
    applied: Applied,
    amendments: Arc<Amendments>,
}

impl ForkedStore {
    /// Opens a checkpoint or a closed store without changing a file, and applies the rest of its committed log.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is missing, damaged or too new.
    pub fn open(path: &Path) -> Result<Self, OpenError> {
        if !Rocks::exists(path) {
            return Err(OpenError::NotInitialised(path.to_owned()));
        }
        let overlay = Arc::new(Overlay::new(Rocks::open_read_only(path)?));
        let identity = overlay.get(Family::Meta, meta::IDENTITY)?;
        let identity = identity.ok_or_else(|| OpenError::NotInitialised(path.to_owned()))?;
        let IdentityRecord { genesis, .. } = decode("identity", &identity)?;
        let chain_id = genesis.chain_id.clone();
        let options =
            OpenOptions { path: path.to_owned(), chain_id, genesis, completion: Completion::Inline };
        Ok(Self { store: Store::start_checkpoint(overlay.clone(), options, false, None)?, overlay })
    }

    #[must_use]
    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// Replaces the amendments, whether or not the store has a log.
    pub fn set_amendments(&self, amendments: Arc<Amendments>) {
        self.store.inner.chain.write().amendments = amendments;
    }

    /// Returns the present state. The cost does not depend on its size.
    #[must_use]
    pub fn save(&self) -> Savepoint {
        let mark = self.overlay.mark();
        let chain = self.store.inner.chain.read();
        Savepoint { mark, applied: chain.applied, amendments: chain.amendments.clone() }
    }

    /// Goes back to a savepoint, which invalidates all later ones. The backend's generation changes, so that an engine
    /// reloads its state.
    pub fn restore(&self, savepoint: &Savepoint) {
        self.overlay.undo(savepoint.mark);
        let mut chain = self.store.inner.chain.write();
        chain.applied = savepoint.applied;
        chain.amendments = savepoint.amendments.clone();
        chain.recent = Recent::default();
    }
}
