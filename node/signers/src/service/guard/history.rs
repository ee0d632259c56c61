//! The rules of the service's guard, without I/O.

use std::collections::BTreeMap;
use std::fmt;

use baton_messages::types::{Hash, Height};

use super::GuardError;

/// A header's place in its chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HeaderId {
    pub height: Height,
    pub hash: Hash,
    pub parent: Option<Hash>,
}

/// The signed headers that the guard remembers.
///
/// Every signed height is recorded, or is at or below the floor. The order of requests is therefore irrelevant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The height up to which only recorded headers are signed.
    pub(super) floor: Height,
    /// The last header that the key signed before it moved to the service.
    pub(super) imported: Option<Hash>,
    pub(super) signed: BTreeMap<Height, Hash>,
}

impl History {
    /// Creates a history that permits all heights above `floor`.
    #[must_use]
    pub fn above(floor: Height) -> Self {
        Self { floor, ..Self::default() }
    }

    /// Continues a node's guard. Like that guard, it also permits the guarded header and then its parent.
    #[must_use]
    pub fn continuing(height: Height, hash: Hash) -> Self {
        Self { floor: height, imported: Some(hash), signed: [(height, hash)].into() }
    }

    /// Moves the floor to `height`, and forgets the headers above it. Returns their number.
    pub fn reset(&mut self, height: Height) -> usize {
        let before = self.signed.len();
        self.signed.retain(|signed, _| *signed <= height);
        self.floor = height;
        before - self.signed.len()
    }

    /// Returns the highest height that may have been signed.
    #[must_use]
    pub(crate) fn highest(&self) -> Height {
        self.signed.last_key_value().map_or(self.floor, |(height, _)| self.floor.max(*height))
    }

    /// Decides whether a header may be signed. Returns the record that must be durable first, if any.
    pub(super) fn decide(&self, header: HeaderId) -> Result<Option<(Height, Hash)>, GuardError> {
        let HeaderId { height, hash, parent } = header;
        match self.signed.get(&height) {
            Some(&signed) if signed != hash => Err(GuardError::Conflict { height, signed, requested: hash }),
            Some(_) if self.imported == Some(hash) && !self.signed.contains_key(&height.previous()) => {
                Ok(parent.map(|parent| (height.previous(), parent)))
            }
            Some(_) => Ok(None),
            None if height <= self.floor => Err(GuardError::BelowFloor { height, floor: self.floor }),
            None => Ok(Some((height, hash))),
        }
    }

    /// Checks that a chain whose next unsigned height is `next` has reached the floor.
    pub(in crate::service) fn check_reached(&self, next: Height) -> Result<(), GuardError> {
        if next < self.floor {
            Err(GuardError::BelowFloor { height: next, floor: self.floor })
        } else {
            Ok(())
        }
    }

    /// Keeps the `count` highest records. Dropping the oldest instead would let one far-off height raise the floor.
    pub(super) fn trim(&mut self, count: usize) {
        while self.signed.len() > count
            && let Some((height, _)) = self.signed.pop_first()
        {
            self.floor = self.floor.max(height);
        }
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "floor {}, {} recorded", self.floor, self.signed.len())?;
        self.signed
            .last_key_value()
            .map_or(Ok(()), |(height, hash)| write!(f, ", highest {height}, header {hash}"))
    }
}
