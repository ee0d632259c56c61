//! The requests that local actors send to other members, one kind per module.
//!
//! Each module has the Raft actor's handler, which sends the request, and the function that `serve` calls on the
//! receiving member.

pub(super) mod app_calls;
mod compare_settings;
pub(super) mod control;
pub(super) mod da_heads;
pub(super) mod hints;
pub(super) mod history;
pub(super) mod keys;
pub(super) mod pausing;
mod peer_addresses;
pub(super) mod read_index;
pub(super) mod relaying;
mod reporting;
mod reposting;
pub(super) mod snapshots;
pub(super) mod timing;
