//! Validates combinations of settings and builds the typed configuration.

use std::path::Path;
use std::time::Duration;

use baton_actors::da_submitter::batching::{Batching, Strategy};
use baton_actors::engine::kv::Roots;
use zeroize::Zeroizing;

use crate::cluster::security::{SecurityError, TlsSettings};
use crate::config::cluster::{self, advertised};
use crate::config::key::Treatment;
use crate::config::settings::{Setting, Settings, contradiction};
use crate::config::text::bindable;
use crate::config::{
    Audit, Config, ConfigError, Da, Engine, EngineKind, Kv, Metrics, Node, P2p, Queue, Raft, Rpc, Secret,
    SnapshotSettings, Warning, text,
};
use crate::engines;

/// Default for the maximum number of blocks waiting for DA inclusion.
const DEFAULT_BACKLOG: u64 = 100_000;

/// Number of DA blocks for which Celestia's mempool keeps a transaction.
const POOL_BLOCKS: u64 = 36;

/// Maximum number of bytes that the block encoding adds to a transaction.
pub const TX_FRAME: usize = 16;

/// Bytes of a blob that are reserved for data other than transactions.
const BLOB_OVERHEAD: usize = 64 << 10;

/// Validates the settings and returns the typed configuration with any warnings.
pub(super) fn build(home: &Path, settings: Settings) -> Result<(Config, Vec<Warning>), ConfigError> {
    let warnings = treat(&settings)?;
    check_app(&settings)?;
    cluster::check(&settings)?;
    let config = typed(home, settings);
    check(&config)?;
    Ok((config, warnings))
}

/// Checks that `engine.kind` names a known app, and that the app accepts `engine.options`.
fn check_app(settings: &Settings) -> Result<(), ConfigError> {
    let refuse = |key: &str, rule: String| {
        let setting = settings.get(key);
        let (key, value) = (setting.key.name.to_owned(), setting.shown());
        Err(ConfigError::BadValue { key, value, rule, from: setting.source.clone() })
    };
    let (kind, names) = (settings.text("engine.kind"), engines::names());
    if !names.contains(&kind.as_str()) {
        return refuse("engine.kind", format!("must be one of {}", names.join(", ")));
    }
    let has_engine = !settings.bool("raft.witness") && !settings.bool("node.light");
    match engines::find(&kind).filter(|_| has_engine).map(|engine| (engine.check)(settings)) {
        Some(Err(rule)) => refuse("engine.options", rule),
        Some(Ok(())) | None => Ok(()),
    }
}

/// Refuses unsupported values, and returns warnings for values that have no effect.
fn treat(settings: &Settings) -> Result<Vec<Warning>, ConfigError> {
    let mut warnings = settings.warnings().to_vec();
    for setting in settings.iter() {
        let key = setting.key;
        if key.when.is_some_and(|other| !settings.bool(other)) {
            continue;
        }
        match key.treatment {
            Treatment::Unsupported(accepted, why) => {
                if !accepted.iter().any(|text| key.read(text).as_ref() == Ok(&setting.value)) {
                    return Err(ConfigError::NotSupported {
                        key: key.name,
                        value: setting.shown(),
                        from: setting.source.clone(),
                        why,
                    });
                }
            }
            Treatment::Ignored(why) if setting.value != key.default_value() => {
                warnings.push(warning(setting, why));
            }
            Treatment::Ignored(_) | Treatment::Own | Treatment::Same | Treatment::Translated(_) => {}
        }
    }
    let own = ["raft.heartbeat_interval", "raft.election_timeout_min", "raft.election_timeout_max"];
    let heartbeat_timeout = settings.get("raft.heartbeat_timeout");
    let overridden = own.iter().all(|name| !settings.duration(name).is_zero());
    // Do not warn about the default value, because `baton init` writes it into `evnode.yaml`.
    if overridden && heartbeat_timeout.value != heartbeat_timeout.key.default_value() {
        warnings.push(warning(heartbeat_timeout, "the other three Raft times are set"));
    }
    Ok(warnings)
}

fn warning(setting: &Setting, why: &str) -> Warning {
    Warning { said: setting.said(), text: why.to_owned() }
}

