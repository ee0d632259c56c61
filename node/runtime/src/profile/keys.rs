//! The settings in a profile. A node publishes no other setting, and accepts no other from a profile.
//!
//! None of them may be a secret, a path or an address.

use std::collections::BTreeMap;

use baton_messages::settings::MAX_SETTING_BYTES;

use super::Role;
use crate::config::key::TypedKey;
use crate::config::{Settings, table};

/// Settings by name, in the syntax of flags.
pub type Values = BTreeMap<String, String>;

/// The effect of a value that differs from the chain's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Binding {
    /// The node cannot run the chain, and is refused.
    Fixed,
    /// The node runs, but should have the chain's value.
    Shared,
    /// The chain's value is only a default.
    Retention,
}

/// One setting of a profile.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    pub name: &'static str,
    pub binding: Binding,
    /// The kinds of node that use the setting.
    roles: &'static [Role],
    /// The values of `engine.kind` that use the setting; empty: all.
    engines: &'static [&'static str],
}

const VOTERS: &[Role] = &[Role::Member, Role::Witness];
const PRODUCERS: &[Role] = &[Role::Member];
const EXECUTORS: &[Role] = &[Role::Member, Role::Full];
const READERS: &[Role] = &[Role::Member, Role::Full, Role::Light];

const fn key<T>(key: &TypedKey<T>, binding: Binding, roles: &'static [Role]) -> Key {
    Key { name: key.name, binding, roles, engines: &[] }
}

/// All settings of a profile.
pub const KEYS: &[Key] = {
    use Binding::{Fixed, Retention, Shared};
    &[
        key(&table::ENGINE_KIND, Fixed, EXECUTORS),
        key(&table::ENGINE_KV_ROOTS, Fixed, EXECUTORS).with(&["kv"]),
        key(&table::EVM_GENESIS_HASH, Fixed, EXECUTORS).with(&["engine-api"]),
        key(&table::EVM_FEE_RECIPIENT, Fixed, EXECUTORS).with(&["engine-api"]),
        key(&table::EVM_DIALECT, Fixed, EXECUTORS).with(&["engine-api"]),
        key(&table::DA_NAMESPACE, Fixed, READERS),
        key(&table::DA_DATA_NAMESPACE, Fixed, EXECUTORS),
        key(&table::DA_FORCED_INCLUSION_NAMESPACE, Fixed, EXECUTORS),
        key(&table::DA_BLOCK_TIME, Shared, READERS),
        key(&table::DA_MAX_BLOB_BYTES, Shared, READERS),
        key(&table::DA_BATCHING_STRATEGY, Shared, PRODUCERS),
        key(&table::DA_BATCH_MAX_DELAY, Shared, PRODUCERS),
        key(&table::BLOCK_MAX_BYTES, Shared, READERS),
        key(&table::NODE_BLOCK_TIME, Shared, READERS),
        key(&table::NODE_LAZY_MODE, Shared, READERS),
        key(&table::NODE_LAZY_BLOCK_INTERVAL, Shared, READERS),
        key(&table::NODE_MAX_PENDING_HEADERS_AND_DATA, Shared, PRODUCERS),
        key(&table::SEQUENCER_REPLAY_WINDOW, Shared, EXECUTORS),
        key(&table::SEQUENCER_ACKNOWLEDGE, Shared, PRODUCERS),
        key(&table::SIGNER_DATA_KEY_FROM, Shared, PRODUCERS),
        key(&table::RPC_READS, Shared, VOTERS),
        key(&table::ENGINE_KV_POOL, Shared, PRODUCERS).with(&["kv"]),
        key(&table::ETH_ORDER, Shared, EXECUTORS).with(&["evm", "engine-api"]),
        key(&table::ETH_MIN_TIP, Shared, EXECUTORS).with(&["evm", "engine-api"]),
        key(&table::ETH_ALLOW_UNPROTECTED_TXS, Shared, EXECUTORS).with(&["evm"]),
        key(&table::ETH_COIN_SYMBOL, Shared, EXECUTORS).with(&["evm"]),
        key(&table::RAFT_HEARTBEAT_TIMEOUT, Shared, VOTERS),
        key(&table::RAFT_HEARTBEAT_INTERVAL, Shared, VOTERS),
        key(&table::RAFT_ELECTION_TIMEOUT_MIN, Shared, VOTERS),
        key(&table::RAFT_ELECTION_TIMEOUT_MAX, Shared, VOTERS),
        key(&table::RAFT_SNAPSHOT_THRESHOLD, Shared, VOTERS),
        key(&table::NODE_KEEP_BLOCKS, Retention, EXECUTORS),
        key(&table::SNAPSHOT_INTERVAL, Retention, EXECUTORS),
        key(&table::ETH_KEEP_STATES, Retention, EXECUTORS).with(&["evm"]),
    ]
};

