//! The checkpoint directory, which a node and `baton backup` share.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use tracing::warn;

use crate::exit::ExitError;
use crate::home::Home;
use crate::logging::note;

/// The exclusive right to a home's checkpoint directory, which is removed on drop.
#[derive(Debug)]
pub struct CheckpointLock {
    pub path: PathBuf,
    _data: File,
}

impl CheckpointLock {
    /// Takes the lock, and removes the checkpoint of an interrupted backup.
    pub fn take(files: &Home) -> Result<Self, ExitError> {
        let data = File::open(files.data()).map_err(failed("open", files.data()))?;
        flock(&data, FlockOperation::NonBlockingLockExclusive).map_err(|error| {
            ExitError::retry_later(format!(
                "cannot lock {} ({error}): another backup is running",
                files.data().display()
            ))
        })?;
        let lock = Self { path: files.checkpoint(), _data: data };
        lock.clear()?;
        Ok(lock)
    }

    fn clear(&self) -> Result<(), ExitError> {
        // RocksDB assembles a checkpoint under this name.
        remove(&self.path.with_extension("tmp"))?;
        remove(&self.path)
    }
}

impl Drop for CheckpointLock {
    fn drop(&mut self) {
        if let Err(error) = self.clear() {
            note(&format!("warning: {error}"));
        }
    }
}

/// Removes the checkpoint of an interrupted backup, because it keeps the store's obsolete files on disk.
pub(crate) fn remove_stale_checkpoint(files: &Home) {
    if files.checkpoint().exists()
        && let Err(error) = CheckpointLock::take(files)
    {
        warn!(%error, "keeping the checkpoint of a backup");
    }
}

/// Returns a function that describes a failed operation on `path`.
pub fn failed(action: &'static str, path: &Path) -> impl Fn(io::Error) -> ExitError {
    move |error| ExitError::other(format!("cannot {action} {}: {error}", path.display()))
}

/// Removes a file or a directory, if it exists.
pub fn remove(path: &Path) -> Result<(), ExitError> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(failed("remove", path)),
    }
}
