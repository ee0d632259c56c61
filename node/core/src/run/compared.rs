//! The settings that members exchange, so that `baton cluster status` can compare them.

use baton_messages::cluster::MemberSettings;

use crate::config::Settings;

/// Settings that should be equal on all members. None of them is secret or specific to a machine.
const EVERYWHERE: [&str; 5] = [
    "raft.heartbeat_timeout",
    "raft.heartbeat_interval",
    "raft.election_timeout_min",
    "raft.election_timeout_max",
    "raft.snapshot_threshold",
];

/// Settings that should be equal on all members that have an engine.
const WITH_ENGINE: [&str; 15] = [
    "engine.kind",
    "engine.kv_roots",
    "engine.kv_pool",
    "sequencer.replay_window",
    "block.max_bytes",
    "node.block_time",
    "node.lazy_mode",
    "node.lazy_block_interval",
    "node.max_pending_headers_and_data",
    "da.namespace",
    "da.data_namespace",
    "da.forced_inclusion_namespace",
    "da.block_time",
    "da.batching_strategy",
    "da.max_blob_bytes",
];

/// Returns this node's values of the compared settings, and its version.
pub(super) fn settings(settings: &Settings, witness: bool) -> MemberSettings {
    let with_engine = WITH_ENGINE.iter().filter(|_| !witness);
    let shown =
        EVERYWHERE.iter().chain(with_engine).map(|name| ((*name).to_owned(), settings.get(name).shown()));
    shown.chain([("version".to_owned(), crate::version())]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Env, Flags};

    #[test]
    fn a_witness_shows_what_it_has() {
        let all = Settings::gather(None, &Flags::default(), &Env::default()).unwrap();
        let member = settings(&all, false);
        assert_eq!(member["sequencer.replay_window"], "1000");
        assert_eq!(member["version"], crate::version());
        let witness = settings(&all, true);
        assert!(witness.contains_key("raft.heartbeat_timeout") && !witness.contains_key("da.namespace"));
    }
}