fn typed(home: &Path, settings: Settings) -> Config {
    let s = &settings;
    let optional = |name: &str| Some(s.text(name)).filter(|text| !text.is_empty());
    let namespace = s.text("da.namespace");
    let max_block_bytes = s.size("block.max_bytes");
    let max_queue_bytes = s.size("queue.max_bytes");
    let rpc = bindable(s.text("rpc.address"));
    let without_engine = s.bool("raft.witness") || s.bool("node.light");
    let kv = optional("kv.listen").filter(|_| !without_engine).map(bindable);
    Config {
        files: s.files(home),
        node: Node {
            aggregator: s.bool("node.aggregator"),
            light: s.bool("node.light"),
            catch_up: Some(s.duration("node.catchup_timeout")).filter(|timeout| !timeout.is_zero()),
            keep_blocks: Some(s.number("node.keep_blocks")).filter(|blocks| *blocks > 0),
            readiness_max_behind: s.number("node.readiness_max_blocks_behind"),
            readiness_window: s.number("node.readiness_window_seconds"),
            reads_da: !s.text("da.address").is_empty(),
            asks_peers: !s.list("p2p.peers").is_empty(),
            block_time: s.duration("node.block_time"),
            max_pending: backlog(s),
            lazy_mode: s.bool("node.lazy_mode"),
            lazy_block_interval: s.duration("node.lazy_block_interval"),
            scrape_interval: s.duration("node.scrape_interval"),
            max_clock_drift: Some(s.duration("node.max_clock_drift"))
                .filter(|drift| !drift.is_zero())
                .unwrap_or(Duration::MAX),
        },
        da: Da {
            start_height: s.number("da.start_height"),
            address: s.text("da.address"),
            auth_token: optional("da.auth_token").map(|text| Secret(Zeroizing::new(text))),
            submit_options: submit_options(s),
            signing_addresses: s.list("da.signing_addresses"),
            submits_per_account: s.size("da.submits_per_account"),
            batching: batching(s),
            forced_namespace: optional("da.forced_inclusion_namespace"),
            data_namespace: optional("da.data_namespace").unwrap_or_else(|| namespace.clone()),
            namespace,
            block_time: s.duration("da.block_time"),
            pool_blocks: or(s.number("da.mempool_ttl"), POOL_BLOCKS),
            request_timeout: s.duration("da.request_timeout"),
            max_blob_bytes: s.size("da.max_blob_bytes"),
            max_response_bytes: s.size("da.max_response_bytes"),
        },
        p2p: P2p {
            listen_address: s.text("p2p.listen_address"),
            peers: s.list("p2p.peers"),
            blocked_peers: s.list("p2p.blocked_peers"),
            allowed_peers: s.list("p2p.allowed_peers"),
            disable_connection_gater: s.bool("p2p.disable_connection_gater"),
        },
        rpc: Rpc { advertise: advertised(s, "rpc.advertise", &rpc), address: rpc },
        kv: Kv {
            advertise: kv.as_ref().map(|kv| advertised(s, "kv.advertise", kv)).unwrap_or_default(),
            listen: kv,
        },
        engine: Engine {
            kind: engines::find(&s.text("engine.kind"))
                .map_or(EngineKind::Kv, |known| EngineKind::App(known.name)),
            kv_roots: roots(s),
            kv_pool: s.bool("engine.kv_pool"),
            call_timeout: s.duration("engine.call_timeout"),
        },
        queue: Queue {
            max_txs: s.size("queue.max_txs"),
            max_bytes: max_queue_bytes,
            // A transaction and its framing must fit into one block.
            max_tx_bytes: max_block_bytes.saturating_sub(TX_FRAME).min(max_queue_bytes),
            max_waiting: s.size("queue.max_waiting"),
        },
        replay_window: s.number("sequencer.replay_window"),
        max_block_bytes,
        audit: Audit {
            max_bytes: s.number("audit.max_bytes"),
            keep: u32::try_from(s.number("audit.keep")).unwrap_or(u32::MAX),
        },
        min_free_disk: s.number("disk.min_free"),
        snapshot: SnapshotSettings {
            interval: s.number("snapshot.interval"),
            keep: usize::try_from(s.number("snapshot.keep")).unwrap_or(usize::MAX),
            join_blocks: s.number("snapshot.join_blocks"),
        },
        metrics: s.bool("instrumentation.prometheus").then(|| Metrics {
            address: bindable(s.text("instrumentation.prometheus_listen_addr")),
            max_connections: s.size("instrumentation.max_open_connections"),
        }),
        metrics_namespace: s.text("instrumentation.namespace"),
        log: s.log(),
        passphrase_file: s.passphrase_file(),
        raft: raft(s, home),
        settings,
    }
}

