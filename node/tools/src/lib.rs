//! The commands that prepare, check and repair a node's home.

mod advice;
pub mod backup;
pub mod chain_tool;
pub mod check;
mod da_probe;
pub mod doctor;
pub mod import;
pub mod init;
pub mod keys;
pub mod metrics_reference;
pub mod plan;
pub mod recover;
pub mod signer_service;
pub mod store_tool;
pub mod tls_tool;

use baton_base::{exit, failpoints, genesis, home, logging};
use baton_runtime::{app, clock, config, engines, namespaces, place, profile, start, this_thread, version};
use baton_transport::{cluster, p2p};
use baton_web::{admin, kv_http, metrics, rpc};
use baton_wiring::{disk, following, wiring};
