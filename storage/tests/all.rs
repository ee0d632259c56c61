//! Integration tests of the store's public API.
//!
//! All tests share one binary, because each test binary has to link RocksDB.

mod amendments;
mod chain;
mod checkpoint;
mod cluster;
mod common;
mod crash;
mod floor;
mod from_memory;
mod headers;
mod log;
mod opening;
mod openraft_suite;
mod recover;
mod rehearsal;
mod settings;
mod signers;
mod synced;
mod takeover;
mod verdict;
