//! Operator commands for a running node, sent over a Unix socket in its home directory.
//!
//! Each request and each response is one line of JSON. No TCP port accepts commands. Only the socket's owner
//! can access the socket. The node also checks the client's user ID, as reported by the kernel. The socket
//! gives no user additional power: any user who can connect can already read the key file in the same home.

pub mod answer;
pub mod checkpoint;
pub mod client;
pub mod history;
pub mod protocol;
pub mod queue;
pub mod show;
pub mod socket;
pub mod status;
#[cfg(test)]
mod tests;

pub use answer::Links;
pub use socket::{Admin, BindError, Config, Metrics};
