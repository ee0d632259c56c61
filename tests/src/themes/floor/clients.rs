//! The clients' transactions, and the check that forced ones arrive.

use std::time::Duration;

use baton_messages::da::{Blob, Namespace};
use baton_messages::types::{Hash, Height};
use baton_storage::Store;

use super::Driver;
use super::roles::Roles;
use crate::Sender;
use crate::history::faults::Faults;
use crate::history::padded;

/// The number of accounts that send in turn, so that a refused transfer leaves no gap before the next one.
const SENDERS: u64 = 900;

/// The number of transactions in a burst, and the padding of each in bytes. No block has room for the larger burst.
const BURSTS: [(u64, u64); 2] = [(6, 0), (16, 900)];

/// The clients' own record.
#[derive(Debug)]
pub(super) struct Clients {
    sent: u64,
    forced: Vec<Hash>,
    /// The number of transactions that are forced at once, and their padding.
    burst: (u64, u64),
}

impl Clients {
    pub(super) fn new(roles: Roles, faults: &mut Faults) -> Self {
        let burst =
            if roles.has_inbox { faults.vary(Duration::ZERO, "forced bursts", &BURSTS) } else { None };
        Self { sent: 0, forced: vec![], burst: burst.unwrap_or((1, 0)) }
    }

    /// Returns whether transactions are forced in bursts. The engines then take only a few per block.
    pub(super) const fn has_bursts(&self) -> bool {
        self.burst.0 > 1
    }
}

impl Driver {
    pub(super) fn send(&mut self, member: usize) {
        let (sender, nonce) = (Sender::Sitting(self.clients.sent % SENDERS), self.clients.sent / SENDERS);
        let tx = self.plan.app.tx(sender, nonce, format!("key={:?}", self.cluster.elapsed()));
        self.clients.sent += 1;
        self.cluster.submit_tx(member, tx);
    }

    /// Forces transactions through the present DA network, if the chain has forced inclusion.
    pub(super) fn force(&mut self) {
        if !self.roles.has_inbox {
            return;
        }
        let (count, padding) = self.clients.burst;
        let mut blobs = vec![];
        for _ in 0..count {
            let number = self.clients.forced.len() as u64;
            let tx = self.plan.app.tx(Sender::Forcing, number, padded(format!("forced={number}"), padding));
            self.cluster.machine(0).oracle.attempt(&tx);
            self.clients.forced.push(tx.hash());
            blobs.push(Blob { namespace: Namespace::of("forced"), data: tx.0 });
        }
        self.present_ledger().append(blobs);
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
