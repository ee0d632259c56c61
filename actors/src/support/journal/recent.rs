//! In-memory lists of recent events and DA submissions, for `/status` and the node's web page.
//!
//! After a restart, events are reloaded from the end of the journal file. Submissions are not persisted, so
//! their list starts empty.

use std::collections::VecDeque;
use std::path::Path;

use baton_messages::report::{DaReport, Outcome, Submission};
use baton_messages::types::{Height, Term, Timestamp};
use baton_storage::Reader;

use super::{Event, Leadership, Line, Lists, Posted, RecentView, TAIL_BYTES, Takeover};
use crate::support::record_file::{numbered, tail};

/// Maximum number of events kept.
const MAX_EVENTS: usize = 50;
/// Maximum number of submissions kept, as in ev-node.
const MAX_SUBMISSIONS: usize = 100;

/// The journal's in-memory record of recent activity.
#[derive(Debug, Default)]
pub(super) struct Recent {
    version: u64,
    events: VecDeque<Line>,
    submissions: VecDeque<Posted>,
    leads: Option<Leadership>,
    takeover: Option<Takeover>,
    /// Term and time of the newest block.
    block: Option<(Term, Timestamp)>,
}

impl Recent {
    /// Loads recent events from the ends of the previous and the current journal file.
    pub(super) fn load(path: &Path, reader: &Reader, now: Timestamp) -> std::io::Result<Self> {
        let mut recent = Self { version: now.0 / 1_000, ..Self::default() };
        let mut last: Option<(Term, Height)> = None;
        for file in [numbered(path, 1), path.to_path_buf()] {
            let bytes = tail(&file, TAIL_BYTES)?;
            let lines = bytes.split(|byte| *byte == b'\n');
            for line in lines.filter_map(|line| serde_json::from_slice::<Line>(line).ok()) {
                let Event::Block { height, term: Some(term), .. } = line.event else {
                    recent.add(&line);
                    continue;
                };
                if let Some(before) = last.replace((term, height)).filter(|(before, _)| *before != term) {
                    // The last block of the previous term has no line if it is empty.
                    recent.load_block(reader, (before.0, height.previous()));
                    recent.load_block(reader, (term, height));
                }
            }
        }
        if let Some((term, height)) = last {
            let tip = reader.tip();
            recent.load_block(reader, (term, if tip.term == term { tip.height.max(height) } else { height }));
        }
        Ok(recent)
    }

    /// Reads the block's timestamp from its header, because a journal line has only the time of writing.
    fn load_block(&mut self, reader: &Reader, (term, height): (Term, Height)) {
        if let Ok(Some(header)) = reader.header(height) {
            self.block(term, height, header.time);
        }
    }

    /// Adds an event to the list, unless it is a block event.
    pub(super) fn add(&mut self, line: &Line) {
        if let Event::Block { .. } | Event::Unrecorded { .. } = line.event {
            return;
        }
        if let Event::Leadership { term, leader, cause } = &line.event {
            self.led(*term, leader, cause, line.time);
        }
        self.events.push_front(line.clone());
        self.events.truncate(MAX_EVENTS);
        self.version += 1;
    }

    fn led(&mut self, term: Term, leader: &str, cause: &str, since: Timestamp) {
        // After a restart, the current leader is reported again. Ignore the repetition.
        if self.leads.as_ref().is_some_and(|leads| leads.term == term && leads.leader == leader) {
            return;
        }
        let before = self.leads.take().map(|leads| leads.leader);
        let leader = leader.to_owned();
        let cause = cause.to_owned();
        self.leads = Some(Leadership { term, leader, since, before, cause, takeover: None });
    }

    /// Records an applied block. If it is the first block of its term, also records the time since the
    /// previous block.
    pub(super) fn block(&mut self, term: Term, height: Height, time: Timestamp) {
        if let Some((last, before)) = self.block.replace((term, time))
            && last < term
        {
            let gap_ms = time.0.saturating_sub(before.0) / 1_000_000;
            self.takeover = Some(Takeover { term, height, time, gap_ms });
        }
    }

    /// Records the submission in a member's DA report.
    pub(super) fn report(&mut self, by: String, report: DaReport) {
        let Some(submission) = report.submission else { return };
        let failure = failure(&submission);
        match self.submissions.front_mut() {
            Some(last)
                if failure.is_some() && last.by == by && self::failure(&last.submission) == failure =>
            {
                last.submission = submission;
                last.attempts += 1;
            }
            _ => self.submissions.push_front(Posted { by, submission, attempts: 1 }),
        }
        self.submissions.truncate(MAX_SUBMISSIONS);
        self.version += 1;
    }

