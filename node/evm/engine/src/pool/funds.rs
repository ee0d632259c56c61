//! Checks the funds of clients' transactions without admitting them.

use std::rc::Rc;

use actix::{Context, Handler, Message, ResponseFuture};

use super::index::Origin;
use super::{Mempool, PendingTx, Pool};
use crate::rules::tx::Refusal;

impl Pool {
    /// Returns for each transaction the refusal that `submit` would return on a leader with this node's state, if the
    /// reason is that its sender or sponsor cannot pay for it alone. Refuses none if the state cannot be read.
    pub async fn check_funds(&self, txs: Vec<PendingTx>) -> Vec<Option<Refusal>> {
        // A pending transaction is a repetition, whatever has become of its funds.
        self.settled().await;
        let count = txs.len();
        let refusals = async { self.0.mempool.get()?.send(CheckFunds(txs)).await.ok()? };
        refusals.await.unwrap_or_else(|| vec![None; count])
    }
}

#[derive(Debug, Message)]
#[rtype(result = "Option<Vec<Option<Refusal>>>")]
struct CheckFunds(Vec<PendingTx>);

impl Handler<CheckFunds> for Mempool {
    type Result = ResponseFuture<Option<Vec<Option<Refusal>>>>;

    fn handle(&mut self, CheckFunds(txs): CheckFunds, _: &mut Context<Self>) -> Self::Result {
        let (pool, ledger) = (self.pool.clone(), Rc::clone(&self.ledger));
        Box::pin(async move {
            let payers = txs.iter().flat_map(PendingTx::costs).map(|(payer, _)| payer).collect();
            let reading = ledger.read(&payers).await.ok()?;
            let (index, accounts) = (pool.index(), &reading.accounts);
            let refusal = |tx: &PendingTx| {
                ledger.check_new(&reading.header, tx).ok()?;
                match index.judge(tx, accounts.get(&tx.sender), Some(reading.base_fee), Origin::Client) {
                    Err(refusal @ Refusal::Funds { .. }) => Some(refusal),
                    Ok(()) if tx.is_sponsor_short(accounts)? => index.pledges.check(tx, None, accounts).err(),
                    Ok(()) | Err(_) => None,
                }
            };
            Some(txs.iter().map(refusal).collect())
        })
    }
}
