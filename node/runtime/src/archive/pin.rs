//! Limits a restored node to the one snapshot that the restore has proven.
//!
//! That node trusts a retired key for snapshots. Without the pin, a thief of that key could replace the snapshot in
//! the bucket between the proof and the download.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use baton_actors::retention::archive::Archive;
use baton_base::exit::ExitError;
use baton_base::home::Home;
use baton_messages::codec;
use baton_messages::snapshot::Manifest;
use baton_messages::types::Hash;
use baton_ports::archive::Objects;
use bytes::Bytes;
use futures::stream::BoxStream;

use crate::backup::{SNAPSHOT_PIN, failed};

/// Hides all other snapshots of `archive` if the home has a [`SNAPSHOT_PIN`].
///
/// # Errors
///
/// Returns an error if that file is unreadable or damaged.
pub fn pinned(archive: Archive, home: &Home) -> Result<Archive, ExitError> {
    let (path, mut id) = (home.root().join(SNAPSHOT_PIN), Hash::default());
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(archive),
        text => text.map_err(failed("read", &path))?,
    };
    hex::decode_to_slice(text.trim(), &mut id.0).map_err(|_| {
        ExitError::config(format!("{} is damaged: restore again into an empty home", path.display()))
    })?;
    Ok(Archive(Arc::new(Pinned { objects: archive.0, id })))
}

#[derive(Debug)]
struct Pinned {
    objects: Arc<dyn Objects>,
    /// The id of the only visible manifest. It covers the block's hash, the state root and every chunk.
    id: Hash,
}

#[async_trait]
impl Objects for Pinned {
    async fn get(&self, name: &str, max_bytes: usize) -> io::Result<Option<Bytes>> {
        Ok(self.objects.get(name, max_bytes).await?.filter(|bytes| {
            !name.ends_with("/manifest")
                || codec::decode::<Manifest>(bytes).is_ok_and(|manifest| manifest.id() == self.id)
        }))
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.objects.put(name, content).await
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.objects.delete(name).await
    }

    fn list(&self, folder: &str) -> BoxStream<'static, io::Result<String>> {
        self.objects.list(folder)
    }
}
