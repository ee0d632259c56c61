//! Validates combinations of settings and builds the typed configuration.

use std::path::Path;
use std::time::Duration;

use baton_actors::availability::da_submitter::batching::{Batching, Strategy};
use baton_actors::execution::engine::kv::Roots;
use baton_transport::cluster::security::{SecurityError, TlsSettings};
use zeroize::Zeroizing;

use crate::config::batching::is_development;
use crate::config::cluster::{self, advertised};
use crate::config::key::{Treatment, TypedKey};
use crate::config::settings::{Setting, Settings, contradiction};
use crate::config::text::bindable;
use crate::config::value::Value;
use crate::config::{
    Audit, Config, ConfigError, Da, Engine, EngineKind, Kv, Metrics, Node, P2p, Queue, Raft, Rpc, Secret,
    SnapshotSettings, Warning, table, text,
};
use crate::engines;

/// Default for the maximum number of blocks waiting for DA inclusion.
const DEFAULT_BACKLOG: u64 = 100_000;

/// Number of DA blocks for which Celestia's mempool keeps a transaction.
const POOL_BLOCKS: u64 = 36;
/// The same in the draft CIP-54, whose blocks take 0.8 to 1.2 s instead of 2.6 s.
const FAST_POOL_BLOCKS: u64 = 117;
const FAST_DA_BLOCKS_BELOW: Duration = Duration::from_secs(2);

/// Maximum number of bytes that the block encoding adds to a transaction.
pub(crate) const TX_FRAME: usize = 16;

/// Bytes of a blob that are reserved for data other than transactions.
pub(crate) const BLOB_OVERHEAD: usize = 64 << 10;

/// Validates the settings and returns the typed configuration with any warnings.
pub fn build(home: &Path, settings: Settings) -> Result<(Config, Vec<Warning>), ConfigError> {
    let mut warnings = treat(&settings)?;
    warnings.extend(super::signer::check(&settings, home)?);
    warnings.extend(super::tx_signer::check(&settings)?);
    check_app(&settings)?;
    warnings.extend(super::engine::unused(&settings));
    super::archive::check(&settings)?;
    super::archive_url::check(&settings)?;
    cluster::check(&settings)?;
    cluster::first_roster(&settings)?;
    super::record::check(&settings)?;
    let config = typed(home, settings);
    check(&config)?;
    Ok((config, warnings))
}

/// Checks that `engine.kind` names a known app, and that the app accepts `engine.options`.
fn check_app(settings: &Settings) -> Result<(), ConfigError> {
    let (kind, names) = (settings.value(table::ENGINE_KIND), engines::names());
    if !names.contains(&kind.as_str()) {
        let rule = format!("must be one of {}", names.join(", "));
        return Err(settings.setting(table::ENGINE_KIND).bad_value(&rule));
    }
    let has_engine = !settings.value(table::RAFT_WITNESS) && !settings.value(table::NODE_LIGHT);
    match engines::find(&kind).filter(|_| has_engine).map(|engine| (engine.check)(settings)) {
        Some(Err(rule)) => Err(settings.setting(table::ENGINE_OPTIONS).bad_value(&rule)),
        Some(Ok(())) | None => Ok(()),
    }
}

