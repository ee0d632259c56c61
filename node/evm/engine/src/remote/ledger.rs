//! The pool's view of a chain that an external Ethereum client executes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use alloy_consensus::Header;
use alloy_primitives::{Address, U64};
use async_trait::async_trait;
use baton_messages::types::Tx;

use super::client::{CallError, Client};
use super::payload::ClientBlock;
use super::{RemoteHandle, accounts};
use crate::pool::{AccountState, Ledger, Reading};
use crate::rules::admission;
use crate::rules::pending::PendingTx;
use crate::rules::tx::Refusal;
use crate::rules::upcoming::Upcoming;

/// Maximum number of accounts that are cached for one block.
const MAX_CACHED_ACCOUNTS: usize = 16_384;

/// Reads the state after the last executed block from the client.
#[derive(Debug)]
pub struct ClientLedger {
    eth: Client,
    shared: RemoteHandle,
    /// Everything that has been read about the last executed block.
    cache: RefCell<Option<Reading>>,
}

impl ClientLedger {
    /// Creates a ledger that uses the client's Ethereum JSON-RPC.
    #[must_use]
    pub const fn new(eth: Client, shared: RemoteHandle) -> Self {
        Self { eth, shared, cache: RefCell::new(None) }
    }

    async fn fetch(&self, addresses: &BTreeSet<Address>) -> Result<Reading, CallError> {
        let block = *self.shared.head.borrow();
        let cached = self.cache.borrow().as_ref().filter(|cache| cache.header.number == block).map(|cache| {
            let accounts =
                addresses.iter().filter_map(|address| Some((*address, *cache.accounts.get(address)?)));
            Reading {
                header: Arc::clone(&cache.header),
                base_fee: cache.base_fee,
                gas_limit: cache.gas_limit,
                accounts: accounts.collect(),
            }
        });
        let mut reading = match cached {
            Some(reading) => reading,
            None => {
                let head: ClientBlock =
                    self.eth.call("eth_getBlockByNumber", (U64::from(block), false)).await?;
                let base_fee = accounts::next_base_fee(&self.eth).await?;
                Reading {
                    gas_limit: head.header.gas_limit,
                    header: Arc::new(head.header),
                    base_fee,
                    accounts: [].into(),
                }
            }
        };
        let missing =
            addresses.iter().filter(|address| !reading.accounts.contains_key(*address)).copied().collect();
        for (address, account) in accounts::read(&self.eth, &missing, block).await? {
            let state = AccountState {
                block,
                nonce: account.nonce,
                balance: account.balance,
                contract: None,
                is_delegated: false,
            };
            reading.accounts.insert(address, state);
        }
        match &mut *self.cache.borrow_mut() {
            Some(cache) if cache.header.number == block && cache.accounts.len() < MAX_CACHED_ACCOUNTS => {
                cache.accounts.extend(&reading.accounts);
            }
            cache => *cache = Some(reading.clone()),
        }
        Ok(reading)
    }
}

#[async_trait(?Send)]
impl Ledger for ClientLedger {
    fn decode(&self, txs: &[&Tx]) -> Vec<Result<PendingTx, Refusal>> {
        admission::read_all(&self.shared.senders, txs)
    }

    /// Applies the rules of `head`, as the client's own estimates do.
    fn check(&self, head: &Header, tx: &PendingTx) -> Result<(), Refusal> {
        let Some(chain) = self.shared.chain.borrow().clone() else { return Ok(()) };
        Upcoming::at(self.shared.senders.rules(), &chain, head, head.timestamp).check(tx)
    }

    async fn read(&self, addresses: &BTreeSet<Address>) -> Result<Reading, String> {
        if self.shared.chain.borrow().is_none() {
            return Err("the engine has not answered yet".to_owned());
        }
        self.fetch(addresses).await.map_err(|error| error.to_string())
    }

    /// Lists nothing, because the client has no cheap way to report changed accounts.
    fn changed(&self, _: u64, _: u64) -> Option<Vec<Address>> {
        Some(Vec::new())
    }

    fn is_external(&self) -> bool {
        true
    }
}
