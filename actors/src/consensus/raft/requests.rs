//! The requests of local actors that write to the log or read its commit index, one kind per module.

mod archive;
pub(super) mod control;
pub(super) mod da_network;
pub(super) mod floor;
pub(super) mod pausing;
pub(super) mod read_index;
pub(super) mod relaying;
pub(super) mod reposting;
