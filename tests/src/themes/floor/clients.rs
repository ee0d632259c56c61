//! The clients' transactions, and the check that forced ones arrive.

use baton_messages::da::{Blob, Namespace};
use baton_messages::types::{Hash, Height};
use baton_storage::Store;

use super::Driver;
use crate::Sender;

/// The number of accounts that send in turn, so that a refused transfer leaves no gap before the next one.
const SENDERS: u64 = 900;

/// The clients' own record.
#[derive(Debug, Default)]
pub(super) struct Clients {
    sent: u64,
    forced: Vec<Hash>,
}

impl Driver {
    pub(super) fn send(&mut self, member: usize) {
        let (sender, nonce) = (Sender::Sitting(self.clients.sent % SENDERS), self.clients.sent / SENDERS);
        let tx = self.plan.app.tx(sender, nonce, format!("key={:?}", self.cluster.elapsed()));
        self.clients.sent += 1;
        self.cluster.submit_tx(member, tx);
    }

    /// Forces a transaction through the present DA network, if the chain has forced inclusion.
    pub(super) fn force(&mut self) {
        if !self.roles.has_inbox {
            return;
        }
        let number = self.clients.forced.len() as u64;
        let tx = self.plan.app.tx(Sender::Forcing, number, format!("forced={number}"));
        self.cluster.machine(0).oracle.attempt(&tx);
        self.clients.forced.push(tx.hash());
        self.present_ledger().append(vec![Blob { namespace: Namespace::of("forced"), data: tx.0 }]);
    }

    /// Returns a forced transaction that is in no block.
    pub(super) fn omitted(&self) -> Option<Hash> {
        self.clients.forced.iter().copied().find(|hash| !self.cluster.has_place(hash))
    }

    /// Returns the height from which a node serves every block, with its receipts on an Ethereum chain.
    pub(super) fn first_served(&self, store: &Store) -> Height {
        let first_body = store.reader().first_height_with_body();
        #[cfg(feature = "evm")]
        if self.roles.is_ethereum {
            return first_body.max(super::receipts::first_complete(store));
        }
        first_body
    }
}
