//! Limits the memory used by gossip that the p2p actor has not processed yet.
//!
//! A message counts against the limits until the last reference to its payload is dropped. Each peer has its
//! own limit, so a flooding peer cannot crowd out other peers.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use libp2p::PeerId;
use prometheus_client::metrics::gauge::Gauge;

/// Maximum total size of pending messages, in bytes.
const MAX_TOTAL_BYTES: usize = 32 << 20;
/// Maximum size of pending messages from one peer, in bytes. It exceeds the size of the largest message.
const MAX_PEER_BYTES: usize = 8 << 20;
/// Maximum number of pending messages from one peer.
const MAX_PEER_MESSAGES: usize = 256;
/// Number of tracked peers that triggers a clean-up. The clean-up removes peers without pending messages.
const PRUNE_THRESHOLD: usize = 128;

/// The number and size of pending messages, for one peer or in total.
#[derive(Debug, Default)]
struct Usage {
    messages: AtomicUsize,
    bytes: AtomicUsize,
}

impl Usage {
    fn has_room(&self, messages: usize, bytes: usize, more: usize) -> bool {
        let waiting = self.bytes.load(Ordering::Relaxed);
        self.messages.load(Ordering::Relaxed) < messages && (waiting == 0 || waiting + more <= bytes)
    }

    fn add(&self, bytes: usize) {
        self.messages.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn remove(&self, bytes: usize) {
        self.messages.fetch_sub(1, Ordering::Relaxed);
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// A payload that releases its share of the budget on drop.
struct ChargedPayload {
    payload: Vec<u8>,
    all: Arc<Usage>,
    of_peer: Arc<Usage>,
    gauge: Gauge,
}

impl AsRef<[u8]> for ChargedPayload {
    fn as_ref(&self) -> &[u8] {
        &self.payload
    }
}

impl Drop for ChargedPayload {
    fn drop(&mut self) {
        let bytes = self.payload.len();
        self.all.remove(bytes);
        self.of_peer.remove(bytes);
        self.gauge.dec_by(i64::try_from(bytes).unwrap_or(i64::MAX));
    }
}

/// The memory budget for pending gossip.
#[derive(Debug, Default)]
pub(super) struct GossipBudget {
    all: Arc<Usage>,
    peers: HashMap<PeerId, Arc<Usage>>,
    gauge: Gauge,
}

impl GossipBudget {
    /// Creates an unused budget that reports the pending bytes to `gauge`.
    pub(super) fn with_gauge(gauge: Gauge) -> Self {
        Self { gauge, ..Self::default() }
    }

    /// Charges a message from `peer` to the budget. Returns `None` if the message does not fit.
    pub(super) fn take(&mut self, peer: PeerId, payload: Vec<u8>) -> Option<Bytes> {
        let bytes = payload.len();
        if self.peers.len() >= PRUNE_THRESHOLD && !self.peers.contains_key(&peer) {
            self.peers.retain(|_, share| share.messages.load(Ordering::Relaxed) > 0);
        }
        let of_peer = Arc::clone(self.peers.entry(peer).or_default());
        // Limit only the total bytes here, not the total number of messages. The channel that carries the
        // messages to the p2p actor is bounded, which already limits their number.
        let room = self.all.has_room(usize::MAX, MAX_TOTAL_BYTES, bytes)
            && of_peer.has_room(MAX_PEER_MESSAGES, MAX_PEER_BYTES, bytes);
        if !room {
            return None;
        }
        let all = Arc::clone(&self.all);
        all.add(bytes);
        of_peer.add(bytes);
        self.gauge.inc_by(i64::try_from(bytes).unwrap_or(i64::MAX));
        Some(Bytes::from_owner(ChargedPayload { payload, all, of_peer, gauge: self.gauge.clone() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn what_waits_is_bounded_by_bytes_and_nobody_takes_all_the_room() {
        let mut waiting = GossipBudget::default();
        let peers: Vec<PeerId> = (0..6).map(|_| PeerId::random()).collect();
        let taken: Vec<Vec<Bytes>> = peers
            .iter()
            .map(|peer| (0..20).filter_map(|_| waiting.take(*peer, vec![7; MIB])).collect())
            .collect();
        assert_eq!(taken.iter().map(Vec::len).collect::<Vec<_>>(), [8, 8, 8, 8, 0, 0]);
        assert_eq!(waiting.gauge.get(), 32 << 20);
        assert_eq!(taken[3][7], vec![7; MIB], "it is what came");
        let copy = taken[0][0].clone();
        drop(taken);
        assert_eq!(waiting.gauge.get(), 1 << 20, "somebody still holds one");
        assert!(waiting.take(peers[5], vec![7; 6 * MIB]).is_some(), "what was looked at makes room");
        drop(copy);
        assert_eq!((waiting.gauge.get(), waiting.all.messages.load(Ordering::Relaxed)), (0, 0));
    }

    #[test]
    fn small_messages_are_limited_per_peer_but_a_large_one_fits() {
        let mut waiting = GossipBudget::default();
        let (one, other) = (PeerId::random(), PeerId::random());
        let taken: Vec<Bytes> = (0..1000).filter_map(|_| waiting.take(one, vec![1])).collect();
        assert_eq!(taken.len(), MAX_PEER_MESSAGES);
        assert!(waiting.take(other, vec![1; 9 * MIB]).is_some(), "one is always let through");
    }

    #[test]
    fn peers_without_pending_gossip_are_pruned() {
        let mut waiting = GossipBudget::default();
        let held = waiting.take(PeerId::random(), vec![1]);
        for _ in 0..10 * PRUNE_THRESHOLD {
            assert!(waiting.take(PeerId::random(), vec![1]).is_some());
        }
        assert!(waiting.peers.len() <= PRUNE_THRESHOLD, "{}", waiting.peers.len());
        drop(held);
    }
}
