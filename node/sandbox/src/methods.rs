//! The methods with which tests drive anvil, under anvil's names and aliases. They run one at a time.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256, U64, U256};
use alloy_rpc_types_eth::TransactionRequest;
use baton_eth_rpc::error::RpcError;
use baton_eth_rpc::{Api, Extension, Number, Params};
use baton_evm_engine::embedded::Field;
use baton_evm_engine::rules::genesis::dev_accounts;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use uuid::Uuid;

use crate::miner::{Miner, Mining};
use crate::{Origin, sending};

/// Maximum number of blocks that one request mines.
const MAX_BLOCKS: u64 = 100_000;

const MAX_IMPERSONATED: usize = 100_000;

/// The longest interval of mining, in seconds.
const MAX_INTERVAL: u64 = 365 * 86_400;

/// The parameter of `evm_mine`.
#[derive(Deserialize)]
#[serde(untagged)]
enum MineOptions {
    Timestamp(Number),
    Fields { timestamp: Option<Number>, blocks: Option<Number> },
}

pub(crate) struct Methods {
    /// The server without these methods.
    api: Api,
    pub(crate) miner: Arc<Mutex<Miner>>,
    pub(crate) origin: Origin,
    /// Tools discard their records of deployments when this changes.
    instance: B256,
}

impl Extension for Methods {
    fn serves(&self, method: &str) -> bool {
        matches!(method.split_once('_'), Some(("anvil" | "evm" | "hardhat", _)))
            || method.starts_with("eth_send")
            || method == "eth_accounts"
    }

    fn call<'a>(&'a self, method: &'a str, mut params: Params) -> BoxFuture<'a, Result<Value, RpcError>> {
        async move {
            let miner = &mut *self.miner.lock().await;
            let result = self.answer(miner, method, &mut params).await;
            self.api.forget_pending_block();
            result
        }
        .boxed()
    }
}

impl Methods {
    pub(crate) fn new(api: Api, miner: Miner, origin: Origin) -> Self {
        let instance = B256::left_padding_from(Uuid::new_v4().as_bytes());
        Self { api, miner: Arc::new(Mutex::new(miner)), origin, instance }
    }

    async fn answer(&self, miner: &mut Miner, method: &str, params: &mut Params) -> Result<Value, RpcError> {
        let number = |params: &mut Params| params.argument().map(|Number(number)| number);
        let optional =
            |params: &mut Params| Ok::<_, RpcError>(params.argument::<Option<Number>>()?.map(|n| n.0));
        // Clients choose the prefix by the node that they expect.
        let name = match method.split_once('_') {
            Some(("anvil" | "evm" | "hardhat", name)) if !name.contains('_') => name,
            _ => method,
        };
        Ok(match name {
            // Transactions
            "eth_accounts" => {
                let funded = dev_accounts().into_iter().map(|fund| fund.address);
                let impersonated = miner.impersonated.iter().copied().filter(|address| !is_funded(*address));
                json!(funded.chain(impersonated).collect::<Vec<_>>())
            }
            "eth_sendRawTransaction" => {
                let raw = params.argument()?;
                params.end()?;
                json!(miner.submit(sending::signed(miner.blocks.handle(), raw)?)?)
            }
            "eth_sendRawTransactionSync" => {
                let hash = miner.submit(sending::signed(miner.blocks.handle(), params.argument()?)?)?;
                self.receipt(hash).await?
            }
            "eth_sendTransaction" => json!(self.send_as_known(miner, params.argument()?)?),
            "eth_sendTransactionSync" => self.receipt(self.send_as_known(miner, params.argument()?)?).await?,
            "eth_sendUnsignedTransaction" => {
                let request: TransactionRequest = params.argument()?;
                let sender = request.from.ok_or_else(|| RpcError::params("the transaction lacks `from`"))?;
                json!(self.send_as(miner, sender, request)?)
            }
            "impersonateAccount" if miner.impersonated.len() >= MAX_IMPERSONATED => {
                return Err(RpcError::limit(
                    "too many impersonated accounts: use anvil_autoImpersonateAccount",
                ));
            }
            "impersonateAccount" => nothing(miner.impersonated.insert(params.argument()?)),
            "stopImpersonatingAccount" => nothing(miner.impersonated.remove(&params.argument::<Address>()?)),
            "autoImpersonateAccount" => {
                miner.impersonates_all = params.argument()?;
                Value::Null
            }
            "dropTransaction" => {
                let hash: B256 = params.argument()?;
                json!(miner.drop_txs(|tx| tx.hash == hash)?.then_some(hash))
            }
            "dropAllTransactions" => nothing(miner.drop_txs(|_| true)?),

            // Snapshots
            "snapshot" => json!(U64::from(miner.snapshot()?)),
            "revert" => {
                let is_reverted = miner.revert(number(params)?)?;
                // This runs while the client handles the reply. After a failure, the engine's next call reports the error.
                let miner = Arc::clone(&self.miner);
                tokio::spawn(async move { miner.lock().await.blocks.finish_restore() });
                json!(is_reverted)
            }
            "reset" => {
                let forking = &params.argument::<Value>()?["forking"];
                if !forking["jsonRpcUrl"].is_null() || !forking["blockNumber"].is_null() {
                    return Err(RpcError::params(
                        "a sandbox keeps its source and its block: start another one",
                    ));
                }
                json!(miner.reset()?)
            }

            // Mining
            "mine" if method == "evm_mine" => {
                let (timestamp, blocks) = match params.argument()? {
                    Some(MineOptions::Timestamp(timestamp)) => (Some(timestamp), None),
                    Some(MineOptions::Fields { timestamp, blocks }) => (timestamp, blocks),
                    None => (None, None),
                };
                if let Some(Number(timestamp)) = timestamp {
                    miner.blocks.with_time(|time, _| time.set_next_block(timestamp))?;
                }
                mine(miner, blocks.map_or(1, |blocks| blocks.0), 0).await?;
                json!("0x0")
            }
            "mine" => {
                json!(mine(miner, optional(params)?.unwrap_or(1), optional(params)?.unwrap_or(0)).await?)
            }
            "getAutomine" => json!(miner.mining() == Mining::Automatic),
            "setAutomine" => {
                if params.argument()? {
                    miner.mining.send_replace(Mining::Automatic);
                } else if miner.mining() == Mining::Automatic {
                    miner.mining.send_replace(Mining::Manual);
                }
                json!(miner.mine_if_automatic()?)
            }
            "getIntervalMining" => match miner.mining() {
                Mining::Every(interval) => json!(interval.as_secs()),
                Mining::Automatic | Mining::Manual => Value::Null,
            },
            "setIntervalMining" => nothing(miner.mining.send_replace(match number(params)? {
                0 => Mining::Manual,
                seconds => Mining::Every(Duration::from_secs(seconds.min(MAX_INTERVAL))),
            })),

            // Time
            "increaseTime" => {
                json!(miner.blocks.with_time(|time, wall| time.increase(number(params)?, wall))?)
            }
            "setTime" => json!(miner.blocks.with_time(|time, wall| time.set(number(params)?, wall))?),
            "setNextBlockTimestamp" => {
                json!(miner.blocks.with_time(|time, _| time.set_next_block(number(params)?))?)
            }
            "setBlockTimestampInterval" => {
                let interval = number(params)?;
                nothing(miner.blocks.with_time(|time, _| time.interval.replace(interval)))
            }
            "removeBlockTimestampInterval" => {
                json!(miner.blocks.with_time(|time, _| time.interval.take().is_some()))
            }

            // State
            "setBalance" => json!(miner.overwrite(params.argument()?, Field::Balance(params.argument()?))?),
            "addBalance" => {
                let (address, added): (Address, U256) = (params.argument()?, params.argument()?);
                let balance = miner.blocks.ledger().balance(address);
                let balance = balance.ok_or_else(|| RpcError::server("cannot read the account"))?;
                json!(miner.overwrite(address, Field::Balance(balance.saturating_add(added)))?)
            }
            "setNonce" | "setAccountNonce" => {
                json!(miner.overwrite(params.argument()?, Field::Nonce(number(params)?))?)
            }
            "setCode" => json!(miner.overwrite(params.argument()?, Field::Code(params.argument()?))?),
            "setStorageAt" => {
                let (address, key, value): (_, _, B256) =
                    (params.argument()?, params.argument()?, params.argument()?);
                miner.overwrite(address, Field::Slot { key, value: value.into() })?;
                json!(true)
            }

            "metadata" => self.metadata(miner),
            _ => return Err(RpcError::no_method(method)),
        })
    }

