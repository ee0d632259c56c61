//! Executes a block in memory, up to the batch that stores its results.
//!
//! The leader executes a block while it chooses the transactions, and computes the state root while the block is being
//! committed. It keeps the result as the *candidate*. A committed block takes over the candidate's result only if
//! parent, time and transactions are the same. Until then nothing is written or shown (P5).

use std::sync::Arc;
use std::time::Duration;

use alloy_evm::EvmEnv;
use alloy_primitives::B256;
use baton_messages::chain::Block;
use baton_messages::engine::{BuildBlock, FilterStatus};
use baton_messages::types::{Timestamp, Tx};
use baton_storage::{Batch, StoreError};
use tokio::time::Instant;
use tracing::debug;

use super::working::Observed;
use super::{Evm, LoadedState};
use crate::execution::block::{self, ExecutionOutput, seconds};
use crate::execution::build::Builder;
use crate::execution::confirmation;
use crate::execution::fill::{self, Listed};
use crate::execution::filter::{self, Filter};
use crate::execution::pool_link::LimitCandidates;
use crate::rules::tx::Refusal;
use crate::state::State;
use crate::state::database::StateAt;
use crate::state::tables::BlockRecord;

/// A block that this engine has built, and that may not be committed.
pub(super) struct Candidate {
    parent: B256,
    /// The timestamp, in seconds.
    time: u64,
    txs: Vec<Tx>,
    progress: Progress,
}

enum Progress {
    Executed(Box<ExecutionOutput>, Vec<Listed>),
    Sealed(Box<Sealed>),
}

/// All results of a block, not written yet.
pub(super) struct Sealed {
    /// For each listed transaction, the reason why it was skipped, if it was.
    pub(super) skipped: Vec<Option<Refusal>>,
    /// Everything except the block record.
    pub(super) batch: Batch,
    /// The block record, without `chain_hash`.
    pub(super) record: BlockRecord,
    /// The state writer after the block.
    pub(super) state: State,
    /// The number of changes, and the time that sealing them took.
    pub(super) effort: (usize, Duration),
}

impl Evm {
    fn loaded(&self) -> &LoadedState {
        self.at.as_ref().expect("the caller has read it")
    }

