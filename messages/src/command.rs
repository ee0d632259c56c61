//! The entries of the Raft log, and the verdicts that result from applying them.
//!
//! Blocks are stored as log entries. Applying a block is a compare-and-set on the tip, and the resulting
//! verdict is the reply to the proposal (P1, hazard E1). A verdict depends only on the log (P5).

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::amendment::AmendEntry;
use crate::chain::Block;
use crate::control::KeyEntry;
use crate::facts::Fact;
pub use crate::lane::Lane;
use crate::settings::SettingsEntry;
use crate::types::{DaHeight, Hash, Height, Term, Tip, Tx};

/// The proposer's signature over a committed header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderSignature {
    /// The header's height.
    pub height: Height,
    /// The header's hash.
    pub hash: Hash,
    /// Ed25519, 64 bytes.
    pub signature: Bytes,
}

/// The position of the next forced transaction to include (hazards E7, I8). Positions are ordered.
///
/// Forced transactions are read from DA in *epochs*, which are fixed-size ranges of DA heights. All forced
/// transactions below `da_height` have been consumed. A `da_height` of zero always means the start of the
/// chain, even if the genesis sets a higher DA start height.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ForcedPosition {
    /// The first DA height of the epoch being consumed.
    pub da_height: DaHeight,
    /// The number of transactions already consumed from that epoch. `u64::MAX` while forced inclusion is off again.
    pub tx_index: u64,
}

/// A log entry that proposes a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockEntry {
    /// The term of the leader's grant. The entry is refused if it was appended in a different term.
    pub term: Term,
    /// The block. Its body is written to disk only once, when the entry is appended (P4).
    pub block: Arc<Block>,
    /// The signature of the previous block, if known.
    pub tail: Option<HeaderSignature>,
    /// The forced-inclusion position after this block.
    pub forced: ForcedPosition,
}

/// A contiguous range of blocks whose blobs the DA layer has accepted.
///
/// If an earlier entry has recorded the same heights, the blocks were posted again, and have a new DA height.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submitted {
    pub lane: Lane,
    /// The first height. A data range also covers empty blocks, although they have no data blob.
    pub from: Height,
    /// The last height, inclusive.
    pub to: Height,
    /// The DA height that holds the blobs.
    pub da_height: DaHeight,
}

/// A note on blocks that the log has recorded as submitted. No verdict depends on a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoteEntry {
    pub lane: Lane,
    /// The first and the last height.
    pub blocks: (Height, Height),
    pub note: DaNote,
}

/// The content of a [`NoteEntry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DaNote {
    /// The leader is starting to submit the blocks above the entry's range. The value is the current DA
    /// height.
    ///
    /// The submission is pending until the log records the next range in the same lane. A new leader waits
    /// for the outcome of a pending submission (hazard D1).
    Submitting(DaHeight),
    /// Like `Submitting`, but the leader submits the blocks in the entry's range again, because the DA layer
    /// lost them.
    SubmittingAgain(DaHeight),
    /// The DA layer accepted the range but does not hold it. The range must be posted again.
    Lost,
}

/// A change of the shared queue: first the drops, then the additions.
///
/// An entry with additions is a compare-and-set on the tip and the queue. The leader has checked them against exactly
/// that state, for duplicates and for room.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueEntry {
    /// The hash of the last block.
    pub after: Hash,
    /// The number of transactions that earlier entries have added.
    pub added_before: u64,
    /// Transactions that no block will contain, each with the reason.
    pub dropped: Vec<(Hash, String)>,
    /// New transactions, in the order of their admission.
    pub added: Vec<Tx>,
}

/// The newest command version (format of log entries) that this build can apply.
///
/// A new kind of entry, or a new meaning for an existing kind, gets the next number. Such entries are
/// proposed only after [`Command::Activate`] with that number has been applied (hazard A25).
pub const COMMAND_VERSION: u8 = TYPED_VERSION;

/// The command version with which every chain starts.
pub const FIRST_COMMAND_VERSION: u8 = 1;

/// The first command version that tracks the forced-inclusion position. From this version on, each block
/// advances the position or leaves it unchanged, but never moves it backwards.
pub const FORCED_VERSION: u8 = 3;

/// The first command version with a replicated queue, a record of the cluster's settings and consistent reads.
/// Every log reaches it at once, because a leader activates it without the other voters' reports.
pub const SHARED_VERSION: u8 = 4;

/// The first command version with a roster.
pub const ROSTER_VERSION: u8 = 5;

/// The first command version with [`Command::Fact`] and [`Command::Note`].
pub const TYPED_VERSION: u8 = 6;

