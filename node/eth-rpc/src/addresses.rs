//! The index by address, which finds the transactions that an address takes part in.
//!
//! ```text
//! stored blocks -> entries -> follow (a background task) -> the store -> Index (requests)
//! ```
//!
//! The index is derived data outside the engine's write path. It covers one contiguous range of blocks, and requests
//! compute the entries of newer blocks themselves. A request for older blocks fails (P12).

mod entries;
mod follow;
mod origins;

use std::ops::RangeInclusive;

use alloy_primitives::{Address, U64};
use baton_storage::Direction;
use serde::Serialize;

#[cfg(test)]
pub(super) use self::follow::Progress;
use super::Api;
use super::address_index::{self, Coverage, Scope};
use super::budget::{Budget, Work};
use super::capacity::Cost;
use super::error::RpcError;
use super::history::chain_changed;

/// Maximum number of blocks above the index that a request reads itself.
const MAX_LAG_BLOCKS: u64 = 1_024;

/// The result of `baton_getAddressIndex`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Status {
    scope: Scope,
    first_block: U64,
    last_block: U64,
}

/// The index as one request reads it.
#[derive(Debug)]
pub(super) struct Index<'a> {
    api: &'a Api,
    pub(super) scope: Scope,
    coverage: Coverage,
    /// The lowest block that can be searched.
    pub(super) first: u64,
    /// The store's generation and the number of rollbacks, when the request began.
    epoch: (u64, u64),
}

/// The transactions of one block in which an address takes part.
#[derive(Debug)]
pub(super) struct Match {
    pub(super) number: u64,
    /// In ascending order.
    pub(super) indices: Vec<u32>,
}

fn not_ready() -> RpcError {
    RpcError::unavailable("the address index is catching up with the chain: try again")
}

impl Api {
    pub(super) fn epoch(&self) -> (u64, u64) {
        (self.backend.generation(), self.shared.rollbacks())
    }

    /// Opens the index. Returns an error if it is switched off, or does not match the stored chain yet.
    pub(super) fn address_index(&self) -> Result<Index<'_>, RpcError> {
        let off =
            || RpcError::server("this request needs the index by address: use a node with eth.address_index");
        let (scope, epoch) = (self.config.history.address_index.ok_or_else(off)?, self.epoch());
        let coverage = Coverage::read(self.backend.as_ref())?.ok_or_else(not_ready)?;
        if !self.is_canonical(&coverage.last_hash)? {
            return Err(not_ready());
        }
        let first = coverage.first_for(scope).max(self.first_body()?);
        Ok(Index { api: self, scope, coverage, first, epoch })
    }

    /// Returns the highest block under `below` in which `address` takes part, with the indices of those
    /// transactions. Without such a block, it returns the lowest indexed one and no indices.
    ///
    /// # Errors
    ///
    /// Returns an error if the index is off, or does not cover the block under `below`.
    pub async fn previous_match(&self, address: Address, below: u64) -> Result<(u64, Vec<u32>), RpcError> {
        let search = move |api: &Self| {
            let (index, last) = (api.address_index()?, below.saturating_sub(1).min(api.head()));
            let (mut blocks, budget) = (index.first..=last, api.budget(Work::Search));
            let found = index.next_match(address, &mut blocks, Direction::Reverse, &budget)?;
            let Match { number, indices } = found.unwrap_or(Match { number: index.first, indices: vec![] });
            index.confirm(number.min(last))?;
            Ok((number, indices))
        };
        self.run(Cost::Execute, search).await
    }

    /// Handles `baton_getAddressIndex`.
    pub(super) fn address_index_status(&self) -> Result<Option<Status>, RpcError> {
        if self.config.history.address_index.is_none() {
            return Ok(None);
        }
        let Index { scope, coverage, first, .. } = self.address_index()?;
        Ok(Some(Status { scope, first_block: U64::from(first), last_block: U64::from(coverage.last) }))
    }
}

