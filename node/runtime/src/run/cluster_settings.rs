//! This member's values of the settings that the log records for the whole cluster.

use baton_messages::settings::{ClusterSettings, MAX_SETTING_BYTES, Rules};
use baton_messages::types::Hash;

use crate::app::Opened;
use crate::config::scope::HashLine;
use crate::config::{Config, table};

/// The position of the engine's summary among the lines of the hash.
const AGREEMENT_POSITION: u8 = 5;

/// Returns the settings that must be equal on all members. `app` is `None` for the key-value app.
///
/// A leader with different settings could post blobs to another namespace, or treat a duplicate transaction as
/// new (hazard D11). `block.max_bytes` is not among them, because a member accepts the leader's blocks even if they
/// exceed its own limit.
pub(super) fn of(config: &Config, app: Option<&Opened>) -> ClusterSettings {
    let agreement = app.map_or("", |app| &app.agreement);
    let values =
        table::SHARED.iter().filter(|key| key.is_recorded).map(|key| (key.name, value(config, key.name)));
    // Named so that it sorts after the settings that it may repeat.
    let values = values.chain([("summary of the engine", agreement.to_owned())]);
    let values = values.map(|(name, value)| (name.to_owned(), bounded(value))).collect();
    let rules = app.map_or_else(|| kv_rules(config), |app| app.rules.clone());
    let fixed = rules.fixed.into_iter().map(|(name, value)| (name, bounded(value))).collect();
    ClusterSettings { hash: hash(config, agreement), values, rules: Rules { fixed, ..rules } }
}

fn kv_rules(config: &Config) -> Rules {
    let name = table::ENGINE_KV_ROOTS.name;
    Rules { fixed: [(name.to_owned(), value(config, name))].into(), ..Rules::default() }
}

/// Returns the value in effect. An empty data namespace inherits the header namespace.
fn value(config: &Config, name: &str) -> String {
    if name == table::DA_DATA_NAMESPACE.name {
        config.da.data_namespace.clone()
    } else {
        config.settings.get(name).value.to_string()
    }
}

/// Replaces a value that is too long for the record by its hash.
fn bounded(value: String) -> String {
    if value.len() <= MAX_SETTING_BYTES { value } else { Hash::of(value.as_bytes()).to_string() }
}

/// Returns the hash that members report to each other. It must not change between releases.
fn hash(config: &Config, agreement: &str) -> Hash {
    let lines = table::SHARED.iter().filter_map(|key| {
        let (value, default) = (value(config, key.name), config.settings.get(key.name).key.default);
        match key.hash_line? {
            HashLine::Always(position) => Some((position, value)),
            HashLine::UnlessDefault(position, prefix) => {
                (value != default).then(|| (position, format!("{prefix}{value}")))
            }
        }
    });
    let app = (!agreement.is_empty()).then(|| (AGREEMENT_POSITION, format!("app {agreement}")));
    let mut lines: Vec<_> = lines.chain(app).collect();
    lines.sort();
    Hash::of(lines.into_iter().map(|(_, line)| line).collect::<Vec<_>>().join("\n").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Env, Flags};

    #[test]
    fn the_data_key_changes_the_hash_only_once_it_is_set() {
        let [never, later] = ["0", "9"].map(|from| {
            let flags = Flags([("da.namespace", "n".into()), ("signer.data_key_from", from.into())].into());
            of(&Config::without_file("/h".as_ref(), &flags, &Env::default()).unwrap().0, None)
        });
        assert_eq!(never.hash, Hash::of(b"n\nn\n1000"));
        assert_ne!(later.hash, never.hash);
        assert_eq!(never.difference(&later).unwrap().to_string(), "signer.data_key_from is 0 instead of 9");
    }

    /// Members of different versions compare these hashes.
    #[test]
    fn the_hash_equals_that_of_earlier_versions() {
        let all = [
            ("da.data_namespace", "d"),
            ("sequencer.replay_window", "7"),
            ("engine.kv_roots", "testapp"),
            ("da.forced_inclusion_namespace", "f"),
            ("signer.data_key_from", "9"),
        ];
        for (flags, agreement, text) in [
            (&all[..0], "", "n\nn\n1000"),
            (&all[..0], "a", "n\nn\n1000\napp a"),
            (&[("da.namespace", "")][..], "", "\n\n1000"),
            (&all[3..4], "", "n\nn\n1000\nforced f"),
            (&all[..], "a", "n\nd\n7\ntestapp\napp a\nforced f\ndata key 9"),
        ] {
            assert_eq!(hash(&config(flags), agreement), Hash::of(text.as_bytes()), "{text:?}");
        }
    }

    #[test]
    fn the_record_equals_that_of_earlier_versions() {
        let record = of(&config(&[]), None);
        let values: Vec<_> = record.values.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(
            values.join(" "),
            "da.data_namespace=n da.forced_inclusion_namespace= da.namespace=n engine.kind=kv \
             sequencer.replay_window=1000 signer.data_key_from=0 summary of the engine="
        );
        assert_eq!(record.rules.fixed, [("engine.kv_roots".to_owned(), "tree".to_owned())].into());
    }

    #[test]
    fn a_member_with_the_defaults_of_0_6_0_has_the_same_hash_and_record() {
        let former = config(&[
            ("node.confirm_tip", "try"),
            ("da.forced_omission", "stop"),
            ("rpc.reads", "local"),
            ("sequencer.acknowledge", "local"),
            ("raft.detect_silence", "false"),
            ("eth.order", "arrival"),
            ("eth.min_tip", "0"),
        ]);
        assert_eq!(of(&former, None), of(&config(&[]), None));
    }

    fn config(flags: &[(&'static str, &str)]) -> Config {
        let mut all = Flags([("da.namespace", "n".to_owned())].into());
        all.0.extend(flags.iter().map(|(name, value)| (*name, (*value).to_owned())));
        Config::without_file("/h".as_ref(), &all, &Env::default()).unwrap().0
    }
}
