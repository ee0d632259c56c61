//! Finds the last block whose state the client would still have after a crash (P15).
//!
//! geth keeps the state of a quiet chain in memory for any number of blocks, so the node reads geth's database with
//! `debug_dbGet`. Other clients lose only their newest blocks, which the retention covers.

use alloy_primitives::{B256, Bytes, keccak256};
use baton_storage::StoreError;
use serde::Deserialize;
use serde_json::json;
use tracing::{debug, warn};

use super::client::{CallError, code};
use super::driver::Driver;
use super::record::Head;
use super::{Dialect, Remote};

/// geth's code in `engine_getClientVersionV1`.
const GETH: &str = "GE";

/// With the path scheme: the key of the stored state's number, and the prefix of the key from a root to its number.
const STORED_STATE_KEY: &[u8] = b"LastStateID";
const STATE_NUMBER_PREFIX: &[u8] = b"L";

/// Number of successive states that must be on disk with the hash scheme. Without `--gcmode archive`, a clean stop
/// writes the last two, but a later crash returns to an older one.
const ARCHIVED_STATES: usize = 3;

#[derive(Deserialize)]
struct ClientVersion {
    code: String,
}

/// The way in which geth stores states.
#[derive(Clone, Copy, Debug)]
enum Scheme {
    /// Each root is stored under its hash.
    Hash,
    /// States are numbered, and only the one with this number is on disk.
    Path { stored: u64 },
}

/// The reason why a state does not count as stored.
#[derive(Debug, thiserror::Error)]
pub enum NotDurable {
    /// The client did not reply.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The node's records cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// geth does not serve its database.
    #[error(
        "geth does not show which state is on its disk, so this node prunes no block: add `debug` to its `--http.api`"
    )]
    NoDebugApi,
    /// geth has the hash scheme, and lacks a recent root.
    #[error("geth keeps its state in memory, so this node prunes no block: run it with `--gcmode archive`")]
    InMemory,
}

/// The outcome of the previous request for the durable height.
#[derive(Debug, Default)]
pub(super) struct LastSearch {
    /// The block from which the next search starts.
    number: u64,
    has_warned: bool,
}

impl Driver {
    /// Checks that the node can prune beside this client, whose newest state has this root.
    ///
    /// # Errors
    ///
    /// Returns an error if a request fails, or if geth lacks a flag.
    pub async fn check_durable(&self, root: B256) -> Result<(), NotDurable> {
        match self.scheme().await? {
            Some(Scheme::Hash) => self.check_root(root).await,
            Some(Scheme::Path { .. }) | None => Ok(()),
        }
    }

    /// Returns `None` unless the client is geth.
    async fn scheme(&self) -> Result<Option<Scheme>, NotDurable> {
        if !self.is_geth().await? {
            return Ok(None);
        }
        let stored = self.read_number(STORED_STATE_KEY).await?;
        Ok(Some(stored.map_or(Scheme::Hash, |stored| Scheme::Path { stored })))
    }

