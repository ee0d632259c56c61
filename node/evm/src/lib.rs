//! An Ethereum chain inside Baton: the EVM, its persistent state, and the Ethereum JSON-RPC.
//!
//! Blocks are executed by `revm`, through `alloy-evm`. This crate keeps the state, tries, receipts and undo
//! log in the node's store.

pub mod address_index;
pub mod admission;
pub mod block;
pub mod build;
pub mod chain;
pub mod database;
pub mod deposit;
pub mod dev;
pub mod envelope;
pub mod ev_tx;
pub mod execution;
pub mod fees;
mod fill;
pub mod filter;
pub mod genesis;
mod handle;
mod history;
pub mod machine;
mod pace;
pub mod pool;
mod pool_link;
pub mod proof;
pub mod proposer;
mod pruning;
pub mod receipt;
pub mod remote;
pub mod rpc;
mod snapshot;
pub mod state;
pub mod tables;
pub mod trie;
pub mod tx;
mod workers;

pub use chain::{Chain, GenesisError};
#[doc(hidden)]
pub use execution::EvmHandle as Shared;
pub use execution::{Config, Evm, EvmHandle, OpenError, WrongRules};
pub use handle::Clock;

#[cfg(test)]
mod tests;
