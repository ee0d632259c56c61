//! The log's records of a lane's open submission: the DA height at which it ends, and its transaction (ADR 79).
//!
//! A record counts only beside the note that announces the same submission. A leader that writes no records therefore
//! cannot seem to have a deadline.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::types::{DaHeight, Hash, Height};

/// Minimum number of DA blocks after its start in which a submission with a timeout height can be included.
pub const TIMEOUT_BLOCKS: u64 = 10;

/// Returns the number of DA blocks that take at least `time`, or zero if the block time is zero.
#[must_use]
pub fn blocks_in(time: Duration, block_time: Duration) -> u64 {
    if block_time.is_zero() {
        return 0;
    }
    u64::try_from(time.as_nanos().div_ceil(block_time.as_nanos())).unwrap_or(u64::MAX)
}

/// Returns the time that a number of DA blocks takes.
#[must_use]
pub fn time_of(blocks: u64, block_time: Duration) -> Duration {
    block_time.saturating_mul(u32::try_from(blocks).unwrap_or(u32::MAX))
}

/// The fee of a submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fee {
    pub utia: u64,
    /// The gas that Celestia's formula gives for the blobs. The transaction may have bought more.
    pub gas: u64,
}

/// The deadline of one submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaDeadline {
    /// The block below those of the submission.
    pub after: Height,
    /// The DA height in the submission's note.
    pub since: DaHeight,
    /// The last DA block that can include the submission.
    pub until: DaHeight,
    /// The last fee that the lane is known to have paid. Followers price the chain's blocks with it.
    pub last_fee: Option<Fee>,
}

impl DaDeadline {
    /// Returns the number of DA blocks between the start and the deadline.
    #[must_use]
    pub const fn blocks(&self) -> u64 {
        self.until.0.saturating_sub(self.since.0)
    }
}

/// The transaction of one submission. Any leader can request its status, instead of reading DA blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaTransaction {
    /// The same as in the submission's [`DaDeadline`].
    pub after: Height,
    pub since: DaHeight,
    /// The first and the last block that the transaction covers.
    pub from: Height,
    pub to: Height,
    pub id: Hash,
    /// The hash of the blobs' namespace. After a move, a transaction in the former one does not count.
    pub namespace: Hash,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn the_encoding_of_a_submission_is_stable() {
        let (after, since) = (Height(4), DaHeight(7));
        let deadline =
            DaDeadline { after, since, until: DaHeight(17), last_fee: Some(Fee { utia: 2, gas: 3 }) };
        assert_eq!(hex::encode(codec::encode(&deadline)), "01040711010203");
        let (id, namespace) = (Hash([0xab; 32]), Hash([0xcd; 32]));
        let transaction = DaTransaction { after, since, from: Height(5), to: Height(6), id, namespace };
        assert_eq!(
            hex::encode(codec::encode(&transaction)),
            format!("0104070506{}{}", "ab".repeat(32), "cd".repeat(32))
        );
    }
}