    /// Returns a snapshot, without the lists if `seen` is the current version.
    pub(super) fn view(&self, seen: Option<u64>) -> RecentView {
        let leadership = self.leads.clone().map(|leads| {
            let takeover = self.takeover.filter(|takeover| takeover.term == leads.term);
            // A member that was offline learns of a new leader late, so `since` is later than the real change
            // of leader. Use the time of the term's first block if that time is earlier.
            let since = takeover.map_or(leads.since, |takeover| takeover.time.min(leads.since));
            Leadership { takeover, since, ..leads }
        });
        let lists = (seen != Some(self.version)).then(|| Lists {
            events: self.events.iter().cloned().collect(),
            submissions: self.submissions.iter().cloned().collect(),
        });
        RecentView { version: self.version, leadership, lists }
    }
}

/// Returns the lane and reason of a failed submission, or `None` if it succeeded.
fn failure(submission: &Submission) -> Option<(baton_messages::command::Lane, String)> {
    match &submission.outcome {
        Outcome::Failed { reason, .. } => Some((submission.lane, reason.clone())),
        Outcome::Included { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::command::Lane;
    use baton_messages::types::DaHeight;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn leads(second: u64, term: u64, leader: &str) -> Line {
        let event =
            Event::Leadership { term: Term(term), leader: leader.to_owned(), cause: "lost".to_owned() };
        Line { time: Timestamp(second * SECOND), event }
    }

    fn submission(outcome: Outcome) -> DaReport {
        let submission = Submission {
            time: Timestamp(1),
            lane: Lane::Header,
            from: Height(1),
            to: Height(2),
            blobs: 2,
            bytes: 900,
            gas_price: String::new(),
            outcome,
        };
        DaReport { trouble: None, submission: Some(submission) }
    }

    fn failed(reason: &str) -> DaReport {
        submission(Outcome::Failed { reason: reason.to_owned(), message: "away".to_owned() })
    }

    #[test]
    fn a_takeover_is_measured_between_blocks() {
        let mut recent = Recent::default();
        recent.add(&leads(10, 1, "node1"));
        recent.block(Term(1), Height(7), Timestamp(20 * SECOND));
        recent.add(&leads(21, 2, "node2"));
        assert_eq!(recent.view(None).leadership.unwrap().takeover, None, "no block yet");
        recent.block(Term(2), Height(8), Timestamp(22 * SECOND));
        recent.block(Term(2), Height(9), Timestamp(23 * SECOND));
        let now = recent.view(None).leadership.unwrap();
        assert_eq!((now.leader.as_str(), now.before.as_deref()), ("node2", Some("node1")));
        let takeover = now.takeover.unwrap();
        assert_eq!((takeover.height, takeover.gap_ms), (Height(8), 2_000));
    }

    #[test]
    fn a_leadership_reported_late_is_dated_from_its_first_block() {
        let mut recent = Recent::default();
        recent.block(Term(1), Height(7), Timestamp(20 * SECOND));
        recent.block(Term(2), Height(8), Timestamp(22 * SECOND));
        recent.add(&leads(90, 2, "node2"));
        recent.add(&leads(95, 2, "node2"));
        assert_eq!(recent.view(None).leadership.unwrap().since, Timestamp(22 * SECOND));
    }

    #[test]
    fn equal_failures_in_a_row_are_one_entry() {
        let mut recent = Recent::default();
        for report in [failed("timeout"), failed("timeout"), failed("too_big")] {
            recent.report("node1".to_owned(), report);
        }
        let included = Outcome::Included { da_height: DaHeight(3), commitments: vec![] };
        recent.report("node1".to_owned(), submission(included.clone()));
        recent.report("node1".to_owned(), submission(included));
        let attempts = recent.view(None).lists.unwrap().submissions;
        assert_eq!(attempts.iter().map(|posted| posted.attempts).collect::<Vec<_>>(), [1, 1, 1, 2]);
    }

    #[test]
    fn lists_are_sent_once_and_bounded() {
        let mut recent = Recent::default();
        (0..200).for_each(|term| recent.add(&leads(term, term, "node1")));
        let view = recent.view(None);
        assert_eq!(view.lists.unwrap().events.len(), MAX_EVENTS);
        assert_eq!(recent.view(Some(view.version)).lists, None);
        recent.report("node1".to_owned(), failed("timeout"));
        assert!(recent.view(Some(view.version)).lists.is_some());
    }
}
