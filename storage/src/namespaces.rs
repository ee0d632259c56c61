//! Records which DA namespaces a store's chain uses, so that a node can detect when other namespaces are
//! configured.

use std::path::Path;

use baton_messages::codec::encode;
use baton_messages::command::{DaNote, Lane, NoteEntry};
use baton_messages::da_move::PerLane;
use baton_messages::types::{Hash, Height};
use serde::{Deserialize, Serialize};

use crate::backend::{Batch, Family, StoreError};
use crate::follow;
use crate::jobs::Kind;
use crate::records::{Applied, decode, meta};
use crate::rocks::Rocks;
use crate::store::Store;

/// The configured names of a chain's DA namespaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Namespaces {
    /// The namespace of header blobs.
    pub header: String,
    /// The namespace of data blobs.
    pub data: String,
    /// The namespace of forced transactions, if forced inclusion is enabled.
    pub forced: Option<String>,
}

impl Namespaces {
    /// Returns the form in which the log records the namespaces of blocks.
    pub(crate) fn hashes(&self) -> PerLane<Hash> {
        PerLane { header: Hash::of(self.header.as_bytes()), data: Hash::of(self.data.as_bytes()) }
    }

    /// Reads the recorded namespaces of the store at `path`, and the highest block height posted to them.
    ///
    /// The store is opened read-only and may be in use by another process. Returns `None` if no namespaces
    /// are recorded, like [`Store::namespaces`].
    ///
    /// # Errors
    ///
    /// Returns an error if the directory does not hold a readable store.
    pub fn of_store(path: &Path) -> Result<Option<(Self, Height)>, StoreError> {
        let Some(bytes) = Rocks::peek(path, Family::Meta, meta::NAMESPACES)? else { return Ok(None) };
        let applied = match Rocks::peek(path, Family::Meta, meta::APPLIED)? {
            Some(bytes) => decode("applied state", &bytes)?,
            None => Applied::default(),
        };
        Ok(Some((decode("namespaces", &bytes)?, applied.da.headers.max(applied.da.included))))
    }
}

impl Store {
    /// Returns the namespaces that this store was last used with.
    ///
    /// Returns `None` if none are recorded.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn namespaces(&self) -> Result<Option<Namespaces>, StoreError> {
        let found = self.inner.report_err(self.inner.backend.get(Family::Meta, meta::NAMESPACES))?;
        found.map(|bytes| self.inner.report_err(decode("namespaces", &bytes))).transpose()
    }

    /// Durably records the chain's namespaces. The store must not be in use concurrently.
    ///
    /// If the namespace of headers or of data changes, a member keeps those blocks until a leader has recorded the move
    /// and posted them again. A full or light node rereads DA from the genesis DA height.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn use_namespaces(&self, namespaces: &Namespaces) -> Result<(), StoreError> {
        let inner = &*self.inner;
        let before = self.namespaces()?.unwrap_or_else(|| namespaces.clone());
        let moved = [
            (Lane::Header, before.header != namespaces.header),
            (Lane::Data, before.data != namespaces.data),
        ];
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::NAMESPACES, encode(namespaces));
        let (mut record, mut notes, da) = {
            let chain = inner.chain.read();
            (chain.follow.clone(), chain.da_notes.clone(), chain.applied.da)
        };
        let reader = self.reader();
        let recorded =
            reader.da_move().filter(|recorded| recorded.to.namespaces == Some(namespaces.hashes()));
        for (lane, _) in moved.into_iter().filter(|(_, moves)| *moves) {
            let (first, done) =
                (inner.genesis.initial_height, if lane == Lane::Header { da.headers } else { da.data });
            if let Some(record) = &mut record {
                record.cursor = reader.first_da_height()?;
                batch.put(Family::Meta, meta::LEFT_NAMESPACES_AFTER, encode(&da.included));
            } else if let Some(recorded) = &recorded {
                notes.adopt(lane, recorded);
                batch.delete(Family::Meta, meta::LEFT_NAMESPACES);
            } else if done >= first {
                notes.note(&NoteEntry { lane, blocks: (first, done), note: DaNote::Lost });
                if reader.left_namespaces()?.is_none() {
                    batch.put(Family::Meta, meta::LEFT_NAMESPACES, encode(&before));
                }
            }
        }
        if let Some(record) = &record {
            follow::put(&mut batch, record);
        }
        batch.put(Family::Meta, meta::DA_NOTES, encode(&notes));
        inner.jobs.run(Kind::Other, batch, true).await?;
        let mut chain = inner.chain.write();
        chain.follow = record;
        chain.da_notes = notes;
        Ok(())
    }

    /// Durably records that DA lacks this inclusive range of blocks, before a restored node takes the chain over.
    /// [`Writer::follow`](crate::Writer::follow) keeps no notes. The store must not be in use concurrently.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub async fn note_lost_blocks(&self, blocks: (Height, Height)) -> Result<(), StoreError> {
        let inner = &*self.inner;
        let mut notes = inner.chain.read().da_notes.clone();
        for lane in [Lane::Header, Lane::Data] {
            notes.note(&NoteEntry { lane, blocks, note: DaNote::Lost });
        }
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::DA_NOTES, encode(&notes));
        inner.jobs.run(Kind::Other, batch, true).await?;
        inner.chain.write().da_notes = notes;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_namespaces_is_stable() {
        let namespaces = Namespaces { header: "a".into(), data: "b".into(), forced: Some("c".into()) };
        let bytes = encode(&namespaces);
        assert_eq!(bytes, [1, 1, b'a', 1, b'b', 1, 1, b'c']);
        assert_eq!(decode::<Namespaces>("golden", &bytes), Ok(namespaces));
    }
}
