//! `trace_filter`: the traces of a range of blocks, selected by sender and recipient.
//!
//! Every block with transactions is replayed, unless the index by address rules out a match. All blocks share one
//! deadline and one result size. An error for a limit names a shorter range, as for `eth_getLogs`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

use alloy_eips::BlockId;
use alloy_primitives::{Address, B256};
use alloy_rpc_types_trace::filter::{TraceFilter, TraceFilterMatcher, TraceFilterMode};
use baton_evm_engine::rules::runnable::Runnable;
use baton_storage::Direction;
use serde::Deserialize;

use super::actions::{located, trace};
use super::frames::{Frame, Keep};
use super::recorder::Recorder;
use crate::Api;
use crate::address_index::Scope;
use crate::addresses::Index;
use crate::budget::{Budget, Json, Work};
use crate::error::RpcError;
use crate::history::chain_changed;
use crate::logs::{invalid_range, with_range};
use crate::params::{AnyBlock, Number};
use crate::replay::Replay;
use crate::sandbox::Sandbox;
use crate::table::Answer;

/// Maximum number of addresses in each list of a query.
const MAX_ADDRESSES: usize = 10_000;

/// The parameter of `trace_filter`. A missing bound means `latest`, and a missing or empty list matches any address.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct TraceQuery {
    from_block: Option<AnyBlock>,
    to_block: Option<AnyBlock>,
    block_hash: Option<B256>,
    from_address: Option<Vec<Address>>,
    to_address: Option<Vec<Address>>,
    mode: Option<TraceFilterMode>,
    /// Number of matching traces to skip.
    after: Option<Number>,
    count: Option<Number>,
}

/// The blocks in which the index has any of a query's addresses.
struct Candidates<'a> {
    index: Index<'a>,
    /// For each address with further matches, a lower bound of its next block.
    next: BTreeSet<(u64, Address)>,
}

impl Candidates<'_> {
    /// Returns the first block from `number` on that can have a match.
    fn first_from(&mut self, number: u64, budget: &Budget) -> Result<u64, RpcError> {
        if !(self.index.first..=self.index.last()).contains(&number) {
            return Ok(number);
        }
        while let Some((next, address)) = self.next.first().copied() {
            if next >= number {
                return Ok(next);
            }
            budget.proceed()?;
            self.next.pop_first();
            let found = self.index.next_block(address, number..=u64::MAX, Direction::Forward)?;
            self.next.extend(found.map(|found| (found, address)));
        }
        Ok(self.index.last() + 1)
    }
}

/// A search in progress.
struct Search<'a> {
    api: &'a Api,
    budget: Rc<Budget>,
    matcher: Rc<TraceFilterMatcher>,
    candidates: Option<Candidates<'a>>,
    /// The positions of the requested traces among all matches.
    wanted: Range<u64>,
    matches: u64,
    /// The first block that has not been searched completely.
    next: u64,
    json: Json,
}

impl Search<'_> {
    fn run(&mut self, last: u64) -> Result<(), RpcError> {
        while self.matches < self.wanted.end {
            if let Some(candidates) = &mut self.candidates {
                self.next = candidates.first_from(self.next, &self.budget)?;
            }
            if self.next > last {
                break;
            }
            self.budget.proceed()?;
            self.search_block()?;
            self.budget.result()?;
            self.next += 1;
        }
        Ok(())
    }

    fn search_block(&mut self) -> Result<(), RpcError> {
        let block = self.api.replay_of(self.api.stored_block(self.next)?)?;
        if block.txs.is_empty() {
            return Ok(());
        }
        let mut sandbox = self.api.begin_within(&block, &self.budget)?;
        let searched = self.search_txs(&mut sandbox, &block);
        if sandbox.budget().is_exceeded() {
            // The request's own deadline has the better message.
            self.budget.proceed()?;
        }
        searched
    }

    /// Runs each transaction to find its matches, and again to record the input and output of the requested ones.
    /// Inputs cost almost no gas, so those of all calls could exceed any budget.
    fn search_txs(&mut self, sandbox: &mut Sandbox<'_>, block: &Replay) -> Result<(), RpcError> {
        let matcher = Rc::clone(&self.matcher);
        let is_match = move |frame: &Frame| matcher.matches(&trace(frame));
        for (index, tx) in block.txs.iter().map(Runnable::of).enumerate() {
            let (frames, done) = Recorder::calls(sandbox, &tx, Keep::Outlines(Box::new(is_match.clone())))?;
            let mut ordinals = vec![];
            for frame in frames.into_iter().filter(&is_match) {
                ordinals.extend(self.wanted.contains(&self.matches).then_some(frame.ordinal));
                self.matches += 1;
            }
            sandbox.budget().release();
            if !ordinals.is_empty() {
                let (frames, _) = Recorder::calls(sandbox, &tx, Keep::Ordinals(ordinals.clone()))?;
                for (frame, found) in frames.iter().zip(located(&frames, &block.record, index)) {
                    if ordinals.binary_search(&frame.ordinal).is_ok() {
                        self.json.element().value(found);
                        self.budget.result()?;
                    }
                }
                sandbox.budget().release();
            }
            if self.matches >= self.wanted.end {
                break;
            }
            sandbox.commit(done);
        }
        Ok(())
    }
}

