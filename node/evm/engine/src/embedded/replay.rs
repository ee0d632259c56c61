//! Executes stored blocks again, each on its parent's state, and compares the results with the stored ones (ADR 116).
//! Nothing is written.

mod writes;

use std::ops::RangeInclusive;
use std::sync::Arc;

use alloy_consensus::Header;
use baton_messages::chain::Block;
use baton_messages::types::Tx;
use baton_storage::{Backend, StoreError};

use crate::execution::block::{self, ExecutionOutput, seconds};
use crate::execution::confirmation;
use crate::execution::fill::{self, Listed};
use crate::execution::outcome::{self, Outcomes};
use crate::rules::admission;
use crate::rules::chain::Chain;
use crate::rules::senders::Senders;
use crate::state::database::StateAt;
use crate::state::records::{self, HISTORY};
use crate::state::tables::{BlockRecord, damaged};

/// The replay of the blocks in a store, which must not change meanwhile.
pub struct Replay {
    chain: Chain,
    /// The chain with its scheduled rules, if it has any.
    early: Option<Chain>,
    store: Arc<dyn Backend>,
    senders: Senders,
    /// The blocks whose parent's state is kept.
    pub heights: RangeInclusive<u64>,
    /// The names of the forks and rules that the chain has not reached.
    pub scheduled: Vec<String>,
}

baton_ports::debug_with!(Replay { heights });

/// The findings for one block.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Replayed {
    /// The number of transactions that the stored block has executed.
    pub transactions: usize,
    /// The first result that differs from the stored one.
    pub difference: Option<String>,
    /// One line per successful transaction that fails under the scheduled rules.
    pub failing: Vec<String>,
}

/// A block with its decoded transactions.
struct Input<'a> {
    parent: BlockRecord,
    time: u64,
    raw: &'a [Tx],
    listed: Vec<Listed>,
}

impl Input<'_> {
    fn name(&self, position: usize) -> String {
        match self.listed.get(position) {
            Some(Ok(tx)) => outcome::name(tx),
            Some(Err(_)) | None => format!("the transaction at position {position}"),
        }
    }
}

impl Replay {
    /// Returns `None` if the store has no Ethereum state.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn of(chain: Chain, store: Arc<dyn Backend>) -> Result<Option<Self>, StoreError> {
        let Some(head) = records::head(store.as_ref())? else { return Ok(None) };
        let last = record(store.as_ref(), head.number)?.header;
        let scheduled = chain.scheduled_after(&last);
        let early = (!scheduled.is_empty()).then(|| chain.with_scheduled_rules(&last));
        let senders = Senders::default().with_rules(chain.tx_rules());
        Ok(Some(Self { chain, early, store, senders, heights: head.oldest + 1..=head.number, scheduled }))
    }

    /// Replays a block at one of the [`heights`](Self::heights). Returns `None` if it may need a pruned block's hash.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn run(&self, block: &Block) -> Result<Option<Replayed>, StoreError> {
        // Pruning keeps the hashes that the next block can read, but not those of earlier blocks.
        let first = records::first_block(self.store.as_ref())?;
        let lacks_hashes = first > 1 && block.height().0 < first + HISTORY;
        match self.compare(block) {
            Err(StoreError::Corrupt(_)) if lacks_hashes => Ok(None),
            compared => compared.map(Some),
        }
    }

    fn compare(&self, block: &Block) -> Result<Replayed, StoreError> {
        let (number, raw) = (block.height().0, block.txs());
        let (parent, record) =
            (record(self.store.as_ref(), number - 1)?, record(self.store.as_ref(), number)?);
        let receipts = records::receipts(self.store.as_ref(), number)?.ok_or_else(|| missing(number))?;
        let stored = Outcomes::stored(&record.included, receipts);
        let read = admission::read_all(&self.senders, &Vec::from_iter(raw));
        let listed = read.into_iter().map(|tx| fill::listed(&tx?)).collect();
        let input = Input { time: seconds(&parent.header, block.header().time), parent, raw, listed };
        let difference = self.difference(&input, &record.header, &stored)?;
        let mut failing = vec![];
        if let Some(chain) = &self.early {
            let early = Outcomes::of(&self.execute(chain, &input, raw.len())?);
            for position in 0..raw.len() {
                if stored.has_succeeded(position) && !early.has_succeeded(position) {
                    failing.push(format!("{} {}", input.name(position), early.describe(position, &stored)));
                }
            }
        }
        Ok(Replayed { transactions: stored.count(), difference, failing })
    }

    /// Executes a block with only its first `count` transactions.
    fn execute(&self, chain: &Chain, input: &Input<'_>, count: usize) -> Result<ExecutionOutput, StoreError> {
        let state = || StateAt::after(self.store.as_ref(), input.parent.header.number);
        let env = chain.next(&input.parent.header, input.time);
        let mut ran =
            block::run(chain, state(), env, block::after(input.parent.hash), &input.listed[..count])?;
        confirmation::apply(chain, &state(), &input.raw[..count], &mut ran)?;
        Ok(ran)
    }

    fn difference(
        &self,
        input: &Input<'_>,
        header: &Header,
        stored: &Outcomes,
    ) -> Result<Option<String>, StoreError> {
        let execute = |count| self.execute(&self.chain, input, count);
        let ran = execute(input.raw.len())?;
        let own = Outcomes::of(&ran);
        if let Some(position) = own.differences(stored).pop_first() {
            let (own, stored) = (own.describe(position, stored), stored.describe(position, &own));
            return Ok(Some(format!("{} {own}; on the node, it {stored}", input.name(position))));
        }
        let writes = writes::differing(self.store.as_ref(), &ran)?;
        if let Some((position, write)) = writes::first(&writes, input.raw.len(), execute)? {
            let writer = position.map_or_else(|| "the block".to_owned(), |position| input.name(position));
            return Ok(Some(format!("{writer} {write}")));
        }
        let sent = ran.included().filter_map(|position| input.listed[position].as_ref().ok());
        let (own, _) = ran.header(&self.chain, header.state_root, &Vec::from_iter(sent.map(|tx| tx.inner())));
        Ok((own != *header).then(|| format!("the header is {own:?}; on the node, it is {header:?}")))
    }
}

fn record(store: &dyn Backend, number: u64) -> Result<BlockRecord, StoreError> {
    records::block_record(store, number)?.ok_or_else(|| missing(number))
}

fn missing(number: u64) -> StoreError {
    damaged("a block", &format!("the results of number {number} are missing"))
}
