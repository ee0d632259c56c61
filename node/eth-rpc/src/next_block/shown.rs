//! The header of the pending block, and the block as clients see it.

use std::collections::BTreeMap;
use std::rc::Rc;

use alloy_consensus::constants::EMPTY_WITHDRAWALS;
use alloy_consensus::proofs::{calculate_receipt_root, calculate_transaction_root};
use alloy_consensus::transaction::Transaction as _;
use alloy_consensus::{Header, Sealed};
use alloy_eips::eip2718::Encodable2718;
use alloy_eips::eip7685::EMPTY_REQUESTS_HASH;
use alloy_hardforks::EthereumHardforks;
use alloy_primitives::{B256, Bloom, U256};
use alloy_rlp::Encodable;
use alloy_rpc_types_eth::BlockTransactions;
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::rules::fees::PRECOMPILE;
use baton_evm_engine::state::tables::{Account, BlockRecord};
use baton_evm_engine::state::{AccountChange, slot_at};
use baton_storage::Backend;
use revm::database::AccountState;
use serde_json::Value;

use crate::block_gas::is_amsterdam;
use crate::budget::{Budget, Work};
use crate::error::RpcError;
use crate::shapes::{Block, Transaction};
use crate::simulate::roots::{Change, Roots};
use crate::table::{Answer, to_raw};
use crate::view::NextBlock;
use crate::{Api, to_json};

impl NextBlock {
    /// Returns the tries of the state after this block, and their root.
    pub(crate) fn roots<'a>(
        &self,
        backend: &'a dyn Backend,
        budget: &Rc<Budget>,
    ) -> Result<(Roots<'a>, B256), RpcError> {
        let touched =
            self.state.accounts.iter().filter(|(_, known)| known.account_state != AccountState::None);
        let accounts = touched.map(|(address, known)| {
            let account = known.info().filter(|info| !info.is_empty()).map(|info| Account {
                nonce: info.nonce,
                balance: info.balance,
                code_hash: info.code_hash,
                ..Account::EMPTY
            });
            let slots: BTreeMap<U256, U256> =
                known.storage.iter().map(|(slot, value)| (*slot, *value)).collect();
            (*address, AccountChange { account, slots })
        });
        let mut roots = Roots::new(backend, self.parent.clone(), budget);
        let root = roots.next(Change { accounts: accounts.collect(), ..Change::default() })?;
        Ok((roots, root))
    }

    fn transaction(&self, record: &BlockRecord, index: usize) -> Option<Transaction> {
        let tx = Sent::clone(self.txs.get(index)?);
        Some(Transaction {
            effective_gas_price: Some(tx.effective_gas_price(record.header.base_fee_per_gas)),
            inner: tx,
            block_hash: Some(record.hash),
            block_number: Some(record.header.number),
            transaction_index: Some(index as u64),
            block_timestamp: Some(record.header.timestamp),
        })
    }
}

impl Api {
    /// Returns the pending block in the form of a stored block.
    pub(crate) fn pending_record<'a>(&self, block: &'a NextBlock) -> Result<&'a BlockRecord, RpcError> {
        if let Some(record) = block.record.get() {
            return Ok(record);
        }
        let env = &block.env.block_env;
        let txs: Vec<_> = block.txs.iter().map(|tx| tx.inner()).collect();
        let extra_data = self.shared.chain().extra_data(block.parent.number + 1, |slot| {
            let known = block.state.accounts.get(&PRECOMPILE).and_then(|account| account.storage.get(&slot));
            let stored = || slot_at(self.backend.as_ref(), PRECOMPILE, slot, block.parent.number);
            known.map_or_else(stored, |value| Ok(*value))
        })?;
        let header = Header {
            extra_data,
            parent_hash: block.parent_hash,
            beneficiary: env.beneficiary,
            state_root: block.roots(self.backend.as_ref(), &self.budget(Work::Call))?.1,
            transactions_root: calculate_transaction_root(&txs),
            receipts_root: calculate_receipt_root(&block.receipts),
            logs_bloom: block.receipts.iter().fold(Bloom::ZERO, |all, receipt| all | receipt.bloom()),
            number: env.number.saturating_to(),
            gas_limit: env.gas_limit,
            gas_used: block.gas.used(&block.env),
            timestamp: block.time(),
            mix_hash: env.prevrandao.unwrap_or_default(),
            base_fee_per_gas: Some(env.basefee),
            withdrawals_root: Some(EMPTY_WITHDRAWALS),
            blob_gas_used: Some(0),
            excess_blob_gas: Some(env.blob_excess_gas_and_price.map_or(0, |blobs| blobs.excess_blob_gas)),
            parent_beacon_block_root: Some(B256::ZERO),
            requests_hash: self
                .shared
                .chain()
                .is_prague_active_at_timestamp(block.time())
                .then_some(EMPTY_REQUESTS_HASH),
            // The prediction omits the last system calls, so it has no access list.
            block_access_list_hash: is_amsterdam(&block.env).then_some(B256::ZERO),
            slot_number: is_amsterdam(&block.env).then_some(env.slot_num),
            ..Header::default()
        };
        let list = |payload: usize| payload + alloy_rlp::length_of_length(payload);
        // The lists of uncles and withdrawals are empty, and take one byte each.
        let size = list(header.length() + list(txs.iter().map(|tx| tx.network_len()).sum()) + 2);
        Ok(block.record.get_or_init(|| BlockRecord {
            hash: header.hash_slow(),
            chain_hash: B256::ZERO,
            included: Vec::new(),
            txs: txs.iter().map(|tx| *tx.tx_hash()).collect(),
            senders: block.txs.iter().map(|tx| tx.signer()).collect(),
            size: size as u64,
            header,
        }))
    }

    /// Handles `eth_getBlockByNumber` for the pending block. As in geth, its hash, nonce and miner are null.
    pub(crate) fn pending_block(&self, full: bool) -> Answer {
        let block = self.next_block()?;
        let record = self.pending_record(&block)?;
        let transactions = if full {
            BlockTransactions::Full((0..).map_while(|index| block.transaction(record, index)).collect())
        } else {
            BlockTransactions::Hashes(record.txs.clone())
        };
        let header = Sealed::new_unchecked(record.header.clone(), record.hash);
        let header = alloy_rpc_types_eth::Header::from_consensus(header, None, Some(U256::from(record.size)));
        let mut shown =
            to_json(Block { header, uncles: vec![], transactions, withdrawals: Some(Default::default()) })?;
        for field in ["hash", "nonce", "miner"] {
            shown[field] = Value::Null;
        }
        to_raw(&shown)
    }

    /// Returns the transaction at `index` in the pending block.
    pub(crate) fn pending_transaction_at(&self, index: usize) -> Result<Option<Transaction>, RpcError> {
        let block = self.next_block()?;
        Ok(block.transaction(self.pending_record(&block)?, index))
    }
}