impl Api {
    /// Handles `trace_filter`.
    pub(crate) fn parity_filter(&self, query: TraceQuery) -> Answer {
        let (budget, rollbacks) = (self.budget(Work::Blocks), self.shared.rollbacks());
        let (from, to) = self.trace_range(&query)?;
        let filter = TraceFilter {
            from_address: query.from_address.unwrap_or_default(),
            to_address: query.to_address.unwrap_or_default(),
            mode: query.mode.unwrap_or_default(),
            ..TraceFilter::default()
        };
        if filter.from_address.len().max(filter.to_address.len()) > MAX_ADDRESSES {
            return Err(RpcError::params(format!(
                "too many addresses: at most {MAX_ADDRESSES} in each list"
            )));
        }
        let next: BTreeSet<_> =
            filter.from_address.iter().chain(&filter.to_address).map(|one| (0, *one)).collect();
        // The index only saves work, so the search continues without one that is off or not ready.
        let index = self.address_index().ok().filter(|index| index.scope == Scope::Calls && !next.is_empty());
        let skipped = query.after.map_or(0, |after| after.0);
        let mut search = Search {
            api: self,
            json: Json::new(&budget),
            budget,
            matcher: Rc::new(filter.matcher()),
            candidates: index.map(|index| Candidates { index, next }),
            wanted: skipped..skipped.saturating_add(query.count.map_or(u64::MAX, |count| count.0)),
            matches: 0,
            next: from,
        };
        search.json.raw("[");
        search.run(to).map_err(|error| {
            if search.budget.is_exceeded() && search.next > from {
                // Suggest half of the searched range, because the next search may run more slowly.
                with_range(error, from, from.midpoint(search.next - 1))
            } else {
                error
            }
        })?;
        if let Some(Candidates { index, .. }) = &search.candidates {
            index.confirm(from.max(index.first))?;
        }
        if self.shared.rollbacks() != rollbacks {
            return Err(chain_changed());
        }
        search.json.raw("]");
        search.json.finish()
    }

    /// Resolves the query's bounds to blocks that this node has.
    fn trace_range(&self, query: &TraceQuery) -> Result<(u64, u64), RpcError> {
        let head = self.head();
        let resolve = |id: BlockId| match id {
            // A trace needs the block's transactions, which are removed before its logs.
            BlockId::Number(tag) if tag.is_earliest() => self.number_of(tag),
            BlockId::Number(tag) => self.log_bound(tag, head),
            BlockId::Hash(hash) => {
                self.find_hash(&hash.block_hash)?.ok_or_else(|| RpcError::server("unknown block"))
            }
        };
        let (from, to) = match (query.block_hash, query.from_block, query.to_block) {
            (Some(hash), None, None) => (hash.into(), hash.into()),
            (Some(_), ..) => return Err(RpcError::params("blockHash excludes fromBlock and toBlock")),
            (None, from, to) => (from.unwrap_or_default().0, to.unwrap_or_default().0),
        };
        let (from, to) = (resolve(from)?, resolve(to)?);
        if from > to {
            return Err(invalid_range());
        }
        if to > self.head() {
            return Err(RpcError::params("block range extends beyond current head block"));
        }
        self.expect_kept(from, to)?;
        Ok((from, to))
    }
}
