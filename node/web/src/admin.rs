//! Operator commands for a running node, sent over a Unix socket in its home directory.
//!
//! Each request and each response is one line of JSON. Only the socket's owner can access the socket. The node also
//! checks the client's user ID, as reported by the kernel. The socket gives no user additional power: any user who
//! can connect can already read the key file in the same home.
//!
//! The [control API](crate::control) is a second transport for the same commands. [`call`] is the common entry.

pub mod access;
pub mod amendments;
pub mod answer;
pub mod call;
pub mod checkpoint;
pub mod client;
mod commands;
pub mod diagnostics;
mod fenced;
mod finalize;
pub mod history;
mod idempotency;
pub mod key_proof;
pub mod keys;
pub mod plain;
pub mod problems;
pub mod protocol;
pub mod queue;
mod restoring;
pub mod retention;
pub mod roster;
pub mod routing;
pub mod runbooks;
pub mod show;
pub mod socket;
pub mod status;
#[cfg(test)]
mod tests;
pub(crate) mod tickets;

pub use answer::Links;
pub use socket::{Admin, BindError, Config, Metrics};
