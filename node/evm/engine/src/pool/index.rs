//! The pool's state: pending transactions by sender and nonce, kept in step with the queue and the chain.
//!
//! The index performs no input or output. It collects the transactions that it removes in `departures`, and the
//! actor notifies the sequencer and the waiting clients.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use alloy_primitives::{Address, B256};
use baton_messages::da_limit::DaLimit;
use baton_messages::types::Hash;
use tokio::time::Instant;

use super::entry::{Entry, Stage};
use super::fate::Fates;
use super::ranking::Ranking;
use super::sender::Sender;
use super::sponsors::Pledges;
use super::{Config, Counts, Fate, PendingTx, Reading, Status};
use crate::execution::pool_link::DecodeCache;

/// The source of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A client, which has no acknowledgement yet.
    Client,
    /// A client that repeats an earlier post. The sequencer may refuse that as too old, so it evicts nothing.
    Repeat,
    /// A member that has already acknowledged the transaction.
    Member,
}

/// A transaction that has left the index.
#[derive(Debug)]
pub(super) struct Departure {
    pub(super) entry: Entry,
    /// `None` if the transaction was mined, or never reached the queue.
    pub(super) fate: Option<Fate>,
}

/// The last executed block, as far as the pool knows.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Head {
    pub(super) number: u64,
    /// The gas limit and the base fee of the next block.
    pub(super) gas_limit: u64,
    pub(super) base_fee: u64,
}

#[derive(Debug)]
pub(super) struct Index {
    pub(super) config: Config,
    pub(super) max_tx_gas: u64,
    pub(super) senders: BTreeMap<Address, Sender>,
    places: HashMap<Hash, (Address, u64)>,
    ids: HashMap<B256, Hash>,
    pub(super) decoded: DecodeCache,
    /// Committed transactions that are not executed yet, by height and index.
    pub(super) committed: BTreeMap<(u64, usize), Hash>,
    /// Transactions that the next block may take although they are still being stored.
    pub(super) proposed: BTreeSet<Hash>,
    /// Number and total size of the transactions that occupy the queue.
    pub(super) queued_txs: usize,
    pub(super) queued_bytes: usize,
    /// Number of nonces that have a transaction.
    pub(super) counts: Counts,
    pub(super) pledges: Pledges,
    pub(super) head: Head,
    pub(super) da_limit: Option<DaLimit>,
    /// The best bid that had to wait for DA when the limit was last reported.
    pub(super) marginal_bid: Option<u128>,
    /// The height up to which the sequencer has reported committed transactions. `None` on a node without a
    /// queue.
    pub(super) scanned: Option<u64>,
    /// The height up to which blocks may hold senders' earlier nonces that this pool lacks. Until that block is
    /// executed, a transaction can seem to wait although it is ready.
    complete_at: u64,
    /// The last block at which no account was outdated. The head can be newer, because any reading moves it.
    pub(super) accounts_at: u64,
    /// Whether the sequencer's first scan after loading its queue is still being reported.
    pub(super) is_loading: bool,
    /// Senders with a used nonce. The sequencer has yet to report whether their pending transaction used it.
    unsettled: BTreeSet<Address>,
    /// Queued transactions that this node's state rules out. They stay until a purge has confirmed that state.
    pub(super) suspects: BTreeSet<Hash>,
    /// The order of eviction. Built when the pool is full, and discarded at the next tick once it is outdated.
    pub(super) ranking: Option<Ranking>,
    pub(super) fates: Fates,
    pub(super) departures: Vec<Departure>,
    arrivals: u64,
    pub(super) version: u64,
}

