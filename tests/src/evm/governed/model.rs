//! The oracle: a model of the list and the state changes, which shares no code with the engine's rules.
//!
//! From the committed blocks and the intended rules alone, it predicts which transactions run, which calls of the list succeed,
//! and the changed account after each block. Every node must match it, so all nodes agree.

use std::collections::{BTreeMap, BTreeSet};

use alloy_consensus::Transaction;
use alloy_primitives::{U256, keccak256};
use baton_evm_engine::rules::tx;
use baton_evm_engine::state::{self, records};
use baton_messages::types::{Height, Tx};
use baton_storage::{Backend, Reader};

use super::{ADMINS, Call, Change, GAS_UNIT, LIST, Rules, TARGET, USERS};
use crate::evm::work::BURNS;

struct Model<'a> {
    rules: &'a Rules,
    admin: usize,
    listed: BTreeSet<usize>,
    nonces: BTreeMap<usize, u64>,
}

impl Model<'_> {
    fn apply(&mut self, change: &Change) {
        self.admin = change.admin.unwrap_or(self.admin);
        self.listed.extend(&change.added);
        self.listed.retain(|account| !change.removed.contains(account));
    }

    fn may_send(&self, number: u64, sender: usize) -> bool {
        number < self.rules.from || self.listed.contains(&sender) != self.rules.denies
    }

    /// Returns whether a transaction of block `number` succeeds, or `None` if it is skipped.
    fn execute(&mut self, number: u64, raw: &Tx) -> Option<bool> {
        let tx = tx::decode(&raw.0).expect("a history sends only valid transactions");
        let sender = usize::try_from(tx.gas_limit() % GAS_UNIT).expect("it is small");
        if !self.may_send(number, sender) {
            return None;
        }
        let nonce = self.nonces.entry(sender).or_default();
        if *nonce != tx.nonce() {
            return None;
        }
        *nonce += 1;
        if tx.to() != Some(LIST) || number < self.rules.from {
            return Some(tx.to() != Some(BURNS));
        }
        if sender != self.admin {
            return Some(false);
        }
        for user in USERS {
            if *tx.input() == Call::Add(user).input() {
                self.listed.insert(user);
            } else if *tx.input() == Call::Remove(user).input() {
                self.listed.remove(&user);
            }
        }
        Some(true)
    }
}

/// Compares a node's executed blocks with the model.
pub(super) fn check(rules: &Rules, state: &dyn Backend, chain: &Reader) {
    let Some(head) = records::head(state).expect("the state can be read") else { return };
    let listed = BTreeSet::from_iter(rules.initial_list());
    let mut model = Model { rules, admin: ADMINS[0], listed, nonces: BTreeMap::new() };
    for number in 1..=head.number {
        if let Some(change) = rules.changes.iter().find(|change| change.height == number) {
            model.apply(change);
        }
        let block = chain.block(Height(number)).expect("it can be read").expect("no node prunes");
        let mut predicted = vec![];
        for (position, raw) in (0..).zip(block.txs()) {
            if let Some(succeeds) = model.execute(number, raw) {
                predicted.push((position, succeeds));
            }
        }
        let record = records::block_record(state, number).expect("it can be read").expect("it is kept");
        let receipts = records::receipts(state, number).expect("they can be read").unwrap_or_default();
        let successes = receipts.iter().map(|receipt| receipt.success);
        let executed: Vec<(u64, bool)> = record.included.iter().copied().zip(successes).collect();
        assert_eq!(
            executed, predicted,
            "P5: block {number} has run other transactions than its list permits"
        );
        check_target(rules, state, number);
    }
}

/// Checks that the state after a block has exactly the changes up to that block.
fn check_target(rules: &Rules, state: &dyn Backend, number: u64) {
    let last = rules.changes.iter().rfind(|change| change.height <= number);
    let expected = last.map(|change| (U256::from(change.height), keccak256(change.code())));
    let account = state::account_at(state, TARGET, number).expect("it can be read");
    let found = account.map(|account| (account.balance, account.code_hash));
    assert_eq!(found, expected, "P5: the state after block {number} has other changes");
    for change in &rules.changes {
        let slot = U256::from(change.height);
        let expected = if change.height <= number { slot } else { U256::ZERO };
        let found = state::slot_at(state, TARGET, slot, number).expect("it can be read");
        assert_eq!(found, expected, "P5: slot {slot} is wrong after block {number}");
    }
}