    async fn is_geth(&self) -> Result<bool, CallError> {
        if self.dialect == Dialect::Evolve {
            return Ok(false);
        }
        let own = json!({ "code": "BA", "name": "baton", "version": env!("CARGO_PKG_VERSION"), "commit": "0x00000000" });
        match self.engine.call::<Vec<ClientVersion>>("engine_getClientVersionV1", [own]).await {
            Ok(clients) => Ok(clients.iter().any(|client| client.code == GETH)),
            // geth has the method, and accepts any code.
            Err(error) if matches!(error.code(), Some(code::NO_METHOD | code::INVALID_PARAMS)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn check_root(&self, root: B256) -> Result<(), NotDurable> {
        match self.read_key(root.as_slice()).await? {
            Some(node) if keccak256(&node) == root => Ok(()),
            Some(_) | None => Err(NotDurable::InMemory),
        }
    }

    /// Returns whether the state after `block` is the `stored` one of the path scheme, or an earlier one.
    async fn has_written(&self, block: u64, stored: u64) -> Result<bool, NotDurable> {
        let Some(block) = self.block(block).await? else { return Ok(false) };
        let key = [STATE_NUMBER_PREFIX, block.header.state_root.as_slice()].concat();
        Ok(self.read_number(&key).await?.is_some_and(|number| number <= stored))
    }

    async fn read_number(&self, key: &[u8]) -> Result<Option<u64>, NotDurable> {
        let value = self.read_key(key).await?;
        Ok(value.and_then(|value| <[u8; 8]>::try_from(&value[..]).ok()).map(u64::from_be_bytes))
    }

    /// Reads geth's database, which reports a missing key as an error.
    async fn read_key(&self, key: &[u8]) -> Result<Option<Bytes>, NotDurable> {
        match self.eth.call::<Bytes>("debug_dbGet", [Bytes::copy_from_slice(key)]).await {
            Ok(value) => Ok(Some(value)),
            Err(error) if error.code() == Some(code::NO_METHOD) => Err(NotDurable::NoDebugApi),
            Err(error) if error.verdict().is_some_and(|message| message.contains("not found")) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

impl Remote {
    /// Returns the highest block up to `last` that survives a crash of the client, or zero if that is unknown.
    ///
    /// An error would make the engine unhealthy, although it executes blocks.
    pub(super) async fn durable_block(&mut self, head: &Head, last: u64) -> u64 {
        match self.search_durable(head, last).await {
            Ok(number) => {
                self.last_search = LastSearch { number, has_warned: false };
                return number;
            }
            Err(error @ (NotDurable::NoDebugApi | NotDurable::InMemory)) if !self.last_search.has_warned => {
                self.last_search.has_warned = true;
                warn!(%error, "pruning waits for the engine");
            }
            Err(error) => debug!(%error, "the engine's state may not be on disk"),
        }
        0
    }

    async fn search_durable(&self, head: &Head, last: u64) -> Result<u64, NotDurable> {
        match self.driver.scheme().await? {
            None => Ok(last),
            Some(Scheme::Hash) => self.check_archived(head, last).await.map(|()| last),
            Some(Scheme::Path { stored }) => {
                let is_written = async |block: u64| self.driver.has_written(block, stored).await;
                // geth may have restarted on an older copy of its data.
                let known = self.last_search.number.min(last);
                let first = if is_written(known).await? { known } else { 0 };
                Ok(last_where(first, last, is_written).await?.unwrap_or(0))
            }
        }
    }

    /// Checks that geth has written the state after `block`, and the states before it as far as they have records.
    async fn check_archived(&self, head: &Head, mut block: u64) -> Result<(), NotDurable> {
        let root_at = |number: u64| -> Result<Option<B256>, NotDurable> {
            if number == 0 {
                return Ok(Some(head.root));
            }
            Ok(self.records.get(number)?.map(|record| record.root))
        };
        for _ in 0..ARCHIVED_STATES {
            let Some(root) = root_at(block)? else { break };
            self.driver.check_root(root).await?;
            let differs = async |number: u64| root_at(number).map(|other| other != Some(root));
            let Some(earlier) = last_where(0, block, differs).await? else { break };
            block = earlier;
        }
        Ok(())
    }
}

/// Returns the highest number from `first` to `last` that passes a test, which all lower ones pass too.
///
/// Two tests suffice if that number is `first`.
async fn last_where(
    first: u64,
    last: u64,
    passes: impl AsyncFn(u64) -> Result<bool, NotDurable>,
) -> Result<Option<u64>, NotDurable> {
    let mut untested = first..last + 1;
    while !untested.is_empty() {
        let is_near_first = untested.start <= first + 1;
        let number = if is_near_first { untested.start } else { u64::midpoint(untested.start, untested.end) };
        if passes(number).await? {
            untested.start = number + 1;
        } else {
            untested.end = number;
        }
    }
    Ok((untested.start > first).then(|| untested.start - 1))
}
