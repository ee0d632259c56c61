//! Accumulates the results of the searches.

use std::collections::VecDeque;
use std::time::Duration;

use baton_messages::tips::{DaEvidence, HeaderSeen, TipSurvey};
use baton_messages::types::Height;
use baton_ports::world::World;
use tokio::time::Instant;

use super::archived::Archived;
use super::freshness::{Freshness, MAX_HEAD_AGE};
use super::sources::{Cursor, Head, Reach, Search, Sources};
use super::verdict::{Finding, PATIENCE};

/// Number of a follower's polls, one per second, that cover a leader's pause between two searches and a failover.
const KEPT_STARTS: usize = 15;

/// What the sources have shown since the tip became unconfirmed, or confirmed.
#[derive(Debug, Default)]
pub(super) struct Inquiry {
    pub(super) da: Finding,
    pub(super) peers: Search,
    pub(super) archive: Archived,
    /// The last examination of the other members' evidence.
    pub(super) shared: Search,
    /// The time since which enough voters for an election reply.
    pub(super) voters_since: Option<Instant>,
    /// The highest tip that a voter has reported, to this node or to another member.
    pub(super) voters_tip: Height,
    /// Whether a member has met a later run of this store.
    pub(super) is_outlived: bool,
    pub(super) cursor: Option<Cursor>,
    /// Where a search would have begun at this follower's last polls, oldest first.
    starts: VecDeque<Cursor>,
    /// The last header on DA that the chain lacked.
    pub(super) header: Option<HeaderSeen>,
    pub(super) freshness: Freshness,
    /// The DA node's reply to the last request for its head.
    head: Option<Head>,
    /// The last progress of a search that has neither reached the head nor kept failing.
    progress_at: Option<Instant>,
    /// Whether a current DA node showed nothing beyond the finding.
    pub(super) is_highest: bool,
}

impl Inquiry {
    /// Records the members' evidence against this disk. A member that stops does not refute what it has shown.
    pub(super) fn note_survey(&mut self, survey: &TipSurvey) {
        let tips = survey.members.iter().filter(|member| member.is_voter).map(|member| member.report.tip);
        let passed_on = survey.members.iter().filter_map(|member| Some(member.evidence.as_ref()?.voters_tip));
        self.voters_tip = tips.chain(passed_on).fold(self.voters_tip, Height::max);
        self.is_outlived |= survey.is_outlived;
    }

    /// Records the head up to which the next search reads.
    pub(super) fn note_head(&mut self, head: Option<Head>) {
        if std::mem::replace(&mut self.head, head).is_none() && head.is_some() {
            self.progress_at = Some(Instant::now());
        }
    }

    /// Adds a search on DA, and returns whether to post a marker. `end` is the height of the last block in the log,
    /// and the head must have been made within `asked`.
    pub(super) fn note_da(&mut self, search: Search, world: &World, end: Height, asked: Duration) -> bool {
        let Head { block, is_network } = self.head.unwrap_or_default();
        // The timekeeper may have taken its time from this same DA node, so the wall clock must agree.
        let now = world.now().max(world.wall());
        // A development server has no network to lag behind, and may make a block only for a submission.
        let is_current = self.freshness.is_current(block, now, is_network.then_some(asked));
        let finding = match search.finding {
            Finding::Clear | Finding::Pruned if !is_current => {
                if now.distance(block.time) <= MAX_HEAD_AGE {
                    Finding::Early
                } else {
                    Finding::Unknown(format!("the DA node's newest block is of {}", block.time))
                }
            }
            finding => finding,
        };
        self.progress_at = match search.reach {
            Reach::Part => Some(Instant::now()),
            Reach::Failure => self.progress_at.filter(|at| at.elapsed() < PATIENCE),
            Reach::Head | Reach::Conflict => None,
        };
        let has_read_all = search.reach == Reach::Head && search.cursor.gaps.is_empty();
        self.cursor = Some(search.cursor);
        self.is_highest = has_read_all && is_current;
        // Neither an outage nor a gap refutes what DA has shown.
        if search.header.is_some() || finding == Finding::Clear || !self.da.refutes(end) {
            self.da = finding;
        }
        self.header = search.header.or(self.header.take());
        has_read_all && !is_current && self.freshness.is_marker_due(block.height)
    }

