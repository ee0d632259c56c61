//! Records why transactions left the pool without being mined.

use alloy_primitives::B256;
use lru::LruCache;

/// Number of fates that can be looked up. They are kept in memory only.
const MAX_FATES: usize = 100_000;

/// The reason why a transaction left the pool without being mined.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fate {
    #[error("replaced by transaction {0}")]
    Replaced(B256),
    #[error("nonce too low: another transaction with this nonce was mined")]
    NonceUsed,
    #[error("transaction expired: it waited too long for an earlier nonce, funds or a lower base fee")]
    Expired,
    #[error("evicted from the full pool")]
    Evicted,
    /// The given block lists the transaction, but could not run it.
    #[error("block {0} lists this transaction but could not run it: sign it again with a different fee")]
    Skipped(u64),
    /// The transaction can never run.
    #[error("{0}")]
    Invalid(String),
    /// The leader, or the member that serves a full node, has dropped the transaction.
    #[error("{0}")]
    DroppedUpstream(String),
    /// An operator has dropped the transaction.
    #[error("{0}")]
    Operator(String),
}

impl Fate {
    /// All results of [`cause`](Self::cause).
    pub(super) const CAUSES: [&str; 8] =
        ["replaced", "nonce_used", "expired", "evicted", "skipped", "invalid", "upstream", "operator"];

    /// Returns the name of this kind of fate, for metrics and `baton_getTransactionStatus`.
    #[must_use]
    pub const fn cause(&self) -> &'static str {
        match self {
            Self::Replaced(_) => "replaced",
            Self::NonceUsed => "nonce_used",
            Self::Expired => "expired",
            Self::Evicted => "evicted",
            Self::Skipped(_) => "skipped",
            Self::Invalid(_) => "invalid",
            Self::DroppedUpstream(_) => "upstream",
            Self::Operator(_) => "operator",
        }
    }
}

/// The most recent fates, by Ethereum hash.
#[derive(Debug)]
pub(super) struct Fates(LruCache<B256, Fate>);

impl Fates {
    pub(super) fn new() -> Self {
        // A bounded cache would allocate its whole table at once.
        Self(LruCache::unbounded())
    }

    pub(super) fn record(&mut self, hash: B256, fate: Fate) {
        self.0.put(hash, fate);
        if self.0.len() > MAX_FATES {
            self.0.pop_lru();
        }
    }

    pub(super) fn clear(&mut self, hash: &B256) {
        self.0.pop(hash);
    }

    pub(super) fn get(&self, hash: &B256) -> Option<&Fate> {
        self.0.peek(hash)
    }
}
