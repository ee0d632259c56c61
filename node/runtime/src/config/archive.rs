//! `node.archive`, which overrides the settings that limit a node's history.

use crate::config::key::TypedKey;
use crate::config::settings::{Settings, contradiction};
use crate::config::{ConfigError, table};

/// The settings that are zero on an archive node. A snapshot has no earlier states, so such a node takes none.
const LIMITS: [TypedKey<u64>; 3] =
    [table::NODE_KEEP_BLOCKS, table::ETH_KEEP_STATES, table::SNAPSHOT_JOIN_BLOCKS];

impl Settings {
    /// Returns the effective value of a setting that limits the node's history.
    #[must_use]
    pub fn history_limit(&self, key: TypedKey<u64>) -> u64 {
        if self.value(table::NODE_ARCHIVE) { 0 } else { self.value(key) }
    }
}

/// Refuses settings that contradict `node.archive`. Default values do not, because `baton init` writes them.
pub(super) fn check(settings: &Settings) -> Result<(), ConfigError> {
    if !settings.value(table::NODE_ARCHIVE) {
        return Ok(());
    }
    let is_limited = |key: &TypedKey<u64>| {
        let setting = settings.setting(*key);
        settings.value(*key) != 0 && setting.value != setting.key.default_value()
    };
    if let Some(key) = LIMITS.into_iter().find(is_limited) {
        let rule = "an archive node executes every block and removes nothing";
        return Err(contradiction(settings, table::NODE_ARCHIVE, key, rule));
    }
    match [table::NODE_LIGHT, table::RAFT_WITNESS].into_iter().find(|key| settings.value(*key)) {
        Some(key) => {
            Err(contradiction(settings, table::NODE_ARCHIVE, key, "an archive node needs an engine"))
        }
        None => Ok(()),
    }
}
