//! The transaction pool: an in-memory index of pending transactions by sender and nonce.
//!
//! The transactions themselves are stored durably in the sequencer's queue. The pool serves queries about
//! pending transactions. It also admits new transactions by geth's rules, because wallets rely on those
//! rules. On the leader, the pool also contains the transactions that other members have forwarded.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alloy_consensus::transaction::Transaction;
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, B256, U256};
use baton_messages::types::Hash;
use tokio::sync::broadcast;

use crate::tables::Account;
use crate::tx::{self, Refusal, Sent};

/// Minimum fee increase for a replacement transaction, in percent.
const PRICE_BUMP: u128 = 10;

/// Maximum number of transactions per sender that wait behind a nonce gap, that is, for a missing earlier
/// nonce.
const MAX_GAPPED: usize = 1024;

/// The pool counts as busy once it holds `BUSY_TXS` transactions or `BUSY_BYTES` bytes. A busy pool rejects a
/// new transaction if an earlier nonce of its sender is missing. Such a transaction can occupy the pool for
/// hours.
const BUSY_TXS: usize = 25_000;
const BUSY_BYTES: usize = 16 << 20;

/// Number of transactions that a slow subscriber may lag behind.
const FEED_CAPACITY: usize = 4096;

/// A pending transaction.
#[derive(Clone, Debug)]
pub struct PendingTx {
    pub tx: Arc<Sent>,
    /// The transaction's id in the sequencer's queue.
    pub id: Hash,
    /// The arrival time, in seconds: the timestamp of the latest block when the transaction arrived.
    pub since: u64,
}

#[doc(hidden)]
pub use self::PendingTx as Waiting;

impl PendingTx {
    fn bytes(&self) -> usize {
        self.tx.encode_2718_len()
    }
}

/// Pending transactions, shared by the engine and the JSON-RPC server.
#[derive(Clone, Debug)]
pub struct Pool {
    inner: Arc<Mutex<Inner>>,
    feed: broadcast::Sender<Arc<Sent>>,
}

#[derive(Debug, Default)]
struct Inner {
    by_sender: HashMap<Address, BTreeMap<u64, PendingTx>>,
    by_hash: HashMap<B256, (Address, u64)>,
    by_id: HashMap<Hash, B256>,
    /// Total encoded size of all transactions.
    bytes: usize,
}

impl Default for Pool {
    fn default() -> Self {
        Self { inner: Arc::default(), feed: broadcast::channel(FEED_CAPACITY).0 }
    }
}

impl Pool {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Validates a new transaction and adds it. `account` is the sender's account at the latest block.
    ///
    /// # Errors
    ///
    /// Returns an error if geth's pool would reject the transaction.
    pub fn admit(&self, waiting: PendingTx, account: &Account) -> Result<(), Refusal> {
        let mut inner = self.lock();
        inner.judge(&waiting, account)?;
        inner.insert(waiting.clone());
        drop(inner);
        let _ = self.feed.send(waiting.tx);
        Ok(())
    }

    /// Adds a transaction that is already in the sequencer's queue, without admission checks.
    ///
    /// If the pool has a transaction with the same sender and nonce, the new transaction is added only if it
    /// pays enough to replace the old one.
    pub fn note(&self, waiting: PendingTx) {
        let mut inner = self.lock();
        let same_nonce =
            inner.by_sender.get(&waiting.tx.signer()).and_then(|all| all.get(&waiting.tx.nonce()));
        if same_nonce.is_none_or(|old| replaces(&waiting.tx, &old.tx)) {
            inner.insert(waiting.clone());
            drop(inner);
            let _ = self.feed.send(waiting.tx);
        }
    }

    /// Removes a transaction that is no longer pending.
    pub fn forget(&self, hash: &B256) {
        self.lock().remove(hash);
    }

    /// Removes the sender's transactions with a nonce below `next`.
    pub fn used(&self, sender: Address, next: u64) {
        let mut inner = self.lock();
        let Some(waiting) = inner.by_sender.get(&sender) else { return };
        let old: Vec<B256> = waiting.range(..next).map(|(_, waiting)| *waiting.tx.tx_hash()).collect();
        old.iter().for_each(|hash| inner.remove(hash));
    }

    /// Looks up a transaction by its Ethereum hash.
    #[must_use]
    pub fn get(&self, hash: &B256) -> Option<PendingTx> {
        let inner = self.lock();
        let (sender, nonce) = inner.by_hash.get(hash)?;
        inner.by_sender.get(sender)?.get(nonce).cloned()
    }

    /// Looks up a transaction by its id in the sequencer's queue.
    #[must_use]
    pub fn by_id(&self, id: &Hash) -> Option<PendingTx> {
        let hash = *self.lock().by_id.get(id)?;
        self.get(&hash)
    }

    /// Returns the sender's next nonce, counting pending transactions. `next` is the account nonce at the
    /// latest block.
    #[must_use]
    pub fn next_nonce(&self, sender: Address, next: u64) -> u64 {
        let inner = self.lock();
        let Some(waiting) = inner.by_sender.get(&sender) else { return next };
        waiting.range(next..).zip(next..).take_while(|((nonce, _), expected)| *nonce == expected).count()
            as u64
            + next
    }

    /// Returns all pending transactions, grouped by sender and sorted by nonce.
    #[must_use]
    pub fn all(&self) -> BTreeMap<Address, Vec<PendingTx>> {
        let inner = self.lock();
        let each = inner.by_sender.iter();
        each.map(|(sender, waiting)| (*sender, waiting.values().cloned().collect())).collect()
    }

