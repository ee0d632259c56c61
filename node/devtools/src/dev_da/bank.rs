//! The accounts of the dev DA server. Every address starts with the same balance, and a restart restores it.

use std::collections::BTreeMap;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::Hash;
use baton_ports::da::json::SubmitOptions;
use serde_json::json;

use super::frame::StoredBlob;
use super::rpc::RpcError;

/// The account that pays if a submission names no address.
pub(crate) const DEFAULT_ACCOUNT: &str = "";
const MAX_ACCOUNTS: usize = 65_536;

pub(crate) struct Bank {
    initial_utia: u64,
    /// Balances of the accounts that have paid, by the hash of their address.
    balances: Mutex<BTreeMap<Hash, u64>>,
}

impl Bank {
    pub(crate) fn new(initial_utia: u64) -> Self {
        Self { initial_utia, balances: Mutex::default() }
    }

    /// Returns an account's balance in the JSON format of celestia-node.
    pub(crate) fn balance_json(&self, address: &str) -> String {
        let utia = self.lock().get(&Hash::of(address.as_bytes())).copied().unwrap_or(self.initial_utia);
        json!({ "denom": "utia", "amount": utia.to_string() }).to_string()
    }

    /// Takes Celestia's fee for a submission from the fee granter, or else from the signer.
    pub(crate) fn charge(&self, options: &SubmitOptions, blobs: &[StoredBlob]) -> Result<(), RpcError> {
        let fee = options.pricing().fee(blobs.iter().map(|blob| blob.data.len()));
        let SubmitOptions { fee_granter_address: granter, signer_address: signer, .. } = options;
        let payer = Hash::of(if granter.is_empty() { signer } else { granter }.as_bytes());
        let mut balances = self.lock();
        if balances.len() >= MAX_ACCOUNTS && !balances.contains_key(&payer) {
            return Err(RpcError::application(format!(
                "account for signer not found: the limit is {MAX_ACCOUNTS} accounts"
            )));
        }
        let balance = balances.entry(payer).or_insert(self.initial_utia);
        *balance = balance.checked_sub(fee).ok_or_else(|| {
            RpcError::application(format!(
                "spendable balance {balance}utia is smaller than {fee}utia: insufficient funds"
            ))
        })?;
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Hash, u64>> {
        self.balances.lock()
    }
}
