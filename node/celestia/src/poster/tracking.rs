//! Follows an account's transactions until their outcome is known, also after the call that sent them has ended.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use baton_messages::da::Blob;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::{DaHeight, Hash};
use baton_ports::da::signer::TxTracker;

use super::{COMMITTED, Poster, tx_status};
use crate::proto::TxStatusResponse;
use crate::reply::MAX_LAG_BLOCKS;
use crate::tx::Signed;

/// Maximum number of transactions with an unknown outcome. The fee of an older one is never counted.
const MAX_OPEN: usize = 64;

/// A transaction that may have reached a mempool.
#[derive(Clone, Copy)]
struct Payment {
    hash: Hash,
    fee_utia: u64,
    timeout_height: u64,
}

#[derive(Default)]
struct State {
    /// Oldest first.
    open: VecDeque<Payment>,
    /// The newest transaction and its blobs.
    newest: Option<(Payment, Vec<Blob>)>,
    /// The fees that were paid, and not reported yet.
    paid_utia: u64,
}

/// The transactions of one account.
#[derive(Default)]
pub(super) struct Payments(Mutex<State>);

impl Payments {
    /// Records a transaction before its first broadcast.
    pub(super) fn open(&self, tx: &Signed, blobs: &[Blob]) {
        let payment =
            Payment { hash: tx.hash, fee_utia: tx.terms.fee_utia, timeout_height: tx.terms.timeout_height };
        let mut state = self.state();
        state.open.retain(|known| known.hash != payment.hash);
        if state.open.len() == MAX_OPEN {
            state.open.pop_front();
        }
        state.open.push_back(payment);
        state.newest = Some((payment, blobs.to_vec()));
    }

    /// Records the outcome of a transaction. A repeat has no effect.
    pub(super) fn close(&self, hash: Hash, is_paid: bool) {
        let mut state = self.state();
        let Some(index) = state.open.iter().position(|payment| payment.hash == hash) else { return };
        let fee_utia = state.open.remove(index).map_or(0, |payment| payment.fee_utia);
        if is_paid {
            state.paid_utia = state.paid_utia.saturating_add(fee_utia);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl Poster {
    /// Returns a transaction's status from the first endpoint that answers, and a height that its state has reached.
    async fn status_of(&self, network: &str, hash: Hash) -> Option<(TxStatusResponse, u64)> {
        let first = self.current.load(Ordering::Relaxed);
        for offset in 0..self.endpoints.len() {
            let node = &self.endpoints[(first + offset) % self.endpoints.len()];
            let reached = node.head().0.saturating_sub(MAX_LAG_BLOCKS);
            if let Ok(status) = tx_status(node, network, hash).await {
                return Some((status, reached));
            }
        }
        None
    }
}

#[async_trait(?Send)]
impl TxTracker for Poster {
    fn tx_id(&self, blobs: &[Blob], timeout_height: DaHeight) -> Option<Hash> {
        let state = self.payments.state();
        let (payment, signed) = state.newest.as_ref()?;
        (payment.timeout_height == timeout_height.0 && signed.as_slice() == blobs).then_some(payment.hash)
    }

    async fn tx_height(&self, network: &str, id: Hash) -> Option<DaHeight> {
        let (status, _) = self.status_of(network, id).await?;
        let height = u64::try_from(status.height).ok()?;
        (status.status == COMMITTED && status.execution_code == 0 && height > 0).then_some(DaHeight(height))
    }

    async fn take_fees(&self, network: &str) -> u64 {
        let mut open = self.payments.state().open.clone();
        // A running submission polls its own transaction.
        if self.turn.try_lock().is_err() {
            open.pop_back();
        }
        for payment in open {
            let Some((status, reached)) = self.status_of(network, payment.hash).await else { break };
            let is_paid = status.status == COMMITTED;
            if is_paid || reached >= payment.timeout_height {
                self.payments.close(payment.hash, is_paid);
            }
        }
        let mut state = self.payments.state();
        std::mem::take(&mut state.paid_utia)
    }
}
