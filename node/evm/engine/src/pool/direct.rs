//! Drives a pool that has neither an actor nor a queue, as in a sandbox. Each call takes effect at once.

use std::sync::Arc;

use super::index::{Head, Index, Origin};
use super::{PendingTx, Pool, Reading};
use crate::rules::tx::Refusal;

impl Pool {
    /// Admits a client's transaction. `reading` must have the accounts that pay for it.
    ///
    /// # Errors
    ///
    /// Returns the refusal that `submit` would return.
    pub fn admit(&self, tx: &Arc<PendingTx>, reading: &Reading) -> Result<(), Refusal> {
        let mut index = self.index_mut();
        index.learn(reading);
        let results = index.admit(std::slice::from_ref(tx), &reading.accounts, Origin::Client)?;
        results.into_iter().collect::<Result<(), _>>()?;
        index.stored(tx);
        index.departures.clear();
        if let Some(sent) = &tx.decoded {
            // An error means that there is no subscriber.
            let _ = self.0.feed.send(Arc::clone(sent));
        }
        Ok(())
    }

    /// Returns all transactions, in the order of their arrival.
    #[must_use]
    pub fn all(&self) -> Vec<Arc<PendingTx>> {
        let index = self.index();
        let mut entries: Vec<_> = index.entries().collect();
        entries.sort_unstable_by_key(|entry| entry.arrival);
        entries.into_iter().map(|entry| Arc::clone(&entry.tx)).collect()
    }

    /// Removes all transactions, and forgets the last block.
    pub fn clear(&self) {
        clear(&mut self.index_mut());
    }

    /// Replaces the content by those of `txs` whose nonces are unused in `reading`, which may be of an earlier block.
    pub fn refill(&self, txs: &[Arc<PendingTx>], reading: &Reading) {
        let mut index = self.index_mut();
        clear(&mut index);
        for tx in txs {
            index.stored(tx);
        }
        index.learn(reading);
        index.learn_sponsors(reading);
        index.departures.clear();
    }
}

fn clear(index: &mut Index) {
    for id in index.entries().map(|entry| entry.tx.id).collect::<Vec<_>>() {
        index.take(&id);
    }
    index.head = Head::default();
    index.departures.clear();
}
