//! Applies a block's state change. Blocks, replays, the pending block and simulations all begin with this step.

use revm::bytecode::Bytecode;
use revm::state::{Account, EvmState, EvmStorageSlot, TransactionId};
use revm::{Database, DatabaseCommit};

use crate::rules::chain::Chain;

/// Commits the change of block `number`, if it has one. It reads every value that it replaces, so that witnesses and
/// access lists include it.
///
/// # Errors
///
/// Returns an error if the state cannot be read.
pub fn apply<D: Database + DatabaseCommit>(
    chain: &Chain,
    number: u64,
    database: &mut D,
) -> Result<(), D::Error> {
    let mut changed = EvmState::default();
    for (address, patch) in chain.patches_at(number) {
        let mut account = Account::from(database.basic(address)?.unwrap_or_default());
        // An account with storage needs code or a nonce, or it would lose that storage (EIP-161).
        if patch.code.is_some() || !patch.storage.is_empty() {
            account.info.nonce = account.info.nonce.max(1);
        }
        if let Some(code) = patch.code {
            let code = Bytecode::new_legacy(code);
            account.info.code_hash = code.hash_slow();
            account.info.code = Some(code);
        }
        if let Some(balance) = patch.balance {
            account.info.balance = balance;
        }
        for (slot, value) in patch.storage {
            let before = database.storage(address, slot)?;
            account.storage.insert(slot, EvmStorageSlot::new_changed(before, value, TransactionId::ZERO));
        }
        account.mark_touch();
        changed.insert(address, account);
    }
    if !changed.is_empty() {
        database.commit(changed);
    }
    Ok(())
}
