//! DA notes: records of pending DA submissions and of heights that must be reposted (ADR 79).
//!
//! Headers and data are posted in separate *lanes*, each with its own notes.
//!
//! Notes are not included in Raft snapshots. After installing one, a member takes the lost blocks from the record of
//! the last move (ADR 92). It cannot know whether a submission is pending, so it waits instead of risking a duplicate
//! post.

use baton_messages::command::{DaNote, Lane, NoteEntry};
use baton_messages::da_move::{DaMove, without};
use baton_messages::types::{DaHeight, Height};
use serde::{Deserialize, Serialize};

/// The state of a lane's most recent DA submission.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Submitting {
    /// No note has been applied yet.
    #[default]
    Unknown,
    /// No submission is pending.
    No,
    /// A submission started at this DA height, and its result is not recorded yet.
    Since(DaHeight),
    /// Like `Since`, but for a repost of blocks that DA has lost.
    AgainSince(DaHeight),
}

/// The notes of one lane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneNotes {
    /// Whether a submission is pending.
    pub submitting: Submitting,
    /// Inclusive ranges of heights that DA has lost, in ascending order.
    pub lost: Vec<(Height, Height)>,
}

/// The notes of both lanes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DaNotes {
    header: LaneNotes,
    data: LaneNotes,
}

impl DaNotes {
    pub(crate) fn lane(&self, lane: Lane) -> &LaneNotes {
        match lane {
            Lane::Header => &self.header,
            Lane::Data => &self.data,
        }
    }

    fn lane_mut(&mut self, lane: Lane) -> &mut LaneNotes {
        match lane {
            Lane::Header => &mut self.header,
            Lane::Data => &mut self.data,
        }
    }

    /// Replaces a lane's lost blocks by those that the record lists.
    pub(crate) fn adopt(&mut self, lane: Lane, record: &DaMove) {
        self.lane_mut(lane).lost.clone_from(record.pending.get(lane));
    }

    /// Applies the record that has replaced `old`.
    pub(crate) fn follow_move(&mut self, old: Option<&DaMove>, new: &DaMove) {
        for lane in [Lane::Header, Lane::Data] {
            if new.namespace_moves > old.map_or(0, |old| old.namespace_moves) {
                self.adopt(lane, new);
            } else if let Some(old) = old {
                // A revision only removes blocks, because a note that precedes it in the log may be newer.
                let posted = without(old.pending.get(lane), new.pending.get(lane));
                let notes = self.lane_mut(lane);
                notes.lost = without(&notes.lost, &posted);
            }
        }
    }

    /// Marks a lane's pending submission as complete. Called when the lane's progress advances.
    pub(crate) fn submitted(&mut self, lane: Lane) {
        let submitting = &mut self.lane_mut(lane).submitting;
        if let Submitting::Since(_) = submitting {
            *submitting = Submitting::No;
        }
    }

    /// Applies a note. Its blocks must be recorded as submitted.
    pub(crate) fn note(&mut self, entry: &NoteEntry) {
        let notes = self.lane_mut(entry.lane);
        match entry.note {
            DaNote::Submitting(at) => notes.submitting = Submitting::Since(at),
            DaNote::SubmittingAgain(at) => notes.submitting = Submitting::AgainSince(at),
            DaNote::Lost => {
                notes.lost = without(&notes.lost, &[entry.blocks]);
                notes.lost.push(entry.blocks);
                notes.lost.sort_unstable();
            }
        }
    }

    /// Records that DA has these blocks again. Returns whether that ends an announced repost.
    pub(crate) fn reposted(&mut self, lane: Lane, blocks: (Height, Height)) -> bool {
        let notes = self.lane_mut(lane);
        notes.lost = without(&notes.lost, &[blocks]);
        let was_announced = matches!(notes.submitting, Submitting::AgainSince(_));
        if was_announced {
            notes.submitting = Submitting::No;
        }
        was_announced
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LANE: Lane = Lane::Header;

    fn note(notes: &mut DaNotes, from: u64, to: u64, note: DaNote) -> Vec<(u64, u64)> {
        notes.note(&NoteEntry { lane: LANE, blocks: (Height(from), Height(to)), note });
        lost(notes)
    }

    fn repost(notes: &mut DaNotes, from: u64, to: u64) -> Vec<(u64, u64)> {
        notes.reposted(LANE, (Height(from), Height(to)));
        lost(notes)
    }

    fn lost(notes: &DaNotes) -> Vec<(u64, u64)> {
        notes.lane(LANE).lost.iter().map(|(from, to)| (from.0, to.0)).collect()
    }

    #[test]
    fn lost_heights_stay_recorded_until_they_are_reposted() {
        let mut notes = DaNotes::default();
        assert_eq!(note(&mut notes, 1, 10, DaNote::Lost), [(1, 10)]);
        assert_eq!(repost(&mut notes, 1, 3), [(4, 10)]);
        assert_eq!(repost(&mut notes, 6, 6), [(4, 5), (7, 10)]);
        assert_eq!(note(&mut notes, 5, 8, DaNote::Lost), [(4, 4), (5, 8), (9, 10)]);
        assert_eq!(repost(&mut notes, 2, 20), []);
    }

    #[test]
    fn a_recorded_move_replaces_the_notes_of_a_member() {
        let pending = |from| baton_messages::da_move::PerLane::from_fn(|_| vec![(Height(from), Height(10))]);
        let moved = DaMove { namespace_moves: 1, pending: pending(3), ..DaMove::default() };
        let mut notes = DaNotes::default();
        note(&mut notes, 1, 8, DaNote::Lost);
        notes.follow_move(None, &moved);
        assert_eq!(note(&mut notes, 20, 21, DaNote::Lost), [(3, 10), (20, 21)]);
        notes.follow_move(Some(&moved), &DaMove { pending: pending(7), ..moved.clone() });
        assert_eq!(repost(&mut notes, 20, 20), [(7, 10), (21, 21)]);
    }

    #[test]
    fn a_submission_is_pending_until_its_lane_advances() {
        let mut notes = DaNotes::default();
        notes.submitted(LANE);
        assert_eq!(notes.lane(LANE).submitting, Submitting::Unknown, "an older version said nothing before");
        note(&mut notes, 4, 4, DaNote::Submitting(DaHeight(7)));
        notes.submitted(Lane::Data);
        assert_eq!(notes.lane(LANE).submitting, Submitting::Since(DaHeight(7)));
        notes.submitted(LANE);
        assert_eq!(notes.lane(LANE).submitting, Submitting::No);
        note(&mut notes, 1, 3, DaNote::SubmittingAgain(DaHeight(8)));
        assert_eq!(notes.lane(LANE).submitting, Submitting::AgainSince(DaHeight(8)));
        repost(&mut notes, 1, 3);
        assert_eq!(notes.lane(LANE).submitting, Submitting::No);
    }

    #[test]
    fn the_encoding_of_da_notes_is_stable() {
        let mut notes = DaNotes::default();
        note(&mut notes, 4, 4, DaNote::Submitting(DaHeight(7)));
        note(&mut notes, 1, 3, DaNote::Lost);
        let bytes = baton_messages::codec::encode(&notes);
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "0102070101030000");
        assert_eq!(crate::records::decode::<DaNotes>("golden", &bytes), Ok(notes));
    }
}
