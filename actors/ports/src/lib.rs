//! The interfaces between Baton's actors and the outside world.
//!
//! Engines, transports, signers and servers depend on this crate, never on the actors, so a change in an actor does
//! not rebuild them. `baton-actors` re-exports these items beside the actors that use them.

#![warn(unreachable_pub)]

pub mod address;
pub mod archive;
pub mod backoff;
pub mod barrier;
pub mod build;
pub mod da;
pub mod da_cost;
mod debug;
pub mod dial;
pub mod engine;
pub mod files;
pub mod gathering;
pub mod health;
pub mod http;
pub mod journal;
pub mod jsonrpc;
pub mod key;
pub mod listen;
pub mod metrics;
pub mod p2p;
pub mod serde_formats;
pub mod signer;
pub mod spans;
pub mod tls;
pub mod transport;
pub mod vote_store;
pub mod world;
