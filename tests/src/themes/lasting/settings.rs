//! The settings that histories change by rolling restarts, and the reasons why the others stay.
//!
//! A test compares both lists with the binary's table of settings.

use std::time::Duration;

use baton_actors::availability::da_submitter::batching::{Batching, Strategy};
use baton_actors::leadership::supervisor::peers::Times;
use baton_evm_engine::pool::{self, Order};
use baton_messages::settings::ClusterSettings;
use baton_messages::types::Hash;
use baton_wiring::options::{Identity, Options};
use baton_wiring::wiring::Wiring;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// The configuration file of one member.
#[derive(Clone, Debug)]
pub struct File {
    pub(super) options: Options,
    pool: pool::Config,
    snapshot_interval: u64,
    join_blocks: u64,
}

/// The key of a setting, and a function that gives it its other value.
pub type Change = (&'static str, fn(&mut File));

/// The settings that histories vary. Every combination of their values is valid.
pub const VARIED: &[Change] = &[
    ("node.block_time", |file| file.options.block_time = ms(200)),
    ("node.lazy_mode", |file| file.options.lazy_mode = true),
    ("node.lazy_block_interval", |file| file.options.lazy_block_interval = ms(1_000)),
    ("node.max_pending_headers_and_data", |file| file.options.max_pending = 40),
    ("node.keep_blocks", |file| file.options.keep_blocks = Some(200)),
    ("da.forced_inclusion_namespace", |file| file.options.forced_namespace = Some("forced".to_owned())),
    ("da.block_time", |file| file.options.da_block_time = ms(500)),
    ("da.mempool_ttl", |file| file.options.mempool_ttl = 20),
    ("da.request_timeout", |file| file.options.da_request_timeout = ms(6_000)),
    ("da.batching_strategy", |file| file.options.batching.strategy = Strategy::Immediate),
    ("da.batch_size_threshold", |file| file.options.batching.enough_bytes = 50_000),
    ("da.batch_max_delay", |file| file.options.batching.max_delay = ms(3_000)),
    ("da.batch_min_items", |file| file.options.batching.min_items = 2),
    ("da.max_blob_bytes", |file| file.options.max_blob_bytes = 300_000),
    ("rpc.reads", |file| file.options.has_consistent_reads = false),
    ("engine.call_timeout", |file| file.options.call_timeout = ms(2_000)),
    ("eth.order", |file| file.pool.order = Order::Arrival),
    ("eth.min_tip", |file| file.pool.min_tip = 0),
    ("eth.sender_txs", |file| file.pool.sender_txs = 1),
    ("eth.tx_lifetime", |file| file.pool.lifetime = ms(5_000)),
    ("queue.max_txs", |file| file.options.queue_txs = 8),
    ("queue.max_bytes", |file| file.options.queue_bytes = 80_000),
    ("queue.max_waiting", |file| file.options.max_waiting = 4),
    ("sequencer.replay_window", |file| file.options.replay_window = 30),
    ("block.max_bytes", |file| file.options.max_block_bytes = 65_536),
    ("snapshot.interval", |file| file.snapshot_interval = 15),
    ("snapshot.join_blocks", |file| file.join_blocks = 5),
    ("signer.max_unsigned_blocks", |file| file.options.max_unsigned = 1),
    ("raft.snapshot_threshold", |file| file.options.snapshot_threshold = 10),
    ("raft.trailing_logs", |file| file.options.trailing_logs = 2),
    ("raft.heartbeat_interval", |file| file.options.times.heartbeat = ms(50)),
    ("raft.election_timeout_min", |file| file.options.times.election_min = ms(400)),
    ("raft.election_timeout_max", |file| file.options.times.election_max = ms(1_000)),
];

/// The reasons for not varying a setting, each with its keys. A key that ends in `*` is a prefix.
pub const EXCLUDED: &[(&str, &str)] = &[
    (
        "it is fixed for a chain, or changes by a command that has its own scenarios",
        "da.namespace da.data_namespace engine.kind engine.options engine.kv_roots eth.genesis signer.data_key_from \
         signer.rotated_address",
    ),
    (
        "it selects the node's role or cluster, which histories of deeds change",
        "node.aggregator node.light raft.enable raft.node_id raft.peers raft.join raft.roster raft.witness",
    ),
    (
        "it is an operator's decision in one recovery or import",
        "node.trust_tip node.trusted_block node.catchup_timeout da.start_height snapshot.trusted_proposer \
         node.wrong_roots",
    ),
    ("it only sets other settings, which are varied", "node.archive raft.heartbeat_timeout"),
    ("only full nodes read it", "eth.forward"),
    ("it has no effect", "node.confirm_tip raft.detect_silence da.forced_omission"),
    ("no client of a history uses an engine's own pool", "node.scrape_interval"),
    ("every transaction is acknowledged by quorum", "sequencer.acknowledge engine.kv_pool"),
    ("the oracles of the clock faults depend on one value", "node.max_clock_drift"),
    ("histories of the kind `archive` have an archive, and draw its limits", "archive.*"),
    ("histories of the kind `floor` draw it", "node.prune_headers"),
    (
        "it limits old states or snapshots, which neither production nor finality reads",
        "eth.keep_states eth.proof_* eth.address_index snapshot.keep",
    ),
    (
        "no client of a history sends what it refuses",
        "eth.allow_unprotected_txs eth.max_tx_gas eth.max_tx_tip",
    ),
    (
        "it configures a server or an output outside the actors",
        "rpc.address rpc.advertise rpc.enable_da_visualization control.* kv.* instrumentation.* log.* audit.* \
         node.strict_env node.readiness_* eth.address eth.public_url eth.coin_symbol eth.origins eth.hosts \
         eth.namespaces eth.client_* eth.exempt_clients eth.proxies eth.proxy_header eth.call_* eth.threads \
         eth.trace_bytes eth.log_blocks eth.announced_proposer eth.strict_lookups eth.private_pool \
         rpc.idle_timeout",
    ),
    (
        "it configures a disk, socket or service that the simulation replaces",
        "db_path node.memory disk.min_free p2p.* evm.* da.address da.auth_token da.submit_options da.signing_addresses \
         da.submits_per_account da.tx_signer.* da.max_response_bytes signer.signer_* signer.passphrase_file signer.kms.* \
         signer.vault.* signer.pkcs11.* signer.grpc.* raft.raft_addr raft.advertise raft.dial raft.tls.* raft.record.*",
    ),
];

impl File {
    /// Returns the file of a new home, with the other value for each of these keys.
    pub(super) fn with(changed: &[&str]) -> Self {
        let options = Options {
            times: Times { heartbeat: ms(100), election_min: ms(300), election_max: ms(500) },
            snapshot_threshold: 500,
            trailing_logs: 200,
            block_time: ms(500),
            lazy_block_interval: ms(3_000),
            max_block_bytes: 4 << 20,
            max_pending: 100_000,
            call_timeout: ms(10_000),
            queue_bytes: 64 << 20,
            replay_window: 100,
            da_block_time: ms(250),
            da_request_timeout: ms(3_000),
            mempool_ttl: 6,
            max_blob_bytes: 5 << 20,
            batching: Batching { strategy: Strategy::Adaptive, max_delay: ms(1_250), ..Batching::default() },
            ..crate::recommended_options()
        };
        let pool =
            pool::Config { order: Order::Tip, min_tip: 1, sender_txs: 4_096, ..pool::Config::default() };
        let mut file = Self { options, pool, snapshot_interval: 100, join_blocks: 2_000 };
        for (_, change) in VARIED.iter().filter(|(key, _)| changed.contains(key)) {
            change(&mut file);
        }
        // The binary derives these, or refuses a file that breaks them.
        let options = &mut file.options;
        options.max_block_bytes = options.max_block_bytes.min(options.max_blob_bytes - (64 << 10));
        options.max_tx_bytes = (options.max_block_bytes - 16).min(options.queue_bytes);
        options.batching.most_waiting = options.max_pending / 2;
        file
    }

    pub(super) fn pool(&self) -> pool::Config {
        let Options { queue_txs, queue_bytes, max_waiting, .. } = self.options;
        pool::Config { max_txs: queue_txs, max_bytes: queue_bytes, max_waiting, ..self.pool }
    }

    /// Replaces the simulation's scaled configuration with the one that the binary derives from this file.
    pub(super) fn apply(&self, wiring: &mut Wiring) {
        let scaled = wiring.settings.clone();
        wiring.settings = self.options.settings(Identity {
            genesis: wiring.parts.store.reader().genesis(),
            signer: scaled.da_submitter.signer,
            member: scaled.raft.member,
            bootstrap: scaled.raft.bootstrap,
            fresh_cluster: scaled.raft.fresh_cluster,
        });
        wiring.settings.p2p = scaled.p2p;
        wiring.settings.snapshots = scaled.snapshots;
        wiring.settings.supervisor.settings = self.recorded();
        if let Some(downloads) = &mut wiring.settings.snapshots {
            downloads.min_gain = self.join_blocks;
        }
        if let Some(snapshots) = &mut wiring.parts.snapshots {
            snapshots.every = self.snapshot_interval;
        }
    }

    /// Returns the varied settings that the log records for the cluster.
    fn recorded(&self) -> ClusterSettings {
        let values = [
            (
                "da.forced_inclusion_namespace".to_owned(),
                self.options.forced_namespace.clone().unwrap_or_default(),
            ),
            ("sequencer.replay_window".to_owned(), self.options.replay_window.to_string()),
        ];
        let hash = Hash::of(format!("{values:?}").as_bytes());
        ClusterSettings { hash, values: values.into(), ..ClusterSettings::default() }
    }
}
