//! The list of senders: the accounts that may sign for the chain, or those that may not.
//!
//! `senderList` holds the first entries. The precompile's storage holds only the differences from it, in the layout of
//! the deployers' precompile. See `docs/adr/0104-answer-to-an-exploit.md`.

use std::fmt;
use std::sync::Arc;

use alloy_consensus::Transaction;
use alloy_primitives::{Address, Bytes, U256, address, keccak256};
use alloy_sol_types::{SolCall, sol};
use revm::context_interface::transaction::AuthorizationTr;

use super::deployers::{Listed, member_slot};
use super::envelope::Sent;
use super::runnable::Runnable;
use super::tx::Refusal;

/// The address of the precompile.
pub const PRECOMPILE: Address = address!("0x000000000000000000000000000000000000ba71");

/// Maximum number of authorizations in a new transaction. Each authority is recovered before anyone pays for it.
const MAX_AUTHORIZATIONS: usize = 64;

sol! {
    /// The functions and events of the precompile.
    interface ISenderList {
        event Listed(address indexed account);
        event Unlisted(address indexed account);

        function add(address account) external;
        function remove(address account) external;
        function isListed(address account) external view returns (bool);
        function maySend(address account) external view returns (bool);
        function isAllowList() external view returns (bool);
        function admin() external view returns (address);
    }
}

/// The meaning of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Only listed accounts may send.
    Allow,
    /// Listed accounts may not send.
    Deny,
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Allow => "allow",
            Self::Deny => "deny",
        })
    }
}

/// The rules of the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SenderList {
    pub(crate) mode: Mode,
    pub(crate) admin: Address,
    /// The entries of the genesis, in ascending order.
    pub(crate) initial: Arc<[Address]>,
}

impl SenderList {
    /// Returns the value of the rule that nodes compare. It must never change.
    pub(crate) fn text(&self) -> String {
        let bytes: Vec<u8> = self.initial.iter().flat_map(|address| address.into_array()).collect();
        format!("{}/admin {:#x}/hash {:#x}", self.mode, self.admin, keccak256(bytes))
    }

    /// Returns the slot and the value that list `account`, or not.
    pub(crate) fn entry(&self, account: Address, is_listed: bool) -> (U256, U256) {
        (member_slot(account), Listed::new(&self.initial).entry(account, is_listed))
    }

    /// Returns whether `account` is listed. `read` reads a slot of the precompile.
    pub(crate) fn is_listed<E>(
        &self,
        account: Address,
        read: impl FnOnce(U256) -> Result<U256, E>,
    ) -> Result<bool, E> {
        Ok(Listed::new(&self.initial).is_member(account, read(member_slot(account))?))
    }

    /// Returns whether `account` may sign. The admin always may, so that no entry locks it out.
    pub(crate) fn may_send<E>(
        &self,
        account: Address,
        read: impl FnOnce(U256) -> Result<U256, E>,
    ) -> Result<bool, E> {
        Ok(account == self.admin || self.is_listed(account, read)? == (self.mode == Mode::Allow))
    }

    /// Returns the refusal for the first of `accounts` that may not sign.
    pub(crate) fn refusal<E>(
        &self,
        accounts: impl Iterator<Item = Address>,
        mut read: impl FnMut(U256) -> Result<U256, E>,
    ) -> Result<Option<Refusal>, E> {
        for account in accounts {
            if !self.may_send(account, &mut read)? {
                return Ok(Some(Refusal::Other(format!(
                    "sender not allowed: address {account} is barred by the chain's list of senders"
                ))));
            }
        }
        Ok(None)
    }
}

/// Iterates over the accounts that have signed a part of `tx`: its sender, its sponsor, and the authorities of EIP-7702.
/// With a new delegation, a barred account could act through any other sender.
pub fn signers(tx: &Sent) -> impl Iterator<Item = Address> + '_ {
    let sponsor = tx.inner().batch().and_then(|batch| batch.sponsor().ok().flatten());
    // The EVM's own recovery decides which authorizations are valid. It runs only once the iterator gets here.
    let recovered = tx.authorization_list().into_iter().flat_map(|_| Runnable::of(tx).env.authorization_list);
    let authorities = recovered.filter_map(|authorization| authorization.authority());
    std::iter::once(tx.signer()).chain(sponsor).chain(authorities)
}

/// Checks that a new transaction has few enough [`signers`] to look each of them up.
///
/// # Errors
///
/// Returns an error if it has too many authorizations.
pub fn check_authorizations(tx: &Sent) -> Result<(), Refusal> {
    if tx.authorization_list().is_some_and(|list| list.len() > MAX_AUTHORIZATIONS) {
        return Err(Refusal::Other(format!(
            "too many authorizations: a chain with a list of senders accepts {MAX_AUTHORIZATIONS} per transaction"
        )));
    }
    Ok(())
}

/// Returns the call that lists `account`.
#[must_use]
pub fn add(account: Address) -> Bytes {
    ISenderList::addCall { account }.abi_encode().into()
}

/// Returns the call that takes `account` off the list.
#[must_use]
pub fn remove(account: Address) -> Bytes {
    ISenderList::removeCall { account }.abi_encode().into()
}

/// Returns the call that reads whether `account` is listed.
#[must_use]
pub fn is_listed(account: Address) -> Bytes {
    ISenderList::isListedCall { account }.abi_encode().into()
}

/// Returns the call that reads whether `account` may send.
#[must_use]
pub fn may_send(account: Address) -> Bytes {
    ISenderList::maySendCall { account }.abi_encode().into()
}

/// Returns the call that reads whether the mode is [`Mode::Allow`].
#[must_use]
#[cfg(test)]
pub(crate) fn is_allow_list() -> Bytes {
    ISenderList::isAllowListCall {}.abi_encode().into()
}

/// Returns the call that reads the admin.
#[must_use]
pub fn admin() -> Bytes {
    ISenderList::adminCall {}.abi_encode().into()
}
