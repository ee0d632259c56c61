//! Builds a node's program from Baton's command line and parts of its own.

use baton_base::exit;
use baton_runtime::app::{self, App};
use baton_runtime::hooks::{self, Hooks, OpenDa};
use baton_wiring::wiring::Wiring;

/// Baton's command line, with parts of your own. The default is the `baton` binary.
#[derive(Default)]
#[must_use]
pub struct Program {
    pub(crate) apps: Vec<Box<dyn App>>,
    pub(crate) hooks: Hooks,
}

baton_ports::debug_with!(Program { hooks });

impl Program {
    /// Adds an app, which `engine.kind` selects by its name.
    pub fn with_app(mut self, app: impl App) -> Self {
        self.apps.push(Box::new(app));
        self
    }

    /// Replaces Celestia in every node and command. `da.address` may then be any URL.
    ///
    /// A process may call `open` several times, also for a check. It must not connect or change anything.
    pub fn with_da(mut self, open: OpenDa) -> Self {
        self.hooks.da = Some(open);
        self
    }

    /// Calls `change` at each start of a member, just before its actors start. Full nodes have no such wiring.
    pub fn with_wiring(mut self, change: fn(&mut Wiring)) -> Self {
        self.hooks.wiring = Some(change);
        self
    }

    /// Runs the command line, and then exits the process. Call this first in `main`.
    pub fn run(self) -> ! {
        baton_base::memory::tune_allocator();
        baton_devtools::devnet::die_with_parent();
        baton_base::failpoints::arm();
        app::register(self.apps);
        hooks::register(self.hooks);
        exit::leave(crate::cli::main())
    }
}
