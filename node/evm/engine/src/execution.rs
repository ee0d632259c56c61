//! Chooses and executes the transactions of a block, with `revm` through `alloy-evm`.

pub mod block;
pub mod build;
pub(crate) mod confirmation;
pub(crate) mod fill;
pub mod filter;
mod keccak;
pub mod machine;
pub(crate) mod outcome;
pub(crate) mod pace;
pub(crate) mod pending_rotations;
pub(crate) mod pool_link;
pub mod receipt;
pub(crate) mod rotations;
pub mod state_change;
pub(crate) mod unpaid;