/// Refuses unsupported values, and returns warnings for values that have no effect.
fn treat(settings: &Settings) -> Result<Vec<Warning>, ConfigError> {
    let mut warnings = settings.warnings().to_vec();
    for setting in settings.iter() {
        let key = setting.key;
        if key.when.is_some_and(|other| settings.get(other).value != Value::Bool(true)) {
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
            Treatment::Ignored(why) | Treatment::Retired(why) if setting.value != key.default_value() => {
                warnings.push(warning(setting, why));
            }
            Treatment::Ignored(_)
            | Treatment::Retired(_)
            | Treatment::Own
            | Treatment::Same
            | Treatment::Translated(_) => {}
        }
    }
    let gater = table::P2P_DISABLE_CONNECTION_GATER;
    let is_gater_off = settings.setting(gater).is_set() && settings.value(gater);
    if is_gater_off && !settings.value(table::P2P_BLOCKED_PEERS).is_empty() {
        warnings.push(warning(settings.setting(gater), "p2p.blocked_peers always applies"));
    }
    let own =
        [table::RAFT_HEARTBEAT_INTERVAL, table::RAFT_ELECTION_TIMEOUT_MIN, table::RAFT_ELECTION_TIMEOUT_MAX];
    let heartbeat_timeout = settings.setting(table::RAFT_HEARTBEAT_TIMEOUT);
    let overridden = own.into_iter().all(|key| !settings.value(key).is_zero());
    // `raft.heartbeat_timeout` has no effect if the heartbeat interval and both election timeouts are set.
    // Warn only about a non-default value, because older generated files contain the default.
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
    let namespace = s.value(table::DA_NAMESPACE);
    let max_block_bytes = s.size(table::BLOCK_MAX_BYTES);
    let max_queue_bytes = s.size(table::QUEUE_MAX_BYTES);
    let rpc = bindable(s.value(table::RPC_ADDRESS));
    let without_engine = s.value(table::RAFT_WITNESS) || s.value(table::NODE_LIGHT);
    let kv = s.non_empty(table::KV_LISTEN).filter(|_| !without_engine).map(bindable);
    Config {
        files: s.files(home),
        node: Node {
            aggregator: s.value(table::NODE_AGGREGATOR),
            light: s.value(table::NODE_LIGHT),
            catch_up: Some(s.value(table::NODE_CATCHUP_TIMEOUT)).filter(|timeout| !timeout.is_zero()),
            keep_blocks: Some(s.value(table::NODE_KEEP_BLOCKS)).filter(|blocks| *blocks > 0),
            readiness_max_behind: s.value(table::NODE_READINESS_MAX_BLOCKS_BEHIND),
            readiness_window: s.value(table::NODE_READINESS_WINDOW_SECONDS),
            reads_da: !s.value(table::DA_ADDRESS).is_empty(),
            asks_peers: !s.value(table::P2P_PEERS).is_empty() || s.archive_url().is_some(),
            block_time: s.value(table::NODE_BLOCK_TIME),
            max_pending: backlog(s),
            lazy_mode: s.value(table::NODE_LAZY_MODE),
            lazy_block_interval: s.value(table::NODE_LAZY_BLOCK_INTERVAL),
            scrape_interval: s.value(table::NODE_SCRAPE_INTERVAL),
            max_clock_drift: Some(s.value(table::NODE_MAX_CLOCK_DRIFT))
                .filter(|drift| !drift.is_zero())
                .unwrap_or(Duration::MAX),
        },
        da: Da {
            start_height: s.value(table::DA_START_HEIGHT),
            address: s.value(table::DA_ADDRESS),
            auth_token: s.non_empty(table::DA_AUTH_TOKEN).map(|text| Secret(Zeroizing::new(text))),
            submit_options: submit_options(s),
            signing_addresses: s.value(table::DA_SIGNING_ADDRESSES),
            submits_per_account: s.size(table::DA_SUBMITS_PER_ACCOUNT),
            batching: batching(s),
            forced_namespace: s.non_empty(table::DA_FORCED_INCLUSION_NAMESPACE),
            data_namespace: s.non_empty(table::DA_DATA_NAMESPACE).unwrap_or_else(|| namespace.clone()),
            namespace,
            block_time: s.value(table::DA_BLOCK_TIME),
            pool_blocks: or(s.value(table::DA_MEMPOOL_TTL), pool_blocks(s.value(table::DA_BLOCK_TIME))),
            request_timeout: s.value(table::DA_REQUEST_TIMEOUT),
            max_blob_bytes: s.size(table::DA_MAX_BLOB_BYTES),
            max_response_bytes: s.size(table::DA_MAX_RESPONSE_BYTES),
        },
        p2p: P2p {
            listen_address: super::text::bindable_multiaddrs(
                &s.value(table::P2P_LISTEN_ADDRESS),
                baton_ports::listen::has_ipv6,
            ),
            peers: s.value(table::P2P_PEERS),
            blocked_peers: s.value(table::P2P_BLOCKED_PEERS),
            allowed_peers: s.value(table::P2P_ALLOWED_PEERS),
        },
        rpc: Rpc { advertise: advertised(s, table::RPC_ADVERTISE, &rpc), address: rpc },
        kv: Kv {
            advertise: kv.as_ref().map(|kv| advertised(s, table::KV_ADVERTISE, kv)).unwrap_or_default(),
            listen: kv,
        },
        engine: Engine {
            kind: engines::find(&s.value(table::ENGINE_KIND))
                .map_or(EngineKind::Kv, |known| EngineKind::App(known.name)),
            kv_roots: roots(s),
            call_timeout: s.value(table::ENGINE_CALL_TIMEOUT),
        },
        queue: Queue {
            max_txs: s.size(table::QUEUE_MAX_TXS),
            max_bytes: max_queue_bytes,
            // A transaction and its framing must fit into one block.
            max_tx_bytes: max_block_bytes.saturating_sub(TX_FRAME).min(max_queue_bytes),
            max_waiting: s.size(table::QUEUE_MAX_WAITING),
        },
        replay_window: s.value(table::SEQUENCER_REPLAY_WINDOW),
        max_block_bytes,
        audit: Audit {
            empty_blocks_per_line: s.value(table::AUDIT_EMPTY_BLOCKS_PER_LINE),
            max_bytes: s.value(table::AUDIT_MAX_BYTES),
            keep: u32::try_from(s.value(table::AUDIT_KEEP)).unwrap_or(u32::MAX),
        },
        min_free_disk: s.value(table::DISK_MIN_FREE),
        snapshot: SnapshotSettings {
            interval: s.value(table::SNAPSHOT_INTERVAL),
            keep: s.size(table::SNAPSHOT_KEEP),
            join_blocks: s.history_limit(table::SNAPSHOT_JOIN_BLOCKS),
            // `signer::check` has validated the address.
            trusted_proposer: s.trusted_proposer().ok().flatten(),
        },
        metrics: s.value(table::INSTRUMENTATION_PROMETHEUS).then(|| Metrics {
            address: bindable(s.value(table::INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR)),
            max_connections: s.size(table::INSTRUMENTATION_MAX_OPEN_CONNECTIONS),
        }),
        metrics_namespace: s.value(table::INSTRUMENTATION_NAMESPACE),
        log: s.log(),
        passphrase_file: s.passphrase_file(),
        raft: raft(s, home),
        settings,
    }
}

