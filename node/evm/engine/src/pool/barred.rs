//! Drops the waiting transactions that the chain's list of senders bars.
//!
//! Only the leader decides, because another node may still execute blocks in which a sender was barred.

use alloy_primitives::Address;
use baton_messages::types::Hash;

use super::entry::Stage;
use super::{Fate, Mempool};
use crate::rules::sender_list::signers;
use crate::rules::tx::Refusal;

impl Mempool {
    /// Drops all transactions of those `accounts` that are barred after block `head`, including those that are not ready.
    pub(super) fn drop_barred_senders<'a>(&mut self, accounts: impl Iterator<Item = &'a Address>, head: u64) {
        let index = self.pool.index();
        // Until the sequencer has reported that block, a transaction in the index may be one that it has mined.
        if !self.leads || index.scanned != Some(head) {
            return;
        }
        let mut barred = Vec::new();
        for account in accounts {
            if let Some(sender) = index.senders.get(account)
                && let Some(refusal) = self.ledger.barred(&mut std::iter::once(*account))
            {
                let ids = sender.slots().values().flat_map(|slot| &slot.entries).map(|entry| entry.tx.id);
                barred.extend(ids.filter(|id| !index.proposed.contains(id)).map(|id| (id, refusal.clone())));
            }
        }
        drop(index);
        self.drop_refused(barred);
    }

    /// Drops the candidates that the engine could not run because one of their signers is barred.
    pub(super) fn drop_barred_candidates(&mut self, ids: &[Hash]) {
        let index = self.pool.index();
        let refused = |id: &Hash| {
            let sent = index.entry(id)?.tx.decoded.as_deref()?;
            Some((*id, self.ledger.barred(&mut signers(sent))?))
        };
        let barred = ids.iter().filter_map(refused).collect();
        drop(index);
        self.drop_refused(barred);
    }

    fn drop_refused(&mut self, refused: Vec<(Hash, Refusal)>) {
        if refused.is_empty() {
            return;
        }
        self.update(|index| {
            for (id, refusal) in refused.iter().rev() {
                index.remove(id, Stage::Stored, Some(Fate::Invalid(refusal.to_string())));
            }
        });
    }
}
