//! Limits the memory used by replies that are being sent to peers.
//!
//! A reply stays in memory until the peer has read it or the request times out. Without a limit, peers could
//! exhaust the memory by requesting large replies and reading them slowly.

use std::collections::HashMap;
use std::hash::Hash;

use libp2p::PeerId;

/// Maximum total size of unsent replies, in bytes.
const MAX_TOTAL_BYTES: usize = 64 << 20;
/// Maximum size of unsent replies to one peer, in bytes. It allows a few concurrent replies of the largest
/// size.
const MAX_PEER_BYTES: usize = 16 << 20;

/// The memory budget for unsent replies.
#[derive(Debug)]
pub(super) struct ReplyBudget<K> {
    open: HashMap<K, (PeerId, usize)>,
    peers: HashMap<PeerId, usize>,
    bytes: usize,
}

impl<K> Default for ReplyBudget<K> {
    fn default() -> Self {
        Self { open: HashMap::new(), peers: HashMap::new(), bytes: 0 }
    }
}

impl<K: Eq + Hash> ReplyBudget<K> {
    /// Reserves `bytes` for a reply to `peer`. Returns `false` if the reply does not fit.
    pub(super) fn begin(&mut self, key: K, peer: PeerId, bytes: usize) -> bool {
        let of_peer = self.peers.get(&peer).copied().unwrap_or_default();
        if self.bytes + bytes > MAX_TOTAL_BYTES || of_peer + bytes > MAX_PEER_BYTES {
            return false;
        }
        self.end(&key);
        self.bytes += bytes;
        *self.peers.entry(peer).or_default() += bytes;
        self.open.insert(key, (peer, bytes));
        true
    }

    /// Releases the reservation of a reply that was sent or abandoned.
    pub(super) fn end(&mut self, key: &K) {
        let Some((peer, bytes)) = self.open.remove(key) else { return };
        self.bytes -= bytes;
        if let Some(of_peer) = self.peers.get_mut(&peer) {
            *of_peer -= bytes;
            if *of_peer == 0 {
                self.peers.remove(&peer);
            }
        }
    }

    /// Returns the total number of reserved bytes.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn pending_replies_are_limited_per_peer_and_in_total() {
        let mut answering = ReplyBudget::default();
        let peers: Vec<PeerId> = (0..6).map(|_| PeerId::random()).collect();
        let mut taken = 0;
        for (number, peer) in peers.iter().enumerate() {
            for answer in 0..10 {
                taken += usize::from(answering.begin((number, answer), *peer, 4 * MIB));
            }
        }
        assert_eq!((taken, answering.bytes()), (16, MAX_TOTAL_BYTES));
        assert!(!answering.begin((5, 99), peers[5], 1), "there is no room");
        answering.end(&(0, 0));
        answering.end(&(0, 0));
        assert_eq!(answering.bytes(), MAX_TOTAL_BYTES - 4 * MIB);
        assert!(answering.begin((5, 0), peers[5], 4 * MIB), "what was read makes room for others");
        for number in 0..6 {
            (0..10).for_each(|answer| answering.end(&(number, answer)));
        }
        assert_eq!(answering.bytes(), 0);
        assert!(answering.open.is_empty() && answering.peers.is_empty());
    }
}
