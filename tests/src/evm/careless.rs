//! Ethereum clients that misbehave. They use any member, and never wait for a reply.
//!
//! They leave nonce gaps, replace transactions, overspend, bid below the base fee, pad their gas limits, and flood the
//! queue. Like a wallet, a client asks the member for its nonce and balance, so two members can give it the same nonce.
//! They also call contracts. On a chain with fee rules they sponsor each other, and one changes fees and gas limit.

use std::collections::BTreeSet;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, TxKind, U256};
use baton_evm_engine::rules::admission;
use baton_evm_engine::rules::ev_tx::{Call, EvTx, SignedEvTx};
use baton_evm_engine::rules::fees::{Change, PRECOMPILE};
use baton_evm_engine::rules::tx::Refusal;
use baton_messages::sequencer::{PostTxs, Receipt};
use baton_messages::types::{Height, Tx};

use super::pools::Boot;
use super::work::{ADMIN, AMSTERDAM, BURNS, COMPUTES, HAS_FEES, STORES};
use super::{CARELESS, CHAIN_ID, keys};
use crate::client::{Ack, Voucher};
use crate::cluster::Cluster;
use crate::history::{History, SeededRng};

/// Maximum time between two requests.
const PAUSE_MS: u64 = 160;

/// Maximum number of transactions in a flood.
const FLOOD_TXS: usize = 80;

/// Maximum tip of a new transaction, in wei.
const MAX_TIP: u64 = 10_000;

/// A transaction is replaced only while its tip is below this, so well-behaved clients always pay more.
const MAX_REPLACED_TIP: u128 = 400_000;

/// Number of recent transactions that a client may replace or repeat.
const RECENT: usize = 6;

/// Calldata that the pool admits, but that is too large for the sequencer.
const OVERSIZED_BYTES: usize = 10_000;

/// Returns whether an account belongs to these clients.
pub(super) fn is_careless(address: Address) -> bool {
    keys()[CARELESS].iter().any(|(_, careless)| *careless == address)
}

/// A transaction that was sent.
#[derive(Clone)]
struct Sent {
    account: usize,
    tx: TxEip1559,
    raw: Tx,
    /// The highest committed block at that time.
    since: Height,
}

/// A member's answers to a wallet.
struct Wallet {
    account: usize,
    /// The next nonce, counting pending transactions.
    nonce: u64,
    balance: U256,
    base_fee: u128,
}

/// All careless clients of a history. They have a generator of their own.
pub(super) struct Careless {
    rng: SeededRng,
    next_ms: u64,
    end_ms: u64,
    flood_txs: usize,
    sent: Vec<Sent>,
    /// Number of transactions so far. It is the least value of the next one, which makes each one unique.
    count: u64,
}

impl Careless {
    pub(super) fn new(history: &History, queue_txs: usize) -> Self {
        let rng = SeededRng::new(history.seed ^ 0x6361_7265_6c65_7373);
        Self {
            rng,
            next_ms: 0,
            end_ms: history.span_ms,
            flood_txs: queue_txs.min(FLOOD_TXS),
            sent: vec![],
            count: 0,
        }
    }

    pub(super) const fn next_ms(&self) -> u64 {
        if self.next_ms < self.end_ms { self.next_ms } else { u64::MAX }
    }

    /// Sends a request if one is due.
    pub(super) fn step(&mut self, now_ms: u64, cluster: &mut Cluster, boot: impl Fn(usize) -> Boot) {
        if now_ms < self.next_ms() {
            return;
        }
        self.next_ms = now_ms + 1 + self.rng.below(PAUSE_MS);
        let serves = |node: &usize| cluster.host(*node).node().is_some() && !cluster.host(*node).is_witness();
        let members: Vec<usize> = cluster.up().filter(serves).collect();
        let Some(&node) = members.get(self.rng.index(members.len())) else { return };
        let boot = boot(node);
        match (self.rng.below(100), self.recent()) {
            (0..5, Some(old)) => send(cluster, node, boot, vec![old.raw], Some(old.since)),
            (5..30, Some(old)) if old.tx.max_priority_fee_per_gas < MAX_REPLACED_TIP => {
                let tx = self.replacement(&old.tx);
                self.sign_and_send(cluster, node, boot, vec![(old.account, tx)]);
            }
            (30..35, _) => {
                let txs = self.flood(&boot);
                self.sign_and_send(cluster, node, boot, txs);
            }
            _ => {
                let Some(wallet) = self.wallet(&boot) else { return };
                let tx = self.single(&wallet);
                self.sign_and_send(cluster, node, boot, vec![(wallet.account, tx)]);
            }
        }
    }

