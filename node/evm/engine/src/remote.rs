//! An engine that drives an external Ethereum client (ev-reth, geth or reth) over the Engine API.
//!
//! Throughout this module, *client* means that Ethereum client. It holds the state, receipts and history, and
//! serves wallet queries. For each committed block, the client builds a payload from the block's
//! transactions, validates it (`newPayload`) and makes it the head (`forkchoiceUpdated`).
//!
//! The node's store maps each Baton block to the client's block. With these records, the node replays blocks
//! that the client has lost, and detects a client that is on a different chain.

pub mod accounts;
mod building;
pub mod client;
pub mod code_limit;
pub mod deployers;
pub mod driver;
pub mod durability;
mod evolve;
mod execution;
mod filtering;
#[cfg(test)]
mod gateway_tests;
pub mod hint;
pub mod ledger;
mod outcome;
pub mod payload;
mod position;
mod proposer;
pub mod record;
mod refusal;
pub mod rules;
pub mod search;
#[cfg(test)]
mod tests;
pub mod token;
pub mod verdict;

use std::fmt::{self, Display};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use baton_messages::engine::EngineError;
use baton_ports::engine::Activity;
use tokio::sync::watch;

use self::client::Seconds;
use self::driver::Driver;
use self::durability::LastSearch;
use self::proposer::Observed;
use self::record::Records;
use self::token::Secret;
use crate::execution::pool_link::PoolLink;
use crate::execution::rotations::Rotations;
use crate::pool::Pool;
use crate::rules::chain::Chain;
use crate::rules::senders::Senders;
use crate::rules::tx::Rules;

/// The API through which a client builds a block from a given list of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// ev-reth: the payload attributes carry the transactions and the gas limit.
    Evolve,
    /// geth, reth 2 and others: `testing_buildBlockV1` takes the transactions.
    Testing,
}

impl Dialect {
    /// The dialect names accepted in the configuration.
    pub(crate) const NAMES: &'static [&'static str] = &["evolve", "testing"];

    /// Returns whether each block's timestamp must be at least one second later than its parent's. ev-reth
    /// does not require this: it allows several blocks with the same timestamp.
    #[must_use]
    pub const fn needs_rising_seconds(self) -> bool {
        matches!(self, Self::Testing)
    }

    /// Returns the rules by which this kind of client accepts transactions.
    #[must_use]
    pub const fn rules(self) -> Rules {
        match self {
            Self::Evolve => Rules::EvReth,
            Self::Testing => Rules::Ethereum,
        }
    }
}

impl FromStr for Dialect {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "evolve" => Ok(Self::Evolve),
            "testing" => Ok(Self::Testing),
            _ => Err(format!("must be one of {}", Self::NAMES.join(", "))),
        }
    }
}

impl fmt::Display for Dialect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Evolve => "evolve",
            Self::Testing => "testing",
        })
    }
}

/// Settings for connecting to the client and building its blocks.
#[derive(Clone)]
pub struct Config {
    /// URL of the client's unauthenticated Ethereum JSON-RPC.
    pub eth_url: String,
    /// URL of the client's Engine API.
    pub engine_url: String,
    /// The JWT secret of the Engine API.
    pub secret: Secret,
    /// The hash of the client's block 0.
    pub genesis: B256,
    /// The account that receives the fees.
    pub fee_recipient: Address,
    pub dialect: Dialect,
    /// Timeout of each request.
    pub within: Duration,
    /// Maximum total size of a block's transactions, including forced ones.
    pub block_bytes: usize,
    /// Whether another sequencer still drives the client, for example while this node imports that
    /// sequencer's chain. The node then never modifies the client. It only checks that the client's blocks
    /// match the chain's blocks.
    pub follows: bool,
    /// The wall clock in seconds, for JWT timestamps.
    pub clock: Seconds,
}

baton_ports::debug_with!(Config { genesis, dialect });

/// State shared by the engine and the node's Ethereum JSON-RPC server.
#[derive(Clone, Debug)]
pub struct RemoteHandle {
    /// Cache of recovered senders.
    pub senders: Senders,
    /// Pending transactions.
    pub pool: Pool,
    /// The number of the last executed block.
    pub head: Arc<watch::Sender<u64>>,
    /// The chain rules, once the engine has read them from the client.
    pub chain: Arc<watch::Sender<Option<Arc<Chain>>>>,
}

impl Default for RemoteHandle {
    fn default() -> Self {
        Self {
            senders: Senders::default(),
            pool: Pool::default(),
            head: Arc::new(watch::Sender::new(0)),
            chain: Arc::default(),
        }
    }
}

/// The engine backed by an external Ethereum client.
pub struct Remote {
    config: Config,
    driver: Driver,
    records: Records,
    /// Whether the records of pruned blocks are deleted.
    prunes_records: bool,
    senders: Senders,
    pool: PoolLink,
    head: Arc<watch::Sender<u64>>,
    chain: Arc<watch::Sender<Option<Arc<Chain>>>>,
    /// Whether the client has been verified to accept requests as large as a full block.
    request_size_checked: bool,
    last_search: LastSearch,
    /// The last observation of the next proposer, which saves all but one request per block.
    proposer: Option<Observed>,
    rotations: Rotations,
    activity: Activity,
}

fn unavailable(reason: impl Display) -> EngineError {
    EngineError::Unavailable(reason.to_string())
}
