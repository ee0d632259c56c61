//! The protocol between cluster members: wire format, transport, admission, and the state that requests share.
//!
//! This module is the layer below the Raft actor and the messenger, and imports neither. A test in `layering.rs` checks this.
//! `ask` sends requests, and `raft::serve` dispatches them on the receiver.

pub mod admit;
pub(crate) mod ask;
pub(crate) mod awaited;
pub(crate) mod delegate;
pub mod denial;
pub(crate) mod disk_rollback;
pub(crate) mod disk_space;
pub(crate) mod floor;
pub(crate) mod head_parts;
pub mod history;
pub(crate) mod legacy;
pub(crate) mod links;
pub mod liveness;
pub mod metrics;
pub(crate) mod outdated;
pub(crate) mod pledge;
pub(crate) mod process_voter;
pub mod protocol;
pub(crate) mod question;
pub mod recipients;
pub(crate) mod record;
pub mod removal;
pub(crate) mod services;
pub(crate) mod shared;
mod sources;
pub(crate) mod stale_logs;
pub(crate) mod stalls;
pub mod validate;
pub(crate) mod voter;
pub mod wire;

use baton_ports::transport;
pub use record::fence;
