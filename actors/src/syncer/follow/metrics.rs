//! Sync metrics of full and light nodes. A *piece* is a block's header or its data.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Label for the origin of a block.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Source {
    /// `da` or `p2p`.
    pub source: &'static str,
}

/// Label for the reason why a piece was discarded.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Refused {
    /// `invalid`, `no_room`, `future`, `foreign` or `twin`.
    pub reason: &'static str,
}

/// Sync metrics.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    /// Stored blocks, by the origin of their header.
    pub blocks: Family<Source, Counter>,
    /// Discarded pieces, by reason.
    pub refused: Family<Refused, Counter>,
    /// Number of buffered pieces.
    pub pending: Gauge,
    /// Size of the buffered pieces, in bytes.
    pub pending_bytes: Gauge,
    /// Height of the highest header received from the proposer.
    pub highest: Gauge,
    /// DA height at which reading would resume after a restart.
    pub cursor: Gauge,
    /// Number of blocks known to be missing.
    pub blocks_left: Gauge,
    /// Number of unread DA blocks.
    pub da_left: Gauge,
    /// Estimated seconds until the node has caught up, at the recent rate. -1 if unknown.
    pub seconds_left: Gauge,
    /// Pairs of conflicting headers. A nonzero value requires manual intervention.
    pub forks: Gauge,
    /// Forced transactions that the proposer omitted. A nonzero value requires manual intervention.
    pub left_out: Counter,
}

impl Metrics {
    /// Registers the metrics.
    pub fn register(&self, registry: &mut Registry) {
        let evnode = registry.sub_registry_with_prefix("sequencer");
        evnode.register(
            "forced_inclusion_txs_malicious",
            "Forced transactions that the proposer left out",
            self.left_out.clone(),
        );
        evnode.register(
            "blocks_synchronized",
            "Stored blocks, as sync_blocks_synchronized",
            self.blocks.clone(),
        );
        let registry = registry.sub_registry_with_prefix("sync");
        registry.register("blocks_synchronized", "Stored blocks", self.blocks.clone());
        registry.register("refused", "Discarded headers and data, by reason", self.refused.clone());
        registry.register("pending", "Headers and data waiting for earlier blocks", self.pending.clone());
        registry.register("pending_bytes", "Bytes of waiting data", self.pending_bytes.clone());
        registry.register("highest", "Highest header received from the proposer", self.highest.clone());
        registry.register("da_cursor", "DA height from which a restarted node reads", self.cursor.clone());
        registry.register("blocks_left", "Blocks known to be missing", self.blocks_left.clone());
        registry.register("da_left", "DA blocks not read yet", self.da_left.clone());
        registry.register(
            "seconds_left",
            "Estimated time until caught up; -1: unknown",
            self.seconds_left.clone(),
        );
        registry.register(
            "forks",
            "Forks: pairs of conflicting headers from the proposer",
            self.forks.clone(),
        );
    }

    pub(super) fn refuse(&self, reason: &'static str) {
        self.refused.get_or_create(&Refused { reason }).inc();
    }
}
