//! The log's record of the DA height at which a lane's open submission ends (ADR 79).
//!
//! The record is an idempotency key, so every release applies it. It counts only beside the note that announces the
//! same submission. A leader that writes no records therefore cannot seem to have a deadline.

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::command::{Command, Lane};
use crate::control::{KeyEntry, KeyTable};
use crate::types::{DaHeight, Hash, Height};

/// Number of DA blocks after its start in which a submission with a timeout height can be included.
pub const TIMEOUT_BLOCKS: u64 = 10;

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
        let key = Self::key(lane);
        let entry = if keys.get(&key).is_some() { KeyEntry::Settle } else { KeyEntry::Claim };
        Command::Key(entry(key, codec::encode(self).into()))
    }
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
