//! The abuses. Each is a set of tasks that run until they are dropped.
//!
//! The tasks pause between requests, and do not parse large replies, so that they leave the processors to the nodes.

use std::ops::Range;
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, Bytes, TxKind, U256};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use baton_evm_engine::dev::Key;
use baton_messages::da::Namespace;
use serde_json::{Value, json};
use sim::process::{Eth, EthCluster, EthError, quantity};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::accounts::{CHEAP, EMITTING, EMPTY, FORCING, GAPPED, GENEROUS, Tips, transfer};
use super::tally::Tally;

pub const FORCED_NAMESPACE: &str = "forced";

/// A gas limit just below the cap per transaction.
const GENEROUS_GAS: u64 = 16_000_000;

const EVENTS_PER_TX: u64 = 5_000;

/// Number of loopback addresses per abuse.
const HOSTS: u8 = 4;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Abuse {
    /// Transfers that declare 16 million gas, with a higher tip than honest users pay.
    Gas,
    /// Traces of a loop of 30 million gas.
    Traces,
    /// Calls that run as long as the node allows.
    Calls,
    /// Requests that stop in the header or in the body.
    HalfSent,
    /// Web sockets that subscribe and request, and never read.
    Sockets,
    /// Many filters, and filters with many addresses.
    Filters,
    /// Blocks with thousands of events, under subscription.
    Events,
    /// Forced transactions that declare 16 million gas, from an account without ether.
    Forced,
    /// Free, cheap and gapped transactions that fill the queue.
    Queue,
}

impl Abuse {
    /// Every abuse with its name. `Queue` is last, because its gapped transactions outlast their phase.
    pub const ALL: [(&str, Self); 9] = [
        ("gas", Self::Gas),
        ("traces", Self::Traces),
        ("calls", Self::Calls),
        ("half-sent", Self::HalfSent),
        ("sockets", Self::Sockets),
        ("filters", Self::Filters),
        ("events", Self::Events),
        ("forced", Self::Forced),
        ("queue", Self::Queue),
    ];

