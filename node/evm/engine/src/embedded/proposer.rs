//! Derives the next block's proposer from the value of the proposer precompile.
//!
//! In ev-node, a non-zero value becomes the proposer in the block that changes it. The previous state is missing
//! after a snapshot import, so this module uses an equivalent rule: a non-zero value is the proposer if the value
//! has ever changed. The state shows that, unless the value has returned to that of the genesis. [`ROTATED`] covers
//! this case.

use alloy_primitives::{B256, U256};
use baton_messages::engine::EngineError;
use baton_messages::types::Hash;
use baton_storage::{Backend, Batch, Family, StoreError};
use bytes::Bytes;
use tracing::debug;

use super::Evm;
use crate::rules::chain::extensions::active;
use crate::rules::proposer::{PENDING_SLOT, PRECOMPILE, SLOT};
use crate::state;

/// Key in `Family::KvMeta` of the number of the block after the first change. It is written and rolled back with
/// that block, and is part of snapshots.
pub(crate) const ROTATED: &[u8] = b"evm_rotated";

/// The precompile's value in the genesis and in the stored state.
struct Values {
    genesis: B256,
    current: B256,
}

impl Evm {
    /// Returns the proposer after block `number`, which must be the last one. `None` if the chain has named none.
    pub(super) fn named_proposer(&mut self, number: u64) -> Result<Option<Hash>, EngineError> {
        let (head, extensions) = (self.at()?.head.number, self.shared.chain.extensions());
        // The executor requests this before each block, so the error also keeps it from building on an older state.
        if head >= number && extensions.is_none_or(|all| active(&all.proposer_control, number).is_none()) {
            return Ok(None);
        }
        let named = self.proposer_after(self.backend.as_ref(), head)?;
        // A reopened store may have lost the block.
        if head == number && self.backend.generation() == self.generation {
            Ok(named)
        } else {
            Err(EngineError::Unavailable(format!("block {number} is not the engine's last block")))
        }
    }

    pub(super) fn proposer_after(&self, store: &dyn Backend, head: u64) -> Result<Option<Hash>, StoreError> {
        let Some(Values { genesis, current }) = self.proposer_values(store, head)? else { return Ok(None) };
        let is_named =
            !current.is_zero() && (current != genesis || store.get(Family::KvMeta, ROTATED)?.is_some());
        Ok(is_named.then_some(Hash(current.0)))
    }

    /// Returns `None` if `head`, the last stored block, lacks the precompile.
    fn proposer_values(&self, store: &dyn Backend, head: u64) -> Result<Option<Values>, StoreError> {
        let chain = &self.shared.chain;
        let Some(control) = chain.extensions().and_then(|all| active(&all.proposer_control, head)) else {
            return Ok(None);
        };
        let account = chain.genesis().alloc.get(&PRECOMPILE);
        let allocated = account.and_then(|account| account.storage.as_ref()?.get(&B256::from(SLOT)).copied());
        Ok(Some(Values {
            genesis: control.value(allocated.map_or(U256::ZERO, Into::into)),
            current: control.value(state::slot(store, PRECOMPILE, SLOT)?),
        }))
    }

    /// Passes the pending key to the leader's policy. A failed read only delays the rotation.
    pub(super) fn follow_pending_rotation(&mut self) {
        let Some(head) = self.at.as_ref().map(|at| at.head.number) else { return };
        if !self.shared.chain.has_pending_rotations_at(head + 1) {
            return;
        }
        let stored = state::slot(self.backend.as_ref(), PRECOMPILE, PENDING_SLOT)
            .inspect_err(|error| debug!(%error, "cannot read the pending proposer"));
        let pending = stored.ok().filter(|value| !value.is_zero()).map(|value| Hash(value.to_be_bytes()));
        self.policy.pending.follow(&self.shared.pool, head, pending);
    }

    /// Reads the value of [`ROTATED`].
    pub(crate) fn rotation_record(&self) -> Result<Option<Bytes>, StoreError> {
        self.backend.get(Family::KvMeta, ROTATED)
    }

    /// Adds [`ROTATED`] to the results of block `number`, if its parent has made the first change.
    pub(super) fn record_rotation(&self, batch: &mut Batch, number: u64) -> Result<(), StoreError> {
        let has_changed = self
            .proposer_values(self.backend.as_ref(), number - 1)?
            .is_some_and(|values| values.current != values.genesis);
        if has_changed && self.rotation_record()?.is_none() {
            batch.put(Family::KvMeta, ROTATED, number.to_be_bytes().to_vec());
        }
        Ok(())
    }

    /// Removes [`ROTATED`], if block `number` has written it.
    pub(super) fn revert_rotation(&self, batch: &mut Batch, number: u64) -> Result<(), StoreError> {
        if self.rotation_record()?.is_some_and(|record| record[..] == number.to_be_bytes()) {
            batch.delete(Family::KvMeta, ROTATED);
        }
        Ok(())
    }
}
