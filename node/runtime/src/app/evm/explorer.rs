//! Explorer pages for an Ethereum chain: blocks, transactions, accounts, calls and logs.
//!
//! The data comes from in-process calls to the node's own JSON-RPC API. If a call fails, the sheet shows the error
//! in place of the value.

mod abi;
mod account;
mod answers;
mod block;
mod cache;
mod calls;
mod cells;
mod logs;
mod pending;
mod tokens;
mod transaction;

use alloy_primitives::{Address, B256};
use baton_eth_rpc::error::RpcError;
use baton_eth_rpc::{Api, SharedVisibility};
use baton_messages::chain::Block;
use baton_messages::types::{Hash, Height, Tx};
use baton_storage::Reader;
use baton_web::explorer::{Explorer, Located, Part, Sheet, Wallet};
use futures::FutureExt;
use futures::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::account::Cursor;
use self::answers::Header;
use self::cache::Cache;
use self::cells::{Unit, unreadable};
use self::tokens::Token;
use crate::config::{Settings, table};

/// The chain's id, URL and coin, as users know them, and the visibility of its pool.
pub(super) struct Network {
    wallet: Option<Wallet>,
    coin: Unit,
    visibility: SharedVisibility,
    /// The first block and the mode of the chain's list of senders.
    pub(super) sender_list: Option<(u64, String)>,
}

impl Network {
    pub(super) fn of(chain_id: u64, settings: &Settings, visibility: SharedVisibility) -> Self {
        let (url, symbol) =
            (settings.non_empty(table::ETH_PUBLIC_URL), settings.value(table::ETH_COIN_SYMBOL));
        let port = settings.value(table::ETH_ADDRESS).rsplit(':').next().and_then(|port| port.parse().ok());
        let (coin, chain_id) = (Unit::coin(&symbol), format!("{chain_id:#x}"));
        let wallet = (url.is_some() || port.is_some()).then_some(Wallet { chain_id, symbol, url, port });
        Self { wallet, coin, visibility, sender_list: None }
    }
}

/// The explorer for this node's Ethereum chain.
pub(super) struct Accounts {
    api: Api,
    reader: Reader,
    network: Network,
    tokens: Cache<Address, Token>,
    /// Reasons of failed transactions, by block hash and transaction hash.
    reasons: Cache<(B256, B256), String>,
}

impl Accounts {
    pub(super) fn new(api: Api, reader: Reader, network: Network) -> Self {
        let api = api.with_visibility(network.visibility.clone());
        Self { api, reader, network, tokens: Cache::new(), reasons: Cache::new() }
    }

    /// Calls a JSON-RPC method.
    async fn query<T: DeserializeOwned>(&self, method: &str, params: Value) -> Result<T, RpcError> {
        let result = self.api.answer(method, params).await?;
        serde_json::from_value(result).map_err(|error| RpcError::internal(&error))
    }

    /// Returns the path of the block or transaction with this Ethereum hash.
    async fn path_of(&self, hash: B256) -> Option<String> {
        if let Ok(Some(Header { number, .. })) = self.query("eth_getHeaderByHash", json!([hash])).await {
            return Some(format!("block/{number}"));
        }
        self.lookup(hash).await.ok()?.map(|_| format!("tx/{hash}"))
    }

    /// Returns the sheet at a path, or `None` if the path is malformed.
    async fn sheet_at(&self, words: &[&str]) -> Option<Result<Option<Sheet>, RpcError>> {
        Some(match *words {
            ["account" | "address" | "token", address, ref cursor @ ..] => {
                self.account(address.parse().ok()?, Cursor::parse(cursor)?).await.map(Some)
            }
            ["calls", hash] => self.calls(hash.parse().ok()?).await,
            ["input", hash, index] => self.whole_input(hash.parse().ok()?, index.parse().ok()?).await,
            ["logs", hash, from] => self.further_logs(hash.parse().ok()?, from.parse().ok()?).await,
            ["log", hash, index] => self.whole_log(hash.parse().ok()?, index.parse().ok()?).await,
            ["pending", hash] => {
                let go = format!("tx/{}", hash.parse::<B256>().ok()?);
                Ok(Some(Sheet { go: Some(go), ..Sheet::default() }))
            }
            _ => return None,
        })
    }
}

impl Explorer for Accounts {
    fn block<'a>(&'a self, block: &'a Block, from: usize) -> BoxFuture<'a, Option<Part>> {
        self.block_part(block, from).map(|part| part.unwrap_or_else(|error| Some(unread(&error)))).boxed()
    }

    fn tx<'a>(&'a self, height: Option<Height>, tx: &'a Tx) -> BoxFuture<'a, Part> {
        self.tx_part(height, tx).map(|part| part.unwrap_or_else(|error| unread(&error))).boxed()
    }

    fn locate(&self, hash: Hash) -> BoxFuture<'_, Option<Located>> {
        let failed = |error: RpcError| Some(Located::Elsewhere(retried(&error)));
        self.lookup(B256::new(hash.0)).map(move |located| located.unwrap_or_else(failed)).boxed()
    }

    fn find<'a>(&'a self, text: &'a str) -> BoxFuture<'a, Option<String>> {
        async move {
            match text.parse::<Address>() {
                Ok(address) => Some(format!("account/{address}")),
                Err(_) => self.path_of(text.parse().ok()?).await,
            }
        }
        .boxed()
    }

    fn sheet<'a>(&'a self, path: &'a [Vec<u8>]) -> BoxFuture<'a, Option<Sheet>> {
        async move {
            let words: Option<Vec<&str>> = path.iter().map(|part| std::str::from_utf8(part).ok()).collect();
            self.sheet_at(&words?).await?.unwrap_or_else(|error| Some(retried(&error)))
        }
        .boxed()
    }

    fn wallet(&self) -> Option<Wallet> {
        self.network.wallet.clone()
    }

    fn sender_list(&self) -> Option<(u64, String)> {
        self.network.sender_list.clone()
    }
}

/// Returns the part that reports a failed query.
fn unread(error: &RpcError) -> Part {
    Part { fields: vec![("Error".to_owned(), unreadable(error))], tables: vec![] }
}

/// Returns the sheet that reports a failed query. The page requests it again only if the node is briefly
/// unavailable, because other failures can be expensive to repeat.
fn retried(error: &RpcError) -> Sheet {
    let live = error.code == RpcError::unavailable("").code;
    Sheet { title: "Not available".to_owned(), live, fields: unread(error).fields, ..Sheet::default() }
}
