//! Recognises the errors with which an Ethereum client refuses a list of transactions (ADR 85).
//!
//! A node that skips a transaction after any other error computes a block that no other node computes. Clients have no
//! code for an invalid transaction, and gateways use the same codes for their own failures, so only the text is evidence.
//! After an unknown error the node builds the block again.

use super::Dialect;
use super::client::{CallError, ServerText, code};

/// Parts of the errors that geth and reth return from `testing_buildBlockV1` because of a transaction.
const INVALID_TRANSACTION: &[&str] = &[
    // Most of geth's errors name the sender in one of these forms.
    ": address 0x",
    "(sender 0x",
    "nonce too low",
    "nonce too high",
    "nonce has max value",
    "insufficient funds for",
    "insufficient gas for floor data gas cost",
    "intrinsic gas too low",
    "gas limit reached",
    "gas limit overflow",
    "gas uint64 overflow",
    "transaction gas limit",
    "max fee per gas",
    "max priority fee per gas",
    "max initcode size exceeded",
    "sender not an eoa",
    "transaction type not supported",
    "transaction type does not support",
    "transaction chain id or signature",
    "invalid transaction",
    "invalid chain id",
    "invalid public key",
    "recovery failed",
    "eip-7702",
    "eip-2780",
    // Transactions can make the requests at the end of a block fail. The search tests an empty block too.
    "failed to parse deposit logs",
    "system call failed to execute",
    // reth's own wordings.
    "sender is not an eoa",
    "intrinsic gas too high",
    "exceeds block gas limit",
    "would exceed max block size",
];

/// Returns the client's reason if the error of a build proves that the list has an invalid transaction.
pub(super) fn reason(dialect: Dialect, error: &CallError) -> Option<&ServerText> {
    let message = error.verdict()?;
    let is_refusal = match dialect {
        // ev-reth reports a failed payload as unknown. The code belongs to the Engine API.
        Dialect::Evolve => error.code() == Some(code::UNKNOWN_PAYLOAD),
        Dialect::Testing => INVALID_TRANSACTION.iter().any(|part| message.contains(part)),
    };
    is_refusal.then_some(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_refusal(dialect: Dialect, code: i64, message: &str) -> bool {
        let (url, method) = (String::new(), String::new());
        reason(
            dialect,
            &CallError::Rpc { url, method, code, message: ServerText::plain(message), data: None },
        )
        .is_some()
    }

    #[test]
    fn an_error_that_a_gateway_could_write_skips_no_tx() {
        for dialect in [Dialect::Testing, Dialect::Evolve] {
            for code in [-32603, -32602, -32600, -32000, 3] {
                for message in
                    ["internal error", "Internal error", "upstream failed", "request too large", ""]
                {
                    assert!(!is_refusal(dialect, code, message), "{dialect:?} {code} {message}");
                }
            }
        }
        assert!(!is_refusal(Dialect::Testing, -32000, "parentHash is not current head"));
    }

    #[test]
    fn the_clients_own_refusals_count() {
        for message in [
            "nonce too high: address 0x01, tx: 9 state: 7",
            "gas limit reached",
            "intrinsic gas too low: have 1, want 21000",
            "EIP-7702 transaction with empty auth list (sender 0x01)",
            "invalid transaction 0: rlp: too few elements",
            "transaction gas limit 7 is more than blocks available gas 5",
        ] {
            assert!(is_refusal(Dialect::Testing, -32000, message), "{message}");
        }
        assert!(is_refusal(Dialect::Evolve, code::UNKNOWN_PAYLOAD, "Unknown payload"));
    }
}
