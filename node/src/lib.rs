//! Baton's command line, and re-exports of everything needed to build a node with a custom app.

pub mod cli;

// Re-export the modules of the node's subcrates under `baton::`.
pub use baton_base::{body, exit, failpoints, genesis, home, logging, memory};
pub use baton_core::{
    app, backup, catch_up, chain_tool, config, disk, doctor, following, import, init, keys, namespaces, plan,
    profile, record, recover, run, start, store_tool, tls_tool, wiring, witness,
};
pub use baton_devtools::{dev_da, devnet, load};
pub use baton_transport::{cluster, inquiry, p2p};
pub use baton_web::{admin, control, explorer, kv_http, metrics, rpc, service, status};

// With these re-exports, an app needs to depend on this crate only.
pub use {baton_actors as actors, baton_messages as messages, baton_storage as storage};

/// Runs the command line with custom apps in addition to the built-in ones, then exits the process.
///
/// Call this first in `main`.
///
/// ```no_run
/// use baton::app::{App, Opened, Site};
/// use baton::exit::ExitError;
/// # use baton_actors::execution::engine::Execution;
/// # fn counter(_: &Site<'_>) -> Result<Opened, ExitError> { unimplemented!() }
///
/// struct Counter;
///
/// impl App for Counter {
///     fn name(&self) -> &'static str {
///         "counter"
///     }
///
///     fn open(&self, site: &Site<'_>) -> Result<Opened, ExitError> {
///         counter(site)
///     }
/// }
///
/// fn main() {
///     baton::run_with(vec![Box::new(Counter)]);
/// }
/// ```
pub fn run_with(apps: Vec<Box<dyn app::App>>) -> ! {
    memory::tune_allocator();
    devnet::die_with_parent();
    failpoints::arm();
    app::register(apps);
    exit::leave(cli::main())
}
