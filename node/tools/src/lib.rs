//! The commands that prepare, check and repair a node's home.

#![warn(unreachable_pub)]

pub mod backup;
mod chain_settings;
pub mod chain_tool;
pub mod check;
mod da_probe;
pub mod doctor;
#[cfg(feature = "evm")]
pub mod fork;
mod git;
pub mod import;
pub mod init;
pub mod keys;
pub mod metrics_reference;
mod new_chain;
pub mod plan;
pub mod recover;
pub mod replay;
pub mod signer_service;
pub mod store_tool;
pub mod tls_tool;
