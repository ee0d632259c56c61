//! Selects the candidates for the next block from all ready transactions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use super::entry::{Entry, Stage};
use super::index::Index;
use super::market::{TRANSFER_GAS, least_gas_of};
use super::sender::Sender;
use super::{Order, PendingTx};

/// A transaction is doubtful if it declares more than one part in this many of a block. Any other one fits unless the
/// block is well above its gas target, which raises the base fee.
pub(super) const DOUBTFUL_SHARE: u64 = 3;

/// Returns an estimate of the least gas that a transaction uses.
pub(super) fn least_gas(tx: &PendingTx) -> u64 {
    least_gas_of(tx.raw.0.len()).min(tx.gas_limit)
}

/// The gas and bytes that further candidates may take.
#[derive(Clone, Copy)]
struct Room {
    gas: u64,
    bytes: usize,
}

impl Index {
    /// Iterates over a sender's ready transactions that are in the queue, or precede the next block on their way there.
    pub(super) fn queued<'a>(&'a self, sender: &'a Sender, base_fee: u64) -> impl Iterator<Item = &'a Entry> {
        let is_queued =
            move |entry: &&Entry| entry.stage == Stage::Stored || self.proposed.contains(&entry.tx.id);
        let slots = sender.ready(base_fee).filter(|slot| !slot.is_committed());
        slots.map_while(move |slot| slot.entries.iter().rfind(is_queued))
    }

    /// Iterates over the candidates for the next block, in order.
    ///
    /// The gas used is known only when the block is built. A transaction that declares much of a block may then not
    /// fit, and one from a delegated account may have lost its funds. Such *doubtful* transactions and their later
    /// nonces have a block's room of their own. Otherwise they could displace all others without ever running. The
    /// candidates can therefore have twice `max_bytes`.
    ///
    /// With `by_declared_gas`, the block is built without knowing the gas used, so each transaction takes its whole
    /// gas limit. In tip order the senders then take turns, so that one sender's generous limits delay only that sender.
    pub(super) fn candidates(
        &self,
        max_bytes: usize,
        by_declared_gas: bool,
    ) -> impl Iterator<Item = &Arc<PendingTx>> {
        let (order, base_fee, market) = (self.config.order, self.head.base_fee, self.market());
        let priority = move |entry: &Entry, turn: usize, sender: usize| {
            let (turn, bid) = match order {
                Order::Arrival => (0, 0),
                Order::Tip => (if by_declared_gas { turn } else { 0 }, market.bid(&entry.tx)),
            };
            (Reverse(turn), bid, Reverse(entry.arrival), sender)
        };
        let (mut senders, mut firsts) = (Vec::new(), Vec::new());
        for sender in self.senders.values() {
            let mut txs = self.queued(sender, base_fee).peekable();
            if let Some(first) = txs.peek() {
                firsts.push(priority(first, 0, senders.len()));
                senders.push((txs, sender.account().is_some_and(|account| account.is_delegated)));
            }
        }
        let mut heap = BinaryHeap::from(firsts);
        let (block_gas, has_doubts) = (self.head.gas_limit, order == Order::Tip && !by_declared_gas);
        let [mut certain, mut doubtful] = [Room { gas: block_gas, bytes: max_bytes }; 2];
        std::iter::from_fn(move || {
            while certain.gas >= TRANSFER_GAS {
                let (Reverse(turn), _, _, sender) = heap.pop()?;
                let (txs, is_doubtful) = &mut senders[sender];
                let tx = &txs.next()?.tx;
                *is_doubtful |= tx.gas_limit > block_gas / DOUBTFUL_SHARE;
                let gas_left = certain.gas;
                let room = if has_doubts && *is_doubtful { &mut doubtful } else { &mut certain };
                // A transaction above the block's gas limit can never run. The engine must see it to remove it.
                let is_invalid = tx.gas_limit > block_gas;
                if (tx.gas_limit > gas_left.min(room.gas) && !is_invalid) || tx.raw.encoded_len() > room.bytes
                {
                    match order {
                        Order::Arrival => return None,
                        Order::Tip => continue,
                    }
                }
                room.bytes -= tx.raw.encoded_len();
                if !is_invalid {
                    room.gas -= if by_declared_gas { tx.gas_limit } else { least_gas(tx) };
                    heap.extend(txs.peek().map(|next| priority(next, turn + 1, sender)));
                }
                return Some(tx);
            }
            None
        })
    }
}