/// Returns the state root format of the key-value engine, from the validated `engine.kv_roots`.
pub(crate) fn roots(s: &Settings) -> Roots {
    match s.value(table::ENGINE_KV_ROOTS).as_str() {
        "testapp" => Roots::Testapp,
        _ => Roots::Tree,
    }
}

/// Returns `da.submit_options` in the form that the DA node expects.
///
/// celestia-node ignores `gas_price` unless the flag `is_gas_price_set` is true. This function therefore adds
/// the flag to options with a positive price. A flag that is already in the options stays unchanged.
pub fn submit_options(s: &Settings) -> String {
    let configured = s.value(table::DA_SUBMIT_OPTIONS);
    let Ok(options) = serde_json::from_str::<serde_json::Map<String, serde_json::Value>>(&configured) else {
        return configured;
    };
    // The DA node matches JSON field names case-insensitively, as Go does. Lower-case the names, so that the
    // lookups below do the same.
    let mut options: serde_json::Map<_, _> =
        options.into_iter().map(|(name, value)| (name.to_lowercase(), value)).collect();
    let has_price =
        options.get("gas_price").and_then(serde_json::Value::as_f64).is_some_and(|price| price > 0.0);
    if has_price && !options.contains_key("is_gas_price_set") {
        options.insert("is_gas_price_set".to_owned(), true.into());
    }
    serde_json::Value::Object(options).to_string()
}

