//! A verified transaction, as the pool and the engines see it.

use std::sync::Arc;

use alloy_consensus::transaction::Transaction;
use alloy_primitives::{Address, B256, U256};
use baton_messages::types::{Hash, Tx};

use super::envelope::{self, Batch, Sent};
use super::ev_tx::SignedEvTx;
use super::tx::Refusal;

/// Minimum fee increase for a replacement transaction, in percent.
const PRICE_BUMP: u128 = 10;

/// A transaction with a verified signature, in the terms that the pool needs for any transaction type.
#[derive(Clone, Debug)]
pub struct PendingTx {
    /// The transaction's id in the sequencer's queue.
    pub id: Hash,
    /// The Ethereum hash.
    pub hash: B256,
    pub sender: Address,
    pub nonce: u64,
    pub gas_limit: u64,
    /// The fee cap per gas, in wei.
    pub max_fee: u128,
    /// The tip cap per gas, in wei.
    pub tip: u128,
    /// The most that the transaction can cost its sender, in wei.
    pub cost: U256,
    /// The payer of the gas, if that is not the sender.
    pub sponsorship: Option<Sponsorship>,
    pub raw: Tx,
    /// The decoded transaction, unless it has type `0x76` and an external client executes it.
    pub decoded: Option<Arc<Sent>>,
}

impl PendingTx {
    /// Describes a transaction whose sender pays the gas. `raw` is its encoding.
    #[must_use]
    pub fn new(raw: Tx, tx: Sent) -> Self {
        Self {
            id: raw.hash(),
            hash: *tx.tx_hash(),
            sender: tx.signer(),
            nonce: tx.nonce(),
            gas_limit: tx.gas_limit(),
            max_fee: tx.max_fee_per_gas(),
            tip: tx.priority_fee_or_price(),
            cost: envelope::cost(&tx).unwrap_or(U256::MAX),
            sponsorship: None,
            raw,
            decoded: Some(Arc::new(tx)),
        }
    }

    /// Returns the size of the init code, or `None` if the transaction creates no contract.
    #[must_use]
    pub fn init_code_size(&self) -> Option<usize> {
        match &self.decoded {
            Some(sent) => sent.is_create().then(|| sent.input().len()),
            None => SignedEvTx::decode(&self.raw.0).ok()?.tx.init_code().map(|code| code.len()),
        }
    }

    /// Describes a transaction of type `0x76`. `raw` is its encoding.
    ///
    /// # Errors
    ///
    /// Returns an error if the sponsor's signature is invalid.
    pub(crate) fn of_batch(raw: Tx, batch: Arc<Batch>) -> Result<Self, Refusal> {
        let (sponsor, value, cost) = (batch.sponsor()?, batch.terms().value, batch.signed().tx.gas_cost());
        let tx = Self::new(raw, batch.into_sent());
        Ok(match sponsor.filter(|sponsor| *sponsor != tx.sender) {
            Some(sponsor) => Self { cost: value, sponsorship: Some(Sponsorship { sponsor, cost }), ..tx },
            None => tx,
        })
    }

    /// Iterates over the accounts that pay for the transaction, with the most that it can cost each of them.
    pub fn costs(&self) -> impl Iterator<Item = (Address, U256)> + use<> {
        std::iter::once((self.sender, self.cost))
            .chain(self.sponsorship.map(|paid| (paid.sponsor, paid.cost)))
    }

    /// Returns whether this transaction pays enough to replace `old`.
    #[must_use]
    pub(crate) fn replaces(&self, old: &Self) -> bool {
        let enough = |new: u128, old: u128| new > old && new >= old.saturating_mul(100 + PRICE_BUMP) / 100;
        enough(self.max_fee, old.max_fee) && enough(self.tip, old.tip)
    }

    /// Returns the tip per gas that the transaction pays at this base fee.
    #[must_use]
    pub fn effective_tip(&self, base_fee: u64) -> u128 {
        self.tip.min(self.max_fee.saturating_sub(u128::from(base_fee)))
    }
}

/// The part of a transaction's cost that another account pays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sponsorship {
    pub sponsor: Address,
    /// The most that the transaction can cost the sponsor, in wei.
    pub cost: U256,
}