    /// Sends in the name of a development account or an impersonated one.
    fn send_as_known(&self, miner: &mut Miner, request: TransactionRequest) -> Result<B256, RpcError> {
        let sender = request.from.unwrap_or_else(|| dev_accounts()[0].address);
        if !miner.impersonates_all && !miner.impersonated.contains(&sender) && !is_funded(sender) {
            return Err(RpcError::params(format!(
                "no signer for {sender}: call anvil_impersonateAccount first"
            )));
        }
        self.send_as(miner, sender, request)
    }

    fn send_as(
        &self,
        miner: &mut Miner,
        sender: Address,
        request: TransactionRequest,
    ) -> Result<B256, RpcError> {
        let handle = miner.blocks.handle().clone();
        miner.submit(sending::unsigned(&self.api, &handle, sender, request)?)
    }

    /// Returns a new transaction's receipt, or EIP-7966's error. No block could be mined during a wait.
    async fn receipt(&self, hash: B256) -> Result<Value, RpcError> {
        match self.api.answer("eth_getTransactionReceipt", json!([hash])).await? {
            Value::Null => Err(RpcError {
                data: Some(hash.to_string().into()),
                ..RpcError::new(4, "the transaction is in the pool, and waits for a block")
            }),
            receipt => Ok(receipt),
        }
    }

    fn metadata(&self, miner: &Miner) -> Value {
        let ((header, hash), origin) = (miner.blocks.newest(), self.origin);
        json!({
            "clientVersion": concat!("Baton/v", env!("CARGO_PKG_VERSION"), "/rust"),
            "chainId": miner.blocks.handle().chain().id(),
            "instanceId": self.instance,
            "latestBlockNumber": header.number,
            "latestBlockHash": hash,
            "forkedNetwork": { "chainId": origin.chain_id, "forkBlockNumber": origin.number, "forkBlockHash": origin.hash },
            "snapshots": {},
        })
    }
}

/// Mines `count` blocks, and moves the clock by `interval` seconds before each.
async fn mine(miner: &mut Miner, count: u64, interval: u64) -> Result<(), RpcError> {
    if count > MAX_BLOCKS {
        return Err(RpcError::limit(format!("a request mines at most {MAX_BLOCKS} blocks")));
    }
    for _ in 0..count {
        miner.blocks.with_time(|time, wall| time.increase(interval, wall))?;
        miner.mine()?;
        tokio::task::consume_budget().await;
    }
    Ok(())
}

fn is_funded(address: Address) -> bool {
    dev_accounts().iter().any(|fund| fund.address == address)
}

/// Returns the result of a method that has none.
fn nothing<T>(_: T) -> Value {
    Value::Null
}
