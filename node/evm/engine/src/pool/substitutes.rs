//! Selects the transactions that take the room of candidates that do not run (P11).
//!
//! Any candidate can fail: an earlier transaction of its block may spend the funds of its sender or sponsor, or use
//! its nonce. That costs gas once per account, however many candidates depend on the account. Substitutes are therefore
//! chosen in turns between accounts, so that displacing them costs about as much as filling the block.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::sync::Arc;

use alloy_primitives::Address;

use super::entry::Entry;
use super::index::Index;
use super::market::TRANSFER_GAS;
use super::select::{DOUBTFUL_SHARE, least_gas};
use super::{Order, PendingTx};

/// Assigns each transaction a later turn than the earlier ones of its sender and of its sponsor.
struct Turns {
    /// The last turn of each sponsor.
    sponsors: HashMap<Address, usize>,
    /// The declared gas above which a transaction misses a turn, because it may not fit.
    doubtful_gas: u64,
}

impl Turns {
    /// Returns the turn of a transaction whose sender's last turn was `previous`.
    fn assign(&mut self, tx: &PendingTx, previous: usize) -> usize {
        let own = previous + 1 + usize::from(tx.gas_limit > self.doubtful_gas);
        let Some(paid) = tx.sponsorship else { return own };
        let last = self.sponsors.entry(paid.sponsor).or_default();
        *last = own.max(*last + 1);
        *last
    }
}

impl Index {
    /// Returns up to one more block of ready transactions, to follow `candidates`. They are in the pool's order.
    pub(super) fn substitutes(
        &self,
        candidates: &[&Arc<PendingTx>],
        max_txs: usize,
        max_bytes: usize,
        by_declared_gas: bool,
    ) -> Vec<&Arc<PendingTx>> {
        if max_txs == 0 || candidates.is_empty() || candidates.len() == self.queued_txs {
            return Vec::new();
        }
        let (order, base_fee, market) = (self.config.order, self.head.base_fee, self.market());
        let priority = |entry: &Entry| match order {
            Order::Arrival => (0, Reverse(entry.arrival)),
            Order::Tip => (market.bid(&entry.tx), Reverse(entry.arrival)),
        };
        let mut turns =
            Turns { sponsors: HashMap::new(), doubtful_gas: self.head.gas_limit / DOUBTFUL_SHARE };
        let mut offered = HashMap::<Address, (usize, usize)>::new();
        for tx in candidates {
            let (count, turn) = offered.entry(tx.sender).or_default();
            (*count, *turn) = (*count + 1, turns.assign(tx, *turn));
        }
        let (mut senders, mut firsts) = (Vec::new(), Vec::new());
        for (address, sender) in &self.senders {
            let (count, turn) = offered.get(address).copied().unwrap_or_default();
            let mut txs = self.queued(sender, base_fee).skip(count).peekable();
            if let Some(first) = txs.peek() {
                firsts.push((false, Reverse(turns.assign(&first.tx, turn)), priority(first), senders.len()));
                senders.push(txs);
            }
        }
        // The engine ends a block at the oldest transaction that does not fit, so it must see that one.
        if order == Order::Arrival
            && let Some((is_oldest, ..)) = firsts.iter_mut().max_by_key(|(_, _, rank, _)| *rank)
        {
            *is_oldest = true;
        }
        let (mut heap, mut chosen) = (BinaryHeap::from(firsts), Vec::new());
        let (mut gas, mut bytes) = (self.head.gas_limit, max_bytes);
        while gas >= TRANSFER_GAS
            && chosen.len() < max_txs
            && let Some((is_oldest, Reverse(turn), rank, sender)) = heap.pop()
        {
            let txs = &mut senders[sender];
            let tx = &txs.next().expect("the heap holds only senders with a transaction").tx;
            if !is_oldest {
                if tx.gas_limit > gas || tx.raw.encoded_len() > bytes {
                    continue;
                }
                gas -= if by_declared_gas { tx.gas_limit } else { least_gas(tx) };
                bytes -= tx.raw.encoded_len();
            }
            chosen.push((rank, tx));
            if let Some(next) = txs.peek() {
                // A transaction ranks no higher than its earlier nonces, so the stable sort keeps their order.
                heap.push((false, Reverse(turns.assign(&next.tx, turn)), rank.min(priority(next)), sender));
            }
        }
        chosen.sort_by_key(|(rank, _)| Reverse(*rank));
        chosen.into_iter().map(|(_, tx)| tx).collect()
    }
}
