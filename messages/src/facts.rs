//! The small records of a cluster, each with its own log entry and its own field of the applied state (ADR 112).

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::da_deadline::{DaDeadline, DaTransaction};
use crate::da_move::{DaMove, PerLane};
use crate::floor::Floor;
use crate::lane::Lane;
use crate::pause::{Pause, PauseKind};
use crate::roster::{self, MAX_ROSTER_BYTES, Roster};
use crate::types::{DaHeight, Height};

/// Maximum size of an encoded fact other than the roster, in bytes.
const MAX_FACT_BYTES: usize = 8 << 10;

/// The log's record of a pause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paused {
    pub kind: PauseKind,
    /// The sentence that the status shows.
    pub reason: String,
}

impl From<Pause> for Paused {
    fn from(pause: Pause) -> Self {
        Self { kind: pause.kind(), reason: pause.into() }
    }
}

impl From<&Paused> for Pause {
    fn from(paused: &Paused) -> Self {
        Self::new(paused.kind, &paused.reason)
    }
}

/// A log entry that replaces one field of [`Facts`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fact {
    /// Pauses block production, regardless of which member leads. `None` resumes it.
    Pause(Option<Paused>),
    /// Refused unless its revision follows the recorded one.
    Roster(#[serde(with = "roster::Logged")] Roster),
    DaNetwork(String),
    DaMove(Box<DaMove>),
    Floor(Floor),
    Archive(bool),
    /// `None` withdraws the lane's deadline.
    Deadline(Lane, Option<DaDeadline>),
    Transaction(Lane, DaTransaction),
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pause(Some(paused)) => write!(f, "pause: {}", paused.reason),
            Self::Pause(None) => f.write_str("resume"),
            Self::Roster(roster) => write!(f, "revision {} of the roster", roster.revision),
            Self::DaNetwork(id) => write!(f, "DA network {id}"),
            Self::DaMove(record) => write!(f, "move on DA up to {}", record.last_moved),
            Self::Floor(floor) => write!(f, "floor {}", floor.height),
            Self::Archive(true) => f.write_str("archive"),
            Self::Archive(false) => f.write_str("end of the archive"),
            Self::Deadline(lane, _) => write!(f, "deadline of the {lane} submission"),
            Self::Transaction(lane, _) => write!(f, "transaction of the {lane} submission"),
        }
    }
}

/// The last [`Fact`] of each kind. A field is `None` until the log has one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    pub pause: Option<Paused>,
    /// Its revision is zero until the log has one.
    #[serde(with = "roster::Logged")]
    pub roster: Roster,
    /// The id of the DA network that holds the chain (ADR 66).
    pub da_network: Option<String>,
    /// The last move on DA (ADR 92).
    pub da_move: Option<DaMove>,
    pub floor: Option<Floor>,
    pub has_archive: Option<bool>,
    /// The deadline of each lane's newest submission, and its transaction (ADR 79).
    pub deadlines: PerLane<Option<DaDeadline>>,
    pub transactions: PerLane<Option<DaTransaction>>,
}

impl Facts {
    /// Applies an entry. Returns `false`, and changes nothing, if it is too large or out of order.
    pub fn apply(&mut self, fact: &Fact) -> bool {
        let limit =
            if matches!(fact, Fact::Roster(_)) { MAX_ROSTER_BYTES + MAX_FACT_BYTES } else { MAX_FACT_BYTES };
        if codec::encode(fact).len() > limit {
            return false;
        }
        match fact.clone() {
            Fact::Roster(roster) if roster.revision != self.roster.revision.saturating_add(1) => {
                return false;
            }
            Fact::Roster(roster) => self.roster = roster,
            Fact::Pause(pause) => self.pause = pause,
            Fact::DaNetwork(id) => self.da_network = Some(id),
            Fact::DaMove(record) => self.da_move = Some(*record),
            Fact::Floor(floor) => self.floor = Some(floor),
            Fact::Archive(has_archive) => self.has_archive = Some(has_archive),
            Fact::Deadline(lane, deadline) => *self.deadlines.get_mut(lane) = deadline,
            Fact::Transaction(lane, transaction) => *self.transactions.get_mut(lane) = Some(transaction),
        }
        true
    }

    /// Returns whether the facts are no larger than entries can make them.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        codec::encode(self).len() <= MAX_ROSTER_BYTES + 8 * MAX_FACT_BYTES
    }

    /// Returns the deadline of the submission that began at `since`, above the block `after`.
    #[must_use]
    pub fn deadline(&self, lane: Lane, after: Height, since: DaHeight) -> Option<DaHeight> {
        let record = (*self.deadlines.get(lane))?;
        (record.after == after && record.since == since).then_some(record.until)
    }

    /// Returns the transaction of the same submission.
    #[must_use]
    pub fn transaction(&self, lane: Lane, after: Height, since: DaHeight) -> Option<DaTransaction> {
        self.transactions.get(lane).filter(|record| record.after == after && record.since == since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Hash;

    #[test]
    fn a_deadline_and_a_transaction_belong_to_one_submission() {
        let (after, since, mut facts) = (Height(4), DaHeight(7), Facts::default());
        let deadline = DaDeadline { after, since, until: DaHeight(17), last_fee: None };
        let (id, namespace) = (Hash([1; 32]), Hash([2; 32]));
        let transaction = DaTransaction { after, since, from: Height(5), to: Height(6), id, namespace };
        assert!(facts.apply(&Fact::Deadline(Lane::Data, Some(deadline))));
        assert!(facts.apply(&Fact::Transaction(Lane::Data, transaction)));
        let of = |lane, after, since| {
            let (after, since) = (Height(after), DaHeight(since));
            (facts.deadline(lane, after, since), facts.transaction(lane, after, since))
        };
        assert_eq!(of(Lane::Data, 4, 7), (Some(DaHeight(17)), Some(transaction)));
        assert_eq!([of(Lane::Header, 4, 7), of(Lane::Data, 5, 7), of(Lane::Data, 4, 6)], [(None, None); 3]);
    }

    #[test]
    fn an_oversized_fact_and_a_stale_roster_are_refused() {
        let (mut facts, first) =
            (Facts::default(), Fact::Roster(Roster { revision: 1, ..Roster::default() }));
        assert!(facts.apply(&first));
        let before = facts.clone();
        assert!(!facts.apply(&first) && !facts.apply(&Fact::DaNetwork("n".repeat(MAX_FACT_BYTES))));
        assert_eq!(facts, before);
    }
}