/// Returns the mempool period of the Celestia network that has this block time.
fn pool_blocks(da_block_time: Duration) -> u64 {
    if da_block_time < FAST_DA_BLOCKS_BELOW && !is_development(da_block_time) {
        FAST_POOL_BLOCKS
    } else {
        POOL_BLOCKS
    }
}

fn batching(s: &Settings) -> Batching {
    let share = match s.value(table::DA_BATCH_SIZE_THRESHOLD) {
        // In ev-node, zero selects the default.
        share if share <= 0.0 => 0.8,
        share => share,
    };
    let delay = s.value(table::DA_BATCH_MAX_DELAY);
    #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    // Rounding errors are harmless in this threshold.
    let enough_bytes = (s.size(table::DA_MAX_BLOB_BYTES) as f64 * share) as usize;
    Batching {
        strategy: match s.value(table::DA_BATCHING_STRATEGY).as_str() {
            "size" => Strategy::Size,
            "time" => Strategy::Time,
            "adaptive" => Strategy::Adaptive,
            _ => Strategy::Immediate,
        },
        enough_bytes,
        max_delay: if delay.is_zero() { s.value(table::DA_BLOCK_TIME) } else { delay },
        min_items: s.size(table::DA_BATCH_MIN_ITEMS).max(1),
        most_waiting: (backlog(s) / 2).max(1),
    }
}

/// Returns the number of blocks that may wait for DA inclusion before production pauses.
fn backlog(s: &Settings) -> u64 {
    or(s.value(table::NODE_MAX_PENDING_HEADERS_AND_DATA), DEFAULT_BACKLOG)
}

fn raft(s: &Settings, home: &Path) -> Raft {
    let heartbeat_timeout = s.value(table::RAFT_HEARTBEAT_TIMEOUT);
    let or_share = |key: TypedKey<Duration>, fifths: u32| {
        let own = s.value(key);
        if own.is_zero() { heartbeat_timeout * fifths / 5 } else { own }
    };
    Raft {
        node_id: s.node_id(),
        cluster: cluster::typed(s),
        witness: s.value(table::RAFT_WITNESS),
        heartbeat_interval: or_share(table::RAFT_HEARTBEAT_INTERVAL, 1),
        election_timeout_min: or_share(table::RAFT_ELECTION_TIMEOUT_MIN, 3),
        election_timeout_max: or_share(table::RAFT_ELECTION_TIMEOUT_MAX, 5),
        snapshot_threshold: or(s.value(table::RAFT_SNAPSHOT_THRESHOLD), 8192),
        trailing_logs: or(s.value(table::RAFT_TRAILING_LOGS), 10_240),
        tls: tls(s, home),
        record: super::record::typed(s, home),
    }
}

fn tls(s: &Settings, home: &Path) -> TlsSettings {
    let path = |text: String| home.join(text::path(&text));
    let file = |key: TypedKey<String>| s.non_empty(key).map(path);
    TlsSettings {
        ca: file(table::RAFT_TLS_CA),
        cert: file(table::RAFT_TLS_CERT),
        key: file(table::RAFT_TLS_KEY),
        insecure_loopback: s.value(table::RAFT_TLS_INSECURE_LOOPBACK),
    }
}

fn or(number: u64, instead_of_zero: u64) -> u64 {
    if number == 0 { instead_of_zero } else { number }
}

