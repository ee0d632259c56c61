//! Reads accounts and the base fee from the Ethereum client.

use std::collections::{BTreeSet, HashMap};

use alloy_primitives::{Address, Bytes, U64, U256, hex, keccak256};
use serde::Deserialize;

use super::client::{CallError, Client};
use crate::state::tables::Account;

/// Code prefix of an EIP-7702 delegation. An account with such code is still controlled by its key.
const DELEGATED: [u8; 3] = hex!("ef0100");

/// A sender's account as it is before the block whose transactions are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sender {
    /// Nonce, balance and code hash.
    pub account: Account,
    /// Whether the account has an EIP-7702 delegation, which lets contract code spend its balance.
    pub is_delegated: bool,
}

impl Sender {
    /// Returns whether the account is a contract, which cannot send transactions.
    #[must_use]
    pub(crate) fn is_contract(&self) -> bool {
        self.account.code_hash != Account::EMPTY.code_hash && !self.is_delegated
    }
}

/// Reads the nonces and balances of accounts after block `number`.
///
/// # Errors
///
/// Returns an error if a request fails.
pub(crate) async fn read(
    eth: &Client,
    addresses: &BTreeSet<Address>,
    number: u64,
) -> Result<HashMap<Address, Account>, CallError> {
    let params: Vec<_> = addresses.iter().map(|address| (address, U64::from(number))).collect();
    let nonces: Vec<U64> = eth.call_each("eth_getTransactionCount", &params).await?;
    let balances: Vec<U256> = eth.call_each("eth_getBalance", &params).await?;
    let accounts = nonces.iter().zip(balances);
    let accounts = accounts.map(|(nonce, balance)| Account { nonce: nonce.to(), balance, ..Account::EMPTY });
    Ok(addresses.iter().copied().zip(accounts).collect())
}

/// Like `read`, but also reads each account's code.
///
/// # Errors
///
/// Returns an error if a request fails.
pub(crate) async fn read_with_code(
    eth: &Client,
    addresses: &BTreeSet<Address>,
    number: u64,
) -> Result<HashMap<Address, Sender>, CallError> {
    let accounts = read(eth, addresses, number).await?;
    let params: Vec<_> = addresses.iter().map(|address| (address, U64::from(number))).collect();
    let codes: Vec<Bytes> = eth.call_each("eth_getCode", &params).await?;
    let senders = addresses.iter().zip(codes).map(|(address, code)| {
        let account = accounts.get(address).copied().unwrap_or(Account::EMPTY);
        let account =
            if code.is_empty() { account } else { Account { code_hash: keccak256(&code), ..account } };
        (*address, Sender { account, is_delegated: code.starts_with(&DELEGATED) })
    });
    Ok(senders.collect())
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FeeHistory {
    base_fee_per_gas: Vec<U256>,
}

/// Returns the base fee of the next block, as computed by the client.
///
/// # Errors
///
/// Returns an error if the request fails.
pub(crate) async fn next_base_fee(eth: &Client) -> Result<u64, CallError> {
    let history: FeeHistory = eth.call("eth_feeHistory", (U64::from(1), "latest", [(); 0])).await?;
    Ok(history.base_fee_per_gas.last().map_or(0, U256::saturating_to))
}
