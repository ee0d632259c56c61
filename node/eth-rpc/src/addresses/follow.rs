//! Keeps the index equal to the stored chain, in short steps that each write one batch.
//!
//! A step compares the coverage with the store, and needs no notification. It therefore also repairs what happened
//! while the index was off. In order of priority, it removes rolled-back blocks, removes pruned blocks, adds new
//! blocks, and adds older blocks. A new index starts empty at the head.

use std::time::Duration;

use alloy_primitives::B256;
use baton_evm_engine::state::records;
use baton_storage::{Batch, Direction};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use crate::address_index::{self, Coverage, Scope, Undo};
use crate::budget::{Limits, Work};
use crate::capacity::Cost;
use crate::error::RpcError;
use crate::history::chain_changed;
use crate::{Api, Config};

/// A step begins no further block after this time, or once its batch has this many operations.
const STEP_TIME: Duration = Duration::from_millis(50);
const STEP_OPERATIONS: usize = 8_192;

/// Pause after a failed step, and the longest pause while idle: pruning and the backfill do not move the head.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Number of consecutive failed steps after which a warning is logged.
const FAILURES_BEFORE_WARNING: u64 = 60;

/// The limits of a replay. The engine has executed the block, so its gas limit already bounds time and memory.
const REPLAY_LIMITS: Limits =
    Limits { timeout: Duration::from_secs(3_600), memory_bytes: usize::MAX, trace_bytes: 0 };

/// The outcome of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Another step may have work to do.
    Partial,
    /// The index has every block that it can have.
    Complete,
}

/// A step in progress.
struct Step<'a> {
    api: &'a Api,
    scope: Scope,
    coverage: Coverage,
    batch: Batch,
    began: Instant,
    /// The coverage at the start. Every step that has work changes it, however slow the machine is.
    before: Coverage,
}

impl Api {
    /// Returns a task that maintains the index by address until the node stops. It ends at once if the index is off.
    pub fn maintain_address_index(&self) -> impl Future<Output = ()> + Send + use<> {
        let config = Config { execution: REPLAY_LIMITS, ..Config::clone(&self.config) };
        let (api, mut head) = (Self { config: config.into(), ..self.clone() }, self.shared.head.subscribe());
        async move {
            let Some(scope) = api.config.history.address_index else { return };
            let (mut failures, mut was_complete) = (0, false);
            loop {
                let step = api.run(Cost::Execute, move |api| api.index_step(scope)).await;
                failures = if step.is_ok() { 0 } else { failures + 1 };
                match step {
                    Ok(Progress::Partial) => {}
                    Ok(Progress::Complete) => {
                        if !std::mem::replace(&mut was_complete, true) {
                            info!("the address index has caught up");
                        }
                        timeout(RECHECK_INTERVAL, head.changed()).await.ok();
                    }
                    Err(error) => {
                        if failures == FAILURES_BEFORE_WARNING {
                            warn!(%error, "cannot update the address index: retrying");
                        } else {
                            debug!(%error, failures, "failed to update the address index");
                        }
                        sleep(RECHECK_INTERVAL).await;
                    }
                }
            }
        }
    }

    /// Runs one step. Only one task may call this.
    pub(crate) fn index_step(&self, scope: Scope) -> Result<Progress, RpcError> {
        let (backend, epoch) = (self.backend.as_ref(), self.epoch());
        // The engine has no position while a snapshot is being installed.
        self.position()?;
        let (stored, first_block) = (Coverage::read(backend)?, records::first_block(backend)?);
        let mut batch = Batch { only_in: Some(epoch.0), ..Batch::default() };
        let (coverage, progress) = match stored.filter(|stored| stored.last.max(1) >= first_block) {
            None => (self.restart_index(stored, &mut batch)?, Progress::Partial),
            Some(stored) if !self.is_canonical(&stored.last_hash)? => {
                (self.unwind_index(stored, &mut batch)?, Progress::Partial)
            }
            Some(coverage) => {
                let mut step =
                    Step { api: self, scope, coverage, batch, began: Instant::now(), before: coverage };
                step.prune(first_block)?;
                step.add_newer()?;
                step.add_older()?;
                let progress = if step.has_room() { Progress::Complete } else { Progress::Partial };
                batch = step.batch;
                (step.coverage, progress)
            }
        };
        if self.epoch() != epoch {
            return Err(chain_changed());
        }
        if Some(coverage) != stored {
            coverage.write(&mut batch);
            backend.write(batch)?;
        }
        Ok(progress)
    }

