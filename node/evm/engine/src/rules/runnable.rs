//! Converts transactions for the EVM.

use std::ops::Deref;
use std::sync::Arc;

use alloy_evm::{FromRecoveredTx, FromTxWithEncoded, IntoTxEnv};
use alloy_primitives::{Address, Bytes};
use revm::context::TxEnv;

use super::envelope::{Batch, Envelope, Sent};

/// A transaction in the form that the EVM executes.
#[derive(Clone, Debug)]
pub struct Runnable {
    /// For type `0x76`, the transaction's [terms](crate::rules::ev_tx::EvTx::terms).
    pub env: TxEnv,
    /// The calls and the sponsor of a transaction of type `0x76`.
    pub batch: Option<Arc<Batch>>,
}

impl Runnable {
    #[must_use]
    pub fn of(tx: &Sent) -> Self {
        Self::from_recovered_tx(tx.inner(), tx.signer())
    }
}

impl Deref for Runnable {
    type Target = TxEnv;

    fn deref(&self) -> &TxEnv {
        &self.env
    }
}

impl From<TxEnv> for Runnable {
    fn from(env: TxEnv) -> Self {
        Self { env, batch: None }
    }
}

impl IntoTxEnv<Self> for Runnable {
    fn into_tx_env(self) -> Self {
        self
    }
}

impl FromRecoveredTx<Envelope> for Runnable {
    fn from_recovered_tx(tx: &Envelope, sender: Address) -> Self {
        let env = match tx {
            Envelope::Ethereum(tx) => TxEnv::from_recovered_tx(tx, sender),
            Envelope::Batch(batch) => TxEnv::from_recovered_tx(batch.terms(), sender),
        };
        Self { env, batch: tx.batch().cloned() }
    }
}

impl FromTxWithEncoded<Envelope> for Runnable {
    fn from_encoded_tx(tx: &Envelope, sender: Address, _: Bytes) -> Self {
        Self::from_recovered_tx(tx, sender)
    }
}