    /// Returns whether the DA node has unread blocks, and serves them.
    pub(super) const fn is_searching(&self) -> bool {
        self.progress_at.is_some()
    }

    /// Returns a conflicting header of any source, or else the highest. Another member may never reach that source.
    fn gravest_header(&self) -> Option<HeaderSeen> {
        let mut gravest = Search::default();
        for (finding, header) in [
            (&self.da, &self.header),
            (&self.peers.finding, &self.peers.header),
            (&self.archive.finding, &self.archive.header),
            (&self.shared.finding, &self.shared.header),
        ] {
            let Some(seen) = header else { continue };
            // A header outlasts a finding that a later search has replaced.
            let finding = match finding {
                Finding::Conflict(_) => finding.clone(),
                _ => Finding::Signed(seen.signed.header.height),
            };
            gravest.add(finding, seen.clone());
        }
        gravest.header
    }

    /// Returns the findings for other members. They wait for the one on DA as long as this node does.
    pub(super) fn evidence(&self, is_patient: bool) -> DaEvidence {
        DaEvidence {
            header: self.gravest_header().map(|seen| (*seen.signed).clone()),
            is_highest: self.is_highest,
            is_pending: self.is_searching() || (is_patient && self.da == Finding::Pending),
            ..DaEvidence::default()
        }
    }

    /// Forgets the state of the DA node, which is not read for now.
    pub(super) fn suspend(&mut self) {
        *self =
            Self { header: self.header.take(), starts: std::mem::take(&mut self.starts), ..Self::default() };
    }

    pub(super) fn note_start(&mut self, start: Cursor) {
        if self.starts.len() == KEPT_STARTS {
            self.starts.pop_front();
        }
        self.starts.push_back(start);
    }

    /// Returns the cursor of the next search. A new leader begins with the DA blocks that the last one may not have read.
    pub(super) fn begin_or_continue(&mut self, sources: &Sources) -> Cursor {
        let oldest = std::mem::take(&mut self.starts).pop_front();
        self.cursor.get_or_insert_with(|| oldest.unwrap_or_else(|| sources.first_cursor())).clone()
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::SignedHeader;

    use super::*;
    use crate::leadership::tip_verifier::Source;

    fn record(inquiry: &mut Inquiry, source: Source, finding: Finding, height: u64) {
        let mut signed = SignedHeader::default();
        signed.header.height = Height(height);
        let (own_finding, own_header) = match source {
            Source::Da => (&mut inquiry.da, &mut inquiry.header),
            Source::Peers => (&mut inquiry.peers.finding, &mut inquiry.peers.header),
            Source::Archive => (&mut inquiry.archive.finding, &mut inquiry.archive.header),
            Source::Members => (&mut inquiry.shared.finding, &mut inquiry.shared.header),
        };
        *own_finding = finding;
        *own_header = Some(HeaderSeen::new(signed, source.name().to_owned()));
    }

    #[test]
    fn the_gravest_header_of_any_source_is_passed_on() {
        for source in Source::ALL {
            for (finding, height) in [(Finding::Signed(Height(9)), 9), (Finding::Conflict(Height(2)), 2)] {
                let mut inquiry = Inquiry::default();
                for other in Source::ALL {
                    record(&mut inquiry, other, Finding::Signed(Height(7)), 7);
                }
                record(&mut inquiry, source, finding, height);
                let passed_on = inquiry.evidence(false).header.map(|signed| signed.header.height);
                assert_eq!(passed_on, Some(Height(height)), "{source:?}");
            }
        }
    }
}
