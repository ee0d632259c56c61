//! Verifies the recent blocks and receipts in a snapshot, as far as that is possible without block bodies.
//!
//! The headers must form a chain under the rules of the genesis, and prove the receipts. If the state has the
//! contract of EIP-2935, it holds the hash of the last block's parent, so the signed state root proves all
//! headers but the last. The lists of transactions are verified later (`history.rs`).

use alloy_consensus::Header;
use alloy_eips::eip2935::{HISTORY_SERVE_WINDOW, HISTORY_STORAGE_ADDRESS, HISTORY_STORAGE_CODE};
use alloy_primitives::{B256, U256, keccak256};
use baton_storage::{Backend, StoreError};

use crate::embedded::history::checks::{self, require};
use crate::rules::chain::Chain;
use crate::rules::fees;
use crate::state;
use crate::state::records::HISTORY;
use crate::state::tables::{BlockRecord, ReceiptRecord, damaged};

/// The blocks of a snapshot that have arrived so far, oldest first. There are at most [`HISTORY`].
#[derive(Debug, Default)]
pub(super) struct Recent {
    blocks: Vec<Summary>,
    /// Number of blocks whose receipts have been verified.
    with_receipts: usize,
    /// The first block that breaks this node's rules, and the reason. The snapshot names its own rules only at its end,
    /// so the verdict waits until then.
    violation: Option<(u64, &'static str)>,
}

/// A block without its lists of transactions.
#[derive(Debug)]
pub(super) struct Summary {
    pub(super) header: Header,
    hash: B256,
    pub(super) chain_hash: B256,
    txs: usize,
}

fn refused(number: u64) -> impl Fn(&'static str) -> StoreError {
    move |reason| damaged("a snapshot", &format!("block {number}: {reason}"))
}

impl Recent {
    /// Verifies the next block against the previous one.
    pub(super) fn add_block(
        &mut self,
        chain: &Chain,
        number: u64,
        block: &BlockRecord,
    ) -> Result<(), StoreError> {
        self.check_form(number, block).map_err(refused(number))?;
        let BlockRecord { header, hash, chain_hash, txs, .. } = block;
        if self.violation.is_none() {
            self.violation = self.check_rules(chain, header).err().map(|reason| (number, reason));
        }
        self.blocks.push(Summary {
            header: header.clone(),
            hash: *hash,
            chain_hash: *chain_hash,
            txs: txs.len(),
        });
        Ok(())
    }

    pub(super) fn last(&self) -> Option<&Summary> {
        self.blocks.last()
    }

    fn check_form(&self, number: u64, block: &BlockRecord) -> Result<(), &'static str> {
        let BlockRecord { header, hash, included, txs, senders, .. } = block;
        require((1..u64::MAX).contains(&number) && header.number == number, "it has another number")?;
        require(header.hash_slow() == *hash, "it has another hash")?;
        require((self.blocks.len() as u64) < HISTORY, "there are too many blocks")?;
        require(included.len() == txs.len() && senders.len() == txs.len(), "its lists differ in length")
    }

    fn check_rules(&self, chain: &Chain, header: &Header) -> Result<(), &'static str> {
        checks::fixed_fields(chain, header)?;
        self.blocks.last().map_or(Ok(()), |parent| follows(chain, &parent.header, parent.hash, header))
    }

    /// Verifies the receipts of the oldest block that has none yet.
    pub(super) fn add_receipts(
        &mut self,
        chain: &Chain,
        number: u64,
        receipts: Vec<ReceiptRecord>,
    ) -> Result<(), StoreError> {
        let block = self.blocks.get(self.with_receipts).filter(|block| block.header.number == number);
        let block = block.ok_or("its receipts are out of place").map_err(refused(number))?;
        if self.violation.is_none() {
            let checked = checks::receipts(chain, &block.header, block.txs, receipts);
            self.violation = checked.err().map(|reason| (number, reason));
        }
        self.with_receipts += 1;
        Ok(())
    }

    /// Checks that the blocks are complete, and agree with block 0 and with the imported state in `store`. Returns
    /// the first block's number and the last block.
    pub(super) fn finish(
        &self,
        chain: &Chain,
        genesis: &BlockRecord,
        store: &dyn Backend,
    ) -> Result<(u64, &Summary), StoreError> {
        if let Some((number, reason)) = self.violation {
            return Err(refused(number)(reason));
        }
        let (Some(first), Some(last)) = (self.blocks.first(), self.blocks.last()) else {
            return Err(damaged("a snapshot", &"it has no block"));
        };
        let (lowest, number) = (first.header.number, last.header.number);
        require(self.with_receipts == self.blocks.len(), "its receipts are missing")
            .map_err(refused(number))?;
        match lowest {
            1 => follows(chain, &genesis.header, genesis.hash, &first.header),
            _ => require(self.blocks.len() as u64 == HISTORY, "`BLOCKHASH` needs the blocks below it"),
        }
        .map_err(refused(lowest))?;
        let recorded = recorded_hash(chain, store, number - 1)?;
        require(
            recorded.is_none_or(|hash| hash == last.header.parent_hash),
            "the state records another parent",
        )
        .map_err(refused(number))?;
        // The next block takes its parameters from this header, which nothing else proves yet.
        let announced = chain.extra_data(number, |slot| state::slot(store, fees::PRECOMPILE, slot))?;
        require(last.header.extra_data == announced, "the state has other parameters")
            .map_err(refused(number))?;
        Ok((lowest, last))
    }
}

fn follows(chain: &Chain, parent: &Header, parent_hash: B256, child: &Header) -> Result<(), &'static str> {
    require(child.parent_hash == parent_hash, "it does not follow the one before")?;
    checks::succession(chain, parent, child)
}

/// Returns the hash of block `number` from the contract of EIP-2935, in the state after the next block.
///
/// Returns `None` if the contract has not recorded it. Only the state decides this, because a forged timestamp
/// could claim a time before the fork.
fn recorded_hash(chain: &Chain, store: &dyn Backend, number: u64) -> Result<Option<B256>, StoreError> {
    let account = state::account(store, HISTORY_STORAGE_ADDRESS)?;
    if account.is_none_or(|account| account.code_hash != keccak256(&HISTORY_STORAGE_CODE)) {
        return Ok(None);
    }
    let slot = U256::from(number % HISTORY_SERVE_WINDOW as u64);
    let value = B256::from(state::slot(store, HISTORY_STORAGE_ADDRESS, slot)?);
    let allocated = chain.genesis().alloc.get(&HISTORY_STORAGE_ADDRESS);
    let initial = allocated.and_then(|account| account.storage.as_ref()?.get(&B256::from(slot)).copied());
    Ok((value != initial.unwrap_or_default()).then_some(value))
}
