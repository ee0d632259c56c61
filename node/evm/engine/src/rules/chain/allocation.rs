//! Releases the accounts of a large genesis, which a node needs only to write block 0.

use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_genesis::{Genesis, GenesisAccount};
use alloy_primitives::{Address, B256, keccak256};
use baton_messages::text::decode;
use serde::{Deserialize, Serialize};

use super::{Chain, Reading};
use crate::rules::proposer;

/// Number of accounts, slots and 100-byte pieces of code from which a genesis is large. Each takes a few hundred
/// bytes of memory.
const LARGE_ENTRIES: usize = 10_000;

/// The accounts whose initial code or storage the engine reads at any height.
const SYSTEM_ACCOUNTS: [Address; 2] = [HISTORY_STORAGE_ADDRESS, proposer::PRECOMPILE];

/// The remains of released accounts. The lists are sorted by address.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Released {
    file: PathBuf,
    /// The nonces that are not zero.
    nonces: Box<[(Address, u64)]>,
    code_hashes: Box<[(Address, B256)]>,
}

/// A chain whose accounts are released.
#[derive(Serialize, Deserialize)]
struct Outline {
    genesis: Genesis,
    fingerprint: B256,
    released: Arc<Released>,
}

fn find<T: Copy>(list: &[(Address, T)], address: Address) -> Option<T> {
    list.binary_search_by_key(&address, |(address, _)| *address).ok().map(|index| list[index].1)
}

fn entries(account: &GenesisAccount) -> usize {
    let slots = account.storage.as_ref().map_or(0, |storage| storage.len());
    1 + slots + account.code.as_ref().map_or(0, |code| code.len() / 100)
}

impl Chain {
    /// Returns whether the initial state is too large for one batch.
    #[must_use]
    pub fn has_large_state(&self) -> bool {
        self.genesis.alloc.values().map(entries).sum::<usize>() >= LARGE_ENTRIES
    }

    /// Removes the accounts of a large genesis from [`Chain::genesis`], except for system contracts. The engine reads
    /// them from `file` again if it has to write block 0.
    #[must_use]
    pub fn release_accounts(mut self, file: &Path) -> Self {
        if self.released.is_some() || !self.has_large_state() {
            return self;
        }
        let mut all = std::mem::take(&mut self.genesis.alloc);
        let nonces = all.iter().filter_map(|(address, account)| {
            account.nonce.filter(|nonce| *nonce > 0).map(|nonce| (*address, nonce))
        });
        let code_hashes = all
            .iter()
            .filter_map(|(address, account)| Some((*address, keccak256(account.non_empty_code()?))));
        let released =
            Released { file: file.to_owned(), nonces: nonces.collect(), code_hashes: code_hashes.collect() };
        self.released = Some(Arc::new(released));
        self.genesis.alloc = SYSTEM_ACCOUNTS.iter().filter_map(|address| all.remove_entry(address)).collect();
        self
    }

    /// Encodes a chain whose accounts are released, so that a cache can spare the reading of its large file.
    #[must_use]
    pub fn outline(&self) -> Option<Vec<u8>> {
        let released = self.released.clone()?;
        serde_json::to_vec(&Outline {
            genesis: self.genesis.clone(),
            fingerprint: self.fingerprint,
            released,
        })
        .ok()
    }

    /// Decodes an [outline](Self::outline) of the same version. Returns `None` if it is damaged.
    #[must_use]
    pub fn from_outline(bytes: &[u8]) -> Option<Self> {
        let Outline { genesis, fingerprint, released } = serde_json::from_slice(bytes).ok()?;
        Some(Self { fingerprint, released: Some(released), ..Self::new(genesis).ok()? })
    }

    /// Returns this chain with all its accounts, or the reason why its file does not provide them.
    pub(crate) fn with_accounts(&self) -> Result<Cow<'_, Self>, String> {
        let Some(released) = &self.released else { return Ok(Cow::Borrowed(self)) };
        let failed = |why: &dyn std::fmt::Display| format!("{}: {why}", released.file.display());
        let bytes = std::fs::read(&released.file).map_err(|error| failed(&error))?;
        let text = decode(&bytes).map_err(|error| failed(&error))?;
        let read = Reading::for_existing_chain(&text).map_err(|error| failed(&error))?.chain;
        if read.fingerprint != self.fingerprint {
            return Err(failed(&"the accounts or block 0 have changed since the start: restore the file"));
        }
        // The file may have received another schedule, which applies only after a restart.
        let mut chain = Self { released: None, ..self.clone() };
        chain.genesis.alloc = read.genesis.alloc;
        Ok(Cow::Owned(chain))
    }

    /// Returns an account's nonce in block 0.
    #[must_use]
    pub fn first_nonce(&self, address: Address) -> u64 {
        let nonce = match &self.released {
            Some(released) => find(&released.nonces, address),
            None => self.genesis.alloc.get(&address).and_then(|account| account.nonce),
        };
        nonce.unwrap_or(0)
    }

    /// Returns the hash of an account's code in block 0, if it has code.
    #[must_use]
    pub fn first_code_hash(&self, address: Address) -> Option<B256> {
        match &self.released {
            Some(released) => find(&released.code_hashes, address),
            None => self.genesis.alloc.get(&address)?.non_empty_code().map(keccak256),
        }
    }
}
