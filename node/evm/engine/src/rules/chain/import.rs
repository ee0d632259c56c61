//! Reads accounts for a new genesis from another file.

use std::collections::BTreeMap;

use alloy_genesis::GenesisAccount;
use alloy_primitives::Address;

use super::json::Field;
use super::{GenesisError, file};

/// The accounts in a file.
#[derive(Clone, Debug)]
pub struct ImportedAccounts {
    pub accounts: BTreeMap<Address, GenesisAccount>,
    /// The paths of the fields that were ignored within the accounts.
    pub ignored: Vec<String>,
}

impl ImportedAccounts {
    /// Reads the `alloc` of a genesis file, the `accounts` of a state dump, or a file that is such an object itself.
    /// Private keys are left out.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is not JSON, or an address or account is malformed.
    pub fn read(text: &str) -> Result<Self, GenesisError> {
        let (mut root, mut ignored) = (Field::root(text.trim_start_matches('\u{feff}'))?, vec![]);
        let nested = match root.any_case("alloc", Field::object)? {
            Some(alloc) => Some(alloc),
            None => root.any_case("accounts", Field::object)?,
        };
        let mut accounts = file::accounts_in(&nested.unwrap_or(root), &mut ignored)?;
        accounts.values_mut().for_each(|account| account.private_key = None);
        Ok(Self { accounts, ignored })
    }
}
