//! Validates events of Ethereum's deposit contract (EIP-6110).
//!
//! Since Prague, a block's header contains a hash over its deposits, and a malformed deposit event makes the
//! block invalid. On a Baton chain such events can occur, because a genesis can name any contract as the
//! deposit contract. An invalid block would halt the chain, so the engine skips any transaction that emits a
//! malformed event.

use alloy_evm::eth::eip6110::{DepositEvent, MAINNET_DEPOSIT_CONTRACT_ADDRESS};
use alloy_evm::eth::spec::EthExecutorSpec;
use alloy_primitives::{Log, U256};
use alloy_sol_types::SolEvent;

use super::chain::Chain;

/// Length of a deposit event's data, in bytes.
const LENGTH: usize = 576;

/// The 32-byte words that are the same in every well-formed deposit event, as `(byte position, value)`. The
/// first five hold the offsets of the event's fields, and the last five hold their lengths.
const LAYOUT: [(usize, u64); 10] = [
    (0, 160),
    (32, 256),
    (64, 320),
    (96, 384),
    (128, 512),
    (160, 48),
    (256, 32),
    (320, 8),
    (384, 96),
    (512, 8),
];

/// Returns whether all deposit events in `logs` are well-formed.
#[must_use]
pub fn are_valid(chain: &Chain, logs: &[Log]) -> bool {
    let contract = chain.deposit_contract_address().unwrap_or(MAINNET_DEPOSIT_CONTRACT_ADDRESS);
    let deposits = logs
        .iter()
        .filter(|log| log.address == contract && log.topics().first() == Some(&DepositEvent::SIGNATURE_HASH));
    // The event has no indexed fields, so the block executor fails to decode one with further topics.
    deposits.into_iter().all(|log| log.topics().len() == 1 && is_valid(&log.data.data))
}

fn is_valid(data: &[u8]) -> bool {
    let word = |at: usize| U256::from_be_slice(&data[at..at + 32]);
    data.len() == LENGTH && LAYOUT.iter().all(|(at, value)| word(*at) == U256::from(*value))
}
