//! A trial at the end of a history: one sender does its worst with valid transactions (P11).
//!
//! The best-paying client must be mined within a bound, and the sender must pay. No leader may change, no engine may
//! count as failed, and owed forced transactions must keep their deadline.

use std::collections::BTreeSet;
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, keccak256};
use baton_evm_engine::pool::Order;
use baton_evm_engine::state::records;
use baton_messages::da::{Blob, Namespace};
use baton_messages::epoch::Epochs;
use baton_messages::types::{DaHeight, Height, Tx};

use super::careless::send;
use super::pools::{Boot, pass};
use super::work::{BURNS, COMPUTES};
use super::{CHAIN_ID, keys};
use crate::cluster::Cluster;
use crate::history::{History, Limits};

const ABUSER: usize = 998;
const WALLET: usize = 999;

/// The input of the transactions of a backlog. One that follows a shed nonce is listed, but cannot run.
pub(super) const BACKLOG_INPUT: &[u8] = b"b";

/// The epoch of the histories with a forced backlog. A quarter of it has several blocks.
pub(super) const LONG_EPOCH: u64 = 80;

/// Gas that takes longer than every watchdog and timeout.
const SLOW_GAS: u64 = 15_000_000;

/// The wallet waits for the block in flight, one of forced transactions, and its own.
const WALLET_BLOCKS: u64 = 3;

const STEP: Duration = Duration::from_millis(20);
const STEPS_PER_DA_BLOCK: u32 = 10;
const MAX_STEPS: u32 = 1_500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Abuse {
    /// One slow transaction.
    Slow,
    /// The same, and leadership moves while it runs.
    Interrupted,
    /// The same, forced.
    SlowForced,
    /// Calls that each take a block's time, but little of its gas.
    Flood,
    /// Forced transactions that fill the blocks of more than an epoch, and an owed one behind them.
    Backlog,
}

impl Abuse {
    pub(super) const fn of(history: &History) -> Self {
        let can_force = history.shape.forced_ms > 0;
        match history.seed % 13 {
            _ if can_force && history.shape.limits.epoch >= LONG_EPOCH => Self::Backlog,
            0 => Self::Slow,
            1 => Self::Interrupted,
            5..10 if can_force => Self::SlowForced,
            _ => Self::Flood,
        }
    }

    /// Runs the trial on a cluster at rest. `members` are the running members with an engine.
    pub(super) fn run(self, cluster: &mut Cluster, members: &[usize], boot: impl Fn(usize) -> Boot) {
        let leader = cluster.wait_for_leader();
        let mut trial = Trial { abuse: self, boot: boot(leader), cluster, leader };
        let before = trial.troubles(members);
        match self {
            Self::Slow => trial.queued(vec![call(0, COMPUTES, SLOW_GAS)]),
            Self::Flood => {
                let count = trial.boot.pool().config().max_txs.min(12) as u64 / 2;
                trial.queued((0..count).map(|nonce| call(nonce, COMPUTES, 250_000)).collect());
            }
            Self::Interrupted => trial.interrupted(members),
            Self::SlowForced => trial.forced(vec![call(0, COMPUTES, SLOW_GAS)]),
            Self::Backlog => {
                let block = trial.boot.ledger().read_now(&BTreeSet::new()).expect("the faults have ended");
                // One without gas fits any block, so it is owed wherever it stands.
                let gas = |nonce| if nonce < 200 { block.gas_limit / 4 } else { 0 };
                let tx = |nonce| TxEip1559 { input: BACKLOG_INPUT.into(), ..call(nonce, BURNS, gas(nonce)) };
                trial.forced((0..=200).map(tx).collect());
            }
        }
        let tip = trial.cluster.reached_heights().0;
        trial.wait("not every member executes the blocks", |trial| {
            members.iter().all(|node| trial.cluster.host(*node).executions().reached() >= tip)
        });
        let after = trial.troubles(members);
        assert!(
            self == Self::Interrupted || before == after,
            "P11: {self:?} changed the terms and failures from {before:?} to {after:?}"
        );
    }
}

fn call(nonce: u64, to: Address, gas_limit: u64) -> TxEip1559 {
    let tx =
        TxEip1559 { max_fee_per_gas: 2_000_000_000, max_priority_fee_per_gas: 5, ..TxEip1559::default() };
    TxEip1559 { chain_id: CHAIN_ID, nonce, gas_limit, to: to.into(), ..tx }
}

fn signed(account: usize, txs: Vec<TxEip1559>) -> Vec<Tx> {
    txs.into_iter().map(|tx| Tx(keys()[account].0.raw(tx).0)).collect()
}

struct Trial<'a> {
    abuse: Abuse,
    cluster: &'a mut Cluster,
    leader: usize,
    boot: Boot,
}

