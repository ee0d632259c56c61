//! Finds a transaction by sender and nonce, and the transaction that created a contract.
//!
//! A nonce only rises, and since Cancun a contract outlives its transaction for ever. A binary search over the
//! retained states therefore finds the block. Only older transactions need the index.

use alloy_consensus::Transaction;
use alloy_eips::eip7702::constants::EIP7702_DELEGATION_DESIGNATOR;
use alloy_primitives::{Address, B256, KECCAK256_EMPTY};
use baton_evm_engine::state;
use baton_evm_engine::state::tables::{Account, BlockRecord};
use baton_storage::{Backend, StoreError};
use serde_json::Value;

use crate::address_index::{self, Creation, Scope};
use crate::budget::Work;
use crate::error::RpcError;
use crate::history::{PRUNED, chain_changed};
use crate::{Api, to_json, txpool};

impl Api {
    /// Handles `ots_getTransactionBySenderAndNonce`. A nonce that an authorisation or a creation used has none.
    pub(crate) fn hash_by_nonce(&self, sender: Address, nonce: u64) -> Result<Option<B256>, RpcError> {
        let allocated = self.shared.chain().first_nonce(sender);
        if !(allocated..self.account_after(sender, None)?.nonce).contains(&nonce) {
            return Ok(None);
        }
        let Some(block) = self.first_block_with(sender, |account| account.nonce > nonce)? else {
            return self
                .look_up_origin(Scope::Transactions, |backend| address_index::sent(backend, sender, nonce));
        };
        let found = self.bodies(&block)?.into_iter().find(|tx| (tx.signer(), tx.nonce()) == (sender, nonce));
        if found.is_none() {
            // The search is only conclusive if the parent's state was not pruned meanwhile.
            self.block_with_state(Some((block.header.number - 1).into()))?;
        }
        Ok(found.map(|tx| *tx.tx_hash()))
    }

    /// Handles `eth_getTransactionBySenderAndNonce`, which also finds pending transactions in a public pool.
    pub(crate) fn transaction_by_nonce(&self, sender: Address, nonce: u64) -> Result<Value, RpcError> {
        // Read the pool first. In the other order, both lookups miss a transaction that is executed between them.
        let content = self.listable_pool().map(|pool| pool.content(Some(sender))).unwrap_or_default();
        let pending = content
            .into_values()
            .flat_map(|own| own.gapless.into_iter().chain(own.gapped))
            .find(|tx| tx.nonce == nonce);
        match self.hash_by_nonce(sender, nonce)? {
            Some(hash) => to_json(self.transaction(&hash)?.ok_or_else(chain_changed)?),
            None => pending.as_ref().map_or(Ok(Value::Null), txpool::listed),
        }
    }

    /// Handles `ots_getContractCreator`. Accounts of the genesis and delegations of EIP-7702 have no creator.
    pub(crate) fn contract_creator(&self, contract: Address) -> Result<Option<Creation>, RpcError> {
        let code = self.code(contract, None)?;
        let is_allocated =
            self.shared.chain().first_code_hash(contract) == Some(alloy_primitives::keccak256(&code));
        if code.is_empty() || code.starts_with(&EIP7702_DELEGATION_DESIGNATOR) || is_allocated {
            return Ok(None);
        }
        if let Some(block) =
            self.first_block_with(contract, |account| account.code_hash != KECCAK256_EMPTY)?
        {
            if let Some(creation) = self.direct_entries(&block)?.creations.remove(&contract) {
                return Ok(Some(creation));
            }
            if let Some(mut entries) = self.traced_entries(&block, &self.budget(Work::Replay))? {
                return Ok(entries.creations.remove(&contract));
            }
        }
        self.look_up_origin(Scope::Calls, |backend| address_index::creation(backend, contract))
    }

    /// Returns the block since which `holds` is true of an account. It must be true at the head.
    ///
    /// Returns `None` if it is already true in the oldest retained state.
    fn first_block_with(
        &self,
        address: Address,
        holds: impl Fn(&Account) -> bool,
    ) -> Result<Option<BlockRecord>, RpcError> {
        let holds_after = |number| {
            let account = state::account_at(self.backend.as_ref(), address, number);
            account.map(|account| account.as_ref().is_some_and(&holds))
        };
        let (mut before, mut since) = (self.position()?.oldest, self.head());
        if before >= since || holds_after(before)? {
            return Ok(None);
        }
        while before + 1 < since {
            let middle = before.midpoint(since);
            if holds_after(middle)? {
                since = middle;
            } else {
                before = middle;
            }
        }
        self.stored_block(since).map(Some)
    }

    /// Reads an entry of a block whose state is gone. `None` requires that all such blocks are indexed for `scope`.
    fn look_up_origin<T>(
        &self,
        scope: Scope,
        read: impl FnOnce(&dyn Backend) -> Result<Option<T>, StoreError>,
    ) -> Result<Option<T>, RpcError> {
        let oldest = self.position()?.oldest;
        if self.config.history.address_index.is_none() {
            let reason =
                format!("this node keeps states from block {oldest} on, and has no eth.address_index");
            return Err(RpcError::new(PRUNED, format!("pruned history unavailable: {reason}")));
        }
        let index = self.address_index()?;
        let found = read(self.backend.as_ref())?;
        index.confirm(u64::MAX)?;
        match found {
            None if index.last() < oldest => Err(super::not_ready()),
            None if index.coverage.first_for(scope).max(self.first_body()?) > 1 => Err(index.too_old(scope)?),
            found => Ok(found),
        }
    }
}
