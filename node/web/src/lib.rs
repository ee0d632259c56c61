//! A node's external interfaces: the RPC server, status page, metrics, key-value HTTP API and admin socket.

#![warn(unreachable_pub)]

pub mod admin;
pub mod control;
pub mod da_limit;
pub mod deadlines;
pub mod explorer;
pub mod kv_http;
pub mod metrics;
pub mod pool;
pub mod public_status;
pub mod reports;
pub mod rpc;
pub mod service;
pub mod spending;
pub mod status;
pub mod units;
pub mod versions;
