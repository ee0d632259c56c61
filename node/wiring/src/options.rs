//! Derives a member's actors and their configuration from the operator's settings.
//!
//! The binary and the simulation both start here, so they run the same actors with the same derived limits.

use std::time::Duration;

use baton_actors::availability::da_submitter::batching::Batching;
use baton_actors::availability::{da, da_backlog, da_submitter};
use baton_actors::consensus::raft;
use baton_actors::execution::{barrier, engine, syncer};
use baton_actors::leadership::supervisor::peers::Times;
use baton_actors::leadership::{supervisor, tip_verifier};
use baton_actors::production::{executor, inbox, reaper, sequencer};
use baton_actors::retention::keeping::BackfillConfig;
use baton_actors::signing::signer;
use baton_messages::chain::Signer;
use baton_messages::cluster::MemberSettings;
use baton_messages::codec::MAX_BLOCK_BYTES;
use baton_messages::da::Namespace;
use baton_messages::genesis::Genesis;
use baton_messages::types::{DaHeight, Height, Member};
use baton_ports::signer::slot::ChainId;
use uuid::Uuid;

use crate::wiring::{Settings, Wiring};

/// Maximum bytes of Raft log entries to keep, excluding block bodies.
const LOG_BYTES: u64 = 256 << 20;

/// The settings that reach a member's actors. The table of settings documents them.
#[derive(Clone, Debug)]
pub struct Options {
    pub times: Times,
    pub snapshot_threshold: u64,
    pub trailing_logs: u64,

    pub block_time: Duration,
    pub lazy_mode: bool,
    pub lazy_block_interval: Duration,
    pub max_block_bytes: usize,
    pub max_pending: u64,
    pub max_unsigned: usize,
    pub data_key_from: Option<Height>,
    pub keep_blocks: Option<u64>,
    pub prunes_headers: bool,
    pub call_timeout: Duration,
    /// `None` if the engine has no pool of its own.
    pub scrape_interval: Option<Duration>,

    pub queue_txs: usize,
    pub queue_bytes: usize,
    pub max_tx_bytes: usize,
    pub max_waiting: usize,
    /// The longest time for which a client may wait for an outcome.
    pub longest_wait: Duration,
    pub replay_window: usize,
    pub has_consistent_reads: bool,

    pub namespace: String,
    pub data_namespace: String,
    pub forced_namespace: Option<String>,
    pub da_block_time: Duration,
    pub da_request_timeout: Duration,
    pub da_start_height: DaHeight,
    pub mempool_ttl: u64,
    pub max_blob_bytes: usize,
    pub batching: Batching,
    pub trusted_tip: String,
}

/// A member's place in its chain and cluster.
#[derive(Clone, Debug)]
pub struct Identity<'a> {
    pub genesis: &'a Genesis,
    pub signer: Signer,
    pub member: Member,
    pub bootstrap: raft::Bootstrap,
    /// The id that the cluster gets if this member founds it.
    pub fresh_cluster: Uuid,
}

