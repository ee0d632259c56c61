//! Describes queued transactions for `baton queue`.

use baton_messages::types::Tx;
use serde::Serialize;

/// The names of an Ethereum transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Ethereum {
    /// The Ethereum hash, in hex with `0x`.
    pub hash: String,
    /// The sender's address, in lower-case hex with `0x`.
    pub sender: String,
    pub nonce: u64,
}

/// Returns whether `engine.kind` names an Ethereum chain.
#[must_use]
pub fn is_ethereum(kind: &str) -> bool {
    matches!(kind, "evm" | "engine-api")
}

/// Decodes transactions of the engine `kind`. The result is `None` for each one that is not an Ethereum transaction.
#[must_use]
pub fn describe(kind: &str, txs: &[&Tx]) -> Vec<Option<Ethereum>> {
    #[cfg(feature = "evm")]
    if is_ethereum(kind) {
        use baton_evm_engine::rules::senders::Senders;
        use baton_evm_engine::rules::tx::Rules;
        let decoded =
            baton_evm_engine::rules::admission::read_all(&Senders::default().with_rules(Rules::EvReth), txs);
        let names = |tx: baton_evm_engine::rules::pending::PendingTx| Ethereum {
            hash: format!("{:#x}", tx.hash),
            sender: format!("{:#x}", tx.sender),
            nonce: tx.nonce,
        };
        return decoded.into_iter().map(|tx| tx.ok().map(names)).collect();
    }
    let _ = kind;
    vec![None; txs.len()]
}
