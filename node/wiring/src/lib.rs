//! Connects and starts the actors of a member ([`wiring`]) or of a full or light node ([`following`]).
//!
//! Clock, randomness, disk and network are passed in, so the node and the simulation run the same code.

#![warn(unreachable_pub)]

pub mod catch_up;
pub mod disk;
pub mod following;
pub mod journal;
#[cfg(feature = "evm")]
pub mod mempool;
pub mod options;
pub mod wiring;
pub mod witness;
