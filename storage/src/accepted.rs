//! The accepted transactions of a store on which no node runs, for listing, recovery and restoring.

use std::collections::HashSet;

use baton_messages::codec::encode;
use baton_messages::command::Command;
use baton_messages::types::{Height, Tx};
use openraft::EntryPayload;

use crate::backend::{Batch, Family, StoreError};
use crate::reader::Reader;
use crate::records::{meta, number_key};
use crate::shared_queue::FIRST_SHARED;
use crate::store::Store;

/// The number of the first transaction that only an unapplied log entry has. It is above those of the shared queue.
const FIRST_LOGGED: u64 = FIRST_SHARED + (1 << 62);

/// Accepted transactions that are in no applied block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accepted {
    /// The transactions with their sequence numbers, in order.
    pub txs: Vec<(u64, Tx)>,
    /// No block up to this height contains one of the transactions.
    pub checked: Height,
}

impl Accepted {
    /// Removes the transactions that are in blocks above `checked`, and raises `checked` to the tip of that chain. Stops
    /// below a block whose body is not stored.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn remove_committed(&mut self, chain: &Reader) -> Result<(), StoreError> {
        let tip = chain.tip().height;
        let mut left: HashSet<Tx> = self.txs.iter().map(|(_, tx)| tx.clone()).collect();
        self.checked = self.checked.max(chain.initial_height().previous()).min(tip);
        while self.checked < tip && !left.is_empty() {
            let Some(block) = chain.block(self.checked.next())? else { break };
            for tx in &block.data().txs {
                left.remove(tx);
            }
            self.checked = self.checked.next();
        }
        if left.is_empty() {
            self.checked = tip;
        }
        // Removing from the set also keeps only the first of equal transactions.
        self.txs.retain(|(_, tx)| left.remove(tx));
        Ok(())
    }

    /// Adds the writes that make these transactions the whole queue, as this node's own.
    pub(crate) fn replace_queue(&self, batch: &mut Batch) {
        batch.delete_range(Family::Queue, number_key(0), number_key(u64::MAX));
        for (number, (_, tx)) in (0..).zip(&self.txs) {
            batch.put(Family::Queue, number_key(number), encode(tx));
        }
        batch.put(Family::Meta, meta::QUEUE_NEXT, number_key(self.txs.len() as u64));
        batch.put(Family::Meta, meta::QUEUE_CHECKED, number_key(self.checked.0));
    }
}

impl Store {
    /// Returns the accepted transactions: the local queue, the shared queue, and the additions in unapplied log entries.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn accepted(&self) -> Result<Accepted, StoreError> {
        let (queue, reader) = (self.queue(), self.reader());
        let tip = reader.tip();
        // Removals from the local queue are not synced, so it can have committed transactions.
        let mut accepted = Accepted { txs: queue.load()?, checked: queue.needed()?.unwrap_or(tip.height) };
        let mut numbers = FIRST_LOGGED..;
        for entry in self.unapplied()? {
            let EntryPayload::Normal(Command::Queue(change)) = entry.payload else { continue };
            // An entry that an applied block has overtaken will be refused.
            if change.after != tip.hash && reader.height_of(&change.after)?.is_some() {
                continue;
            }
            if !change.dropped.is_empty() {
                let dropped: HashSet<_> = change.dropped.iter().map(|(hash, _)| *hash).collect();
                accepted.txs.retain(|(_, tx)| !dropped.contains(&tx.hash()));
            }
            accepted.txs.extend(change.added.into_iter().zip(&mut numbers).map(|(tx, number)| (number, tx)));
        }
        accepted.remove_committed(&reader)?;
        Ok(accepted)
    }
}
