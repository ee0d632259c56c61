//! Classifies a node's refusal of a transfer. Ethereum clients use one error code for all refusals, so only geth's
//! messages distinguish them.

/// Parts of the messages for conditions that waiting does not change.
const LASTING: [&str; 8] = [
    "insufficient funds",
    "gas price below minimum",
    "underpriced",
    "invalid sender",
    "exceeds block gas limit",
    "nonce too low",
    "type not supported",
    "does not exist",
];

/// The meaning of a node's reply to a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Accepted,
    /// A retry can succeed. Unknown messages are in this class.
    Temporary,
    /// A retry fails too, unless the node is behind the chain.
    Lasting,
}

/// Classifies an error message. `is_retry` is set if the transfer was sent before.
pub(super) fn verdict(message: &str, is_retry: bool) -> Verdict {
    // An earlier attempt succeeded, but its reply was lost.
    if message.contains("already known") || (is_retry && message.contains("nonce too low")) {
        return Verdict::Accepted;
    }
    // The balance that pending transfers reserve is mostly released when they are mined.
    if LASTING.iter().any(|part| message.contains(part)) && !message.contains("queued cost") {
        Verdict::Lasting
    } else {
        Verdict::Temporary
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::U256;
    use baton_evm_engine::rules::tx::Refusal;

    use super::*;

    #[test]
    fn the_refusals_of_a_node_are_classified() {
        let (balance, queued, cost, over) = (U256::ONE, U256::ONE, U256::ONE, U256::ONE);
        for (refusal, is_retry, expected) in [
            (Refusal::Known, false, Verdict::Accepted),
            (Refusal::NonceTooLow { next: 1, nonce: 0 }, true, Verdict::Accepted),
            (Refusal::NonceTooLow { next: 1, nonce: 0 }, false, Verdict::Lasting),
            (Refusal::Funds { balance, cost, over }, true, Verdict::Lasting),
            (Refusal::TipTooLow { tip: 1, min: 2 }, true, Verdict::Lasting),
            (Refusal::QueuedFunds { balance, queued, cost, over }, true, Verdict::Temporary),
            (Refusal::SenderLimit(1), true, Verdict::Temporary),
            (Refusal::Full, true, Verdict::Temporary),
        ] {
            assert_eq!(verdict(&refusal.to_string(), is_retry), expected, "{refusal}");
        }
    }
}