impl Key {
    const fn with(self, engines: &'static [&'static str]) -> Self {
        Self { engines, ..self }
    }

    /// Returns whether a node of this role and `engine.kind` uses the setting.
    pub fn applies_to(&self, role: Role, engine: &str) -> bool {
        self.roles.contains(&role) && (self.engines.is_empty() || self.engines.contains(&engine))
    }
}

/// Returns the values that a node of this role uses.
pub fn values(settings: &Settings, role: Role) -> Values {
    let engine = settings.value(table::ENGINE_KIND);
    let used = KEYS.iter().filter(|key| key.applies_to(role, &engine));
    used.map(|key| (key.name.to_owned(), settings.get(key.name).value.to_string())).collect()
}

/// Replaces a member's values by those in the cluster's record, where they differ.
///
/// `engine.kind` stays, because the engine's file and settings belong to it. A long value stays too, because the
/// record has only its hash.
pub(crate) fn with_recorded(mut own: Values, recorded: &Values) -> Values {
    for Key { name, .. } in KEYS.iter().filter(|key| key.name != table::ENGINE_KIND.name) {
        let Some((value, wanted)) = effective(&own, name).zip(recorded.get(*name)) else { continue };
        if value.len() <= MAX_SETTING_BYTES && value != *wanted {
            own.insert((*name).to_owned(), wanted.clone());
        }
    }
    own
}

/// Returns a setting in a form in which equivalent values are equal.
pub fn effective(values: &Values, name: &str) -> Option<String> {
    let value = values.get(name)?;
    if name == table::DA_DATA_NAMESPACE.name && value.is_empty() {
        return values.get(table::DA_NAMESPACE.name).cloned();
    }
    if name == table::EVM_GENESIS_HASH.name || name == table::EVM_FEE_RECIPIENT.name {
        let digits = value.trim().to_lowercase();
        let digits = digits.trim_start_matches("0x");
        return Some(format!("0x{digits:0>40}"));
    }
    Some(value.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::value::Rule;

    #[test]
    fn recorded_values_replace_those_that_differ() {
        let of = |kind: &str, namespace: &str, data: &str, window: &str| -> Values {
            let names = ["engine.kind", "da.namespace", "da.data_namespace", "sequencer.replay_window"];
            names
                .into_iter()
                .zip([kind, namespace, data, window])
                .map(|(k, v)| (k.into(), v.into()))
                .collect()
        };
        let own = of("evm", "a", "", "5");
        assert_eq!(with_recorded(own.clone(), &of("engine-api", "a", "a", "5")), own);
        assert_eq!(with_recorded(own.clone(), &of("evm", "b", "b", "9")), of("evm", "b", "", "9"));
        assert_eq!(with_recorded(own, &of("evm", "a", "c", "5")), of("evm", "a", "c", "5"));
    }

    #[test]
    fn no_key_is_a_secret_an_address_or_a_path() {
        for Key { name, .. } in KEYS {
            let key = table::find(name).unwrap();
            let is_address = matches!(
                key.rule,
                Rule::Url | Rule::HttpUrl | Rule::HttpUrls | Rule::Listen | Rule::ListenOrOff
            );
            let is_path = ["path", "file", "dir", "tls", "options"].iter().any(|word| name.contains(word));
            assert!(!key.secret && !is_address && !is_path, "{name}");
        }
    }
}
