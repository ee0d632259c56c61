//! The DA network that holds the chain: the log's record, and this node's copy (ADR 66).

use std::path::Path;
use std::sync::PoisonError;

use baton_messages::codec::encode;
use baton_messages::da_network::DA_NETWORK_KEY;
use baton_messages::types::DaHeight;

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
            Some(_) => batch.delete(Family::Meta, meta::DA_SEARCHED),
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
    use super::*;

    #[test]
    fn the_encoding_of_the_da_network_is_stable() {
        assert_eq!(encode(&"mocha-4"), b"\x01\x07mocha-4");
        assert_eq!(&DA_NETWORK_KEY.0, b"baton: the DA network of a chain");
        assert_eq!(
            [meta::DA_NETWORK, meta::DA_DESTINATION],
            ["da_network", "da_destination"].map(str::as_bytes)
        );
    }
}
