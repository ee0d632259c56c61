//! Refuses transactions without funds on the member that receives them, so that they cost the leader nothing.
//!
//! The account may have been funded in a block that this member lacks. A refusal therefore needs the read barrier.
//! Without it, the leader decides. So it does for single transactions while few are refused (`inline.rs`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baton_evm_engine::pool::StoreLedger;
use baton_evm_engine::rules::pending::PendingTx;
use tokio::time::timeout;

use super::Server;
use super::error::RpcError;
use super::freshness::Pass;

/// Maximum time for which a submission waits until this member has caught up.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(1);

/// Returns the positions of the transactions whose sender or sponsor cannot pay after the last executed block.
pub(super) fn suspects(ledger: &StoreLedger, txs: &[Result<PendingTx, RpcError>]) -> Vec<usize> {
    let mut balances = BTreeMap::new();
    let mut balance = |payer| *balances.entry(payer).or_insert_with(|| ledger.balance(payer));
    let mut is_short =
        |tx: &PendingTx| tx.costs().any(|(payer, cost)| balance(payer).is_some_and(|it| cost > it));
    (0..txs.len()).filter(|position| txs[*position].as_ref().is_ok_and(&mut is_short)).collect()
}

impl Server {
    /// Returns the ledger for [`suspects`], if this node has other members and consistent reads.
    pub(super) fn ledger_for_funds(&self) -> Option<StoreLedger> {
        let Self::Embedded(api) = self else { return None };
        let (chain, senders) = (&api.shared.chain(), &api.shared.senders);
        let ledger = || StoreLedger::new(Arc::clone(chain), senders.clone(), Arc::clone(&api.backend));
        self.config().reads.must_wait().then(ledger)
    }

    /// Replaces each suspect with its refusal, if it still lacks funds once this member has caught up.
    pub(super) async fn refuse_unfunded(&self, txs: &mut [Result<PendingTx, RpcError>], suspects: &[usize]) {
        if suspects.is_empty() {
            return;
        }
        let copies = suspects.iter().flat_map(|position| txs[*position].clone()).collect();
        let checked = async {
            self.pass_barrier(&mut Pass::default()).await.ok()?;
            Some(self.pool().check_funds(copies).await)
        };
        let Ok(Some(refusals)) = timeout(CATCH_UP_WITHIN, checked).await else { return };
        for (position, refusal) in suspects.iter().zip(refusals) {
            if let Some(refusal) = refusal {
                txs[*position] = Err(refusal.into());
            }
        }
    }
}
