//! Gives every reader of headers the operator's list of wrong state roots.

use baton_messages::wrong_roots::WrongRoots;

use crate::reader::Reader;
use crate::store::Store;

static NONE: WrongRoots = WrongRoots::NONE;

impl Store {
    /// Sets the list until the store is closed. Only the first call has an effect.
    #[must_use]
    pub fn with_wrong_roots(self, wrong_roots: WrongRoots) -> Self {
        self.inner.wrong_roots.get_or_init(|| wrong_roots);
        self
    }
}

impl Reader {
    /// Returns the blocks whose state root in the next header is wrong. Compare an engine's root with a header only
    /// through this list.
    #[must_use]
    pub fn wrong_roots(&self) -> &WrongRoots {
        self.inner.wrong_roots.get().unwrap_or(&NONE)
    }
}
