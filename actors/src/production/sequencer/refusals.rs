//! Cache of transactions that the engine has recently rejected as permanently invalid.

use std::num::NonZeroUsize;

use baton_messages::types::Hash;

/// Lower bound of the cache capacity.
const MIN_CAPACITY: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");
const MAX_CAPACITY: NonZeroUsize = NonZeroUsize::new(1_000_000).expect("not zero");

/// Maximum length of a stored reason, in bytes.
const MAX_REASON: usize = 200;

/// Cuts a reason to `MAX_REASON` bytes.
pub(super) fn shortened(reason: &str) -> &str {
    &reason[..reason.floor_char_boundary(MAX_REASON)]
}

/// Rejection reasons by transaction hash.
#[derive(Debug)]
pub(crate) struct Refusals {
    by_hash: lru::LruCache<Hash, Refusal>,
}

#[derive(Debug)]
struct Refusal {
    reason: String,
    reported: bool,
}

impl Refusals {
    /// Creates a cache for `2 * queue` rejections, clamped to between `MIN_CAPACITY` and `MAX_CAPACITY`.
    /// `queue` is the maximum number of queued transactions.
    ///
    /// A follower learns of a rejection only when it resends the transaction to the leader. The follower
    /// resends its queue in a cycle, so the leader must keep the rejection cached for a whole cycle.
    /// Otherwise the follower would never drop the transaction.
    #[must_use]
    pub(crate) fn new(queue: usize) -> Self {
        let capacity = NonZeroUsize::new(queue.saturating_mul(2))
            .map_or(MIN_CAPACITY, |capacity| capacity.clamp(MIN_CAPACITY, MAX_CAPACITY));
        Self { by_hash: lru::LruCache::new(capacity) }
    }

    /// Records that the engine rejected a transaction.
    pub(crate) fn insert(&mut self, hash: Hash, reason: &str) {
        let reason = shortened(reason).to_owned();
        self.by_hash.put(hash, Refusal { reason, reported: false });
    }

    /// Returns the reason why a transaction was rejected.
    pub(crate) fn reason(&mut self, hash: &Hash) -> Option<String> {
        self.by_hash.get(hash).map(|refusal| refusal.reason.clone())
    }

    /// Returns the rejection reason for a forwarded transaction. Later calls for the same rejection return
    /// `None`.
    ///
    /// A transaction is forwarded again after its rejection if a client has resubmitted it or if the first
    /// reply was lost. In both cases, `None` lets the engine evaluate the transaction again.
    pub(crate) fn tell(&mut self, hash: &Hash) -> Option<String> {
        let refusal = self.by_hash.get_mut(hash)?;
        (!std::mem::replace(&mut refusal.reported, true)).then(|| refusal.reason.clone())
    }

    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.by_hash.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejection_is_reported_once_but_stays_cached() {
        let mut refusals = Refusals::new(0);
        let hash = Hash::of(b"tx");
        assert_eq!(refusals.tell(&hash), None);
        refusals.insert(hash, "no money");
        assert_eq!(refusals.tell(&hash).as_deref(), Some("no money"));
        assert_eq!(refusals.tell(&hash), None, "it is another attempt now");
        assert_eq!(refusals.reason(&hash).as_deref(), Some("no money"));
        refusals.insert(hash, "still no money");
        assert_eq!(refusals.tell(&hash).as_deref(), Some("still no money"));
    }

    #[test]
    fn long_reasons_are_truncated_at_a_character_boundary() {
        let mut refusals = Refusals::new(0);
        refusals.insert(Hash::of(b"tx"), &"ä".repeat(150).replacen('ä', "a", 1));
        let reason = refusals.reason(&Hash::of(b"tx")).expect("remembered");
        assert_eq!((reason.len(), reason.chars().count()), (199, 100));
    }
}
