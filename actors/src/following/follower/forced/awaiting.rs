//! Waits for forced transactions that have missed their deadline.
//!
//! An honest sequencer misses it after an outage of DA, or with a block that takes longer than the grace. The node
//! then keeps following, and finality resumes once a later block has the transactions.

use std::collections::BTreeSet;

use baton_messages::follow::ForcedIncluded;
use baton_messages::types::{DaHeight, Hash, Height};
use baton_storage::Reader;
use tracing::info;

use super::{Check, PendingCheck};

/// Maximum number of blocks, and of their bytes, that one search reads.
const SEARCH_LIMIT: (usize, usize) = (4_096, 16 << 20);

/// The late transactions of one epoch.
#[derive(Debug)]
pub(super) struct Awaited {
    wanted: PendingCheck,
    missing: BTreeSet<Hash>,
    /// The last block that is known to lack them.
    searched: Height,
}

impl Awaited {
    pub(super) fn new(wanted: PendingCheck, missing: &[Hash]) -> Self {
        Self { wanted, missing: missing.iter().copied().collect(), searched: wanted.height }
    }
}

impl Check {
    /// Waits for the transactions in the stored evidence, if DA has pruned their epoch. A censor must not get its
    /// blocks final by waiting for that.
    pub(in crate::following::follower) fn await_recorded(&mut self, reader: &Reader, tail: DaHeight) {
        if let Some(omission) = reader.held_by()
            && omission.from < tail
            && self.progress.checked_to < Some(omission.to)
            && !self.holds_finality()
        {
            let wanted = PendingCheck {
                epoch: self.progress.epochs.at(omission.to),
                height: omission.height,
                da: omission.da_height,
            };
            self.awaited = Some(Awaited::new(wanted, &omission.txs));
        }
    }

    /// Searches new blocks for the late transactions, once the evidence of their omission is stored.
    pub(in crate::following::follower) fn search_late(&mut self, reader: &Reader) {
        let is_recorded = |awaited: &&mut Awaited| {
            reader.left_out().is_some_and(|omission| omission.height >= awaited.wanted.height)
        };
        let Some(awaited) = self.awaited.as_mut().filter(is_recorded) else { return };
        let mut blocks = 0;
        let mut bytes = 0;
        // An unreadable block is retried by the next search.
        while !awaited.missing.is_empty()
            && blocks < SEARCH_LIMIT.0
            && bytes < SEARCH_LIMIT.1
            && let Ok(Some(block)) = reader.block(awaited.searched.next())
        {
            for tx in block.txs() {
                awaited.missing.remove(&tx.hash());
            }
            awaited.searched = block.height();
            blocks += 1;
            bytes += block.tx_bytes();
        }
        if let Some(Awaited { wanted, searched, .. }) =
            self.awaited.take_if(|awaited| awaited.missing.is_empty())
        {
            info!(height = searched.0, "the chain now has the forced transactions that were left out");
            self.progress.checked_to = Some(wanted.epoch.end);
            self.progress.wanted = None;
            self.links.included.do_send(ForcedIncluded);
        }
    }
}
