//! Executes the block after a snapshot on the staged state.
//!
//! That block writes its parent's hash into the state (EIP-2935), so its root proves the snapshot's last header.

use alloy_primitives::B256;
use baton_messages::chain::Block;
use baton_storage::{Backend, Batch, StoreError};

use crate::embedded::{Evm, LoadedState};
use crate::execution::block::seconds;
use crate::execution::{block, confirmation, fill, filter};
use crate::state::database::StateAt;
use crate::state::tables::damaged;

impl Evm {
    /// Returns the state root after `next`. Writes nothing.
    pub(in crate::embedded) fn trial_root(
        &self,
        staged: &dyn Backend,
        next: &Block,
    ) -> Result<B256, StoreError> {
        let wrong = |what: &str| damaged("a snapshot", &what);
        let LoadedState { head, block: last, mut state, .. } =
            LoadedState::load(staged)?.ok_or_else(|| wrong("it has no position"))?;
        // The record of a first rotation is outside the state root too.
        let named = self.proposer_after(staged, head.number)?;
        if named.is_some_and(|named| named.to_bytes() != next.header().proposer_address) {
            return Err(wrong("it names another proposer than the next block has"));
        }
        let read = filter::read(&self.shared.pool, &self.shared.senders, next.txs());
        let listed: Vec<fill::Listed> = read.into_iter().map(|tx| fill::listed(&*tx?)).collect();
        let env = self.shared.chain.next(&last.header, seconds(&last.header, next.header().time));
        let mut ran =
            block::run(&self.shared.chain, StateAt::now(staged), env, block::after(last.hash), &listed)?;
        confirmation::apply(&self.shared.chain, &StateAt::now(staged), next.txs(), &mut ran)?;
        state.change(staged, &mut Batch::default(), ran.number(), &ran.changes)
    }
}
