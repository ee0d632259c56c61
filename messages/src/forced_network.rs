//! Ties the position of forced inclusion to its DA network (ADR 79).
//!
//! The log refuses a position below the last one, but a new network may have lower heights. After a move, the upper
//! bits of a logged DA height are therefore a *stamp*, which rises with every move:
//!
//! ```text
//! 1 | number of earlier moves: 9 bits | hash of the network's id: 14 bits | DA height: 40 bits
//! ```
//!
//! Positions on a chain's first network have no stamp.

use crate::command::ForcedPosition;
use crate::epoch::Epochs;
use crate::types::{DaHeight, Hash};

const STAMPED: u64 = 1 << 63;
const HEIGHT_BITS: u32 = 40;
const HEIGHT_MASK: u64 = (1 << HEIGHT_BITS) - 1;
const ONE_MOVE: u64 = 1 << 54;
const ID_MASK: u64 = (ONE_MOVE - 1) & !HEIGHT_MASK;

/// The DA network from which forced transactions are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForcedNetwork {
    pub epochs: Epochs,
    stamp: u64,
}

impl ForcedNetwork {
    /// Returns the network of a logged position. `epochs` are those of the genesis.
    #[must_use]
    pub fn of(logged: ForcedPosition, epochs: Epochs) -> Self {
        let stamp = stamp_of(logged);
        Self { epochs: if stamp == 0 { epochs } else { epochs.extended_down() }, stamp }
    }

    /// Returns the network with this id, for a chain that has left its first one. The stamp stays if it names that id
    /// already, or has reached its maximum.
    #[must_use]
    pub fn moved_to(self, id: &str) -> Self {
        let hash = Hash::of(id.as_bytes()).0;
        let id = (u64::from(u16::from_be_bytes([hash[0], hash[1]])) << HEIGHT_BITS) & ID_MASK;
        let stamp = if self.is_first() {
            STAMPED | id
        } else if self.stamp & ID_MASK == id {
            self.stamp
        } else {
            ((self.stamp & !ID_MASK) | id).checked_add(ONE_MOVE).unwrap_or(self.stamp)
        };
        Self { epochs: self.epochs.extended_down(), stamp }
    }

    /// Returns whether this is the network on which the chain began.
    #[must_use]
    pub const fn is_first(&self) -> bool {
        self.stamp == 0
    }

    /// Returns a logged position without its stamp, or `None` if it belongs to another network.
    #[must_use]
    pub fn read(&self, logged: ForcedPosition) -> Option<ForcedPosition> {
        (stamp_of(logged) == self.stamp).then(|| ForcedPosition { da_height: da_height(logged), ..logged })
    }

    /// Returns a position on this network in the form for the log.
    #[must_use]
    pub const fn stamp(&self, position: ForcedPosition) -> ForcedPosition {
        ForcedPosition { da_height: DaHeight(position.da_height.0 | self.stamp), ..position }
    }
}

/// Returns the DA height of a logged position, on whichever network.
#[must_use]
pub const fn da_height(logged: ForcedPosition) -> DaHeight {
    DaHeight(logged.da_height.0 - stamp_of(logged))
}

const fn stamp_of(logged: ForcedPosition) -> u64 {
    if logged.da_height.0 >= STAMPED { logged.da_height.0 & !HEIGHT_MASK } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EPOCHS: Epochs = Epochs::new(DaHeight(13_200_007), 50);

    const fn at(height: u64) -> ForcedPosition {
        ForcedPosition { da_height: DaHeight(height), tx_index: 2 }
    }

    #[test]
    fn the_encoding_of_a_stamp_is_stable() {
        let first = ForcedNetwork::of(at(13_200_057), EPOCHS);
        assert_eq!(first.stamp(at(13_200_107)), at(13_200_107));
        assert_eq!(first.moved_to("mocha-5").stamp(at(7)), at(0x803c_c600_0000_0007));
    }

    #[test]
    fn every_move_raises_the_position() {
        let mut logged = at(13_200_057);
        for (id, height) in [("mocha-5", 107), ("mocha-6", 57), ("mocha-5", 7)] {
            let network = ForcedNetwork::of(logged, EPOCHS).moved_to(id);
            assert_eq!(network.read(logged), None);
            assert_eq!(network.epochs.at(DaHeight(height + 1)).start, DaHeight(height));
            assert!(network.stamp(at(height)) > logged);
            logged = network.stamp(at(height));
            assert_eq!(network.read(logged), Some(at(height)));
            assert_eq!(ForcedNetwork::of(logged, EPOCHS).moved_to(id), network);
        }
    }

    #[test]
    fn the_last_stamp_does_not_wrap() {
        let last = ForcedNetwork::of(at(u64::MAX), EPOCHS);
        assert_eq!(last.moved_to("mocha-5"), last);
    }
}
