//! The registry of engine names that are valid in `engine.kind`, and the record of a store's engine.

use std::sync::OnceLock;

use baton_base::engines::KV;
use baton_storage::StoreError;
use bytes::Bytes;

use crate::config::settings::Settings;

/// Store key for the name of the app that owns the state. The key-value app does not write this key.
pub(crate) const OWNER: &[u8] = b"app";

/// Store key for the key-value app's last executed block.
const KV_HEAD: &[u8] = b"head";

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

/// Returns the name of the engine whose state a store holds, if any. `read` reads a key of `Family::KvMeta`.
///
/// # Errors
///
/// Returns the error of `read`.
pub(crate) fn owner(
    read: impl Fn(&[u8]) -> Result<Option<Bytes>, StoreError>,
) -> Result<Option<String>, StoreError> {
    Ok(match read(OWNER)? {
        Some(owner) => Some(String::from_utf8_lossy(&owner).into_owned()),
        None => read(KV_HEAD)?.map(|_| KV.to_owned()),
    })
}
