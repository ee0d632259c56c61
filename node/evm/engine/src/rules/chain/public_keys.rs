//! Finds the roles that a genesis gives to accounts whose keys everybody knows.

use alloy_primitives::Address;

use super::Chain;
use crate::rules::genesis::has_public_key;
use crate::rules::sender_list::Mode;

impl Chain {
    /// Returns a development account that has ether or a role, and a name for that role.
    #[must_use]
    pub fn public_role(&self) -> Option<(Address, &'static str)> {
        let holders = self.genesis.alloc.iter().filter(|(_, account)| !account.balance.is_zero());
        let holders = holders.map(|(address, _)| (*address, "a holder of ether"));
        self.roles().into_iter().chain(holders).find(|(address, _)| has_public_key(*address))
    }

    /// Returns whether the genesis funds a development account, as that of a trial does.
    #[must_use]
    pub fn funds_public_keys(&self) -> bool {
        self.genesis
            .alloc
            .iter()
            .any(|(address, account)| has_public_key(*address) && !account.balance.is_zero())
    }

    /// Returns the first admins, with a name for each one's role.
    pub(crate) fn admins(&self) -> Vec<(Address, &'static str)> {
        let Some(extensions) = self.extensions() else { return vec![] };
        let admins = [
            (extensions.fee_rules.and_then(|rules| rules.value.admin), "the parameter admin"),
            (extensions.mint_admin.map(|admin| admin.value), "the mint admin"),
            (extensions.proposer_control.as_ref().map(|control| control.value.admin), "the proposer admin"),
            (extensions.deploy_admin.map(|admin| admin.value), "the admin of the deployers"),
            (extensions.sender_list.as_ref().map(|list| list.value.admin), "the admin of the senders"),
        ];
        admins.into_iter().filter_map(|(admin, role)| Some((admin?, role))).collect()
    }

    fn roles(&self) -> Vec<(Address, &'static str)> {
        let mut roles = vec![(self.genesis.coinbase, "the coinbase")];
        roles.extend(self.admins());
        let Some(extensions) = self.extensions() else { return roles };
        let mut add =
            |role, addresses: &[Address]| roles.extend(addresses.iter().map(|address| (*address, role)));
        if let Some(fees) = &extensions.fee_rules {
            add("the fee recipient", fees.value.fee_recipient.as_slice());
        }
        if let Some(sink) = &extensions.base_fee_sink {
            add("the base fee sink", &[sink.value]);
        }
        if let Some(deployers) = &extensions.deploy_allowlist {
            add("a deployer", &deployers.value);
        }
        if let Some(list) = &extensions.sender_list
            && list.value.mode == Mode::Allow
        {
            add("an allowed sender", &list.value.initial);
        }
        for change in self.state_changes() {
            roles.extend(change.effects.admins.values().map(|admin| (*admin, "a later admin")));
        }
        roles
    }
}
