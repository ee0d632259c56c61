//! The registry of engine names that are valid in `engine.kind`.

use std::sync::OnceLock;

use baton_base::engines::KV;

use crate::config::settings::Settings;

type Check = Box<dyn Fn(&Settings) -> Result<(), String> + Send + Sync>;

/// A registered engine other than the built-in key-value app.
pub(crate) struct Known {
    pub(crate) name: &'static str,
    /// The engine's validator for `engine.options`.
    pub(crate) check: Check,
}

static KNOWN: OnceLock<Vec<Known>> = OnceLock::new();

/// Registers the engines. Only the first call has an effect.
pub(crate) fn register(engines: Vec<Known>) {
    // Only tests call this twice, and they pass the same engines.
    let _ = KNOWN.set(engines);
}

/// Returns the valid values of `engine.kind`.
#[must_use]
pub fn names() -> Vec<&'static str> {
    std::iter::once(KV).chain(KNOWN.get().into_iter().flatten().map(|known| known.name)).collect()
}

/// Returns the registered engine with this name, or `None` for the key-value app.
pub(crate) fn find(name: &str) -> Option<&'static Known> {
    KNOWN.get()?.iter().find(|known| known.name == name)
}
