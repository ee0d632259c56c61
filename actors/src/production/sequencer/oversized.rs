//! Drops accepted transactions that no longer fit into a block, because its size limit was lowered (P11).
//!
//! Such a transaction would hold up all later ones. It gets no block of its own, because the limit may be DA's, and a
//! committed block that DA refuses stops finality. A follower's limit alone decides nothing: the leader may still mine it.

use baton_messages::types::{Hash, Tx};
use baton_storage::FIRST_SHARED;
use tracing::warn;

use super::Sequencer;

impl Sequencer {
    /// Returns whether no block of an earlier term can hold a queued transaction.
    fn has_scanned_earlier_terms(&self) -> bool {
        self.reader.applied().is_some_and(|(_, term)| term == self.term)
            && self.scanned >= self.reader.tip().height
    }

    /// Drops a leader's oversized transactions.
    pub(super) fn drop_oversized(&mut self) {
        if self.leads && !self.links.host.is_witness && self.has_scanned_earlier_terms() {
            let hashes = self.queue.larger_than(self.links.host.block_bytes);
            self.drop_for_size(&hashes);
        }
    }

    /// Drops a local transaction that the leader has refused, if this node could not mine it either. Returns whether
    /// it has.
    pub(super) fn drop_if_oversized(&mut self, refused: &[Tx]) -> bool {
        let [tx] = refused else { return false };
        let hash = tx.hash();
        let is_dropped = tx.encoded_len() > self.links.host.block_bytes
            && self.queue.order(&hash).is_some_and(|order| order < FIRST_SHARED)
            && self.has_scanned_earlier_terms();
        if is_dropped {
            self.drop_for_size(&[hash]);
        }
        is_dropped
    }

    fn drop_for_size(&mut self, hashes: &[Hash]) {
        let Some(first) = hashes.first() else { return };
        let limit = self.links.host.block_bytes;
        warn!(txs = hashes.len(), %first, limit, "accepted transactions exceed block.max_bytes: dropping them");
        let reason = format!("transaction too large for a block: block.max_bytes is now {limit}");
        self.drop_txs(hashes.iter().map(|hash| (*hash, reason.as_str())));
    }
}