/// Returns the state root format of the key-value engine, from the validated `engine.kv_roots`.
pub(crate) fn roots(s: &Settings) -> Roots {
    match s.text("engine.kv_roots").as_str() {
        "testapp" => Roots::Testapp,
        _ => Roots::Tree,
    }
}

/// Returns `da.submit_options` in the form that the DA node expects.
///
/// celestia-node ignores `gas_price` unless `is_gas_price_set` is true. That flag is added if the options
/// contain a positive price but not the flag.
pub fn submit_options(s: &Settings) -> String {
    let configured = s.text("da.submit_options");
    let Ok(options) = serde_json::from_str::<serde_json::Map<String, serde_json::Value>>(&configured) else {
        return configured;
    };
    // Go matches JSON field names case-insensitively.
    let mut options: serde_json::Map<_, _> =
        options.into_iter().map(|(name, value)| (name.to_lowercase(), value)).collect();
    let has_price =
        options.get("gas_price").and_then(serde_json::Value::as_f64).is_some_and(|price| price > 0.0);
    if has_price && !options.contains_key("is_gas_price_set") {
        options.insert("is_gas_price_set".to_owned(), true.into());
    }
    serde_json::Value::Object(options).to_string()
}

fn batching(s: &Settings) -> Batching {
    let share = match s.fraction("da.batch_size_threshold") {
        // In ev-node, zero selects the default.
        share if share <= 0.0 => 0.8,
        share => share,
    };
    let delay = s.duration("da.batch_max_delay");
    #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    // Rounding errors are harmless in this threshold.
    let enough_bytes = (s.size("da.max_blob_bytes") as f64 * share) as usize;
    Batching {
        strategy: match s.text("da.batching_strategy").as_str() {
            "size" => Strategy::Size,
            "time" => Strategy::Time,
            "adaptive" => Strategy::Adaptive,
            _ => Strategy::Immediate,
        },
        enough_bytes,
        max_delay: if delay.is_zero() { s.duration("da.block_time") } else { delay },
        min_items: s.size("da.batch_min_items").max(1),
        most_waiting: (backlog(s) / 2).max(1),
    }
}

/// Returns the number of blocks that may wait for DA inclusion before production pauses.
fn backlog(s: &Settings) -> u64 {
    or(s.number("node.max_pending_headers_and_data"), DEFAULT_BACKLOG)
}

fn raft(s: &Settings, home: &Path) -> Raft {
    let heartbeat_timeout = s.duration("raft.heartbeat_timeout");
    let or_share = |name: &str, fifths: u32| {
        let own = s.duration(name);
        if own.is_zero() { heartbeat_timeout * fifths / 5 } else { own }
    };
    Raft {
        node_id: s.node_id(),
        cluster: cluster::typed(s),
        witness: s.bool("raft.witness"),
        heartbeat_interval: or_share("raft.heartbeat_interval", 1),
        election_timeout_min: or_share("raft.election_timeout_min", 3),
        election_timeout_max: or_share("raft.election_timeout_max", 5),
        snapshot_threshold: or(s.number("raft.snapshot_threshold"), 8192),
        trailing_logs: or(s.number("raft.trailing_logs"), 10_240),
        tls: tls(s, home),
    }
}

fn tls(s: &Settings, home: &Path) -> TlsSettings {
    let user = std::env::home_dir();
    let path = |text: String| home.join(text::path_in(home, &text, user.as_deref()));
    let file = |name: &str| Some(s.text(name)).filter(|text| !text.is_empty()).map(path);
    TlsSettings {
        ca: file("raft.tls.ca"),
        cert: file("raft.tls.cert"),
        key: file("raft.tls.key"),
        insecure_loopback: s.bool("raft.tls.insecure_loopback"),
    }
}

