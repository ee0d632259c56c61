//! The steady writes and reads of an endurance run.
//!
//! Each transaction calls a contract that logs the sender's number and nonce, so a listener can detect a missing event.
//! The calls add no state.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, TxKind, hex};
use parking_lot::{Mutex, MutexGuard};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use serde_json::{Value, json};
use sim::process::{Eth, EthError};
use tokio::task::JoinSet;
use tokio::time::{Interval, MissedTickBehavior, interval, sleep, timeout};

use super::Disruptions;
use crate::clients::{self, IDLER};
use crate::hosts::{Host, Network, POLL_INTERVAL};
use crate::year::Year;

/// The accounts that write. The first one also deploys the contract.
pub const WRITERS: Range<usize> = IDLER + 1..IDLER + 11;
const WRITE_INTERVAL: Duration = Duration::from_millis(200);
/// Size of a transaction's input and of its log. It is chosen to fill the write-ahead log and the cache of blocks in
/// the first half of an hour, also on a full node. A buffer that fills later would look like a leak.
const EVENT_BYTES: usize = 1024;
const READERS: usize = 5;
const READ_INTERVAL: Duration = Duration::from_millis(100);
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Init code that returns `CALLDATACOPY(0, 0, CALLDATASIZE) LOG0(0, CALLDATASIZE)`.
const LOGGER: [u8; 15] = hex!("66 365f5f37365fa0 5f52 6007 6019 f3");

/// The content of a transaction's log.
#[derive(Clone, Copy, Debug)]
pub struct Event {
    pub account: usize,
    pub nonce: u64,
}

impl Event {
    pub fn of(log: &Value) -> Self {
        let data = hex::decode(log["data"].as_str().expect("a log has data")).expect("data is hexadecimal");
        let (account, rest) = data.split_first().expect("a writer has made the log");
        let nonce = rest.first_chunk().expect("a nonce follows the account");
        Self { account: (*account).into(), nonce: u64::from_be_bytes(*nonce) }
    }

    fn transaction(self, contract: Address) -> Bytes {
        let mut input = [&[self.account as u8][..], &self.nonce.to_be_bytes()].concat();
        input.resize(EVENT_BYTES, 0);
        let call =
            TxEip1559 { to: TxKind::Call(contract), input: input.into(), ..clients::unsigned(self.nonce) };
        clients::key(self.account).raw(call)
    }
}

pub struct Traffic {
    pub contract: Address,
    pub disruptions: Arc<Disruptions>,
    state: Mutex<State>,
}

struct State {
    rng: StdRng,
    ready: BTreeMap<Host, Eth>,
    /// The number of each writer's acknowledged transactions.
    acknowledged: BTreeMap<usize, u64>,
    /// The last block of which each listener has heard.
    heard: BTreeMap<String, u64>,
    counts: BTreeMap<&'static str, u64>,
    /// The first failure since the last check that no fault explains.
    unexplained: Option<String>,
}

/// Returns a timer that does not make up for the time of a slow request.
pub fn pace(period: Duration) -> Interval {
    let mut timer = interval(period);
    timer.set_missed_tick_behavior(MissedTickBehavior::Skip);
    timer
}

impl Traffic {
    /// Deploys the contract, and starts the writers and readers.
    pub async fn start(year: &Year, tasks: &mut JoinSet<()>) -> Arc<Self> {
        let deployer = clients::key(WRITERS.start);
        let creation = TxEip1559 { to: TxKind::Create, input: LOGGER.into(), ..clients::unsigned(0) };
        let leader = year.network.eth(year.leader().await);
        leader.get("eth_sendRawTransactionSync", json!([deployer.raw(creation)])).await;

        let state = State {
            rng: StdRng::seed_from_u64(year.script.seed),
            ready: BTreeMap::new(),
            acknowledged: WRITERS.map(|account| (account, u64::from(account == WRITERS.start))).collect(),
            heard: BTreeMap::new(),
            counts: BTreeMap::new(),
            unexplained: None,
        };
        let (contract, disruptions) = (deployer.address().create(0), Arc::clone(&year.disruptions));
        let traffic = Arc::new(Self { contract, disruptions, state: Mutex::new(state) });
        for host in year.members() {
            tasks.spawn(Arc::clone(&traffic).check_health(year.network.clone(), host));
        }
        for account in WRITERS {
            tasks.spawn(Arc::clone(&traffic).write(account));
        }
        for _ in 0..READERS {
            tasks.spawn(Arc::clone(&traffic).read());
        }
        traffic
    }

