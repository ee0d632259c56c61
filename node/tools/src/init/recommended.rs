//! Chooses the values of the recommended settings for a new home.
//!
//! A new chain gets all recommended values. A node of an existing chain gets the recommended limits, but copies the
//! order, the minimum tip and the DA batching from the home that provides its genesis or key.

use baton_base::logging::note;
use baton_runtime::config::recommended::{self, Recommendation, Scope};
use baton_runtime::config::{Config, Flags, table};
use baton_runtime::init::args::InitArgs;

use crate::init::copied::chain_settings;

/// Returns whether the home is for a chain that exists.
pub(super) const fn has_chain(config: &Config, args: &InitArgs) -> bool {
    args.member || !config.node.aggregator || config.node.catch_up.is_some()
}

/// Returns `flags` with values for the recommended settings that `config` leaves unset.
pub(super) fn add(mut flags: Flags, config: &Config, args: &InitArgs) -> Flags {
    let has_chain = has_chain(config, args);
    // `config check` recommends none: the roster is in the log, and a doubtful name has its own warning.
    for (key, value, applies) in [
        (table::RAFT_ROSTER.name, "admission auto", !has_chain),
        (table::CONTROL_STRICT_ACCESS.name, "true", config.node.aggregator),
        (table::NODE_STRICT_ENV.name, "true", true),
    ] {
        if applies && !config.settings.get(key).is_set() {
            flags.0.insert(key, value.to_owned());
        }
    }
    let (copied, written): (Vec<&Recommendation>, Vec<_>) =
        recommended::unset(&config.settings).partition(|one| has_chain && one.scope == Scope::Chain);
    flags.0.extend(written.iter().map(|one| (one.key, one.value.to_owned())));
    if copied.is_empty() {
        return flags;
    }
    let Some((path, chain)) = chain_settings(args) else {
        for one @ Recommendation { key, value, .. } in copied {
            // A restored sequencer derives from these values how long the old one can run without posting. Too short
            // a time would let both produce.
            if one.is_batching() && config.node.catch_up.is_some() {
                note(&format!(
                    "{key} is {value}, as on a new chain: set it if the lost node had another value"
                ));
                flags.0.insert(key, (*value).to_owned());
                continue;
            }
            note(&format!(
                "warning: {key} must have the chain's value, but there is no readable evnode.yaml beside the genesis or \
                 the key: it stays {}, and a new chain has {value}. Compare with `baton config show` on a member",
                config.settings.get(key).value
            ));
        }
        return flags;
    };
    for setting in copied.iter().map(|one| chain.get(one.key)) {
        note(&format!("{} is {}, as in {}", setting.key.name, setting.value, path.display()));
        // A setting that the other home leaves unset stays unset, so that `config check` recommends it on both.
        if setting.is_set() {
            flags.0.insert(setting.key.name, setting.value.to_string());
        }
    }
    flags
}