    fn database(&self) -> StateAt<'_> {
        StateAt::cached(self.backend.as_ref(), &self.loaded().state)
    }

    fn next_env(&self, time: Timestamp) -> EvmEnv {
        let parent = &self.loaded().block.header;
        self.shared.chain.next(parent, seconds(parent, time))
    }

    /// Chooses the next block's transactions by executing them, and keeps the result as the candidate.
    pub(super) fn build(&mut self, request: &BuildBlock) -> Result<Vec<FilterStatus>, StoreError> {
        self.candidate = None;
        let (env, at) = (self.next_env(request.time), self.at.as_ref().expect("the caller has read it"));
        let (backend, parent, shared) = (self.backend.as_ref(), &at.block, &self.shared);
        let (chain, head) = (shared.chain.as_ref(), &parent.header);
        let (time, base_fee) = (seconds(head, request.time), chain.next_base_fee(head));
        let filter = Filter { chain, head, time, base_fee, senders: &shared.senders, pool: &shared.pool };
        let mut filling = fill::Filling::new(&filter, request, self.pace, &mut self.policy);
        let database = StateAt::cached(backend, &at.state);
        let mut ran = block::run_with(chain, database, env, block::after(parent.hash), |block| {
            filling
                .fill(&mut Observed(block, &self.observer), |sender| at.state.values.account(backend, sender))
        })?;
        let fill::Filled { statuses, txs, listed, late_after } = filling.finish();
        confirmation::apply(chain, &StateAt::now(backend), &txs, &mut ran)?;
        let parent = parent.hash;
        // revm caches what a discarded transaction has read. On a precompile's account, which can have storage without
        // code or nonce, that changes later reads. Other nodes never run the transaction.
        let is_reproducible = !ran.has_discarded || chain.extensions().is_none();
        self.candidate = is_reproducible.then(|| Candidate {
            parent,
            time,
            txs,
            progress: Progress::Executed(Box::new(ran), listed),
        });
        if let Some(limit) = self.pace.built(late_after)
            && let Some(link) = self.shared.pool.limit_candidates.get()
        {
            link.do_send(LimitCandidates(limit));
        }
        self.follow_pending_rotation();
        Ok(statuses)
    }

    /// Computes the candidate's state root. After a failure the committed block is executed again, which reports the
    /// error if it persists.
    pub(super) fn seal_candidate(&mut self) {
        let Some(candidate) = self.candidate.take() else { return };
        match self.sealed(candidate.progress) {
            Ok(sealed) => {
                self.candidate = Some(Candidate { progress: Progress::Sealed(Box::new(sealed)), ..candidate })
            }
            Err(error) => debug!(%error, "cannot compute the state root of a built block"),
        }
    }

    /// Returns the results of the block after the last executed one.
    pub(super) fn results_of(&mut self, block: &Block) -> Result<Sealed, StoreError> {
        let candidate = self.candidate.take();
        let (parent, time) = (&self.loaded().block, block.header().time);
        let is_this_block = |candidate: &Candidate| {
            (candidate.parent, candidate.time) == (parent.hash, seconds(&parent.header, time))
                && candidate.txs == block.txs()
        };
        if let Some(candidate) = candidate.filter(is_this_block) {
            return self.sealed(candidate.progress);
        }
        let read = filter::read(&self.shared.pool, &self.shared.senders, block.txs());
        let listed: Vec<Listed> = read.into_iter().map(|tx| fill::listed(&*tx?)).collect();
        let (env, context) = (self.next_env(time), block::after(parent.hash));
        let context = block::Context { tx_count_hint: Some(listed.len()), ..context };
        let mut ran = block::run_with(&self.shared.chain, self.database(), env, context, |block| {
            block::execute_all(&mut Observed(block, &self.observer), &listed)
        })?;
        confirmation::apply(&self.shared.chain, &self.database(), block.txs(), &mut ran)?;
        self.sealed(Progress::Executed(Box::new(ran), listed))
    }

    fn sealed(&mut self, progress: Progress) -> Result<Sealed, StoreError> {
        let (mut ran, listed) = match progress {
            Progress::Executed(ran, listed) => (ran, listed),
            Progress::Sealed(sealed) => return Ok(*sealed),
        };
        damage_at_failpoint(&mut ran);
        // The writer moves into the result, with all its caches. The engine keeps a new writer for the parent's
        // state, so discarding the result leaves no trace.
        let at = self.at.as_mut().expect("the caller has read it");
        let mut state = std::mem::replace(&mut at.state, State::new(at.block.header.state_root));
        state.threads = self.shared.senders.threads();
        let began = Instant::now();
        let (chain, mut batch) = (Arc::clone(&self.shared.chain), Batch::default());
        let mut builder =
            Builder { chain: &chain, backend: self.backend.as_ref(), state: &mut state, batch: &mut batch };
        let record = builder.seal(&ran, &listed)?;
        Ok(Sealed { skipped: ran.skipped, batch, record, state, effort: (ran.change_count, began.elapsed()) })
    }
}

/// Flips a bit in the balance of each changed account, as bad memory might. Only test builds have the failpoint. Its
/// argument names a file, which it removes, and without which it does nothing. Without an argument, the fault lasts.
#[allow(unused_variables)] // Without failpoints, the body is empty.
fn damage_at_failpoint(ran: &mut ExecutionOutput) {
    fail::fail_point!("engine.wrong_write", |trigger: Option<String>| {
        if !ran.receipts.is_empty() && trigger.is_none_or(|file| std::fs::remove_file(file).is_ok()) {
            for account in ran.changes.values_mut().filter_map(|change| change.account.as_mut()) {
                account.balance ^= alloy_primitives::U256::ONE << 40;
            }
        }
    });
}
