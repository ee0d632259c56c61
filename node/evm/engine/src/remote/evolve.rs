//! Makes ev-reth build a block from any committed list of transactions.
//!
//! ev-reth omits most transactions that cannot run, but some make it fail the whole payload. Anyone can force
//! such a transaction through DA, and the block must list it, because full nodes consider it owed. The node
//! therefore keeps it from the client and reports it as skipped:
//!
//! 1. `screen` withholds the kinds that are known to be fatal. It needs no state.
//! 2. If the payload still fails, a search finds the transactions that cause the failure.
//!
//! Both steps have the same result on every node. Neither changes a block that ev-reth can build.

use std::collections::BTreeSet;

use alloy_consensus::Transaction;
use alloy_primitives::{B256, Bytes as Raw, U256, keccak256};
use baton_messages::engine::EngineError;
use baton_messages::types::Tx;
use tracing::warn;

use super::driver::BuildError;
use super::outcome::{LEFT_OUT, SearchError};
use super::payload::{BlockAttributes, Payload, taken};
use super::search::search;
use super::{Remote, unavailable};
use crate::rules::envelope::Sent;
use crate::rules::ev_tx::{self, SignedEvTx};
use crate::rules::senders::Senders;
use crate::rules::tx::Refusal;

#[cfg(test)]
mod fake;
#[cfg(test)]
mod intake_tests;
#[cfg(test)]
mod tests;

/// The transaction types that neither Ethereum nor this node defines, apart from `ev_tx::TYPE`.
const UNKNOWN_TYPES: std::ops::RangeInclusive<u8> = 0x05..=0x7f;

/// A transaction of a committed block: the bytes to send to the client, or the reason to withhold it.
pub(super) type Screened = Result<Raw, String>;

/// Withholds the transactions that are malformed or make ev-reth fail a payload, and returns the others as
/// ev-reth encodes them.
///
/// | transaction | in ev-reth |
/// | --- | --- |
/// | without a sender | the builder returns an error |
/// | with a cost that overflows | the builder panics |
/// | with blobs | `engine_newPayload` rejects the built block, for which it receives no blob hashes |
/// | malformed | dropped since version 0.4; earlier versions reject the request |
pub(super) fn screen(senders: &Senders, txs: &[Tx]) -> Vec<Screened> {
    let read = senders.read_all(&txs.iter().collect::<Vec<_>>());
    let screen = |(tx, read): (&Tx, Result<Sent, Refusal>)| match tx.0.first() {
        Some(&ev_tx::TYPE) => screen_ev_tx(&tx.0),
        // A later version of ev-reth may define this type, and an imported chain may contain it.
        Some(kind) if UNKNOWN_TYPES.contains(kind) => Ok(Raw(tx.0.clone())),
        _ => {
            let sent = read?;
            check_cost(sent.gas_limit(), sent.max_fee_per_gas(), sent.priority_fee_or_price(), sent.value())?;
            Ok(Raw(tx.0.clone()))
        }
    };
    txs.iter().zip(read).map(|tx| screen(tx).map_err(|refusal| refusal.to_string())).collect()
}

fn screen_ev_tx(raw: &[u8]) -> Result<Raw, Refusal> {
    let signed = SignedEvTx::decode(raw)?;
    signed.sender()?;
    // ev-reth computes the cost of a sponsored transaction without overflow.
    if signed.sponsor_signature.is_none() {
        let tx = &signed.tx;
        check_cost(tx.gas_limit, tx.max_fee_per_gas, tx.max_priority_fee_per_gas, tx.value())?;
    }
    Ok(signed.encoded())
}

/// Checks that ev-reth can compute a transaction's cost at every base fee.
///
/// ev-reth charges the effective gas price, so a transaction with a huge maximum fee and a small tip is valid.
fn check_cost(gas_limit: u64, max_fee: u128, tip: u128, value: U256) -> Result<(), Refusal> {
    let highest_price = max_fee.min(tip.saturating_add(u64::MAX.into()));
    let gas_cost = highest_price.checked_mul(gas_limit.into());
    gas_cost.and_then(|cost| value.checked_add(U256::from(cost))).map(drop).ok_or(Refusal::CostOverflow)
}

impl Remote {
    /// Builds a payload with ev-reth. Returns it with the skip reason of each omitted transaction.
    pub(super) async fn build_evolve(
        &self,
        wanted: &BlockAttributes,
        txs: &[Screened],
        finalized: B256,
    ) -> Result<(Payload, Vec<Option<String>>), EngineError> {
        let mut txs = txs.to_vec();
        let payload = match self.driver.build(wanted, &requested(&txs), finalized).await {
            Err(BuildError::Refused(reason)) => {
                warn!(number = wanted.number, %reason, "the engine fails the block: looking for the cause");
                for (index, reason) in self.find_fatal(wanted, &txs, finalized).await? {
                    warn!(number = wanted.number, index, %reason, "skipping a transaction that fails the block");
                    txs[index] = Err(format!("the engine cannot build a block with it: {reason}"));
                }
                self.driver.build(wanted, &requested(&txs), finalized).await
            }
            built => built,
        };
        let payload = payload.map_err(unavailable)?;
        // The payload id does not depend on the transactions, so ev-reth may return the payload of an earlier
        // request with the same attributes.
        let Some(taken) = taken(&requested(&txs), &payload.txs) else {
            return Err(unavailable("the engine returned the payload of another list of transactions"));
        };
        let mut taken = taken.into_iter();
        let skipped = txs.into_iter().map(|tx| match tx {
            Ok(_) => (taken.next() != Some(true)).then(|| LEFT_OUT.to_owned()),
            Err(reason) => Some(reason),
        });
        Ok((payload, skipped.collect()))
    }

    /// Returns the index of each transaction that fails the payload, with the client's error.
    async fn find_fatal(
        &self,
        wanted: &BlockAttributes,
        txs: &[Screened],
        finalized: B256,
    ) -> Result<Vec<(usize, String)>, EngineError> {
        let build = async |list: &[usize]| {
            let list: Vec<Raw> = list.iter().filter_map(|index| txs[*index].clone().ok()).collect();
            let label = keccak256(alloy_rlp::encode(&list));
            // ev-reth reports a failed payload like one that it has lost in a restart. Only a repeated failure
            // is evidence against a transaction.
            let mut tried = self.driver.try_evolve(wanted, &list, finalized, label).await;
            if matches!(tried, Err(BuildError::Refused(_))) {
                tried = self.driver.try_evolve(wanted, &list, finalized, label).await;
            }
            match tried {
                Ok(()) => Ok(Ok(())),
                Err(BuildError::Refused(reason)) => Ok(Err(reason)),
                Err(BuildError::Fault(fault)) => Err(SearchError(fault.into())),
            }
        };
        let list = (0..txs.len()).filter(|index| txs[*index].is_ok()).collect();
        let found = search(list, &BTreeSet::new(), build).await.map_err(|failure| failure.0)?;
        Ok(found.left_out)
    }
}

/// Returns the transactions that the client receives.
pub(super) fn requested(txs: &[Screened]) -> Vec<Raw> {
    txs.iter().flatten().cloned().collect()
}
