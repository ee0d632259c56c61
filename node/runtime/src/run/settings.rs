//! Derives the configuration of a member's actors from the node configuration.

use baton_actors::leadership::supervisor::peers::Times;
use baton_messages::chain::Signer;
use baton_messages::genesis::Genesis;
use baton_messages::types::DaHeight;
use baton_storage::Store;
use baton_web::kv_http;
pub(super) use baton_wiring::options::largest_forced;
use baton_wiring::options::{Identity, Options};
use baton_wiring::wiring::Settings;

use super::{cluster_settings, compared, members, snapshots};
use crate::app::Opened;
use crate::config::celestia::celestia_config;
use crate::config::signer::{data_key_from, max_unsigned};
use crate::config::{Config, table};

/// Returns the gas price from `da.submit_options`, or an empty string if the DA node chooses the price.
fn gas_price(config: &Config) -> String {
    let options = celestia_config(config).map(|config| config.submit_options).unwrap_or_default();
    if options.gas_price > 0.0 { options.gas_price.to_string() } else { String::new() }
}

pub(super) fn options(config: &Config, has_external_key: bool, app: Option<&Opened>) -> Options {
    let has_pool = app.is_some_and(|app| app.has_pool);
    Options {
        times: Times {
            heartbeat: config.raft.heartbeat_interval,
            election_min: config.raft.election_timeout_min,
            election_max: config.raft.election_timeout_max,
        },
        snapshot_threshold: config.raft.snapshot_threshold,
        trailing_logs: config.raft.trailing_logs,
        block_time: config.node.block_time,
        lazy_mode: config.node.lazy_mode,
        lazy_block_interval: config.node.lazy_block_interval,
        max_block_bytes: config.max_block_bytes,
        max_pending: config.node.max_pending,
        max_unsigned: max_unsigned(&config.settings, has_external_key),
        data_key_from: data_key_from(&config.settings),
        keep_blocks: config.node.keep_blocks,
        prunes_headers: config.settings.value(table::NODE_PRUNE_HEADERS),
        call_timeout: config.engine.call_timeout,
        scrape_interval: has_pool.then_some(config.node.scrape_interval),
        queue_txs: config.queue.max_txs,
        queue_bytes: config.queue.max_bytes,
        max_tx_bytes: config.queue.max_tx_bytes,
        max_waiting: config.queue.max_waiting,
        longest_wait: kv_http::Config::default().max_wait,
        replay_window: usize::try_from(config.replay_window).unwrap_or(usize::MAX),
        has_consistent_reads: config.settings.value(table::RPC_READS) == "consistent",
        namespace: config.da.namespace.clone(),
        data_namespace: config.da.data_namespace.clone(),
        forced_namespace: config.da.forced_namespace.clone(),
        da_block_time: config.da.block_time,
        da_request_timeout: config.da.request_timeout,
        da_start_height: DaHeight(config.da.start_height),
        mempool_ttl: config.da.pool_blocks,
        max_blob_bytes: config.da.max_blob_bytes,
        batching: config.da.batching,
        trusted_tip: config.settings.value(table::NODE_TRUST_TIP),
    }
}

pub(super) fn settings(
    config: &Config,
    options: &Options,
    genesis: &Genesis,
    store: &Store,
    signer: &Signer,
    app: Option<&Opened>,
) -> Settings {
    let mut settings = options.settings(Identity {
        genesis,
        signer: signer.clone(),
        member: members::own(config, store),
        bootstrap: members::bootstrap(config),
        fresh_cluster: uuid::Uuid::new_v4(),
    });
    settings.raft.settings = compared::settings(&config.settings, config.raft.witness);
    if let Some(app) = app {
        settings.raft.settings.extend(app.rules.named());
        settings.engine.hints = app.shares_builds;
        settings.executor.rising_seconds = app.rising_seconds;
    }
    settings.da_submitter.gas_price = gas_price(config);
    settings.supervisor.rpc = config.rpc.advertise.clone();
    settings.supervisor.intake = config.kv.advertise.clone();
    settings.supervisor.settings = cluster_settings::of(config, app);
    settings.snapshots = snapshots::config(config, settings.syncer.reply_within);
    settings
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Data, Metadata, SignedData};
    use baton_messages::types::{Hash, Height, Timestamp, Tx};
    use baton_wiring::options::FORCED_OVERHEAD;
    use bytes::Bytes;

    use super::*;

    #[test]
    fn the_largest_forced_transaction_fits_into_member_messages() {
        let limits = baton_transport::cluster::Limits::default();
        for max_blob_bytes in [131_072, 5 << 20, 32 << 20, 1 << 30, usize::MAX] {
            let largest = largest_forced(max_blob_bytes, "chain");
            let room = limits.append.bytes.min(limits.bulk.bytes);
            assert!(largest + (8 << 20) <= room, "{largest} of {max_blob_bytes} bytes, {room} fit");
        }
    }

    #[test]
    fn a_block_with_the_largest_forced_transaction_fits_into_a_blob() {
        let (most, chain_id) = (1 << 20, "c".repeat(500));
        let txs = vec![Tx(Bytes::from(vec![7; largest_forced(most, &chain_id)]))];
        let (height, time, last_data_hash) =
            (Height(u64::MAX), Timestamp(u64::MAX), Hash::of(b"x").to_bytes());
        let metadata = Metadata { chain_id, height, time, last_data_hash };
        let signer = Signer { address: Hash::of(b"x").to_bytes(), pub_key: vec![7; 36].into() };
        let data = Data { metadata: Some(metadata), txs };
        let blob = SignedData { data, signature: vec![7; 64].into(), signer }.encode();
        assert!(blob.len() <= most && blob.len() + FORCED_OVERHEAD > most, "{} bytes", blob.len());
    }
}
