//! Integration tests of the `baton` binary and library.
//!
//! They share one test binary, because each binary has to link the whole node.

mod cli;
mod config;
mod da;
mod member;