fn or(number: u64, instead_of_zero: u64) -> u64 {
    if number == 0 { instead_of_zero } else { number }
}

/// Refuses conflicting settings.
fn check(config: &Config) -> Result<(), ConfigError> {
    let s = &config.settings;
    if config.node.lazy_mode && config.node.lazy_block_interval <= config.node.block_time {
        let rule = "in lazy mode, the interval must be longer than the block time";
        return Err(contradiction(s, "node.lazy_block_interval", "node.block_time", rule));
    }
    if config.node.aggregator && config.node.light {
        let rule = "a light node cannot produce blocks";
        return Err(contradiction(s, "node.light", "node.aggregator", rule));
    }
    if !config.node.aggregator && !s.duration("node.catchup_timeout").is_zero() {
        let rule = "node.catchup_timeout is only for nodes that produce blocks";
        return Err(contradiction(s, "node.catchup_timeout", "node.aggregator", rule));
    }
    if config.da.batching.strategy != Strategy::Immediate
        && config.da.batching.min_items as u64 > config.da.batching.most_waiting
    {
        let rule = "a batch is posted when half of that backlog waits: lower the first, or raise the second";
        return Err(contradiction(s, "da.batch_min_items", "node.max_pending_headers_and_data", rule));
    }
    for other in ["da.namespace", "da.data_namespace"] {
        if config.da.forced_namespace.as_ref().is_some_and(|forced| *forced == s.text(other)) {
            let rule = "forced transactions need their own namespace, because anyone can post there";
            return Err(contradiction(s, "da.forced_inclusion_namespace", other, rule));
        }
    }
    check_raft(config)?;
    check_tls(config)?;
    if config.max_block_bytes.saturating_add(BLOB_OVERHEAD) > config.da.max_blob_bytes {
        let rule = "a block must fit into a blob, so it must be at least 64 KiB smaller";
        return Err(contradiction(s, "block.max_bytes", "da.max_blob_bytes", rule));
    }
    if config.raft.cluster.is_some() && !s.duration("node.catchup_timeout").is_zero() {
        let rule = "a cluster member catches up from the cluster's log";
        return Err(contradiction(s, "node.catchup_timeout", "raft.enable", rule));
    }
    check_catch_up(config)?;
    if config.node.keep_blocks.is_some_and(|keep| keep < config.replay_window.saturating_mul(2)) {
        let rule = "a node reads the replay window at start: keep at least twice as many blocks";
        return Err(contradiction(s, "node.keep_blocks", "sequencer.replay_window", rule));
    }
    check_seconds(config)?;
    check_addresses(config)?;
    check_security(config)
}

/// Refuses `node.catchup_timeout` in combination with forced inclusion or a passphrase from stdin.
fn check_catch_up(config: &Config) -> Result<(), ConfigError> {
    let s = &config.settings;
    if config.node.catch_up.is_none() {
        return Ok(());
    }
    if config.da.forced_namespace.is_some() {
        let rule = "the progress of forced inclusion cannot be restored from the chain: forced transactions would be included twice";
        return Err(contradiction(s, "node.catchup_timeout", "da.forced_inclusion_namespace", rule));
    }
    if config.passphrase_file.as_deref() == Some(Path::new("-")) {
        let rule = "the node restarts itself once it has caught up, and cannot read stdin again";
        return Err(contradiction(s, "node.catchup_timeout", "signer.passphrase_file", rule));
    }
    Ok(())
}

/// Refuses block times below one second for Ethereum clients that require each block's timestamp, in seconds,
/// to exceed its parent's.
fn check_seconds(config: &Config) -> Result<(), ConfigError> {
    let s = &config.settings;
    let needs_seconds =
        config.engine.kind == EngineKind::App("engine-api") && s.text("evm.dialect") == "testing";
    if config.node.aggregator && needs_seconds && config.node.block_time < Duration::from_secs(1) {
        let rule = "geth and reth accept at most one block per second; only ev-reth (evm.dialect: evolve) accepts more";
        return Err(contradiction(s, "node.block_time", "evm.dialect", rule));
    }
    Ok(())
}

