//! The strict mode: the rules and replies of celestia-node 0.31 on celestia-app 9.
//!
//! token -> permission -> admission to the mempool -> the next block -> reply. The methods `dev.*` cause what an
//! operator of Celestia meets: halts, full blocks, evictions, lost replies and pruning. Only the blocks survive a restart.

mod address;
pub(super) mod grpc;
mod mempool;
mod reads;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use axum::body::Bytes;
use axum::http::{HeaderMap, header};
use baton_messages::sync::{Mutex, MutexGuard};
use baton_ports::da::json::{BlobJson, SubmitOptions};
use serde_json::json;
use tokio::sync::oneshot;

use self::mempool::Mempool;
pub(super) use self::reads::event;
use super::rpc::{self, Request, RpcError};
use super::store::Store;
use super::{ServerState, methods, now};

const CHAIN_ID: &str = "private";
const MAX_REQUEST_BYTES: usize = 16 << 20;

/// The settings of the strict mode. Without any token, every request is allowed.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct StrictConfig {
    /// Behave like Celestia: check tokens, accounts and gas, and include blobs in the next block.
    #[arg(long)]
    pub strict: bool,

    /// A token that allows every method [default: no token is needed].
    #[arg(long, value_name = "TOKEN", requires = "strict")]
    pub write_token: Option<String>,

    /// A token that allows only reading.
    #[arg(long, value_name = "TOKEN", requires = "write_token")]
    pub read_token: Option<String>,

    /// The `x-token` of gRPC calls, which the listen address serves too [default: no token is needed].
    #[arg(long, value_name = "TOKEN", requires = "strict")]
    pub grpc_token: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Permission {
    Public,
    Read,
    Write,
}

impl Permission {
    pub(super) fn check(self, method: &str) -> Result<(), RpcError> {
        let (module, name) = method.split_once('.').unwrap_or_default();
        let writes = module == "dev" || methods::submits(method);
        let (needed, word) = if writes { (Self::Write, "write") } else { (Self::Read, "read") };
        if self < needed {
            return Err(RpcError::application(format!(
                "missing permission to invoke '{name:.64}' (need '{word}')"
            )));
        }
        Ok(())
    }
}

pub(super) struct Strict {
    config: StrictConfig,
    mempool: Mutex<Mempool>,
    is_halted: AtomicBool,
    /// The lowest height that has not been pruned.
    tail: AtomicU64,
}

/// The result of the part of a request that does not wait.
enum Step {
    Reply(String),
    AwaitInclusion(oneshot::Receiver<u64>),
    /// The request is repeated after the next block.
    AwaitBlock,
}

impl Strict {
    pub(super) fn new(config: StrictConfig, balance_utia: u64) -> Self {
        Self {
            config,
            mempool: Mutex::new(Mempool::new(balance_utia)),
            is_halted: false.into(),
            tail: 1.into(),
        }
    }

    /// Returns the permission of a request's token, or `None` for a foreign token.
    pub(super) fn permission(&self, headers: &HeaderMap) -> Option<Permission> {
        let Some(write) = &self.config.write_token else { return Some(Permission::Write) };
        let Some(value) = headers.get(header::AUTHORIZATION) else { return Some(Permission::Public) };
        match value.to_str().ok()?.strip_prefix("Bearer ")? {
            token if token == write => Some(Permission::Write),
            token => (self.config.read_token.as_deref() == Some(token)).then_some(Permission::Read),
        }
    }

    /// Makes a block from the mempool, unless the network is halted. Blocks on file I/O.
    pub(super) fn make_block(&self, store: &Store) -> io::Result<()> {
        let mut mempool = self.mempool();
        if self.is_halted.load(Ordering::SeqCst) {
            return Ok(());
        }
        mempool.recheck(store.height() + 1);
        mempool.make_block(|blobs| store.append(now(), blobs))
    }

