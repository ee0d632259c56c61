//! Derives the configuration of a member's actors from the node configuration.

use std::time::Duration;

use baton_actors::signer::slot::ChainId;
use baton_actors::{
    barrier, da, da_submitter, engine, executor, inbox, raft, reaper, sequencer, signer, supervisor, syncer,
};
use baton_messages::chain::Signer;
use baton_messages::codec::MAX_BLOCK_BYTES;
use baton_messages::da::Namespace;
use baton_messages::genesis::Genesis;
use baton_storage::Store;

use super::{cluster_settings, compared, members, snapshots};
use crate::app::Opened;
use crate::config::celestia::celestia_config;
use crate::config::signer::{data_key_from, max_unsigned};
use crate::config::{Config, table};
use crate::kv_http;
use crate::wiring::Settings;

/// Maximum bytes of Raft log entries to keep, excluding block bodies.
const LOG_BYTES: u64 = 256 << 20;

/// Returns the gas price from `da.submit_options`, or an empty string if the DA node chooses the price.
fn gas_price(config: &Config) -> String {
    let options = celestia_config(config).map(|config| config.submit_options).unwrap_or_default();
    if options.gas_price > 0.0 { options.gas_price.to_string() } else { String::new() }
}

pub(super) fn settings(
    config: &Config,
    genesis: &Genesis,
    store: &Store,
    signer: &Signer,
    has_external_key: bool,
    app: Option<&Opened>,
) -> Settings {
    let cluster_settings = cluster_settings::of(config, app);
    let mut compared = compared::settings(&config.settings, config.raft.witness);
    compared.extend(app.into_iter().flat_map(|app| app.rules.named()));
    let has_pool = config.engine.kv_pool || app.is_some_and(|app| app.has_pool);
    let call_timeout = config.engine.call_timeout;
    let reply_within = call_timeout + Duration::from_secs(2);
    let retry_after = Duration::from_millis(250);
    Settings {
        raft: raft::Config {
            member: members::own(config, store),
            settings: compared,
            heartbeat_interval: config.raft.heartbeat_interval,
            election_timeout_min: config.raft.election_timeout_min,
            election_timeout_max: config.raft.election_timeout_max,
            snapshot_after: config.raft.snapshot_threshold,
            keep_entries: config.raft.trailing_logs,
            keep_bytes: LOG_BYTES,
            bootstrap: members::bootstrap(config),
            fresh_cluster: uuid::Uuid::new_v4(),
            question_within: Duration::from_secs(5),
            reopen_after: Duration::from_millis(500),
            longest_pause: Duration::from_secs(30),
        },
        sequencer: sequencer::Config {
            max_txs: config.queue.max_txs,
            max_bytes: config.queue.max_bytes,
            max_tx_bytes: config.queue.max_tx_bytes,
            replay_window: usize::try_from(config.replay_window).unwrap_or(usize::MAX),
            max_waiting: config.queue.max_waiting,
            longest_wait: kv_http::Config::default().max_wait,
            awaits_cluster: members::bootstrap(config) != raft::Bootstrap::Sole,
            forward: sequencer::forward::Config::default(),
            acknowledge: config.acknowledge,
            // Long enough for a failover with two elections.
            quorum_within: Duration::from_secs(5).max(config.raft.election_timeout_max * 4),
        },
        engine: engine::Config {
            call_timeout,
            hints: app.is_some_and(|app| app.shares_builds),
            ..engine::Config::default()
        },
        executor: executor::Config {
            block_time: config.node.block_time,
            lazy: config.node.lazy_mode,
            lazy_interval: config.node.lazy_block_interval,
            max_bytes: config.max_block_bytes,
            max_da_backlog: config.node.max_pending,
            max_da_bytes: match config.da.forced_namespace {
                Some(_) => da_submitter::batching::bytes_in_time(
                    genesis.da_epoch_forced_inclusion,
                    config.da.max_blob_bytes,
                ),
                None => 0,
            },
            reply_within,
            retry_after,
            max_unsigned: max_unsigned(&config.settings, has_external_key),
            signs_ahead: executor::signs_ahead(config.node.block_time),
            record_signature_after: (config.node.block_time * 2).max(Duration::from_millis(50)),
            rising_seconds: app.is_some_and(|app| app.rising_seconds),
        },
        reaper: has_pool.then(|| reaper::Config {
            interval: config.node.scrape_interval,
            longest_pause: Duration::from_secs(30),
            reply_within,
            max_bytes: config.max_block_bytes,
        }),
        da: da::Config {
            request_timeout: config.da.request_timeout,
            block_time: config.da.block_time,
            ..da::Config::default()
        },
        da_submitter: da_submitter::Config {
            header_namespace: Namespace::of(&config.da.namespace),
            data_namespace: Namespace::of(&config.da.data_namespace),
            signer: signer.clone(),
            data_key_from: data_key_from(&config.settings),
            batching: match config.da.forced_namespace {
                Some(_) => {
                    let quarter = u32::try_from(genesis.da_epoch_forced_inclusion / 4).unwrap_or(u32::MAX);
                    config.da.batching.in_time_for_forced(config.da.block_time.saturating_mul(quarter))
                }
                None => config.da.batching,
            },
            max_bytes: config.da.max_blob_bytes,
            // A fast chain produces thousands of small headers while one submission is in flight, so this
            // limit is high. If it is too high for the DA node, that node reports an error.
            max_blobs: 4_096,
            interval: (config.da.block_time / 4).max(Duration::from_millis(100)),
            da_block_time: config.da.block_time,
            submit_within: config.da.request_timeout + Duration::from_secs(2),
            reply_within,
            // Add a margin, because the DA node may lag a few blocks behind its network.
            pool_blocks: config.da.pool_blocks.saturating_add(3),
            gas_price: gas_price(config),
        },
        syncer: syncer::Config {
            reply_within,
            retry_after,
            log_every: 1_000,
            backfill: syncer::backfill::Config::default(),
            executes: !config.raft.witness,
        },
        supervisor: supervisor::Config {
            times: supervisor::peers::Times {
                heartbeat: config.raft.heartbeat_interval,
                election_min: config.raft.election_timeout_min,
                election_max: config.raft.election_timeout_max,
            },
            witness: config.raft.witness,
            rpc: config.rpc.advertise.clone(),
            intake: config.kv.advertise.clone(),
            settings: cluster_settings,
            disk_limit: (config.raft.election_timeout_max * 3).max(Duration::from_millis(500)),
            stalled_after: (config.node.block_time * 10).max(config.raft.election_timeout_max * 10),
            // The limit is generous, so that neither a single hanging call nor a few full DA blocks count as
            // a DA outage.
            da_limit: (config.da.block_time * 5).max(config.da.request_timeout),
            da_every: config.da.block_time.max(Duration::from_secs(1)),
            ..supervisor::Config::default()
        },
        signer: signer::Config {
            chain: ChainId { name: genesis.chain_id.clone(), genesis: genesis.hash() },
            initial_height: genesis.initial_height,
        },
        reads: reads(config),
        p2p: None,
        snapshots: snapshots::config(config, reply_within),
        keep_blocks: config.node.keep_blocks,
        inbox: config.da.forced_namespace.as_ref().map(|namespace| inbox::Config {
            namespace: Namespace::of(namespace),
            max_tx_bytes: largest_forced(config.da.max_blob_bytes, &genesis.chain_id),
            max_bytes: config.da.max_blob_bytes * 4,
            max_txs: 100_000,
            da_block_time: config.da.block_time,
            reply_within: config.da.request_timeout + Duration::from_secs(2),
        }),
    }
}