    /// Sends a transaction that waits for a nonce until it expires.
    pub(super) fn leave_waiting(&mut self, cluster: &mut Cluster, node: usize, boot: Boot) {
        let wallet = self.wallet(&boot).expect("the faults have ended");
        let tx = self.transfer(&wallet, 1_000 + node as u64);
        self.sign_and_send(cluster, node, boot, vec![(wallet.account, tx)]);
    }

    fn recent(&mut self) -> Option<Sent> {
        self.sent.iter().rev().nth(self.rng.index(RECENT)).cloned()
    }

    fn account(&mut self) -> usize {
        CARELESS.start + self.rng.index(CARELESS.len())
    }

    /// Chooses an account. Returns `None` if the member cannot read it.
    fn wallet(&mut self, boot: &Boot) -> Option<Wallet> {
        // Half of the requests continue with a recent account, so that its transactions meet in the pools.
        let recent = self.recent().filter(|_| self.rng.percent(50));
        let account = recent.map_or_else(|| self.account(), |sent| sent.account);
        let address = keys()[account].1;
        let reading = boot.ledger().read_now(&BTreeSet::from([address])).ok()?;
        let state = reading.accounts[&address];
        let nonce = boot.pool().next_nonce(address, state.nonce);
        Some(Wallet { account, nonce, balance: state.balance, base_fee: reading.base_fee.into() })
    }

    /// Returns a valid transfer whose nonce is `ahead` of the wallet's.
    fn transfer(&mut self, wallet: &Wallet, ahead: u64) -> TxEip1559 {
        let tip = u128::from(1 + self.rng.below(MAX_TIP));
        TxEip1559 {
            chain_id: CHAIN_ID,
            nonce: wallet.nonce + ahead,
            gas_limit: 21_000,
            max_fee_per_gas: 2 * wallet.base_fee + tip,
            max_priority_fee_per_gas: tip,
            to: TxKind::Call(keys()[self.account()].1),
            ..TxEip1559::default()
        }
    }

    fn single(&mut self, wallet: &Wallet) -> TxEip1559 {
        let tx = self.transfer(wallet, 0);
        let capped =
            |max_fee_per_gas| TxEip1559 { max_fee_per_gas, max_priority_fee_per_gas: 1, ..tx.clone() };
        // The balance covers one such transfer. A second one waits until the account receives funds.
        let most = wallet.balance / U256::from(5) * U256::from(3);
        let calling = |to: Address, gas_limit| TxEip1559 { to: to.into(), gas_limit, ..tx.clone() };
        match self.rng.below(14) {
            7.. if wallet.account == ADMIN && HAS_FEES.get() => {
                let change = if self.rng.percent(70) {
                    Change { min_base_fee: Some(1 + self.rng.below(MAX_TIP)), ..Change::default() }
                } else {
                    Change { gas_limit: Some(20_000_000 * (1 + self.rng.below(3))), ..Change::default() }
                };
                TxEip1559 {
                    input: change.calldata().expect("it has one value"),
                    ..calling(PRECOMPILE, 200_000)
                }
            }
            8 => {
                TxEip1559 { input: U256::from(5).to_be_bytes::<32>().into(), ..calling(STORES, ample_gas()) }
            }
            9 => calling(BURNS, 8_000_000),
            10 => calling(COMPUTES, 21_000 + self.rng.below(130_000)),
            0 | 1 => TxEip1559 { nonce: tx.nonce + 1 + self.rng.below(2), ..tx },
            2 => TxEip1559 { value: most, ..tx },
            3 => TxEip1559 { value: most, nonce: tx.nonce + 1, ..tx },
            4 => TxEip1559 { value: wallet.balance, ..tx },
            // The base fee falls at first, and then stays at a few wei.
            5 => capped((wallet.base_fee / 2).max(1)),
            6 | 7 => TxEip1559 { gas_limit: 16_000_000, ..tx },
            _ => tx,
        }
    }

    /// Returns a transaction with the nonce of `old`. Some pay too little, and some cannot be stored.
    fn replacement(&mut self, old: &TxEip1559) -> TxEip1559 {
        let percent = if self.rng.percent(25) { 105 } else { 200 };
        let tx = TxEip1559 {
            max_fee_per_gas: old.max_fee_per_gas * percent / 100,
            max_priority_fee_per_gas: old.max_priority_fee_per_gas * percent / 100,
            value: U256::ZERO,
            input: Vec::new().into(),
            ..old.clone()
        };
        if self.rng.percent(15) {
            TxEip1559 { gas_limit: ample_gas(), input: vec![0; OVERSIZED_BYTES].into(), ..tx }
        } else {
            tx
        }
    }