    /// Starts the abuse against all three members.
    pub fn start(self, cluster: &EthCluster, tips: Tips, tasks: &mut JoinSet<()>) -> Tally {
        let (tally, first_host) = (Tally::default(), 100 + HOSTS * self as u8);
        let hosts = first_host..first_host + HOSTS;
        let clients =
            hosts.flat_map(|host| cluster.eth[..3].iter().map(move |member| member.with_source(host)));
        // Consecutive abusers use different members.
        let abusers: Vec<Abuser> = clients.map(|eth| Abuser { eth, tally: tally.clone() }).collect();
        let take = |count: usize| abusers.iter().cycle().take(count).cloned();
        let mut spawn = |task: futures::future::BoxFuture<'static, ()>| drop(tasks.spawn(task));
        match self {
            Self::Gas => {
                for (abuser, sender) in take(usize::MAX).zip(GENEROUS) {
                    let tx = TxEip1559 { gas_limit: GENEROUS_GAS, ..transfer(0, tips.high) };
                    spawn(Box::pin(abuser.spend(sender..sender + 1, tx, 20)));
                }
            }
            Self::Traces => {
                let params = json!([{ "input": "0x5b5f56", "gas": "0x1c9c380" }, "latest"]);
                let body = request("debug_traceCall", &params);
                take(6).for_each(|abuser| spawn(Box::pin(abuser.repeat(body.clone(), SECOND / 5))));
            }
            Self::Calls => {
                // Reads a slot that depends on the remaining gas, so that the access list never settles. Then
                // hashes until the gas is low.
                let (to, code) = (Address::repeat_byte(0x33), "0x5a54505b6110005f20505a61ffff1060035700");
                let params = json!([{ "to": to }, "latest", { to.to_string(): { "code": code } }]);
                let methods = ["eth_createAccessList", "eth_createAccessList", "eth_estimateGas", "eth_call"];
                for (abuser, method) in take(24).zip(methods.iter().cycle()) {
                    spawn(Box::pin(abuser.repeat(request(method, &params), SECOND / 5)));
                }
            }
            Self::HalfSent => {
                let header = "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n";
                let body = |bytes| format!("{header}Content-Length: 5000000\r\n\r\n[{}", " ".repeat(bytes));
                let parts = [header.to_owned(), header.to_owned(), body(0), body(0), body(1 << 20)]
                    .map(|part| Bytes::from(part.into_bytes()));
                for (abuser, part) in take(600).zip(parts.iter().cycle()) {
                    spawn(Box::pin(abuser.send_half(part.clone())));
                }
            }
            Self::Sockets => take(60).for_each(|abuser| spawn(Box::pin(abuser.never_read()))),
            Self::Filters => {
                let filter = |count: u64| {
                    let addresses = (0..count).map(|number| format!("0x{number:040x}"));
                    request("eth_newFilter", &json!([{ "address": addresses.collect::<Vec<_>>() }]))
                };
                let many = json!({ "jsonrpc": "2.0", "id": 1, "method": "eth_newFilter", "params": [{}] });
                let many = Bytes::from(json!(vec![many; 100]).to_string().into_bytes());
                for (body, count, pause) in
                    [(filter(110_000), 3, SECOND), (filter(1_000), 6, SECOND / 10), (many, 12, SECOND)]
                {
                    take(count).for_each(|abuser| spawn(Box::pin(abuser.repeat(body.clone(), pause))));
                }
            }
            Self::Events => {
                let (to, input) = (TxKind::Call(EthCluster::EMITTER), EthCluster::emit(EVENTS_PER_TX, 0));
                let tx = TxEip1559 { to, input, gas_limit: 8_000_000, ..transfer(0, tips.high) };
                take(3).for_each(|abuser| spawn(Box::pin(abuser.read_events())));
                spawn(Box::pin(abusers[3].clone().spend(EMITTING..EMITTING + 1, tx, 1)));
            }
            Self::Forced => {
                let port = cluster.members.da_url().rsplit(':').next().and_then(|port| port.parse().ok());
                let da = Eth::new(port.expect("the URL has a port")).with_source(first_host);
                spawn(Box::pin(abusers[0].clone().force(da, tips.cheap)));
            }
            Self::Queue => {
                let free = TxEip1559 { max_fee_per_gas: 0, ..transfer(0, 0) };
                let cheap = transfer(0, tips.cheap);
                let large =
                    TxEip1559 { input: vec![0; 120_000].into(), gas_limit: 1_300_000, ..cheap.clone() };
                let third = |all: Range<u64>, part: u64| {
                    let length = (all.end - all.start) / 3;
                    all.start + part * length..all.start + (part + 1) * length
                };
                for (part, abusers) in (0..3).map(|member| (member as u64, &abusers[member..])) {
                    spawn(Box::pin(abusers[0].clone().leave_gaps(
                        third(EMPTY..EMPTY + 30, part),
                        free.clone(),
                        0,
                        50,
                    )));
                    spawn(Box::pin(abusers[3].clone().leave_gaps(
                        third(GAPPED, part),
                        cheap.clone(),
                        1,
                        200,
                    )));
                    spawn(Box::pin(abusers[6].clone().leave_gaps(
                        third(GAPPED, part),
                        large.clone(),
                        1 << 20,
                        4,
                    )));
                    spawn(Box::pin(abusers[9].clone().spend(third(CHEAP, part), cheap.clone(), 50)));
                }
            }
        }
        tally
    }
}

fn request(method: &str, params: &Value) -> Bytes {
    json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params }).to_string().into_bytes().into()
}

/// One abusive client of one member.
#[derive(Clone, Debug)]
struct Abuser {
    eth: Eth,
    tally: Tally,
}

impl Abuser {
    async fn send(&self, txs: &[Bytes]) {
        self.eth.send_all(txs).await.iter().for_each(|reply| self.tally.record("accepted", reply));
    }

    /// Sends `per_second` copies of `tx` with the next nonces. The senders take turns.
    async fn spend(self, senders: Range<u64>, tx: TxEip1559, per_second: u64) {
        for key in senders.cycle().map(Key::of) {
            match self.eth.ask("eth_getTransactionCount", json!([key.address(), "pending"])).await {
                Ok(next) => {
                    let nonces = (quantity::<u64>(&next)..).take(per_second as usize);
                    self.send(
                        &nonces.map(|nonce| key.raw(TxEip1559 { nonce, ..tx.clone() })).collect::<Vec<_>>(),
                    )
                    .await;
                }
                Err(error) => self.tally.add(&error.message),
            }
            sleep(SECOND).await;
        }
    }