/// The newest command version that the last release can apply. Activating a newer one finalizes the upgrade (ADR 113).
pub const PREVIOUS_VERSION: u8 = ROSTER_VERSION;

/// Maximum length of the reason in [`Command::Pause`], in bytes.
pub const MAX_PAUSE_REASON: usize = 256;

/// An entry of the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Block(BlockEntry),
    /// A header signature, logged separately because no block follows soon enough to carry it.
    Signature(HeaderSignature),
    /// The DA layer accepted a range of blocks.
    Submitted(Submitted),
    /// Headers and data up to this height are on DA, so these blocks may be finalised.
    Included(Height),
    /// Enables entries up to this command version. The leader proposes it once every voter supports the
    /// version.
    ///
    /// A node that does not support the version stops at this entry and reports the version it needs.
    Activate(u8),
    /// The form of [`Fact::Pause`] in the command versions 2 to 5.
    Pause(Option<String>),
    /// Changes the shared queue. Requires command version 4.
    Queue(QueueEntry),
    /// Replaces the record of the cluster's settings. Requires command version 4.
    Settings(SettingsEntry),
    /// Changes the idempotency keys of operators' commands. Requires command version 4.
    Key(KeyEntry),
    /// Replaces one of the cluster's facts. Requires command version 6.
    Fact(Fact),
    /// Notes an open submission to DA, or lost blocks. Requires command version 6.
    Note(NoteEntry),
    /// Edits the amendments. Requires command version 6.
    Amend(AmendEntry),
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Block(entry) => write!(f, "block {} of term {}", entry.block.height(), entry.term),
            Self::Signature(signature) => write!(f, "signature of {}", signature.height),
            Self::Submitted(Submitted { lane, from, to, da_height }) => {
                write!(f, "{lane} {from}..={to} on DA at {da_height}")
            }
            Self::Included(height) => write!(f, "included {height}"),
            Self::Activate(version) => write!(f, "entries of version {version} from here on"),
            Self::Pause(Some(reason)) => write!(f, "pause: {reason}"),
            Self::Pause(None) => f.write_str("resume"),
            Self::Queue(entry) => {
                write!(f, "queue: {} dropped, {} added", entry.dropped.len(), entry.added.len())
            }
            Self::Settings(entry) => write!(f, "revision {} of the settings", entry.record.revision),
            Self::Key(_) => f.write_str("idempotency key"),
            Self::Fact(fact) => fact.fmt(f),
            Self::Note(NoteEntry { lane, blocks: (from, to), note }) => match note {
                DaNote::Submitting(at) => write!(f, "submitting {lane} after {to}, DA is at {at}"),
                DaNote::SubmittingAgain(at) => {
                    write!(f, "submitting {lane} {from}..={to} again, DA is at {at}")
                }
                DaNote::Lost => write!(f, "{lane} {from}..={to} is not on DA"),
            },
            Self::Amend(entry) => write!(f, "edit of revision {} of the amendments", entry.after),
        }
    }
}

/// The reason why an entry was refused when it was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The block's height does not follow the tip.
    Height,
    /// The block's parent hash is not the hash of the tip.
    Parent,
    /// The block's time is not later than its parent's.
    Time,
    /// The entry was appended in a term other than the term of its grant.
    Term,
    /// The block belongs to another chain.
    Chain,
    /// The block's data does not match its header.
    Data,
    /// A signature, DA range, included height, forced-inclusion position, queue change, settings record, key or fact does not
    /// follow the recorded one, or the entry needs a newer command version.
    /// Also an edit of the amendments, or a block that was built before one.
    OutOfOrder,
}

/// The result of applying an entry. It is the same on every member and never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The block is in the chain, either through this entry or through an earlier one.
    Committed(Tip),
    /// The entry was refused. The second field is the current tip.
    Refused(Refusal, Tip),
    /// An entry other than a block was recorded, or was already known.
    Recorded,
    /// The entry is internal to Raft.
    Internal,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Committed(tip) => write!(f, "committed {tip}"),
            Self::Refused(refusal, tip) => write!(f, "refused ({refusal:?}), the tip is {tip}"),
            Self::Recorded => f.write_str("recorded"),
            Self::Internal => f.write_str("internal"),
        }
    }
}

/// The DA progress recorded in the log. It is part of the applied state and of snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaProgress {
    /// Headers up to this height are on DA.
    pub headers: Height,
    /// Data up to this height is on DA. Empty blocks have no data blob, and count as posted.
    pub data: Height,
    /// The last height recorded by `Command::Included`. Blocks up to this height may be finalised.
    pub included: Height,
    /// The highest DA height of any recorded range.
    pub da_height: DaHeight,
}