    /// Returns enough transactions to fill a small queue. Each sender's are all ready, or all behind a gap.
    fn flood(&mut self, boot: &Boot) -> Vec<(usize, TxEip1559)> {
        let (senders, mut txs) = (1 + self.rng.index(4), vec![]);
        for _ in 0..senders {
            let Some(wallet) = self.wallet(boot) else { break };
            let gap = u64::from(self.rng.percent(50));
            let first = self.transfer(&wallet, gap);
            let nonces = (first.nonce..).take(self.flood_txs.div_ceil(senders));
            txs.extend(nonces.map(|nonce| (wallet.account, TxEip1559 { nonce, ..first.clone() })));
        }
        txs
    }

    fn sign_and_send(
        &mut self,
        cluster: &mut Cluster,
        node: usize,
        boot: Boot,
        txs: Vec<(usize, TxEip1559)>,
    ) {
        let (since, mut raws) = (cluster.reached_heights().0, vec![]);
        for (account, mut tx) in txs {
            self.count += 1;
            // The precompile takes no value.
            if tx.to == TxKind::Call(PRECOMPILE) {
                tx.gas_limit += self.count;
            } else {
                tx.value += U256::from(self.count);
            }
            let raw = if HAS_FEES.get() && self.rng.percent(10) {
                sponsored(&tx, account, self.account())
            } else {
                Tx(keys()[account].0.raw(tx.clone()).0)
            };
            raws.push(raw.clone());
            self.sent.push(Sent { account, tx, raw, since });
        }
        send(cluster, node, boot, raws, self.rng.percent(30).then_some(since));
    }
}

/// Returns enough gas for five new slots, or for oversized calldata.
fn ample_gas() -> u64 {
    if AMSTERDAM.get().is_some() { 700_000 } else { 200_000 }
}

/// Returns a transaction of type `0x76` with the same call, whose gas another account pays.
fn sponsored(tx: &TxEip1559, account: usize, sponsor: usize) -> Tx {
    let tx = EvTx {
        chain_id: tx.chain_id,
        nonce: tx.nonce,
        max_priority_fee_per_gas: tx.max_priority_fee_per_gas,
        max_fee_per_gas: tx.max_fee_per_gas,
        gas_limit: tx.gas_limit,
        calls: vec![Call { to: tx.to, value: tx.value, input: tx.input.clone() }],
        access_list: tx.access_list.clone(),
    };
    let sponsor_signature = Some(keys()[sponsor].0.sign_hash(tx.sponsor_hash(keys()[account].1)));
    let signature = keys()[account].0.sign_hash(tx.signature_hash());
    Tx(SignedEvTx { tx, signature, sponsor_signature }.encoded().0)
}

/// Sends transactions and records the acknowledgements. With `since`, they take the path of `POST /tx`, and
/// otherwise that of JSON-RPC.
pub(super) fn send(cluster: &mut Cluster, node: usize, boot: Boot, txs: Vec<Tx>, since: Option<Height>) {
    let (oracle, power) = (cluster.machine(node).oracle, cluster.host(node).power());
    txs.iter().for_each(|tx| oracle.attempt(tx));
    let net = cluster.net().clone();
    let duplicates = net.duplicates();
    drop(cluster.begin(node, move |member| async move {
        let voucher = Voucher::new(node, member.reader());
        let acks: Vec<Option<Ack>> = if since.is_some() {
            let posted = member.ports().sequencer.post_txs.send(PostTxs { txs: txs.clone(), since }).await;
            let Ok(Ok(posted)) = posted else { return };
            let ack = |receipt| match receipt {
                Receipt::Queued(_) => Some(Ack::Accepted),
                Receipt::InChain(_, place) => Some(Ack::Committed(place)),
                Receipt::Dropped(..) => None,
            };
            posted.receipts.into_iter().map(ack).collect()
        } else {
            let read = |tx| admission::read(&boot.shared.senders, tx).expect("it is well-formed");
            let results = boot.pool().submit_without_applying(txs.iter().map(read).collect()).await;
            // A real connection duplicates no request.
            if net.duplicates() == duplicates && !power.is_off() {
                for (tx, result) in txs.iter().zip(&results) {
                    assert!(
                        !matches!(result, Err(Refusal::Known)) || oracle.submissions(tx) > 1,
                        "P3: n{node} refused the only submission of {} as already known",
                        tx.hash()
                    );
                }
            }
            results.into_iter().map(|result| result.is_ok().then_some(Ack::Accepted)).collect()
        };
        for (tx, ack) in txs.iter().zip(acks) {
            if let Some(ack) = ack.filter(|_| !power.is_off()) {
                voucher.record(&oracle, tx, ack);
            }
        }
    }));
}
