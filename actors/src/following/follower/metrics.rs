//! Sync metrics of full and light nodes. A *piece* is a block's header or its data.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

/// Label for the origin of a block.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Source {
    /// `da` or `p2p`.
    pub source: &'static str,
}

/// Label for the reason why a piece was discarded.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Refused {
    /// `invalid`, `no_room`, `future`, `foreign`, `twin`, `proposer` or `retired`.
    pub reason: &'static str,
}

baton_ports::metrics! {
    pub struct Metrics {
        prefix "sequencer" {
            /// Includes transactions that a later block has.
            pub left_out: Counter
                => "forced_inclusion_txs_malicious", "Forced transactions that the proposer left out";
        }
        alias blocks => "blocks_synchronized", "Stored blocks, as sync_blocks_synchronized";
        prefix "sync" {
            /// The `source` label shows where the block's header came from.
            pub blocks: Family<Source, Counter> => "blocks_synchronized", "Stored blocks";
            pub refused: Family<Refused, Counter> => "refused", "Discarded headers and data, by reason";
            pub pending: Gauge => "pending", "Headers and data waiting for earlier blocks";
            pub pending_bytes: Gauge => "pending_bytes", "Bytes of waiting data";
            pub highest: Gauge => "highest", "Highest header received from the proposer";
            pub cursor: Gauge => "da_cursor", "DA height from which a restarted node reads";
            pub blocks_left: Gauge => "blocks_left", "Blocks known to be missing";
            pub da_left: Gauge => "da_left", "DA blocks not read yet";
            pub seconds_left: Gauge => "seconds_left", "Estimated time until caught up; -1: unknown";
            /// A nonzero value requires manual intervention.
            pub forks: Gauge => "forks", "Forks: pairs of conflicting headers from the proposer";
        }
    }
}

impl Metrics {
    pub(super) fn refuse(&self, reason: &'static str) {
        self.refused.get_or_create(&Refused { reason }).inc();
    }
}
