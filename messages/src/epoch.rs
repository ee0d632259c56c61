//! Forced-inclusion epochs: fixed-size ranges of DA heights.

use crate::command::ForcedPosition;
use crate::genesis::Genesis;
use crate::types::DaHeight;

/// A range of DA heights whose forced transactions are fetched together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Epoch {
    /// The epoch number, starting at one. Zero for heights before the first epoch.
    pub number: u64,
    /// The first DA height.
    pub start: DaHeight,
    /// The last DA height. The epoch's forced transactions are fetched once the DA layer reaches it.
    pub end: DaHeight,
}

impl Epoch {
    /// Returns the epoch that contains `height`, given epochs of `size` heights that begin at `start`.
    ///
    /// For a height below `start`, the result has number zero and the bounds of the first epoch.
    ///
    /// A genesis must not have a `size` of zero. If `size` is zero anyway, there is a single epoch of one
    /// height, as in ev-node. The bounds saturate on overflow.
    #[must_use]
    pub const fn of(height: DaHeight, start: DaHeight, size: u64) -> Self {
        if size == 0 {
            return Self { number: (height.0 >= start.0) as u64, start, end: start };
        }
        if height.0 < start.0 {
            return Self { number: 0, start, end: DaHeight(start.0.saturating_add(size - 1)) };
        }
        let before = (height.0 - start.0) / size;
        let first = start.0 + before * size;
        Self {
            number: before.saturating_add(1),
            start: DaHeight(first),
            end: DaHeight(first.saturating_add(size - 1)),
        }
    }
}

/// The division of DA heights into epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Epochs {
    start: DaHeight,
    size: u64,
}

impl Epochs {
    /// Creates epochs of `size` DA heights each, beginning at `start`.
    #[must_use]
    pub const fn new(start: DaHeight, size: u64) -> Self {
        Self { start, size }
    }

    /// Returns the epochs that a genesis defines.
    #[must_use]
    pub const fn of(genesis: &Genesis) -> Self {
        Self { start: genesis.da_start_height, size: genesis.da_epoch_forced_inclusion }
    }

    /// Returns the same epochs, continued down to the first DA heights. They apply after a change of the DA network.
    #[must_use]
    pub fn extended_down(self) -> Self {
        Self { start: DaHeight(self.start.0 % self.size.max(1)), ..self }
    }

    /// Returns the first epoch.
    #[must_use]
    pub const fn first(&self) -> Epoch {
        self.at(self.start)
    }

    /// Returns the epoch that contains a DA height.
    #[must_use]
    pub const fn at(&self, height: DaHeight) -> Epoch {
        Epoch::of(height, self.start, self.size)
    }

    /// Returns the number of DA heights per epoch.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// Returns the position of the next forced transaction. This is `logged`, the position from the Raft log,
    /// but never earlier than the start of the first epoch.
    #[must_use]
    pub fn position(&self, logged: ForcedPosition) -> ForcedPosition {
        let first = ForcedPosition { da_height: self.at(self.start).start, tx_index: 0 };
        logged.max(first)
    }
}
