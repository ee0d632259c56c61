//! Messages for forced inclusion. Users post forced transactions directly to DA, so that no sequencer can
//! censor them.
//!
//! The executor requests the next forced transactions from the inbox actor. Reading does not consume them. A
//! position marks the next forced transaction to include. Each block's log entry carries the new position, so
//! the position advances only when the block is committed (hazard E7).

use actix::Message;

use crate::command::ForcedPosition;
use crate::types::Tx;

/// The total size up to which full nodes demand an epoch's forced transactions. It is ev-node's maximum blob size.
pub const OWED_BYTES: usize = 5 << 20;

/// Get the next forced transactions in DA order, without consuming them.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Forced")]
pub struct NextForced {
    /// Maximum total size in bytes. A transaction that exceeds the limit is returned alone.
    pub max_bytes: usize,
}

/// Wait until the inbox has read every completed epoch. An epoch is complete once DA has reached its last
/// height. After the wait, [`Forced::behind`] is `None`.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct AwaitForced;

/// A forced transaction and the position after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForcedTx {
    /// The transaction, which is the content of one blob.
    pub tx: Tx,
    pub after: ForcedPosition,
}

/// The next forced transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forced {
    /// The position before the first transaction.
    pub from: ForcedPosition,
    /// The transactions, in order.
    pub txs: Vec<ForcedTx>,
    /// The position after all of `txs`. If the following DA heights have no forced transactions, the position
    /// is past those heights too.
    pub end: ForcedPosition,
    /// The reason why the inbox may be behind DA. `None` if the inbox has read all completed epochs.
    ///
    /// While this field is set, a block may contain only forced transactions. If no forced transaction is
    /// waiting, no block is produced.
    pub behind: Option<String>,
}

impl Forced {
    /// Returns the position after the first `taken` transactions.
    #[must_use]
    pub fn after(&self, taken: usize) -> ForcedPosition {
        match taken.checked_sub(1) {
            _ if taken >= self.txs.len() => self.end,
            None => self.from,
            Some(last) => self.txs[last].after,
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::types::DaHeight;

    const fn at(da_height: u64, tx_index: u64) -> ForcedPosition {
        ForcedPosition { da_height: DaHeight(da_height), tx_index }
    }

    #[test]
    fn the_position_advances_only_past_consumed_transactions() {
        let tx = |index| ForcedTx { tx: Tx(Bytes::from_static(b"a=1")), after: at(10, index) };
        let shown = Forced { from: at(10, 0), txs: vec![tx(1), tx(3)], end: at(30, 0), behind: None };
        assert_eq!([0, 1, 2].map(|taken| shown.after(taken)), [at(10, 0), at(10, 1), at(30, 0)]);
        let nothing = Forced { txs: vec![], ..shown };
        assert_eq!(nothing.after(0), at(30, 0), "epochs without transactions are passed");
    }
}