impl Options {
    /// Returns the configuration of each actor. The caller adds what depends on its engine and its addresses.
    #[must_use]
    pub fn settings(&self, identity: Identity<'_>) -> Settings {
        let Identity { genesis, signer, member, bootstrap, fresh_cluster } = identity;
        let is_witness = member.witness;
        let awaits_cluster = bootstrap != raft::Bootstrap::Sole;
        let call_timeout = self.call_timeout;
        let reply_within = call_timeout + Duration::from_secs(2);
        let retry_after = Duration::from_millis(250);
        Settings {
            raft: raft::Config {
                member,
                settings: MemberSettings::new(),
                heartbeat_interval: self.times.heartbeat,
                election_timeout_min: self.times.election_min,
                election_timeout_max: self.times.election_max,
                snapshot_after: self.snapshot_threshold,
                keep_entries: self.trailing_logs,
                keep_bytes: LOG_BYTES,
                finalize_after: Duration::from_hours(24),
                bootstrap,
                fresh_cluster,
                question_within: Duration::from_secs(5),
                reopen_after: Duration::from_millis(500),
                longest_pause: Duration::from_secs(30),
            },
            sequencer: sequencer::Config {
                max_txs: self.queue_txs,
                max_bytes: self.queue_bytes,
                max_tx_bytes: self.max_tx_bytes,
                replay_window: self.replay_window,
                max_waiting: self.max_waiting,
                longest_wait: self.longest_wait,
                awaits_cluster,
                forward: sequencer::forward::Config::default(),
                // Long enough for a failover with two elections.
                quorum_within: Duration::from_secs(5).max(self.times.election_max * 4),
            },
            engine: engine::Config { call_timeout, ..engine::Config::default() },
            executor: executor::Config {
                block_time: self.block_time,
                lazy: self.lazy_mode,
                lazy_interval: self.lazy_block_interval,
                max_bytes: self.max_block_bytes,
                max_da_backlog: self.max_pending,
                max_da_bytes: match self.forced_namespace {
                    Some(_) => {
                        da_backlog::bytes_in_time(genesis.da_epoch_forced_inclusion, self.max_blob_bytes)
                    }
                    None => 0,
                },
                reply_within,
                retry_after,
                max_unsigned: self.max_unsigned,
                signs_ahead: executor::signs_ahead(self.block_time),
                record_signature_after: (self.block_time * 2).max(Duration::from_millis(50)),
                rising_seconds: false,
            },
            reaper: self.scrape_interval.map(|interval| reaper::Config {
                interval,
                longest_pause: Duration::from_secs(30),
                reply_within,
                max_bytes: self.max_block_bytes,
            }),
            da: da::Config {
                request_timeout: self.da_request_timeout,
                block_time: self.da_block_time,
                ..da::Config::default()
            },
            da_submitter: da_submitter::Config {
                header_namespace: Namespace::of(&self.namespace),
                data_namespace: Namespace::of(&self.data_namespace),
                signer,
                data_key_from: self.data_key_from,
                batching: match self.forced_namespace {
                    Some(_) => {
                        let quarter =
                            u32::try_from(genesis.da_epoch_forced_inclusion / 4).unwrap_or(u32::MAX);
                        self.batching.in_time_for_forced(self.da_block_time.saturating_mul(quarter))
                    }
                    None => self.batching,
                },
                max_bytes: self.max_blob_bytes,
                // A fast chain produces thousands of small headers while one submission is in flight, so this
                // limit is high. If it is too high for the DA node, that node reports an error.
                max_blobs: 4_096,
                interval: (self.da_block_time / 4).max(Duration::from_millis(100)),
                da_block_time: self.da_block_time,
                submit_within: self.da_request_timeout + Duration::from_secs(2),
                reply_within,
                // Add a margin, because the DA node may lag a few blocks behind its network.
                pool_blocks: self.mempool_ttl.saturating_add(3),
                gas_price: String::new(),
            },
            syncer: syncer::Config { reply_within, retry_after, log_every: 1_000, executes: !is_witness },
            backfill: BackfillConfig::default(),
            supervisor: supervisor::Config {
                times: self.times,
                witness: is_witness,
                disk_limit: (self.times.election_max * 3).max(Duration::from_millis(500)),
                stalled_after: (self.block_time * 10).max(self.times.election_max * 10),
                // The limit is generous, so that neither a single hanging call nor a few full DA blocks count as
                // a DA outage.
                da_limit: (self.da_block_time * 5).max(self.da_request_timeout),
                da_every: self.da_block_time.max(Duration::from_secs(1)),
                ..supervisor::Config::default()
            },
            signer: signer::Config {
                chain: ChainId { name: genesis.chain_id.clone(), genesis: genesis.hash() },
                initial_height: genesis.initial_height,
            },
            reads: self.reads(),
            p2p: None,
            snapshots: None,
            keep_blocks: self.keep_blocks,
            inbox: self.forced_namespace.as_ref().map(|namespace| inbox::Config {
                namespace: Namespace::of(namespace),
                max_tx_bytes: largest_forced(self.max_blob_bytes, &genesis.chain_id),
                max_bytes: self.max_blob_bytes * 4,
                max_txs: 100_000,
                da_block_time: self.da_block_time,
                reply_within: self.da_request_timeout + Duration::from_secs(2),
            }),
        }
    }

    /// Sets the fields of a wiring, beside its `settings`, that follow from these options.
    pub fn apply(&self, wiring: &mut Wiring) {
        wiring.tip_verifier = Some(self.tip_verifier());
        wiring.da_start = self.da_start_height;
        wiring.prunes_headers = self.prunes_headers;
    }

    /// Returns the tip verifier's setup.
    #[must_use]
    pub fn tip_verifier(&self) -> tip_verifier::Setup {
        tip_verifier::Setup { trusted_tip: self.trusted_tip.clone(), ..tip_verifier::Setup::default() }
    }

    /// Returns the read barrier's configuration, or `None` if the node reads locally.
    fn reads(&self) -> Option<barrier::Config> {
        // Long enough for several elections, but shorter than the servers' request timeout.
        let timeout = (self.times.election_max * 10).clamp(Duration::from_secs(2), Duration::from_secs(8));
        self.has_consistent_reads.then_some(barrier::Config { timeout, max_waiting: 16_384 })
    }
}

/// Returns the maximum size of a forced transaction.
///
/// A block with such a transaction must fit into a blob, and into a message between members. Otherwise anyone
/// could halt the chain by posting a forced transaction whose block cannot be replicated.
///
/// The limit must also be as high as possible, because ev-node's full nodes expect the chain to include every
/// forced transaction that fits into a blob. So only two things are subtracted from the blob size: the length
/// of the chain id, and 1 KiB for the block's signature and framing.
#[must_use]
pub fn largest_forced(max_blob_bytes: usize, chain_id: &str) -> usize {
    max_blob_bytes.saturating_sub(FORCED_OVERHEAD + chain_id.len()).min(MAX_BLOCK_BYTES)
}

/// The bytes of a blob that a block's signature and framing may take.
pub const FORCED_OVERHEAD: usize = 1 << 10;
