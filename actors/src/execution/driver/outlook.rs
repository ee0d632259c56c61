//! A follower's knowledge of the chain beyond its store. A member needs none, because its log is the chain.

use baton_messages::types::{Height, Timestamp};
use bytes::Bytes;

use crate::support::proofs::Proofs;

/// Number of blocks per notification during a catch-up. Notifications are batched because each one wakes
/// another thread.
const NOTIFY_BATCH: u64 = 32;

/// The end of the chain, as far as received headers show it. A member has the default.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Horizon {
    /// The highest header of the expected key.
    pub(crate) highest: Height,
    /// The highest header of that key, or of the key that is trusted for snapshots.
    pub(crate) trusted: Height,
    pub(crate) is_catching_up: bool,
}

impl Horizon {
    /// Returns whether subscribers are notified of this height.
    pub(crate) const fn should_notify(self, height: Height) -> bool {
        !self.is_catching_up || height.0.is_multiple_of(NOTIFY_BATCH) || height.0 >= self.highest.0
    }
}

/// The nodes that the check of forced inclusion allows to skip blocks with a snapshot.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Skipping {
    Allowed,
    OnlyIfNew,
    Forbidden,
}

/// The needs of a restored sequencer.
#[derive(Clone, Copy, Debug)]
pub struct Restore {
    /// The number of recent blocks that it must store before it produces.
    pub replay_window: u64,
    /// The number of recent blocks that it should execute, if their history cannot be rebuilt later.
    pub executed_blocks: Option<u64>,
    /// Whether peers may supply its snapshot.
    pub trusts_peers: bool,
}

/// The facts from which a follower chooses between blocks and a snapshot.
#[derive(Debug)]
pub(crate) struct Outlook {
    /// [`Horizon::trusted`].
    pub(crate) trusted: Height,
    /// The highest header of any other key.
    pub(crate) claimed: Height,
    /// Whether the node has a block that was made after its start.
    pub(crate) is_live: bool,
    /// Whether no source has the next block.
    pub(crate) is_stranded: bool,
    pub(crate) skipping: Skipping,
    pub(crate) has_archive: bool,
    pub(crate) now: Timestamp,
    /// The address whose signature makes a snapshot trusted.
    pub(crate) snapshot_key: Option<Bytes>,
    /// `None` on a node without peers and archive.
    pub(crate) proofs: Option<Proofs>,
    /// `None` unless this is a restored sequencer, or its drill.
    pub(crate) restore: Option<Restore>,
}
