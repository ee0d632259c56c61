//! Read-only access to the key-value app's state, for its HTTP API.

use std::ops::Bound;
use std::sync::Arc;

use baton_messages::types::Height;
use baton_storage::backend::{Backend, Direction, Family, StoreError};
use bytes::Bytes;

use super::head::Head;

/// A reader of the latest executed state. Any number of clones may read while blocks are executed.
#[derive(Clone)]
pub struct View {
    backend: Arc<dyn Backend>,
}

crate::debug_with!(View {});

/// A listing of the state, possibly truncated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Key-value pairs, sorted by key.
    pub entries: Vec<(Bytes, Bytes)>,
    /// Whether a limit cut the listing short.
    pub truncated: bool,
}

/// Execution totals since genesis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// The last executed height.
    pub height: Height,
    /// Executed blocks.
    pub blocks: u64,
    /// Transactions that took effect.
    pub txs: u64,
}

/// Entries per scan. Kept small because each value may be as large as a block, and a page is loaded before
/// its size is checked.
const PAGE: usize = 8;

impl View {
    /// Creates a view of the state in `backend`.
    #[must_use]
    pub fn new(backend: Arc<dyn Backend>) -> Self {
        Self { backend }
    }

    /// Returns the latest value of a key.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk fails or the data is damaged.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.backend.get(Family::KvState, key)
    }

    /// Lists entries in key order until either limit is reached. The listing is not atomic: if a block is
    /// executed meanwhile, the listing may show only some of that block's changes.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk fails or the data is damaged.
    pub fn all(&self, max_entries: usize, max_bytes: usize) -> Result<Listing, StoreError> {
        let mut listing = Listing::default();
        let mut bytes = 0;
        loop {
            let from = match listing.entries.last() {
                Some((key, _)) => Bound::Excluded(&key[..]),
                None => Bound::Unbounded,
            };
            let page =
                self.backend.scan(Family::KvState, (from, Bound::Unbounded), Direction::Forward, PAGE)?;
            let last = page.len() < PAGE;
            for (key, value) in page {
                bytes += key.len() + value.len();
                if listing.entries.len() == max_entries || bytes > max_bytes {
                    listing.truncated = true;
                    return Ok(listing);
                }
                listing.entries.push((key, value));
            }
            if last {
                return Ok(listing);
            }
        }
    }

    /// Returns the last executed height, or zero before the chain is initialised.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk fails or the data is damaged.
    pub fn height(&self) -> Result<Height, StoreError> {
        Ok(self.stats()?.height)
    }

    /// Returns the execution totals since genesis.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk fails or the data is damaged.
    pub fn stats(&self) -> Result<Stats, StoreError> {
        let head = Head::load(self.backend.as_ref())?;
        Ok(head.map_or_else(Stats::default, |head| Stats {
            height: head.mark.height,
            blocks: head.mark.blocks,
            txs: head.mark.txs,
        }))
    }
}
