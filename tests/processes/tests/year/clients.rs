//! The load: each account has one client that sends transfers, and one that reads its nonce.
//!
//! Like a load balancer, a client uses any member that reports ready. It repeats a transfer until that is
//! acknowledged, and never afterwards. A lost transfer therefore stops its account for good.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, TxKind, U256};
use baton_evm_engine::dev::Key;
use parking_lot::{Mutex, MutexGuard};
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use sim::process::{Eth, quantity};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::hosts::{Host, Network};
use crate::porcupine;

pub const CHAIN_ID: u64 = 726_001;
pub const ACCOUNTS: usize = 2;
/// The account that sends only forced transactions.
pub const FORCER: usize = ACCOUNTS;
/// The account that sends the transactions of steps, such as large ones.
pub const FILLER: usize = FORCER + 1;
/// The account that sends nothing, so that only a step touches it.
pub const IDLER: usize = FILLER + 1;
/// Maximum pause before a client's next request.
const MAX_PAUSE_MS: u64 = 2_000;
const GAS_LIMIT: u64 = 100_000;
/// Covers Amsterdam's price of a byte, and the gas floors that the steps set.
const GAS_PER_BYTE: u64 = 70;

/// A number of transactions for each account.
pub type Nonces = [u64; ACCOUNTS];

pub fn key(account: usize) -> Key {
    Key::of(account as u64)
}

pub fn transfer(account: usize, nonce: u64) -> Bytes {
    transfer_with_data(account, nonce, 0)
}

pub fn transfer_with_data(account: usize, nonce: u64, data_bytes: usize) -> Bytes {
    key(account).raw(TxEip1559 {
        gas_limit: GAS_LIMIT + GAS_PER_BYTE * data_bytes as u64,
        input: vec![0; data_bytes].into(),
        ..unsigned(nonce)
    })
}

/// Returns a transfer of one wei.
pub fn unsigned(nonce: u64) -> TxEip1559 {
    TxEip1559 {
        chain_id: CHAIN_ID,
        nonce,
        gas_limit: GAS_LIMIT,
        max_fee_per_gas: 10_000_000_000,
        max_priority_fee_per_gas: 1_000_000,
        to: TxKind::Call(Address::repeat_byte(1)),
        value: U256::ONE,
        ..TxEip1559::default()
    }
}

/// Sends a transaction, and returns whether it is acknowledged.
pub async fn submit(eth: &Eth, tx: Bytes) -> bool {
    let refusal = eth.ask("eth_sendRawTransaction", json!([tx])).await.err();
    // These refusals report that an earlier attempt has succeeded.
    refusal.is_none_or(|refusal| ["already known", "nonce too low"].contains(&refusal.kind()))
}

pub async fn nonce(eth: &Eth, account: usize, tag: &str) -> Option<u64> {
    eth.ask("eth_getTransactionCount", json!([key(account).address(), tag])).await.ok().as_ref().map(quantity)
}

pub struct Clients {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

struct Shared {
    network: Network,
    began: Instant,
    state: Mutex<State>,
}

struct State {
    rng: StdRng,
    members: BTreeMap<Host, Eth>,
    acknowledged: Nonces,
    /// The time of the first attempt at each account's unacknowledged transfer.
    sending_since: [Option<u64>; ACCOUNTS],
    /// The operations, in the format of `tests/porcupine`.
    history: Vec<Value>,
}

impl Clients {
    pub fn new(seed: u64, network: Network) -> Self {
        let state = Mutex::new(State {
            rng: StdRng::seed_from_u64(seed),
            members: BTreeMap::new(),
            acknowledged: Nonces::default(),
            sending_since: [None; ACCOUNTS],
            history: vec![],
        });
        Self { shared: Arc::new(Shared { network, began: Instant::now(), state }), tasks: JoinSet::new() }
    }

    pub fn route_to(&self, host: Host) {
        self.shared.state().members.insert(host, self.shared.network.eth(host));
    }

    pub fn stop_routing_to(&self, host: Host) {
        self.shared.state().members.remove(&host);
    }

    pub fn acknowledged(&self) -> Nonces {
        self.shared.state().acknowledged
    }

