//! Queries for accounts, storage and proofs at any block whose state is retained.

use std::collections::BTreeMap;

use alloy_eips::BlockId;
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_rpc_types_eth::{EIP1186AccountProofResponse, EIP1186StorageProof};
use alloy_serde::JsonStorageKey;

use super::Api;
use super::error::RpcError;
use crate::state;
use crate::tables::Account;

/// Maximum number of slots per request.
const MAX_SLOTS: usize = 1024;

impl Api {
    pub(super) fn account_after(&self, address: Address, id: Option<BlockId>) -> Result<Account, RpcError> {
        let number = self.block_with_state(id)?.header.number;
        Ok(state::account_at(self.backend.as_ref(), address, number)?.unwrap_or(Account::EMPTY))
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
        let block = self.block_with_state(id)?;
        let keys: Vec<U256> = slots.iter().map(|slot| slot.as_b256().into()).collect();
        let proof = crate::proof::prove(self.backend.as_ref(), &block.header, address, &keys)?;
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
        let (backend, number) = (self.backend.as_ref(), self.block_with_state(id)?.header.number);
        let value = |address, slot: B256| -> Result<B256, RpcError> {
            Ok(state::slot_at(backend, address, slot.into(), number)?.into())
        };
        let values = slots.into_iter().map(|(address, slots)| {
            let values = slots.into_iter().map(|slot| value(address, slot)).collect::<Result<_, _>>()?;
            Ok((address, values))
        });
        values.collect()
    }
}
