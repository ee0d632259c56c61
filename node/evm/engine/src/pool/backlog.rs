//! Reports to a lazy leader whether empty blocks would lower the base fee enough for a waiting transaction.

use std::collections::BTreeSet;
use std::rc::Rc;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::sequencer::CheckBacklog;

use super::{Mempool, Reading};

impl Handler<CheckBacklog> for Mempool {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, request: CheckBacklog, _: &mut Context<Self>) -> Self::Result {
        let (pool, ledger) = (self.pool.clone(), Rc::clone(&self.ledger));
        Box::pin(async move {
            if pool.is_empty() {
                return false;
            }
            let Ok(Reading { header, base_fee, .. }) = ledger.read(&BTreeSet::new()).await else {
                return false;
            };
            let lowest = ledger.lowest_base_fee(&header);
            // An external client may have a minimum that the ledger does not know.
            let has_stalled = header.gas_used == 0 && header.base_fee_per_gas == Some(base_fee);
            if header.number != request.after.0 || base_fee <= lowest || has_stalled {
                return false;
            }
            let index = pool.index();
            let mut firsts = index.senders.values().filter_map(|sender| index.queued(sender, lowest).next());
            index.scanned == Some(header.number)
                && firsts.any(|first| first.tx.max_fee < u128::from(base_fee))
        })
    }
}
