//! Finds the blocks that the engine executed under other rules than those of the genesis file.
//!
//! The store holds only a hash of the forks that were active in the last executed block. If that hash matches an
//! earlier part of the file's schedule, the node missed the next fork, and the first wrong block is known.

use baton_messages::types::Height;
use baton_storage::{Backend, StoreError};

use super::{Evm, block_record, first_block};
use crate::chain::Chain;
use crate::tables::Head;

/// The blocks whose results do not follow the genesis file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WrongRules {
    /// The node missed a fork. The blocks up to this height are right.
    #[error(
        "the blocks above {0} were executed without a fork that the Ethereum genesis schedules. If the file is the \
         chain's, run `baton rollback`; otherwise give the fork a time in the future"
    )]
    Above(Height),
    /// The blocks were executed with a fork or another rule that the file lacks.
    #[error(
        "blocks were executed under other rules than the Ethereum genesis has. If the file is the chain's, run \
         `baton rollback --height N` with a block from before the first fork time that has changed; otherwise restore \
         the file"
    )]
    Unknown,
}

impl Evm {
    /// Returns the blocks that were executed under other rules, if any.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn wrong_rules(&self) -> Result<Option<WrongRules>, StoreError> {
        let (Some(at), chain) = (&self.at, &self.shared.chain) else { return Ok(None) };
        if at.head.rules == chain.rules_until(at.block.header.timestamp) {
            return Ok(None);
        }
        let Some(fork) = missed_fork(chain, &at.head, at.block.header.timestamp) else {
            return Ok(Some(WrongRules::Unknown));
        };
        let last = last_block_before(self.backend.as_ref(), fork, at.head.number)?;
        Ok(Some(WrongRules::Above(Height(last))))
    }
}

/// Returns the time of the first fork that is due at `time`, but that the engine has not applied.
fn missed_fork(chain: &Chain, head: &Head, time: u64) -> Option<u64> {
    let due = |fork: &u64| (chain.genesis().timestamp.saturating_add(1)..=time).contains(fork);
    chain.fork_times().into_iter().filter(due).find(|fork| chain.rules_until(fork - 1) == head.rules)
}

/// Returns the last block before `time`, by binary search up to block `head`, which is not before it. Removed
/// blocks count as earlier ones.
fn last_block_before(backend: &dyn Backend, time: u64, head: u64) -> Result<u64, StoreError> {
    let (mut before, mut after) = (first_block(backend)?.saturating_sub(1), head);
    while before + 1 < after {
        let middle = before.midpoint(after);
        match block_record(backend, middle)?.is_none_or(|block| block.header.timestamp < time) {
            true => before = middle,
            false => after = middle,
        }
    }
    Ok(before)
}
