//! The engines of an Ethereum chain inside Baton, and their transaction pool.
//!
//! ```text
//! rules -> state -> execution -> pool -> embedded  the EVM in this process
//!                                     -> remote    an external Ethereum client
//! ```
//!
//! A layer imports only those to its left.

#![warn(unreachable_pub)]

pub mod dev;
pub mod embedded;
pub mod execution;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
pub mod pool;
pub mod remote;
pub mod rules;
pub mod state;
#[cfg(test)]
mod tests;
pub mod workers;

pub use self::embedded::{Config, Evm, EvmHandle, OpenError, WrongRules};
pub use self::rules::chain::{Chain, GenesisError};
pub use self::rules::upcoming::Clock;
