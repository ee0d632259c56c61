//! Reads accounts for a new genesis from another file.

use std::collections::BTreeMap;

use alloy_genesis::GenesisAccount;
use alloy_primitives::{Address, B256};
use alloy_trie::TrieAccount;
use alloy_trie::root::state_root_unhashed;

use super::json::{self, Field, Object};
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
    /// Returns an error if the file is not JSON, an address or account is malformed, or an account lacks the storage or
    /// code that its hashes announce.
    pub(crate) fn read(text: &str) -> Result<Self, GenesisError> {
        let (mut root, mut ignored) = (Field::root(text)?, vec![]);
        let nested = match root.any_case("alloc", Field::object)? {
            Some(alloc) => Some(alloc),
            None => root.any_case("accounts", Field::object)?,
        };
        let entries = nested.unwrap_or(root);
        let mut accounts = file::accounts_in(&entries, &mut ignored)?;
        check_hashes(&entries, &accounts)?;
        ignored.retain(|path| !path.ends_with(".root") && !path.ends_with(".codeHash"));
        accounts.values_mut().for_each(|account| account.private_key = None);
        Ok(Self { accounts, ignored })
    }
}

/// Compares each account with the hashes that a dump of geth states for it.
fn check_hashes(
    entries: &Object<'_>,
    accounts: &BTreeMap<Address, GenesisAccount>,
) -> Result<(), GenesisError> {
    for (key, field) in entries.fields() {
        let Some(account) = json::fixed(key).and_then(|key| accounts.get(&Address(key))) else { continue };
        let (mut fields, hashed) = (field.object()?, TrieAccount::from(account.clone()));
        for (name, part, hash) in
            [("root", "storage", hashed.storage_root), ("codeHash", "code", hashed.code_hash)]
        {
            if fields.any_case(name, Field::fixed::<32>)?.is_some_and(|stated| stated != hash) {
                return Err(field.invalid(format!(
                    "the dump is incomplete: the {part} does not match \"{name}\". Dump the state with code, storage \
                     and preimages, or remove \"{name}\" if you changed the account"
                )));
            }
        }
    }
    Ok(())
}

/// The accounts of state dumps, by the state root that their files name. A dump can have several pages.
#[derive(Debug, Default)]
pub struct Dumps(BTreeMap<B256, BTreeMap<Address, TrieAccount>>);

impl Dumps {
    /// Like `ImportedAccounts::read`, and records the accounts for [`Dumps::check`].
    ///
    /// # Errors
    ///
    /// Also returns an error for a page without a state root, because nothing could show that its dump is complete.
    pub fn read(&mut self, text: &str) -> Result<ImportedAccounts, GenesisError> {
        let imported = ImportedAccounts::read(text)?;
        let mut file = Field::root(text)?;
        if let Some(root) = file.any_case("root", Field::fixed::<32>)? {
            let hashed = imported
                .accounts
                .iter()
                .map(|(address, account)| (*address, TrieAccount::from(account.clone())));
            self.0.entry(root).or_default().extend(hashed);
        } else {
            let rule = "the dump is incomplete: it has further pages. Remove the field to import only a part";
            file.any_case("next", |next| Err::<(), _>(next.invalid(rule)))?;
        }
        Ok(imported)
    }

    /// Checks that the pages of each dump add up to its state root.
    ///
    /// # Errors
    ///
    /// Returns an error if an account is missing or was changed.
    pub fn check(self) -> Result<(), GenesisError> {
        for (root, accounts) in self.0 {
            if state_root_unhashed(accounts) != root {
                let rule = format!(
                    "the dump is incomplete: its accounts do not have the state root {root}. Import every page, or \
                     remove the file's \"root\" and \"next\" to import only a part"
                );
                return Err(GenesisError::Invalid { field: "root".to_owned(), rule });
            }
        }
        Ok(())
    }
}
