//! The core of a node: settings, actor wiring, startup and shutdown, and the commands that work on the files
//! of a stopped node.

pub mod app;
pub mod backup;
pub mod catch_up;
pub mod chain_tool;
pub mod check;
mod clock;
pub mod config;
pub mod disk;
pub mod doctor;
mod engines;
pub mod following;
pub mod import;
pub mod init;
pub mod keys;
pub mod metrics_reference;
pub mod namespaces;
pub mod place;
pub mod plan;
pub mod profile;
pub mod record;
pub mod recover;
pub mod run;
pub mod signer_service;
pub mod start;
pub mod store_tool;
pub mod tls_tool;
pub mod wiring;
pub mod witness;

use baton_base::{exit, failpoints, genesis, home, logging};
use baton_transport::{cluster, p2p};
use baton_web::reports;
use baton_web::{admin, explorer, kv_http, metrics, rpc, status};
use exit::ExitError;

/// Returns the version of this release.
#[must_use]
pub fn version() -> String {
    env!("CARGO_PKG_VERSION").to_owned()
}

/// Builds a single-threaded runtime, for commands that only make a few network requests.
///
/// # Errors
///
/// Returns an error if the operating system cannot provide the runtime's resources.
pub fn this_thread() -> Result<tokio::runtime::Runtime, ExitError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| ExitError::other(format!("cannot start a runtime: {error}")))
}
