//! Legacy keys that ev-node's 2025 releases wrote into `evnode.yaml`.
//!
//! Later ev-node releases dropped these keys but still accept files that contain them. Baton does the same.

use crate::config::table;

/// A legacy key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Old {
    /// The key's path in the YAML file.
    pub name: &'static str,
    /// The key's former default. A file that sets the key to this value causes no warning.
    pub default: &'static str,
    /// The key's current status.
    pub now: Now,
}

/// The current status of a legacy key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Now {
    /// The key was renamed. Its value applies unless the file also sets the new name.
    Called(&'static str),
    /// The key has no effect, for the given reason.
    Gone(&'static str),
}

impl Old {
    const fn called(name: &'static str, now: &'static str) -> Self {
        Self { name, default: "", now: Now::Called(now) }
    }

    const fn gone(name: &'static str, default: &'static str, why: &'static str) -> Self {
        Self { name, default, now: Now::Gone(why) }
    }
}

/// All legacy keys.
pub(crate) const OLD: &[Old] = &[
    Old::gone("chain_id", "rollkit-test", "the genesis names the chain"),
    Old::called("node.lazy_aggregator", table::NODE_LAZY_MODE.name),
    Old::called("node.lazy_block_time", table::NODE_LAZY_BLOCK_INTERVAL.name),
    Old::called("node.max_pending_blocks", table::NODE_MAX_PENDING_HEADERS_AND_DATA.name),
    Old::called("node.max_pending_headers", table::NODE_MAX_PENDING_HEADERS_AND_DATA.name),
    Old::gone("node.trusted_hash", "", "a full node checks every header from the genesis on"),
    Old::gone(
        "da.gas_price",
        "-1",
        "the DA node estimates the price; `da.submit_options: '{\"gas_price\":0.02}'` sets one",
    ),
    Old::gone("da.gas_multiplier", "0", "the DA node estimates prices"),
    Old::called("da.header_namespace", table::DA_NAMESPACE.name),
    Old::gone("da.retrieve_batch_size", "100", "DA is read at full speed"),
];

/// Returns the legacy key with this name.
#[must_use]
pub(crate) fn find(name: &str) -> Option<&'static Old> {
    OLD.iter().find(|old| old.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_keys_are_not_current_and_their_new_names_exist() {
        for old in OLD {
            assert!(table::find(old.name).is_none(), "{}", old.name);
            if let Now::Called(name) = old.now {
                assert!(table::find(name).is_some(), "{name}");
            }
        }
    }
}
