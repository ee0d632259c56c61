//! The log's records of a lane's open submission: the DA height at which it ends, and its transaction (ADR 79).
//!
//! A record is an idempotency key, so every release applies it. It counts only beside the note that announces the
//! same submission. A leader that writes no records therefore cannot seem to have a deadline.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::command::{Command, Lane};
use crate::control::{KeyEntry, KeyTable};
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
    /// Returns the key of a lane's record.
    #[must_use]
    pub const fn key(lane: Lane) -> Hash {
        match lane {
            Lane::Header => Hash(*b"baton: deadline of the DA header"),
            Lane::Data => Hash(*b"baton: a deadline of the DA data"),
        }
    }

    /// Returns a lane's newest record, whichever submission it describes.
    #[must_use]
    pub fn newest(keys: &KeyTable, lane: Lane) -> Option<Self> {
        codec::decode(keys.get(&Self::key(lane))?).ok()
    }

    /// Returns the deadline of one submission, if the log has it.
    #[must_use]
    pub fn of(keys: &KeyTable, lane: Lane, after: Height, since: DaHeight) -> Option<DaHeight> {
        let record = Self::newest(keys, lane)?;
        (record.after == after && record.since == since).then_some(record.until)
    }

    /// Returns the entry that makes this the lane's record.
    #[must_use]
    pub fn command(&self, keys: &KeyTable, lane: Lane) -> Command {
        store(keys, Self::key(lane), self)
    }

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

impl DaTransaction {
    const fn key(lane: Lane) -> Hash {
        match lane {
            Lane::Header => Hash(*b"baton: a DA header's transaction"),
            Lane::Data => Hash(*b"baton: the DA data's transaction"),
        }
    }

    /// Returns the transaction of one submission, if the log has it.
    #[must_use]
    pub fn of(keys: &KeyTable, lane: Lane, after: Height, since: DaHeight) -> Option<Self> {
        let record: Self = codec::decode(keys.get(&Self::key(lane))?).ok()?;
        (record.after == after && record.since == since).then_some(record)
    }

    /// Returns the entry that makes this the lane's record.
    #[must_use]
    pub fn command(&self, keys: &KeyTable, lane: Lane) -> Command {
        store(keys, Self::key(lane), self)
    }
}

fn store(keys: &KeyTable, key: Hash, record: &impl Serialize) -> Command {
    let entry = if keys.get(&key).is_some() { KeyEntry::Settle } else { KeyEntry::Claim };
    Command::Key(entry(key, codec::encode(record).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD: DaDeadline = DaDeadline {
        after: Height(4),
        since: DaHeight(7),
        until: DaHeight(17),
        last_fee: Some(Fee { utia: 2, gas: 3 }),
    };

    #[test]
    fn the_encoding_of_a_deadline_is_stable() {
        assert_eq!(hex::encode(codec::encode(&RECORD)), "01040711010203");
        assert_eq!(&DaDeadline::key(Lane::Header).0, b"baton: deadline of the DA header");
        assert_eq!(&DaDeadline::key(Lane::Data).0, b"baton: a deadline of the DA data");
    }

    #[test]
    fn a_transaction_is_stable_and_belongs_to_one_submission() {
        let DaDeadline { after, since, .. } = RECORD;
        let record = DaTransaction {
            after,
            since,
            from: Height(5),
            to: Height(6),
            id: Hash([0xab; 32]),
            namespace: Hash([0xcd; 32]),
        };
        assert_eq!(
            hex::encode(codec::encode(&record)),
            format!("0104070506{}{}", "ab".repeat(32), "cd".repeat(32))
        );
        assert_eq!(&DaTransaction::key(Lane::Header).0, b"baton: a DA header's transaction");
        assert_eq!(&DaTransaction::key(Lane::Data).0, b"baton: the DA data's transaction");
        let mut keys = KeyTable::default();
        let Command::Key(entry) = record.command(&keys, Lane::Data) else { panic!("no key") };
        assert!(keys.apply(&entry));
        let of = |lane, after, since| DaTransaction::of(&keys, lane, Height(after), DaHeight(since));
        assert_eq!(of(Lane::Data, 4, 7), Some(record));
        assert_eq!([of(Lane::Header, 4, 7), of(Lane::Data, 5, 7), of(Lane::Data, 4, 6)], [None; 3]);
    }

    #[test]
    fn a_deadline_applies_only_to_its_own_submission() {
        let mut keys = KeyTable::default();
        for record in [DaDeadline { since: DaHeight(6), ..RECORD }, RECORD] {
            let Command::Key(entry) = record.command(&keys, Lane::Data) else { panic!("no key") };
            assert!(keys.apply(&entry));
        }
        let of = |lane, after, since| DaDeadline::of(&keys, lane, Height(after), DaHeight(since));
        assert_eq!(of(Lane::Data, 4, 7), Some(DaHeight(17)));
        assert_eq!([of(Lane::Header, 4, 7), of(Lane::Data, 5, 7), of(Lane::Data, 4, 6)], [None; 3]);
    }
}