fn check_raft(config: &Config) -> Result<(), ConfigError> {
    let raft = &config.raft;
    let (interval, min, max) =
        (raft.heartbeat_interval, raft.election_timeout_min, raft.election_timeout_max);
    let s = &config.settings;
    if min <= interval {
        let rule = format!(
            "the minimum election time-out ({min:?}) must be longer than the heartbeat interval ({interval:?})"
        );
        return Err(contradiction(s, "raft.election_timeout_min", "raft.heartbeat_interval", &rule));
    }
    if max <= min {
        let rule =
            format!("the maximum election time-out ({max:?}) must be longer than the minimum ({min:?})");
        return Err(contradiction(s, "raft.election_timeout_max", "raft.election_timeout_min", &rule));
    }
    if max <= interval * 3 {
        let rule = format!(
            "the maximum election time-out ({max:?}) must be longer than three heartbeat intervals ({interval:?})"
        );
        return Err(contradiction(s, "raft.election_timeout_max", "raft.heartbeat_interval", &rule));
    }
    // Raft's timers have a resolution of one millisecond.
    if interval < Duration::from_millis(1) {
        let setting = s.get("raft.heartbeat_timeout");
        return Err(ConfigError::BadValue {
            key: setting.key.name.to_owned(),
            value: setting.shown(),
            rule: "results in a heartbeat interval below 1ms".to_owned(),
            from: setting.source.clone(),
        });
    }
    Ok(())
}

fn check_tls(config: &Config) -> Result<(), ConfigError> {
    match config.raft.tls.files() {
        Ok(_) => Ok(()),
        Err(SecurityError::Incomplete(key)) => Err(ConfigError::NotSet {
            key,
            rule: "raft.tls.ca, raft.tls.cert and raft.tls.key must be set together",
        }),
        Err(error) => {
            let (flag, ca) = ("raft.tls.insecure_loopback", "raft.tls.ca");
            Err(contradiction(&config.settings, flag, ca, &error.to_string()))
        }
    }
}

/// Checks that the cluster uses TLS, unless it runs on loopback addresses and plaintext is explicitly
/// allowed.
fn check_security(config: &Config) -> Result<(), ConfigError> {
    let Some(cluster) = &config.raft.cluster else { return Ok(()) };
    match config.raft.tls.choose(cluster.addresses()) {
        Ok(_) => Ok(()),
        Err(error @ SecurityError::NotLoopback(_)) => {
            let (flag, address) = ("raft.tls.insecure_loopback", "raft.raft_addr");
            Err(contradiction(&config.settings, flag, address, &error.to_string()))
        }
        Err(_) => Err(ConfigError::NotSet {
            key: "raft.tls.ca",
            rule: "a cluster needs certificates: create them with `baton tls ca` and `baton tls node`, and set raft.tls.ca, \
                   raft.tls.cert and raft.tls.key; raft.tls.insecure_loopback allows plaintext between loopback addresses",
        }),
    }
}

fn check_addresses(config: &Config) -> Result<(), ConfigError> {
    let metrics = config.metrics.as_ref().map(|metrics| metrics.address.as_str());
    let cluster = config.raft.cluster.as_ref().map(|cluster| cluster.listen.as_str());
    let eth = config.settings.text("eth.address");
    let serves_eth = match config.engine.kind {
        EngineKind::App("evm") => !eth.is_empty(),
        EngineKind::App("engine-api") => config.settings.is_said("eth.address") && !eth.is_empty(),
        EngineKind::Kv | EngineKind::App(_) => false,
    };
    let all = [
        ("rpc.address", Some(config.rpc.address.as_str())),
        ("kv.listen", config.kv.listen.as_deref()),
        ("eth.address", Some(eth.as_str()).filter(|_| serves_eth)),
        ("instrumentation.prometheus_listen_addr", metrics),
        ("raft.raft_addr", cluster),
    ];
    for (index, (key, address)) in all.iter().enumerate() {
        for (other, other_address) in &all[..index] {
            let same = address.is_some() && address == other_address;
            if same && !address.is_some_and(|address| address.ends_with(":0")) {
                let rule = "two servers cannot listen on the same address";
                return Err(contradiction(&config.settings, key, other, rule));
            }
        }
    }
    Ok(())
}
