//! Converts fates and refusals at the pool's edge: the log and the replies between members hold them as strings.
//!
//! These strings are a stored format. They are independent of the messages for people.

use baton_messages::sequencer::DroppedBy;

use super::Fate;
use crate::rules::tx::Refusal;

/// The transaction's hash follows.
const REPLACED: &str = "replaced by transaction ";
const NONCE_USED: &str = "nonce too low: another transaction with this nonce was mined";
const EXPIRED: &str =
    "transaction expired: it waited too long for an earlier nonce, funds or a lower base fee";
const EVICTED: &str = "evicted from the full pool";
const KNOWN: &str = baton_messages::relay::ALREADY_KNOWN;

impl Fate {
    /// Returns this fate's form in the log.
    pub(super) fn encode(&self) -> String {
        match self {
            Self::Replaced(by) => format!("{REPLACED}{by}"),
            Self::NonceUsed => NONCE_USED.to_owned(),
            Self::Expired => EXPIRED.to_owned(),
            Self::Evicted => EVICTED.to_owned(),
            Self::Skipped(_) | Self::Invalid(_) | Self::DroppedUpstream(_) | Self::Operator(_) => {
                self.to_string()
            }
        }
    }

    /// Reverses `encode`. A fate without a form of its own becomes `Invalid`.
    pub(super) fn decode(encoded: String) -> Self {
        if let Some(by) = encoded.strip_prefix(REPLACED).and_then(|hash| hash.parse().ok()) {
            return Self::Replaced(by);
        }
        match encoded.as_str() {
            NONCE_USED => Self::NonceUsed,
            EXPIRED => Self::Expired,
            EVICTED => Self::Evicted,
            _ if DroppedBy::decode(&encoded) == DroppedBy::Operator => Self::Operator(encoded),
            _ => Self::Invalid(encoded),
        }
    }
}

impl Refusal {
    /// Returns this refusal's form in the leader's reply.
    pub(super) fn encode(&self) -> String {
        if *self == Self::Known { KNOWN.to_owned() } else { self.to_string() }
    }

    /// Reverses `encode`. A refusal that a member only passes on becomes `Other`.
    pub(super) fn decode(encoded: String) -> Self {
        if encoded == KNOWN { Self::Known } else { Self::Other(encoded) }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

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
            assert_eq!(fate.encode(), golden);
            assert_eq!(Fate::decode(golden.to_owned()), fate);
        }
    }

    #[test]
    fn the_leaders_refusals_survive_the_relay() {
        let other = "already known in another encoding";
        for (refusal, golden) in
            [(Refusal::Known, "already known"), (Refusal::Other(other.to_owned()), other)]
        {
            assert_eq!(refusal.encode(), golden);
            assert_eq!(Refusal::decode(golden.to_owned()), refusal);
        }
    }
}
