//! The rule of `pendingRotations` that every node applies after a block's transactions: if the block's list ends with
//! the confirmation of the pending key, that key signs from the next block on.

use alloy_primitives::U256;
use baton_messages::types::Tx;
use baton_storage::StoreError;

use super::block::ExecutionOutput;
use crate::rules::chain::Chain;
use crate::rules::proposer::{COUNT_SLOT, PENDING_SLOT, PRECOMPILE, SLOT, confirmed_by};
use crate::state::AccountChange;
use crate::state::database::StateAt;

/// Adds the effect of a confirmation in `list` to the block's changes. `parent` holds the state before the block.
pub(crate) fn apply(
    chain: &Chain,
    parent: &StateAt<'_>,
    list: &[Tx],
    ran: &mut ExecutionOutput,
) -> Result<(), StoreError> {
    if !chain.has_pending_rotations_at(ran.number()) {
        return Ok(());
    }
    let Some(confirmed) = list.last().and_then(|entry| confirmed_by(entry, ran.number())) else {
        return Ok(());
    };
    let mut change = match ran.changes.get(&PRECOMPILE) {
        Some(change) => change.clone(),
        None => AccountChange { account: parent.account(PRECOMPILE)?, ..AccountChange::default() },
    };
    let before = |slot: U256| parent.slot(PRECOMPILE, slot);
    let current = |slot: U256| change.slots.get(&slot).map_or_else(|| before(slot), |value| Ok(*value));
    let pending = current(PENDING_SLOT)?;
    if pending.is_zero() || pending != U256::from_be_bytes(confirmed.0) {
        return Ok(());
    }
    // The count invalidates all earlier proofs, as a proven rotation does.
    let count = current(COUNT_SLOT)?.wrapping_add(U256::ONE);
    for (slot, value) in [(SLOT, pending), (COUNT_SLOT, count), (PENDING_SLOT, U256::ZERO)] {
        if value == before(slot)? {
            change.slots.remove(&slot);
        } else {
            change.slots.insert(slot, value);
        }
    }
    ran.changes.insert(PRECOMPILE, change);
    Ok(())
}
