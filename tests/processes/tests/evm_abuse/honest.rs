//! Honest users, who send transfers at a fixed rate and measure the time to each receipt.

use std::time::Duration;

use alloy_primitives::{Bytes, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::json;
use sim::process::{Eth, PATIENCE};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep, timeout};

use super::accounts::{HONEST, transfer};

pub const TRANSFERS_PER_SECOND: u32 = 200;

/// The last bytes of the users' loopback addresses. Their number is a multiple of three and divides the number of
/// accounts, so each account stays with one member.
const HOSTS: std::ops::Range<u8> = 10..70;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The measurements of one phase.
#[derive(Debug, Default)]
pub struct Receipts {
    /// The time from each mined transfer's scheduled start to its receipt, sorted.
    waits: Vec<Duration>,
    pub sent: usize,
    /// The errors that users had to retry after.
    pub errors: Vec<String>,
}

impl Receipts {
    pub const fn mined(&self) -> usize {
        self.waits.len()
    }

    pub fn percentile(&self, percent: usize) -> Duration {
        let rank = (self.waits.len() * percent).div_ceil(100);
        self.waits.get(rank.saturating_sub(1)).copied().unwrap_or(PATIENCE)
    }
}

#[derive(Debug)]
pub struct Honest {
    clients: Vec<Eth>,
    /// Each account's key and next nonce.
    accounts: Vec<(Key, u64)>,
    tip: u128,
}

impl Honest {
    pub fn new(members: &[Eth], tip: u128) -> Self {
        let clients = HOSTS.zip(members.iter().cycle()).map(|(host, member)| member.with_source(host));
        Self {
            clients: clients.collect(),
            accounts: HONEST.map(|number| (Key::of(number), 0)).collect(),
            tip,
        }
    }

    /// Sends transfers until `is_over` holds, and then waits for the outstanding receipts. The rate does not depend
    /// on the replies, so a stall delays many transfers and shows in the percentiles.
    pub async fn run(&mut self, is_over: impl Fn() -> bool) -> Receipts {
        let (mut schedule, mut transfers) =
            (interval(Duration::from_secs(1) / TRANSFERS_PER_SECOND), JoinSet::new());
        for account in (0..self.accounts.len()).cycle().take_while(|_| !is_over()) {
            let due = schedule.tick().await;
            let (key, nonce) = &mut self.accounts[account];
            let (raw, client) =
                (key.raw(transfer(*nonce, self.tip)), self.clients[account % self.clients.len()].clone());
            *nonce += 1;
            transfers.spawn(async move {
                let mut errors = vec![];
                let is_mined = timeout(PATIENCE, mine(&client, &raw, &mut errors)).await == Ok(true);
                (is_mined.then(|| Instant::now() - due), errors)
            });
        }
        let mut receipts = Receipts { sent: transfers.len(), ..Receipts::default() };
        for (wait, errors) in transfers.join_all().await {
            receipts.waits.extend(wait);
            receipts.errors.extend(errors);
        }
        receipts.waits.sort();
        receipts
    }
}

/// Sends a transfer until it has a receipt, and returns whether it succeeded. An acknowledged transfer is not sent
/// again, so one that the pool loses is never mined.
async fn mine(client: &Eth, raw: &Bytes, errors: &mut Vec<String>) -> bool {
    /// The code with which `eth_sendRawTransactionSync` reports an accepted transaction without a receipt.
    const TIMED_OUT: i64 = 4;
    loop {
        let error = match client.ask("eth_sendRawTransactionSync", json!([raw])).await {
            Ok(receipt) => return receipt["status"] == "0x1",
            Err(error) => error,
        };
        errors.push(error.message.clone());
        if error.message.contains("evicted") {
            return false;
        }
        if error.code == TIMED_OUT || ["already known", "nonce too low"].contains(&error.kind()) {
            break;
        }
        sleep(RETRY_PAUSE).await;
    }
    loop {
        match client.ask("eth_getTransactionReceipt", json!([keccak256(raw)])).await {
            Ok(receipt) if !receipt.is_null() => return receipt["status"] == "0x1",
            Ok(_) | Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}
