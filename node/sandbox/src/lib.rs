//! A sandbox: the real engine, JSON-RPC and explorer on a copy of a chain, with anvil's methods for tests (ADR 115).
//!
//! ```text
//! server -> methods -> miner -> blocks -> engine, and a store that keeps its writes in memory
//! ```
//!
//! The packages with the signer, Raft, the DA client, the archiver and gossip are not among this one's dependencies.
//! This one is not among those of `baton start`. `tests/tests/layering.rs` checks both.

#![warn(unreachable_pub)]

mod blocks;
mod methods;
mod miner;
mod sending;
mod server;
mod time;

use std::sync::Arc;

use alloy_primitives::{B256, U256};
use baton_base::exit::ExitError;
use baton_eth_rpc::{Api, Config, Submission, history};
use baton_evm_engine::Chain;
use baton_evm_engine::embedded::Field;
use baton_evm_engine::rules::genesis::dev_accounts;
use baton_messages::amendment::Request;
use baton_ports::world::Clock;
use baton_storage::{ForkedStore, Reader};
use baton_web::admin::amendments::Report;

use self::blocks::Blocks;
use self::methods::Methods;
use self::miner::Miner;
pub use self::server::Ports;

/// The default chain id, which tools take for that of a local node.
const LOCAL_CHAIN_ID: u64 = 31_337;

/// The chain from which a sandbox has begun, and its last block.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    pub chain_id: u64,
    pub number: u64,
    pub hash: B256,
    /// In seconds since the Unix epoch.
    pub time: u64,
}

/// A copy of a chain that makes blocks of its own.
#[derive(Clone)]
pub struct Sandbox {
    api: Api,
    methods: Arc<Methods>,
    reader: Reader,
    clock: Arc<dyn Clock>,
    chain_id: u64,
}

baton_ports::debug_with!(Sandbox { chain_id });

impl Sandbox {
    /// Continues the chain in `store`, whose genesis file has the rules `source`, and funds the development accounts.
    ///
    /// # Errors
    ///
    /// Returns an error if `chain_id` is the source's, or if the store's blocks cannot be executed with these rules.
    pub fn open(
        store: ForkedStore,
        source: Chain,
        chain_id: Option<u64>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, ExitError> {
        let source_id = source.id();
        let chain_id = chain_id.unwrap_or(LOCAL_CHAIN_ID + u64::from(source_id == LOCAL_CHAIN_ID));
        if chain_id == source_id {
            return Err(ExitError::usage(format!(
                "--eth-chain-id {chain_id} is the source's, so a signature would count on the real chain: choose another"
            )));
        }
        let (reader, backend) = (store.store().reader(), store.store().backend());
        let mut blocks = Blocks::open(store, source, chain_id, Arc::clone(&clock))?;
        let (header, hash) = blocks.newest();
        let origin = Origin { chain_id: source_id, number: header.number, hash, time: header.timestamp };
        for fund in dev_accounts() {
            let balance = blocks.ledger().balance(fund.address).unwrap_or(U256::ZERO);
            blocks.overwrite(fund.address, Field::Balance(balance.max(fund.balance)))?;
        }
        let history = history::Config { keep_states: 0, ..history::Config::default() };
        // Without names, the server takes only IP addresses and `localhost` in the `Host` header.
        let config = Config { hosts: vec![], history, ..Config::default() };
        let api = Api::new(config, blocks.handle().clone(), backend, reader.clone(), Submission::Queue);
        let methods = Arc::new(Methods::new(api.clone(), Miner::new(blocks), origin));
        Ok(Self { api: api.with_methods(methods.clone()), methods, reader, clock, chain_id })
    }

    /// Returns the JSON-RPC back end, with anvil's methods.
    #[must_use]
    pub const fn api(&self) -> &Api {
        &self.api
    }

    #[must_use]
    pub const fn reader(&self) -> &Reader {
        &self.reader
    }

    #[must_use]
    pub const fn chain_id(&self) -> u64 {
        self.chain_id
    }

    #[must_use]
    pub fn origin(&self) -> Origin {
        self.methods.origin
    }

    /// Accepts or withdraws an amendment, as the leader of a paused chain does.
    ///
    /// # Errors
    ///
    /// Returns the reason for a refusal.
    pub async fn amend(&self, request: &Request, dry_run: bool) -> Result<Report, String> {
        let plan = self.methods.miner.lock().await.blocks.amend(request, dry_run)?;
        self.api.forget_pending_block();
        Ok(plan.into())
    }
}
