//! Rules for the position of a chain whose forced inclusion is switched off (ADR 74).
//!
//! An old position alone does not allow skipping epochs, because an outage of DA leaves one too. Two positions record
//! that blocks were made without forced inclusion: the initial one, and one with the index [`ABANDONED`].

use baton_messages::command::{FORCED_VERSION, ForcedPosition};
use baton_messages::epoch::Epochs;
use baton_messages::types::DaHeight;
use baton_storage::Reader;

/// Number of epochs before its last DA block at which an old chain begins to force. A full node that switches the
/// check on looks back as far.
const LOOK_BACK_EPOCHS: u64 = 5;
/// An index that no transaction has.
const ABANDONED: u64 = u64::MAX;
/// The name of the namespace in the record of the cluster's settings.
const SETTING: &str = "da.forced_inclusion_namespace";

/// Returns whether the block with this position was made without forced inclusion.
pub(crate) fn is_off(position: ForcedPosition) -> bool {
    position == ForcedPosition::default() || position.tx_index == ABANDONED
}

/// Returns the oldest DA height whose transactions are forced after a switch at `present`.
pub(crate) fn look_back(epochs: Epochs, present: DaHeight) -> DaHeight {
    DaHeight(present.0.saturating_sub(epochs.size().saturating_mul(LOOK_BACK_EPOCHS)))
}

/// Returns the position for the next block of a leader without forced inclusion. A leader that only differs from its
/// cluster abandons nothing.
pub(crate) fn position_while_off(reader: &Reader) -> ForcedPosition {
    let position = reader.forced();
    if is_off(position) || reader.command_version() < FORCED_VERSION {
        return position;
    }
    let cluster_forces = reader
        .settings()
        .is_some_and(|record| record.settings.values.get(SETTING).is_some_and(|name| !name.is_empty()));
    let (Ok(network), Ok(present)) = (reader.forced_network(position), reader.last_da_height()) else {
        return position;
    };
    let epochs = network.epochs;
    let is_recent =
        |position: ForcedPosition| epochs.at(position.da_height).end >= look_back(epochs, present);
    if cluster_forces || network.read(position).is_some_and(is_recent) {
        return position;
    }
    ForcedPosition { tx_index: ABANDONED, ..position }
}