impl Index<'_> {
    /// Returns the highest block whose entries are stored.
    pub(super) const fn last(&self) -> u64 {
        self.coverage.last
    }

    /// Checks that the entries from block `from` on were complete throughout the request. Call it after reading.
    pub(super) fn confirm(&self, from: u64) -> Result<(), RpcError> {
        let now = self.api.address_index()?;
        if (now.epoch, now.coverage.revision) != (self.epoch, self.coverage.revision) {
            return Err(chain_changed());
        }
        match (from.max(1) < self.first, from.max(1) < now.first) {
            (false, false) => Ok(()),
            (true, _) => Err(self.too_old(self.scope)?),
            (false, true) => Err(chain_changed()),
        }
    }

    /// Returns the error for a request that needs blocks below the range that is indexed for `scope`.
    pub(super) fn too_old(&self, scope: Scope) -> Result<RpcError, RpcError> {
        let (first, stored) = (self.coverage.first_for(scope), self.api.first_body()?);
        let can_trace = self.scope == Scope::Calls && first > self.api.position()?.oldest + 1;
        Ok(match scope {
            _ if first <= stored => RpcError::pruned(stored),
            Scope::Calls if !can_trace => RpcError::new(
                super::history::PRUNED,
                format!(
                    "pruned history unavailable: this node has indexed internal calls from block {first} on"
                ),
            ),
            Scope::Calls | Scope::Transactions => RpcError::unavailable(format!(
                "the address index is being built, and has the blocks from {first} on: try again"
            )),
        })
    }

    /// Returns the first indexed block within `blocks` in which `address` takes part.
    pub(super) fn next_block(
        &self,
        address: Address,
        blocks: RangeInclusive<u64>,
        direction: Direction,
    ) -> Result<Option<u64>, RpcError> {
        let blocks = self.first.max(*blocks.start())..=self.last().min(*blocks.end());
        let places = address_index::places(self.api.backend.as_ref(), address, blocks, direction, 1)?;
        Ok(places.first().map(|(number, _)| *number))
    }

    /// Removes blocks from one end of `blocks`, up to and including the next one in which `address` takes part.
    pub(super) fn next_match(
        &self,
        address: Address,
        blocks: &mut RangeInclusive<u64>,
        direction: Direction,
        budget: &Budget,
    ) -> Result<Option<Match>, RpcError> {
        while !RangeInclusive::is_empty(blocks) {
            budget.proceed()?;
            let (from, to) = (*blocks.start(), *blocks.end());
            let edge = if direction == Direction::Forward { from } else { to };
            let (number, indices) = if edge > self.last() {
                (edge, self.recent_indices(address, edge, budget)?)
            } else if let Some(number) = self.next_block(address, from..=to, direction)? {
                let (backend, block) = (self.api.backend.as_ref(), number..=number);
                let places = address_index::places(backend, address, block, Direction::Forward, usize::MAX)?;
                (number, places.into_iter().map(|(_, index)| index).collect())
            } else {
                (if direction == Direction::Forward { self.last() } else { from }, vec![])
            };
            *blocks = match direction {
                Direction::Forward => number + 1..=to,
                Direction::Reverse => from.max(1)..=number.saturating_sub(1),
            };
            if !indices.is_empty() {
                return Ok(Some(Match { number, indices }));
            }
        }
        Ok(None)
    }

    /// Searches a block above the index.
    fn recent_indices(&self, address: Address, number: u64, budget: &Budget) -> Result<Vec<u32>, RpcError> {
        if number - self.last() > MAX_LAG_BLOCKS {
            return Err(not_ready());
        }
        let block = self.api.stored_block(number)?;
        let entries = match self.scope {
            Scope::Transactions => self.api.direct_entries(&block)?,
            Scope::Calls => self.api.traced_entries(&block, budget)?.ok_or_else(not_ready)?,
        };
        Ok(entries.indices(address))
    }
}
