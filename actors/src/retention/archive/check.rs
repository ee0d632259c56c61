//! The part of the head that records the leader's checks. A *pass* reads every object once.

use baton_messages::types::{Height, Timestamp};
use serde::{Deserialize, Serialize};

use super::{Head, Listed};

/// Maximum number of snapshots that a gap remembers.
const MAX_HIDDEN_SNAPSHOTS: usize = 8;

/// Progress and results of the checks. A head without it starts a new pass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The start of the last complete pass.
    pub completed: Option<Timestamp>,
    pub pass: Option<Pass>,
    pub gap: Option<Gap>,
    /// The value of [`Pass::cold`] after the last complete pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cold: Option<Height>,
}

/// A pass in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    pub began: Timestamp,
    /// The archive's last block at that time. Later objects wait for the next pass.
    pub until: Height,
    /// The next block, and the hash of its parent in hex if this pass has read that.
    pub block: Height,
    pub parent: Option<String>,
    /// The next snapshot and chunk, once the blocks are read.
    pub snapshot: Option<(Height, u32)>,
    /// The lowest and the highest block that this pass could not replace.
    pub lost: Option<(Height, Height)>,
    /// The highest block or snapshot that this pass has skipped, because it is in cold storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cold: Option<Height>,
}

/// Lost blocks below [`Head::first`]. Readers see only the part of the archive above them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The lowest lost block.
    pub from: Height,
    /// The first block and the snapshots that the head lists again if the lost blocks return.
    pub first: Height,
    pub snapshots: Vec<Listed>,
}

impl Head {
    /// Returns the first block that the archive should have.
    pub(crate) fn owed_from(&self) -> Height {
        self.check.gap.as_ref().map_or(self.first, |gap| gap.first)
    }

    /// Returns the lowest and the highest lost block.
    #[must_use]
    pub fn lost(&self) -> Option<(Height, Height)> {
        self.check.gap.as_ref().map(|gap| (gap.from, self.first.previous()))
    }

    /// Makes the archive begin after these lost blocks.
    pub(crate) fn lose(&mut self, from: Height, to: Height) {
        let gap = self.check.gap.get_or_insert(Gap { from, first: self.first, snapshots: vec![] });
        gap.from = gap.from.min(from);
        gap.first = gap.first.min(from);
        self.first = self.first.max(to.next());
        gap.snapshots.extend(self.snapshots.extract_if(.., |listed| listed.height <= to));
        gap.snapshots.truncate(MAX_HIDDEN_SNAPSHOTS);
        if let Some(pass) = &mut self.check.pass {
            pass.lost = Some(pass.lost.map_or((from, to), |lost| (lost.0.min(from), lost.1.max(to))));
        }
    }

    /// Narrows the gap to the blocks that a pass over all of them has found `lost`.
    pub(crate) fn narrow_gap(&mut self, lost: Option<(Height, Height)>) {
        let Some(Gap { first, snapshots, .. }) = self.check.gap.take() else { return };
        self.first = first.max(Height(1)).min(self.first);
        self.snapshots.splice(..0, snapshots);
        if let Some((from, to)) = lost {
            self.lose(from.max(self.first), to.min(self.sealed));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_encoding_is_stable_and_optional() {
        let golden = json!({
            "completed": 1,
            "pass": { "began": 2, "until": 90, "block": 64, "parent": "ab", "snapshot": [40, 3], "lost": [4, 7] },
            "gap": { "from": 4, "first": 1, "snapshots": [] },
        });
        assert_eq!(json!(serde_json::from_value::<Check>(golden.clone()).unwrap()), golden);
        let mut earlier = json!(Head::default());
        earlier.as_object_mut().unwrap().remove("check").unwrap();
        assert_eq!(serde_json::from_value::<Head>(earlier).unwrap(), Head::default());
    }

    #[test]
    fn returned_blocks_bring_their_snapshots_back() {
        let snapshots =
            [10, 40, 80].map(|height| Listed { height: Height(height), ..Listed::default() }).into();
        let whole = Head { first: Height(1), sealed: Height(127), snapshots, ..Head::default() };
        let mut head = whole.clone();
        head.lose(Height(32), Height(63));
        head.lose(Height(8), Height(15));
        assert_eq!((head.lost(), head.snapshots.len()), (Some((Height(8), Height(63))), 1));
        head.narrow_gap(Some((Height(8), Height(15))));
        assert_eq!((head.first, head.snapshots.len()), (Height(16), 2));
        head.narrow_gap(None);
        assert_eq!(head, whole);
    }
}
