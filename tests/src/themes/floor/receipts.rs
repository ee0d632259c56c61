//! The check that the receipts of an Ethereum chain stay.

use std::collections::BTreeMap;

use baton_evm_engine::state::records;
use baton_evm_engine::state::tables::ReceiptRecord;
use baton_messages::types::Height;
use baton_storage::Store;

/// The receipts of each block, from the first node that served them.
#[derive(Debug, Default)]
pub(super) struct Receipts {
    by_block: BTreeMap<u64, Vec<ReceiptRecord>>,
}

impl Receipts {
    /// Checks that node `index` has the receipts from `first` on, and that they equal those that any node has served.
    pub(super) fn check(&mut self, index: usize, store: &Store, first: Height) {
        let state = store.backend();
        let head = records::head(state.as_ref()).expect("the disk works").expect("the node has caught up");
        for number in first.0..=head.number {
            let Some(own) = records::receipts(state.as_ref(), number).expect("the disk works") else {
                panic!("P15: n{index} cannot serve the receipts of block {number}");
            };
            let known = self.by_block.entry(number).or_insert_with(|| own.clone());
            assert_eq!(*known, own, "P12: n{index} serves other receipts of block {number}");
        }
    }
}

/// Returns the height from which a node has the receipts of every block.
pub(super) fn first_complete(store: &Store) -> Height {
    Height(records::first_complete(store.backend().as_ref()).expect("the disk works"))
}
