//! The floor: the height from which a cluster has every block (ADR 81).

use std::collections::BTreeMap;

use actix::Message;
use serde::{Deserialize, Serialize};

use crate::chain::Header;
use crate::engine::EngineError;
use crate::lane::Lane;
use crate::types::{Height, MemberId};

/// The log's record of the floor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Floor {
    /// The members together have every block from this height on. No member waits for a lower one.
    pub height: Height,
    /// The lowest header that members keep. It passes no member's tip, so that members can compare their chains (P13).
    pub first_header: Height,
    /// Each member's [`Claim::window`]. A member that does not reply, and has no entry, holds the floor.
    pub windows: BTreeMap<MemberId, u64>,
}

/// What a member still needs of the old blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The highest block that the member has pruned, or would prune if the floor passed it.
    pub released: Height,
    /// The number of recent blocks that the member keeps. `None` if it may need any block after an absence.
    pub window: Option<u64>,
    /// Whether its engine catches up only by executing blocks, because it cannot import a snapshot.
    pub replays: bool,
}

/// A range of blocks, inclusive, that a member has noted as lost from DA.
pub type LostRange = (Lane, Height, Height);

/// Publish this member's claim and, on the leader, move the floor.
///
/// Sent by the keeper to Raft at intervals, so a timeout needs no action. The reply lists this member's lost ranges
/// that the leader will not post again.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Vec<LostRange>")]
pub struct ReviewFloor(pub Claim);

/// Request the highest final block that an external engine reports as stored. Sent by the keeper to the engine.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<Option<Height>, EngineError>")]
pub struct GetDurableHeight;

/// Continue before this header, if an external engine has executed its parent for another node.
///
/// Sent by the syncer to the engine. The engine's position shows the outcome.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<(), EngineError>")]
pub struct ResumeBefore(pub Header);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::encode;

    #[test]
    fn the_encoding_of_the_floor_is_stable() {
        let floor = Floor { height: Height(9), first_header: Height(7), windows: [(MemberId(3), 20)].into() };
        assert_eq!(encode(&floor), [1, 9, 7, 1, 3, 20]);
    }
}
