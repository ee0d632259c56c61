//! Queries for accounts, storage and proofs in the pending block, or any block whose state is retained.

use std::collections::BTreeMap;

use alloy_eips::BlockId;
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_rpc_types_eth::{EIP1186AccountProofResponse, EIP1186StorageProof};
use alloy_serde::JsonStorageKey;
use baton_evm_engine::rules::proposer;
use baton_evm_engine::state::proof::Proof;
use baton_evm_engine::state::tables::Account;
use revm::DatabaseRef;
use revm::state::AccountInfo;

use super::Api;
use super::budget::Work;
use super::error::RpcError;
use super::view::View;

/// Maximum number of slots per request.
const MAX_SLOTS: usize = 1024;

impl Api {
    /// Returns the state after a block, by default the latest.
    fn state(&self, id: Option<BlockId>) -> Result<View<'_>, RpcError> {
        Ok(self.view(id, &self.budget(Work::Call))?.0)
    }

    pub(super) fn account_after(
        &self,
        address: Address,
        id: Option<BlockId>,
    ) -> Result<AccountInfo, RpcError> {
        Ok(self.state(id)?.basic_ref(address)?.unwrap_or_default())
    }

    /// Handles `eth_getCode`.
    pub(super) fn code(&self, address: Address, id: Option<BlockId>) -> Result<Bytes, RpcError> {
        let view = self.state(id)?;
        match view.basic_ref(address)? {
            Some(account) if !account.is_empty_code_hash() => {
                Ok(view.code_by_hash_ref(account.code_hash)?.original_bytes())
            }
            _ => Ok(Bytes::new()),
        }
    }

    /// Handles `eth_getStorageAt`.
    pub(super) fn storage_at(
        &self,
        address: Address,
        slot: B256,
        id: Option<BlockId>,
    ) -> Result<B256, RpcError> {
        Ok(self.state(id)?.storage_ref(address, slot.into())?.into())
    }

    /// Handles `evolve_getNextProposer`. As in ev-reth, it also answers for blocks before the activation.
    pub(super) fn next_proposer(&self, id: Option<BlockId>) -> Result<B256, RpcError> {
        let control = self.shared.chain().extensions().and_then(|all| all.proposer_control);
        let control = control.ok_or_else(|| RpcError::no_method("evolve_getNextProposer"))?.value;
        Ok(control.value(self.state(id)?.storage_ref(proposer::PRECOMPILE, proposer::SLOT)?))
    }

    pub(super) fn proof(
        &self,
        address: Address,
        slots: Vec<JsonStorageKey>,
        id: Option<BlockId>,
    ) -> Result<EIP1186AccountProofResponse, RpcError> {
        if slots.len() > MAX_SLOTS {
            return Err(RpcError::params(format!("too many slots: at most {MAX_SLOTS}")));
        }
        let keys: Vec<U256> = slots.iter().map(|slot| slot.as_b256().into()).collect();
        let proof = if id.is_some_and(|id| id.is_pending()) {
            self.pending_proof(address, &keys)?
        } else {
            let (header, budget) = (self.block_with_state(id)?.header, self.budget(Work::Proof));
            self.with_trees(&header, &budget, |trees, allow| trees.prove(address, &keys, allow))?
        };
        let bytes = |proof: Vec<bytes::Bytes>| proof.into_iter().map(Bytes::from).collect();
        let storage = slots.into_iter().zip(proof.slots);
        Ok(EIP1186AccountProofResponse {
            address,
            balance: proof.account.balance,
            code_hash: proof.account.code_hash,
            nonce: proof.account.nonce,
            storage_hash: proof.account.storage_root,
            account_proof: bytes(proof.nodes),
            storage_proof: storage
                .map(|(key, (value, nodes))| EIP1186StorageProof { key, value, proof: bytes(nodes) })
                .collect(),
        })
    }

    fn pending_proof(&self, address: Address, slots: &[U256]) -> Result<Proof, RpcError> {
        let (backend, block, budget) = (self.backend.as_ref(), self.next_block()?, self.budget(Work::Call));
        let paths = block.roots(backend, &budget)?.0.prove(address, slots)?;
        let view = View::pending(self, block, &budget);
        let AccountInfo { nonce, balance, code_hash, .. } = view.basic_ref(address)?.unwrap_or_default();
        let slots =
            slots.iter().zip(paths.slots).map(|(slot, nodes)| Ok((view.storage_ref(address, *slot)?, nodes)));
        Ok(Proof {
            account: Account { nonce, balance, code_hash, storage_root: paths.storage_root },
            nodes: paths.account,
            slots: slots.collect::<Result<_, RpcError>>()?,
        })
    }

    /// Handles `eth_getStorageValues`, which reads slots of several accounts.
    pub(super) fn storage_values(
        &self,
        slots: BTreeMap<Address, Vec<B256>>,
        id: Option<BlockId>,
    ) -> Result<BTreeMap<Address, Vec<B256>>, RpcError> {
        match slots.values().map(Vec::len).sum::<usize>() {
            0 => return Err(RpcError::params("empty request")),
            1..=MAX_SLOTS => {}
            _ => return Err(RpcError::new(-38026, format!("too many slots (max {MAX_SLOTS})"))),
        }
        let view = self.state(id)?;
        let values = slots.into_iter().map(|(address, slots)| {
            let values = slots.into_iter().map(|slot| view.storage_ref(address, slot.into()).map(B256::from));
            Ok((address, values.collect::<Result<_, _>>()?))
        });
        values.collect()
    }
}