/// Refuses conflicting settings.
fn check(config: &Config) -> Result<(), ConfigError> {
    let s = &config.settings;
    // Each address becomes a metric label, where these characters would make the whole scrape invalid.
    if config.da.signing_addresses.iter().any(|address| address.contains(['"', '\\', '\n'])) {
        let rule = "an address cannot contain a quote, a backslash or a line break";
        return Err(s.setting(table::DA_SIGNING_ADDRESSES).bad_value(rule));
    }
    if config.node.lazy_mode && config.node.lazy_block_interval <= config.node.block_time {
        let rule = "in lazy mode, the interval must be longer than the block time";
        return Err(contradiction(s, table::NODE_LAZY_BLOCK_INTERVAL, table::NODE_BLOCK_TIME, rule));
    }
    if config.node.aggregator && config.node.light {
        let rule = "a light node cannot produce blocks";
        return Err(contradiction(s, table::NODE_LIGHT, table::NODE_AGGREGATOR, rule));
    }
    if !config.node.aggregator && !s.value(table::NODE_CATCHUP_TIMEOUT).is_zero() {
        let rule = "node.catchup_timeout is only for nodes that produce blocks";
        return Err(contradiction(s, table::NODE_CATCHUP_TIMEOUT, table::NODE_AGGREGATOR, rule));
    }
    if config.da.batching.strategy != Strategy::Immediate
        && config.da.batching.min_items as u64 > config.da.batching.most_waiting
    {
        let rule = "a batch is posted when half of that backlog waits: lower the first, or raise the second";
        return Err(contradiction(
            s,
            table::DA_BATCH_MIN_ITEMS,
            table::NODE_MAX_PENDING_HEADERS_AND_DATA,
            rule,
        ));
    }
    for other in [table::DA_NAMESPACE, table::DA_DATA_NAMESPACE] {
        if config.da.forced_namespace.as_ref().is_some_and(|forced| *forced == s.value(other)) {
            let rule = "forced transactions need their own namespace, because anyone can post there";
            return Err(contradiction(s, table::DA_FORCED_INCLUSION_NAMESPACE, other, rule));
        }
    }
    check_raft(config)?;
    check_tls(config)?;
    if config.max_block_bytes.saturating_add(BLOB_OVERHEAD) > config.da.max_blob_bytes {
        let rule = "a block must fit into a blob, so it must be at least 64 KiB smaller";
        return Err(contradiction(s, table::BLOCK_MAX_BYTES, table::DA_MAX_BLOB_BYTES, rule));
    }
    if config.raft.cluster.is_some() && !s.value(table::NODE_CATCHUP_TIMEOUT).is_zero() {
        let rule = "a cluster member catches up from the cluster's log";
        return Err(contradiction(s, table::NODE_CATCHUP_TIMEOUT, table::RAFT_ENABLE, rule));
    }
    check_catch_up(config)?;
    if config.node.keep_blocks.is_some_and(|keep| keep < config.replay_window.saturating_mul(2)) {
        let rule = "a node reads the replay window at start: keep at least twice as many blocks";
        return Err(contradiction(s, table::NODE_KEEP_BLOCKS, table::SEQUENCER_REPLAY_WINDOW, rule));
    }
    check_seconds(config)?;
    check_addresses(config)?;
    check_security(config)
}

/// Refuses `node.catchup_timeout` in combination with a passphrase from stdin.
fn check_catch_up(config: &Config) -> Result<(), ConfigError> {
    let s = &config.settings;
    if config.node.catch_up.is_none() {
        return Ok(());
    }
    if config.passphrase_file.as_deref() == Some(Path::new("-")) {
        let rule = "the node restarts itself once it has caught up, and cannot read stdin again";
        return Err(contradiction(s, table::NODE_CATCHUP_TIMEOUT, table::SIGNER_PASSPHRASE_FILE, rule));
    }
    Ok(())
}

