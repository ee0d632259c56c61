//! The list of senders, the state changes, and the admins that those replace.

use std::collections::BTreeMap;

use alloy_primitives::{Address, Bytes, U256};
use baton_messages::settings::ANNOUNCED;
use revm::bytecode::opcode;

use super::Chain;
use super::extensions::{Rule, active};
use crate::rules::fees::{self, ADMIN_SLOT, PENDING_ADMIN_SLOT};
use crate::rules::sender_list::{self, Mode, SenderList};
use crate::rules::state_change::{self, Patch, Role, StateChange};

impl Chain {
    /// Returns the first block with a list of senders, and the list's mode.
    #[must_use]
    pub fn sender_list(&self) -> Option<(u64, Mode)> {
        self.extensions()?.sender_list.as_ref().map(|list| (list.from.max(1), list.value.mode))
    }

    /// Returns the list of senders with its admin in block `number`, if that block has one.
    pub(crate) fn sender_list_at(&self, number: u64) -> Option<SenderList> {
        let list = active(&self.extensions()?.sender_list, number)?;
        Some(SenderList { admin: self.admin_at(Role::Senders, number, list.admin), ..list.clone() })
    }

    /// Returns all state changes, by height.
    #[must_use]
    pub fn state_changes(&self) -> &[StateChange] {
        match self.extensions() {
            Some(extensions) => &extensions.state_changes,
            None => &[],
        }
    }

    /// Returns the change with which block `number` begins.
    #[must_use]
    pub(crate) fn state_change_at(&self, number: u64) -> Option<&StateChange> {
        self.state_changes().iter().find(|change| change.height() == number)
    }

    /// Returns the admin in block `number`: that of the last change, or else `first`. The admin of the parameters is in
    /// the state instead.
    pub(crate) fn admin_at(&self, role: Role, number: u64, first: Address) -> Address {
        let applied = self.state_changes().iter().filter(|change| change.height() <= number);
        applied.rev().find_map(|change| change.effects.admins.get(&role).copied()).unwrap_or(first)
    }

    /// Returns the admins of block `number` by their keys in `config.evolve`, except that of the parameters.
    #[must_use]
    pub fn admins_at(&self, number: u64) -> BTreeMap<&'static str, Address> {
        let Some(extensions) = self.extensions() else { return BTreeMap::new() };
        let firsts = [
            (Role::Mint, active(&extensions.mint_admin, number).copied()),
            (Role::Proposer, active(&extensions.proposer_control, number).map(|control| control.admin)),
            (Role::Deployers, active(&extensions.deploy_admin, number).copied()),
            (Role::Senders, active(&extensions.sender_list, number).map(|list| list.admin)),
        ];
        let current =
            |(role, first): (Role, Option<Address>)| Some((role.key(), self.admin_at(role, number, first?)));
        firsts.into_iter().filter_map(current).collect()
    }

    /// Returns the new values with which block `number` begins, including those in the storage of precompiles.
    pub(crate) fn patches_at(&self, number: u64) -> BTreeMap<Address, Patch> {
        let Some(change) = self.state_change_at(number) else { return BTreeMap::new() };
        // A precompile's account gets this code at its first write.
        let code = Some(Bytes::from_static(&[opcode::INVALID]));
        let mut patches = change.effects.accounts.clone();
        if let Some(storage) = parameter_slots(change) {
            patches.insert(fees::PRECOMPILE, Patch { code: code.clone(), balance: None, storage });
        }
        if let Some(list) = self.sender_list_at(number)
            && !change.effects.senders.is_empty()
        {
            let entries = change.effects.senders.iter();
            let storage = entries.map(|(account, is_listed)| list.entry(*account, *is_listed)).collect();
            patches.insert(sender_list::PRECOMPILE, Patch { code, balance: None, storage });
        }
        patches
    }

    /// Returns the value that a change at block `number` writes into a slot of the parameters' precompile.
    #[must_use]
    pub fn changed_parameter_slot(&self, number: u64, slot: U256) -> Option<U256> {
        parameter_slots(self.state_change_at(number)?)?.get(&slot).copied()
    }

    /// Returns the rules that the header of their first block announces.
    pub(super) fn announced_rules(&self) -> impl Iterator<Item = Rule> + '_ {
        let list = self.extensions().and_then(|extensions| {
            Rule::of("senderList", &extensions.sender_list, |list| list.text() + ANNOUNCED)
        });
        let changes = self.state_changes().iter().map(|change| Rule {
            key: state_change::RULE,
            value: format!("{:#x}{ANNOUNCED}", change.hash()),
            from: change.height(),
        });
        list.into_iter().chain(changes)
    }
}

/// Returns the slots that replace the admin of the parameters. A successor that the old admin has proposed is withdrawn.
fn parameter_slots(change: &StateChange) -> Option<BTreeMap<U256, U256>> {
    let admin = change.effects.admins.get(&Role::Parameters)?;
    Some([(ADMIN_SLOT, U256::from_be_slice(admin.as_slice())), (PENDING_ADMIN_SLOT, U256::ZERO)].into())
}
