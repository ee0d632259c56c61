//! Finds the blocks that the engine executed under other rules than those of the genesis file.
//!
//! The store holds only a hash of the rules that were active in the last executed block. If that hash matches an
//! earlier part of the file's schedule, the node missed the next rule, and the first wrong block is known.

use alloy_consensus::Header;
use alloy_primitives::B256;
use baton_messages::types::Height;
use baton_storage::{Backend, StoreError};

use super::Evm;
use crate::rules::chain::Chain;
use crate::state::records::{block_record, first_block};

/// The blocks whose results do not follow the genesis file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WrongRules {
    /// The node missed a fork. The blocks up to this height are right.
    #[error(
        "the blocks above {0} were executed without a fork that the Ethereum genesis schedules. If the file is the \
         chain's, run `baton rollback`; otherwise give the fork a time in the future"
    )]
    Above(Height),
    /// The file has an extension that the blocks above this height lack.
    #[error(
        "the blocks above {0} were executed without a rule that config.evolve applies to them. If the file is the \
         chain's, run `baton rollback`; otherwise give the rule an activation height above the chain's height"
    )]
    Extension(Height),
    /// The blocks were executed with a fork or another rule that the file lacks.
    #[error(
        "blocks were executed under other rules than the Ethereum genesis has. If the file is the chain's, run \
         `baton rollback --height N` with a block from before the first fork time or activation height that \
         has changed; otherwise restore the file. A rule that you add needs an activation height of its own, above \
         the chain's height"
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
        if at.head.rules == chain.rules_of(&at.block.header) {
            return Ok(None);
        }
        let Some(Missed { fork, extension }) = missed(chain, at.head.rules, &at.block.header) else {
            return Ok(Some(WrongRules::Unknown));
        };
        let last =
            fork.map(|fork| last_block_before(self.backend.as_ref(), fork, at.head.number)).transpose()?;
        Ok(match extension.map(|from| from - 1).filter(|before| last.is_none_or(|last| *before < last)) {
            Some(before) => Some(WrongRules::Extension(Height(before))),
            None => last.map(|last| WrongRules::Above(Height(last))),
        })
    }
}

/// The first rules that are due, but that the engine has not applied.
struct Missed {
    /// The time of a fork.
    fork: Option<u64>,
    /// The first block of an extension.
    extension: Option<u64>,
}

/// Finds the part of the schedule, up to the block `head`, that has the hash `applied`.
fn missed(chain: &Chain, applied: B256, head: &Header) -> Option<Missed> {
    let due = |fork: &u64| (chain.genesis().timestamp.saturating_add(1)..=head.timestamp).contains(fork);
    let forks = chain.fork_times().into_iter().filter(due).map(Some).chain([None]);
    let heights =
        chain.extension_rules().into_iter().map(|rule| rule.from).filter(|from| *from <= head.number);
    let heights: Vec<Option<u64>> = heights.map(Some).chain([None]).collect();
    let mut all = forks.flat_map(|fork| heights.iter().map(move |&extension| Missed { fork, extension }));
    all.find(|Missed { fork, extension }| {
        let number = extension.map_or(head.number, |from| from - 1);
        chain.rules_at(number, fork.map_or(head.timestamp, |fork| fork - 1)) == applied
    })
}

/// Returns the last block before `time`, by binary search up to block `head`, which is not before it. Removed
/// blocks count as earlier ones.
fn last_block_before(backend: &dyn Backend, time: u64, head: u64) -> Result<u64, StoreError> {
    let (mut before, mut after) = (first_block(backend)?.saturating_sub(1), head);
    while before + 1 < after {
        let middle = before.midpoint(after);
        if block_record(backend, middle)?.is_none_or(|block| block.header.timestamp < time) {
            before = middle;
        } else {
            after = middle;
        }
    }
    Ok(before)
}