    fn mempool(&self) -> MutexGuard<'_, Mempool> {
        self.mempool.lock()
    }

    fn step(&self, shared: &ServerState, request: &Request<'_>) -> Result<Step, RpcError> {
        let balance = |address: &str| {
            let utia = self.mempool().balance(address);
            json!({ "denom": "utia", "amount": utia.to_string() }).to_string()
        };
        Ok(Step::Reply(match request.method.as_str() {
            "blob.Submit" => {
                let (blobs, options): (Option<Vec<BlobJson>>, Option<SubmitOptions>) = request.params(2)?;
                let blobs = blobs.into_iter().flatten().map(|blob| methods::admit(blob, usize::MAX));
                let blobs =
                    blobs.collect::<Result<_, _>>().map_err(|error| unreadable(request, &error.message))?;
                let admitted = self.mempool().admit(blobs, &options.unwrap_or_default());
                return admitted.map(Step::AwaitInclusion).map_err(RpcError::application);
            }
            "state.AccountAddress" => request.no_params().map(|()| rpc::json(&address::DEFAULT))?,
            "state.Balance" => request.no_params().map(|()| balance(address::DEFAULT))?,
            "state.BalanceForAddress" => {
                let (address,): (String,) = request.params(1)?;
                address::check(&address).map_err(|cause| {
                    unreadable(
                        request,
                        &format!("address must be a valid account or validator address: {cause}"),
                    )
                })?;
                balance(&address)
            }
            "dev.Transactions" => {
                request.no_params().map(|()| rpc::json(&self.mempool().ledger.committed()))?
            }
            method if method.starts_with("dev.") => {
                self.control(&shared.store, request).map(|()| rpc::json(&()))?
            }
            _ => return reads::step(shared, self.tail.load(Ordering::SeqCst), request),
        }))
    }

    fn control(&self, store: &Store, request: &Request<'_>) -> Result<(), RpcError> {
        // The lock orders each change with the making of blocks.
        let mut mempool = self.mempool();
        match request.method.as_str() {
            "dev.Halt" => self.is_halted.store(request.params::<(bool,)>(1)?.0, Ordering::SeqCst),
            "dev.Congest" => (mempool.is_congested,) = request.params(1)?,
            "dev.Prune" => {
                let (tail,): (u64,) = request.params(1)?;
                self.tail.store(tail.min(store.height()).max(1), Ordering::SeqCst);
            }
            "dev.Evict" => mempool.ledger.evictions = request.params::<(u64,)>(1)?.0,
            "dev.LoseReplies" => mempool.ledger.lost_replies = request.params::<(u64,)>(1)?.0,
            "dev.SetBalance" => {
                let (address, utia): (String, u64) = request.params(2)?;
                mempool.set_balance(&address, utia).map_err(RpcError::application)?;
            }
            "dev.SetGrant" => {
                let (granter, grantee, utia) = request.params(3)?;
                mempool.set_grant(granter, grantee, utia).map_err(RpcError::application)?;
            }
            "dev.ReportGrantEnd" => {
                let (end,): (Option<i64>,) = request.params(1)?;
                mempool.ledger.grant_end = end;
            }
            "dev.Fund" => {
                let (address, utia): (String, u64) = request.params(2)?;
                mempool.fund(&address, utia).map_err(RpcError::application)?;
            }
            method => return Err(RpcError::method_not_found(method)),
        }
        Ok(())
    }
}

fn unreadable(request: &Request<'_>, cause: &str) -> RpcError {
    RpcError::parse(format!("unmarshaling params for '{}': {cause}", request.method))
}

/// Refuses a request above celestia-node's size limit.
pub(super) fn check_size(text: &[u8]) -> Result<(), RpcError> {
    if text.len() > MAX_REQUEST_BYTES {
        return Err(RpcError::parse(format!("request bigger than maximum {MAX_REQUEST_BYTES} allowed")));
    }
    Ok(())
}

/// Executes a request, and waits for a block where celestia-node does.
pub(super) async fn call(
    shared: &Arc<ServerState>,
    strict: &Arc<Strict>,
    text: Bytes,
) -> Result<String, RpcError> {
    check_size(&text)?;
    let mut blocks = shared.store.subscribe();
    loop {
        let (worker, strict, text) = (shared.clone(), strict.clone(), text.clone());
        match shared.work(move || strict.step(&worker, &Request::read(&text)?)).await? {
            Step::Reply(reply) => return Ok(reply),
            Step::AwaitInclusion(included) => {
                let height = included.await.map_err(|_| RpcError::application("context canceled"))?;
                return Ok(height.to_string());
            }
            Step::AwaitBlock => drop(blocks.recv().await),
        }
    }
}

#[cfg(test)]
mod tests;
