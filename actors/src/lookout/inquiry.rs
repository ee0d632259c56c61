//! Accumulates the results of the searches.

use std::time::Duration;

use baton_messages::tips::{DaEvidence, HeaderSeen};
use baton_messages::types::{Height, Timestamp};

use super::sources::{Cursor, Search};
use super::verdict::Finding;
use crate::da_clock::DaClock;
use crate::world::World;

/// Age above which a DA head counts only while it advances.
const MAX_HEAD_AGE: Duration = Duration::from_secs(60);

/// What the sources have shown since the tip became unconfirmed, or confirmed.
#[derive(Debug, Default)]
pub(super) struct Inquiry {
    pub(super) da: Finding,
    pub(super) peers: Finding,
    /// The last examination of the other members' evidence.
    pub(super) shared: Search,
    pub(super) cursor: Option<Cursor>,
    /// The last header on DA that the chain lacked.
    pub(super) header: Option<HeaderSeen>,
    /// Whether a current DA node showed nothing beyond the finding.
    is_highest: bool,
    da_clock: DaClock,
}

impl Inquiry {
    /// Adds a search on DA. `end` is the height of the last block in the log.
    pub(super) fn note_da(&mut self, search: Search, world: &World, end: Height) {
        search.head.into_iter().for_each(|head| self.da_clock.observe(head, world.elapsed()));
        let time = search.head.unwrap_or_default().time;
        // A DA node that has lost its network repeats an old head, without an error. The timekeeper may have
        // taken its time from that same node, so the wall clock must agree.
        let is_current = time == Timestamp(0)
            || world.now().max(world.wall()) <= time.plus(MAX_HEAD_AGE)
            || self.da_clock.keeps_pace();
        let finding = match search.finding {
            Finding::Clear | Finding::Pruned if !is_current => {
                Finding::Unknown(format!("the DA node's newest block is of {time}"))
            }
            finding => finding,
        };
        self.cursor = Some(search.cursor);
        self.is_highest = search.is_highest && is_current && finding != Finding::Pending;
        // Neither an outage nor a gap refutes what DA has shown.
        if search.header.is_some() || finding == Finding::Clear || !self.da.refutes(end) {
            self.da = finding;
        }
        self.header = search.header.or(self.header.take());
    }

    /// Returns whether the search has skipped blocks, and is reading the later ones.
    pub(super) fn is_above_gap(&self) -> bool {
        self.da == Finding::Pending && self.cursor.as_ref().is_some_and(|cursor| cursor.gap.is_some())
    }

    /// Returns the finding on DA for other members. They wait for it as long as this node does.
    pub(super) fn evidence(&self, is_patient: bool) -> DaEvidence {
        let mut evidence = DaEvidence::default();
        if matches!(self.da, Finding::Signed(_) | Finding::Conflict(_)) {
            evidence.header = self.header.as_ref().map(|seen| (*seen.signed).clone());
        }
        evidence.is_highest = self.is_highest;
        evidence.is_pending = self.is_above_gap()
            || (is_patient && !self.is_highest && matches!(self.da, Finding::Pending | Finding::Signed(_)));
        evidence
    }
}
