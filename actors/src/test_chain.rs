//! A chain in an in-memory store, for unit tests.

use std::sync::Arc;

use baton_messages::chain::Block;
use baton_messages::command::{BlockEntry, Command, ForcedPosition, Verdict};
use baton_messages::types::{StateRoot, Term, Timestamp, Tx};
use baton_ports::build;
use baton_storage::memory::{Disk, options};
use baton_storage::raft_types::{Entry, Payload, log_id};
use baton_storage::{Completion, OpenOptions, Store, Writer};
use uuid::Uuid;

pub(crate) struct TestChain {
    pub(crate) disk: Disk,
    pub(crate) store: Store,
    writer: Writer,
}

impl TestChain {
    pub(crate) fn new(completion: Completion) -> Self {
        let (disk, options) = (Disk::new(), OpenOptions { completion, ..options("test") });
        let store = Store::create_in_memory(&disk, options, Uuid::nil()).expect("an empty disk");
        Self { writer: store.writer(Box::new(|_| {})), disk, store }
    }

    pub(crate) fn apply(&self, command: Command) {
        let index = self.store.reader().applied().map_or(0, |(index, _)| index.0 + 1);
        let entry = Entry { log_id: log_id(1, index), payload: Payload::Normal(command) };
        let verdicts = self.writer.import(&[entry]).expect("the memory takes it");
        assert!(!matches!(verdicts[0], Verdict::Refused(..)), "{}", verdicts[0]);
    }

    /// Commits the next block. `root` is the state root before that block.
    pub(crate) fn commit(&self, root: &StateRoot, txs: Vec<Tx>) -> Arc<Block> {
        let reader = self.store.reader();
        let (genesis, parent) = (reader.genesis(), reader.block(reader.tip().height).expect("readable"));
        let block =
            build::next_block(genesis, parent.as_deref(), root, &genesis.proposer_address, Timestamp(0), txs);
        let (block, forced) = (Arc::new(block), ForcedPosition::default());
        self.apply(Command::Block(BlockEntry { term: Term(1), block: block.clone(), tail: None, forced }));
        block
    }
}
