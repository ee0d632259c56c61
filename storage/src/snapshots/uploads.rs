//! Keeps a snapshot while this node uploads it.
//!
//! Unlike a transfer, an upload has a known end and needs no later blocks, so its hold is a guard without a lease.

use baton_messages::sync::MutexGuard;
use baton_messages::types::Height;

use super::Snapshots;

/// A hold on one snapshot. Once it is dropped, the next complete snapshot removes an old one as usual.
#[derive(Debug)]
#[must_use = "the hold ends when it is dropped"]
pub struct UploadHold<'a> {
    snapshots: &'a Snapshots,
    height: Height,
}

impl Snapshots {
    pub(super) fn uploads(&self) -> MutexGuard<'_, Vec<Height>> {
        self.uploads.lock()
    }

    /// Keeps a snapshot however many later ones are completed. Only a shortage of space removes it.
    pub fn hold_for_upload(&self, height: Height) -> UploadHold<'_> {
        self.uploads().push(height);
        UploadHold { snapshots: self, height }
    }
}

impl Drop for UploadHold<'_> {
    fn drop(&mut self) {
        let mut uploads = self.snapshots.uploads();
        // A repair may upload the same snapshot, so only one entry goes.
        if let Some(index) = uploads.iter().position(|height| *height == self.height) {
            uploads.swap_remove(index);
        }
    }
}
