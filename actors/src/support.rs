//! Code that several groups share. It imports none of them.
//!
//! - [`journal`]: the actor that writes audit events to a [`record_file`].
//! - `planner`: chooses how a node catches up.
//! - `proofs`: fetches and verifies single blocks of peers.
//! - [`rules`]: validation of received headers and blocks.
//! - `snapshot_plan`: handles to the node's state snapshots.
//! - `history_pieces`: transfers a large record of an old block in pieces.
//! - `send_window`: bounds the requests in flight to another member.
//! - [`tally`]: counts voters by their settings.
//! - [`log_throttle`], `patience`, `timer`, `blocking`: repeated log lines, timeouts, timers and disk I/O.

pub(crate) mod blocking;
pub(crate) mod history_pieces;
pub mod journal;
pub mod log_throttle;
pub mod patience;
pub mod planner;
pub mod progress;
pub(crate) mod proofs;
pub mod record_file;
pub mod rules;
pub(crate) mod send_window;
pub(crate) mod snapshot_plan;
pub mod tally;
pub(crate) mod timer;

/// The archive's name among a full node's peers.
pub(crate) const ARCHIVE_PEER: &str = "archive";
