//! Splits a large Raft snapshot into several calls, and joins them on the receiver.
//!
//! Only a snapshot with a shared queue is large.

use baton_messages::types::Hash;
use baton_storage::MAX_SHARED_BYTES;
use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};

/// Size of a part in bytes. A snapshot up to this size is sent in one call.
pub(crate) const PART_BYTES: usize = 1 << 20;

/// Maximum size of a snapshot in bytes: the transactions, with room for their framing.
const MAX_HEAD_BYTES: u64 = 4 * MAX_SHARED_BYTES as u64;

/// A range of an encoded snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadPart {
    /// The SHA-256 hash of the whole snapshot.
    pub hash: Hash,
    /// The size of the whole snapshot in bytes.
    pub total: u64,
    /// The position of `bytes` in the snapshot.
    pub offset: u64,
    pub bytes: Bytes,
}

/// Returns the parts of an encoded snapshot, in order.
pub(crate) fn split(head: Bytes) -> impl Iterator<Item = HeadPart> {
    let hash = Hash::of(&head);
    let total = head.len();
    (0..total).step_by(PART_BYTES).map(move |offset| {
        let bytes = head.slice(offset..total.min(offset + PART_BYTES));
        HeadPart { hash, total: total as u64, offset: offset as u64, bytes }
    })
}

/// The reason why a part is refused. The sender begins again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PartError {
    #[error("a snapshot of {0} bytes is too large")]
    TooLarge(u64),
    #[error("the part of a snapshot at byte {0} does not follow the previous one")]
    OutOfOrder(u64),
    #[error("the parts of a snapshot do not match its hash")]
    Damaged,
}

/// The snapshot that is being received. The first part of another snapshot replaces it.
#[derive(Debug, Default)]
pub(crate) struct Assembly(Option<(Hash, BytesMut)>);

impl Assembly {
    /// Adds the next part. Returns the snapshot once it is complete.
    pub(crate) fn add(&mut self, part: &HeadPart) -> Result<Option<Bytes>, PartError> {
        if part.total > MAX_HEAD_BYTES {
            return Err(PartError::TooLarge(part.total));
        }
        if part.offset == 0 {
            self.0 = Some((part.hash, BytesMut::new()));
        }
        let follows =
            |(hash, bytes): &&mut (Hash, BytesMut)| *hash == part.hash && bytes.len() as u64 == part.offset;
        let (_, bytes) = self.0.as_mut().filter(follows).ok_or(PartError::OutOfOrder(part.offset))?;
        bytes.extend_from_slice(&part.bytes);
        match self.0.take_if(|(_, bytes)| bytes.len() as u64 >= part.total) {
            None => Ok(None),
            Some((hash, bytes)) if Hash::of(&bytes) == hash => Ok(Some(bytes.freeze())),
            Some(_) => Err(PartError::Damaged),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(fill: u8) -> (Bytes, Vec<HeadPart>) {
        let head = Bytes::from(vec![fill; 2 * PART_BYTES + 1]);
        (head.clone(), split(head).collect())
    }

    #[test]
    fn parts_join_although_an_older_transfer_interferes() {
        let (head, new) = parts(1);
        let (_, old) = parts(2);
        let mut assembly = Assembly::default();
        assert_eq!(assembly.add(&old[0]), Ok(None));
        assert_eq!(assembly.add(&new[0]), Ok(None));
        assert_eq!(assembly.add(&old[1]), Err(PartError::OutOfOrder(old[1].offset)));
        assert_eq!(assembly.add(&new[2]), Err(PartError::OutOfOrder(new[2].offset)));
        assert_eq!(assembly.add(&new[1]), Ok(None));
        assert_eq!(assembly.add(&new[2]), Ok(Some(head)));
    }

    #[test]
    fn altered_and_oversized_snapshots_are_refused() {
        let part = HeadPart { hash: Hash::of(b"a"), total: 1, offset: 0, bytes: Bytes::from_static(b"b") };
        assert_eq!(Assembly::default().add(&part), Err(PartError::Damaged));
        let huge = HeadPart { total: u64::MAX, ..part };
        assert_eq!(Assembly::default().add(&huge), Err(PartError::TooLarge(u64::MAX)));
    }
}