    /// Replaces the index by an empty one at the head.
    fn restart_index(&self, old: Option<Coverage>, batch: &mut Batch) -> Result<Coverage, RpcError> {
        let (last, revision) = (self.position()?.number, old.map_or(0, |old| old.revision + 1));
        let last_hash = self.stored_header(last)?.hash();
        address_index::reset(batch);
        Ok(Coverage { first: last + 1, calls_from: last + 1, last, last_hash, revision })
    }

    /// Removes the highest block with entries if it was rolled back. Otherwise the index continues from that block.
    fn unwind_index(&self, old: Coverage, batch: &mut Batch) -> Result<Coverage, RpcError> {
        let Some(top) = Undo::find(self.backend.as_ref(), old.first..=old.last, Direction::Reverse)? else {
            return self.restart_index(Some(old), batch);
        };
        let (last, last_hash) = if self.is_canonical(&top.hash)? {
            (top.number, top.hash)
        } else {
            let below = top.number - 1;
            top.apply(batch);
            (below, B256::ZERO)
        };
        let calls_from = old.calls_from.min(last + 1);
        Ok(Coverage { calls_from, last, last_hash, revision: old.revision + 1, ..old })
    }
}

impl Step<'_> {
    fn has_room(&self) -> bool {
        self.coverage == self.before
            || (self.batch.operations.len() < STEP_OPERATIONS && self.began.elapsed() < STEP_TIME)
    }

    /// Removes the blocks below `first_block`.
    fn prune(&mut self, first_block: u64) -> Result<(), RpcError> {
        while self.coverage.first < first_block && self.has_room() {
            let pruned = self.coverage.first..=first_block - 1;
            let lowest = Undo::find(self.api.backend.as_ref(), pruned, Direction::Forward)?;
            self.coverage.first = lowest.as_ref().map_or(first_block, |undo| undo.number + 1);
            self.coverage.calls_from = self.coverage.calls_from.max(self.coverage.first);
            lowest.into_iter().for_each(|undo| undo.apply(&mut self.batch));
        }
        Ok(())
    }

    fn add_newer(&mut self) -> Result<(), RpcError> {
        while self.coverage.last < self.api.head() && self.has_room() {
            let number = self.coverage.last + 1;
            let block = self.api.stored_block(number)?;
            if block.header.parent_hash != self.coverage.last_hash {
                return Err(chain_changed());
            }
            let traced = match self.scope {
                Scope::Calls => self.api.traced_entries(&block, &self.api.budget(Work::Blocks))?,
                Scope::Transactions => None,
            };
            if traced.is_none() {
                self.coverage.calls_from = number + 1;
            }
            let entries = traced.map_or_else(|| self.api.direct_entries(&block), Ok)?;
            entries.write(&mut self.batch, number, block.hash);
            (self.coverage.last, self.coverage.last_hash) = (number, block.hash);
        }
        Ok(())
    }

    /// Extends the index downwards: with internal calls as far as states are kept, and without them below that.
    ///
    /// Tracing a block that is already indexed only adds entries, so its new undo record covers the old ones.
    fn add_older(&mut self) -> Result<(), RpcError> {
        let lowest = self.api.first_body()?;
        while self.scope == Scope::Calls && self.coverage.calls_from > lowest && self.has_room() {
            let number = self.coverage.calls_from - 1;
            let block = self.api.stored_block(number)?;
            let Some(entries) = self.api.traced_entries(&block, &self.api.budget(Work::Blocks))? else {
                break;
            };
            entries.write(&mut self.batch, number, block.hash);
            (self.coverage.calls_from, self.coverage.first) = (number, self.coverage.first.min(number));
        }
        while self.coverage.first > lowest && self.has_room() {
            let block = self.api.stored_block(self.coverage.first - 1)?;
            self.api.direct_entries(&block)?.write(&mut self.batch, block.header.number, block.hash);
            self.coverage.first -= 1;
        }
        Ok(())
    }
}