    /// Returns the queue ids of the transactions that arrived before `time`, in seconds.
    #[must_use]
    pub fn since_before(&self, time: u64) -> Vec<Hash> {
        let inner = self.lock();
        let all = inner.by_sender.values().flat_map(BTreeMap::values);
        all.filter(|waiting| waiting.since < time).map(|waiting| waiting.id).collect()
    }

    /// Returns the number of pending transactions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.lock().by_hash.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Subscribes to transactions added after this call.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<Arc<Sent>> {
        self.feed.subscribe()
    }
}

/// Returns whether `new` pays enough to replace `old`.
#[must_use]
pub fn replaces(new: &Sent, old: &Sent) -> bool {
    let enough = |new: u128, old: u128| new > old && new >= old.saturating_mul(100 + PRICE_BUMP) / 100;
    let tip = |tx: &Sent| tx.max_priority_fee_per_gas().unwrap_or_else(|| tx.max_fee_per_gas());
    enough(new.max_fee_per_gas(), old.max_fee_per_gas()) && enough(tip(new), tip(old))
}

impl Inner {
    fn judge(&self, new: &PendingTx, account: &Account) -> Result<(), Refusal> {
        let (tx, balance) = (&new.tx, account.balance);
        if self.by_hash.contains_key(tx.tx_hash()) {
            return Err(Refusal::Known);
        }
        if tx.nonce() < account.nonce {
            return Err(Refusal::NonceTooLow { next: account.nonce, nonce: tx.nonce() });
        }
        let cost = tx::cost(tx).unwrap_or(U256::MAX);
        if cost > balance {
            return Err(Refusal::Funds { balance, cost, over: cost - balance });
        }
        let none = BTreeMap::new();
        let waiting = self.by_sender.get(&tx.signer()).unwrap_or(&none);
        let others = waiting.range(account.nonce..).filter(|(nonce, _)| **nonce != tx.nonce());
        let (mut queued, mut gapped, mut next) = (U256::ZERO, 0, account.nonce);
        // Transactions behind a nonce gap do not count against the balance until the gap is filled.
        let replaces_one = waiting.contains_key(&tx.nonce());
        for (nonce, other) in others {
            next += u64::from(replaces_one && next == tx.nonce());
            if *nonce == next {
                next += 1;
                queued = queued.saturating_add(tx::cost(&other.tx).unwrap_or(U256::MAX));
            } else {
                gapped += 1;
            }
        }
        if let Some(old) = waiting.get(&tx.nonce())
            && !replaces(tx, &old.tx)
        {
            return Err(Refusal::ReplacementUnderpriced);
        }
        let need = queued.saturating_add(cost);
        if need > balance {
            return Err(Refusal::QueuedFunds { balance, queued, cost, over: need - balance });
        }
        let is_busy = self.by_hash.len() >= BUSY_TXS || self.bytes >= BUSY_BYTES;
        if tx.nonce() > next && (gapped >= MAX_GAPPED || is_busy) {
            return Err(Refusal::Full);
        }
        Ok(())
    }

    fn insert(&mut self, waiting: PendingTx) {
        let (sender, nonce, hash) = (waiting.tx.signer(), waiting.tx.nonce(), *waiting.tx.tx_hash());
        self.by_hash.insert(hash, (sender, nonce));
        self.by_id.insert(waiting.id, hash);
        self.bytes += waiting.bytes();
        if let Some(old) = self.by_sender.entry(sender).or_default().insert(nonce, waiting) {
            self.bytes -= old.bytes();
            // The same transaction can be inserted twice. `old` then has the same index keys as the new
            // entry, and those keys must stay. So remove the keys only if `old` is a different transaction.
            if *old.tx.tx_hash() != hash {
                self.by_hash.remove(old.tx.tx_hash());
                self.by_id.remove(&old.id);
            }
        }
    }

    fn remove(&mut self, hash: &B256) {
        let Some((sender, nonce)) = self.by_hash.remove(hash) else { return };
        let Some(waiting) = self.by_sender.get_mut(&sender) else { return };
        if let Some(removed) = waiting.remove(&nonce) {
            self.bytes -= removed.bytes();
            self.by_id.remove(&removed.id);
        }
        if waiting.is_empty() {
            self.by_sender.remove(&sender);
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_consensus::transaction::Recovered;

    use super::*;
    use crate::dev::Key;

    /// Returns a pending transaction attributed to `sender`, regardless of its signature.
    fn waiting(sender: u64, nonce: u64) -> PendingTx {
        let raw = Key::of(1).transfer(1, nonce, Address::ZERO, U256::from(sender), 1);
        let tx = tx::decode(&raw).unwrap();
        let tx = Arc::new(Recovered::new_unchecked(tx, Address::left_padding_from(&sender.to_be_bytes())));
        PendingTx { tx, id: Hash::of(&raw), since: 0 }
    }

    #[test]
    fn a_busy_pool_refuses_transactions_behind_a_nonce_gap() {
        let (pool, rich) = (Pool::default(), Account { balance: U256::MAX, ..Account::EMPTY });
        pool.admit(waiting(1, 5), &rich).unwrap();
        (0..BUSY_TXS as u64).for_each(|sender| pool.note(waiting(sender + 10, 0)));
        assert_eq!(pool.admit(waiting(2, 5), &rich), Err(Refusal::Full));
        pool.admit(waiting(2, 0), &rich).unwrap();
        pool.admit(waiting(2, 1), &rich).unwrap();
    }
}
