//! Selects the candidates for the next block from all ready transactions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use super::index::Index;
use super::sender::{Entry, Sender, Stage};
use super::{Order, PendingTx};

/// Gas of a plain transfer, the minimum for any transaction.
const TRANSFER_GAS: u64 = 21_000;

/// Minimum gas per byte of calldata.
const BYTE_GAS: u64 = 4;

/// Upper bound of the bytes of a transaction that are neither calldata nor lists, and so cost no gas.
const ENVELOPE_BYTES: u64 = 256;

/// Returns an estimate of the least gas that a transaction uses.
fn least_gas(tx: &PendingTx) -> u64 {
    let bytes = (tx.raw.0.len() as u64).saturating_sub(ENVELOPE_BYTES);
    (TRANSFER_GAS + BYTE_GAS * bytes).min(tx.gas_limit)
}

/// Iterates over a sender's ready transactions that are in the queue.
fn queued(sender: &Sender, base_fee: u64) -> impl Iterator<Item = &Entry> {
    let slots = sender.ready(base_fee).filter(|slot| !slot.is_committed());
    slots.map_while(|slot| slot.entries.iter().rfind(|entry| entry.stage == Stage::Stored))
}

impl Index {
    /// Iterates over the candidates for the next block, in order, up to a total encoded size of `max_bytes`.
    ///
    /// A transaction is left out if its gas limit cannot fit behind the earlier candidates. Otherwise transactions
    /// that declare nearly the whole block could displace all others without ever running.
    ///
    /// With `by_declared_gas`, the block is built without knowing the gas used, so each transaction takes its whole
    /// gas limit. In tip order the senders then take turns, so that one sender's generous limits delay only that sender.
    pub(super) fn candidates(
        &self,
        max_bytes: usize,
        by_declared_gas: bool,
    ) -> impl Iterator<Item = &Arc<PendingTx>> {
        let (order, base_fee) = (self.config.order, self.head.base_fee);
        let priority = move |entry: &Entry, turn: usize, sender: usize| {
            let (turn, tip) = match order {
                Order::Arrival => (0, 0),
                Order::Tip => (if by_declared_gas { turn } else { 0 }, entry.tx.effective_tip(base_fee)),
            };
            (Reverse(turn), tip, Reverse(entry.arrival), sender)
        };
        let (mut senders, mut firsts) = (Vec::new(), Vec::new());
        for sender in self.senders.values() {
            let mut txs = queued(sender, base_fee).peekable();
            if let Some(first) = txs.peek() {
                firsts.push(priority(first, 0, senders.len()));
                senders.push(txs);
            }
        }
        let mut heap = BinaryHeap::from(firsts);
        let (block_gas, mut gas, mut bytes) = (self.head.gas_limit, self.head.gas_limit, max_bytes);
        std::iter::from_fn(move || {
            while gas >= TRANSFER_GAS {
                let (Reverse(turn), _, _, sender) = heap.pop()?;
                let tx = &senders[sender].next()?.tx;
                // A transaction above the block's gas limit can never run. The engine must see it to remove it.
                let is_invalid = tx.gas_limit > block_gas;
                if (tx.gas_limit > gas && !is_invalid) || tx.raw.encoded_len() > bytes {
                    match order {
                        Order::Arrival => return None,
                        Order::Tip => continue,
                    }
                }
                bytes -= tx.raw.encoded_len();
                if !is_invalid {
                    gas -= if by_declared_gas { tx.gas_limit } else { least_gas(tx) };
                    heap.extend(senders[sender].peek().map(|next| priority(next, turn + 1, sender)));
                }
                return Some(tx);
            }
            None
        })
    }
}
