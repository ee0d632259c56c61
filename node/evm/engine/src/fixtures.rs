//! Fixtures for the tests of this crate and of the JSON-RPC server.

#![allow(clippy::unwrap_used, reason = "only tests use this module")]

pub mod ev_tx;
pub mod extensions;
pub mod queue;
#[cfg(test)]
pub(crate) mod voter;
