//! The settings that members exchange, so that `baton cluster status` can compare them.

use baton_messages::cluster::MemberSettings;

use crate::config::recommended::{RECOMMENDED, Scope};
use crate::config::{Settings, table};

/// Settings that should be equal on all members. None of them is secret or specific to a machine.
const EVERYWHERE: [&str; 5] = [
    table::RAFT_HEARTBEAT_TIMEOUT.name,
    table::RAFT_HEARTBEAT_INTERVAL.name,
    table::RAFT_ELECTION_TIMEOUT_MIN.name,
    table::RAFT_ELECTION_TIMEOUT_MAX.name,
    table::RAFT_SNAPSHOT_THRESHOLD.name,
];

/// Settings that should be equal on all members that have an engine.
const WITH_ENGINE: [&str; 16] = [
    table::ENGINE_KIND.name,
    table::ENGINE_KV_ROOTS.name,
    table::ENGINE_KV_POOL.name,
    table::SEQUENCER_REPLAY_WINDOW.name,
    table::BLOCK_MAX_BYTES.name,
    table::NODE_BLOCK_TIME.name,
    table::NODE_LAZY_MODE.name,
    table::NODE_LAZY_BLOCK_INTERVAL.name,
    table::NODE_MAX_PENDING_HEADERS_AND_DATA.name,
    table::DA_NAMESPACE.name,
    table::DA_DATA_NAMESPACE.name,
    table::DA_FORCED_INCLUSION_NAMESPACE.name,
    table::DA_BLOCK_TIME.name,
    table::DA_BATCHING_STRATEGY.name,
    table::DA_MAX_BLOB_BYTES.name,
    table::SIGNER_DATA_KEY_FROM.name,
];

/// Returns this node's values of the compared settings, and its version.
pub(super) fn settings(settings: &Settings, witness: bool) -> MemberSettings {
    let with_engine = WITH_ENGINE.iter().filter(|_| !witness);
    // Members of earlier versions omit these settings, which does not count as a difference. They are not part of
    // the settings hash either, because any order, minimum tip and batch delay produce valid blocks.
    let recommended = RECOMMENDED.iter().filter(|one| one.scope == Scope::Chain && one.applies_to(settings));
    let names = EVERYWHERE.iter().chain(with_engine).chain(recommended.map(|one| &one.key));
    let shown = names.map(|name| ((*name).to_owned(), settings.get(name).shown()));
    shown.chain([("version".to_owned(), crate::version())]).collect()
}

#[cfg(test)]
mod tests {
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
    fn only_an_ethereum_member_reports_order_and_minimum_tip() {
        let reported = |kind: &str| {
            let flags = Flags([("engine.kind", kind.to_owned())].into());
            let all = settings(&Settings::gather(None, &flags, &Env::default()).unwrap(), false);
            all.into_keys().filter(|key| key.starts_with("eth.")).collect::<Vec<_>>()
        };
        assert_eq!(reported("evm"), ["eth.min_tip", "eth.order"]);
        assert_eq!(reported("kv"), [""; 0]);
    }
}
