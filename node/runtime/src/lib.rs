//! A running node: its settings, keys and apps, and its start and stop.

#![warn(unreachable_pub)]

pub mod amendments;
pub mod app;
pub mod archive;
pub mod backup;
pub mod clock;
pub mod config;
pub mod da;
pub mod da_account;
pub mod deadlines;
pub mod diagnostics;
pub mod engines;
mod expiry;
pub mod hooks;
pub mod import;
pub mod init;
pub mod keys;
pub mod namespaces;
pub mod place;
pub mod profile;
pub mod record;
pub mod run;
pub mod start;
mod traces;

use baton_base::exit::ExitError;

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