impl Index {
    pub(super) fn new(config: Config) -> Self {
        Self {
            config,
            max_tx_gas: u64::MAX,
            senders: BTreeMap::new(),
            places: HashMap::new(),
            ids: HashMap::new(),
            decoded: DecodeCache::default(),
            committed: BTreeMap::new(),
            proposed: BTreeSet::new(),
            queued_txs: 0,
            queued_bytes: 0,
            counts: Counts::default(),
            pledges: Pledges::default(),
            head: Head::default(),
            da_limit: None,
            marginal_bid: None,
            scanned: None,
            complete_at: 0,
            accounts_at: 0,
            is_loading: false,
            unsettled: BTreeSet::new(),
            suspects: BTreeSet::new(),
            ranking: None,
            fates: Fates::new(),
            departures: Vec::new(),
            arrivals: 0,
            version: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.places.len()
    }

    pub(super) fn entry(&self, id: &Hash) -> Option<&Entry> {
        let (sender, nonce) = self.places.get(id)?;
        self.senders[sender].slots()[nonce].entries.iter().find(|entry| entry.tx.id == *id)
    }

    pub(super) fn by_hash(&self, hash: &B256) -> Option<&Entry> {
        self.entry(self.ids.get(hash)?)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.senders.values().flat_map(|txs| txs.slots().values()).flat_map(|slot| &slot.entries)
    }

    pub(super) fn status(&self, hash: &B256) -> Status {
        match self.by_hash(hash) {
            Some(Entry { stage: Stage::Committed(..), .. }) => Status::Ready,
            Some(Entry { tx, .. }) => {
                let obstacle = self.senders[&tx.sender].obstacle(tx.nonce, self.head.base_fee);
                obstacle.map_or(Status::Ready, Status::Waiting)
            }
            None => self.fates.get(hash).cloned().map_or(Status::Unknown, Status::Dropped),
        }
    }

    pub(super) fn new_entry(&mut self, tx: Arc<PendingTx>, stage: Stage) -> Entry {
        self.arrivals += 1;
        Entry { tx, stage, arrival: self.arrivals, since: Instant::now(), is_sponsor_short: false }
    }

    /// Changes one sender's transactions or account, and updates everything that depends on them.
    pub(super) fn change<T>(&mut self, address: Address, change: impl FnOnce(&mut Sender) -> T) -> T {
        self.version += 1;
        let market = self.market();
        let sender = self.senders.entry(address).or_default();
        let before = sender.counts();
        let result = change(sender);
        let after = sender.counts();
        self.counts.gapless = self.counts.gapless + after.gapless - before.gapless;
        self.counts.gapped = self.counts.gapped + after.gapped - before.gapped;
        if let Some(ranking) = &mut self.ranking {
            ranking.update(address, sender, &self.config, market);
        }
        if sender.slots().is_empty() {
            self.senders.remove(&address);
        }
        result
    }

    /// Adds an entry that is not committed.
    pub(super) fn insert(&mut self, entry: Entry) {
        let tx = &entry.tx;
        self.places.insert(tx.id, (tx.sender, tx.nonce));
        self.ids.insert(tx.hash, tx.id);
        self.decoded.entries().insert(tx.id, Arc::clone(tx));
        self.pledges.add(&entry);
        self.queued_txs += 1;
        self.queued_bytes += tx.raw.0.len();
        self.change(tx.sender, |sender| sender.insert(entry));
    }

    /// Removes an entry without recording a departure.
    pub(super) fn take(&mut self, id: &Hash) -> Option<Entry> {
        let (sender, nonce) = self.places.remove(id)?;
        let entry = self.change(sender, |sender| sender.remove(nonce, id))?;
        self.ids.remove(&entry.tx.hash);
        self.proposed.remove(id);
        self.suspects.remove(id);
        self.decoded.entries().remove(id);
        self.pledges.remove(&entry);
        match entry.stage {
            Stage::Committed(height, index) => drop(self.committed.remove(&(height, index))),
            Stage::Storing | Stage::Stored => self.release(&entry.tx),
        }
        Some(entry)
    }

    fn release(&mut self, tx: &PendingTx) {
        self.queued_txs -= 1;
        self.queued_bytes -= tx.raw.0.len();
    }

    pub(super) fn depart(&mut self, entry: Entry, fate: Option<Fate>) {
        if let Some(fate) = &fate {
            self.fates.record(entry.tx.hash, fate.clone());
        }
        self.departures.push(Departure { entry, fate });
    }

    /// Removes a transaction if it is at the given stage.
    pub(super) fn remove(&mut self, id: &Hash, stage: Stage, fate: Option<Fate>) {
        if self.entry(id).is_some_and(|entry| entry.stage == stage)
            && let Some(entry) = self.take(id)
        {
            self.depart(entry, fate);
        }
    }

    fn set_stage(&mut self, tx: &PendingTx, stage: Stage) {
        self.change(tx.sender, |sender| {
            sender.entry_mut(tx.nonce, &tx.id).expect("the caller has found the entry").stage = stage;
        });
    }

    /// Records that a transaction is in the queue, and drops the one that it replaces. Returns whether that is news.
    ///
    /// A transaction that was not admitted, because it was queued before a restart, is added without checks.
    pub(super) fn stored(&mut self, tx: &Arc<PendingTx>) -> bool {
        match self.entry(&tx.id).map(|entry| entry.stage) {
            Some(Stage::Stored | Stage::Committed(..)) => return false,
            Some(Stage::Storing) => self.set_stage(tx, Stage::Stored),
            None => {
                let entry = self.new_entry(Arc::clone(tx), Stage::Stored);
                self.insert(entry);
            }
        }
        self.fates.clear(&tx.hash);
        let slot = &self.senders[&tx.sender].slots()[&tx.nonce];
        let stored = slot.entries.iter().filter(|entry| entry.stage == Stage::Stored);
        let mut replaced: Vec<(Hash, B256)> = stored.map(|entry| (entry.tx.id, entry.tx.hash)).collect();
        let (_, winner) = replaced.pop().expect("this transaction is stored");
        for (id, _) in replaced {
            self.remove(&id, Stage::Stored, Some(Fate::Replaced(winner)));
        }
        self.settle(tx.sender);
        true
    }

    /// Records that the sequencer has scanned the blocks up to `height`. `committed` lists that block's transactions.
    pub(super) fn scan(&mut self, height: u64, committed: &[Hash]) {
        for (index, id) in committed.iter().enumerate() {
            let Some(entry) = self.entry(id).filter(|entry| !matches!(entry.stage, Stage::Committed(..)))
            else {
                continue;
            };
            let tx = Arc::clone(&entry.tx);
            self.set_stage(&tx, Stage::Committed(height, index));
            self.release(&tx);
            self.committed.insert((height, index), tx.id);
        }
        self.scanned = Some(height);
        self.proposed.clear();
        if self.is_loading {
            self.expect_block(height);
            self.is_loading = !committed.is_empty();
        }
        for sender in std::mem::take(&mut self.unsettled) {
            self.settle(sender);
        }
    }

    /// Records that blocks up to `height` may hold transactions that this pool lacks.
    pub(super) fn expect_block(&mut self, height: u64) {
        self.complete_at = self.complete_at.max(height);
    }

    /// Returns whether the engine is too far behind to know which transactions wait. If so, none expires or is
    /// evicted for waiting.
    pub(super) const fn is_behind(&self) -> bool {
        self.is_loading || self.accounts_at < self.complete_at
    }

    /// Returns the senders of the committed transactions in blocks up to `height`.
    pub(super) fn committed_senders(&self, height: u64) -> impl Iterator<Item = Address> {
        self.committed.range(..=(height, usize::MAX)).map(|(_, id)| self.places[id].0)
    }

    /// Applies a reading of the chain. Accounts of senders without transactions are ignored.
    pub(super) fn learn(&mut self, reading: &Reading) {
        let number = reading.header.number;
        if number > self.head.number || self.head.gas_limit == 0 {
            if let Some(ranking) = &mut self.ranking {
                ranking.is_outdated |= self.head.base_fee != reading.base_fee;
            }
            self.head = Head { number, gas_limit: reading.gas_limit, base_fee: reading.base_fee };
        }
        for (address, account) in &reading.accounts {
            if self.senders.contains_key(address) {
                self.change(*address, |sender| sender.learn(*account));
                self.settle(*address);
            }
        }
        // A committed transaction that is still here, although its block is executed, was skipped.
        let executed = self.committed.range(..=(number, usize::MAX));
        let skipped = executed.filter(|(_, id)| reading.accounts.contains_key(&self.places[*id].0));
        for ((height, index), id) in skipped.map(|(place, id)| (*place, *id)).collect::<Vec<_>>() {
            self.remove(&id, Stage::Committed(height, index), Some(Fate::Skipped(height)));
        }
    }

    /// Compares the balances of the reading's sponsors with the transactions that they pay for.
    pub(super) fn learn_sponsors(&mut self, reading: &Reading) {
        for (sponsor, account) in &reading.accounts {
            let can_run = |tx: &PendingTx| {
                tx.max_fee >= u128::from(self.head.base_fee) && self.senders[&tx.sender].is_gapless(tx.nonce)
            };
            for (tx, is_short) in self.pledges.allot(sponsor, account.balance, can_run) {
                self.change(tx.sender, |sender| sender.set_sponsor_short(&tx, is_short));
            }
        }
    }

    /// Forgets all accounts and the head, after the engine has gone back to an earlier block.
    pub(super) fn unlearn(&mut self) {
        self.expect_block(self.head.number);
        (self.head, self.ranking, self.accounts_at) = (Head::default(), None, 0);
        for address in self.senders.keys().copied().collect::<Vec<_>>() {
            self.change(address, Sender::unlearn);
        }
    }

    /// Removes a sender's mined transactions, and suspects the others whose nonce is used.
    fn settle(&mut self, address: Address) {
        let Some(sender) = self.senders.get(&address) else { return };
        let Some(account) = sender.account().copied() else { return };
        let used = sender.slots().range(..account.nonce).flat_map(|(_, slot)| &slot.entries);
        for (id, stage) in used.map(|entry| (entry.tx.id, entry.stage)).collect::<Vec<_>>() {
            match (stage, self.scanned) {
                (Stage::Storing, _) => {}
                (Stage::Committed(..), _) | (Stage::Stored, None) => self.remove(&id, stage, None),
                (Stage::Stored, Some(scanned)) if scanned >= account.block => drop(self.suspects.insert(id)),
                (Stage::Stored, Some(_)) => drop(self.unsettled.insert(address)),
            }
        }
    }

    /// Returns the queued transactions that arrived more than a lifetime ago and are not ready, highest nonce first.
    pub(super) fn expired(&self) -> Vec<Hash> {
        let Some(cutoff) = Instant::now().checked_sub(self.config.lifetime).filter(|_| !self.is_behind())
        else {
            return Vec::new();
        };
        let waiting = self.senders.values().flat_map(|sender| sender.waiting(self.head.base_fee));
        let old = waiting.filter(|entry| entry.since <= cutoff && entry.stage == Stage::Stored);
        Vec::from_iter(old.map(|entry| entry.tx.id)).into_iter().rev().collect()
    }
}
