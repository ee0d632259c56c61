//! The settings that a home takes from its chain, rather than from the built-in values.

use baton_runtime::config::settings::Setting;
use baton_runtime::config::{batching, table};

/// The settings of the pool that all nodes of an Ethereum chain must share.
pub(crate) const POOL: [&str; 2] = [table::ETH_ORDER.name, table::ETH_MIN_TIP.name];

/// Returns whether a value taken from another node can be left unset. One that `init` would look for cannot.
pub(crate) fn is_plain_default(setting: &Setting) -> bool {
    let name = setting.key.name;
    setting.value == setting.key.default_value()
        && !POOL.contains(&name)
        && batching::NEW_CHAIN.iter().all(|(key, _)| *key != name)
}
