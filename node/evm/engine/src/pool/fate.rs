//! Records why transactions left the pool without being mined.

use alloy_primitives::B256;
use baton_messages::sequencer::DroppedBy;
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

    /// Restores a fate from its text, which is its form in the log.
    pub(super) fn decode(reason: String) -> Self {
        if DroppedBy::decode(&reason) == DroppedBy::Operator {
            return Self::Operator(reason);
        }
        let replaced = reason.rsplit(' ').next().and_then(|hash| hash.parse().ok()).map(Self::Replaced);
        let mut known = [Self::NonceUsed, Self::Expired, Self::Evicted].into_iter().chain(replaced);
        known.find(|fate| fate.to_string() == reason).unwrap_or(Self::Invalid(reason))
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leaders_fates_survive_the_log() {
        let (invalid, operator) = ("intrinsic gas too low", "dropped by an operator: spam");
        let replaced = format!("replaced by transaction 0x{}", "07".repeat(32));
        let expired =
            "transaction expired: it waited too long for an earlier nonce, funds or a lower base fee";
        for (fate, golden) in [
            (Fate::Replaced(B256::repeat_byte(7)), replaced.as_str()),
            (Fate::NonceUsed, "nonce too low: another transaction with this nonce was mined"),
            (Fate::Expired, expired),
            (Fate::Evicted, "evicted from the full pool"),
            (Fate::Invalid(invalid.to_owned()), invalid),
            (Fate::Operator(operator.to_owned()), operator),
        ] {
            assert_eq!(fate.to_string(), golden);
            assert_eq!(Fate::decode(golden.to_owned()), fate);
        }
    }
}
