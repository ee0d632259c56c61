//! Messages of the archiver, which copies signed blocks and snapshots to an object store.

use actix::Message;
use serde::{Deserialize, Serialize};

use crate::types::Height;

/// Get the archive's progress, as of the archiver's last request to the store.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "ArchiveView")]
pub struct GetArchiveView;

/// The archive as one member sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveView {
    /// The last archived block. `None` until the member has read the archive.
    pub height: Option<Height>,
    /// The age of the oldest block that is not known to be archived.
    pub lag_seconds: u64,
    /// The height of the newest archived snapshot.
    pub snapshot: Option<Height>,
    /// The reason why this member cannot read or write the archive.
    pub trouble: Option<String>,
    /// Time since the last complete check of the whole archive began.
    pub check_age_seconds: Option<u64>,
    /// The lowest and the highest block that the archive has lost. It begins after them.
    pub lost: Option<(Height, Height)>,
}

impl ArchiveView {
    /// Returns the texts of the reason [`Archive`](crate::reason::Kind::Archive).
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let lost = self.lost.map(|(from, to)| {
            format!("the archive has lost blocks from {from} to {to}, and begins after them: put their objects back")
        });
        self.trouble.iter().cloned().chain(lost).collect()
    }
}

/// Prune no block above this height. Sent by the archiver to the keeper.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct LimitPruning(pub Height);
