//! The state of ev-reth's deploy permissions, which `deployAllowlistAdmin` switches on.
//!
//! `deployAllowlist` is the first set of deployers. The precompile's storage holds only the differences from it:
//!
//! | slot | value |
//! | --- | --- |
//! | [`disabled_slot`] | 1 while every sender may deploy |
//! | [`count_slot`] | the number of deployers plus one; 0 until the first change |
//! | [`member_slot`] | 0: as in the genesis; [`ADDED`]; [`REMOVED`] |

use alloy_primitives::{Address, U256, address, keccak256};

/// The address of the precompile.
pub(crate) const PRECOMPILE: Address = address!("0x000000000000000000000000000000000000F102");

/// The entry of a deployer that the genesis does not list.
const ADDED: U256 = U256::ONE;

/// The entry of a listed address that is no longer a deployer.
const REMOVED: U256 = U256::from_limbs([2, 0, 0, 0]);

pub(crate) fn disabled_slot() -> U256 {
    keccak256("ev-reth.deploy-permissions.disabled.v1").into()
}

pub(crate) fn count_slot() -> U256 {
    keccak256("ev-reth.deploy-permissions.count.v1").into()
}

pub(crate) fn member_slot(account: Address) -> U256 {
    let domain = keccak256("ev-reth.deploy-permissions.member.v1");
    keccak256([domain.0, account.into_word().0].concat()).into()
}

/// The entries of the genesis, in ascending order: deployers, or those of the list of senders.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listed<'a>(&'a [Address]);

impl<'a> Listed<'a> {
    pub(crate) const fn new(sorted: &'a [Address]) -> Self {
        Self(sorted)
    }

    pub(crate) const fn count(self) -> usize {
        self.0.len()
    }

    fn contains(self, account: Address) -> bool {
        self.0.binary_search(&account).is_ok()
    }

    /// Returns whether `account` is a member if its slot holds `entry`.
    pub(crate) fn is_member(self, account: Address, entry: U256) -> bool {
        entry == ADDED || (entry != REMOVED && self.contains(account))
    }

    /// Returns the entry that makes `account` a member, or not.
    pub(crate) fn entry(self, account: Address, is_member: bool) -> U256 {
        match (self.contains(account), is_member) {
            (false, true) => ADDED,
            (true, false) => REMOVED,
            (false, false) | (true, true) => U256::ZERO,
        }
    }

    /// Returns whether a transaction of `sender` may create a contract.
    ///
    /// # Errors
    ///
    /// Returns the error of `read`, which reads a slot of the precompile.
    pub(crate) fn may_deploy<E>(
        self,
        sender: Address,
        mut read: impl FnMut(U256) -> Result<U256, E>,
    ) -> Result<bool, E> {
        Ok(!read(disabled_slot())?.is_zero() || self.is_member(sender, read(member_slot(sender))?))
    }
}
