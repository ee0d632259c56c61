//! The byte budget of blocks while demand exceeds the DA layer's rate.

use std::fmt;

use actix::Message;

/// The limit on the queued transactions of the next block. Forced transactions are exempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DaLimit {
    /// The measured rate at which DA takes transactions.
    pub bytes_per_second: usize,
    /// The bytes that every block may take at present.
    pub assured_bytes: usize,
    /// The unspent bytes. Zero while blocks repay an overdraft.
    pub credit_bytes: usize,
    /// The size at which a submission of data is full.
    pub submission_bytes: usize,
}

impl DaLimit {
    #[must_use]
    pub const fn new(bytes_per_second: usize, assured_bytes: usize, credit_bytes: usize) -> Self {
        Self { bytes_per_second, assured_bytes, credit_bytes, submission_bytes: usize::MAX }
    }

    /// Returns the bytes that a block may take of transactions with these sizes, in this order.
    ///
    /// With credit, the transaction that crosses the budget is an *overdraft*, so that one of any size gets its turn.
    #[must_use]
    pub fn room(&self, sizes: impl IntoIterator<Item = usize>) -> usize {
        let (budget, mut sum) = (self.assured_bytes.max(self.credit_bytes), 0);
        let is_reached = |size| {
            sum += size;
            sum >= budget
        };
        if self.credit_bytes > 0 && sizes.into_iter().any(is_reached) { sum } else { budget }
    }
}

impl fmt::Display for DaLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the DA layer limits blocks to about {} bytes per second", self.bytes_per_second)
    }
}

/// Get the current limit, or `None` while DA keeps up. Sent by the leader's producers to the DA meter.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<DaLimit>")]
pub struct GetDaLimit;

/// Get the bytes of the queued transactions that are known to wait for a nonce, funds or a lower fee. They are no
/// demand for DA. Sent by the DA meter to the pool, or to the sequencer if there is none.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "usize")]
pub struct GetHeldBytes;

/// The limit has begun, changed or ended. Sent by the DA meter to the pool, a few times per second at most.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct DaLimitChanged(pub Option<DaLimit>);