/// Returns the read barrier's configuration, or `None` if the node reads locally.
fn reads(config: &Config) -> Option<barrier::Config> {
    // Long enough for several elections, but shorter than the servers' request timeout.
    let timeout =
        (config.raft.election_timeout_max * 10).clamp(Duration::from_secs(2), Duration::from_secs(8));
    let is_consistent = config.settings.value(table::RPC_READS) == "consistent";
    is_consistent.then_some(barrier::Config { timeout, max_waiting: 16_384 })
}

/// Returns the maximum size of a forced transaction.
///
/// A block with such a transaction must fit into a blob, and into a message between members. Otherwise anyone
/// could halt the chain by posting a forced transaction whose block cannot be replicated.
///
/// The limit must also be as high as possible, because ev-node's full nodes expect the chain to include every
/// forced transaction that fits into a blob. So only two things are subtracted from the blob size: the length
/// of the chain id, and 1 KiB for the block's signature and framing.
pub(super) fn largest_forced(max_blob_bytes: usize, chain_id: &str) -> usize {
    max_blob_bytes.saturating_sub(FORCED_OVERHEAD + chain_id.len()).min(MAX_BLOCK_BYTES)
}

const FORCED_OVERHEAD: usize = 1 << 10;

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Data, Metadata, SignedData};
    use baton_messages::types::{Hash, Height, Timestamp, Tx};
    use bytes::Bytes;

    use super::*;

    #[test]
    fn the_largest_forced_transaction_fits_into_member_messages() {
        let limits = crate::cluster::Limits::default();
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
