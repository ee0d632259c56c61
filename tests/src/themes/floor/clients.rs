//! The clients' transactions, and the checks that forced ones arrive and that receipts stay.

use std::collections::BTreeMap;

use baton_evm_engine::state::records;
use baton_evm_engine::state::tables::ReceiptRecord;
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
    /// The receipts of each block, from the first node that served them.
    receipts: BTreeMap<u64, Vec<ReceiptRecord>>,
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
        if !self.roles.is_ethereum {
            return first_body;
        }
        first_body.max(Height(records::first_complete(store.backend().as_ref()).expect("the disk works")))
    }

    /// Checks that a node has the receipts that it claims, and that they equal those that any node has served.
    pub(super) fn check_receipts(&mut self, index: usize, store: &Store) {
        if !self.roles.is_ethereum {
            return;
        }
        let state = store.backend();
        let head = records::head(state.as_ref()).expect("the disk works").expect("the node has caught up");
        for number in self.first_served(store).0..=head.number {
            let Some(own) = records::receipts(state.as_ref(), number).expect("the disk works") else {
                panic!("P15: n{index} cannot serve the receipts of block {number}");
            };
            let known = self.clients.receipts.entry(number).or_insert_with(|| own.clone());
            assert_eq!(*known, own, "P12: n{index} serves other receipts of block {number}");
        }
    }
}
