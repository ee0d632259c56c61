//! The content of the vote record, and Raft's rules for it. This module does no I/O.

use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Hash, MemberId};
use baton_ports::vote_store::{Stored, VoteStoreError};
use baton_storage::{LogIdRecord, VoteRecord};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::consensus::members::wire::Ballot;

/// Interval at which a leader renews a record that it depends on, and at which every member reads the record.
pub(crate) const RENEW_INTERVAL: Duration = Duration::from_secs(1);

/// The format of the record's text.
const FORMAT: u8 = 1;

/// The highest counter of a member that has detected a restored record. No record reaches it.
pub(crate) const COUNTER_AFTER_RESTORE: u64 = u64::MAX;

/// The operator's way back from a lost record.
const REMEDY: &str = "while both machines run, replace it with `baton cluster remove record`";

/// The state of the voter, stored as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordState {
    format: u8,
    pub(super) cluster: Uuid,
    /// The term of the leader that made this record a voter, and its last log index at that time.
    claim: LogIdRecord,
    /// Increases with every write.
    pub(crate) counter: u64,
    /// The newest vote. It is `committed` if the member has written the record as leader.
    pub(crate) vote: VoteRecord,
    /// The position of the newest recorded entry.
    pub(crate) last: Option<LogIdRecord>,
    /// Whether the leader depended on the record at its last write.
    pub(crate) asked: bool,
    /// Whether a member has found that the store was restored. Informs the members that cannot notice it.
    pub(crate) restored: bool,
}

/// The reason why the record gives no vote.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RecordError {
    #[error(transparent)]
    Store(#[from] VoteStoreError),
    #[error("the record was deleted: {REMEDY}")]
    Missing,
    #[error("the record is not the one in the membership: {REMEDY}")]
    Replaced,
    #[error("the record was restored to an earlier state: {REMEDY}")]
    Restored,
    #[error("the record belongs to cluster {0}: use another address, or delete it if that cluster is gone")]
    OtherCluster(Uuid),
    #[error("the object holds other data than a vote record: use another address, or delete it")]
    Foreign,
    #[error("a later leader has claimed the record")]
    Claimed,
    #[error("too many requests wait for the store")]
    Busy,
}

impl RecordError {
    /// Returns whether manual intervention is required.
    pub(crate) const fn is_permanent(&self) -> bool {
        match self {
            Self::Missing | Self::Replaced | Self::Restored | Self::OtherCluster(_) | Self::Foreign => true,
            Self::Store(_) | Self::Claimed | Self::Busy => false,
        }
    }
}

/// A request that may change the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// A candidate requests the vote.
    Vote(Ballot),
    /// A leader renews the record, and records the end of its durable log.
    Lead { vote: VoteRecord, durable: Option<LogIdRecord> },
    /// A leader that does not depend on the record stores its last committed entry, which the other machine has too.
    /// A machine that starts from an older copy of a disk then gets no vote.
    Checkpoint { vote: VoteRecord, committed: Option<LogIdRecord> },
}

impl RecordState {
    /// Returns a record that has never voted.
    pub(crate) const fn new(cluster: Uuid, claim: LogIdRecord) -> Self {
        let vote = VoteRecord { term: 0, voted_for: MemberId(0), committed: false };
        Self { format: FORMAT, cluster, claim, counter: 0, vote, last: None, asked: false, restored: false }
    }

    pub(crate) fn encode(&self) -> String {
        serde_json::to_string(self).expect("the record has no map and no float")
    }

    pub(super) fn decode(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok().filter(|state: &Self| state.format == FORMAT)
    }

    /// Returns the storage UUID in the record's membership entry. It differs for each claim and each object.
    pub(crate) fn identity(&self, uid: &str) -> Uuid {
        let Self { cluster, claim: LogIdRecord { term, index }, .. } = self;
        let Hash(hash) = Hash::of(format!("{cluster} {term} {index} {uid}").as_bytes());
        Uuid::from_bytes(std::array::from_fn(|at| hash[at]))
    }

    /// Returns the record in an object, if it is the voter with this identity.
    pub(crate) fn of(stored: &Stored, identity: Uuid) -> Result<Self, RecordError> {
        if stored.value.is_empty() {
            return Err(RecordError::Missing);
        }
        let state = Self::decode(&stored.value);
        state.filter(|state| state.identity(&stored.uid) == identity).ok_or(RecordError::Replaced)
    }

    /// Returns whether the store has lost writes. `highest` is the highest counter that this member has seen.
    pub(crate) fn is_restored(&self, highest: u64) -> bool {
        (self.restored || self.counter < highest) && !planted(Mutation::RestoredRecordVotes)
    }

    /// Checks that a leader may overwrite `value` with this new record.
    pub(crate) fn may_replace(&self, value: &str) -> Result<(), RecordError> {
        if value.is_empty() {
            return Ok(());
        }
        match Self::decode(value).ok_or(RecordError::Foreign)? {
            found if found.cluster != self.cluster => Err(RecordError::OtherCluster(found.cluster)),
            // The same claim is a retry. A claim that has been written since is in use.
            found if found.claim > self.claim || (found.claim == self.claim && found != *self) => {
                Err(RecordError::Claimed)
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the record grants this ballot, or has granted it.
    pub(crate) fn allows(&self, ballot: &Ballot) -> bool {
        let is_free = ballot.vote.term > self.vote.term || ballot.vote == self.vote;
        is_free && (ballot.last >= self.last || planted(Mutation::RecordIgnoresLogs))
    }

    /// Returns whether the record holds its vote for this ballot.
    pub(crate) fn has_granted(&self, ballot: &Ballot) -> bool {
        self.vote == ballot.vote && self.allows(ballot)
    }

    /// Returns whether the record grants a pre-vote. `unchanged_for` is the time since the candidate last saw the
    /// counter change.
    ///
    /// A leader that renews the record is alive. In an early election, the candidate has seen the leader's process
    /// end, so it does not wait for a missing renewal.
    pub(crate) fn pre_votes(&self, ballot: &Ballot, unchanged_for: Duration, election_max: Duration) -> bool {
        let is_led = self.asked
            && self.vote.voted_for != ballot.vote.voted_for
            && unchanged_for < RENEW_INTERVAL + election_max;
        self.allows(ballot) && (ballot.transfer || !is_led)
    }

    /// Returns whether the record acknowledges the log of the leader with this vote, up to `end`.
    pub(crate) fn acknowledges(&self, leader: VoteRecord, end: Option<LogIdRecord>) -> bool {
        self.vote == leader && end <= self.last
    }

    /// Returns the record to write, or `None` if the request leaves it unchanged.
    pub(crate) fn after(&self, change: &Change) -> Option<Self> {
        let counter = self.counter.saturating_add(1);
        let led = |vote: VoteRecord, entry: Option<LogIdRecord>, asked| {
            let last = self.last.max(entry.filter(|entry| entry.term == vote.term));
            (vote.term >= self.vote.term).then_some(Self { counter, vote, last, asked, ..*self })
        };
        match *change {
            Change::Vote(ballot) => (self.allows(&ballot) && self.vote != ballot.vote).then_some(Self {
                counter,
                vote: ballot.vote,
                asked: false,
                ..*self
            }),
            Change::Lead { vote, durable } => led(vote, durable, true),
            Change::Checkpoint { vote, committed } => led(vote, committed, false),
        }
    }
}

#[cfg(test)]
mod tests;
