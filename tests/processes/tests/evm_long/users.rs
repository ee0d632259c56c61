//! Users who send transactions at a steady rate, and never send an acknowledged one again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, B256, Bytes, TxKind, U256, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::{Value, json};
use sim::process::{Eth, EthCluster, EthError, quantity};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::checks::Checks;
use super::{POLL_INTERVAL, eventually};
use crate::evm_abuse::tally::Tally;

/// Number of users. Even ones send ether, and odd ones emit one event per transaction.
pub const USERS: u64 = 8;

/// A funded account that no user has.
pub const SPARE: u64 = USERS;

/// A user's pause after an acknowledgement.
const PAUSE: Duration = Duration::from_millis(100);

/// Number of blocks after which a transaction that is still not mined counts as lost.
const MINED_WITHIN_BLOCKS: u64 = 100;

const MINED_ONCE: &str = "an acknowledged transaction is mined once";

pub fn genesis() -> Value {
    EthCluster::genesis((0..USERS).chain([SPARE]).map(address))
}

pub fn address(user: u64) -> Address {
    Key::of(user).address()
}

const fn emits(user: u64) -> bool {
    user % 2 == 1
}

/// Returns a user's signed transaction. It is the same on every call.
fn transaction(user: u64, nonce: u64) -> Bytes {
    let transfer = TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        nonce,
        gas_limit: 100_000,
        max_fee_per_gas: 1_000_000_000_000,
        max_priority_fee_per_gas: 1_000_000_000,
        to: TxKind::Call(Address::repeat_byte(0x22)),
        value: U256::from(1),
        ..TxEip1559::default()
    };
    Key::of(user).raw(if emits(user) {
        TxEip1559 { to: TxKind::Call(EthCluster::EMITTER), input: EthCluster::emit(1, 0), ..transfer }
    } else {
        transfer
    })
}

pub fn hash(user: u64, nonce: u64) -> B256 {
    keccak256(transaction(user, nonce))
}

/// The state that all clients of a trial share.
#[derive(Debug)]
pub struct Clients {
    /// The URLs, which requests use in turn.
    urls: Vec<Eth>,
    turn: AtomicUsize,
    /// Each user's number of acknowledged transactions.
    acknowledged: [AtomicU64; USERS as usize],
    /// The errors that clients got. An error is no violation, because it presents nothing false.
    pub errors: Tally,
    pub checks: Checks,
}

impl Clients {
    pub fn new(urls: &[Eth], checks: &Checks) -> Arc<Self> {
        Arc::new(Self {
            urls: urls.to_vec(),
            turn: AtomicUsize::new(0),
            acknowledged: Default::default(),
            errors: Tally::default(),
            checks: checks.clone(),
        })
    }

    /// Calls a method at the next URL.
    pub async fn ask(&self, method: &str, params: Value) -> Result<Value, EthError> {
        let url = &self.urls[self.turn.fetch_add(1, Ordering::Relaxed) % self.urls.len()];
        url.ask(method, params)
            .await
            .inspect_err(|error| self.errors.add(&format!("{method}: {}", error.message)))
    }

    /// Calls a method until it has a result other than `null`.
    pub async fn insist(&self, method: &str, params: Value) -> Result<Value, String> {
        eventually(async || match self.ask(method, params.clone()).await {
            Ok(result) if !result.is_null() => Ok(result),
            other => Err(format!("{method} {params}: {other:?}")),
        })
        .await
    }

    pub fn acknowledged(&self, user: u64) -> u64 {
        self.acknowledged[user as usize].load(Ordering::SeqCst)
    }

    pub fn all_acknowledged(&self) -> u64 {
        (0..USERS).map(|user| self.acknowledged(user)).sum()
    }

    /// Waits until every user has had another transaction acknowledged.
    pub async fn progress(&self) -> Result<(), String> {
        let before: Vec<u64> = (0..USERS).map(|user| self.acknowledged(user)).collect();
        eventually(async || {
            match (0..USERS).find(|user| self.acknowledged(*user) == before[*user as usize]) {
                Some(user) => Err(format!("user {user} gets no acknowledgement: {}", self.errors)),
                None => Ok(()),
            }
        })
        .await
    }

    /// Sends a user's transactions for ever. Only a transaction without an acknowledgement is sent again.
    async fn send(self: Arc<Self>, user: u64) {
        for nonce in 0..u64::MAX {
            let params = json!([transaction(user, nonce)]);
            while let Err(error) = self.ask("eth_sendRawTransaction", params.clone()).await {
                // Both replies tell a wallet that an earlier attempt has succeeded.
                if ["already known", "nonce too low"].contains(&error.kind()) {
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
            self.acknowledged[user as usize].store(nonce + 1, Ordering::SeqCst);
            sleep(PAUSE).await;
        }
    }
}

/// The number of the block of each mined transaction that emits an event.
pub type Emitted = BTreeMap<B256, u64>;

/// The running users.
#[derive(Debug)]
pub struct Users {
    clients: Arc<Clients>,
    tasks: JoinSet<()>,
}

impl Users {
    pub fn start(clients: &Arc<Clients>) -> Self {
        clients.checks.require(MINED_ONCE);
        Self {
            clients: Arc::clone(clients),
            tasks: (0..USERS).map(|user| Arc::clone(clients).send(user)).collect(),
        }
    }

    /// Stops the users, and checks their acknowledgements against the chain's blocks.
    pub async fn finish(mut self) -> Result<Emitted, String> {
        assert!(self.tasks.try_join_next().is_none(), "a user has ended");
        self.tasks.shutdown().await;
        let clients = &self.clients;
        let sent =
            (0..USERS).flat_map(|user| (0..clients.acknowledged(user)).map(move |nonce| (user, nonce)));
        let sent: Vec<(u64, u64, B256)> =
            sent.map(|(user, nonce)| (user, nonce, hash(user, nonce))).collect();
        let mut missing: BTreeSet<B256> = sent.iter().map(|(.., hash)| *hash).collect();
        let mut blocks_of: BTreeMap<B256, Vec<u64>> = BTreeMap::new();
        let head: u64 = quantity(&clients.insist("eth_blockNumber", json!([])).await?);
        for number in 1..=head + MINED_WITHIN_BLOCKS {
            if number > head && missing.is_empty() {
                break;
            }
            let mut block =
                clients.insist("eth_getBlockByNumber", json!([format!("{number:#x}"), false])).await?;
            for hash in
                serde_json::from_value::<Vec<B256>>(block["transactions"].take()).expect("a list of hashes")
            {
                missing.remove(&hash);
                blocks_of.entry(hash).or_default().push(number);
            }
        }
        let (mut emitted, mut stuck) = (Emitted::new(), BTreeSet::new());
        for (user, nonce, hash) in sent {
            let blocks = blocks_of.get(&hash).map_or(&[][..], Vec::as_slice);
            let evidence = || format!("nonce {nonce} of user {user}, {hash}, is in the blocks {blocks:?}");
            // One lost transaction holds back all later nonces. They are counted separately, to expose the loss.
            if stuck.contains(&user) {
                clients.checks.check("no transaction waits behind a lost one", !blocks.is_empty(), evidence);
            } else {
                clients.checks.check(MINED_ONCE, blocks.len() == 1, evidence);
            }
            match blocks.first() {
                Some(block) if emits(user) => drop(emitted.insert(hash, *block)),
                Some(_) => {}
                None => drop(stuck.insert(user)),
            }
        }
        Ok(emitted)
    }
}
