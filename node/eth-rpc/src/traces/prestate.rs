//! `prestateTracer`: the accounts that a transaction accesses, or the changes that it makes to them.

use alloy_primitives::{B256, Bytes, KECCAK256_EMPTY, U256};
use alloy_rpc_types_trace::geth::{AccountState, PreStateConfig, PreStateFrame};
use revm::DatabaseRef;
use revm::context::result::ResultAndState;
use revm::state::EvmState;
use revm_inspectors::tracing::GethTraceBuilder;

use crate::error::RpcError;
use crate::sandbox::Sandbox;

/// Builds the trace of a transaction whose changes have not been committed to the sandbox.
pub(super) fn trace(
    config: &PreStateConfig,
    sandbox: &Sandbox<'_>,
    done: &ResultAndState,
) -> Result<PreStateFrame, RpcError> {
    let mut frame = GethTraceBuilder::new(Vec::new()).geth_prestate_traces(done, config, &sandbox.db)?;
    if config.include_empty == Some(true) {
        let PreStateFrame::Default(accounts) = &mut frame else {
            return Err(RpcError::server("cannot use diffMode with includeEmpty"));
        };
        for (address, account) in &done.state {
            accounts.0.entry(*address).or_insert_with(|| {
                let mut empty = AccountState { balance: Some(U256::ZERO), ..AccountState::default() };
                if config.storage_enabled() {
                    let slots = account.storage.iter();
                    empty.storage = slots
                        .map(|(key, slot)| (B256::from(*key), B256::from(slot.original_value)))
                        .collect();
                }
                empty
            });
        }
    }
    add_code_hashes(&mut frame, config, sandbox, &done.state)?;
    Ok(frame)
}

/// Adds code hashes to a prestate trace, because clients cache code by hash.
///
/// In diff mode, the trace has a second part, `post`, with the state after the transaction. An account in
/// `post` gets a code hash only if the transaction changed the account's code.
fn add_code_hashes(
    frame: &mut PreStateFrame,
    config: &PreStateConfig,
    sandbox: &Sandbox<'_>,
    changed: &EvmState,
) -> Result<(), RpcError> {
    let before = |address| -> Result<B256, RpcError> {
        let account = sandbox.db.basic_ref(address)?;
        Ok(account.map_or(KECCAK256_EMPTY, |account| account.code_hash))
    };
    let (pre, post) = match frame {
        PreStateFrame::Default(accounts) => (&mut accounts.0, None),
        PreStateFrame::Diff(diff) => {
            // Like geth, omit accounts that did not exist before the transaction.
            for address in diff.pre.keys().copied().collect::<Vec<_>>() {
                if sandbox.db.basic_ref(address)?.is_none_or(|account| account.is_empty()) {
                    diff.pre.remove(&address);
                }
            }
            (&mut diff.pre, Some(&mut diff.post))
        }
    };
    for (address, account) in pre {
        account.code_hash = Some(before(*address)?).filter(|hash| *hash != KECCAK256_EMPTY);
    }
    for (address, account) in post.into_iter().flatten() {
        let (before, after) = (before(*address)?, changed.get(address).map(|account| account.info.code_hash));
        account.code_hash = after.filter(|after| *after != before);
        // A missing `code` would mean that a cleared delegation (EIP-7702) is unchanged.
        if account.code_hash == Some(KECCAK256_EMPTY) && config.code_enabled() {
            account.code = Some(Bytes::new());
        }
    }
    Ok(())
}
