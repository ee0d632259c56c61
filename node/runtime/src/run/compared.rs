//! The settings that members exchange, so that `baton cluster status` can compare them, and Raft can check the release.

use baton_messages::cluster::{MemberSettings, VERSION_KEY};

use crate::config::scope::{Binding, Role};
use crate::config::{Settings, table};

/// Returns this node's values of the shared settings, whether it has an archive, and its version.
///
/// A member of another release may omit some of them, which does not count as a difference.
pub(super) fn settings(settings: &Settings, witness: bool) -> MemberSettings {
    let role = if witness { Role::Witness } else { Role::Member };
    let engine = settings.value(table::ENGINE_KIND);
    let shown = table::SHARED
        .iter()
        .filter(|key| key.binding != Binding::Retention)
        // The settings of `kv` affect the hash and the reaper with any engine.
        .filter(|key| key.applies_to(role, &engine) || key.applies_to(role, "kv"))
        .map(|key| (key.name.to_owned(), settings.get(key.name).in_effect().to_string()));
    // A new member inherits the retention, but not the archive. Members may reach one archive by different URLs.
    let has_archive = if settings.value(table::ARCHIVE_URL).is_empty() { "unset" } else { "set" };
    let archive = (!witness).then(|| (table::ARCHIVE_URL.name.to_owned(), has_archive.to_owned()));
    shown.chain(archive).chain([(VERSION_KEY.to_owned(), crate::version())]).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use baton_web::admin::status::differences;

    use super::*;
    use crate::config::{Env, Flags};

    #[test]
    fn a_witness_reports_no_engine_settings() {
        let all = Settings::gather(None, &Flags::default(), &Env::default()).unwrap();
        let member = settings(&all, false);
        assert_eq!(member["sequencer.replay_window"], "1000");
        assert_eq!(member["version"], crate::version());
        let witness = settings(&all, true);
        assert!(witness.contains_key("raft.heartbeat_timeout") && !witness.contains_key("da.namespace"));
    }

    #[test]
    fn a_member_without_the_archive_differs() {
        let node = |name: &str, url: &str| {
            let flags = Flags([("archive.url", url.to_owned())].into());
            let all = Settings::gather(None, &flags, &Env::default()).unwrap();
            (name.to_owned(), settings(&all, name == "witness"))
        };
        let mut all = BTreeMap::from([node("n1", "/mnt/a"), node("n2", "/srv/a"), node("witness", "")]);
        assert_eq!(differences(&all), []);
        all.extend([node("new", "")]);
        let found = differences(&all);
        assert_eq!(found[0].key, "archive.url");
        assert_eq!(found[0].values["unset"], ["new"]);
    }

    #[test]
    fn only_an_ethereum_member_reports_order_and_minimum_tip() {
        let reported = |kind: &str| {
            let flags = Flags([("engine.kind", kind.to_owned())].into());
            let all = settings(&Settings::gather(None, &flags, &Env::default()).unwrap(), false);
            all.into_keys().filter(|key| key.starts_with("eth.")).collect::<Vec<_>>()
        };
        assert_eq!(
            reported("evm"),
            ["eth.allow_unprotected_txs", "eth.coin_symbol", "eth.min_tip", "eth.order", "eth.private_pool"]
        );
        assert_eq!(reported("kv"), [""; 0]);
    }

    #[test]
    fn a_retired_key_is_reported_with_the_value_that_holds() {
        let flags =
            Flags([("sequencer.acknowledge", "local".into()), ("engine.kv_pool", "true".into())].into());
        let all = Settings::gather(None, &flags, &Env::default()).unwrap();
        let published = crate::profile::keys::values(&all, Role::Member);
        for (key, holds) in [("sequencer.acknowledge", "quorum"), ("engine.kv_pool", "false")] {
            assert_eq!(settings(&all, false)[key], holds);
            assert_eq!(published[key], holds);
        }
    }

    #[test]
    fn weaker_guarantees_show_beside_an_earlier_version() {
        let member = |reads: &str| {
            let flags = Flags([("rpc.reads", reads.into())].into());
            settings(&Settings::gather(None, &flags, &Env::default()).unwrap(), false)
        };
        let (strong, mut weak) = (member("consistent"), member("local"));
        // A member of 0.6.0 can report this value.
        weak.insert("sequencer.acknowledge".to_owned(), "local".to_owned());
        let (mut old, guarantees) = (strong.clone(), ["rpc.reads", "sequencer.acknowledge"]);
        old.retain(|name, _| !guarantees.contains(&name.as_str()));
        let mut all = BTreeMap::from([("old".to_owned(), old), ("strong".to_owned(), strong)]);
        assert_eq!(differences(&all), []);
        all.insert("weak".to_owned(), weak);
        let found = differences(&all);
        assert_eq!(found.iter().map(|one| one.key.as_str()).collect::<Vec<_>>(), guarantees);
        assert!(found.iter().all(|one| one.values["local"] == ["weak"]), "{found:?}");
    }
}
