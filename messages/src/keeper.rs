//! Messages to and from the keeper, the actor that fetches missing blocks and prunes old ones.

use actix::{Message, Recipient};

use crate::holds::ImportView;
use crate::types::Height;

/// The state of the syncer, or of the follower.
#[derive(Clone, Debug, Default)]
pub struct SyncState {
    /// The engine's height. `None` until it has been checked against the store.
    pub executed: Option<Height>,
    /// The highest block that the node has seen.
    pub highest: Height,
    pub has_error: bool,
    pub is_busy: bool,
    /// The height of the snapshot that is being imported.
    pub importing: Option<Height>,
    pub import: Option<ImportView>,
    /// The reason why the node cannot catch up.
    pub missing: Option<String>,
}

/// The cause of a [`SyncReport`].
#[derive(Clone, Debug)]
pub enum Occasion {
    /// The sender has started, and takes the keeper's events here.
    Started(Recipient<BackfillEvent>),
    /// The store may lack blocks.
    Gap,
    /// The engine's position was found.
    Located,
    /// More blocks are final.
    Final,
    Interval,
    Shutdown,
}

/// Starts the keeper's work for an occasion. Sent by the syncer or the follower, so that pruning always begins with a
/// current state. Without these reports, the keeper prunes nothing.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct SyncReport(pub Occasion, pub SyncState);

/// The success of the search for a member's missing blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Supply {
    /// Whether no member has served the last request.
    pub members_have_failed: bool,
    /// Whether the next missing block has repeatedly been unavailable.
    pub lacks_source: bool,
}

/// A change of the backfill. Sent by the keeper to the syncer or the follower.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub enum BackfillEvent {
    Supply(Supply),
    /// The store has all blocks again.
    Complete,
    /// The store contradicts the committed chain.
    Corrupt(String),
}
