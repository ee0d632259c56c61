//! The DA network that holds the chain: the log's record, and this node's copy (ADR 66).

use std::path::Path;
use std::sync::PoisonError;

use baton_messages::codec::encode;
use baton_messages::command::Lane;
use baton_messages::da_network::DA_NETWORK_KEY;
use baton_messages::types::{DaHeight, Height};

use crate::backend::{Batch, Family, StoreError};
use crate::follow;
use crate::jobs::Kind;
use crate::reader::Reader;
use crate::records::{decode, meta};
use crate::rocks::Rocks;
use crate::store::Store;

impl Reader {
    /// Returns the network that the log records.
    #[doc(hidden)]
    #[must_use]
    pub fn logged_da_network(&self) -> Option<String> {
        self.idempotency_keys().get(&DA_NETWORK_KEY).map(|id| String::from_utf8_lossy(id).into_owned())
    }

    /// Returns the log's network, or else this node's copy, which full nodes and restored backups have too.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the copy is damaged.
    #[doc(hidden)]
    pub fn da_network(&self) -> Result<Option<String>, StoreError> {
        self.logged_da_network().map_or_else(|| self.network_at(meta::DA_NETWORK), |id| Ok(Some(id)))
    }

    /// Returns the network to which an operator has allowed the chain to move.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    #[doc(hidden)]
    pub fn da_destination(&self) -> Result<Option<String>, StoreError> {
        self.network_at(meta::DA_DESTINATION)
    }

    /// Returns the lowest DA height that can have a blob of the chain. The genesis' applies only to the first network.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the record is damaged.
    #[doc(hidden)]
    pub fn first_da_height(&self) -> Result<DaHeight, StoreError> {
        Ok(if self.moved_after()?.is_some() { DaHeight(0) } else { self.genesis().da_start_height })
    }

    /// Returns the DA height that the chain is known to have reached on its present network, or zero.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    #[doc(hidden)]
    pub fn last_da_height(&self) -> Result<DaHeight, StoreError> {
        let progress = self.da_progress();
        if self.moved_after()?.is_none() {
            return Ok(progress.da_height);
        }
        // The recorded maximum covers all networks.
        Ok(self.present_header_place(progress.headers)?.unwrap_or_default())
    }

    /// Returns the DA height at which the present network has a block's header, if that is known.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or a record is damaged.
    #[doc(hidden)]
    pub fn present_header_place(&self, height: Height) -> Result<Option<DaHeight>, StoreError> {
        let is_lost =
            self.da_notes(Lane::Header).lost.iter().any(|(from, to)| (*from..=*to).contains(&height));
        if is_lost || self.moved_after()?.is_some_and(|last| height <= last) {
            return Ok(None);
        }
        Ok(self.da_height(Lane::Header, height)?.filter(|place| place.0 > 0))
    }

    fn moved_after(&self) -> Result<Option<Height>, StoreError> {
        let bytes = self.inner.report_err(self.inner.backend.get(Family::Meta, meta::DA_MOVED))?;
        self.inner.report_err(bytes.map(|bytes| decode("DA move", &bytes)).transpose())
    }

    fn network_at(&self, key: &[u8]) -> Result<Option<String>, StoreError> {
        let bytes = self.inner.backend.get(Family::Meta, key);
        self.inner
            .report_err(bytes.and_then(|bytes| bytes.map(|bytes| decode("DA network", &bytes)).transpose()))
    }
}

impl Store {
    /// Reads this node's copy and the allowed destination, if possible, from a store that may be in use.
    #[doc(hidden)]
    #[must_use]
    pub fn peek_da_network(path: &Path) -> Option<(String, Option<String>)> {
        let peek = |key| decode("DA network", &Rocks::peek(path, Family::Meta, key).ok()??).ok();
        Rocks::exists(path).then(|| Some((peek(meta::DA_NETWORK)?, peek(meta::DA_DESTINATION))))?
    }

    /// Durably updates this node's copy. That completes a move to this network.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    #[doc(hidden)]
    pub async fn keep_da_network(&self, id: &str) -> Result<(), StoreError> {
        let (reader, mut batch) = (self.reader(), Batch::default());
        match reader.network_at(meta::DA_NETWORK)? {
            Some(kept) if kept == id => return Ok(()),
            Some(_) => {
                batch.delete(Family::Meta, meta::DA_SEARCHED);
                if reader.follow().is_none() {
                    // A member's log replaces the DA height of every block.
                    batch.put(Family::Meta, meta::DA_MOVED, encode(&Height(0)));
                }
            }
            None => {}
        }
        if reader.da_destination()?.as_deref() == Some(id) {
            batch.delete(Family::Meta, meta::DA_DESTINATION);
        }
        batch.put(Family::Meta, meta::DA_NETWORK, encode(&id));
        self.inner.jobs.run(Kind::Other, batch, true).await
    }

    /// Durably allows the chain to move to this network, where a full node reads from the start. The store must not
    /// be in use concurrently.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    #[doc(hidden)]
    pub async fn allow_da_move(&self, id: &str) -> Result<(), StoreError> {
        let (mut record, mut batch) = (self.reader().follow(), Batch::default());
        if let Some(record) = &mut record {
            record.cursor = DaHeight(0);
            record.strict_from = record.strict_from.and(Some(DaHeight(0)));
            batch.put(Family::Meta, meta::DA_MOVED, encode(&self.reader().da_progress().headers));
            follow::put(&mut batch, record);
        }
        batch.put(Family::Meta, meta::DA_DESTINATION, encode(&id));
        self.inner.jobs.run(Kind::Other, batch, true).await?;
        self.inner.chain.write().unwrap_or_else(PoisonError::into_inner).follow = record;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use uuid::Uuid;

    use super::*;
    use crate::memory::{Disk, options};

    #[test]
    fn the_encoding_of_the_da_network_is_stable() {
        assert_eq!(encode(&"mocha-4"), b"\x01\x07mocha-4");
        assert_eq!(&DA_NETWORK_KEY.0, b"baton: the DA network of a chain");
        assert_eq!(
            [meta::DA_NETWORK, meta::DA_DESTINATION],
            ["da_network", "da_destination"].map(str::as_bytes)
        );
    }

    #[test]
    fn the_start_height_applies_only_to_the_first_network() {
        let store = Store::create_in_memory(&Disk::new(), options("moved"), Uuid::nil()).unwrap();
        for (network, first) in [("mocha-4", 1), ("mocha-5", 0)] {
            block_on(store.keep_da_network(network)).unwrap();
            assert_eq!(store.reader().first_da_height(), Ok(DaHeight(first)));
        }
        assert_eq!(store.inner.backend.get(Family::Meta, b"da_moved").unwrap().unwrap()[..], [1, 0]);
    }
}