impl Trial<'_> {
    /// Returns each member's term, and its counts of failed and refused calls of the engine.
    fn troubles(&self, members: &[usize]) -> Vec<[u64; 3]> {
        let troubles = |node: &usize| {
            let (vote, metrics) = (self.cluster.host(*node).vote(), self.cluster.metrics(*node));
            [
                vote.map_or(0, |vote| vote.leader_id.term),
                metrics.syncer.failures.get(),
                metrics.engine.refused.get(),
            ]
        };
        members.iter().map(troubles).collect()
    }

    /// Advances time, and the DA layer with it.
    fn wait(&mut self, problem: &str, holds: impl Fn(&Self) -> bool) {
        for step in 1..MAX_STEPS {
            if holds(self) {
                return;
            }
            if step % STEPS_PER_DA_BLOCK == 0 {
                self.cluster.ledger().make_block();
            }
            pass(self.cluster, STEP);
        }
        panic!(
            "P11: with {:?}, {problem}; {}; {}",
            self.abuse,
            self.cluster.describe(),
            self.cluster.obstacles()
        );
    }

    /// Waits until a transaction has run, and returns its height.
    fn mined(&mut self, whose: &str, tx: &Tx) -> u64 {
        let place =
            |this: &Self| records::place(this.boot.state().as_ref(), &keccak256(&tx.0)).ok().flatten();
        self.wait(&format!("{whose} transaction is not mined"), |this| place(this).is_some());
        place(self).expect("it was found").number
    }

    fn send(&mut self, account: usize, txs: Vec<TxEip1559>) -> Tx {
        let txs = signed(account, txs);
        let last = txs.last().expect("there are transactions").clone();
        send(self.cluster, self.leader, self.boot.clone(), txs, None);
        last
    }

    /// Checks that the best-paying client is mined in time. In order of arrival, `queued` transactions precede it.
    fn serve_wallet(&mut self, queued: usize) {
        let sent_at = self.cluster.reached_heights().0.0;
        let tx = TxEip1559 { max_priority_fee_per_gas: 6, ..call(0, Address::ZERO, 21_000) };
        let tx = self.send(WALLET, vec![tx]);
        let waited = self.mined("the wallet's", &tx) - sent_at;
        let ahead = if self.boot.pool().config().order == Order::Arrival { queued as u64 } else { 0 };
        assert!(
            waited <= WALLET_BLOCKS + ahead,
            "P11: with {:?}, the wallet waited {waited} blocks",
            self.abuse
        );
    }

    fn queued(&mut self, txs: Vec<TxEip1559>) {
        let (count, last) = (txs.len(), self.send(ABUSER, txs));
        pass(self.cluster, STEP * 6);
        self.serve_wallet(count);
        self.mined("the abuser's", &last);
    }

    fn interrupted(&mut self, members: &[usize]) {
        let tx = self.send(ABUSER, vec![call(0, COMPUTES, SLOW_GAS)]);
        pass(self.cluster, Duration::from_secs(1));
        if let Some(other) = members.iter().find(|node| **node != self.leader) {
            drop(self.cluster.begin_transfer(self.leader, *other));
        }
        self.mined("the abuser's", &tx);
    }

    /// Forces transactions, of which the first and the last are owed.
    fn forced(&mut self, txs: Vec<TxEip1559>) {
        let (txs, ledger, reader) =
            (signed(ABUSER, txs), self.cluster.ledger(), self.cluster.reader(self.leader));
        txs.iter().for_each(|tx| self.cluster.machine(self.leader).oracle.attempt(tx));
        let blob = |tx: &Tx| Blob { namespace: Namespace::of("forced"), data: tx.0.clone() };
        let epochs = Epochs::of(reader.genesis());
        let end = epochs.at(ledger.append(txs.iter().map(blob).collect())).end;
        let first = self.mined("an owed", &txs[0]);
        self.serve_wallet(0);
        self.wait("the epoch is not consumed", |_| reader.forced().da_height > end);
        let lists_last = |height: &Height| {
            reader
                .block(*height)
                .ok()
                .flatten()
                .is_some_and(|block| block.txs().contains(&txs[txs.len() - 1]))
        };
        let listed = (first..=reader.tip().height.0).map(Height).find(lists_last);
        let listed = listed.expect("E7: an owed transaction was shed");
        self.wait("blocks do not reach DA", |_| reader.da_progress().included >= listed);
        // The last block without the transaction must be on DA in time. The shortest epochs never allow that.
        let (posted, deadline) =
            (ledger.header_places()[&listed.previous()], DaHeight(end.0 + epochs.size()));
        assert!(
            posted <= deadline || epochs.size() < Limits::default().epoch,
            "E7: with {:?}, a block at DA height {posted} lacks what was owed by {deadline}",
            self.abuse
        );
    }
}
