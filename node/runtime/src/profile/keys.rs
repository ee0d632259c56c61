//! The settings in a profile. A node publishes no other setting, and accepts no other from a profile.
//!
//! None of them may be a secret, a path or an address.

use std::collections::BTreeMap;

use baton_messages::settings::MAX_SETTING_BYTES;

use super::Role;
pub use crate::config::scope::{Binding, SharedKey};
use crate::config::{Settings, table};

/// Settings by name, in the syntax of flags.
pub type Values = BTreeMap<String, String>;

/// All settings of a profile.
pub const KEYS: &[SharedKey] = table::SHARED;

/// Returns the values that a node of this role uses.
pub fn values(settings: &Settings, role: Role) -> Values {
    let engine = settings.value(table::ENGINE_KIND);
    let used = KEYS.iter().filter(|key| key.applies_to(role, &engine));
    used.map(|key| (key.name.to_owned(), settings.get(key.name).in_effect().to_string())).collect()
}

/// Replaces a member's values by those in the cluster's record, where they differ.
///
/// `engine.kind` stays, because the engine's file and settings belong to it. A long value stays too, because the
/// record has only its hash.
pub(crate) fn with_recorded(mut own: Values, recorded: &Values) -> Values {
    for SharedKey { name, .. } in KEYS.iter().filter(|key| key.name != table::ENGINE_KIND.name) {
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
        for SharedKey { name, .. } in KEYS {
            let key = table::find(name).unwrap();
            let is_address = matches!(
                key.rule,
                Rule::Url | Rule::DaUrl | Rule::HttpUrl | Rule::HttpUrls | Rule::Listen | Rule::ListenOrOff
            );
            let is_path = ["path", "file", "dir", "tls", "options"].iter().any(|word| name.contains(word));
            assert!(!key.secret && !is_address && !is_path, "{name}");
        }
    }
}
