//! Finds the accounts that a new chain needs, but that cannot send a transaction in its first block.

use std::convert::Infallible;

use alloy_eips::eip7702::constants::EIP7702_DELEGATION_DESIGNATOR;
use alloy_primitives::{Address, B256, U256};

use crate::rules::chain::{Chain, TRANSFER_GAS};
use crate::rules::tx::Refusal;

/// A reason why a new chain cannot be used or governed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Lockout {
    #[error(
        "no account can both send and pay for a transaction: fund an account that has a key, and that the list of \
         senders allows (--fund and --listed-senders, or the same keys of a plan)"
    )]
    Everyone,
    #[error(
        "block 1 cannot run the transaction that creates the Safe: {0}. Create the genesis again, with a gas limit \
         that fits it, and do not edit its chain id or its fees"
    )]
    Safe(Refusal),
    #[error("{role}, {admin}, is barred by the list of senders, and cannot act until that changes")]
    BarredAdmin { role: &'static str, admin: Address },
    #[error("{role}, {admin}, cannot pay for a transaction, and cannot act until it is funded")]
    UnfundedAdmin { role: &'static str, admin: Address },
}

impl Lockout {
    /// Returns whether no later transaction can end it.
    #[must_use]
    pub const fn is_lasting(&self) -> bool {
        matches!(self, Self::Everyone | Self::Safe(_))
    }
}

impl Chain {
    /// Returns the lockouts in block 1. The chain must still have the accounts of its genesis.
    #[must_use]
    pub fn lockouts(&self) -> Vec<Lockout> {
        let alloc = &self.genesis().alloc;
        let fee = U256::from(self.next_base_fee(&self.first_header(B256::ZERO))) * U256::from(TRANSFER_GAS);
        let can_pay =
            |address: &Address| alloc.get(address).map_or(U256::ZERO, |account| account.balance) >= fee;
        let list = self.sender_list_at(1);
        let may_send = |address: &Address| {
            list.as_ref()
                .is_none_or(|list| list.may_send(*address, |_| Ok::<_, Infallible>(U256::ZERO)) == Ok(true))
        };
        let keyless = match self.safe_creation() {
            Some(safe) => match self.check_creation(&safe) {
                Ok(sender) => vec![safe.address, sender],
                Err(refusal) => return vec![Lockout::Safe(refusal)],
            },
            None => vec![],
        };
        let has_key = |address: &Address| {
            if keyless.contains(address) {
                return false;
            }
            let code = alloc.get(address).and_then(|account| account.non_empty_code());
            code.is_none_or(|code| code.starts_with(&EIP7702_DELEGATION_DESIGNATOR))
        };
        // On a free chain, senders need not be in the genesis.
        let stranger = Address::repeat_byte(0xff);
        let listed = list.iter().flat_map(|list| list.initial.iter().chain([&list.admin]));
        let mut senders = alloc.keys().chain(listed).chain([&stranger]);
        if !senders.any(|sender| has_key(sender) && may_send(sender) && can_pay(sender)) {
            return vec![Lockout::Everyone];
        }
        // A contract acts through the transaction of any sender.
        let admins = self.admins().into_iter().filter(|(admin, _)| has_key(admin));
        let mut lockouts = vec![];
        for (admin, role) in admins {
            if !may_send(&admin) {
                lockouts.push(Lockout::BarredAdmin { role, admin });
            } else if !can_pay(&admin) {
                lockouts.push(Lockout::UnfundedAdmin { role, admin });
            }
        }
        lockouts
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::Lockout::{BarredAdmin, Everyone, UnfundedAdmin};
    use super::*;
    use crate::rules::genesis;
    use crate::rules::genesis::safe::NewSafe;

    const RICH: Address = Address::repeat_byte(0x11);
    const POOR: Address = Address::repeat_byte(0x22);
    const CONTRACT: Address = Address::repeat_byte(0x33);

    fn lockouts(base_fee: &str, evolve: &Value) -> Vec<Lockout> {
        let mut file: Value = serde_json::from_str(&genesis::new(7, &[])).unwrap();
        file["alloc"][RICH.to_string()] = json!({ "balance": "0xffffffffff" });
        file["alloc"][POOR.to_string()] = json!({ "balance": "0x1" });
        file["alloc"][CONTRACT.to_string()] = json!({ "balance": "0xffffffffff", "code": "0x00" });
        file["baseFeePerGas"] = json!(base_fee);
        file["config"]["evolve"] = evolve.clone();
        Chain::read(&file.to_string()).unwrap().lockouts()
    }

    #[test]
    fn a_new_chain_needs_a_sender_that_can_pay_and_admins_that_can_act() {
        let list = |mode: &str, admin: Address, listed: &[Address]| json!({ "senderListMode": mode, "senderListAdmin": admin, "senderList": listed });
        let mut barred_minter = list("allow", RICH, &[]);
        barred_minter["mintAdmin"] = json!(POOR);
        let (admin, role) = (POOR, "the admin of the senders");
        for (base_fee, evolve, expected) in [
            ("0x7", json!({ "mintAdmin": CONTRACT, "parameterAdmin": RICH }), vec![]),
            ("0xffffffffff", json!({}), vec![Everyone]),
            ("0x7", list("allow", POOR, &[]), vec![Everyone]),
            ("0x7", list("deny", POOR, &[RICH]), vec![Everyone]),
            ("0x7", list("allow", POOR, &[RICH]), vec![UnfundedAdmin { role, admin }]),
            ("0x7", barred_minter, vec![BarredAdmin { role: "the mint admin", admin }]),
            ("0x0", list("allow", Address::repeat_byte(0x44), &[]), vec![]),
            ("0x0", list("allow", CONTRACT, &[]), vec![Everyone]),
        ] {
            assert_eq!(lockouts(base_fee, &evolve), expected, "{base_fee} {evolve}");
        }
    }

    #[test]
    fn a_safe_can_act_if_block_1_can_create_it() {
        let address = Address::repeat_byte(0x44);
        let safe = NewSafe { address, owners: vec![RICH], factory: CONTRACT, input: vec![1].into() };
        let mut file: Value = serde_json::from_str(&genesis::new(7, &[])).unwrap();
        file["alloc"][RICH.to_string()] = json!({ "balance": "0xffffffffff" });
        file["baseFeePerGas"] = json!("0x7");
        file["config"]["evolve"] = json!({ "senderListMode": "allow", "senderListAdmin": address, "senderList": [RICH], "minBaseFee": 7 });
        safe.add_to(&mut file, 7, 7);
        let edited = |pointer: &str, value: Value| {
            let mut file = file.clone();
            *file.pointer_mut(pointer).unwrap() = value;
            Chain::read(&file.to_string()).unwrap().lockouts()
        };
        assert_eq!(edited("/config/chainId", json!(7)), []);
        // The creation's sender is listed and funded, but has no key.
        assert_eq!(edited("/config/evolve/senderList/0", json!(POOR)), [Everyone]);
        for (pointer, value) in [
            ("/config/chainId", json!(8)),
            ("/config/evolve/minBaseFee", json!(15)),
            ("/config/evolve/senderList", json!([RICH])),
            ("/gasLimit", json!(1_000_000)),
            ("/alloc", json!({})),
        ] {
            assert!(matches!(edited(pointer, value)[..], [Lockout::Safe(_)]), "{pointer}");
        }
    }
}
