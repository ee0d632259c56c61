//! The gRPC messages between a node and an external engine.
//!
//! They belong to ev-node's `ExecutorService` and Baton's `EngineService`, and are generated from
//! `messages/proto/`.

use bytes::{BufMut, BytesMut};

use super::WireError;
use super::p2p::MAX_TXS;
use crate::types::Tx;

const TX_BATCH: &str = "TxBatch";

include!(concat!(env!("OUT_DIR"), "/evnode.v1.rs"));
include!(concat!(env!("OUT_DIR"), "/baton.v1.rs"));

impl TxBatch {
    /// Packs transactions into a batch.
    #[must_use]
    pub fn of(txs: &[Tx]) -> Self {
        let mut data = BytesMut::with_capacity(txs.iter().map(|tx| tx.0.len()).sum());
        txs.iter().for_each(|tx| data.put_slice(&tx.0));
        let size = |tx: &Tx| u32::try_from(tx.0.len()).expect("a block is below 4 GiB");
        Self { data: data.freeze(), tx_sizes: txs.iter().map(size).collect() }
    }

    /// Splits the batch into transactions, which share the batch's buffer.
    ///
    /// # Errors
    ///
    /// Returns an error if the sizes do not add up to the length of `data`, or if there are more than
    /// [`MAX_TXS`] transactions.
    pub fn txs(&self) -> Result<Vec<Tx>, WireError> {
        let (sizes, bytes) = (&self.tx_sizes, self.data.len());
        if sizes.len() > MAX_TXS {
            let count = sizes.len();
            return Err(WireError::excessive(TX_BATCH, format!("{count} transactions, at most {MAX_TXS}")));
        }
        let sum: u64 = sizes.iter().map(|size| u64::from(*size)).sum();
        if sum != bytes as u64 {
            let reason = format!("the sizes add up to {sum} bytes, and there are {bytes}");
            return Err(WireError::malformed(TX_BATCH, reason));
        }
        let mut rest = self.data.clone();
        Ok(sizes.iter().map(|size| Tx(rest.split_to(*size as usize))).collect())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn batch(data: &'static [u8], tx_sizes: &[u32]) -> TxBatch {
        TxBatch { data: Bytes::from_static(data), tx_sizes: tx_sizes.to_vec() }
    }

    #[test]
    fn transactions_survive_packing_and_unpacking() {
        let txs: Vec<Tx> = [&b"one"[..], b"", b"three"].map(|tx| Tx(Bytes::from_static(tx))).to_vec();
        assert_eq!(TxBatch::of(&txs), batch(b"onethree", &[3, 0, 5]));
        assert_eq!(TxBatch::of(&txs).txs(), Ok(txs));
        assert_eq!(TxBatch::default().txs(), Ok(vec![]));
    }

    #[test]
    fn sizes_that_do_not_add_up_are_refused() {
        let sizes: [&[u32]; 5] = [&[], &[2], &[4], &[1, 1], &[u32::MAX, u32::MAX, 5]];
        for sizes in sizes {
            let refused = batch(b"one", sizes).txs();
            assert!(matches!(refused, Err(WireError::Malformed { .. })), "{sizes:?}: {refused:?}");
        }
        assert!(matches!(batch(b"", &[1]).txs(), Err(WireError::Malformed { .. })));
    }

    #[test]
    fn a_batch_with_too_many_empty_transactions_is_refused() {
        let refused = batch(b"", &vec![0; MAX_TXS + 1]).txs();
        assert!(matches!(refused, Err(WireError::Excessive { .. })), "{refused:?}");
    }
}