    /// Checks that every acknowledged transaction is mined, that writers, readers and listeners continue, and that a
    /// fault explains each failure.
    pub async fn check(&self, year: &Year) {
        let reads = || self.state().counts.get("reads").copied();
        let earlier_reads = reads();
        let leader = year.leader().await;
        let eth = year.network.eth(leader);
        let height = year.height(leader).await;
        let acknowledged = self.state().acknowledged.clone();
        for (account, count) in acknowledged {
            let is_mined = async || clients::nonce(&eth, account, "latest").await > Some(count);
            year.until(&format!("P3: a nonce of writer {account} above {count}"), is_mined).await;
        }
        let listeners: Vec<_> = self.state().heard.keys().cloned().collect();
        for listener in listeners {
            let has_heard = async || self.state().heard[&listener] > height;
            year.until(&format!("{listener} to report a block above {height}"), has_heard).await;
        }
        year.until("a read to succeed", async || reads() > earlier_reads).await;
        if let Some(failure) = self.state().unexplained.take() {
            year.report(format!("P16: no fault explains this failure: {failure}"));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub fn count(&self, what: &'static str) {
        *self.state().counts.entry(what).or_default() += 1;
    }

    /// Counts a request that has just failed.
    pub fn record_failure(&self, what: &'static str, eth: &Eth, began: Instant, error: &EthError) {
        self.count(what);
        if !self.disruptions.explain(began) {
            self.record_unexplained(format!(
                "{what} at {} after {:.1?}: {error}",
                eth.server(),
                began.elapsed()
            ));
        }
    }

    pub fn record_unexplained(&self, failure: String) {
        self.count("unexplained");
        self.state().unexplained.get_or_insert(failure);
    }

    pub fn record_heard(&self, listener: &str, block: u64) {
        self.state().heard.insert(listener.to_owned(), block);
    }

    /// Returns a client of any member that has passed its last health check.
    pub async fn any_ready(&self) -> Eth {
        loop {
            let member = {
                let State { rng, ready, .. } = &mut *self.state();
                ready.values().choose(rng).cloned()
            };
            match member {
                Some(eth) => return eth,
                None => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn check_health(self: Arc<Self>, network: Network, host: Host) {
        let eth = network.eth(host);
        let mut timer = pace(HEALTH_CHECK_INTERVAL);
        loop {
            timer.tick().await;
            if timeout(HEALTH_CHECK_INTERVAL, network.is(host, "ready")).await == Ok(true) {
                self.state().ready.insert(host, eth.clone());
            } else {
                self.state().ready.remove(&host);
            }
        }
    }

    async fn write(self: Arc<Self>, account: usize) {
        let mut timer = pace(WRITE_INTERVAL);
        loop {
            timer.tick().await;
            let nonce = self.state().acknowledged[&account];
            let tx = Event { account, nonce }.transaction(self.contract);
            if clients::submit(&self.any_ready().await, tx).await {
                self.state().acknowledged.insert(account, nonce + 1);
                self.count("writes");
            } else {
                self.count("writes repeated");
            }
        }
    }

    async fn read(self: Arc<Self>) {
        let call = json!({ "to": self.contract, "input": "0x01" });
        let requests = [
            ("eth_getBalance", json!([self.contract, "latest"])),
            ("eth_call", json!([call, "latest"])),
            ("eth_estimateGas", json!([call])),
            ("eth_getBlockByNumber", json!(["latest", false])),
            ("eth_feeHistory", json!(["0x4", "latest", [50]])),
        ];
        let mut timer = pace(READ_INTERVAL);
        for (method, params) in requests.into_iter().cycle() {
            timer.tick().await;
            let eth = self.any_ready().await;
            let began = Instant::now();
            match eth.ask(method, params).await {
                Ok(Value::Null) => panic!("P12: {method} returns null for the latest block"),
                Ok(_) => self.count("reads"),
                Err(error) => self.record_failure("reads failed", &eth, began, &error),
            }
        }
    }
}

impl Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts: Vec<_> =
            self.state().counts.iter().map(|(what, count)| format!("{count} {what}")).collect();
        f.write_str(&counts.join(", "))
    }
}
