//! The functions with which a program built on Baton replaces parts of its nodes. `baton::Program` sets them.

use std::rc::Rc;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use baton_base::exit::ExitError;
use baton_ports::da::DaLayer;
use baton_wiring::wiring::Wiring;

use crate::config::Settings;
use crate::config::value::HAS_OWN_DA;

/// Creates a client of the program's DA layer.
pub type OpenDa = fn(&Settings) -> Result<Rc<dyn DaLayer>, ExitError>;

/// The replacements. `None` keeps the built-in part.
#[derive(Clone, Copy, Debug, Default)]
pub struct Hooks {
    pub da: Option<OpenDa>,
    /// Changes a member's wiring, just before its actors start.
    pub wiring: Option<fn(&mut Wiring)>,
}

static HOOKS: OnceLock<Hooks> = OnceLock::new();

/// Sets the hooks of this process. Only the first call has an effect.
pub fn register(hooks: Hooks) {
    let hooks = HOOKS.get_or_init(|| hooks);
    HAS_OWN_DA.store(hooks.da.is_some(), Ordering::Relaxed);
}

pub(crate) fn registered() -> Hooks {
    HOOKS.get().copied().unwrap_or_default()
}
