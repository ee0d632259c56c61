//! Integration tests of the `baton` binary and library.
//!
//! They share one test binary, so that the whole node is linked only once.

mod bundle;
mod cli;
mod config;
mod da;
#[cfg(feature = "evm")]
mod defaults;
#[cfg(feature = "kms")]
mod keys;
mod member;
mod plan;
mod unused_settings;