    pub fn start(&mut self) {
        for account in 0..ACCOUNTS {
            self.tasks.spawn(Arc::clone(&self.shared).send(account));
            // Only Porcupine judges the reads.
            if porcupine::program().is_some() {
                self.tasks.spawn(Arc::clone(&self.shared).read(account));
                self.tasks.spawn(Arc::clone(&self.shared).read_by_number(account));
            }
        }
    }

    /// Stops the clients. An unacknowledged transfer ends after all reads, so none has to show it.
    pub async fn stop(&mut self) {
        assert!(self.tasks.try_join_next().is_none(), "a client has panicked");
        self.tasks.shutdown().await;
        (0..ACCOUNTS).for_each(|account| self.shared.end_transfer(account, None));
    }

    /// Starts the stopped clients after a permitted loss, of which `kept` transactions are left.
    pub fn start_after_loss(&mut self, kept: Nonces) {
        for (account, nonce) in kept.into_iter().enumerate() {
            self.shared.record(account, "loss", nonce, self.shared.now(), None);
        }
        self.shared.state().acknowledged = kept;
        self.start();
    }

    /// Returns the history so far, and continues with a new one.
    pub async fn take_history(&mut self) -> Vec<Value> {
        let history = self.finish().await;
        for (account, nonce) in self.acknowledged().into_iter().enumerate() {
            self.shared.record(account, "begin", nonce, self.shared.now(), None);
        }
        // The next transfers may have been sent already.
        self.shared.state().sending_since = [Some(self.shared.now()); ACCOUNTS];
        self.start();
        history
    }

    pub async fn finish(&mut self) -> Vec<Value> {
        self.stop().await;
        std::mem::take(&mut self.shared.state().history)
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn now(&self) -> u64 {
        self.began.elapsed().as_nanos() as u64
    }

    fn record(&self, account: usize, kind: &str, nonce: u64, call: u64, host: Option<Host>) {
        let (client, host) = (2 * account + usize::from(kind == "send"), host.map(|host| host.to_string()));
        self.state().history.push(json!({
            "client": client, "account": account, "kind": kind, "nonce": nonce,
            "call": call, "return": self.now(), "host": host,
        }));
    }

    fn end_transfer(&self, account: usize, host: Option<Host>) {
        let Some(call) = self.state().sending_since[account].take() else { return };
        let nonce = self.state().acknowledged[account];
        self.record(account, "send", nonce, call, host);
    }

    async fn next_member(&self) -> (Host, Eth) {
        loop {
            let pause_ms = self.state().rng.random_range(0..MAX_PAUSE_MS);
            sleep(Duration::from_millis(pause_ms)).await;
            let member = {
                let State { rng, members, .. } = &mut *self.state();
                members.iter().choose(rng).map(|(host, eth)| (*host, eth.clone()))
            };
            if let Some((host, eth)) = member
                && self.network.is(host, "ready").await
            {
                return (host, eth);
            }
        }
    }

    async fn send(self: Arc<Self>, account: usize) {
        loop {
            let (host, eth) = self.next_member().await;
            let nonce = self.state().acknowledged[account];
            self.state().sending_since[account].get_or_insert(self.now());
            if submit(&eth, transfer(account, nonce)).await {
                self.end_transfer(account, Some(host));
                self.state().acknowledged[account] += 1;
            }
        }
    }

    async fn read(self: Arc<Self>, account: usize) {
        for tag in ["latest", "pending"].into_iter().cycle() {
            let (host, eth) = self.next_member().await;
            let call = self.now();
            if let Some(nonce) = nonce(&eth, account, tag).await {
                self.record(account, tag, nonce, call, Some(host));
            }
        }
    }

    /// Takes the latest block's number from any member, and reads the nonce at that block, which needs no round.
    async fn read_by_number(self: Arc<Self>, account: usize) {
        loop {
            let (host, eth) = self.next_member().await;
            let (_, other) = self.next_member().await;
            let call = self.now();
            if let Ok(Value::String(number)) = other.ask("eth_blockNumber", json!([])).await
                && let Some(nonce) = nonce(&eth, account, &number).await
            {
                self.record(account, "latest", nonce, call, Some(host));
            }
        }
    }
}
