//! Serves chunks to other nodes, and keeps a snapshot while a transfer holds it.
//!
//! The rules are in [`Transfers`]. A held snapshot has a non-empty file `held`, so that the hold survives a restart.

use std::io;
use std::time::Duration;

use baton_messages::holds::{Receiver, Transfers};
use baton_messages::snapshot::Offer;
use baton_messages::sync::MutexGuard;
use baton_messages::types::{Hash, Height};
use bytes::Bytes;
use tracing::{debug, info};

use super::{NEXT, SnapshotError, Snapshots};

const HELD: &str = "held";

impl Snapshots {
    pub(super) fn transfers(&self) -> MutexGuard<'_, Transfers> {
        self.transfers.lock()
    }

    /// Continues the hold that a complete snapshot had when the node stopped.
    pub(super) fn restore_transfer(&self, height: Height) -> io::Result<()> {
        if self.files.read(height, HELD)?.is_some_and(|mark| !mark.is_empty()) {
            self.transfers().restore(height);
        }
        Ok(())
    }

    /// Stores whether a snapshot is held. A failure affects only the first minutes after a restart.
    fn mark(&self, height: Height, is_held: bool) {
        let mark: &[u8] = if is_held { b"1" } else { b"" };
        if let Err(error) = self.files.write(height, HELD, mark) {
            debug!(%error, height = height.0, "cannot store the hold on a snapshot");
        }
    }

    /// Returns at most `limit` of the [`offers`](Self::offers) for another node. The newest and the held snapshots
    /// have priority, so that an interrupted download finds its snapshot again.
    ///
    /// # Errors
    ///
    /// Returns an error if the files cannot be read.
    pub fn serve_offers(&self, from: Height, limit: usize) -> Result<Vec<Offer>, SnapshotError> {
        let mut offers = self.offers(from)?;
        let held = self.held_by_transfers();
        while offers.len() > limit {
            let unheld = offers.iter().rposition(|offer| !held.contains(&offer.manifest.height));
            // Among held snapshots, the oldest has the longest transfer.
            let index = unheld.filter(|index| *index > 0).unwrap_or(1);
            offers.remove(index.min(offers.len() - 1));
        }
        Ok(offers)
    }

    /// Reads a chunk for another node, like [`chunk`](Self::chunk). Any request for a complete snapshot holds it. A
    /// damaged snapshot is removed.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be read.
    pub fn serve_chunk(
        &self,
        receiver: Receiver,
        height: Height,
        index: u32,
        hash: Hash,
    ) -> io::Result<Option<Bytes>> {
        let is_renewed = self.transfers().renew(height, receiver);
        if !is_renewed && self.files.read(height, NEXT)?.is_some() {
            let has_begun = self.transfers().begin(height, receiver);
            if has_begun {
                info!(
                    height = height.0,
                    ?receiver,
                    "another node is fetching a snapshot: keeping it and the later blocks"
                );
                self.mark(height, true);
            }
        }
        self.checked_chunk(height, index, hash)
    }

    /// Returns the snapshots that transfers hold, in ascending order.
    #[must_use]
    pub fn held_by_transfers(&self) -> Vec<Height> {
        self.transfers().held().into_iter().collect()
    }

    /// Advances the time of all transfers. Returns the snapshots whose hold has ended, for
    /// [`release`](Self::release).
    #[must_use]
    pub fn advance_transfers(&self, time: Duration, min_lease: Duration) -> Vec<Height> {
        self.transfers().advance(time, min_lease)
    }

    /// Records the end of holds, and removes the snapshots that only they have kept.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshots cannot be listed or removed.
    pub fn release(&self, ended: &[Height]) -> Result<(), SnapshotError> {
        self.remove_old()?;
        for height in ended.iter().copied() {
            info!(height = height.0, "no transfer holds a snapshot any longer");
            if self.files.read(height, NEXT)?.is_some() {
                self.mark(height, self.held_by_transfers().contains(&height));
            }
        }
        Ok(())
    }
}
