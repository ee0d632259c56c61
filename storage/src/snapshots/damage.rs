//! Keeps one bad snapshot from affecting the others.
//!
//! A snapshot with bad contents is *set aside*: it is not offered, and pruning does not rely on it. Its files stay until
//! a later snapshot is complete. One that the disk cannot read is only skipped, because the next read may succeed.

use std::io;
use std::sync::atomic::Ordering;

use baton_messages::types::Height;
use tracing::warn;

use super::{SnapshotError, Snapshots};

/// Logs the failure to read one snapshot of several.
pub(super) fn or_skip<T>(height: Height, result: Result<T, SnapshotError>) -> Option<T> {
    result
        .inspect_err(|error| warn!(%error, height = height.0, "skipping a snapshot that cannot be read"))
        .ok()
}

impl Snapshots {
    /// Stops using a snapshot, until its folder is replaced or the node restarts.
    pub fn set_aside(&self, height: Height, reason: &str) {
        let is_new = self.unusable.lock().insert(height);
        if is_new {
            warn!(height = height.0, reason, "a snapshot is unusable: ignoring it");
            self.transfers().forget(height);
            self.demote(height);
        }
    }

    pub(super) fn is_set_aside(&self, height: Height) -> bool {
        self.unusable.lock().contains(&height)
    }

    /// Sets the snapshot aside if `read` has found it damaged.
    pub(super) fn unless_damaged<T>(
        &self,
        height: Height,
        read: Result<Option<T>, SnapshotError>,
    ) -> Result<Option<T>, SnapshotError> {
        let Err(SnapshotError::Wrong { reason, .. }) = &read else { return read };
        self.set_aside(height, reason);
        Ok(None)
    }

    /// Makes the next usable snapshot the newest, if the one at `height` is the newest now.
    pub(super) fn demote(&self, height: Height) {
        if self.newest() != Some(height) {
            return;
        }
        // Without a listing, no snapshot is known to exist.
        let mut older = self.files.heights().unwrap_or_default().into_iter().filter(|other| *other < height);
        let previous = older.rfind(|other| matches!(self.offer(*other), Ok(Some(_)))).unwrap_or_default();
        let _ = self.newest.compare_exchange(height.0, previous.0, Ordering::Relaxed, Ordering::Relaxed);
    }

    pub(super) fn remove_folder(&self, height: Height) -> io::Result<()> {
        self.files.remove(height)?;
        self.unusable.lock().remove(&height);
        Ok(())
    }
}