    /// Sends `per_second` copies of `tx`, spread over the senders, with nonces from `first_nonce` on.
    async fn leave_gaps(self, senders: Range<u64>, tx: TxEip1559, first_nonce: u64, per_second: usize) {
        let slots = (first_nonce..).flat_map(move |nonce| senders.clone().map(move |sender| (sender, nonce)));
        let mut txs =
            slots.map(move |(sender, nonce)| Key::of(sender).raw(TxEip1559 { nonce, ..tx.clone() }));
        loop {
            let batch: Vec<Bytes> = txs.by_ref().take(per_second / 2).collect();
            self.send(&batch).await;
            sleep(SECOND / 2).await;
        }
    }

    /// Repeats an encoded request. The beginning of a reply shows whether it is an error.
    async fn repeat(self, body: Bytes, pause: Duration) {
        loop {
            let reply = async {
                let mut response = self.eth.post(body.0.clone()).await?;
                let first = response.chunk().await.map_err(EthError::transport)?.unwrap_or_default();
                while response.chunk().await.map_err(EthError::transport)?.is_some() {}
                let first = String::from_utf8_lossy(&first[..first.len().min(300)]).into_owned();
                match first.split_once("\"message\":\"") {
                    Some((_, message)) => {
                        Err(EthError::transport(message.split('"').next().unwrap_or_default()))
                    }
                    None if response.status().is_success() => Ok(()),
                    None => Err(EthError::transport(response.status())),
                }
            };
            self.tally.record("answered", &reply.await);
            sleep(pause).await;
        }
    }

    /// Sends the first part of a request, and connects again after the node has closed the connection.
    async fn send_half(self, part: Bytes) {
        loop {
            if let Ok(mut stream) = self.eth.connect().await {
                self.tally.add("opened");
                // A reset also means that the node has closed the connection.
                let _ = stream.write_all(&part).await;
                let _ = stream.read_to_end(&mut vec![]).await;
                self.tally.add("closed by the node");
            }
            sleep(2 * SECOND).await;
        }
    }

    /// Subscribes to everything and requests blocks, without reading. Connects again when a write fails.
    async fn never_read(self) {
        let subscriptions =
            [json!(["newHeads"]), json!(["newPendingTransactions", true]), json!(["logs", {}])];
        loop {
            let session = async {
                let mut socket = self.eth.socket().await?;
                self.tally.add("opened");
                for params in &subscriptions {
                    socket.send("eth_subscribe", params).await?;
                }
                loop {
                    socket.send("eth_getBlockByNumber", &json!(["latest", true])).await?;
                    sleep(SECOND).await;
                }
            };
            let ended: Result<(), EthError> = session.await;
            self.tally.record("", &ended);
            sleep(SECOND).await;
        }
    }

    /// Subscribes to the emitter's events, and reads them as fast as they arrive.
    async fn read_events(self) {
        loop {
            let session = async {
                let mut socket = self.eth.socket().await?;
                socket.subscribe(&json!(["logs", { "address": EthCluster::EMITTER }])).await?;
                loop {
                    for _ in 0..EVENTS_PER_TX {
                        socket.receive().await?;
                    }
                    self.tally.add("times a transaction's events were read");
                }
            };
            let ended: Result<(), EthError> = session.await;
            self.tally.record("", &ended);
            sleep(SECOND).await;
        }
    }

    /// Posts 120 transactions that cannot run to DA, once per epoch. A valid transfer behind them shows when the
    /// chain has processed them.
    async fn force(self, da: Eth, tip: u128) {
        let (empty, funded) = (Key::of(EMPTY + 100), Key::of(FORCING));
        let namespace = Namespace::of(FORCED_NAMESPACE).to_base64();
        let nonce =
            async || self.eth.ask("eth_getTransactionCount", json!([funded.address(), "latest"])).await.ok();
        loop {
            let Some(before) = nonce().await else {
                sleep(SECOND).await;
                continue;
            };
            let next: u64 = quantity(&before);
            let generous = |nonce| TxEip1559 {
                gas_limit: GENEROUS_GAS,
                value: U256::from(next),
                ..transfer(nonce, tip)
            };
            let txs =
                (0..120).map(|nonce| empty.raw(generous(nonce))).chain([funded.raw(transfer(next, tip))]);
            let blob = |raw: Bytes| json!({ "namespace": namespace, "data": BASE64_STANDARD.encode(raw), "share_version": 0 });
            let blobs: Vec<Value> = txs.map(blob).collect();
            da.get("blob.Submit", json!([blobs, {}])).await;
            while nonce().await.is_none_or(|now| now == before) {
                sleep(SECOND / 2).await;
            }
            self.tally.add("epochs with such transactions were processed");
        }
    }
}
