//! Utilities shared by all parts of the node: exit codes, logging, home directory, genesis and HTTP body
//! limits.
//!
//! This crate depends on no other crate under `node/`.

#![warn(unreachable_pub)]

pub mod body;
pub mod engines;
pub mod exit;
pub mod failpoints;
pub mod genesis;
pub mod grpc;
pub mod home;
pub mod logging;
pub mod memory;
pub mod secrets;
