//! Derives the index entries of a block from its transactions, its receipts and a replay.

use std::collections::{BTreeMap, BTreeSet};

use alloy_consensus::Transaction;
use alloy_primitives::{Address, U256};
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::rules::runnable::Runnable;
use baton_evm_engine::state::tables::BlockRecord;
use revm::Inspector;
use revm::context::ContextTr;
use revm::interpreter::{CallInputs, CallOutcome, CreateInputs, CreateOutcome};
use revm::primitives::eip7708::ETH_TRANSFER_LOG_ADDRESS;

use crate::Api;
use crate::address_index::{Creation, Entries};
use crate::budget::Budget;
use crate::error::RpcError;
use crate::estimate::TRANSFER_GAS;
use crate::history::PRUNED;
use crate::minting::{self, Transfer};

/// An inspector that records the addresses in the call frames of a transaction, including reverted frames.
#[derive(Debug, Default)]
struct Parties {
    addresses: BTreeSet<Address>,
    /// The creator of each address at which a creation was attempted.
    creators: BTreeMap<Address, Address>,
}

impl<CTX: ContextTr> Inspector<CTX> for Parties {
    fn call(&mut self, _: &mut CTX, inputs: &mut CallInputs) -> Option<CallOutcome> {
        // The caller is the transaction's sender, or is recorded with an enclosing frame.
        self.addresses.extend([inputs.bytecode_address, inputs.target_address]);
        None
    }

    fn call_end(&mut self, context: &mut CTX, inputs: &CallInputs, outcome: &mut CallOutcome) {
        if let Some(Transfer { from, to, .. }) = minting::transfer(context, inputs, outcome) {
            self.addresses.extend([from, to]);
        }
    }

    fn create_end(&mut self, _: &mut CTX, inputs: &CreateInputs, outcome: &mut CreateOutcome) {
        self.addresses.extend(outcome.address);
        self.creators.extend(outcome.address.map(|contract| (contract, inputs.caller())));
    }

    fn selfdestruct(&mut self, _: Address, heir: Address, _: U256) {
        self.addresses.insert(heir);
    }
}

impl Api {
    /// Returns the entries that follow from a block's transactions and receipts.
    pub(super) fn direct_entries(&self, block: &BlockRecord) -> Result<Entries, RpcError> {
        let mut entries = Entries::default();
        if block.txs.is_empty() {
            return Ok(entries);
        }
        for ((index, tx), receipt) in (0..).zip(self.bodies(block)?).zip(self.records(block)?) {
            let (hash, sender) = (*tx.tx_hash(), tx.signer());
            let recipient = tx.to().unwrap_or_else(|| sender.create(tx.nonce()));
            // The logs of transfers (EIP-7708) come from no contract.
            let emitters = receipt
                .logs
                .iter()
                .map(|log| log.address)
                .filter(|address| *address != ETH_TRANSFER_LOG_ADDRESS);
            let calls = tx.batch().into_iter().flat_map(|batch| batch.calls());
            let further = calls.filter_map(|call| call.to.to().copied()).chain(tx.fee_payer());
            let parties = [sender, recipient].into_iter().chain(further).chain(emitters);
            entries.parties.extend(parties.map(|address| (address, index)));
            entries.nonces.insert((sender, tx.nonce()), hash);
            if tx.to().is_none() && receipt.success {
                entries.creations.insert(recipient, Creation { hash, creator: sender });
            }
        }
        Ok(entries)
    }

    /// Returns a block's entries with those of its internal calls, or `None` if this node can no longer replay it.
    pub(super) fn traced_entries(
        &self,
        block: &BlockRecord,
        budget: &Budget,
    ) -> Result<Option<Entries>, RpcError> {
        if self.runs_no_code(block)? {
            return self.direct_entries(block).map(Some);
        }
        let lacks_state = || self.position().map(|head| block.header.number <= head.oldest);
        if lacks_state()? {
            return Ok(None);
        }
        let direct = self.direct_entries(block)?;
        match self.consistently(|api| api.add_calls(direct, block, budget)) {
            // `BLOCKHASH` can need a pruned block.
            Err(error) if error.code == PRUNED || lacks_state()? => Ok(None),
            entries => entries.map(Some),
        }
    }

    /// Returns whether a block's gas proves that its transactions have executed no instruction.
    fn runs_no_code(&self, block: &BlockRecord) -> Result<bool, RpcError> {
        if block.header.gas_used != TRANSFER_GAS * block.txs.len() as u64 {
            return Ok(false);
        }
        if block.header.slot_number.is_none() || block.txs.is_empty() {
            return Ok(true);
        }
        // From Amsterdam on, only a payment to another account costs that much before it runs (EIP-2780).
        let is_payment = |tx: &Sent| {
            tx.batch().is_none() && !tx.value().is_zero() && tx.to().is_some_and(|to| to != tx.signer())
        };
        Ok(self.bodies(block)?.iter().all(is_payment))
    }

    fn add_calls(
        &self,
        mut entries: Entries,
        block: &BlockRecord,
        budget: &Budget,
    ) -> Result<Entries, RpcError> {
        let block = self.replay_of(block.clone())?;
        let mut sandbox = self.begin_within(&block, budget)?;
        for (index, tx) in (0..).zip(&block.txs) {
            let mut parties = Parties::default();
            let done = sandbox.inspect(&Runnable::of(tx), &mut parties)?;
            entries.parties.extend(parties.addresses.into_iter().map(|address| (address, index)));
            for (contract, creator) in parties.creators {
                let account = done.state.get(&contract);
                if account.is_some_and(|account| account.is_created() && !account.is_selfdestructed()) {
                    entries.creations.insert(contract, Creation { hash: *tx.tx_hash(), creator });
                }
            }
            sandbox.commit(done);
        }
        Ok(entries)
    }
}
