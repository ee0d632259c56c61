//! Recovers the senders of transactions, in parallel and with a cache.

use std::num::NonZeroUsize;
use std::sync::Arc;

use alloy_consensus::TxEnvelope;
use alloy_consensus::transaction::Recovered;
use alloy_primitives::{Address, B256};
use baton_messages::chain::Block;
use baton_messages::sync::Mutex;
use baton_messages::types::Tx;
use tokio::sync::Semaphore;

use super::envelope::{Envelope, Sent};
use super::tx::{Refusal, Rules, decode, recover};

/// Capacity of the sender cache, in transactions.
const SENDER_CACHE_SIZE: NonZeroUsize = NonZeroUsize::new(1 << 17).expect("not zero");

/// Minimum number of signatures per thread. For fewer signatures, a hand-over to another thread gains too little.
const MIN_TXS_PER_THREAD: usize = 32;

/// Cache of recovered senders, shared by block execution, `FilterTxs` and the JSON-RPC server.
#[derive(Clone, Debug)]
pub struct Senders {
    known: Arc<Mutex<lru::LruCache<B256, Address>>>,
    threads: usize,
    rules: Rules,
    /// The permit for the one thread that works ahead.
    ahead: Arc<Semaphore>,
}

impl Default for Senders {
    fn default() -> Self {
        Self {
            known: Arc::new(Mutex::new(lru::LruCache::new(SENDER_CACHE_SIZE))),
            threads: 1,
            rules: Rules::Ethereum,
            ahead: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Senders {
    /// Sets the number of threads that recover senders, and that an engine with this cache uses for hashing. With one,
    /// all work stays on the calling thread, as the simulation requires.
    #[must_use]
    pub const fn on_threads(mut self, threads: usize) -> Self {
        self.threads = threads;
        self
    }

    pub(crate) const fn threads(&self) -> usize {
        self.threads
    }

    /// Sets the rules by which `admission` reads and checks transactions. The default is Ethereum's.
    #[must_use]
    pub const fn with_rules(mut self, rules: Rules) -> Self {
        self.rules = rules;
        self
    }

    #[must_use]
    pub const fn rules(&self) -> Rules {
        self.rules
    }

    /// Returns the sender of a transaction, recovering it on a cache miss.
    ///
    /// # Errors
    ///
    /// Returns an error if the signature is invalid.
    pub fn of(&self, tx: &TxEnvelope) -> Result<Address, Refusal> {
        let hash = *tx.tx_hash();
        if let Some(known) = self.known.lock().get(&hash) {
            return Ok(*known);
        }
        let sender = recover(tx)?;
        self.known.lock().put(hash, sender);
        Ok(sender)
    }

    /// Decodes a transaction and recovers its sender.
    ///
    /// # Errors
    ///
    /// Returns an error if the transaction cannot be decoded or its signature is invalid.
    pub fn read(&self, raw: &[u8]) -> Result<Sent, Refusal> {
        let tx = decode(raw)?;
        let sender = self.of(&tx)?;
        Ok(Recovered::new_unchecked(Envelope::Ethereum(tx), sender))
    }

    /// Fills the cache for blocks that are about to be executed, on another thread, unless an earlier call still does.
    pub(crate) fn recover_ahead(&self, blocks: Vec<Arc<Block>>) {
        if self.threads < 2 || blocks.iter().all(|block| block.txs().is_empty()) {
            return;
        }
        let Ok(permit) = Arc::clone(&self.ahead).try_acquire_owned() else { return };
        let senders = self.clone();
        crate::workers::INTAKE.spawn_blocking(move || {
            senders.recover_from_end(blocks.iter().flat_map(|block| block.txs()));
            drop(permit);
        });
    }

    /// Recovers senders from the last transaction back to a known one. The engine begins at the other end, so no
    /// signature is checked twice.
    fn recover_from_end<'a>(&self, txs: impl DoubleEndedIterator<Item = &'a Tx>) {
        for tx in txs.rev().filter_map(|tx| decode(&tx.0).ok()) {
            if self.known.lock().contains(tx.tx_hash()) {
                return;
            }
            // The engine reports an invalid signature.
            let _ = self.of(&tx);
        }
    }

    /// Calls `read` on each transaction, in parallel, and returns the results in input order.
    #[must_use]
    pub(crate) fn read_all(&self, txs: &[&Tx]) -> Vec<Result<Sent, Refusal>> {
        let read = |txs: &[&Tx]| txs.iter().map(|tx| self.read(&tx.0)).collect::<Vec<_>>();
        let share = txs.len().div_ceil(self.threads.max(1)).max(MIN_TXS_PER_THREAD);
        crate::workers::each(txs.chunks(share), read).into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::U256;

    use super::*;
    use crate::dev::Key;

    #[test]
    fn the_work_ahead_ends_where_the_engine_has_arrived() {
        let sent = |nonce: u64| Tx(Key::of(1).transfer(1, nonce, Address::ZERO, U256::ONE, 1).0);
        let mut txs: Vec<Tx> = (0..6).map(sent).collect();
        txs[4] = Tx(bytes::Bytes::from_static(b"no transaction"));
        let senders = Senders::default();
        senders.read(&txs[1].0).unwrap();
        senders.recover_from_end(txs.iter());
        let known = |tx: &Tx| senders.known.lock().peek(&alloy_primitives::keccak256(&tx.0)).copied();
        let sender = Some(Key::of(1).address());
        assert_eq!(txs.iter().map(known).collect::<Vec<_>>(), [None, sender, sender, sender, None, sender]);
    }

    #[test]
    fn senders_are_the_same_on_any_number_of_threads() {
        let sent = |nonce: u64| Key::of(nonce % 7).transfer(1, nonce, Address::ZERO, U256::ONE, 1);
        let mut txs: Vec<Tx> = (0..300).map(|nonce| Tx(sent(nonce).0)).collect();
        txs[150] = Tx(bytes::Bytes::from_static(b"no transaction"));
        let txs: Vec<&Tx> = txs.iter().collect();
        let alone = Senders::default().read_all(&txs);
        assert!(alone[150].is_err());
        for threads in [2, 3, 64] {
            assert_eq!(Senders::default().on_threads(threads).read_all(&txs), alone);
        }
    }
}
