//! In-memory snapshot storage for simulations. Like real files, the snapshots survive a simulated process
//! crash.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::Height;
use bytes::Bytes;

use super::SnapshotFiles;

type Folder = BTreeMap<String, Bytes>;

/// A set of in-memory snapshot folders. Clones share the same folders.
#[derive(Clone, Debug, Default)]
pub struct MemoryFiles {
    folders: Arc<Mutex<BTreeMap<Height, Folder>>>,
}

impl MemoryFiles {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Height, Folder>> {
        self.folders.lock()
    }

    /// Simulates silent disk corruption by flipping one bit in the file that `pick` selects. Returns the
    /// height of the affected snapshot, or `None` if there are no files.
    pub fn damage(&self, pick: u64) -> Option<Height> {
        let mut folders = self.lock();
        let count: usize = folders.values().map(BTreeMap::len).sum();
        let at = usize::try_from(pick % (count.max(1) as u64)).unwrap_or_default();
        let mut files =
            folders.iter_mut().flat_map(|(height, folder)| folder.values_mut().map(|file| (*height, file)));
        let (height, file) = files.nth(at)?;
        let mut bytes = file.to_vec();
        if let Some(last) = bytes.last_mut() {
            *last ^= 1;
        }
        *file = bytes.into();
        Some(height)
    }
}

impl SnapshotFiles for MemoryFiles {
    fn heights(&self) -> io::Result<Vec<Height>> {
        Ok(self.lock().keys().copied().collect())
    }

    fn read(&self, height: Height, name: &str) -> io::Result<Option<Bytes>> {
        Ok(self.lock().get(&height).and_then(|folder| folder.get(name).cloned()))
    }

    fn write(&self, height: Height, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut folders = self.lock();
        folders.entry(height).or_default().insert(name.to_owned(), Bytes::copy_from_slice(bytes));
        Ok(())
    }

    fn remove(&self, height: Height) -> io::Result<()> {
        self.lock().remove(&height);
        Ok(())
    }
}
