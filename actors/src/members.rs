//! Requests between cluster members, including Raft's calls: wire format, admission, replies and transport.
//!
//! Incoming requests are served directly from `shared::ClusterState`, without the Raft actor's mailbox. Local
//! actors send their outgoing requests through the Raft actor, which knows the membership. Each kind of
//! request has its own submodule.

pub mod admit;
mod app_calls;
mod compare_settings;
mod da_heads;
mod deposing;
pub(crate) mod disk_rollback;
pub(crate) mod disk_space;
pub mod head_parts;
pub(crate) mod hints;
pub mod history;
pub(crate) mod joining;
pub mod liveness;
pub mod pausing;
mod peer_addresses;
pub mod read_index;
mod relaying;
pub mod removal;
mod reporting;
mod reposting;
pub(crate) mod serve;
pub(crate) mod settings_record;
pub(crate) mod shared;
mod snapshots;
pub mod transport;
pub mod wire;