/// Refuses a block time below one second if the Ethereum client cannot support it. Such a client counts time
/// in whole seconds, and requires each block's timestamp to exceed its parent's.
fn check_seconds(config: &Config) -> Result<(), ConfigError> {
    let s = &config.settings;
    let needs_seconds =
        config.engine.kind == EngineKind::App("engine-api") && s.value(table::EVM_DIALECT) == "testing";
    if config.node.aggregator && needs_seconds && config.node.block_time < Duration::from_secs(1) {
        let rule = "geth and reth accept at most one block per second; only ev-reth (evm.dialect: evolve) accepts more";
        return Err(contradiction(s, table::NODE_BLOCK_TIME, table::EVM_DIALECT, rule));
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
            "the minimum election timeout ({min:?}) must be longer than the heartbeat interval ({interval:?})"
        );
        return Err(contradiction(
            s,
            table::RAFT_ELECTION_TIMEOUT_MIN,
            table::RAFT_HEARTBEAT_INTERVAL,
            &rule,
        ));
    }
    if max <= min {
        let rule =
            format!("the maximum election timeout ({max:?}) must be longer than the minimum ({min:?})");
        return Err(contradiction(
            s,
            table::RAFT_ELECTION_TIMEOUT_MAX,
            table::RAFT_ELECTION_TIMEOUT_MIN,
            &rule,
        ));
    }
    if max <= interval * 3 {
        let rule = format!(
            "the maximum election timeout ({max:?}) must be longer than three heartbeat intervals ({interval:?})"
        );
        return Err(contradiction(
            s,
            table::RAFT_ELECTION_TIMEOUT_MAX,
            table::RAFT_HEARTBEAT_INTERVAL,
            &rule,
        ));
    }
    // Raft's timers have a resolution of one millisecond.
    if interval < Duration::from_millis(1) {
        let rule = "results in a heartbeat interval below 1ms";
        return Err(s.setting(table::RAFT_HEARTBEAT_TIMEOUT).bad_value(rule));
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
            let (flag, ca) = (table::RAFT_TLS_INSECURE_LOOPBACK, table::RAFT_TLS_CA);
            Err(contradiction(&config.settings, flag, ca, &error.to_string()))
        }
    }
}

/// Checks that the cluster uses TLS. Plaintext is accepted only between loopback addresses, and only with
/// `raft.tls.insecure_loopback`.
fn check_security(config: &Config) -> Result<(), ConfigError> {
    let Some(cluster) = &config.raft.cluster else { return Ok(()) };
    match config.raft.tls.choose(cluster.addresses()) {
        Ok(_) => Ok(()),
        Err(error @ SecurityError::NotLoopback(_)) => {
            let (flag, address) = (table::RAFT_TLS_INSECURE_LOOPBACK, table::RAFT_RAFT_ADDR);
            Err(contradiction(&config.settings, flag, address, &error.to_string()))
        }
        Err(_) => Err(ConfigError::NotSet {
            key: table::RAFT_TLS_CA.name,
            rule: "a cluster needs certificates: create them with `baton tls ca` and `baton tls node`, and set raft.tls.ca, \
                   raft.tls.cert and raft.tls.key; raft.tls.insecure_loopback allows plaintext between loopback addresses",
        }),
    }
}

fn check_addresses(config: &Config) -> Result<(), ConfigError> {
    let metrics = config.metrics.as_ref().map(|metrics| metrics.address.as_str());
    let cluster = config.raft.cluster.as_ref().map(|cluster| cluster.listen.as_str());
    let eth = bindable(config.settings.value(table::ETH_ADDRESS));
    let serves_eth = match config.engine.kind {
        EngineKind::App("evm") => !eth.is_empty(),
        EngineKind::App("engine-api") => {
            config.settings.setting(table::ETH_ADDRESS).is_set() && !eth.is_empty()
        }
        EngineKind::Kv | EngineKind::App(_) => false,
    };
    let control = config.settings.non_empty(table::CONTROL_ADDRESS).map(bindable);
    let all = [
        (table::RPC_ADDRESS, Some(config.rpc.address.as_str())),
        (table::KV_LISTEN, config.kv.listen.as_deref()),
        (table::ETH_ADDRESS, serves_eth.then_some(eth.as_str())),
        (table::INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR, metrics),
        (table::RAFT_RAFT_ADDR, cluster),
        (table::CONTROL_ADDRESS, control.as_deref()),
    ];
    for (index, (key, address)) in all.iter().enumerate() {
        for (other, other_address) in &all[..index] {
            let same = address.is_some() && address == other_address;
            if same && !address.is_some_and(|address| address.ends_with(":0")) {
                let rule = "two servers cannot listen on the same address";
                return Err(contradiction(&config.settings, *key, *other, rule));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mempool_period_follows_the_da_block_time() {
        let periods =
            [250, 800, 1_000, 1_200, 2_600, 6_000].map(|time| pool_blocks(Duration::from_millis(time)));
        assert_eq!(periods, [36, 117, 36, 117, 36, 36]);
    }
}
