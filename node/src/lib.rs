//! Baton's command line, and re-exports of everything needed to build a node with a custom app.

#![warn(unreachable_pub)]

mod cli;
mod program;

// With these re-exports, an app needs to depend on this crate only.
pub use baton_base::{exit, home};
pub use baton_ports::da::DaLayer;
pub use baton_runtime::{app, config};
pub use baton_web::explorer;
pub use baton_wiring::wiring;
pub use {baton_actors as actors, baton_messages as messages, baton_storage as storage};

pub use self::program::Program;

/// Runs the command line with custom apps in addition to the built-in ones, then exits the process.
///
/// Call this first in `main`. [`Program`] replaces further parts.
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
    Program { apps, ..Program::default() }.run()
}
